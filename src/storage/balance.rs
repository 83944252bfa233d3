//! Chooses the directory of a new log, so that the logs follow the capacities.

use super::LogDir;
use kq_base::types::{LogId, META_LOG};
use kq_log::Disk;

/// The directory with the fewest logs for its capacity. Full, stalled and cordoned ones are a last resort.
pub(super) fn dir_for_new_log<D: Disk>(dirs: &[LogDir<D>], log: LogId) -> Option<usize> {
    if log == META_LOG {
        // The driver lists the directory of the metadata log first. A cordon only applies to partitions.
        return dirs.first().filter(|dir| dir.is_online()).map(|_| 0);
    }

    let online = || dirs.iter().enumerate().filter(|(_, dir)| dir.serves_partitions());
    let has_sizes = online().all(|(_, dir)| dir.reserve.space().is_some());
    let load = |dir: &LogDir<D>| {
        let space = match dir.reserve.space() {
            Some(space) if has_sizes => space,
            _ => return dir.inventory.log_count() as u128,
        };
        let sharing = online().filter(|(_, other)| other.observed.file_system() == dir.observed.file_system()).count();
        (((dir.inventory.log_count() * sharing) as u128) << 64) / u128::from(space.total_bytes.max(1))
    };
    let best = online().min_by_key(|&(_, dir)| (dir.cordoned, !dir.is_responsive(), dir.reserve.is_full(), load(dir)));
    best.map(|(index, _)| index)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::StorageManager;
    use crate::moves::relief_target;
    use crate::reserve::Reserve;
    use crate::watch::Observations;
    use kq_base::types::DiskSpace;
    use kq_config::BrokerSettings;
    use kq_log::memory::MemoryDisk;

    /// Each disk has its total and its free GiB. One without free space is full.
    fn manager(disks: &[(u64, u64)]) -> StorageManager<MemoryDisk> {
        let dirs = (0_u64..).zip(disks).map(|(index, &(total, free))| {
            let mut dir = LogDir::load(format!("/disk{index}").into(), MemoryDisk::new(), None).unwrap();
            let space = DiskSpace { total_bytes: total << 30, usable_bytes: free << 30 };
            dir.reserve = Reserve::sampled(space, free == 0);
            dir.observed = Observations::on_file_system(index);
            dir
        });
        StorageManager::new(dirs.collect(), Vec::new(), Vec::new(), &BrokerSettings::default())
    }

    #[test]
    fn new_logs_follow_capacity_and_avoid_a_full_directory() {
        let mut manager = manager(&[(100, 50), (300, 50), (900, 0)]);
        for _ in 0..40 {
            let dir = dir_for_new_log(&manager.dirs, LogId(1)).unwrap();
            manager.dirs[dir].inventory.on_log_created();
        }
        assert_eq!([0, 1, 2].map(|dir| manager.dirs[dir].inventory.log_count()), [10, 30, 0]);
    }

    #[test]
    fn a_separate_metadata_directory_is_no_last_resort_for_partitions() {
        let mut manager = manager(&[(100, 90), (100, 10)]);
        let first = manager.dirs.remove(0);
        manager.dirs.insert(0, first.for_metadata_only());
        manager.dirs[1].cordoned = true;
        assert_eq!(dir_for_new_log(&manager.dirs, META_LOG), Some(0));
        assert_eq!(dir_for_new_log(&manager.dirs, LogId(1)), Some(1));
        assert_eq!(relief_target(&manager.dirs, &manager.options.healing, 1, 70), None);

        manager.dirs[1].take_offline();
        assert_eq!(dir_for_new_log(&manager.dirs, LogId(1)), None);
        assert!(manager.all_dirs_offline());
    }

    #[test]
    fn relief_keeps_the_target_below_the_goal() {
        let mut manager = manager(&[(100, 10), (100, 35), (100, 90)]);
        manager.dirs[2].cordoned = true;
        assert_eq!(relief_target(&manager.dirs, &manager.options.healing, 0, 70), Some((5 << 30, 1)));
    }
}
