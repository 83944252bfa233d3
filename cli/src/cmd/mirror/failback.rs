//! `kq mirror failback` and `kq mirror switch`.

use super::cutover::{Overrides, copied_names, show_differences};
use super::settings::{SourceArgs, source_client};
use crate::args::{ChangeArgs, CommonArgs, DataLossArgs, UncheckedArgs};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq::mirror::failback::{Divergence, Failback, Options, Plan, Side, Step, saved_topic};
use kq_base::collections::CollectSet;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::LossKind;
use kq_cli_base::shell::quoted;
use kq_client::admin::mirror::state::{Mirror, MirrorState};
use kq_client::admin::mirror::{NO_MIRRORS, find_mirror, list_mirrors};
use kq_client::connection::{Kafka, host_port};
use kq_client::procedures::mirror::differences::after_cutover;
use kq_client::procedures::mirror::failback::{Pair, check_way_back};
use kq_client::procedures::mirror::guarantees::weakened;
use kq_client::procedures::mirror::readers;
use kq_client::procedures::mirror::source::{at_source, connect, inline_security};
use kq_client::procedures::mirror::truncation::{check_consumers, losses};
use serde_json::json;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

/// For how long a step may make no progress. It covers the default timeout of a transaction.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(120);
const SCHEMAS_TOPIC: &str = "_schemas";
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// Return to the primary after a failover or a switch, and make this cluster its standby again (preview)
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Connect to the standby. The primary's records that never reached it are saved to TOPIC.unreplicated. The \
         primary then copies what it lacks, and the writes move. If the command is interrupted, repeat it. \
         --timeout limits the time without progress, and is 2 minutes by default.\n\n\
         Examples:\n  kq mirror failback primary --dry-run\n  kq mirror failback primary --catch-up\n  \
         kq mirror failback primary"
)]
pub(crate) struct FailbackArgs {
    /// Stop once the primary has caught up, before any write is refused
    #[arg(long)]
    pub catch_up: bool,
    #[command(flatten)]
    pub pair: PairArgs,
}

/// Move the writes to this cluster without a loss, and make the primary copy it (preview)
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Connect to the standby. `kq mirror failback` goes back. If the command is interrupted, repeat it. \
         --timeout limits the time without progress, and is 2 minutes by default.\n\n\
         Examples:\n  kq mirror switch primary --dry-run\n  kq mirror switch primary"
)]
pub(crate) struct SwitchArgs {
    #[command(flatten)]
    pub pair: PairArgs,
}

