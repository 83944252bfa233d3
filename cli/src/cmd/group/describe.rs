//! `kq group describe`.

use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Section, Ui, section};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::format_time;
use kq_client::admin::groups::describe::describe_any_groups;
use kq_client::admin::groups::history::{Event, History};
use kq_client::admin::groups::lag::uncommitted_notice;
use kq_client::admin::groups::positions::{PartitionLag, fetch_group_offsets, named_or_all};
use kq_client::admin::groups::streams::{TaskRow, missing_topics_notice, task_rows};
use kq_client::admin::groups::{GroupDescription, Member};
use kq_client::admin::share::waits::{PartitionWaits, Waits};
use serde_json::json;

/// Show the offsets, lag, members, tasks or state of groups
#[derive(clap::Args, Debug)]
#[command(after_help = "Shows offsets unless --members, --tasks, --state, --rebalances or --waiting is given. \
         -o wide adds more details from the coordinator. For a share group, CURRENT-OFFSET is the start offset, and \
         only --members shows the assignment.\n\n\
         Examples:\n  kq group describe billing\n  kq group describe billing --members -o wide\n  \
         kq group describe --only-lag\n  kq group describe --state\n  kq group describe word-count --tasks")]
pub(crate) struct Args {
    /// Group ids [default: all groups]
    #[arg(value_name = "GROUP")]
    groups: Vec<String>,
    /// Group id, for compatibility with kafka-consumer-groups.sh
    #[arg(long = "group", value_name = "GROUP", hide = true)]
    more: Vec<String>,
    /// Show the committed offset, log end offset, lag and consumer of each partition
    #[arg(long)]
    offsets: bool,
    /// Show one row per member
    #[arg(long)]
    members: bool,
    /// Show the tasks of streams groups, with their members and lag
    #[arg(long)]
    tasks: bool,
    /// Show the state of each group
    #[arg(long)]
    state: bool,
    /// Show the recent rebalances and evicted members of classic and consumer groups. The table of a named group's
    /// offsets is followed by them in any case
    #[arg(long)]
    rebalances: bool,
    /// Show only the records of share groups that wait for a back-off, a delay or their key. The table of offsets is
    /// followed by them in any case
    #[arg(long, conflicts_with_all = ["offsets", "members", "tasks", "state", "rebalances", "only_lag"])]
    waiting: bool,
    /// Show only partitions with lag
    #[arg(long, conflicts_with_all = ["members", "tasks", "state", "rebalances"])]
    only_lag: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

const OFFSETS: &[Column<PartitionLag>] = &[
    Column::new("group", "string: group id", |l| json!(l.group)),
    Column::new("topic", "string or null: topic name; null for a member without partitions", |l| {
        json!(l.partition.as_ref().map(|(topic, _)| topic))
    }),
    Column::new("partition", "integer or null: partition index", |l| {
        json!(l.partition.as_ref().map(|(_, index)| index))
    }),
    Column::new("current_offset", "integer or null: committed offset, or start offset of a share group", |l| {
        json!(l.committed.as_ref().map(|committed| committed.offset))
    }),
    Column::new("log_end_offset", "integer or null: the offset after the last record", |l| json!(l.end)),
    Column::new("lag", "integer or null: records left to read", |l| json!(l.lag())),
    Column::new(
        "consumer_id",
        "string or null: member that the partition is assigned to; null in a share group",
        |l| json!(l.member.as_ref().map(|m| &m.id)),
    ),
    Column::new("host", "string or null: host of that member", |l| json!(l.member.as_ref().map(|m| &m.host))),
    Column::new("client_id", "string or null: client.id of that member", |l| {
        json!(l.member.as_ref().map(|m| &m.client_id))
    }),
    Column::wide("leader_epoch", "integer or null: the leader epoch committed with the offset", |l| {
        json!(l.committed.as_ref().map(|committed| committed.leader_epoch).filter(|epoch| *epoch >= 0))
    }),
    Column::wide("metadata", "string or null: metadata committed with the offset", |l| {
        json!(l.committed.as_ref().map(|committed| &committed.metadata))
    }),
];

const WAITING: &[Column<PartitionWaits>] = &[
    Column::new("group", "string: group id", |w| json!(w.group)),
    Column::new("topic", "string: topic name", |w| json!(w.partition.0)),
    Column::new("partition", "integer: partition index", |w| json!(w.partition.1)),
    Column::new("waiting", "integer: the part of the lag that cannot be delivered yet", |w| json!(w.total())),
    Column::wide("backing_off", "integer: records that wait for a retry", |w| json!(w.backing_off)),
    Column::wide("delayed", "integer: offsets that wait for the group's delay", |w| json!(w.delayed)),
    Column::wide("blocked_by_key", "integer: records behind another with the same key", |w| json!(w.blocked_by_key)),
    Column::new("next_due", "string or null: when the next wait ends", |w| json!(w.next_due.map(format_time))),
    Column::new("paused", "boolean: whether the waiting limit has paused first deliveries", |w| json!(w.is_paused)),
    Column::new("blocking_offset", "integer or null: first unfinished record of the key that blocks the most", |w| {
        json!(w.blocker.map(|(offset, _)| offset))
    }),
    Column::new("behind", "integer or null: records behind it", |w| json!(w.blocker.map(|(_, backlog)| backlog))),
    Column::new("blocking_key", "string or null: the start of that key, if it was read", |w| json!(w.key)),
];

const REBALANCES: &[Column<Event>] = &[
    Column::new("group", "string: group id", |e| json!(e.group)),
    Column::new("time", "string: when the rebalance ended, or the member was removed", |e| {
        json!(format_time(e.time_ms))
    }),
    Column::new("event", "string: rebalance, eviction, or leave (during a rebalance)", |e| json!(e.kind)),
    Column::wide("generation", "integer or null: generation or group epoch after a rebalance", |e| json!(e.generation)),
    Column::new("members", "integer or null: number of members after a rebalance", |e| json!(e.members)),
    Column::wide("consumer_id", "string or null: the member that the reason is about", |e| json!(e.member_id)),
    Column::new("host", "string or null: host of that member", |e| json!(e.host)),
    Column::new("client_id", "string or null: client.id of that member", |e| json!(e.client_id)),
    Column::new("reason", "string: the coordinator's reason", |e| json!(e.reason)),
    Column::new("client_reason", "string or null: the client's reason for joining or leaving", |e| {
        json!(e.client_reason)
    }),
];

/// A group id and one of the group's members.
type InGroup = (String, Member);

const MEMBERS: &[Column<InGroup>] = &[
    Column::new("group", "string: group id", |(group, _)| json!(group)),
    Column::new("consumer_id", "string: member id", |(_, m)| json!(m.id)),
    Column::new("group_instance_id", "string or null: group.instance.id of a static member", |(_, m)| {
        json!(m.instance)
    }),
    Column::new("host", "string: host of the member", |(_, m)| json!(m.host)),
    Column::new("client_id", "string: client.id of the member", |(_, m)| json!(m.client_id)),
    Column::new("partitions", "integer: number of assigned partitions", |(_, m)| json!(m.partitions())),
    Column::wide("epoch", "integer or null: member epoch (not in classic groups)", |(_, m)| json!(m.epoch)),
    Column::wide("assignment", "object: partitions by topic", |(_, m)| json!(m.assigned)),
    Column::wide("target", "object or null: target assignment, if it differs from the current one", |(_, m)| {
        json!(m.target)
    }),
    Column::wide("subscribed", "array: subscribed topics, or the subscription regex", |(_, m)| json!(m.subscribed)),
];

const TASKS: &[Column<TaskRow>] = &[
    Column::new("group", "string: group id", |t| json!(t.group)),
    Column::new("task", "string: subtopology and partition, such as 0_1", |t| json!(t.task)),
    Column::new("role", "string: active, standby, warmup, or unassigned if no member runs the task", |t| {
        json!(t.role.name())
    }),
    Column::new("lag", "integer or null: input records left to read; null for a standby or warm-up task", |t| {
        json!(t.lag)
    }),
    Column::new("host", "string or null: host of the member", |t| json!(t.owner.as_ref().map(|o| &o.host))),
    Column::new("client_id", "string or null: client.id of the member", |t| {
        json!(t.owner.as_ref().map(|o| &o.client_id))
    }),
    Column::wide("consumer_id", "string or null: member id", |t| json!(t.owner.as_ref().map(|o| &o.member_id))),
    Column::wide("process_id", "string or null: id of the application instance", |t| {
        json!(t.owner.as_ref().map(|o| &o.process_id))
    }),
    Column::wide("topics", "array: source and repartition topics that the task reads", |t| json!(t.topics)),
];

const STATE: &[Column<GroupDescription>] = &[
    Column::new("group", "string: group id", |g| json!(g.group)),
    Column::new("coordinator", "integer: broker id of the coordinator", |g| json!(g.coordinator)),
    Column::new("type", "string: Classic, Consumer, Share or Streams", |g| json!(g.kind)),
    Column::new("assignment_strategy", "string: the assignor in use", |g| json!(g.assignor)),
    Column::new("state", "string: Stable, Empty, …", |g| json!(g.state)),
    Column::new("members", "integer: number of members", |g| json!(g.members.len())),
    Column::wide("epoch", "integer or null: group epoch (not in classic groups)", |g| json!(g.epoch)),
    Column::wide("assignment_epoch", "integer or null: epoch of the target assignment", |g| json!(g.assignment_epoch)),
];

pub(crate) fn schema(args: &Args) -> OutputSchema {
    if args.waiting {
        return OutputSchema::rows(WAITING);
    }
    match sections(args, &[], &[], &[], &[]).as_slice() {
        [only] => OutputSchema::unnamed(only),
        several => OutputSchema::sections(several),
    }
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let offsets = shows_offsets(args);
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let named: Vec<String> = args.groups.iter().chain(&args.more).cloned().collect();
    let groups = named_or_all(&mut kafka, &named)?;
    let mut failures = Vec::new();
    let mut described: Vec<GroupDescription> = Vec::new();
    let mut lines: Vec<PartitionLag> = Vec::new();
    let mut tasks: Vec<TaskRow> = Vec::new();
    let mut waiting: Vec<PartitionWaits> = Vec::new();
    if offsets || args.tasks {
        for group in fetch_group_offsets(&mut kafka, &groups, &mut failures)? {
            if args.waiting || offsets {
                let waits = Waits::of(&mut kafka, &group);
                waits.warnings.iter().for_each(|warning| ui.warn(warning));
                if args.waiting || ui.is_for_people() {
                    if let Some(notice) = waits.notice {
                        ui.note(notice);
                    }
                    waiting.extend(waits.partitions.into_iter().filter(|row| !args.only_lag || row.total() > 0));
                }
            }
            tasks.extend(task_rows(&group));
            described.push(group.described);
            let partitions = group.partitions.into_iter();
            lines.extend(partitions.filter(|line| !args.only_lag || line.lag().is_some_and(|lag| lag > 0)));
        }
    } else {
        for (_, found) in describe_any_groups(&mut kafka, &groups)? {
            match found {
                Ok(found) => described.push(found),
                Err(failure) => failures.push(failure),
            }
        }
    }
    let appends_history = offsets && !args.rebalances && !args.waiting && !named.is_empty() && ui.is_for_people();
    let history =
        if args.rebalances || appends_history { History::of(&mut kafka, &described) } else { History::default() };
    history.warnings.iter().for_each(|warning| ui.warn(warning));
    if ui.is_for_people() {
        if args.rebalances && !described.is_empty() && history.events.is_empty() {
            ui.note("no rebalances are known; only a recent kqd keeps them, until the group's coordinator restarts or moves");
        }
        for group in described.iter().filter(|group| group.members.is_empty()) {
            ui.note(format!("group {} has no active members", group.group));
        }
        for notice in described.iter().filter_map(missing_topics_notice) {
            ui.note(notice);
        }
        if args.tasks && !described.is_empty() && described.iter().all(|group| group.topology.is_none()) {
            ui.note("only streams groups have tasks; an application needs group.protocol=streams");
        }
        if let Some(notice) = uncommitted_notice(lines.iter()) {
            ui.note(notice);
        }
    }
    if args.waiting {
        ui.rows(WAITING, &waiting)?;
    } else if !described.is_empty() || named.is_empty() || !ui.is_for_people() {
        match sections(args, &described, &lines, &tasks, &history.events).as_slice() {
            [only] => ui.unnamed(only)?,
            several => ui.sections(several)?,
        }
        if !waiting.is_empty() {
            ui.text("\n")?;
            ui.sections(&[section("waiting", WAITING, &waiting)])?;
        }
        if appends_history && !history.events.is_empty() {
            ui.text("\n")?;
            ui.sections(&[section("rebalances", REBALANCES, &history.events)])?;
        }
    }
    Failure::of_many(failures, groups.len())
}

fn shows_offsets(args: &Args) -> bool {
    args.offsets || args.only_lag || !(args.members || args.tasks || args.state || args.rebalances)
}

/// The sections that the flags select.
fn sections(
    args: &Args,
    described: &[GroupDescription],
    lines: &[PartitionLag],
    tasks: &[TaskRow],
    events: &[Event],
) -> Vec<Section> {
    let mut sections = Vec::new();
    if args.state {
        sections.push(section("state", STATE, described));
    }
    if args.members {
        let members: Vec<InGroup> = described
            .iter()
            .flat_map(|group| group.members.iter().map(|member| (group.group.clone(), member.clone())))
            .collect();
        sections.push(section("members", MEMBERS, &members));
    }
    if args.tasks {
        sections.push(section("tasks", TASKS, tasks));
    }
    if shows_offsets(args) {
        sections.push(section("offsets", OFFSETS, lines));
    }
    if args.rebalances {
        sections.push(section("rebalances", REBALANCES, events));
    }
    sections
}
