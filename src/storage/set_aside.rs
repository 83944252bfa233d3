//! Lists, reads and discards the records that are [set aside](kq_log::removal). The broker decides what goes.
//!
//! A partition directory that the node has not opened counts too. It keeps its name, because later metadata may want it.

use super::context::Cx;
use super::flush::{FlushResult, Task};
use super::job::{Work, Worker};
use super::strays::quarantine_unwanted;
use super::{checkpoint_key, storage_error};
use kq_base::event::Level;
use kq_base::types::Millis;
use kq_log::removal::Removal;
use kq_log::{Disk, DiskErrorKind, Stray, StrayCursor, is_stray_dir, parse_dir_name};
use kq_step::{Input, SetAsideEvent};
use std::collections::BTreeSet;

const READ_BYTES: usize = 1 << 20;

/// What a log directory has set aside.
#[derive(Default)]
pub(crate) struct Strays {
    /// `None` until the node is ready.
    known: Option<Vec<Stray>>,
    is_listing: bool,
    /// The running job may miss a change.
    is_outdated: bool,
    /// The work that the next job does first.
    discards: Vec<(Stray, Removal)>,
    wanted: Option<BTreeSet<String>>,
}

impl Strays {
    /// `wanted` are the logs that another topic's log has displaced, and that an open may still restore.
    pub(crate) fn begin(&mut self, wanted: BTreeSet<String>) {
        self.known = Some(Vec::new());
        self.wanted = Some(wanted);
    }

    /// The stray of this name in the latest listing.
    pub(crate) fn find(&self, folder: &str) -> Option<&Stray> {
        self.known.iter().flatten().find(|stray| stray.folder == folder)
    }

    /// The next job deletes the stray.
    pub(crate) fn queue_discard(&mut self, stray: Stray, removal: Removal) {
        self.discards.push((stray, removal));
    }

    pub(crate) fn has_any(&self) -> bool {
        self.known.as_ref().is_some_and(|known| !known.is_empty())
    }
}

pub(crate) enum SetAsideJob<D: Disk> {
    List { dir: usize, disk: D, strays: Strays, unopened: BTreeSet<String>, put_back: BTreeSet<String> },
    Read { token: u64, disk: D, folder: String, from: StrayCursor },
}

pub(crate) struct SetAsideResult {
    event: SetAsideEvent,
    warnings: Vec<String>,
}

impl<D: Disk> SetAsideJob<D> {
    pub(crate) fn run(self) -> SetAsideResult {
        match self {
            SetAsideJob::Read { token, disk, folder, from } => {
                let result = Stray::read(&disk, &folder, from, READ_BYTES).map_err(|error| storage_error(&error));
                SetAsideResult { event: SetAsideEvent::Read { token, result }, warnings: Vec::new() }
            }
            SetAsideJob::List { dir, disk, strays: Strays { known, discards, wanted, .. }, unopened, put_back } => {
                let mut warnings = wanted.map(|wanted| quarantine_unwanted(&disk, &wanted)).unwrap_or_default();
                warnings.extend(discards.iter().filter_map(|(stray, removal)| discard(&disk, stray, *removal)));
                let mut known = known.unwrap_or_default();
                let Ok(mut names) = disk.list("") else {
                    return SetAsideResult { event: SetAsideEvent::Listed { dir, strays: known }, warnings };
                };
                // A discarded directory's name may be in use again.
                known.retain(|old| discards.iter().all(|(stray, _)| stray.folder != old.folder));
                names.retain(|name| is_stray_dir(name) || unopened.contains(name));
                let describe = |name: &String| match known.binary_search_by(|stray| stray.folder.cmp(name)) {
                    Ok(at) => Some(known[at].clone()),
                    Err(_) => Stray::describe(&disk, name).ok(),
                };
                let mut strays: Vec<Stray> = names.iter().filter_map(describe).collect();
                strays
                    .iter_mut()
                    .filter(|stray| put_back.contains(&stray.folder))
                    .for_each(|stray| stray.record_put_back(&disk));
                SetAsideResult { event: SetAsideEvent::Listed { dir, strays }, warnings }
            }
        }
    }
}

pub(super) fn deletion_message(Stray { folder, offsets, .. }: &Stray, removal: Removal) -> String {
    format!(
        "deleted {folder} with {} offset(s) from {} on, because {removal}",
        offsets.end - offsets.start,
        offsets.start
    )
}

/// Returns the line for `server.log`.
fn discard<D: Disk>(disk: &D, stray: &Stray, removal: Removal) -> Option<String> {
    // After a crash, a part of the directory would look like a log that the metadata does not know.
    let renamed = format!("{}.0-delete", stray.folder.trim_end_matches("-stray"));
    let name = if disk.rename(&stray.folder, &renamed).is_ok() { &renamed } else { &stray.folder };
    match disk.sync_dir("").and_then(|()| disk.remove_dir(name)).and_then(|()| disk.sync_dir("")) {
        Ok(()) => Some(deletion_message(stray, removal)),
        Err(error) if error.kind == DiskErrorKind::NotFound => None,
        Err(error) => Some(error.what),
    }
}