#[derive(clap::Args, Debug)]
pub(crate) struct PairArgs {
    /// The mirror's name
    #[arg(value_name = "NAME")]
    name: String,
    #[command(flatten)]
    source: SourceArgs,
    /// The standby's brokers, as the primary's nodes reach them [default: as before, or as advertised]
    #[arg(long, value_name = "HOST:PORT")]
    standby: Option<String>,
    /// A client.properties with which the primary's nodes log in to the standby. They store it
    #[arg(long, value_name = "FILE")]
    standby_config: Option<PathBuf>,
    /// The primary is a new cluster, restored from the old one's bucket
    #[arg(long)]
    rebuilt: bool,
    /// Truncate this topic even though its copy stopped early, and may lack many records
    #[arg(long, value_name = "TOPIC")]
    replace: Vec<String>,
    /// Move the writes although a group would skip records
    #[arg(long)]
    force: bool,
    /// Go on without asking if the truncated cluster has topic settings that the other's replace
    #[arg(long)]
    replace_settings: bool,
    /// Go on without asking if a compacted topic gets more partitions, which splits the values of its keys
    #[arg(long)]
    split_keys: bool,
    #[command(flatten)]
    loss: DataLossArgs,
    #[command(flatten)]
    unchecked: UncheckedArgs,
    /// The topic of the schema registry
    #[arg(long, value_name = "TOPIC", default_value = SCHEMAS_TOPIC)]
    schemas_topic: String,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

const COLUMNS: &[Column<Divergence>] = &[
    Column::new("topic", "string: topic name", |d| json!(d.topic)),
    Column::new("partition", "integer: partition index", |d| json!(d.partition)),
    Column::new("diverges_at", "integer: both clusters have the same records below this offset", |d| json!(d.offset)),
    Column::new("unreplicated", "integer: offsets that are saved and then truncated", |d| json!(d.saved())),
    Column::new("to_copy", "integer: offsets that are copied afterwards", |d| {
        json!(d.active.map_or(0, |(start, end)| end - if d.is_copied_afresh { start } else { d.offset.max(start) }))
    }),
    Column::new("saved_to", "string or null: the topic that gets the saved records", |d| {
        json!((d.saved() > 0).then(|| saved_topic(&d.topic)))
    }),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &PairArgs, goal: Side, only_catches_up: bool) -> Result<(), Failure> {
    let timeout = args.common.timeout.get();
    let name = &args.name;
    let to = goal.name();
    let from = goal.other().name();
    let mut standby = ctx.kafka(ui, &args.common.connect, timeout)?;
    let mirror = find_mirror(&mut standby, name)?;
    let servers = args.source.from.as_deref().unwrap_or(mirror.source());
    let mut primary = source_client(ui, servers, args.source.from_config.as_deref(), timeout)?;
    if !args.rebuilt {
        connect(&mut primary, &mirror).map_err(|failure| match failure.is(ErrorCode::InconsistentClusterId) {
            true => failure
                .hint("pass the primary's address with --from; if it was restored from its bucket, add --rebuilt"),
            false => failure,
        })?;
    } else if servers != mirror.source() {
        let source = mirror.source();
        ui.warn(format!(
            "the standby will copy the primary from {source}; `kq mirror update {name} --from` changes that"
        ));
    }
    let mirrors = list_mirrors(&mut primary).map_err(|failure| match failure.code == NO_MIRRORS {
        true => at_source(failure).hint("only a mirror between two kq clusters can be reversed"),
        false => at_source(failure),
    })?;
    let is_new = mirrors.iter().all(|mirror| mirror.name != *name);
    let mut failback = Failback::new(options(ui, args, &mut standby, &mirror, goal, is_new)?);
    let progress_timeout = timeout.unwrap_or(PROGRESS_TIMEOUT);
    let plan = Pair::new(&mut standby, &mut primary, ui, progress_timeout).plan(&mut failback)?;
    let (host, port) = standby.settings().seeds.first().cloned().unwrap_or_default();
    let standby_address = host_port(&host, port);
    ui.note(format!("The primary is {servers}, and the standby is {standby_address}."));
    let address = if goal == Side::Primary { servers.to_owned() } else { standby_address };
    show(ui, &plan, goal, only_catches_up)?;
    warn_of_missing_records(ui, &plan, name);

    // Once the writes have stopped, a refusal would leave both clusters read-only.
    let is_fenced =
        mirrors.iter().chain([&mirror]).any(|mirror| mirror.name == *name && mirror.state == MirrorState::Fenced);
    if let Some(side) = plan.truncated {
        let (truncated, other) =
            if side == Side::Primary { (&mut primary, &mut standby) } else { (&mut standby, &mut primary) };
        if plan.divergences.iter().any(|found| found.offset < found.end) {
            let overrides = Overrides { is_forced: args.force || is_fenced, unchecked: args.unchecked };
            overrides.apply(ui, check_consumers(truncated, side))?;
        }
        let consent = args
            .loss
            .consent(args.change.dry_run)
            .with(LossKind::Settings, args.replace_settings)
            .with(LossKind::SplitKeys, args.split_keys);
        ui.accept(losses(&plan, other), &consent)?;
    }
    let mut preview = Preview { name, goal, unchecked: args.unchecked, shown: BTreeSet::new() };
    let is_forced = args.force || only_catches_up;
    preview.check(ui, &mut standby, &mut primary, is_forced || is_fenced)?;
    if args.change.dry_run {
        ui.note("dry run: nothing was changed");
        return Ok(());
    }
    if let Some(side) = plan.truncated {
        args.change
            .confirm(ui, &format!("make these topics read-only on the {}, and truncate them there?", side.name()))?;
    }
    if Pair::new(&mut standby, &mut primary, ui, progress_timeout).run(&mut failback)? == Step::ReadyToSwitch {
        preview.check(ui, &mut standby, &mut primary, is_forced)?;
        if only_catches_up {
            ui.note(
                "the primary has caught up and keeps copying; repeat the command without --catch-up to move the writes",
            );
            return Ok(());
        }
        args.change.confirm(ui, &format!("the {to} has caught up: stop the writes on the {from}, and move them?"))?;
        failback.allow_switch();
        Pair::new(&mut standby, &mut primary, ui, progress_timeout).run(&mut failback)?;
    }
    ui.note(format!("the {to} accepts writes, and the {from} copies it; run the clients against {address}"));
    Ok(())
}

/// The checks of a move. They run before anything changes, and again before the writes stop.
struct Preview<'a> {
    name: &'a str,
    goal: Side,
    unchecked: UncheckedArgs,
    /// The lines that have been printed.
    shown: BTreeSet<String>,
}

