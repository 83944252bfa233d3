//! The brokers' disks and load with the planned moves charged, and the choice of a move's target.

use super::maintenance::{maintenance, stored_healing_state};
use super::status::Obstacle;
use super::{Fault, Healer};
use crate::controller::ControllerContext;
use crate::controller::cordon::is_fully_cordoned;
use crate::controller::place::{usable_file_systems, usage_of};
use crate::healing::DirReport;
use crate::healing_move::{Cause, HealingMove};
use crate::{NO_LEADER, PartitionImage, directory};
use kq_base::collections::SmallMap;
use kq_base::types::NodeId;
use kq_config::HealingSettings;
use kq_placement::{Fit, Space, Usage, shares};
use std::collections::BTreeMap;

/// Maximum number of moves that a broker receives at once, and that it serves as the leader.
pub(super) const MOVES_PER_BROKER_MAX: usize = 5;

/// A broker takes no replica beyond this multiple of its share, even if a partition then spans fewer racks. With two, one
/// broker of a rack can still stand in for another.
const SHARES_MAX: usize = 2;

#[derive(Default)]
pub(super) struct BrokerLoad {
    rack: Option<String>,
    takes_replicas: bool,
    is_demoted: bool,
    is_full: bool,
    /// The emptiest file system that takes new replicas, if it is known.
    pub emptiest: Option<Usage>,
    /// The size of those file systems together.
    capacity_bytes: Option<u64>,
    incoming_bytes: u64,
    pub outgoing_bytes: u64,
    replicas: usize,
    replicas_max: usize,
    receiving: usize,
    serving: usize,
}

pub(super) struct Survey {
    pub settings: HealingSettings,
    pub brokers: SmallMap<NodeId, BrokerLoad>,
    /// Why no move may start.
    pub halt: Option<Obstacle>,
}

impl Survey {
    /// Charges a move's bytes. One that is copying from a `leader` also counts against the limits on moves.
    pub(crate) fn charge(&mut self, charged: HealingMove, leader: Option<NodeId>) {
        if let Some(target) = self.brokers.get_mut(&charged.to) {
            target.incoming_bytes = target.incoming_bytes.saturating_add(charged.bytes);
            target.receiving += usize::from(leader.is_some());
        }
        if let Some(source) = self.brokers.get_mut(&charged.from) {
            source.outgoing_bytes = source.outgoing_bytes.saturating_add(charged.bytes);
        }
        if let Some(leader) = leader.and_then(|id| self.brokers.get_mut(&id)) {
            leader.serving += 1;
        }
    }

    /// Lowers the brokers' limits. The replicas of all brokers are shared among those that can take more.
    fn limit_to_shares(&mut self, replicas: usize) {
        let open: Vec<&mut BrokerLoad> =
            self.brokers.values_mut().filter(|broker| broker.takes_replicas && !broker.is_full).collect();
        let capacities: Vec<Option<u64>> = open.iter().map(|broker| broker.capacity_bytes).collect();
        for (broker, share) in open.into_iter().zip(shares(replicas, &capacities)) {
            broker.replicas_max = broker.replicas_max.min(share.saturating_mul(SHARES_MAX));
        }
    }

    pub(crate) fn count_new_replica(&mut self, id: NodeId) {
        if let Some(broker) = self.brokers.get_mut(&id) {
            broker.replicas += 1;
        }
    }

    pub(crate) fn choose_target(
        &self,
        partition: &PartitionImage,
        from: NodeId,
        cause: Cause,
        bytes: u64,
    ) -> Result<NodeId, Obstacle> {
        let is_optional = !cause.is_fault();
        let in_rack = |broker: &BrokerLoad| {
            let kept = partition.replicas.iter().filter(|id| **id != from).filter_map(|id| self.brokers.get(id));
            kept.filter(|other| other.rack == broker.rack).count()
        };
        let mut targets: Vec<(NodeId, &BrokerLoad)> = self.brokers.iter().map(|(id, broker)| (*id, broker)).collect();
        targets.retain(|(id, broker)| {
            broker.takes_replicas && broker.replicas < broker.replicas_max && !partition.replicas.contains(id)
        });
        if is_optional {
            // Free space is not worth a partition's spread over the racks.
            let in_rack_max = self.brokers.get(&from).filter(|_| cause != Cause::RackSpread).map_or(0, in_rack);
            targets.retain(|(_, broker)| !broker.is_demoted && in_rack(broker) <= in_rack_max);
        }
        if targets.is_empty() {
            return Err(if cause == Cause::RackSpread { Obstacle::NoRack } else { Obstacle::NoBroker });
        }
        let disk = self.settings.disk_limit;
        let limit = if is_optional { disk.relieved_percent() } else { disk.overfilled_percent() };
        let after = |broker: &BrokerLoad| broker.emptiest.map(|usage| usage.with(broker.incoming_bytes).with(bytes));
        targets.retain(|(_, broker)| {
            !broker.is_full && after(broker).map_or(!is_optional, |usage| usage.bytes_above(limit) == 0)
        });
        // A better target is waited for if it is busy.
        let fit = |broker: &BrokerLoad| {
            Fit::new(in_rack(broker), broker.is_demoted, Space::with_replica(disk, after(broker), 0))
        };
        let best = targets.iter().map(|(_, broker)| fit(broker)).min().ok_or(Obstacle::NoSpace(limit))?;
        let can_serve = self.brokers.get(&partition.leader).is_some_and(|leader| leader.serving < MOVES_PER_BROKER_MAX);
        targets.retain(|(_, broker)| can_serve && fit(broker) == best && broker.receiving < MOVES_PER_BROKER_MAX);
        let chosen = targets.into_iter().min_by_key(|(_, broker)| (after(broker).map(Usage::percent), broker.replicas));
        chosen.map(|(id, _)| id).ok_or(Obstacle::Queued)
    }
}

