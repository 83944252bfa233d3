//! Describes the running moves, and why other replicas wait.

use super::Healer;
use super::maintenance::stored_healing_state;
use crate::controller::ControllerContext;
use crate::healing_move::{Cause, HealingMove};
use kq_base::collections::SmallMap;
use kq_base::monitoring::health::Problem;
use kq_base::types::{Millis, NodeId, Partition};
use std::collections::BTreeMap;

const STATUS_HINT: &str = "kq cluster heal status";

/// Why a replica that should move does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Obstacle {
    Paused,
    /// The number of brokers that are down, and of all.
    TooManyDown(usize, usize),
    RackDown,
    /// Until this time.
    Maintenance(Millis),
    Demoted,
    /// Until this time.
    Delay(Millis),
    NoLeader,
    NoBroker,
    NoRack,
    /// Below this percentage.
    NoSpace(u64),
    OwnDisks,
    Reassignment,
    Queued,
    NothingToMove,
}

/// Numbers of replicas.
pub(super) type Waits = SmallMap<(NodeId, Cause, Obstacle), usize>;

/// Replicas of one broker that wait for the same reason.
pub struct Wait {
    pub node: NodeId,
    pub cause: Cause,
    pub replicas: usize,
    /// A stable name for programs.
    pub reason: &'static str,
    pub detail: String,
    pub hint: String,
}

pub struct HealingStatus {
    pub is_enabled: bool,
    pub is_paused: bool,
    pub moves: Vec<(String, Partition, HealingMove)>,
    pub waits: Vec<Wait>,
}

impl Obstacle {
    /// The name, the explanation and the next command.
    fn describe(self, node: NodeId, cause: Cause, now: Millis) -> (&'static str, String, String) {
        let seconds = |until: Millis| until.saturating_sub(now).max(0).unsigned_abs().div_ceil(1_000);
        let text = |name: &'static str, detail: &str, hint: &str| (name, detail.to_owned(), hint.to_owned());
        let start = "kq cluster start";
        let start_or_add = "kq cluster start, or else kq cluster scale-out HOST";
        let add = if cause == Cause::BrokerDown { start_or_add } else { "kq cluster scale-out HOST" };
        let start_or_remove = format!("{start}, or kq broker decommission for each broker that is lost");
        match self {
            Obstacle::Paused => text("paused", "self-healing is paused", "kq cluster heal resume"),
            Obstacle::TooManyDown(down, all) => {
                ("too_many_down", format!("{down} of {all} brokers are down, which is over a third"), start_or_remove)
            }
            Obstacle::RackDown => text("rack_down", "a whole rack is down", &start_or_remove),
            Obstacle::Maintenance(until) => {
                text("maintenance", &format!("in maintenance for a restart, for {} s more", seconds(until)), start)
            }
            Obstacle::Demoted => {
                let detail = "in maintenance, because an operator has demoted the broker";
                text("maintenance", detail, &format!("{start}, or kq broker promote {node}"))
            }
            Obstacle::Delay(until) => text("delay", &format!("copying starts in {} s", seconds(until)), STATUS_HINT),
            Obstacle::NoLeader => {
                let hint = if cause == Cause::BrokerDown { start } else { "kq topic describe -r '.*' --unavailable" };
                text("no_leader", "there is no working leader to copy from", hint)
            }
            Obstacle::NoBroker => {
                text("no_broker", "every other broker has a replica of the partition, or cannot take one", add)
            }
            Obstacle::NoRack => text("no_rack", "no broker in another rack can take one", start_or_add),
            Obstacle::NoSpace(percent) => {
                text("no_space", &format!("no other broker is known to stay within {percent}% of its disk"), add)
            }
            Obstacle::OwnDisks => {
                text("own_disks", "the broker uses its other disks first", &format!("kq broker logdirs {node}"))
            }
            Obstacle::Reassignment => {
                text("reassignment", "an operator's reassignment is in progress", "kq topic move --status")
            }
            Obstacle::Queued => text("queued", "other moves go first", STATUS_HINT),
            Obstacle::NothingToMove => text(
                "nothing_to_move",
                "no replica is known whose move would help",
                &format!("kq broker logdirs {node}"),
            ),
        }
    }
}

impl Healer {
    pub fn status(&self, cx: &ControllerContext) -> HealingStatus {
        let moves = cx.image().recorded_healing_moves().filter_map(|(topic, index, _)| {
            Some((cx.image().topic_by_id(topic)?.name.clone(), index, cx.image().healing_move(topic, index)?))
        });
        let moves: Vec<(String, Partition, HealingMove)> = moves.collect();
        let mut waits = self.waits.clone();
        for (node, _) in self.overused.keys() {
            let mut recent = moves.iter().map(|running| running.2).chain(self.ended.iter().map(|ended| ended.1));
            if waits.keys().all(|wait| wait.0 != *node) && recent.all(|recent| recent.from != *node) {
                waits.insert((*node, Cause::DiskUsage, Obstacle::NothingToMove), 0);
            }
        }
        let waits = waits.into_iter().map(|((node, cause, obstacle), replicas)| {
            let (reason, detail, hint) = obstacle.describe(node, cause, cx.now());
            Wait { node, cause, replicas, reason, detail, hint }
        });
        HealingStatus {
            is_enabled: cx.settings().healing.is_enabled,
            is_paused: stored_healing_state(cx).is_paused,
            moves,
            waits: waits.collect(),
        }
    }

    /// Only warnings: the faults themselves are reported by their own evidence.
    pub fn problems(&self, cx: &ControllerContext) -> Vec<Problem> {
        let mut problems = Vec::new();
        let mut leaving: BTreeMap<NodeId, usize> = BTreeMap::new();
        cx.image().recorded_healing_moves().for_each(|(.., recorded)| *leaving.entry(recorded.from).or_default() += 1);
        for (&(node, cause, obstacle), &replicas) in self.waits.iter() {
            if obstacle == Obstacle::Queued {
                *leaving.entry(node).or_default() += replicas;
                continue;
            }
            let (_, detail, hint) = obstacle.describe(node, cause, cx.now());
            let cause = format!("self-healing waits to move {replicas} of its replicas ({}): {detail}", cause.name());
            problems.push(Problem { node, kind: "healing_waits", is_warning: true, cause, hint });
        }
        for (node, replicas) in leaving {
            let cause = format!("self-healing is moving {replicas} of its replicas to other brokers");
            problems.push(Problem { node, kind: "healing", is_warning: true, cause, hint: STATUS_HINT.to_owned() });
        }
        problems
    }
}
