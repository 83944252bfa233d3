//! Partition directories that belong to no known topic. They are renamed and reported; one with records is never deleted.

use super::dir::LogDir;
use super::job::{Work, Worker};
use super::{StorageManager, checkpoint_key};
use crate::event::{Level, LogName};
use crate::log::{
    Disk, DiskResult, aside_dir_name, is_aside_dir, is_stray_dir, parse_dir_name, quarantine, stray_dir_name,
    stray_of_aside, topic_id_of,
};
use crate::types::TopicId;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// Turns the logs that were set aside and not restored into strays.
pub(super) struct StrayScan<D: Disk> {
    disk: D,
    path: PathBuf,
    /// Set-aside logs that an open may still restore.
    wanted: BTreeSet<String>,
}

impl<D: Disk> StrayScan<D> {
    /// Returns warnings.
    pub fn run(self) -> Vec<String> {
        let names = self.disk.list("").unwrap_or_default();
        let mut warnings = Vec::new();
        for name in names.iter().filter(|name| is_aside_dir(name) && !self.wanted.contains(*name)) {
            // After a failure, the next startup tries again.
            if let Ok(Some(kept)) = quarantine(&self.disk, name, &stray_of_aside(name)) {
                warnings.push(stray_warning(&self.path.join(name).display().to_string(), &kept));
            }
        }
        let earlier = names.iter().filter(|name| is_stray_dir(name)).count();
        if earlier > 0 {
            warnings.push(format!(
                "{} holds {earlier} *-stray directories of unknown topics (hint: delete them if their records are not \
                 needed)",
                self.path.display()
            ));
        }
        warnings
    }
}

impl<D: Disk> StorageManager<D> {
    /// Call once, when the node becomes ready: its metadata is now at least as new as its logs.
    pub fn metadata_caught_up(&mut self) {
        self.metadata_is_current = true;
        self.rename_duplicate_logs();
        self.forget_absent_logs();
        // A log that could not be opened for lack of space is tried again.
        let closed = self.entries.iter().flatten().filter(|entry| entry.log.is_none());
        let wanted: BTreeSet<String> = closed.map(|entry| aside_dir_name(&entry.name)).collect();
        for index in 0..self.dirs.len() {
            if self.dirs[index].replayed.is_damaged {
                // If this fails, the next start reports the damage again.
                let _ = self.dirs[index].disk.remove(super::wal::DAMAGED_FILE);
            }
            let dir = &self.dirs[index];
            for path in dir.unopened.iter().map(|name| dir.path.join(name)) {
                let message = format!(
                    "{} belongs to no topic and is left unchanged (hint: delete it if its records are not needed)",
                    path.display()
                );
                self.out.log_events.push((Level::Warn, message));
            }
            if dir.online {
                let scan = StrayScan { disk: dir.disk.clone(), path: dir.path.clone(), wanted: wanted.clone() };
                self.spawn(Worker::Recovery(index), Work::ScanStrays(scan));
            }
        }
    }

    /// Drops the recovery points of logs that are neither on disk nor wanted by the node. A crash after a log was set
    /// aside leaves one, and a later topic of that name would count as damaged.
    fn forget_absent_logs(&mut self) {
        let wanted: BTreeSet<_> = self.entries.iter().flatten().map(|entry| checkpoint_key(&entry.name)).collect();
        for dir in &mut self.dirs {
            let present = dir.of_unopened(&dir.recovery_points);
            let absent = dir.recovery_points.keys().filter(|key| !wanted.contains(*key) && !present.contains_key(*key));
            for key in absent.cloned().collect::<Vec<_>>() {
                dir.mark_stale(key);
            }
        }
    }

    /// Renames the second copy of an open log, which a crash at the end of a move between log directories leaves. It
    /// falls behind from now on, and would be served whenever the other disk is missing. Blocks, so that no write
    /// comes first.
    fn rename_duplicate_logs(&mut self) {
        for entry in self.entries.iter().flatten().filter(|entry| entry.log.is_some()) {
            let name = entry.name.dir_name();
            for dir in self.dirs.iter_mut().filter(|dir| dir.online && dir.unopened.contains(&name)) {
                if topic_id_of(&dir.disk, &name).is_ok_and(|id| id != Some(entry.name.topic_id)) {
                    continue;
                }
                let path = dir.path.join(&name).display().to_string();
                let message = match dir.rename_to_stray(&name) {
                    Ok(stray) => format!(
                        "{path} is a second copy of a log, and was renamed to {stray} (hint: delete it to free its space)"
                    ),
                    Err(error) => format!(
                        "{path} is a second copy of a log, and could not be renamed: {error} (hint: move it out of the \
                         log directory)"
                    ),
                };
                self.out.log_events.push((Level::Warn, message));
            }
        }
    }

    /// Renames every log that the node has not opened. For `--accept-damaged-metadata`: the metadata may have lost
    /// their topics, and a new topic of the same name must not replace them. Blocks.
    pub fn rename_unopened_logs(&mut self) {
        for dir in &mut self.dirs {
            let aside = dir.disk.list("").unwrap_or_default().into_iter().filter(|name| is_aside_dir(name));
            for name in dir.unopened.clone().into_iter().chain(aside) {
                let path = dir.path.join(&name).display().to_string();
                let message = match dir.rename_to_stray(&name) {
                    Ok(stray) => format!("{path} belongs to no topic and was renamed to {stray}"),
                    Err(error) => format!("{path} belongs to no topic and could not be renamed: {error}"),
                };
                self.out.log_events.push((Level::Warn, message));
            }
        }
    }
}

impl<D: Disk> LogDir<D> {
    fn rename_to_stray(&mut self, name: &str) -> DiskResult<String> {
        let stray = match is_aside_dir(name) {
            true => stray_of_aside(name),
            false => stray_dir_name(&log_name(name, topic_id_of(&self.disk, name)?.unwrap_or(TopicId::ZERO))),
        };
        self.disk.rename(name, &stray)?;
        self.disk.sync_dir("")?;
        if let Some((topic, partition)) = parse_dir_name(name).filter(|_| self.unopened.remove(name)) {
            self.forget(&(topic.to_owned(), partition));
            (self.due.recovery_points, self.due.log_starts) = (true, true);
        }
        Ok(stray)
    }
}

pub(super) fn stray_warning(dir: &str, renamed_to: &str) -> String {
    format!(
        "{dir} holds records of another topic with the same name, and was renamed to {renamed_to} (hint: delete it if \
         that topic was deleted)"
    )
}

/// The name of the log in a partition directory.
pub(super) fn log_name(dir_name: &str, topic_id: TopicId) -> LogName {
    let (topic, partition) = parse_dir_name(dir_name).unwrap_or_default();
    LogName { topic: topic.to_owned(), topic_id, partition }
}
