//! `kq mirror promote` and `kq mirror failover`.

use super::list::seconds;
use super::settings::{SourceArgs, source_client};
use crate::args::{ChangeArgs, CommonArgs, UncheckedArgs};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq::api::alter_mirror::MirrorAction;
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::{Consent, LossKind};
use kq_cli_base::safety::Safety;
use kq_client::admin::configs::ValidateOnly;
use kq_client::admin::mirror::state::{Mirror, MirrorPartition, MirrorState, MirrorTopic, TopicState};
use kq_client::admin::mirror::{Change, alter_mirror, find_mirror};
use kq_client::connection::{Kafka, UNREACHABLE};
use kq_client::procedures::mirror::cutover::{PROMOTION_REFUSED, await_stopped, left_at_source, write_denials};
use kq_client::procedures::mirror::differences::{after_cutover, after_cutover_of};
use kq_client::procedures::mirror::guarantees::weakened;
use kq_client::procedures::mirror::source::connect_in_time;
use kq_client::procedures::mirror::{readers, size_limits};
use kq_security::acl::Acl;
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;

/// Time limits for reaching the source, and for reading what it has. A failover expects it to be gone.
const PROMOTE_SOURCE_TIMEOUT: Duration = Duration::from_secs(10);
const FAILOVER_SOURCE_TIMEOUT: Duration = Duration::from_secs(2);

/// Finish the copy and allow writes. Loses nothing, or refuses and says why
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Stop the producers and consumers at the source first. The promotion waits for the last records \
         and group offsets. It is refused if the source is unreachable, still grows or has an open transaction. First, \
         this machine reads the source to check the groups and to list what will differ.\n\nExamples:\n  kq mirror promote \
         old\n  kq mirror promote old -t orders -t payments -y"
)]
pub(crate) struct PromoteArgs {
    /// Go on although a group would skip records, retention.bytes would delete some, or the source has records that a
    /// stopped copy lacks
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    unchecked: UncheckedArgs,
    #[command(flatten)]
    target: TargetArgs,
    #[command(flatten)]
    source: SourceArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

/// Allow writes at once, without the source. Records that are not copied yet are lost
#[derive(clap::Args, Debug)]
#[command(
    after_help = "For a source that is gone. Open transactions are aborted, so a transaction can be committed in \
         one partition and aborted in another. The output shows where copying ended. On a fenced mirror, this \
         lifts the fence.\n\nExamples:\n  kq mirror \
         failover primary --dry-run\n  kq mirror failover primary -y"
)]
pub(crate) struct FailoverArgs {
    #[command(flatten)]
    target: TargetArgs,
    #[command(flatten)]
    source: SourceArgs,
    /// Go on if a copy has outgrown its retention.bytes, and this login cannot raise the limit
    #[arg(long)]
    allow_data_loss: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

#[derive(clap::Args, Debug)]
struct TargetArgs {
    /// The mirror's name
    #[arg(value_name = "NAME")]
    name: String,
    /// Only this topic; can be repeated [default: all, and the mirror takes no new topics]
    #[arg(short = 't', long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    #[command(flatten)]
    change: ChangeArgs,
}

#[derive(Clone, Copy)]
enum Cutover {
    Promotion(Overrides),
    Failover { allows_data_loss: bool },
}

/// The flags that let a cutover pass its checks.
#[derive(Clone, Copy)]
pub(super) struct Overrides {
    /// Accepts the loss that a check finds, and so also one that it could not rule out.
    pub is_forced: bool,
    pub unchecked: UncheckedArgs,
}

impl Overrides {
    pub(super) fn apply(self, ui: &Ui, safety: Safety) -> Result<(), Failure> {
        if self.is_forced {
            safety.advise(ui);
            return Ok(());
        }
        safety.enforce(ui, self.unchecked.as_override())
    }
}

struct Row {
    topic: String,
    state: TopicState,
    partition: i32,
    end_offset: Option<i64>,
    source_end_offset: Option<i64>,
    /// The source may have more than `source_end_offset`.
    is_stale: bool,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.topic)),
    Column::new("partition", "integer: partition index", |r| json!(r.partition)),
    Column::new("state", "string: stopped, or the current state (--dry-run)", |r| json!(r.state)),
    Column::new("copied", "integer or null: the offset where copying ended", |r| json!(r.end_offset)),
    Column::new("source_end", "integer or null: the source's high watermark at the last contact", |r| {
        json!(r.source_end_offset)
    }),
    Column::new("lag", "integer or null: offsets that are known not to be copied", |r| {
        let lag = r.source_end_offset.zip(r.end_offset).map(|(source, copied)| (source - copied).max(0));
        json!(lag.filter(|lag| *lag > 0 || !r.is_stale))
    }),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn promote(ui: &mut Ui, ctx: &Ctx, args: &PromoteArgs) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let before = find_mirror(&mut kafka, &args.target.name)?;
    stop(
        ui,
        &mut kafka,
        &before,
        Cutover::Promotion(Overrides { is_forced: args.force, unchecked: args.unchecked }),
        &args.target,
        &args.source,
        &args.common,
    )
}

