//! `kq restore`.

use crate::args::{ChangeArgs, CommonArgs};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui, section};
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::{Consent, LossKind};
use kq_cli_base::time::{format_time, now_ms, parse_time};
use kq_client::admin::backup::{Topic, backup_status};
use kq_client::admin::remote_logs::remote_store_error;
use kq_client::connection::Kafka;
use kq_client::procedures::restore::{self, Backup, GroupOutcome, Options, Outcome, preflight, select};
use serde_json::json;

/// Restore topics, or a whole cluster, from the remote store
#[derive(clap::Args, Debug)]
#[command(
    group = clap::ArgGroup::new("what").required(true).args(["list", "all", "topics", "abandon"]),
    after_help = "Restores into a running cluster whose brokers use the same bucket. Nothing that exists is \
        overwritten, so running the same command again continues an interrupted restore. Start clients after it has \
        finished. A restore into a cluster that is in use is a preview, and so are cloud stores.\n\n\
        The cluster takes over the topics' objects, so their former cluster must be stopped for good. With --copy, \
        --as or --until it copies the records and leaves the objects alone.\n\n\
        Examples:\n  kq restore --list\n  kq restore --all\n  kq restore orders\n  \
        kq restore orders --until 2026-11-23T09:00:00Z --as orders-morning"
)]
pub(crate) struct Args {
    /// Topic names or ids. A deleted topic can be restored during its grace period
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    /// Show the backups in the bucket and their topics
    #[arg(long, conflicts_with_all = ["until", "new_name", "copy"])]
    list: bool,
    /// Restore another cluster's topics, group offsets, settings, ACLs, users and quotas
    #[arg(long)]
    all: bool,
    /// Use this backup, by its id or its cluster's id
    #[arg(long, value_name = "BACKUP", allow_hyphen_values = true)]
    from: Option<String>,
    /// End each partition before its first record after this time: 2026-11-23T09:00:00Z, -1h or milliseconds
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    until: Option<String>,
    /// Restore one topic under this name, without group offsets
    #[arg(long = "as", value_name = "NAME", conflicts_with = "all")]
    new_name: Option<String>,
    /// Copy the records, and leave the objects to the cluster that wrote them
    #[arg(long)]
    copy: bool,
    /// Keep the transactions that were committed after the restore point. They may be incomplete, and are processed again
    #[arg(long, conflicts_with_all = ["until", "list"])]
    latest: bool,
    /// Finish although some records are missing or damaged in the bucket
    #[arg(long, conflicts_with = "list")]
    accept_gaps: bool,
    /// Restore although the disks lack the space, or a group has members and may skip the restored records
    #[arg(long, conflicts_with_all = ["list", "abandon"])]
    force: bool,
    /// Give up the unfinished restores. What they have restored stays
    #[arg(long, conflicts_with_all = ["until", "new_name", "copy", "from", "latest"])]
    abandon: bool,
    /// Restore although the topics will lack records, lose them to retention at once, or have parts of transactions
    #[arg(long, conflicts_with_all = ["list", "abandon"])]
    allow_data_loss: bool,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

const BACKUP_COLUMNS: &[Column<Backup>] = &[
    Column::new("backup", "string: backup id, for --from", |b| json!(b.id.to_text())),
    Column::new("cluster", "string: cluster id", |b| json!(b.cluster_id)),
    Column::new("own", "boolean: it is the backup of this cluster", |b| json!(b.is_own)),
    Column::new("written", "string: when its metadata last changed", |b| json!(format_time(b.written_at))),
    Column::new("topics", "number: topics that are not deleted", |b| json!(live_topics(b).len())),
    Column::new("configs", "number: defaults of brokers, and settings of groups", |b| json!(b.configs)),
    Column::new("acls", "number: ACLs", |b| json!(b.acls)),
    Column::new("credentials", "number: SCRAM credentials", |b| json!(b.credentials)),
    Column::new("quotas", "number: quotas", |b| json!(b.quotas)),
    Column::new("restore_point", "string or null: time of its newest restore point", |b| {
        json!(b.point_at.map(format_time))
    }),
    Column::new("copy_of", "string or null: the backup that its cluster has copied, as in a drill", |b| {
        json!(b.copied_from.map(|id| id.to_text()))
    }),
];

const LIST_COLUMNS: &[Column<Outcome>] = &[
    Column::new("topic", "string: topic name", |o| json!(o.topic.name)),
    Column::new("backup", "string: backup id", |o| json!(o.topic.backup_id.to_text())),
    Column::new("type", "string: tiered, compacted or local", |o| json!(kind(&o.topic))),
    Column::new("partitions", "number: partitions", |o| json!(o.topic.partitions)),
    Column::new("offsets", "number: offsets in the bucket, over all partitions", |o| json!(o.offsets())),
    Column::new("bytes", "number: size of the records in the bucket", |o| json!(o.size_bytes())),
    Column::new("newest", "string or null: time of the newest record", |o| {
        json!(o.newest_timestamp().map(format_time))
    }),
    Column::new("deleted", "string or null: time of deletion", |o| json!(o.topic.deleted_at.map(format_time))),
    Column::wide("id", "string: topic id", |o| json!(o.topic.id.to_text())),
];

const TOPIC_COLUMNS: &[Column<Outcome>] = &[
    Column::new("topic", "string: name of the restored topic", |o| json!(o.name)),
    Column::new("partitions", "number: partitions", |o| json!(o.topic.partitions)),
    Column::new("replicas", "number: replication factor", |o| json!(o.replication_factor)),
    Column::new("offsets", "number: restored offsets, over all partitions", |o| json!(o.offsets())),
    Column::new("method", "string: in-place (only manifests are loaded) or copy", |o| json!(method(o))),
    Column::new("error", "string or null: why it is not restored", |o| json!(o.failure.as_ref().map(|f| &f.code))),
    Column::wide("source", "string: id of the topic in the backup", |o| json!(o.topic.id.to_text())),
];

const GROUP_COLUMNS: &[Column<GroupOutcome>] = &[
    Column::new("group", "string: group id", |g| json!(g.group)),
    Column::new("type", "string: consumer or share", |g| json!(if g.is_share_group { "share" } else { "consumer" })),
    Column::new("offsets", "number: offsets in the backup", |g| json!(g.offsets)),
    Column::new("set", "number or null: offsets that had no value, and were set", |g| json!(g.result.as_ref().ok())),
    Column::new("error", "string or null: why none was set", |g| json!(g.result.as_ref().err().map(|f| &f.code))),
];

fn kind(topic: &Topic) -> &'static str {
    match (topic.is_tiered, topic.is_compacted) {
        (true, _) => "tiered",
        (false, true) => "compacted",
        (false, false) => "local",
    }
}

