//! `Check`: the check of a range of one log, as a series of jobs. A step that a change has outdated is repeated.

use super::job::{Action, Layout, View, layout_of, view_of};
use super::{FollowUp, Scrubber, send_event};
use crate::context::Cx;
use kq_base::event::Level;
use kq_base::types::{LogId, Millis, Offset};
use kq_log::{CheckStep, Checked, Disk, DiskErrorKind, DiskResult, Log, SegmentCursor};
use kq_step::ScrubEvent;
use std::ops::Range;
use std::path::Path;

/// The size of a step at full speed.
const STEP_BYTES: u64 = 1 << 20;
/// The limits of a paced step, which is small so that a sync never waits long behind it.
pub(super) const PACED_BYTES_MIN: u64 = 4 << 10;
const PACED_BYTES_MAX: u64 = 256 << 10;

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The node has asked about these offsets.
    Verify(Range<Offset>),
    Suspicion,
    /// Confirms a repair, and adds its batches to the indexes.
    Repaired,
    Manual,
    Background,
}

pub(super) struct Check {
    log: LogId,
    purpose: Purpose,
    pub left: Range<Offset>,
    cursor: Option<(Layout, SegmentCursor)>,
    is_complete: bool,
}

impl Check {
    pub(crate) fn new(log: LogId, left: Range<Offset>, purpose: Purpose) -> Check {
        Check { log, purpose, left, cursor: None, is_complete: true }
    }

    pub(crate) fn confirms_repair_of(&self, log: LogId) -> bool {
        self.log == log && self.purpose == Purpose::Repaired
    }
}

impl Scrubber {
    /// Turns the [suspects](crate::suspects) into checks. Call this before any other change to the queues of
    /// checks, so that they run in the order in which they were requested.
    pub(super) fn queue_suspects<D: Disk>(&mut self, cx: &mut Cx<'_, D>) {
        for suspect in cx.suspects.take() {
            self.push_check(suspect.dir, suspect.log, suspect.segments, Purpose::Suspicion);
            self.wake(suspect.since);
        }
    }

    /// Checks the segment whose file a driver could not read.
    pub(crate) fn suspect_segment<D: Disk>(&mut self, cx: &mut Cx<'_, D>, path: &Path) {
        self.queue_suspects(cx);
        let base = path.file_name().and_then(|name| name.to_str()?.split('.').next()?.parse::<Offset>().ok());
        let is_its_log =
            |dir: usize, open: &Log<D>| path.parent() == Some(&cx.dirs[dir].path.join(open.name().dir_name()));
        let log = cx.logs.open_logs().find(|(_, dir, open)| is_its_log(*dir, open)).map(|(log, ..)| log);
        if let Some((log, base)) = log.zip(base) {
            self.queue_check(cx, log, &(base..base), Purpose::Suspicion);
            self.wake(cx.in_flight.last_pass());
        }
    }

    /// Logs and publishes new damaged regions.
    pub(crate) fn report_damage<D: Disk>(&mut self, cx: &mut Cx<'_, D>, log: LogId, found: &[Range<Offset>]) {
        if found.is_empty() {
            return;
        }
        let Some(open) = cx.log_mut(log) else { return };
        let name = open.name().dir_name();
        let regions: Vec<_> =
            found.iter().filter_map(|offsets| open.segments.damage().region_of(offsets).cloned()).collect();
        for region in regions {
            let first = region.offsets.start;
            let last = region.offsets.end - 1;
            let byte = region.bytes.start;
            let base = region.segment;
            let message = format!("{name}: offsets {first} to {last} are damaged, at byte {byte} of segment {base}");
            cx.report(Level::Error, format!("{message} (hint: kq cluster health)"));
        }
        self.publish_damage(cx, log);
    }