pub(crate) fn failover(ui: &mut Ui, ctx: &Ctx, args: &FailoverArgs) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let before = find_mirror(&mut kafka, &args.target.name)?;
    let topics = before.select(&args.target.topics)?;
    let lag = topics.iter().map(|topic| topic.lag()).sum::<Option<i64>>();
    match (lag, topics.iter().filter_map(|topic| topic.contact_age_ms()).max()) {
        _ if topics.iter().all(|topic| topic.is_stopped() || topic.is_fenced()) => {}
        (Some(lag), age @ Some(_)) => {
            ui.note(format!("the lag was {lag} offsets at the last contact, up to {} s ago", seconds(age)));
        }
        (None, age @ Some(_)) => {
            ui.note(format!(
                "the lag of some partitions is not known; the last contact was up to {} s ago",
                seconds(age)
            ));
        }
        _ => ui.note("the lag of some partitions is not known"),
    }
    stop(
        ui,
        &mut kafka,
        &before,
        Cutover::Failover { allows_data_loss: args.allow_data_loss },
        &args.target,
        &args.source,
        &args.common,
    )
}

/// Prints the result of [`after_cutover`].
pub(super) fn show_differences(ui: &Ui, differences: &[String]) {
    if !differences.is_empty() {
        ui.note("differences after the cutover:");
    }
    differences.iter().for_each(|line| ui.note(format!("  {line}")));
}

/// The topics that follow the source, and so move at a cutover.
pub(super) fn copied_names<'a>(topics: impl Iterator<Item = &'a MirrorTopic>) -> Vec<String> {
    let copied = topics.filter(|topic| {
        matches!(topic.state, TopicState::Mirroring | TopicState::Paused | TopicState::Failed | TopicState::Promoting)
    });
    copied.map(|topic| topic.name.clone()).collect()
}

/// Takes the result of [`left_at_source`].
fn check_complete(left: Option<String>) -> Safety {
    let hint = "stop the source's producers, and produce those records to this cluster if you need them; \
        then repeat the command with --force";
    left.map_or(Safety::Safe, |why| Safety::Unsafe(Failure::new(PROMOTION_REFUSED, why).hint(hint)))
}

/// Connects to the source if possible, because a cutover does not depend on this machine reaching it.
fn reach_source(ui: &Ui, mirror: &Mirror, args: &SourceArgs, timeout: Duration) -> Result<Option<Kafka>, Failure> {
    let servers = args.from.as_deref().unwrap_or(mirror.source());
    let reached = match source_client(ui, servers, args.from_config.as_deref(), Some(timeout)) {
        Err(failure) if args.from.is_some() || args.from_config.is_some() => return Err(failure),
        client => client.and_then(|client| connect_in_time(client, mirror)),
    };
    if let Err(failure) = &reached {
        ui.warn(format!(
            "cannot compare the clusters or their groups: {failure}. If the source is up, pass --from or --from-config"
        ));
    }
    Ok(reached.ok())
}

