//! Total and local retention of a tiered partition, and the removal of segments from a manifest.

use super::manifest::{Manifest, PageSummary, RemoteSegment};
use super::read::RemoteLog;
use super::segment::local_error;
use super::store::StoreResult;
use kq_base::types::{Millis, Offset};
use kq_log::LocalLog;
use kq_log::removal::Retention;

/// Objects that a manifest no longer refers to.
#[derive(Debug, Default)]
pub(super) struct Dropped {
    pub keys: Vec<String>,
    pub removed: Vec<RemoteSegment>,
}

/// The number of leading `segments` that breach `limit`.
pub(super) fn expired_count(limit: Retention, segments: &[RemoteSegment], now: Millis) -> usize {
    let mut later_bytes: u64 = segments.iter().map(|segment| segment.bytes).sum();
    let breaches = |segment: &&RemoteSegment| {
        later_bytes -= segment.bytes;
        limit.is_excess(later_bytes) || limit.is_too_old(now, segment.retention_time)
    };
    segments.iter().take_while(breaches).count()
}

/// The end of the local segments after `from` that breach `limit` and end at or below `upto`, or `from` if there
/// is none. `is_local`: this is the local limit, for which a timestamp in the future does not count.
pub(super) fn local_breach(
    limit: Retention,
    local: &mut dyn LocalLog,
    now: Millis,
    (from, upto): (Offset, Offset),
    is_local: bool,
) -> StoreResult<Offset> {
    let spans = local.spans();
    let mut later_bytes = spans.iter().map(|span| span.bytes).sum::<u64>();
    let mut end = from;
    for (i, span) in spans.iter().enumerate() {
        later_bytes -= span.bytes;
        if span.end <= end {
            continue;
        }
        if span.end > upto || !(limit.is_excess(later_bytes) || has_expired(limit, local, i, now, is_local)?) {
            break;
        }
        end = span.end;
    }
    Ok(end)
}

/// Whether the local segment `i` is too old.
pub(super) fn has_expired(
    limit: Retention,
    local: &mut dyn LocalLog,
    i: usize,
    now: Millis,
    is_local: bool,
) -> StoreResult<bool> {
    if limit.ms < 0 {
        return Ok(false);
    }
    let newest = local.newest_time(i, now).map_err(local_error)?;
    let time = if is_local && newest > now { local.last_write(i).map_err(local_error)? } else { newest };
    Ok(limit.is_too_old(now, time))
}

/// The log start offset under the total `limit`, which is at least `start`. Each byte counts once: in the bucket if
/// it is there. Records at and above `high_watermark` stay.
pub(super) async fn log_start(
    limit: Retention,
    (remote, manifest): (&RemoteLog, &Manifest),
    local: &mut dyn LocalLog,
    now: Millis,
    (mut start, high_watermark): (Offset, Offset),
) -> StoreResult<Offset> {
    if limit == Retention::UNLIMITED {
        return Ok(start);
    }
    let mut later_bytes = manifest.bytes() + local.bytes_from(manifest.end).map_err(local_error)?;
    let mut offset = manifest.start;
    while let Some(segment) = remote.segment_at(offset).await? {
        later_bytes = later_bytes.saturating_sub(segment.bytes);
        let breaches = limit.is_excess(later_bytes) || limit.is_too_old(now, segment.retention_time);
        if segment.end > start && !(breaches && segment.end <= high_watermark) {
            return Ok(start);
        }
        offset = segment.end;
        start = start.max(segment.end);
    }
    local_breach(limit, local, now, (start, high_watermark), false)
}

/// Summarizes the segments of a page that end above `start`.
pub(super) fn summarize(name: String, segments: &[RemoteSegment], start: Offset) -> PageSummary {
    let live = &segments[segments.partition_point(|segment| segment.end <= start)..];
    PageSummary {
        name,
        end: segments.last().expect("a page has segments").end,
        segments: live.len() as u64,
        bytes: live.iter().map(|segment| segment.bytes).sum(),
        max_timestamp: live.iter().map(|segment| segment.max_timestamp).fold(-1, Millis::max),
    }
}

/// Returns `manifest` with a log start offset of at least `start`, and the objects that it drops.
pub(super) async fn advance_start(
    remote: &RemoteLog,
    manifest: &Manifest,
    start: Offset,
) -> StoreResult<(Manifest, Dropped)> {
    let mut next = manifest.clone();
    let mut dropped = Dropped::default();
    if start <= manifest.start {
        return Ok((next, dropped));
    }
    let mut offset = manifest.start;
    while let Some(segment) = remote.segment_at(offset).await?.filter(|segment| segment.end <= start) {
        dropped.keys.push(manifest.key_of(&segment.name));
        offset = segment.end;
        dropped.removed.push(segment);
    }
    let pages = next.pages.partition_point(|page| page.end <= start);
    dropped.keys.extend(next.pages.drain(..pages).map(|page| manifest.key_of(&page.name)));
    if let Some(first) = next.pages.first_mut() {
        let segments = remote.page(first).await?;
        *first = summarize(first.name.clone(), &segments, start);
    }
    next.segments.retain(|segment| segment.end > start);
    next.aborted.retain(|txn| txn.marker_offset >= start);
    next.start = start;
    next.end = next.end.max(start);
    // The epoch of the first record stays.
    let below = next.epochs.partition_point(|(_, first)| *first <= start);
    next.epochs.drain(..if next.segments.is_empty() { below } else { below.saturating_sub(1) });
    Ok((next, dropped))
}