    pub(super) fn queue_check<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        log: LogId,
        offsets: &Range<Offset>,
        purpose: Purpose,
    ) {
        let found = cx.entry(log).and_then(|entry| Some((entry.dir(), entry.log()?.segments.whole_segments(offsets))));
        let Some((dir, left)) = found else { return end_check(cx, log, purpose, false) };
        self.push_check(dir, log, left, purpose);
    }

    fn push_check(&mut self, dir: usize, log: LogId, left: Range<Offset>, purpose: Purpose) {
        let checks = &mut self.dirs[dir].checks;
        let is_queued =
            checks.iter().any(|other| other.log == log && other.purpose == purpose && other.left.start == left.start);
        if !is_queued || matches!(purpose, Purpose::Verify(_)) {
            checks.push_back(Check::new(log, left, purpose));
        }
    }

    pub(super) fn start_job<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, dir: usize) {
        while !self.dirs[dir].has_job {
            let queued = self.dirs[dir].checks.pop_front();
            let Some(check) = queued.or_else(|| self.next_in_pass(cx, now, dir)) else { return };
            let is_in_pass = matches!(check.purpose, Purpose::Manual | Purpose::Background);
            if is_in_pass && self.waits_for_log(cx, now, check.log) {
                return self.continue_pass(cx, now, dir, check.purpose == Purpose::Manual, check, 0);
            }
            self.start_check_step(cx, dir, check);
        }
    }

    fn start_check_step<D: Disk>(&mut self, cx: &mut Cx<'_, D>, dir: usize, mut check: Check) {
        if check.left.is_empty() {
            return end_check(cx, check.log, check.purpose, check.is_complete);
        }
        let Some(view) = view_of(cx, check.log, check.left.start) else {
            self.progress.has_failed |= check.purpose == Purpose::Manual && cx.entry(check.log).is_some();
            return end_check(cx, check.log, check.purpose, false);
        };
        // Retention and truncation may have removed a part.
        let first = view.log.segments.whole_segments(&check.left).start;
        let cursor = check.cursor.take().filter(|(layout, _)| *layout == view.layout && first < check.left.start);
        check.left = check.left.start.max(first)..check.left.end.min(view.log.end());
        if check.left.is_empty() {
            return end_check(cx, check.log, check.purpose, check.is_complete);
        }
        let paced_bytes = (self.bytes_per_second / 16).clamp(PACED_BYTES_MIN, PACED_BYTES_MAX);
        let step = CheckStep {
            offsets: check.left.clone(),
            cursor: cursor.map(|(_, cursor)| cursor),
            bytes: if check.purpose == Purpose::Background { paced_bytes } else { STEP_BYTES },
            // A reader has failed on the bytes that it got, which are those in the page cache.
            bypasses_cache: !matches!(check.purpose, Purpose::Verify(_) | Purpose::Suspicion),
            rebuilds_indexes: check.purpose == Purpose::Repaired,
        };
        self.spawn_job(cx, dir, Action::Check { check: Box::new(check), view, step, result: None });
    }

    pub(super) fn check_stepped<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        now: Millis,
        dir: usize,
        mut check: Check,
        view: &View<D>,
        result: DiskResult<Checked>,
    ) -> Option<FollowUp> {
        let mut bytes = 0;
        let mut follow_up = None;
        let segment = view.log.segments.whole_segments(&(check.left.start..check.left.start));
        let is_retained =
            cx.log_mut(check.log).is_some_and(|open| open.segments.whole_segments(&segment).start <= segment.start);
        match result {
            _ if !is_retained || layout_of(cx, check.log).as_ref() != Some(&view.layout) => {}
            Ok(checked) => {
                let cursor = checked.cursor;
                bytes = checked.bytes;
                check.left.start = checked.next;
                self.apply_verdicts(cx, &check, view, checked);
                follow_up = Some(FollowUp::WriteSideFiles { log: check.log, dir: view.layout.dir });
                check.cursor = layout_of(cx, check.log).zip(cursor);
            }
            Err(error) => {
                check.left.start = segment.end;
                check.is_complete = false;
                self.progress.has_failed |= check.purpose == Purpose::Manual;
                cx.report(Level::Error, format!("cannot scrub {}: {error}", view.layout.name.dir_name()));
                if error.kind == DiskErrorKind::Io {
                    follow_up = Some(FollowUp::ReadFailed { dir: view.layout.dir, error });
                }
            }
        }
        self.dirs[dir].checked_bytes += bytes;
        match check.purpose {
            Purpose::Manual => self.continue_pass(cx, now, dir, true, check, bytes),
            Purpose::Background => self.continue_pass(cx, now, dir, false, check, bytes),
            // Checks take turns, so that a coordinator does not wait for another log's large segment.
            _ => self.dirs[dir].checks.push_back(check),
        }
        follow_up
    }

    fn apply_verdicts<D: Disk>(&mut self, cx: &mut Cx<'_, D>, check: &Check, view: &View<D>, mut checked: Checked) {
        let name = view.layout.name.dir_name();
        let is_writing = cx.in_flight.contains(check.log);
        let open = cx.log_mut(check.log).expect("a log with a layout is open");
        let rebuilt = open.segments.adopt_rebuilt(&mut open.side_writes, &mut checked, is_writing);
        open.segments.adopt_indexes(&mut open.side_writes, &view.log);
        checked.regions.retain(|region| open.segments.damage_mut().add_region(region.clone()));
        if let Some(base) = rebuilt
            && check.purpose != Purpose::Repaired
        {
            cx.report(Level::Warn, format!("{name}: rebuilt the indexes of segment {base}, which did not match it"));
        }
        let found: Vec<_> = checked.regions.into_iter().map(|region| region.offsets).collect();
        self.report_damage(cx, check.log, &found);
    }
}

fn end_check<D: Disk>(cx: &mut Cx<'_, D>, log: LogId, purpose: Purpose, is_complete: bool) {
    if let Purpose::Verify(offsets) = purpose {
        send_event(cx, ScrubEvent::Verified { log, offsets, is_complete });
    }
}
