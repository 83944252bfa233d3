//! Passes over the logs of a directory: their order, their pace, and the cursor that survives a restart.

use super::check::{Check, PACED_BYTES_MIN, Purpose};
use super::job::{Action, layout_of};
use super::{Scrubber, send_event};
use crate::context::Cx;
use kq_base::collections::SharedSort;
use kq_base::event::LogName;
use kq_base::types::{LogId, Millis, Offset};
use kq_log::{Disk, DiskFile, DiskResult, Log, read_optional};
use kq_step::ScrubEvent;
use std::collections::BTreeSet;

/// One line with the numbers of a [`SavedState`]. -1 is none.
const STATE_FILE: &str = ".kq_scrub";
const STATE_BYTES_MAX: usize = 4 << 10;
/// A broker that has just started needs its disks to catch up.
const STARTUP_DELAY_MS: Millis = 300_000;
const SAVE_INTERVAL_MS: Millis = 60_000;
/// How often a pass looks at a log that a job has taken.
const RETRY_MS: Millis = 100;

#[derive(Clone, Copy, Default)]
pub(super) struct SavedState {
    started_at: Option<Millis>,
    pub completed_at: Option<Millis>,
    /// Decides the order of the logs.
    salt: i64,
    /// The rank of a log and an offset in it, during a background pass.
    cursor: Option<(i64, Offset)>,
}

impl SavedState {
    pub(crate) fn read<D: Disk>(disk: &D) -> Option<SavedState> {
        let bytes = read_optional(disk, STATE_FILE, STATE_BYTES_MAX).ok()??;
        let text = String::from_utf8_lossy(&bytes);
        let numbers: Vec<i64> = text.split_once('\n')?.0.split(' ').filter_map(|word| word.parse().ok()).collect();
        let [started_at, completed_at, salt, rank, offset] = numbers[..] else { return None };
        let known = |number: i64| if number >= 0 { Some(number) } else { None };
        let cursor = known(rank).zip(known(offset));
        Some(SavedState { started_at: known(started_at), completed_at: known(completed_at), salt, cursor })
    }

    /// Writes in place, which works on a full disk.
    pub(crate) fn write<D: Disk>(&self, disk: &D) -> DiskResult<()> {
        let started_at = self.started_at.unwrap_or(-1);
        let completed_at = self.completed_at.unwrap_or(-1);
        let (rank, offset) = self.cursor.unwrap_or((-1, -1));
        let line = format!("{started_at:20} {completed_at:20} {:20} {rank:20} {offset:20}\n", self.salt);
        let file = disk.open(STATE_FILE).or_else(|_| disk.create(STATE_FILE))?;
        file.write_at(&[line.as_bytes()], 0)?;
        file.sync()
    }
}

#[derive(Default)]
pub(super) struct Schedule {
    pub saved: SavedState,
    /// `None` without background passes.
    loaded_at: Option<Millis>,
    /// When the reads so far are within the rate.
    pub resume_at: Millis,
    save_at: Option<Millis>,
}

#[derive(Default)]
pub(super) struct ScrubPass {
    /// The logs that have not begun, with their ranks. The next is last.
    left: Vec<(i64, LogId)>,
    /// The check that is between two steps.
    current: Option<Check>,
    has_all_logs: bool,
}

/// A log's place in a pass. Unlike its ID, it is the same after a restart.
fn rank(name: &LogName, salt: i64) -> i64 {
    let bytes = name.partition.to_be_bytes().into_iter().chain(name.topic_id.0);
    bytes.fold(salt, |hash, byte| (hash ^ i64::from(byte)).wrapping_mul(0x0100_0000_01b3)) & i64::MAX
}

impl Scrubber {
    pub(super) fn load_state<D: Disk>(&mut self, cx: &mut Cx<'_, D>, dir: usize) {
        let disk = cx.dirs[dir].disk.clone();
        self.spawn_job(cx, dir, Action::Load(disk, SavedState::default()));
    }