fn method(outcome: &Outcome) -> &'static str {
    if outcome.is_in_place { "in-place" } else { "copy" }
}

fn live_topics(backup: &Backup) -> Vec<Topic> {
    backup.topics.iter().filter(|topic| topic.deleted_at.is_none()).cloned().collect()
}

pub(crate) fn schema(args: &Args) -> OutputSchema {
    if args.list {
        OutputSchema::sections(&[section("backups", BACKUP_COLUMNS, &[]), section("topics", LIST_COLUMNS, &[])])
    } else {
        OutputSchema::sections(&[section("topics", TOPIC_COLUMNS, &[]), section("groups", GROUP_COLUMNS, &[])])
    }
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if args.new_name.is_some() && args.topics.len() != 1 {
        return Err(Failure::usage("--as needs exactly one topic"));
    }
    let until = args.until.as_deref().map(|text| parse_time(text, now_ms())).transpose();
    let until = until.map_err(|message| Failure::usage(format!("--until: {message}")))?;
    let options = Options { new_name: args.new_name.clone(), until, copy: args.copy, latest: args.latest };
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    if args.abandon {
        return abandon(ui, &mut kafka, args);
    }
    let all = restore::list_with_points(&mut kafka)?;
    let backups = select::backups(&all, args.from.as_deref())?;
    for (id, error) in backups.iter().filter_map(|backup| Some((backup.id, backup.error.as_ref()?))) {
        ui.warn(format!("backup {} cannot be read: {error}", id.to_text()));
    }
    if let Some(error) = remote_store_error(&mut kafka) {
        ui.warn(format!("backups may be missing or incomplete: {error}"));
    }
    if args.list {
        return list(ui, &mut kafka, &backups);
    }
    let preferred = restore::without_drills(&mut kafka, &backups);
    let cluster = if args.all { Some(select::preferring(&preferred, &backups, select::other_cluster)?) } else { None };
    let mut topics = cluster.map(live_topics).unwrap_or_default();
    for wanted in &args.topics {
        let topic =
            select::preferring(&preferred, &backups, |among| select::topic(among, wanted, options.new_name.is_some()))?;
        if topics.iter().all(|other| other.id != topic.id) {
            topics.push(topic);
        }
    }
    for drill in backups.iter().filter(|backup| preferred.iter().all(|other| other.id != backup.id)) {
        if topics.iter().any(|topic| drill.copied_from == Some(topic.backup_id)) {
            ui.note(format!("skip backup {}, which is from a test restore; --from selects it", drill.id.to_text()));
        }
    }
    let plan = restore::plan(&mut kafka, &topics, &options, args.change.dry_run, &*ui)?;
    restore::check_owners_stopped(&mut kafka, &plan, &*ui)?;
    for backup in
        backups.iter().filter(|backup| !backup.is_own && topics.iter().any(|topic| topic.backup_id == backup.id))
    {
        describe_source(ui, backup, &options);
        let continues = |other: &&Backup| other.topics.iter().any(|topic| topics.iter().any(|own| own.id == topic.id));
        for newer in all.iter().filter(|other| !other.is_own && other.written_at > backup.written_at).filter(continues)
        {
            ui.warn(format!("backup {} continues these topics, and may have newer records", newer.id.to_text()));
        }
    }
    describe_plan(ui, &plan, cluster, &options);
    let warnings = check_plan(ui, &mut kafka, &plan, &options, args)?;
    let consent = Consent::new(args.change.dry_run).with(LossKind::Records, args.allow_data_loss);
    ui.accept(preflight::loss(&plan, &backups, &options, cluster.is_some()), &consent)?;
    if args.change.dry_run || (cluster.is_none() && plan.iter().all(|outcome| outcome.failure.is_some())) {
        return finish(ui, plan, Vec::new());
    }
    args.change.confirm(ui, "restore?")?;
    let command = [command(cluster, &topics, &options)];
    restore::track(&mut kafka, &command, &[])?;
    let again = format!("run `{}` to continue", command[0]);
    ui.note(format!("if this is interrupted, {again}"));
    if let Some(cluster) = cluster {
        restore::restore_configs(&mut kafka, cluster.id)?;
    }
    let mut outcomes = restore::restore_topics(&mut kafka, &topics, &options, false, &*ui)?;
    restore::await_records(&mut kafka, &mut outcomes, &*ui)?;
    let groups = restore::restore_offsets(&mut kafka, &outcomes, &options, &warnings, &*ui)?;
    let gaps = restore::gaps(&mut kafka, &outcomes)?;
    gaps.iter().for_each(|gap| ui.warn(format!("not restored: {gap}")));
    // These come last, because the restored ACLs may deny this client the steps above.
    if let Some(cluster) = cluster {
        restore::restore_security(&mut kafka, cluster.id)?;
    }
    finish(ui, outcomes, groups).map_err(|failure| failure.and_hint(&format!("{again}, or `kq restore --abandon`")))?;
    if !gaps.is_empty() && !args.accept_gaps {
        let message = format!("the restored topics have {} gap(s); everything else is restored", gaps.len());
        return Err(Failure::new("RESTORE_GAPS", message).hint(
            "to accept them, run this command again with --accept-gaps; or put good copies of the objects back, delete \
             those topics and run it again",
        ));
    }
    if let Err(failure) = restore::track(&mut kafka, &[], &command) {
        ui.warn(format!("everything is restored, but an admin must run `kq restore --abandon`: {}", failure.message));
    }
    Ok(())
}

