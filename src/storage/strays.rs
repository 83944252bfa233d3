//! Partition directories that belong to no known topic. One whose name is needed is renamed, and then
//! counts as [set aside](super::set_aside).

use super::dir::LogDir;

use super::{StorageManager, checkpoint_key};
use crate::event::{Level, LogName};
use crate::log::{
    Disk, DiskResult, aside_dir_name, is_aside_dir, parse_dir_name, quarantine, stray_dir_name, stray_of_aside,
    topic_id_of,
};
use crate::types::TopicId;
use std::collections::BTreeSet;

/// Turns the logs that made way for another topic's into strays, unless an open may still restore them. Returns warnings.
pub(super) fn quarantine_unwanted<D: Disk>(disk: &D, wanted: &BTreeSet<String>) -> Vec<String> {
    let names = disk.list("").unwrap_or_default();
    let unwanted = names.iter().filter(|name| is_aside_dir(name) && !wanted.contains(*name));
    // After a failure, the next startup tries again.
    unwanted
        .filter_map(|name| Some(stray_warning(name, &quarantine(disk, name, &stray_of_aside(name)).ok()??)))
        .collect()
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
            self.dirs[index].strays.begin(wanted.clone());
            self.list_strays(index);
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
                // A crash during its creation leaves a directory without a topic ID, which this topic would adopt too.
                if topic_id_of(&dir.disk, &name).is_ok_and(|id| id.is_some_and(|id| id != entry.name.topic_id)) {
                    continue;
                }
                let path = dir.path.join(&name).display().to_string();
                let message = match dir.rename_to_stray(&name) {
                    Ok(stray) => format!(
                        "{path} is a second copy of a log, and was renamed to {stray} (hint: kq set-aside list)"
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
    pub(super) fn rename_to_stray(&mut self, name: &str) -> DiskResult<String> {
        let stray = match is_aside_dir(name) {
            true => stray_of_aside(name),
            false => stray_dir_name(&log_name(name, topic_id_of(&self.disk, name)?.unwrap_or(TopicId::ZERO))),
        };
        self.disk.rename(name, &stray)?;
        self.disk.sync_dir("")?;
        if let Some((topic, partition)) = parse_dir_name(name)
            && self.unopened.remove(name)
        {
            self.forget(&(topic.to_owned(), partition));
            self.due.recovery_points = true;
            self.due.log_starts = true;
        }
        Ok(stray)
    }
}

pub(super) fn stray_warning(dir: &str, renamed_to: &str) -> String {
    format!(
        "{dir} holds records of another topic with the same name, and was renamed to {renamed_to} (hint: kq set-aside list)"
    )
}

/// The name of the log in a partition directory.
pub(super) fn log_name(dir_name: &str, topic_id: TopicId) -> LogName {
    let (topic, partition) = parse_dir_name(dir_name).unwrap_or_default();
    LogName { topic: topic.to_owned(), topic_id, partition }
}
