//! `Check`: the check of a range of one log, as a series of jobs. A step that a change has outdated is repeated.

use super::job::{Action, Layout, View};
use crate::event::Level;
use crate::log::Log;
use crate::log::{CheckStep, Checked, Disk, DiskErrorKind, DiskResult, SegmentCursor};
use crate::step::ScrubEvent;
use crate::storage::StorageManager;
use crate::types::{LogId, Millis, Offset};
use std::ops::Range;
use std::path::Path;

/// The size of a step at full speed.
const STEP_BYTES: u64 = 1 << 20;
/// The limits of a paced step, which is small so that a sync never waits long behind it.
pub(super) const PACED_BYTES_MIN: u64 = 4 << 10;
const PACED_BYTES_MAX: u64 = 256 << 10;
/// Failed reads cause one check of a segment in this time.
const SUSPECT_AGAIN_MS: Millis = 10_000;

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The node has asked about these offsets.
    Verify(Range<Offset>),
    Suspicion,
    /// Confirms a repair, and adds its batches to the indexes.
    Mended,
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
    pub fn new(log: LogId, left: Range<Offset>, purpose: Purpose) -> Check {
        Check { log, purpose, left, cursor: None, is_complete: true }
    }

    pub fn confirms_repair_of(&self, log: LogId) -> bool {
        self.log == log && self.purpose == Purpose::Mended
    }
}

impl<D: Disk> StorageManager<D> {
    /// Checks the segments of offsets that a reader has failed on, unless the first offset is marked.
    pub(in crate::storage) fn suspect_damage(&mut self, log: LogId, offsets: Range<Offset>) {
        let (now, first) = (self.holds.last_pass, offsets.start..offsets.start.saturating_add(1));
        let Some(open) = self.log_mut(log).filter(|open| open.check_readable(first).is_ok()) else { return };
        let key = (log, open.whole_segments(&offsets).start);
        self.scrubber.suspected.retain(|_, at| now - *at < SUSPECT_AGAIN_MS);
        if self.scrubber.suspected.contains_key(&key) {
            return;
        }
        self.scrubber.suspected.insert(key, now);
        self.queue_check(log, &offsets, Purpose::Suspicion);
        self.scrubber.wake(now);
    }

    /// Checks the segment whose file a driver could not read.
    pub(in crate::storage) fn suspect_segment(&mut self, path: &Path) {
        let base = path.file_name().and_then(|name| name.to_str()?.split('.').next()?.parse::<Offset>().ok());
        let is_its_log =
            |dir: usize, open: &Log<D>| path.parent() == Some(&self.dirs[dir].path.join(open.name().dir_name()));
        let log = self.logs().find(|(_, dir, open)| is_its_log(*dir, open)).map(|(log, ..)| log);
        if let Some((log, base)) = log.zip(base) {
            self.queue_check(log, &(base..base), Purpose::Suspicion);
            self.scrubber.wake(self.holds.last_pass);
        }
    }

    /// Logs and publishes new marks.
    pub(in crate::storage) fn report_damage(&mut self, log: LogId, found: &[Range<Offset>]) {
        let Some(open) = self.log_mut(log).filter(|_| !found.is_empty()) else { return };
        let name = open.name().dir_name();
        let places: Vec<_> = found.iter().filter_map(|offsets| open.mark_of(offsets).cloned()).collect();
        for mark in places {
            let (first, last, byte, base) = (mark.offsets.start, mark.offsets.end - 1, mark.bytes.start, mark.segment);
            let message = format!("{name}: offsets {first} to {last} are damaged, at byte {byte} of segment {base}");
            self.report(Level::Error, format!("{message} (hint: kq cluster health)"));
        }
        self.publish_damage(log);
    }

    pub(super) fn queue_check(&mut self, log: LogId, offsets: &Range<Offset>, purpose: Purpose) {
        let found = self.entry(log).and_then(|entry| Some((entry.dir, entry.log.as_ref()?.whole_segments(offsets))));
        let Some((dir, left)) = found else { return self.end_check(log, purpose, false) };
        let checks = &mut self.scrubber.dirs[dir].checks;
        let is_queued =
            checks.iter().any(|other| other.log == log && other.purpose == purpose && other.left.start == left.start);
        if !is_queued || matches!(purpose, Purpose::Verify(_)) {
            checks.push_back(Check::new(log, left, purpose));
        }
    }