impl Preview<'_> {
    fn check(&mut self, ui: &Ui, standby: &mut Kafka, primary: &mut Kafka, is_forced: bool) -> Result<(), Failure> {
        let (target, source) = if self.goal == Side::Primary { (primary, standby) } else { (standby, primary) };
        let Some(mirror) = self.mirror_in(target, MirrorState::Mirroring)? else {
            // After a failover, the groups can be compared only once the goal is truncated.
            if let Some(stopped) = self.mirror_in(source, MirrorState::Stopped)? {
                let topics: Vec<String> = stopped.topics.into_iter().map(|topic| topic.name).collect();
                self.show(ui, weakened(target, source, &topics));
            }
            return Ok(());
        };
        let topics = copied_names(mirror.topics.iter());
        let mut differences = after_cutover(target, Some(&mut *source), &mirror);
        differences.extend(weakened(target, source, &topics));
        self.show(ui, differences);

        let findings = readers::check(target, Ok(source), &mirror, &topics, "FAILBACK_REFUSED");
        findings.warnings.iter().filter(|line| self.shown.insert((*line).clone())).for_each(|line| ui.warn(line));
        let is_repeated = findings.safety.warning().is_some_and(|line| !self.shown.insert(line));
        if is_forced && is_repeated {
            return Ok(());
        }
        Overrides { is_forced, unchecked: self.unchecked }.apply(ui, findings.safety)
    }

    fn mirror_in(&self, kafka: &mut Kafka, state: MirrorState) -> Result<Option<Mirror>, Failure> {
        kafka.reset_deadline();
        Ok(list_mirrors(kafka)?.into_iter().find(|mirror| mirror.name == self.name && mirror.state == state))
    }

    fn show(&mut self, ui: &Ui, mut differences: Vec<String>) {
        differences.retain(|line| self.shown.insert(line.clone()));
        show_differences(ui, &differences);
    }
}

/// `is_new`: the primary has no mirror yet that knows how to reach the standby.
fn options(
    ui: &mut Ui,
    args: &PairArgs,
    standby: &mut Kafka,
    mirror: &Mirror,
    goal: Side,
    is_new: bool,
) -> Result<Options, Failure> {
    standby.refresh::<&str>(&[])?;
    let address = |broker: &kq::client::Broker| host_port(&broker.host, broker.port);
    let advertised = standby.cluster.brokers.values().map(address).collect::<Vec<_>>().join(",");
    let own = standby.settings().security.config();
    let lacks_login = args.standby_config.is_none() && (own.tls.is_some() || own.sasl.is_some());
    // The operator's own credentials are not stored in another cluster unless they are named.
    if is_new && lacks_login {
        return Err(Failure::usage("the primary needs credentials to copy from the standby")
            .hint("pass a client.properties for the standby with --standby-config"));
    }
    let servers = args.standby.as_deref().unwrap_or(&advertised);
    let renamed = |failure: Failure| Failure { message: failure.message.replace("--from", "--standby"), ..failure };
    let mut way_back =
        source_client(ui, servers, args.standby_config.as_deref(), Some(CHECK_TIMEOUT)).map_err(renamed)?;
    if !lacks_login && (is_new || args.standby.is_some() || args.standby_config.is_some()) {
        check_way_back(&mut way_back, standby, mirror)?.iter().for_each(|warning| ui.warn(warning));
    }
    let security = args.standby_config.as_ref().map(|_| inline_security(way_back.settings())).transpose()?;
    let standby_security =
        security.map(|all| all.into_iter().map(|(name, value)| (name, value.expose().to_owned())).collect());
    let standby_servers = args.standby.clone().or(is_new.then_some(advertised));
    Ok(Options {
        name: args.name.clone(),
        goal,
        standby_servers,
        standby_security,
        schemas_topic: args.schemas_topic.clone(),
        command: command_line(args, goal, standby),
        is_rebuilt: args.rebuilt,
        replaced: args.replace.clone(),
    })
}

/// The command that continues a move, without the `-X` settings, which may be secret.
fn command_line(args: &PairArgs, goal: Side, standby: &Kafka) -> String {
    let verb = if goal == Side::Primary { "failback" } else { "switch" };
    let path = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
    let connect = &args.common.connect;
    let seed = standby.settings().seeds.first().map(|(host, port)| host_port(host, port));
    let flags = [
        ("-C", connect.cluster.clone()),
        ("-b", seed.filter(|_| connect.cluster.is_none())),
        ("--command-config", path(&connect.command_config)),
        ("--from", args.source.from.clone()),
        ("--from-config", path(&args.source.from_config)),
        ("--standby", args.standby.clone()),
        ("--standby-config", path(&args.standby_config)),
        ("--schemas-topic", Some(args.schemas_topic.clone()).filter(|topic| topic != SCHEMAS_TOPIC)),
    ];
    let replaced = args.replace.iter().map(|topic| ("--replace", Some(topic.clone())));
    let flags =
        flags.into_iter().chain(replaced).filter_map(|(flag, value)| Some(format!(" {flag} {}", quoted(&value?))));
    let switches = [
        ("--force", args.force),
        ("--replace-settings", args.replace_settings),
        ("--split-keys", args.split_keys),
        ("--allow-data-loss", args.loss.allow_data_loss),
    ];
    let switches = switches.into_iter().filter(|(_, is_given)| *is_given).map(|(flag, _)| format!(" {flag}"));
    format!("kq mirror {verb} {}{}", quoted(&args.name), flags.chain(switches).collect::<String>())
}