/// Lists what will differ, confirms and performs the action, and prints where copying ended.
fn stop(
    ui: &mut Ui,
    kafka: &mut Kafka,
    before: &Mirror,
    cutover: Cutover,
    target: &TargetArgs,
    source: &SourceArgs,
    common: &CommonArgs,
) -> Result<(), Failure> {
    let name = before.name.as_str();
    let topics = before.select(&target.topics)?;
    let action =
        if matches!(cutover, Cutover::Failover { .. }) { MirrorAction::Failover } else { MirrorAction::Promote };
    let change = Change { topics: target.topics.clone(), ..Change::default() };
    alter_mirror(kafka, name, action, &change, ValidateOnly::Yes)?;
    let (timeout, effect) = if action == MirrorAction::Promote {
        (PROMOTE_SOURCE_TIMEOUT, "allow writes, now that the clients at the source have stopped")
    } else {
        (FAILOVER_SOURCE_TIMEOUT, "lose the records that are not copied yet")
    };
    let count = topics.iter().filter(|topic| !topic.is_stopped()).count();
    let fenced = topics.iter().filter(|topic| topic.is_fenced()).count();
    if fenced > 0 {
        ui.warn("this lifts the fence; if the other cluster accepts writes too, the two diverge");
    }
    let mut reached = None;
    let mut limits = Vec::new();
    let mut consent = Consent::new(target.change.dry_run);
    let question = if before.state == MirrorState::Fenced || (fenced > 0 && fenced == count) {
        format!("lift the fence of {count} topic(s) of mirror {name}, and allow writes?")
    } else {
        reached = reach_source(ui, before, source, timeout)?;
        let mut differences = if target.topics.is_empty() {
            after_cutover(kafka, reached.as_mut(), before)
        } else {
            after_cutover_of(kafka, reached.as_mut(), before, &topics)
        };
        let moving = copied_names(topics.iter().copied());
        if let Some(source) = &mut reached {
            differences.extend(weakened(kafka, source, &moving));
        }
        show_differences(ui, &differences);
        match cutover {
            Cutover::Promotion(overrides) => {
                overrides.apply(ui, size_limits::check(kafka, reached.as_mut(), before, &topics)?)?;
                overrides.apply(ui, check_complete(left_at_source(reached.as_mut(), &*ui, before, &topics)))?;
                let unreached = || {
                    Failure::new(UNREACHABLE, "this machine cannot read the source")
                        .hint("pass --from or --from-config")
                };
                let source = reached.as_mut().ok_or_else(unreached);
                let findings = readers::check(kafka, source, before, &moving, PROMOTION_REFUSED);
                findings.warnings.iter().for_each(|warning| ui.warn(warning));
                overrides.apply(ui, findings.safety)?;
            }
            Cutover::Failover { allows_data_loss } => {
                consent = consent.with(LossKind::Records, allows_data_loss);
                limits = size_limits::needed_limits(before, &topics);
                for (topic, bytes) in &limits {
                    ui.note(format!("the copy of {topic} has outgrown its retention.bytes, which becomes {bytes}"));
                }
            }
        }
        kafka.reset_deadline();
        format!("stop {count} topic(s) of mirror {name}, and {effect}?")
    };
    let denials = write_denials(kafka, before, &topics);
    let warn =
        |ui: &Ui, acl: &Acl| ui.warn(format!("this ACL denies writes in this cluster too; see `kq acl remove`: {acl}"));
    denials.iter().for_each(|acl| warn(ui, acl));
    if target.change.dry_run {
        ui.accept(size_limits::raise(kafka, &limits, ValidateOnly::Yes), &consent)?;
        ui.note("dry run: nothing was changed");
        return show(ui, before, &topics, |_, partition| partition.is_stale);
    }
    target.change.confirm(ui, &question)?;
    ui.accept(size_limits::raise(kafka, &limits, ValidateOnly::No), &consent)?;
    kafka.reset_deadline();
    // A stopped topic does not show how recent its last contact was, and the prompt may have taken long.
    let last = find_mirror(kafka, name)?;
    let mut current: BTreeSet<(String, i32)> = BTreeSet::new();
    for topic in last.topics.iter().filter(|topic| !topic.is_stopped()) {
        current.extend(topic.partitions.iter().filter(|p| !p.is_stale).map(|p| (topic.name.clone(), p.index)));
    }
    alter_mirror(kafka, name, action, &change, ValidateOnly::No)?;
    let mirror = await_stopped(kafka, &*ui, name, &target.topics, common.timeout.get())?;
    let topics = mirror.select(&target.topics)?;
    // The last sync may have brought more.
    for acl in write_denials(kafka, &mirror, &topics).iter().filter(|acl| !denials.contains(acl)) {
        warn(ui, acl);
    }
    show(ui, &mirror, &topics, |topic, partition| {
        partition.is_stale
            || (action == MirrorAction::Failover && !current.contains(&(topic.name.clone(), partition.index)))
    })?;
    match cutover {
        Cutover::Promotion(overrides) if !overrides.is_forced => {
            overrides.apply(ui, check_complete(left_at_source(reached.as_mut(), &*ui, &mirror, &topics)))
        }
        _ => Ok(()),
    }
}

fn show(
    ui: &mut Ui,
    mirror: &Mirror,
    topics: &[&MirrorTopic],
    is_stale: impl Fn(&MirrorTopic, &MirrorPartition) -> bool,
) -> Result<(), Failure> {
    let mut rows = Vec::new();
    for topic in topics {
        rows.extend(topic.partitions.iter().map(|partition: &MirrorPartition| Row {
            topic: topic.name.clone(),
            state: topic.state.clone(),
            partition: partition.index,
            end_offset: partition.copied_offset,
            source_end_offset: partition.source_end_offset,
            is_stale: is_stale(topic, partition),
        }));
    }
    ui.rows(COLUMNS, &rows)?;
    ui.flush()?;
    mirror.warnings.iter().for_each(|warning| ui.warn(warning));
    Ok(())
}
