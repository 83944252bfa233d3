//! Reads the planner's [`Storage`] from the brokers' log directories.

use super::{Disk, Storage};
use crate::admin::brokers::{LogDir, log_dirs};
use crate::admin::configs::{Documented, Entity, describe_configs};
use crate::admin::moves::Reassignments;
use crate::connection::{Kafka, TopicPartition};
use crate::procedures::reassignment::live_brokers;
use kq_config::DiskLimit;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The wait for one broker. A dead broker stays in the metadata until its session expires.
const RESPONSE_WAIT: Duration = Duration::from_secs(3);
/// Writes change the free space between the measurements of two directories on one file system.
const DRIFT_BYTES_MAX: i128 = 64 << 20;

impl Storage {
    /// Asks all live brokers. The disks of one that refuses or does not respond are unknown.
    pub fn fetch(kafka: &mut Kafka, moves: &Reassignments) -> Storage {
        let mut dirs = BTreeMap::new();
        for broker in live_brokers(kafka) {
            kafka.reset_deadline();
            let described = kafka.with_timeout(RESPONSE_WAIT, |kafka| log_dirs(kafka, broker.id));
            dirs.insert(broker.id, described.unwrap_or_default());
        }
        kafka.reset_deadline();
        Storage::of(&dirs, moves).with_limit_of(kafka, &dirs)
    }

    /// Adds the cluster's `self.healing.disk.percent`. The default stays if the broker lacks it or does not show it.
    pub(crate) fn with_limit_of(mut self, kafka: &mut Kafka, dirs: &BTreeMap<i32, Vec<LogDir>>) -> Storage {
        // A broker that has described its directories is running.
        let Some((broker, _)) = dirs.iter().find(|(_, dirs)| !dirs.is_empty()) else { return self };
        let describe = |kafka: &mut Kafka| describe_configs(kafka, &[Entity::Broker(*broker)], Documented::No);
        let settings = kafka.with_timeout(RESPONSE_WAIT, describe).ok().and_then(|mut all| all.pop()?.ok());
        kafka.reset_deadline();
        let setting = settings.into_iter().flatten().find(|setting| setting.name == DiskLimit::SETTING);
        self.limit = setting.and_then(|setting| setting.value?.parse().ok()).map_or(self.limit, DiskLimit::new);
        self
    }

    /// Sums up each broker's directories.
    pub fn of(brokers: &BTreeMap<i32, Vec<LogDir>>, moves: &Reassignments) -> Storage {
        let mut storage = Storage::default();
        let mut held: BTreeMap<(i32, &TopicPartition), u64> = BTreeMap::new();
        let mut shapes: BTreeSet<Vec<Option<i64>>> = BTreeSet::new();
        for (id, dirs) in brokers {
            let online: Vec<&LogDir> = dirs.iter().filter(|dir| dir.error.is_none()).collect();
            for log in online.iter().flat_map(|dir| &dir.parts).filter(|log| !log.is_future) {
                let partition = (log.topic.clone(), log.partition);
                let size = u64::try_from(log.bytes).unwrap_or(0);
                held.extend(moves.get_key_value(&partition).map(|(moving, _)| ((*id, moving), size)));
                let largest = storage.sizes.entry(partition).or_default();
                *largest = size.max(*largest);
            }
            let open: Vec<&LogDir> = online.iter().copied().filter(|dir| !dir.is_cordoned).collect();
            if open.is_empty() && !online.is_empty() {
                storage.cordoned.insert(*id);
            }
            if let Some(all) = space(&online) {
                let (total, used) = space(&open).unwrap_or(all);
                storage.disks.insert(*id, Disk { capacity: all.0, total, used });
                shapes.insert(online.iter().map(|dir| dir.total_bytes).collect());
            }
        }
        // A new broker's empty disks look like one file system. It still gets the share of its identical peers.
        if shapes.len() == 1 {
            let capacity = storage.disks.values().map(|disk| disk.capacity).max().unwrap_or(0);
            storage.disks.values_mut().for_each(|disk| disk.capacity = capacity);
        }
        for (partition, moving) in moves {
            let size = storage.sizes.get(partition).copied().unwrap_or(0);
            for (ids, after) in [(&moving.adding, size), (&moving.removing, 0)] {
                for id in ids {
                    let now = held.get(&(*id, partition)).copied().unwrap_or(0);
                    storage.disks.entry(*id).and_modify(|disk| disk.used += i128::from(after) - i128::from(now));
                }
            }
        }
        storage
    }
}

/// Returns the total and used bytes of the directories, if all are known. The protocol does not name file systems, so
/// directories count as one if they report the same space, and their logs fit in its used part.
fn space(dirs: &[&LogDir]) -> Option<(i128, i128)> {
    // The total, used and log bytes of each file system.
    let mut systems: Vec<(i128, i128, i128)> = Vec::new();
    for dir in dirs {
        let total = i128::from(dir.total_bytes.filter(|bytes| *bytes > 0)?);
        let used = (total - i128::from(dir.usable_bytes?)).max(0);
        let logs = i128::from(dir.bytes);
        let drift = DRIFT_BYTES_MAX.min(total / 100);
        let shared = systems.iter().position(|&(other_total, other_used, other_logs)| {
            other_total == total && (other_used - used).abs() <= drift && other_logs + logs <= used + drift
        });
        match shared {
            Some(index) => systems[index].2 += logs,
            None => systems.push((total, used, logs)),
        }
    }
    systems.into_iter().map(|(total, used, _)| (total, used)).reduce(|a, b| (a.0 + b.0, a.1 + b.1))
}
