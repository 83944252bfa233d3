//! Describes the brokers to the [placement policy](kq_placement), for new partitions.

use super::ControllerContext;
use super::cordon::is_fully_cordoned;
use super::limits::ReplicaBudget;
use crate::healing::DirReport;
use crate::{BrokerImage, directory};
use kq_base::collections::CollectMap;
use kq_base::types::NodeId;
use kq_config::DiskLimit;
use kq_placement::{Capacity, Space, UsableBroker, Usage};
use std::collections::BTreeMap;

pub(super) fn usage_of(dir: &DirReport) -> Option<Usage> {
    dir.space.and_then(|space| Usage::new(space.total_bytes, space.usable_bytes))
}

/// The file systems on which a broker may create replicas.
pub(super) fn usable_file_systems(broker: &BrokerImage, dirs: &[DirReport]) -> BTreeMap<u64, Usage> {
    let usable = dirs.iter().filter(|dir| !dir.is_cordoned && directory::is_online(dir.id, &broker.log_dirs));
    usable.filter_map(|dir| Some((dir.file_system, usage_of(dir)?))).collect_map()
}

fn capacity(broker: &BrokerImage, dirs: &[DirReport], limit: DiskLimit) -> Option<Capacity> {
    let usable = usable_file_systems(broker, dirs);
    let bytes = usable.values().map(|usage| usage.total_bytes).reduce(u64::saturating_add)?;
    let is_full = dirs.iter().all(|dir| dir.is_full || dir.is_cordoned);
    let space = usable.into_values().map(|usage| Space::with_replica(limit, Some(usage), 0)).min()?;
    Some(Capacity { bytes, space: if is_full { Space::NearlyFull } else { space } })
}

/// Chooses the replicas of new partitions, leader first.
pub(super) fn choose_replicas(
    cx: &mut ControllerContext,
    partitions: usize,
    factor: usize,
    budget: &ReplicaBudget,
) -> Result<Vec<Vec<NodeId>>, String> {
    let limit = cx.settings().healing.disk_limit;
    let usable = |broker: &BrokerImage| {
        let report = cx.report(broker.id).filter(|_| broker.is_active());
        let capacity = report.and_then(|report| capacity(broker, &report.dirs, limit));
        let load = budget.load(cx.image(), broker.id);
        UsableBroker { id: broker.id, rack: broker.rack.clone(), active: broker.is_active(), capacity, load }
    };
    let open = cx.image().brokers().filter(|broker| !is_fully_cordoned(cx.image(), broker));
    let mut brokers: Vec<UsableBroker> = open.map(usable).collect();
    let total = cx.image().brokers().count();
    if brokers.len() < factor.min(total) {
        return Err(format!("{} of {total} broker(s) have only cordoned log directories.", total - brokers.len()));
    }
    if total == 0 {
        // The local node is the only broker until it registers. See `is_active_broker`.
        let load = budget.load(cx.image(), cx.node());
        brokers.push(UsableBroker { id: cx.node(), rack: None, active: true, capacity: None, load });
    }
    cx.place_replicas(brokers, partitions, factor)
}
