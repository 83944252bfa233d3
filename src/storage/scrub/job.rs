//! The scrubber's blocking work. It runs on the directory's own lookup thread, so a hung disk delays no other disk.

use super::check::Check;
use super::pass::SavedState;
use crate::event::{LogName, StorageError};
use crate::log::{CheckStep, Checked, Disk, DiskErrorKind, DiskResult, Log};
use crate::step::ScrubEvent;
use crate::storage::job::{Outcome, Work, Worker};
use crate::storage::{StorageManager, storage_error};
use crate::types::{Epoch, LogId, Millis, Offset};
use std::ops::Range;

/// What a job has read applies to a log as long as this is unchanged.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Layout {
    pub name: LogName,
    pub dir: usize,
    pub generation: u32,
    pub promotions: u32,
    pub version: u32,
}

pub(super) struct View<D: Disk> {
    pub layout: Layout,
    pub log: Log<D>,
    epochs: Vec<(Epoch, Offset)>,
}

pub(in crate::storage) struct ScrubJob<D: Disk> {
    dir: usize,
    action: Action<D>,
}

pub(super) enum Action<D: Disk> {
    Check {
        check: Box<Check>,
        view: Box<View<D>>,
        step: CheckStep,
        result: Option<Box<DiskResult<Checked>>>,
    },
    Read {
        token: u64,
        log: LogId,
        view: Box<View<D>>,
        offsets: Range<Offset>,
        bytes_max: u32,
        result: DiskResult<Vec<u8>>,
    },
    Load(D, SavedState),
    Save(D, SavedState),
}

impl<D: Disk> ScrubJob<D> {
    pub fn run(mut self: Box<Self>) -> Outcome<D> {
        match &mut self.action {
            Action::Check { view, step, result, .. } => {
                *result = Some(Box::new(view.log.check_step(step, &view.epochs)))
            }
            Action::Read { view, offsets, bytes_max, result, .. } => {
                *result = view.log.read_verified(offsets, *bytes_max, &view.epochs);
            }
            Action::Load(disk, state) => *state = SavedState::read(&*disk).unwrap_or_default(),
            // A lost cursor only repeats a part of the pass.
            Action::Save(disk, state) => _ = state.write(&*disk),
        }
        Outcome::Scrubbed(self)
    }
}

impl<D: Disk> StorageManager<D> {
    pub(super) fn spawn_scrub(&mut self, dir: usize, action: Action<D>) {
        self.scrubber.dirs[dir].has_job |= !matches!(action, Action::Read { .. });
        self.spawn(Worker::TimeLookup(dir), Work::Scrub(Box::new(ScrubJob { dir, action })));
    }

    pub(in crate::storage) fn scrubbed(&mut self, now: Millis, job: ScrubJob<D>) {
        let ScrubJob { dir, action } = job;
        self.scrubber.dirs[dir].has_job &= matches!(action, Action::Read { .. });
        self.scrubber.wake(now);
        match action {
            Action::Check { check, view, result, .. } => {
                self.check_stepped(now, dir, *check, &view, *result.expect("the job has run"));
            }
            Action::Read { token, log, view, offsets, bytes_max, result } => {
                if self
                    .layout(log)
                    .is_none_or(|layout| layout.name != view.layout.name || layout.generation != view.layout.generation)
                {
                    let result = Err(StorageError::new("the log was closed during the read"));
                    return self.send_scrub_event(ScrubEvent::Read { token, result });
                }
                if self.layout(log).as_ref() != Some(&view.layout) {
                    return self.read_verified(token, log, offsets, bytes_max);
                }
                if result.as_ref().is_err_and(|error| error.kind == DiskErrorKind::Damaged) {
                    self.suspect_damage(log, offsets.start..offsets.start + 1);
                }
                self.send_scrub_event(ScrubEvent::Read {
                    token,
                    result: result.map_err(|error| storage_error(&error)),
                });
            }
            Action::Load(_, state) => self.scrub_state_loaded(now, dir, state),
            Action::Save(..) => {}
        }
    }

    pub(super) fn read_verified(&mut self, token: u64, log: LogId, offsets: Range<Offset>, bytes_max: u32) {
        match self.scrub_view(log, offsets.start) {
            Some(view) if view.log.whole_segments(&offsets).contains(&offsets.start) => {
                let dir = view.layout.dir;
                self.spawn_scrub(dir, Action::Read { token, log, view, offsets, bytes_max, result: Ok(Vec::new()) });
            }
            _ => {
                let result = Err(StorageError::new(format!("this replica does not have offset {}", offsets.start)));
                self.send_scrub_event(ScrubEvent::Read { token, result });
            }
        }
    }

    /// `None` unless the log is open and online.
    pub(super) fn layout(&mut self, log: LogId) -> Option<Layout> {
        let (generation, promotions) = self.entry(log).map(|entry| (entry.generation, entry.promotions))?;
        let (dir, open) = self.open_log(log, generation).ok()?;
        Some(Layout { name: open.name().clone(), dir, generation, promotions, version: open.layout_version() })
    }

    pub(super) fn scrub_view(&mut self, log: LogId, from: Offset) -> Option<Box<View<D>>> {
        let layout = self.layout(log)?;
        let open = self.log_mut(log)?;
        Some(Box::new(View { layout, log: open.read_snapshot(from), epochs: open.batch_epochs() }))
    }
}