impl Healer {
    /// `replicas` has the number of replicas on each broker that holds any.
    pub(super) fn survey(
        &self,
        cx: &ControllerContext,
        settings: HealingSettings,
        replicas: &BTreeMap<NodeId, usize>,
    ) -> Survey {
        let per_dir = usize::try_from(cx.settings().max_partitions_per_log_dir).unwrap_or(usize::MAX);
        let mut survey = Survey { settings, brokers: SmallMap::new(), halt: reason_to_halt(cx, replicas) };
        for broker in cx.image().brokers() {
            let dirs = cx.report(broker.id).map(|report| report.dirs.as_slice()).unwrap_or_default();
            let is_stalled = dirs.iter().any(|dir| dir.is_stalled);
            let file_systems = usable_file_systems(broker, dirs);
            let load = BrokerLoad {
                rack: broker.rack.clone(),
                takes_replicas: broker.is_active() && !is_stalled && !is_fully_cordoned(cx.image(), broker),
                is_demoted: cx.image().tables().demotions.contains(&broker.id),
                is_full: !dirs.is_empty() && dirs.iter().all(|dir| dir.is_full || dir.is_cordoned),
                emptiest: file_systems.values().copied().min_by_key(|usage| usage.percent()),
                capacity_bytes: file_systems.values().map(|usage| usage.total_bytes).reduce(u64::saturating_add),
                replicas: replicas.get(&broker.id).copied().unwrap_or_default(),
                replicas_max: per_dir.saturating_mul(broker.log_dirs.len().max(1)),
                ..BrokerLoad::default()
            };
            survey.brokers.insert(broker.id, load);
        }
        // A replica that is moving is on two brokers.
        let moving = cx.image().recorded_healing_moves().count();
        survey.limit_to_shares(replicas.values().sum::<usize>().saturating_sub(moving));
        for (topic, index, recorded) in cx.image().recorded_healing_moves() {
            let running = cx.image().partition(topic, index).filter(|partition| recorded.is_running(partition));
            let leader = running.map(|partition| partition.leader);
            survey.charge(recorded, leader.filter(|id| *id != NO_LEADER && cx.is_active_broker(recorded.to)));
        }
        self.ended.iter().for_each(|(_, ended)| survey.charge(*ended, None));
        survey
    }

    /// Notes the file systems that need relief. A broker without a report starts afresh.
    pub(super) fn find_overused(&mut self, cx: &ControllerContext, settings: HealingSettings) {
        let disk = settings.disk_limit;
        let mut overused = SmallMap::new();
        for broker in cx.image().brokers().filter(|broker| broker.is_active() && disk.percent() < 100) {
            for dir in cx.report(broker.id).into_iter().flat_map(|report| &report.dirs) {
                // A separate metadata directory has no replicas to move away.
                if dir.is_cordoned && !directory::is_online(dir.id, &broker.log_dirs) {
                    continue;
                }
                let key = (broker.id, dir.file_system);
                let since = self.overused.get(&key).copied();
                let limit = if since.is_some() { disk.relieved_percent() } else { disk.percent() };
                if usage_of(dir).is_some_and(|usage| usage.bytes_above(limit) > 0) {
                    overused.insert(key, since.unwrap_or(cx.now()));
                }
            }
        }
        self.overused = overused;
    }
}

fn reason_to_halt(cx: &ControllerContext, replicas: &BTreeMap<NodeId, usize>) -> Option<Obstacle> {
    if stored_healing_state(cx).is_paused { Some(Obstacle::Paused) } else { outage(cx, replicas) }
}

/// Whether copying the replicas of all brokers that are down could fill the other disks.
pub(super) fn outage(cx: &ControllerContext, replicas: &BTreeMap<NodeId, usize>) -> Option<Obstacle> {
    let mut down = 0;
    let mut all = 0;
    let mut racks: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    // A lost broker whose replicas are all replaced is no part of a new outage.
    for broker in cx.image().brokers().filter(|broker| !broker.fenced || replicas.contains_key(&broker.id)) {
        let lost = usize::from(broker.fenced && maintenance(cx, broker.id).is_none());
        down += lost;
        all += 1;
        if let Some(rack) = &broker.rack {
            let counts = racks.entry(rack.as_str()).or_default();
            *counts = (counts.0 + lost, counts.1 + 1);
        }
    }
    if down * 3 > all {
        return Some(Obstacle::TooManyDown(down, all));
    }
    racks.values().any(|(down, all)| *all > 1 && down == all).then_some(Obstacle::RackDown)
}

pub(super) fn fault_of(cx: &ControllerContext, partition: &PartitionImage, node: NodeId) -> Option<Fault> {
    if !cx.is_registered(node) || cx.image().broker(node).is_some_and(|broker| broker.fenced) {
        return Some(Fault { node, dir: None, cause: Cause::BrokerDown });
    }
    let dir = partition.directory(node);
    if !cx.is_directory_online(node, dir) {
        return Some(Fault { node, dir: Some(dir), cause: Cause::DirOffline });
    }
    let stalled = reported_dir(cx, partition, node).filter(|dir| dir.is_stalled)?;
    Some(Fault { node, dir: Some(stalled.id), cause: Cause::DirStalled })
}

pub(super) fn reported_dir<'a>(
    cx: &'a ControllerContext,
    partition: &PartitionImage,
    node: NodeId,
) -> Option<&'a DirReport> {
    let id = partition.directory(node);
    match cx.report(node)?.dirs.as_slice() {
        [only] if !directory::is_known(id) => Some(only),
        dirs => dirs.iter().find(|dir| dir.id == id),
    }
}
