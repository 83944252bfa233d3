//! The scrubber finds damage in the logs, reports it to the node, and repairs it with the batches that the node
//! obtains.
//!
//! Each directory runs one short job at a time: first for the checks that readers have caused, then for a pass that an
//! operator has started, and last for the paced background pass.

mod check;
mod job;
mod pass;
mod repair;
#[cfg(test)]
mod tests;

pub(super) use job::ScrubJob;

use super::LogDir;
use super::flush::Task;
use crate::context::Cx;
use crate::moves::Moves;
use check::{Check, Purpose};
use kq_base::monitoring::health::DamagedRange;
use kq_base::monitoring::metrics::{self, Sink};
use kq_base::types::{LogId, META_LOG, Millis};
use kq_config::BrokerSettings;
use kq_log::{Disk, DiskError};
use kq_step::{Input, ScrubCommand, ScrubEvent, ScrubProgress};
use pass::{Schedule, ScrubPass};
use std::collections::{BTreeMap, VecDeque};

#[derive(Default)]
pub(super) struct Scrubber {
    dirs: Vec<DirScrubber>,
    /// `None` without background passes.
    seed: Option<u64>,
    bytes_per_second: u64,
    interval_ms: Millis,
    /// When a directory may have a job to start.
    wake_at: Option<Millis>,
    /// The logs with damaged regions, and what the node knows of them since they were opened.
    reported: BTreeMap<LogId, Option<Vec<DamagedRange>>>,
    /// The logs whose producer state was rebuilt around damage or has a damaged index, with the generation that has it.
    incomplete: BTreeMap<LogId, u32>,
    repairs: Vec<repair::RunningRepair>,
    progress: ScrubProgress,
}

#[derive(Default)]
struct DirScrubber {
    has_job: bool,
    checks: VecDeque<Check>,
    manual: Option<ScrubPass>,
    background: Option<ScrubPass>,
    schedule: Schedule,
    checked_bytes: u64,
}

/// What the manager has to do after a step of a check.
pub(super) enum FollowUp {
    /// The step may have rebuilt the log's indexes.
    WriteSideFiles {
        log: LogId,
        dir: usize,
    },
    ReadFailed {
        dir: usize,
        error: DiskError,
    },
}

impl Scrubber {
    pub(crate) fn configure(&mut self, dirs: usize, settings: &BrokerSettings) {
        let healing = settings.healing;
        self.dirs.resize_with(dirs, DirScrubber::default);
        if self.bytes_per_second != healing.scrub_bytes_per_second {
            self.dirs.iter_mut().for_each(|dir| dir.schedule.resume_at = 0);
        }
        self.bytes_per_second = healing.scrub_bytes_per_second;
        self.interval_ms = healing.scrub_interval_ms;
    }

    /// Asks for a [`Scrubber::run`] by this time.
    pub(crate) fn wake(&mut self, at: Millis) {
        self.wake_at = Some(self.wake_at.map_or(at, |other| other.min(at)));
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.wake_at
    }

    /// Enables background passes. `seed` decides the order of the logs, which should differ between replicas.
    pub(crate) fn start<D: Disk>(&mut self, cx: &mut Cx<'_, D>, seed: u64) {
        self.seed = Some(seed);
        (0..cx.dirs.len()).for_each(|dir| self.load_state(cx, dir));
    }

