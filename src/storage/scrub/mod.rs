//! The scrubber finds damage in the logs, reports it to the node, and mends it with the batches that the node obtains.
//!
//! Each directory runs one short job at a time: first for the checks that readers have caused, then for a pass that an
//! operator has started, and last for the paced background pass.

mod check;
mod job;
mod mend;
mod pass;
#[cfg(test)]
mod tests;

pub(super) use job::ScrubJob;

use super::StorageManager;
use super::flush::Task;
use crate::config::BrokerSettings;
use crate::config::internal::HealingSettings;
use crate::health::DamagedRange;
use crate::log::Disk;
use crate::metrics::{self, Sink};
use crate::step::{Input, ScrubCommand, ScrubEvent, ScrubProgress};
use crate::types::{LogId, META_LOG, Millis, Offset};
use check::{Check, Purpose};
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
    pub wake_at: Option<Millis>,
    /// The logs with marks, and what the node knows of them since they were opened.
    reported: BTreeMap<LogId, Option<Vec<DamagedRange>>>,
    /// When a failed read last caused a check, by log and segment.
    suspected: BTreeMap<(LogId, Offset), Millis>,
    /// The logs whose producer state was rebuilt around damage, with the generation that has this state.
    incomplete: BTreeMap<LogId, u32>,
    mends: Vec<mend::RunningMend>,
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

impl Scrubber {
    pub fn configure(&mut self, dirs: usize, settings: &BrokerSettings) {
        let healing = HealingSettings::of(settings);
        self.dirs.resize_with(dirs, DirScrubber::default);
        if self.bytes_per_second != healing.scrub_bytes_per_second {
            self.dirs.iter_mut().for_each(|dir| dir.schedule.resume_at = 0);
        }
        (self.bytes_per_second, self.interval_ms) = (healing.scrub_bytes_per_second, healing.scrub_interval_ms);
    }

    fn wake(&mut self, at: Millis) {
        self.wake_at = Some(self.wake_at.map_or(at, |other| other.min(at)));
    }
}

impl<D: Disk> StorageManager<D> {
    /// Enables background passes. `seed` decides the order of the logs, which should differ between replicas.
    pub(crate) fn use_scrubber(&mut self, seed: u64) {
        self.scrubber.seed = Some(seed);
        (0..self.dirs.len()).for_each(|dir| self.load_scrub_state(dir));
    }

    pub(super) fn scrub(&mut self, now: Millis, command: ScrubCommand) {
        match command {
            ScrubCommand::Start { logs } => self.start_manual_pass(logs),
            ScrubCommand::Verify { log, offsets } => self.queue_check(log, &offsets, Purpose::Verify(offsets.clone())),
            ScrubCommand::Read { token, log, offsets, bytes_max } => self.read_verified(token, log, offsets, bytes_max),
            ScrubCommand::Repair { log, generation, range, batches } => {
                self.start_mend(log, generation, &range, crate::log::Mend::Repair(batches));
            }
            ScrubCommand::GiveUp { log, generation, range } => {
                self.start_mend(log, generation, &range, crate::log::Mend::GiveUp)
            }
        }
        self.wake_scrubber(now);
    }

    pub(super) fn wake_scrubber(&mut self, now: Millis) {
        self.scrubber.wake(now);
        self.run_scrubber(now);
    }

    pub(super) fn run_scrubber(&mut self, now: Millis) {
        if !self.scrubber.mends.is_empty() {
            self.finish_mends(now);
        }
        if !self.scrubber.reported.is_empty() {
            let logs: Vec<LogId> = self.scrubber.reported.keys().copied().collect();
            logs.into_iter().for_each(|log| self.publish_damage(log));
        }
        if !self.scrubber.incomplete.is_empty() {
            self.request_replays();
        }
        if self.scrubber.wake_at.take_if(|at| *at <= now).is_some() {
            (0..self.dirs.len()).for_each(|dir| self.start_scrub_job(now, dir));
        }
    }

    /// Call this when a log has been opened.
    pub(super) fn watch_damage(&mut self, log: LogId) {
        let Some(open) = self.log_mut(log) else { return };
        if log != META_LOG {
            open.keep_damage();
        }
        let has_gap = open.needs_replay();
        if open.has_marks() || self.scrubber.reported.contains_key(&log) {
            self.scrubber.reported.insert(log, None);
        }
        if has_gap && let Some(generation) = self.entry(log).map(|entry| entry.generation) {
            self.scrubber.incomplete.insert(log, generation);
        }
    }

    /// Asks the node to reopen the logs whose producer state can now be completed.
    fn request_replays(&mut self) {
        for (log, generation) in std::mem::take(&mut self.scrubber.incomplete) {
            let Some(entry) = self.entry(log).filter(|entry| entry.generation == generation) else { continue };
            let is_ready = entry.unsynced_recovery.is_none()
                && entry.log.as_ref().is_some_and(|open| !open.is_state_gap_damaged());
            let dir = entry.dir;
            // Reopening would end the check that indexes the repaired batches.
            let DirScrubber { has_job, checks, .. } = &self.scrubber.dirs[dir];
            if is_ready && !*has_job && !checks.iter().any(|check| check.confirms_repair_of(log)) {
                self.send_scrub_event(ScrubEvent::StateOutdated { log, generation });
            } else {
                self.scrubber.incomplete.insert(log, generation);
            }
        }
    }

    /// Saves and reports a log's marks, if they have changed.
    fn publish_damage(&mut self, log: LogId) {
        let (mut ranges, mut has_marks) = (Vec::new(), false);
        if let Some(entry) = self.entries.get_mut(log.0 as usize).and_then(Option::as_mut) {
            // The node must learn first that the log is open.
            let (Some(open), None) = (&mut entry.log, &entry.unsynced_recovery) else { return };
            self.dirs[entry.dir].tasks.extend(open.defer_save_marks().map(Task::Deferred));
            // A restart needs the damaged metadata until the new log start offset is checkpointed.
            let start = entry.start.filter(|_| log == META_LOG).unwrap_or(open.start());
            ranges.extend(open.damaged_ranges_from(start));
            has_marks = open.has_marks();
        }
        if self.scrubber.reported.remove(&log).flatten().as_ref() != Some(&ranges) {
            self.send_scrub_event(ScrubEvent::Damage { log, ranges: ranges.clone() });
        }
        if has_marks {
            self.scrubber.reported.insert(log, Some(ranges));
        }
    }

    fn send_scrub_event(&mut self, event: ScrubEvent) {
        self.out.inputs.push(Input::Scrub(Box::new(event)));
    }

    pub(super) fn collect_scrub_metrics(&self, sink: &mut dyn Sink) {
        for (dir, scrubber) in self.dirs.iter().zip(&self.scrubber.dirs) {
            let path = dir.path.to_string_lossy();
            let completed_at = scrubber.schedule.saved.completed_at.unwrap_or(0);
            sink.sample(&metrics::SCRUB_BYTES, &[("dir", &path)], scrubber.checked_bytes as f64);
            sink.sample(&metrics::SCRUB_COMPLETED, &[("dir", &path)], completed_at as f64 / 1000.0);
        }
    }
}
