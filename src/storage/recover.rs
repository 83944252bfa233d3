//! The job that opens a log: it creates it, recovers it, or reopens it after a failed append.

use super::job::Outcome;
use super::open::OpenRequest;
use super::strays::{log_name, stray_warning};
use kq_base::event::{LogName, Opened};
use kq_base::types::{LogId, META_LOG, Millis, Offset, TopicId};
use kq_log::{
    Checks, Disk, DiskError, DiskFile, DiskResult, Log, Opening, Recovered, exists, is_aside_dir, is_same_topic,
    quarantine, restore_aside, set_aside, stray_dir_name, synced_end, topic_id_of,
};
use std::collections::BTreeSet;
use std::sync::Arc;

pub(crate) enum OpenMode<D: Disk> {
    /// The log may exist from an earlier run; the checkpoints say how much of it to trust.
    Recover { opening: Opening, high_watermark: Offset, has_start: bool },
    /// The log was open until an append failed, so its bytes are what this process wrote. It has lost flushed data if
    /// it ends before `expected_end`.
    Reopen { log: Box<Log<D>>, start: Offset, expected_end: Offset },
}

pub(crate) struct OpenJob<D: Disk> {
    pub disk: D,
    pub dir: usize,
    pub request: OpenRequest,
    pub mode: OpenMode<D>,
    pub now: Millis,
    pub metadata_is_current: bool,
    pub checks: Checks,
    /// Another log directory has a partition directory of this name.
    pub has_candidates: bool,
    /// Stale entries could not be removed from the checkpoints, so the log must not be created.
    pub checkpoint_error: Option<DiskError>,
}

/// The result of any job that ends with an open log.
pub(crate) struct OpenResult<D: Disk> {
    pub log: LogId,
    pub generation: u32,
    pub name: LogName,
    pub dir: usize,
    pub result: DiskResult<(Log<D>, Opened)>,
    /// The log had been set aside for another topic's, and was restored.
    pub restored: bool,
    /// The log was created, and no clean shutdown shows that it had no records before.
    pub is_new: bool,
    /// After a move: the source directory, and the name of the old copy that is left to remove.
    pub moved_from: Option<(usize, String)>,
    pub warnings: Vec<String>,
}

impl<D: Disk> OpenResult<D> {
    pub(crate) fn new(
        log: LogId,
        generation: u32,
        name: LogName,
        dir: usize,
        result: DiskResult<(Log<D>, Opened)>,
    ) -> Self {
        let warnings = Vec::new();
        OpenResult { log, generation, name, dir, result, restored: false, is_new: false, moved_from: None, warnings }
    }
}

/// The report to the node about a log whose contents are all on disk.
pub(super) fn describe(dir: usize, found: Recovered) -> Opened {
    let Recovered { start, end, producers, epochs, .. } = found;
    Opened { dir, start, end, synced: end, producers, epochs, ..Opened::default() }
}

impl<D: Disk> OpenJob<D> {
    pub(crate) fn run(self) -> Outcome<D> {
        let request = self.request.clone();
        let dir = self.dir;
        let mut restored = false;
        let mut is_new = false;
        let mut warnings = Vec::new();
        let Some(result) = self.open(&mut restored, &mut is_new, &mut warnings).transpose() else {
            return Outcome::Foreign { dir, request };
        };
        let done = OpenResult::new(request.log, request.generation, request.name, dir, result);
        Outcome::Opened(Box::new(OpenResult { restored, is_new, warnings, ..done }))
    }

    /// Whether the checkpoints say nothing about the log.
    pub(crate) fn is_empty_by_checkpoints(&self) -> bool {
        let OpenMode::Recover { opening, high_watermark, .. } = &self.mode else { return false };
        opening.recovery_point.max(opening.log_start).max(*high_watermark) == 0
    }

