//! `kq mirror promote` and `kq mirror failover`.

use super::list::seconds;
use super::settings::{SourceArgs, source_client};
use crate::args::{ChangeArgs, CommonArgs};
use crate::client::admin::configs::ValidateOnly;
use crate::client::admin::mirror::state::{Mirror, MirrorPartition, MirrorState, MirrorTopic, TopicState};
use crate::client::admin::mirror::{Change, alter_mirror, find_mirror};
use crate::client::connection::Kafka;
use crate::client::procedures::mirror::cutover::{PROMOTION_REFUSED, await_stopped, left_at_source, write_denials};
use crate::client::procedures::mirror::differences::{after_cutover, after_cutover_of};
use crate::client::procedures::mirror::guarantees::weakened;
use crate::client::procedures::mirror::readers::{self, Findings};
use crate::client::procedures::mirror::size_limits;
use crate::client::procedures::mirror::source::connect_in_time;
use crate::cmd::Ctx;
use crate::failure::Failure;
use crate::output::{Column, OutputSchema, Ui};
use kq::api::alter_mirror::MirrorAction;
use kq::security::acl::Acl;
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
pub struct PromoteArgs {
    /// Go on although a group would skip records, retention.bytes would delete some, or the source has records that a
    /// stopped copy lacks
    #[arg(long)]
    force: bool,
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
pub struct FailoverArgs {
    #[command(flatten)]
    target: TargetArgs,
    #[command(flatten)]
    source: SourceArgs,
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

#[derive(Clone, Copy, PartialEq, Eq)]
enum Cutover {
    Promotion { is_forced: bool },
    Failover,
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

pub fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub fn promote(ui: &mut Ui, ctx: &Ctx, args: &PromoteArgs) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let before = find_mirror(&mut kafka, &args.target.name)?;
    stop(
        ui,
        &mut kafka,
        &before,
        Cutover::Promotion { is_forced: args.force },
        &args.target,
        &args.source,
        &args.common,
    )
}

pub fn failover(ui: &mut Ui, ctx: &Ctx, args: &FailoverArgs) -> Result<(), Failure> {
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
    stop(ui, &mut kafka, &before, Cutover::Failover, &args.target, &args.source, &args.common)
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

/// Prints the warnings, and refuses with `code` if a group would skip records.
pub(super) fn check_groups(ui: &Ui, findings: Findings, code: &str, is_forced: bool) -> Result<(), Failure> {
    findings.warnings.iter().for_each(|warning| ui.warn(warning));
    let hint = "let these groups catch up at the source or delete them there, or accept the loss with --force";
    refuse_unless_forced(ui, findings.skips.map(|why| Failure::new(code, why).hint(hint)), is_forced)
}

/// Takes the result of [`left_at_source`].
fn check_complete(ui: &Ui, left: Option<String>, is_forced: bool) -> Result<(), Failure> {
    let hint = "stop the source's producers, and produce those records to this cluster if you need them; \
        then repeat the command with --force";
    refuse_unless_forced(ui, left.map(|why| Failure::new(PROMOTION_REFUSED, why).hint(hint)), is_forced)
}

/// Refuses while a copy has outgrown the `retention.bytes` of its source.
fn check_size_limits(ui: &Ui, causes: Vec<String>, is_forced: bool) -> Result<(), Failure> {
    let message =
        format!("retention.bytes would delete records of {} topic(s) that the source still has", causes.len());
    let refusal =
        Failure::new(PROMOTION_REFUSED, message).hint("set the values above, or accept the loss with --force");
    if is_forced {
        causes.iter().for_each(|cause| ui.warn(cause));
    }
    refuse_unless_forced(ui, (!causes.is_empty()).then_some(Failure { causes, ..refusal }), is_forced)
}

fn refuse_unless_forced(ui: &Ui, refusal: Option<Failure>, is_forced: bool) -> Result<(), Failure> {
    match refusal {
        Some(refusal) if is_forced => ui.warn(&refusal.message),
        Some(refusal) => return Err(refusal),
        None => {}
    }
    Ok(())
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
    let action = if cutover == Cutover::Failover { MirrorAction::Failover } else { MirrorAction::Promote };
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
        if let Cutover::Promotion { is_forced } = cutover {
            check_size_limits(ui, size_limits::final_warnings(kafka, reached.as_mut(), before, &topics)?, is_forced)?;
            check_complete(ui, left_at_source(reached.as_mut(), &*ui, before, &topics), is_forced)?;
            if let Some(source) = &mut reached {
                check_groups(ui, readers::check(kafka, source, before, &moving), PROMOTION_REFUSED, is_forced)?;
            }
        }
        if cutover == Cutover::Failover {
            check_size_limits(ui, size_limits::warnings(before, &topics), true)?;
        }
        kafka.reset_deadline();
        format!("stop {count} topic(s) of mirror {name}, and {effect}?")
    };
    let denials = write_denials(kafka, before, &topics);
    let warn =
        |ui: &Ui, acl: &Acl| ui.warn(format!("this ACL denies writes in this cluster too; see `kq acl remove`: {acl}"));
    denials.iter().for_each(|acl| warn(ui, acl));
    if target.change.dry_run {
        ui.note("dry run: nothing was changed");
        return show(ui, before, &topics, |_, partition| partition.is_stale);
    }
    target.change.confirm(ui, &question)?;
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
        Cutover::Promotion { is_forced: false } => {
            check_complete(ui, left_at_source(reached.as_mut(), &*ui, &mirror, &topics), false)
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