/// Prints the findings of the checks, and returns the warnings among them.
fn check_plan(
    ui: &Ui,
    kafka: &mut Kafka,
    plan: &[Outcome],
    options: &Options,
    args: &Args,
) -> Result<Vec<String>, Failure> {
    let preflight::Findings { refusals, warnings } = preflight::check(kafka, plan, options);
    warnings.iter().for_each(|warning| ui.warn(warning));
    if args.force {
        refusals.iter().for_each(|refusal| ui.warn(&refusal.message));
    } else {
        let count = refusals.len();
        Failure::of_many(refusals, count).map_err(|failure| failure.and_hint("--force restores anyway"))?;
    }
    Ok(warnings)
}

/// The command that continues a restore, whatever has been added to the bucket meanwhile.
fn command(cluster: Option<&Backup>, topics: &[Topic], options: &Options) -> String {
    let mut words = vec!["kq restore".to_owned()];
    match cluster {
        Some(cluster) => words.push(format!("--all --from {}", cluster.id.to_text())),
        None => words.extend(topics.iter().map(|topic| topic.id.to_text())),
    }
    words.extend(options.new_name.as_ref().map(|name| format!("--as={name}")));
    words.extend(options.until.map(|until| format!("--until {until}")));
    words.extend(options.copy.then(|| "--copy".to_owned()));
    words.extend(options.latest.then(|| "--latest".to_owned()));
    words.join(" ")
}

fn abandon(ui: &mut Ui, kafka: &mut Kafka, args: &Args) -> Result<(), Failure> {
    let commands = backup_status(kafka)?.map(|status| status.unfinished_restores).unwrap_or_default();
    commands.iter().for_each(|command| ui.note(format!("give up `{command}`")));
    if commands.is_empty() {
        ui.note("no restore is unfinished");
    } else if !args.change.dry_run {
        ui.note("this does not cancel the copies into the topics that were created; delete a topic to cancel its copy");
        args.change.confirm(ui, "continue?")?;
        restore::track(kafka, &[], &commands)?;
    }
    print_result(ui, &[], &[])
}