    pub(super) fn state_loaded<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, dir: usize, mut saved: SavedState) {
        // The clock may have been set back.
        saved.started_at = saved.started_at.map(|at| at.min(now));
        self.dirs[dir].schedule = Schedule { saved, loaded_at: Some(now), ..Schedule::default() };
        if saved.completed_at.is_some() {
            self.send_progress(cx);
        }
    }

    /// A pass that is running gains the logs that it has not queued.
    pub(super) fn start_manual_pass<D: Disk>(&mut self, cx: &mut Cx<'_, D>, logs: Option<Vec<LogId>>) {
        let wanted: Option<BTreeSet<LogId>> = logs.map(BTreeSet::from_iter);
        let progress = &mut self.progress;
        if !progress.is_running {
            progress.checked_bytes = 0;
            progress.total_bytes = 0;
            progress.has_failed = false;
        }
        for dir in 0..cx.dirs.len() {
            let mut pass = self.dirs[dir].manual.take().unwrap_or_default();
            let queued: BTreeSet<LogId> = pass.left.iter().map(|(_, log)| *log).collect();
            for (rank, log) in ranked_logs(cx, dir, 0) {
                if !queued.contains(&log) && wanted.as_ref().is_none_or(|wanted| wanted.contains(&log)) {
                    let bytes = cx.log_mut(log).as_deref().map_or(0, Log::size_bytes);
                    self.progress.total_bytes += bytes;
                    pass.left.push((rank, log));
                }
            }
            pass.has_all_logs |= wanted.is_none();
            self.dirs[dir].manual = Some(pass);
        }
        self.send_progress(cx);
    }

    /// The check whose step is due. Without one, this may start the job that saves the cursor.
    pub(super) fn next_in_pass<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, dir: usize) -> Option<Check> {
        if self.dirs[dir].manual.is_some() {
            return self.advance_pass(cx, now, dir, true);
        }
        let interval_ms = self.interval_ms;
        let seed = self.seed?;
        let schedule = &mut self.dirs[dir].schedule;
        if !cx.dirs[dir].is_online() {
            return None;
        }
        let loaded_at = schedule.loaded_at?;
        let mut saved = schedule.saved;
        if schedule.save_at.take_if(|at| *at <= now).is_some() {
            let disk = cx.dirs[dir].disk.clone();
            self.spawn_job(cx, dir, Action::Save(disk, saved));
            return None;
        }
        let next_start = match saved.started_at {
            Some(at) if saved.cursor.is_none() => at.saturating_add(interval_ms),
            _ => 0,
        };
        let due = schedule.resume_at.max(next_start).max(loaded_at + STARTUP_DELAY_MS.min(interval_ms));
        if self.bytes_per_second == 0 {
            return None;
        }
        if now < due {
            self.wake(due);
            return None;
        }
        if self.dirs[dir].background.is_none() {
            if saved.cursor.is_none() {
                saved = SavedState { started_at: Some(now), salt: seed as i64, cursor: Some((0, 0)), ..saved };
            }
            let mut left = ranked_logs(cx, dir, saved.salt);
            left.retain(|(rank, _)| saved.cursor.is_none_or(|(first, _)| *rank >= first));
            let state = &mut self.dirs[dir];
            state.schedule.saved = saved;
            state.background = Some(ScrubPass { left, current: None, has_all_logs: true });
        }
        self.advance_pass(cx, now, dir, false)
    }

    fn pass_mut(&mut self, dir: usize, is_manual: bool) -> &mut Option<ScrubPass> {
        let state = &mut self.dirs[dir];
        if is_manual { &mut state.manual } else { &mut state.background }
    }

    fn advance_pass<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, dir: usize, is_manual: bool) -> Option<Check> {
        let pass = self.pass_mut(dir, is_manual).as_mut()?;
        if pass.current.is_some() {
            return pass.current.take();
        }
        let Some(&(rank, log)) = pass.left.last() else {
            self.end_pass(cx, now, dir, is_manual);
            return self.next_in_pass(cx, now, dir);
        };
        if self.waits_for_log(cx, now, log) {
            return None;
        }
        self.pass_mut(dir, is_manual).as_mut()?.left.pop();
        // The end is fixed now, because a log may grow faster than it is read.
        let (end, synced) = cx.log_mut(log).map_or((0, 0), |open| (open.end(), open.recovery_point()));
        if is_manual {
            self.progress.has_failed |= cx.entry(log).is_some() && layout_of(cx, log).is_none();
            return Some(Check::new(log, 0..end, Purpose::Manual));
        }
        let cursor = &mut self.dirs[dir].schedule.saved.cursor;
        let start = cursor.filter(|(at, _)| *at == rank).map_or(0, |(_, offset)| offset);
        *cursor = Some((rank, start));
        Some(Check::new(log, start..synced, Purpose::Background))
    }

    /// Whether a job is opening, truncating or promoting a log. If so, the scrubber looks again soon.
    pub(super) fn waits_for_log<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, log: LogId) -> bool {
        let dir = cx.entry(log).filter(|entry| entry.is_in_job()).map(|entry| entry.dir());
        let waits = dir.is_some_and(|dir| cx.dirs[dir].is_online());
        if waits {
            self.wake(now + RETRY_MS);
        }
        waits
    }

    /// Takes a check back after a step that has read `bytes`.
    pub(super) fn continue_pass<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        now: Millis,
        dir: usize,
        is_manual: bool,
        check: Check,
        bytes: u64,
    ) {
        if is_manual {
            self.progress.checked_bytes += bytes;
            self.send_progress(cx);
        } else {
            let pause_ms = (bytes.max(PACED_BYTES_MIN) * 1000).div_ceil(self.bytes_per_second.max(1));
            let schedule = &mut self.dirs[dir].schedule;
            schedule.resume_at = now + pause_ms as Millis;
            schedule.saved.cursor = schedule.saved.cursor.map(|(rank, _)| (rank, check.left.start));
            schedule.save_at.get_or_insert(now + SAVE_INTERVAL_MS.min(self.interval_ms));
        }
        if let Some(pass) = self.pass_mut(dir, is_manual) {
            pass.current = Some(check);
        }
    }

    fn end_pass<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, dir: usize, is_manual: bool) {
        if self.pass_mut(dir, is_manual).take().is_some_and(|pass| pass.has_all_logs) && cx.dirs[dir].is_online() {
            let schedule = &mut self.dirs[dir].schedule;
            schedule.saved.completed_at = Some(now);
            schedule.save_at = Some(now);
            if !is_manual {
                schedule.saved.cursor = None;
            }
        }
        self.send_progress(cx);
    }

    fn send_progress<D: Disk>(&mut self, cx: &mut Cx<'_, D>) {
        let dirs = &self.dirs;
        let mut progress = self.progress;
        progress.is_running = dirs.iter().any(|dir| dir.manual.is_some());
        progress.completed_at = dirs.iter().map(|dir| dir.schedule.saved.completed_at).min().flatten();
        // The total is an estimate, because logs grow and shrink during a pass.
        if !progress.is_running || progress.checked_bytes > progress.total_bytes {
            progress.total_bytes = progress.checked_bytes;
        }
        self.progress = progress;
        send_event(cx, ScrubEvent::Progress(progress));
    }
}

fn ranked_logs<D: Disk>(cx: &Cx<'_, D>, dir: usize, salt: i64) -> Vec<(i64, LogId)> {
    let in_dir = cx.logs.with_ids().filter(|(_, entry)| entry.dir() == dir);
    let ranked = in_dir.map(|(log, entry)| (rank(entry.name(), salt), log));
    let mut logs: Vec<(i64, LogId)> = ranked.collect();
    logs.shared_sort_by_key(|log| std::cmp::Reverse(*log));
    logs
}
