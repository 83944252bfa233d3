//! The scrubber's blocking work. It runs on the directory's own lookup thread, so a hung disk delays no other disk.

use super::check::Check;
use super::pass::SavedState;
use super::{FollowUp, Scrubber, send_event};
use crate::context::Cx;
use crate::job::{Outcome, Work, Worker};
use crate::storage_error;
use kq_base::event::{LogName, StorageError};
use kq_base::types::{Epoch, LogId, Millis, Offset};
use kq_log::{CheckStep, Checked, Disk, DiskErrorKind, DiskResult, LogSnapshot};
use kq_step::ScrubEvent;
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
    pub log: LogSnapshot<D>,
    epochs: Vec<(Epoch, Offset)>,
}

pub(crate) struct ScrubJob<D: Disk> {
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
    pub(crate) fn run(mut self: Box<Self>) -> Outcome<D> {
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

impl Scrubber {
    pub(super) fn spawn_job<D: Disk>(&mut self, cx: &mut Cx<'_, D>, dir: usize, action: Action<D>) {
        self.dirs[dir].has_job |= !matches!(action, Action::Read { .. });
        cx.spawn(Worker::TimeLookup(dir), Work::Scrub(Box::new(ScrubJob { dir, action })));
    }

    pub(crate) fn job_done<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, job: ScrubJob<D>) -> Option<FollowUp> {
        self.queue_suspects(cx);
        let ScrubJob { dir, action } = job;
        self.dirs[dir].has_job &= matches!(action, Action::Read { .. });
        self.wake(now);
        match action {
            Action::Check { check, view, result, .. } => {
                return self.check_stepped(cx, now, dir, *check, &view, *result.expect("the job has run"));
            }
            Action::Read { token, log, view, offsets, bytes_max, result } => {
                if layout_of(cx, log)
                    .is_none_or(|layout| layout.name != view.layout.name || layout.generation != view.layout.generation)
                {
                    let result = Err(StorageError::new("the log was closed during the read"));
                    send_event(cx, ScrubEvent::Read { token, result });
                    return None;
                }
                if layout_of(cx, log).as_ref() != Some(&view.layout) {
                    self.read_verified(cx, token, log, offsets, bytes_max);
                    return None;
                }
                if result.as_ref().is_err_and(|error| error.kind == DiskErrorKind::Damaged) {
                    cx.suspect_damage(log, offsets.start..offsets.start + 1);
                }
                send_event(cx, ScrubEvent::Read { token, result: result.map_err(|error| storage_error(&error)) });
            }
            Action::Load(_, state) => self.state_loaded(cx, now, dir, state),
            Action::Save(..) => {}
        }
        None
    }

    pub(super) fn read_verified<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        token: u64,
        log: LogId,
        offsets: Range<Offset>,
        bytes_max: u32,
    ) {
        match view_of(cx, log, offsets.start) {
            Some(view) if view.log.segments.whole_segments(&offsets).contains(&offsets.start) => {
                let dir = view.layout.dir;
                self.spawn_job(cx, dir, Action::Read { token, log, view, offsets, bytes_max, result: Ok(Vec::new()) });
            }
            _ => {
                let result = Err(StorageError::new(format!("this replica does not have offset {}", offsets.start)));
                send_event(cx, ScrubEvent::Read { token, result });
            }
        }
    }
}

/// `None` unless the log is open and online.
pub(super) fn layout_of<D: Disk>(cx: &mut Cx<'_, D>, log: LogId) -> Option<Layout> {
    let (generation, promotions) = cx.entry(log).map(|entry| (entry.generation(), entry.promotions()))?;
    let (dir, open) = cx.open_log(log, generation).ok()?;
    Some(Layout { name: open.name().clone(), dir, generation, promotions, version: open.segments.layout_version() })
}

pub(super) fn view_of<D: Disk>(cx: &mut Cx<'_, D>, log: LogId, from: Offset) -> Option<Box<View<D>>> {
    let layout = layout_of(cx, log)?;
    let open = cx.log_mut(log)?;
    Some(Box::new(View { layout, log: open.segments.snapshot(from), epochs: open.batch_epochs() }))
}
