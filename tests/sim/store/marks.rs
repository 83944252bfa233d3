//! What is written down of all logs of a directory: recovery points, starts, high watermarks; and logs that gave way to others.

use super::Store;
use kq::log::checkpoint::{HIGH_WATERMARKS, Offsets, RECOVERY_POINTS, write_offsets};
use kq::log::memory::MemoryDisk;
use kq::log::{Disk, Log, aside_dir_name, is_aside_dir, quarantine, stray_of_aside};
use kq::types::{LogId, Offset};

impl Store {
    /// The metadata are current now: a directory that gave way to another topic and was not taken back is a stray.
    pub fn know_topics(&mut self) {
        if std::mem::replace(&mut self.knows_topics, true) {
            return;
        }
        let closed = self.entries.values().filter(|entry| entry.log.is_none());
        let wanted: Vec<String> = closed.map(|entry| aside_dir_name(&entry.name)).collect();
        for dir in self.dirs.iter().filter(|dir| dir.online) {
            let names = dir.disk.list("").unwrap_or_default();
            let unwanted = names.iter().filter(|name| is_aside_dir(name) && !wanted.contains(name));
            unwanted.for_each(|name| drop(quarantine(&dir.disk, name, &stray_of_aside(name))));
        }
    }

    /// A log was made: what the checkpoint says is of an earlier topic of its name.
    pub(super) fn forget_high_watermark(&mut self, dir: usize, key: &(String, i32)) {
        if self.dirs[dir].high_watermarks.remove(key).is_some_and(|offset| offset > 0) {
            let (disk, marks) = (self.dirs[dir].disk.clone(), self.dirs[dir].high_watermarks.clone());
            if let Err(error) = write_offsets(&disk, HIGH_WATERMARKS, &marks) {
                self.failed(dir, &error);
            }
        }
    }

    pub(super) fn save_high_watermarks(&mut self, offsets: &[(LogId, Offset)]) {
        for dir in 0..self.dirs.len() {
            let told = offsets.iter().filter_map(|(log, offset)| {
                let entry = self.entries.get(log).filter(|entry| entry.dir == dir)?;
                Some(((entry.name.topic.clone(), entry.name.partition), *offset))
            });
            let told: Offsets = told.collect();
            if self.dirs[dir].online && self.dirs[dir].high_watermarks != told {
                self.dirs[dir].high_watermarks.clone_from(&told);
                if let Err(error) = write_offsets(&self.dirs[dir].disk, HIGH_WATERMARKS, &told) {
                    self.failed(dir, &error);
                }
            }
        }
    }

    /// A log begins: what the checkpoint says of its name is of an earlier topic, whose deletion this node has missed.
    pub(super) fn forget_recovery_point(&mut self, dir: usize, key: &(String, i32)) {
        if self.dirs[dir].recovery_points.remove(key).is_some_and(|point| point > 0) {
            self.checkpoint();
        }
    }

    /// Writes the recovery points.
    pub fn checkpoint(&mut self) {
        for dir in 0..self.dirs.len() {
            let points = self.recovery_points_of(dir);
            if self.dirs[dir].online
                && let Err(error) = write_offsets(&self.dirs[dir].disk, RECOVERY_POINTS, &points)
            {
                self.failed(dir, &error);
            }
        }
    }

    /// An offset of each log of a directory; of one that is not open just now, what was known of it before.
    pub(super) fn offsets_of(&self, dir: usize, before: &Offsets, of: impl Fn(&Log<MemoryDisk>) -> Offset) -> Offsets {
        let entries = self.entries.values().filter(|entry| entry.dir == dir);
        let known = entries.filter_map(|entry| {
            let key = (entry.name.topic.clone(), entry.name.partition);
            let offset = entry.log.as_ref().map(&of).or_else(|| before.get(&key).copied())?;
            Some((key, offset))
        });
        known.chain(self.of_unopened(dir, before)).collect()
    }

    pub(super) fn recovery_points_of(&self, dir: usize) -> Offsets {
        let mut points = self.offsets_of(dir, &self.dirs[dir].recovery_points, Log::recovery_point);
        for entry in self.entries.values().filter(|entry| entry.dir == dir && entry.lacks.is_some()) {
            if let Some(open) = &entry.log {
                let key = (entry.name.topic.clone(), entry.name.partition);
                points.insert(key, entry.point_with(open.end(), open.recovery_point()));
            }
        }
        points
    }

    pub(super) fn of_unopened(&self, dir: usize, offsets: &Offsets) -> Offsets {
        let keys = self.dirs[dir].unopened.iter();
        keys.filter_map(|key| Some((key.clone(), *offsets.get(key)?))).collect()
    }
}