    pub(crate) fn on_command<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, command: ScrubCommand) {
        self.queue_suspects(cx);
        match command {
            ScrubCommand::Start { logs } => self.start_manual_pass(cx, logs),
            ScrubCommand::Verify { log, offsets } => {
                self.queue_check(cx, log, &offsets, Purpose::Verify(offsets.clone()))
            }
            ScrubCommand::Read { token, log, offsets, bytes_max } => {
                self.read_verified(cx, token, log, offsets, bytes_max)
            }
            ScrubCommand::Repair { log, generation, range, batches } => {
                self.start_repair(cx, log, generation, &range, kq_log::Repair::Batches(batches));
            }
            ScrubCommand::GiveUp { log, generation, range } => {
                self.start_repair(cx, log, generation, &range, kq_log::Repair::GiveUp)
            }
        }
        self.wake(now);
    }

    pub(crate) fn run<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, moves: &Moves<D>) {
        self.queue_suspects(cx);
        if !self.repairs.is_empty() {
            self.finish_repairs(cx, now, moves);
        }
        if !self.reported.is_empty() {
            let logs: Vec<LogId> = self.reported.keys().copied().collect();
            logs.into_iter().for_each(|log| self.publish_damage(cx, log));
        }
        if !self.incomplete.is_empty() {
            self.request_replays(cx);
        }
        if self.wake_at.take_if(|at| *at <= now).is_some() {
            (0..cx.dirs.len()).for_each(|dir| self.start_job(cx, now, dir));
        }
    }

    /// Call this when a log has been opened.
    pub(crate) fn watch_damage<D: Disk>(&mut self, cx: &mut Cx<'_, D>, log: LogId) {
        let open = cx.log_mut(log).expect("the log was just opened");
        if log != META_LOG {
            open.segments.damage_mut().keep();
        }
        let has_gap = open.gaps.needs_replay();
        if open.segments.damage().has_regions() || self.reported.contains_key(&log) {
            self.reported.insert(log, None);
        }
        if has_gap && let Some(generation) = cx.entry(log).map(|entry| entry.generation()) {
            self.incomplete.insert(log, generation);
        }
    }

    /// Has a log reopened if a read has found a transaction index damaged, which rebuilds it.
    pub(crate) fn check_txn_index<D: Disk>(&mut self, cx: &mut Cx<'_, D>, log: LogId) {
        if let Some(entry) = cx.entry(log)
            && entry.log().is_some_and(|open| open.txn_index.is_damaged())
        {
            self.incomplete.insert(log, entry.generation());
        }
    }

    /// Asks the node to reopen the logs whose producer state can now be completed.
    fn request_replays<D: Disk>(&mut self, cx: &mut Cx<'_, D>) {
        for (log, generation) in std::mem::take(&mut self.incomplete) {
            let Some(entry) = cx.entry(log).filter(|entry| entry.generation() == generation) else { continue };
            let is_ready = !entry.is_recovery_withheld()
                && entry.log().is_some_and(|open| !open.gaps.is_still_damaged(&open.segments));
            let dir = entry.dir();
            // Reopening would end the check that indexes the repaired batches.
            let DirScrubber { has_job, checks, .. } = &self.dirs[dir];
            if is_ready && !*has_job && !checks.iter().any(|check| check.confirms_repair_of(log)) {
                send_event(cx, ScrubEvent::StateOutdated { log, generation });
            } else {
                self.incomplete.insert(log, generation);
            }
        }
    }

    /// Saves and reports a log's damaged regions, if they have changed.
    fn publish_damage<D: Disk>(&mut self, cx: &mut Cx<'_, D>, log: LogId) {
        let mut ranges = Vec::new();
        let mut has_damaged_regions = false;
        if let Some(entry) = cx.logs.get_mut(log) {
            // The node must learn first that the log is open.
            if entry.is_recovery_withheld() {
                return;
            }
            let dir = entry.dir();
            let checkpointed_start = entry.checkpointed_start();
            let Some(open) = entry.log_mut() else { return };
            cx.dirs[dir].tasks.extend(open.defer_save_damaged_regions().map(Task::Deferred));
            // A restart needs the damaged metadata until the new log start offset is checkpointed.
            let start = if log == META_LOG { checkpointed_start.unwrap_or(open.start()) } else { open.start() };
            ranges.extend(open.segments.damage().ranges_from(start));
            has_damaged_regions = open.segments.damage().has_regions();
        }
        if self.reported.remove(&log).flatten().as_ref() != Some(&ranges) {
            send_event(cx, ScrubEvent::Damage { log, ranges: ranges.clone() });
        }
        if has_damaged_regions {
            self.reported.insert(log, Some(ranges));
        }
    }

    pub(crate) fn collect_metrics<D: Disk>(&self, dirs: &[LogDir<D>], sink: &mut dyn Sink) {
        for (dir, scrubber) in dirs.iter().zip(&self.dirs) {
            let path = dir.path.to_string_lossy();
            let completed_at = scrubber.schedule.saved.completed_at.unwrap_or(0);
            sink.sample(&metrics::SCRUB_BYTES, &[("dir", &path)], scrubber.checked_bytes as f64);
            sink.sample(&metrics::SCRUB_COMPLETED, &[("dir", &path)], completed_at as f64 / 1000.0);
        }
    }
}

fn send_event<D: Disk>(cx: &mut Cx<'_, D>, event: ScrubEvent) {
    cx.out.inputs.push(Input::Scrub(Box::new(event)));
}
