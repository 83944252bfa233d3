//! Finds out what the restore of a topic brings back, and what it does not.

use super::REQUESTS_MAX;
use super::points::stored;
use kq_base::record::transactions::Cut;
use kq_base::types::{Millis, Offset, Partition, Uuid};
use kq_config::declared;
use kq_config::setting::{list_contains, parse_bool, parse_limit};
use kq_meta::TOPIC_PARTITIONS_MAX;
use kq_meta::backup::TopicBackup;
use kq_remote::{
    Cache, Gap, Manifest, PutMode, RemoteLog, RemoteSegment, Store, StoreError, StoreErrorKind, StoreResult,
    add_lost_end, join_all, lacks_manifest, load_or_rebuild, topic_prefix, with_grace_copies,
};
use std::ops::Range;
use std::sync::Arc;

/// The number of a topic's gaps that its plan names.
const GAPS_MAX: usize = 20;

/// A partition's manifest, if it has one, with the condition on which it can be replaced.
pub(super) type Found = Option<(Manifest, PutMode)>;

#[derive(Debug, Default)]
pub(crate) struct PartitionPlan {
    pub offsets: Range<Offset>,
    pub size_bytes: u64,
    pub max_timestamp: Millis,
    pub gaps: Vec<Gap>,
    is_rebuilt: bool,
    /// The number of offsets that come from grace copies.
    recovered: i64,
    /// The number of offsets that are beyond the topic's retention.
    expired: i64,
}

/// With `is_copy`, the records that a lowered retention has removed come back too.
pub(super) async fn read_topic(
    store: Store,
    backup: Uuid,
    topic: TopicBackup,
    until: Option<Millis>,
    is_copy: bool,
    now: Millis,
) -> StoreResult<Vec<(Found, PartitionPlan)>> {
    // The metadata may be older than the topic's last partitions.
    let stored = store.list_directories(&topic_prefix(topic.id)).await?;
    let stored =
        stored.iter().filter_map(|name| name.parse::<Partition>().ok()).filter(|index| *index < TOPIC_PARTITIONS_MAX);
    let partitions = stored.fold(topic.partitions, |count, index| count.max(index + 1));
    let loads = (0..partitions).map(|partition| load_or_rebuild(&store, topic.id, partition)).collect();
    let mut all: Vec<Found> = join_all(loads, REQUESTS_MAX).await.into_iter().collect::<StoreResult<_>>()?;
    if all.iter().any(|found| lacks_manifest(found.as_ref())) {
        let uploaded = stored::uploaded(&store, backup, topic.deleted_at).await?;
        (0..)
            .zip(&mut all)
            .for_each(|(index, found)| add_lost_end(found, (topic.id, index), uploaded.get(&(topic.id, index))));
    }
    let reads = all.into_iter().map(|found| read_partition(&store, &topic, found, until, is_copy, now)).collect();
    join_all(reads, REQUESTS_MAX).await.into_iter().collect()
}

async fn read_partition(
    store: &Store,
    topic: &TopicBackup,
    found: Found,
    until: Option<Millis>,
    is_copy: bool,
    now: Millis,
) -> StoreResult<(Found, PartitionPlan)> {
    let Some((manifest, mode)) = found else {
        return Ok((None, PartitionPlan { max_timestamp: -1, ..PartitionPlan::default() }));
    };
    if manifest.is_deleted {
        let message =
            format!("cluster {} is deleting the records of partition {}", manifest.cluster_id, manifest.partition);
        return Err(StoreError::new(StoreErrorKind::Fenced, message));
    }
    let live_start = manifest.start;
    let manifest = if is_copy { with_grace_copies(store, &manifest).await? } else { manifest };
    let log = RemoteLog::new(store.clone(), Arc::new(manifest.clone()), Cache::default());
    let mut end = manifest.end;
    if let Some(until) = until.filter(|until| *until < manifest.max_timestamp()) {
        end = log.find_time(until + 1, end).await?.map_or(end, |(offset, _)| offset.max(manifest.start));
    }
    let (segments, mut gaps) = log.compare(&store.list(&manifest.key_of("")).await?).await?;
    if manifest.is_tiered && gaps.is_empty() {
        gaps.extend(log.check_last_index().await?);
    }
    let plan = PartitionPlan {
        offsets: manifest.start..end,
        size_bytes: manifest.bytes().saturating_sub(bytes_from(&segments, end)),
        max_timestamp: manifest.max_timestamp(),
        gaps,
        is_rebuilt: manifest.cluster_id.is_empty(),
        recovered: (live_start.min(end) - manifest.start).max(0),
        expired: (retained_from(topic, &segments, now).min(end) - manifest.start).max(0),
    };
    Ok((Some((manifest, mode)), plan))
}