fn show(ui: &mut Ui, plan: &Plan, goal: Side, only_catches_up: bool) -> Result<(), Failure> {
    if !plan.divergences.is_empty() || !ui.is_for_people() {
        ui.rows(COLUMNS, &plan.divergences)?;
        ui.flush()?;
    }
    let to = goal.name();
    let from = goal.other().name();
    let mut steps = Vec::new();
    if let Some(side) = plan.truncated {
        let old = side.name();
        let new = side.other().name();
        steps.push(format!("Make these topics read-only on the {old}"));
        let added = plan.divergences.iter().filter(|found| found.active.is_none());
        let added: BTreeSet<&str> = added.map(|found| found.topic.as_str()).collect_set();
        steps.extend(added.iter().map(|topic| format!("Add the missing partitions of {topic} to the {new}")));
        steps.push(format!("Save the unreplicated records on the {new}, and truncate them on the {old}"));
        let afresh = plan.divergences.iter().filter(|found| found.is_copied_afresh);
        let afresh: BTreeSet<&str> = afresh.map(|found| found.topic.as_str()).collect_set();
        steps.extend(
            afresh
                .iter()
                .map(|topic| format!("Copy {topic} afresh; the {old} keeps its old log until that is complete")),
        );
    }
    if plan.moves_writes {
        steps.push(format!("Copy until the {to} has caught up"));
    }
    if plan.moves_writes && !only_catches_up {
        steps.push(format!("Stop the writes on the {from}, copy the rest, and allow writes on the {to}"));
    }
    if !plan.is_done && !only_catches_up {
        steps.push(format!("Make the {from} copy the {to}"));
    }
    if let Some(command) = plan.unfinished.as_ref().filter(|_| !plan.is_done) {
        ui.note(format!("This takes over from an unfinished `{command}`."));
    }
    ui.note(if plan.is_done { format!("Nothing is left to do: the {to} has the writes.") } else { "Plan:".to_owned() });
    (1..).zip(steps).for_each(|(number, step)| ui.note(format!("  {number}. {step}")));
    if !plan.kept_topics.is_empty() {
        ui.note(format!(
            "These topics exist on one side only, and keep their records: {}",
            plan.kept_topics.join(", ")
        ));
    }
    if !plan.standby_topics.is_empty() {
        ui.note(format!("These topics are the standby's own, and do not move: {}", plan.standby_topics.join(", ")));
    }
    if plan.standby_entries > 0 {
        ui.note(format!(
            "The standby keeps {} ACLs, users, quotas and group settings to itself.",
            plan.standby_entries
        ));
    }
    plan.warnings.iter().for_each(|warning| ui.warn(warning));
    Ok(())
}

/// Names the records that the truncated cluster will not get.
fn warn_of_missing_records(ui: &Ui, plan: &Plan, name: &str) {
    let Some((old, new)) = plan.truncated.map(|side| (side.name(), side.other().name())) else { return };
    let mut shorter = BTreeSet::new();
    let is_kept = |found: &&Divergence| found.offset > 0 && !found.is_copied_afresh;
    for found in plan.divergences.iter().filter(is_kept).filter(|found| !plan.routine_topics.contains(&found.topic)) {
        let (Some((start, _)), Divergence { topic, partition, offset, .. }) = (found.active, found) else { continue };
        if start > *offset {
            ui.warn(format!("the {new} has deleted offsets {offset} to {} of {topic}-{partition}, so copying will stop there; then run \
                 `kq mirror resume {name} --skip {topic}:{partition}:{start}` on the {old}", start - 1));
        } else if start < found.start.min(*offset) {
            shorter.insert(topic.as_str());
        }
    }
    if !shorter.is_empty() {
        ui.warn(format!(
            "the {old} has deleted old records that the {new} still has. To get them back, use --catch-up, and then \
             delete these read-only copies on the {old}: {}",
            Vec::from_iter(shorter).join(", ")
        ));
    }
}