    pub(super) fn start_scrub_job(&mut self, now: Millis, dir: usize) {
        while !self.scrubber.dirs[dir].has_job {
            let queued = self.scrubber.dirs[dir].checks.pop_front();
            let Some(check) = queued.or_else(|| self.next_in_pass(now, dir)) else { return };
            let is_in_pass = matches!(check.purpose, Purpose::Manual | Purpose::Background);
            if is_in_pass && self.waits_for_log(now, check.log) {
                return self.continue_pass(now, dir, check.purpose == Purpose::Manual, check, 0);
            }
            self.start_check_step(dir, check);
        }
    }

    fn start_check_step(&mut self, dir: usize, mut check: Check) {
        if check.left.is_empty() {
            return self.end_check(check.log, check.purpose, check.is_complete);
        }
        let Some(view) = self.scrub_view(check.log, check.left.start) else {
            self.scrubber.progress.has_failed |= check.purpose == Purpose::Manual && self.entry(check.log).is_some();
            return self.end_check(check.log, check.purpose, false);
        };
        // Retention and truncation may have removed a part.
        let first = view.log.whole_segments(&check.left).start;
        let cursor = check.cursor.take().filter(|(layout, _)| *layout == view.layout && first < check.left.start);
        check.left = check.left.start.max(first)..check.left.end.min(view.log.end());
        if check.left.is_empty() {
            return self.end_check(check.log, check.purpose, check.is_complete);
        }
        let paced_bytes = (self.scrubber.bytes_per_second / 16).clamp(PACED_BYTES_MIN, PACED_BYTES_MAX);
        let step = CheckStep {
            offsets: check.left.clone(),
            cursor: cursor.map(|(_, cursor)| cursor),
            bytes: if check.purpose == Purpose::Background { paced_bytes } else { STEP_BYTES },
            // A reader's complaint is about the bytes that it got, which are those in the page cache.
            bypasses_cache: !matches!(check.purpose, Purpose::Verify(_) | Purpose::Suspicion),
            rebuilds_indexes: check.purpose == Purpose::Mended,
        };
        self.spawn_scrub(dir, Action::Check { check: Box::new(check), view, step, result: None });
    }

    pub(super) fn check_stepped(
        &mut self,
        now: Millis,
        dir: usize,
        mut check: Check,
        view: &View<D>,
        result: DiskResult<Checked>,
    ) {
        let mut bytes = 0;
        let segment = view.log.whole_segments(&(check.left.start..check.left.start));
        let is_retained =
            self.log_mut(check.log).is_some_and(|open| open.whole_segments(&segment).start <= segment.start);
        match result {
            _ if !is_retained || self.layout(check.log).as_ref() != Some(&view.layout) => {}
            Ok(checked) => {
                let cursor = checked.cursor;
                (bytes, check.left.start) = (checked.bytes, checked.next);
                self.apply_verdicts(&check, view, checked);
                check.cursor = self.layout(check.log).zip(cursor);
            }
            Err(error) => {
                (check.left.start, check.is_complete) = (segment.end, false);
                self.scrubber.progress.has_failed |= check.purpose == Purpose::Manual;
                self.report(Level::Error, format!("cannot scrub {}: {error}", view.layout.name.dir_name()));
                if error.kind == DiskErrorKind::Io {
                    let path = self.dirs[view.layout.dir].path.clone();
                    self.read_failed(&path, &error);
                }
            }
        }
        self.scrubber.dirs[dir].checked_bytes += bytes;
        match check.purpose {
            Purpose::Manual => self.continue_pass(now, dir, true, check, bytes),
            Purpose::Background => self.continue_pass(now, dir, false, check, bytes),
            // Checks take turns, so that a coordinator does not wait for another log's large segment.
            _ => self.scrubber.dirs[dir].checks.push_back(check),
        }
    }

    fn apply_verdicts(&mut self, check: &Check, view: &View<D>, mut checked: Checked) {
        let (name, is_writing) = (view.layout.name.dir_name(), self.holds.contains(check.log));
        let Some(open) = self.log_mut(check.log) else { return };
        let rebuilt = open.adopt_rebuilt(&mut checked, is_writing);
        open.adopt_indexes(&view.log);
        checked.marks.retain(|mark| open.add_mark(mark.clone()));
        if let Some(base) = rebuilt.filter(|_| check.purpose != Purpose::Mended) {
            self.report(Level::Warn, format!("{name}: rebuilt the indexes of segment {base}, which did not match it"));
        }
        self.report_damage(check.log, &checked.marks.into_iter().map(|mark| mark.offsets).collect::<Vec<_>>());
        if let Err(error) = self.write_side_files(check.log) {
            self.disk_failed(view.layout.dir, &error);
        }
    }

    fn end_check(&mut self, log: LogId, purpose: Purpose, is_complete: bool) {
        if let Purpose::Verify(offsets) = purpose {
            self.send_scrub_event(ScrubEvent::Verified { log, offsets, is_complete });
        }
    }
}
