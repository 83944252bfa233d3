//! Access to a small log without a running node.

use super::checkpoint::{LOG_STARTS, RECOVERY_POINTS, read_offsets, take_clean_shutdown, write_offsets};
use super::names::{LOG, parse_file_name, read_optional};
use super::{AppendBatch, Disk, DiskResult, Log, LogConfig, Opening, exists};
use kq_base::event::LogName;
use kq_base::record::batch::{batches, check};
use kq_base::types::Millis;
use std::sync::Arc;

/// Reads a log's batches from its start offset up to the first invalid one. It changes nothing, so a node may be
/// writing to the log. A missing log is empty.
pub fn read_valid_batches<D: Disk>(disk: &D, name: &LogName) -> DiskResult<Vec<u8>> {
    let dir = name.dir_name();
    let mut content = Vec::new();
    if !disk.is_dir(&dir) {
        return Ok(content);
    }
    let start = read_offsets(disk, LOG_STARTS)?.get(&(name.topic.clone(), name.partition)).copied().unwrap_or(0);
    let mut segments = disk.list(&dir)?;
    segments.retain(|file| parse_file_name(file).is_some_and(|(_, extension)| extension == LOG));
    segments.sort_unstable();
    for file in segments {
        let bytes = read_optional(disk, &format!("{dir}/{file}"), i32::MAX as usize)?.unwrap_or_default();
        let mut valid_bytes = 0;
        for (header, batch) in batches(&bytes).map_while(Result::ok).take_while(|(_, batch)| check(batch).is_ok()) {
            valid_bytes += batch.len();
            content.extend_from_slice(if header.last_offset() >= start { batch } else { &[] });
        }
        if valid_bytes < bytes.len() {
            break;
        }
    }
    Ok(content)
}

/// Appends `batch` to a log, which is created if it is missing, and moves the log start offset to it. A crash leaves the
/// log with or without the batch. Records that the log had lost before are not reported at the next start.
pub fn restart_with<D: Disk>(disk: &D, name: &LogName, config: LogConfig, batch: &[u8], now: Millis) -> DiskResult<()> {
    take_clean_shutdown(disk)?;
    let key = (name.topic.clone(), name.partition);
    let mut points = read_offsets(disk, RECOVERY_POINTS)?;
    let mut starts = read_offsets(disk, LOG_STARTS)?;
    let mut log = if exists(disk, name)? {
        // All batches are verified, so that the new one follows the last valid one.
        let opening = Opening { clean: false, recovery_point: 0, log_start: starts.get(&key).copied().unwrap_or(0) };
        let checks = super::Checks { sets_aside: Some(crate::removal::Cause::DamagedMetadata), ..Default::default() };
        super::synced_end::remove(disk, &name.dir_name())?;
        Log::open_with_damaged_regions(disk.clone(), name, Arc::new(config), opening, now, None, checks)?.0
    } else {
        Log::create(disk.clone(), name, Arc::new(config), now)?
    };
    let base_offset = log.end();
    log.append(now, &[AppendBatch { base_offset, epoch: 0, bytes: batch }])?;
    points.insert(key.clone(), log.close()?);
    starts.insert(key, base_offset);
    write_offsets(disk, RECOVERY_POINTS, &points)?;
    write_offsets(disk, LOG_STARTS, &starts)
}