    /// `None`: see [`Outcome::Foreign`].
    fn open(
        self,
        restored: &mut bool,
        is_new: &mut bool,
        warnings: &mut Vec<String>,
    ) -> DiskResult<Option<(Log<D>, Opened)>> {
        let has_entries = !self.is_empty_by_checkpoints();
        let OpenJob { disk, dir, request, mode, now, metadata_is_current, checks, has_candidates, checkpoint_error } =
            self;
        if let Some(error) = checkpoint_error {
            return Err(error);
        }
        let name = &request.name;
        let dir_name = request.name.dir_name();
        let mut known_epochs = None;
        let mut has_start = matches!(mode, OpenMode::Recover { has_start: true, .. });
        let (mut opening, mut high_watermark) = match mode {
            OpenMode::Recover { opening, high_watermark, .. } => (opening, high_watermark),
            OpenMode::Reopen { mut log, start, expected_end } => {
                // Writes through the old handle must be synced through it, or they would pass for synced.
                log.sync_all()?;
                if !request.replay
                    && let Some(found) = log.resume_after_failed_append(start)?
                {
                    log.segments.configure(Arc::clone(&request.config));
                    return Ok(Some((*log, Opened { damaged: found.end < expected_end, ..describe(dir, found) })));
                }
                known_epochs = Some(log.epochs.clone());
                // The node knows a newer high watermark than the checkpoint.
                (Opening { clean: true, recovery_point: log.recovery_point().max(expected_end), log_start: start }, 0)
            }
        };
        let mut is_present = exists(&disk, name)?;
        if is_present && request.log == META_LOG {
            opening.recovery_point = opening.recovery_point.max(synced_end::read(&disk, &dir_name)?.unwrap_or(0));
        }
        let is_lost = !is_present && opening.recovery_point > 0;
        let mut id = if is_present { topic_id_of(&disk, &dir_name)? } else { None };
        let is_foreign = match id {
            Some(id) => !is_same_topic(id, name.topic_id),
            // A power cut lost the ID of a new log before anything in it was acknowledged. It may be a deleted topic's.
            None => !opening.clean && opening.recovery_point == 0,
        };
        if is_present && is_foreign {
            let id = if metadata_is_current { None } else { id };
            match id {
                _ if has_candidates || request.must_exist => return Ok(None),
                Some(id) => set_aside(&disk, name, id, (opening, high_watermark))?,
                None if has_entries => return Ok(None),
                None => {
                    let stray = stray_dir_name(&log_name(&dir_name, id.unwrap_or(TopicId::ZERO)));
                    warnings.extend(quarantine(&disk, &dir_name, &stray)?.map(|kept| stray_warning(&dir_name, &kept)));
                }
            }
            if has_entries {
                return Ok(None);
            }
            is_present = false;
        }
        if !is_present {
            let Some(checkpointed) = restore_aside(&disk, name)? else {
                let is_aside = |other: &String| {
                    is_aside_dir(other) && other.rsplit_once('.').is_some_and(|(name, _)| name == dir_name)
                };
                if is_lost && !request.must_exist && disk.list("")?.iter().any(is_aside) {
                    // The checkpoints describe a log that was set aside just before a crash.
                    return Ok(None);
                } else if is_lost {
                    let point = opening.recovery_point;
                    warnings
                        .push(format!("{dir_name}: the directory is missing, but was flushed up to offset {point}"));
                }
                *is_new = !opening.clean;
                let log = Log::create(disk, name, Arc::clone(&request.config), now)?;
                return Ok(Some((log, Opened { dir, damaged: is_lost, ..Opened::default() })));
            };
            *restored = true;
            id = Some(name.topic_id);
            has_start = false;
            (opening, high_watermark) = checkpointed;
        }
        let unclean = !opening.clean;
        if unclean {
            // A write that failed as the process ended may exist only in the page cache, where it counts as written.
            drop_cached_segments(&disk, &dir_name, opening.recovery_point)?;
        }
        // A replay needs every batch.
        let suspects = if request.log != META_LOG && !request.replay { Some(BTreeSet::new()) } else { None };
        let (mut log, mut found) = Log::open_with_damaged_regions(
            disk,
            name,
            Arc::clone(&request.config),
            opening,
            now,
            suspects,
            Checks { is_start_recorded: has_start, ..checks },
        )?;
        if let Some(epochs) = known_epochs {
            // The flusher may be replacing the epoch file right now, so the old handle's epochs count.
            found.epochs = log.epochs.inherit(&log.segments, epochs);
        }
        if id != Some(name.topic_id) {
            log.write_topic_id()?;
        }
        warnings.append(&mut found.notes);
        let content = if request.replay { log.segments.read_all()? } else { Vec::new() };
        Ok(Some((log, Opened { high_watermark, unclean, damaged: found.damaged, content, ..describe(dir, found) })))
    }
}

/// Drops the segments from offset `from` on out of the page cache.
fn drop_cached_segments<D: Disk>(disk: &D, dir_name: &str, from: Offset) -> DiskResult<()> {
    let names = disk.list(dir_name)?;
    let base = |name: &String| name.strip_suffix(".log").and_then(|digits| digits.parse::<Offset>().ok());
    let mut segments: Vec<(Offset, &String)> = names.iter().filter_map(|name| Some((base(name)?, name))).collect();
    segments.sort_unstable();
    let first = segments.partition_point(|(base, _)| *base <= from).saturating_sub(1);
    for (_, name) in &segments[first..] {
        disk.open(&format!("{dir_name}/{name}"))?.drop_cache();
    }
    Ok(())
}
