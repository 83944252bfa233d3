//! Partition directories that belong to no known topic. One whose name is needed is renamed, and then
//! counts as [set aside](super::set_aside).

use super::checkpoint_key;
use super::context::Cx;
use super::dir::LogDir;
use super::set_aside::list_strays;
use kq_base::event::{Level, LogName};
use kq_base::types::TopicId;
use kq_log::{
    Disk, DiskResult, aside_dir_name, is_aside_dir, parse_dir_name, quarantine, stray_dir_name, stray_of_aside,
    topic_id_of,
};
use std::collections::BTreeSet;

/// Turns the logs that another topic's log has displaced into strays, unless an open may still restore them. Returns
/// warnings.
pub(super) fn quarantine_unwanted<D: Disk>(disk: &D, wanted: &BTreeSet<String>) -> Vec<String> {
    let names = disk.list("").unwrap_or_default();
    let unwanted = names.iter().filter(|name| is_aside_dir(name) && !wanted.contains(*name));
    // After a failure, the next startup tries again.
    unwanted
        .filter_map(|name| Some(stray_warning(name, &quarantine(disk, name, &stray_of_aside(name)).ok()??)))
        .collect()
}

/// Lists the strays for the first time, once the metadata is at least as new as the logs.
pub(super) fn find_strays<D: Disk>(cx: &mut Cx<'_, D>) {
    rename_duplicate_logs(cx);
    forget_absent_logs(cx);
    // A log that could not be opened for lack of space is tried again.
    let closed = cx.logs.entries().filter(|entry| entry.log().is_none());
    let wanted: BTreeSet<String> = closed.map(|entry| aside_dir_name(entry.name())).collect();
    for index in 0..cx.dirs.len() {
        if cx.dirs[index].replayed.is_damaged() {
            // If this fails, the next start reports the damage again.
            let _ = cx.dirs[index].disk.remove(super::wal::DAMAGED_FILE);
        }
        cx.dirs[index].strays.begin(wanted.clone());
        list_strays(cx, index);
    }
}

/// Drops the recovery points of logs that are neither on disk nor wanted by the node. A crash after a log was set
/// aside leaves one, and a later topic of that name would count as damaged.
fn forget_absent_logs<D: Disk>(cx: &mut Cx<'_, D>) {
    let wanted: BTreeSet<_> = cx.logs.entries().map(|entry| checkpoint_key(entry.name())).collect();
    for dir in cx.dirs.iter_mut() {
        let points = &dir.checkpoints.stored().recovery_points;
        let present = dir.inventory.of_unopened(points);
        let absent = points.keys().filter(|key| !wanted.contains(*key) && !present.contains_key(*key));
        for key in absent.cloned().collect::<Vec<_>>() {
            dir.checkpoints.invalidate(key);
        }
    }
}

/// Renames the second copy of an open log, which a crash at the end of a move between log directories leaves. It
/// falls behind from now on, and would be served whenever the other disk is missing. Blocks, so that no write
/// comes first.
fn rename_duplicate_logs<D: Disk>(cx: &mut Cx<'_, D>) {
    for entry in cx.logs.entries().filter(|entry| entry.log().is_some()) {
        let name = entry.name().dir_name();
        for dir in cx.dirs.iter_mut().filter(|dir| dir.is_online() && dir.inventory.unopened().contains(&name)) {
            // A crash during its creation leaves a directory without a topic ID, which this topic would adopt too.
            if topic_id_of(&dir.disk, &name).is_ok_and(|id| id.is_some_and(|id| id != entry.name().topic_id)) {
                continue;
            }
            let path = dir.path.join(&name).display().to_string();
            let message = match dir.rename_to_stray(&name) {
                Ok(stray) => {
                    format!("{path} is a second copy of a log, and was renamed to {stray} (hint: kq set-aside list)")
                }
                Err(error) => format!(
                    "{path} is a second copy of a log, and could not be renamed: {error} (hint: move it out of the \
                     log directory)"
                ),
            };
            cx.out.log_events.push((Level::Warn, message));
        }
    }
}

/// Makes a stray of every log that the node has not opened. Blocks.
pub(super) fn rename_unopened_logs<D: Disk>(cx: &mut Cx<'_, D>) {
    for dir in cx.dirs.iter_mut() {
        let aside = dir.disk.list("").unwrap_or_default().into_iter().filter(|name| is_aside_dir(name));
        for name in dir.inventory.unopened().clone().into_iter().chain(aside) {
            let path = dir.path.join(&name).display().to_string();
            let message = match dir.rename_to_stray(&name) {
                Ok(stray) => format!("{path} belongs to no topic and was renamed to {stray}"),
                Err(error) => format!("{path} belongs to no topic and could not be renamed: {error}"),
            };
            cx.out.log_events.push((Level::Warn, message));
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
            && self.inventory.claim(name)
        {
            self.checkpoints.on_renamed_to_stray(&(topic.to_owned(), partition));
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