pub(super) fn read_stray<D: Disk>(cx: &mut Cx<'_, D>, token: u64, dir: usize, folder: String, from: StrayCursor) {
    let job = SetAsideJob::Read { token, disk: cx.dirs[dir].disk.clone(), folder, from };
    cx.spawn(Worker::TimeLookup(dir), Work::SetAside(Box::new(job)));
}

/// `warnings` has a line for each log from which a job has set records aside.
pub(super) fn report_set_aside<D: Disk>(cx: &mut Cx<'_, D>, dir: usize, warnings: impl IntoIterator<Item = String>) {
    for warning in warnings {
        cx.report(Level::Warn, warning);
        list_strays(cx, dir);
    }
}

/// Call this when the directory may have gained or lost a stray.
pub(super) fn list_strays<D: Disk>(cx: &mut Cx<'_, D>, dir: usize) {
    let state = &mut cx.dirs[dir];
    if !state.is_online() {
        return;
    }
    let Some(known) = &state.strays.known else { return };
    state.strays.is_outdated = std::mem::replace(&mut state.strays.is_listing, true);
    if !state.strays.is_outdated {
        let discards = std::mem::take(&mut state.strays.discards);
        let wanted = state.strays.wanted.take();
        let strays = Strays { known: Some(known.clone()), discards, wanted, ..Strays::default() };
        // A clean stop checkpoints every log.
        let is_checkpointed = |name: &String| {
            parse_dir_name(name).is_none_or(|(topic, index)| {
                state.checkpoints.stored().recovery_points.contains_key(&(topic.to_owned(), index))
            })
        };
        let unopened = state.inventory.unopened().clone();
        let put_back = unopened.iter().filter(|name| state.was_clean() && !is_checkpointed(name)).cloned().collect();
        let job = SetAsideJob::List { dir, disk: state.disk.clone(), strays, unopened, put_back };
        cx.spawn(Worker::Recovery(dir), Work::SetAside(Box::new(job)));
    }
}

pub(super) fn job_done<D: Disk>(cx: &mut Cx<'_, D>, SetAsideResult { mut event, warnings }: SetAsideResult) {
    warnings.into_iter().for_each(|warning| cx.report(Level::Warn, warning));
    if let SetAsideEvent::Listed { dir, strays } = &mut event {
        let state = &mut cx.dirs[*dir];
        strays.retain(|stray| is_stray_dir(&stray.folder) || state.inventory.unopened().contains(&stray.folder));
        let reasons = &state.checkpoints.stored().start_reasons;
        for stray in strays.iter_mut().filter(|stray| !is_stray_dir(&stray.folder)) {
            stray.has_older_records =
                reasons.get(&checkpoint_key(&stray.name)).is_some_and(|start| start.is_before_leader());
        }
        state.strays.known = Some(strays.clone());
        state.strays.is_listing = false;
        if state.strays.is_outdated {
            list_strays(cx, *dir);
        }
    }
    send_set_aside_event(cx, event);
}

/// Has the flushers remove every remaining copy of a topic's deleted records.
pub(super) fn erase<D: Disk>(cx: &mut Cx<'_, D>, token: u64, topic: &str) {
    for entry in cx.logs.entries_mut().filter(|entry| entry.name().topic == topic) {
        let dir = entry.dir();
        let checkpointed_start = entry.checkpointed_start();
        let Some(open) = entry.log_mut() else { continue };
        let is_checkpointed = checkpointed_start >= Some(open.start());
        let sweep = if is_checkpointed { open.defer_sweep(Millis::MAX, Some(open.start())) } else { None };
        cx.dirs[dir].tasks.extend(sweep.into_iter().chain([open.defer_erase_lost()]).map(Task::Deferred));
    }
    cx.logs.clear_copies();
    cx.dirs.iter_mut().for_each(|dir| dir.tasks.push(Task::Erase(token)));
}

/// Reports the logs that a round of group commit has set aside, and the erasures that it has done.
pub(super) fn round_done<D: Disk>(cx: &mut Cx<'_, D>, result: &mut FlushResult<D>) {
    report_set_aside(cx, result.dir, std::mem::take(&mut result.set_aside));
    for &token in &result.erased {
        let error = result.failure.as_ref().or(result.deferred_errors.first()).map(storage_error);
        send_set_aside_event(cx, SetAsideEvent::Erased { token, result: error.map_or(Ok(()), Err) });
    }
}

fn send_set_aside_event<D: Disk>(cx: &mut Cx<'_, D>, event: SetAsideEvent) {
    cx.out.inputs.push(Input::SetAside(Box::new(event)));
}