fn describe_source(ui: &Ui, backup: &Backup, options: &Options) {
    let id = backup.id.to_text();
    if let Some(source) = backup.copied_from {
        ui.warn(format!("backup {id} is from a drill or other copy of backup {}", source.to_text()));
    }
    backup.damage.iter().for_each(|reason| ui.warn(format!("backup {id}: {reason}")));
    if let Some(at) = backup.point_at.filter(|at| options.until.is_none_or(|until| until > *at)) {
        ui.warn(format!(
            "the newest restore point is from {}; later records may not have been uploaded",
            format_time(at)
        ));
    }
    if options.new_name.is_none() && backup.point_at.is_some() && options.until.is_some() {
        ui.note("transactions and group offsets return to the last restore point before that time");
    }
}

fn list(ui: &mut Ui, kafka: &mut Kafka, backups: &[&Backup]) -> Result<(), Failure> {
    let backups: Vec<Backup> = backups.iter().copied().filter(|backup| backup.error.is_none()).cloned().collect();
    let topics = backups.iter().flat_map(|backup| &backup.topics).filter(|topic| !topic.is_replaced);
    let topics: Vec<Topic> = topics.cloned().collect();
    let outcomes = restore::restore_topics(kafka, &topics, &Options::default(), true, &*ui)?;
    for outcome in outcomes.iter().filter(|outcome| outcome.partitions.is_empty()) {
        outcome.failure.iter().for_each(|failure| ui.warn(&failure.message));
    }
    print_list(ui, &backups, &outcomes)
}

fn print_list(ui: &mut Ui, backups: &[Backup], topics: &[Outcome]) -> Result<(), Failure> {
    ui.sections(&[section("backups", BACKUP_COLUMNS, backups), section("topics", LIST_COLUMNS, topics)])
}

fn print_result(ui: &mut Ui, topics: &[Outcome], groups: &[GroupOutcome]) -> Result<(), Failure> {
    ui.sections(&[section("topics", TOPIC_COLUMNS, topics), section("groups", GROUP_COLUMNS, groups)])
}

fn finish(ui: &mut Ui, topics: Vec<Outcome>, groups: Vec<GroupOutcome>) -> Result<(), Failure> {
    print_result(ui, &topics, &groups)?;
    let count = topics.len() + groups.len();
    let of_groups = groups.into_iter().filter_map(|group| group.result.err());
    Failure::of_many(topics.into_iter().filter_map(|topic| topic.failure).chain(of_groups).collect(), count)
}

fn describe_plan(ui: &Ui, plan: &[Outcome], cluster: Option<&Backup>, options: &Options) {
    if let Some(Backup { id, cluster_id, configs, acls, credentials, quotas, .. }) = cluster {
        ui.note(format!(
            "backup {} of cluster {cluster_id}: add what is missing of {configs} setting(s), {acls} ACL(s), \
             {credentials} credential(s) and {quotas} quota(s)",
            id.to_text()
        ));
        ui.note(
            "a backup has no mirrors, delegation tokens, per-broker settings, replica assignments, feature levels, group \
             members or transactional ids",
        );
    }
    for topic in cluster.iter().flat_map(|all| &all.topics).filter(|one| one.deleted_at.is_some() && !one.is_replaced) {
        ui.note(format!("skip the deleted topic {}, whose id is {}", topic.name, topic.id.to_text()));
    }
    for outcome in plan {
        let Outcome { name, topic, replication_factor, .. } = outcome;
        if let Some(failure) = &outcome.failure {
            ui.note(format!("skip {}", failure.message));
            continue;
        }
        if outcome.was_restored {
            ui.note(format!("continue the restore of topic {name}"));
            outcome.warnings.iter().for_each(|warning| ui.warn(format!("topic {name}: {warning}")));
            continue;
        }
        let records = match options.until.into_iter().chain(outcome.newest_timestamp()).min() {
            Some(newest) => format!("{} offset(s) up to {}", outcome.offsets(), format_time(newest)),
            None => format!("{} offset(s)", outcome.offsets()),
        };
        let partitions = topic.partitions;
        let method = method(outcome);
        ui.note(format!("restore topic {name} ({method}): {partitions} partition(s), {records}"));
        let warnings = outcome.warnings.iter().filter(|warning| !preflight::is_loss(warning, cluster.is_some()));
        warnings.for_each(|warning| ui.warn(format!("topic {name}: {warning}")));
        if outcome.offsets() == 0 {
            ui.warn(format!("topic {name} will be empty: the bucket has no records for it"));
        }
        if *replication_factor < topic.replication_factor {
            ui.warn(format!("topic {name} gets {replication_factor} of its {} replicas", topic.replication_factor));
        }
    }
    if plan.iter().any(|outcome| outcome.takes_over && outcome.failure.is_none()) {
        ui.warn(
            "this cluster takes over objects that another cluster wrote, and deletes them when they expire; if that \
             cluster still runs, use --copy",
        );
    }
}