/// The size of the records from `offset` on. The records of one segment count as equal in size.
fn bytes_from(segments: &[RemoteSegment], offset: Offset) -> u64 {
    let later = segments.iter().filter(|segment| segment.end > offset).map(|segment| {
        let count = (segment.end - segment.base).max(1);
        let later_count = count.min(segment.end - offset);
        (u128::from(segment.bytes) * later_count as u128 / count as u128) as u64
    });
    later.sum()
}

/// A setting as the backup has stored it. This cluster's `TopicSettings` would apply other defaults.
pub(super) fn config<'a>(topic: &'a TopicBackup, name: &str) -> &'a str {
    topic.configs.get(name).or(topic.defaults.get(name)).map_or("", |value| value.trim())
}

/// The end of the segments that the topic's retention would delete now.
fn retained_from(topic: &TopicBackup, segments: &[RemoteSegment], now: Millis) -> Offset {
    let deletes = list_contains(config(topic, declared!(Topic, "cleanup.policy")), "delete");
    let limit = |name: &str| parse_limit(config(topic, name)).filter(|_| deletes).unwrap_or(u64::MAX);
    let ms = limit(declared!(Topic, "retention.ms"));
    let bytes = limit(declared!(Topic, "retention.bytes"));
    let mut later_bytes = segments.iter().map(|segment| segment.bytes).sum::<u64>();
    let expired = segments.iter().take_while(|segment| {
        later_bytes -= segment.bytes;
        later_bytes >= bytes || u64::try_from(now.saturating_sub(segment.retention_time)).is_ok_and(|age| age > ms)
    });
    expired.last().map_or(0, |segment| segment.end)
}

pub(super) fn warnings(topic: &TopicBackup, partitions: &[PartitionPlan], cuts: &[Cut]) -> Vec<String> {
    let numbered = || partitions.iter().enumerate();
    let mut gaps =
        numbered().flat_map(|(index, part)| part.gaps.iter().map(move |gap| format!("partition {index} loses {gap}")));
    let mut all: Vec<String> = gaps.by_ref().take(GAPS_MAX).collect();
    let rebuilt = partitions.iter().filter(|part| part.is_rebuilt).count() as i64;
    let later = partitions
        .iter()
        .zip(cuts)
        .map(|(part, cut)| (part.offsets.end - cut.end.max(part.offsets.start)).max(0))
        .sum();
    let expiry = match topic.is_tiered {
        true => format!("{EXPIRED}, which removes them after the grace period"),
        false => format!("{EXPIRED}, which removes them soon; their objects stay for the grace period"),
    };
    let counts = [
        (gaps.count() as i64, "more gaps, which `kq backup verify` lists"),
        (
            partitions.iter().map(|part| part.recovered).sum(),
            "offset(s) that a lowered retention has removed come back",
        ),
        (
            rebuilt,
            "lost manifest(s) are rebuilt from the segments; trimmed records may come back, so repeat any `kq topic trim`; \
             if a failback followed the restore point, groups may skip records there, so check their offsets",
        ),
        (
            later,
            "offset(s) are newer than the restore point; transactions among them are aborted, unless you add --latest",
        ),
        (partitions.iter().map(|part| part.expired).sum(), expiry.as_str()),
    ];
    all.extend(counts.into_iter().filter(|(count, _)| *count > 0).map(|(count, text)| format!("{count} {text}")));
    if parse_bool(config(topic, declared!(Topic, "remote.backup.enable"))) == Some(false) {
        all.push("it has remote.backup.enable=false, so its newest records do not come back".to_owned());
    }
    all
}

/// Follows the count in the warning that a restore to an earlier time lacks records. kq asks before such a restore.
pub const DELETED_SINCE: &str =
    "offset(s) that it had then were deleted since, so groups that had not read them skip them";

/// Follows the count in the warning that restored records expire at once.
pub const EXPIRED: &str = "offset(s) are beyond its retention";

/// Warns of the records that the topic had at an earlier point, and that were deleted since.
pub(super) fn deleted_since(
    point: &stored::Point,
    topic: &TopicBackup,
    partitions: &[PartitionPlan],
) -> Option<String> {
    let deleted = (0..).zip(partitions).filter_map(|(index, part)| {
        let then = point.contents.uploaded.get(&(topic.id, index))?;
        Some((part.offsets.start.min(then.end) - then.start).max(0))
    });
    let count: Offset = deleted.sum();
    (count > 0).then(|| format!("{count} {DELETED_SINCE}"))
}
