//! Checks a backup without changing it, and keeps the list of the gaps that restores have left.

use super::points::stored;
use super::{Parts, backup_prefix, metadata};
use crate::broker::Cx;
use kq_base::record::batch;
use kq_base::types::{Millis, Offset, Partition, TopicId, Uuid};
use kq_remote::{
    Cache, Gap, PutMode, RemoteLog, Store, StoreError, StoreErrorKind, StoreResult, add_lost_end, lacks_manifest,
    load_manifest, load_or_rebuild, with_grace_copies,
};
use std::sync::Arc;

const READ_BYTES: u32 = 4 << 20;
/// The number of reads in one request, which must end within the client's timeout.
const READS_MAX: usize = 8;

/// What a request asks about.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Subject {
    /// A backup's metadata and its newest restore point.
    Backup(Uuid),
    /// The list of a partition's objects, or their content from an offset on. A zero backup id is this cluster's.
    Partition(Uuid, TopicId, Partition, Option<Offset>),
    /// The offsets that this cluster's restores have skipped.
    RestoredGaps,
}

#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub point_at: Option<Millis>,
    pub copied_from: Option<Uuid>,
    /// Where the next request continues.
    pub next_offset: Option<Offset>,
    /// With the topic's name, which only restored gaps have, and the partition. The offsets may be empty.
    pub gaps: Vec<(String, Partition, Gap)>,
}

impl Findings {
    fn add_problem(&mut self, partition: Partition, reason: String) {
        self.gaps.push((String::new(), partition, Gap { offsets: 0..0, reason }));
    }
}

/// Passes the first gap in a partition on to its replica on this broker, if there is one.
pub(super) fn report_gap(cx: &Cx<'_, '_>, parts: &mut Parts<'_>, topic: TopicId, findings: &Findings) {
    if let Some((_, partition, gap)) = findings.gaps.iter().find(|(.., gap)| !gap.offsets.is_empty())
        && let Some(log) = parts.replicas.table().find(topic, *partition)
        && let Some(hosted) = parts.replicas.table().hosted(log)
    {
        parts.remote.report_gap(cx, hosted, log, gap);
    }
}

pub(super) async fn check_backup(store: Store, id: Uuid) -> StoreResult<Findings> {
    let mut findings = Findings::default();
    match metadata::read_newest(&store, id).await {
        Err(error) if error.is_lost_object() => findings.add_problem(-1, error.message),
        backup => {
            let image = backup?.image;
            findings.copied_from = image.backup_state().copied_from;
            for command in image.unfinished_restores() {
                findings
                    .add_problem(-1, format!("its cluster has not finished `{command}`, whose source may have more"));
            }
            // Release 0.3.0 wrote it, so any points are outdated.
            if image.backup_writes().is_none() {
                return Ok(findings);
            }
        }
    }
    let found = stored::newest(store, id, i64::MAX, None).await?;
    found.damaged.into_iter().for_each(|reason| findings.add_problem(-1, format!("a restore point is lost: {reason}")));
    Ok(Findings { point_at: found.point.map(|point| point.taken_at), ..findings })
}

pub(super) async fn check_partition(
    store: Store,
    backup: Uuid,
    topic: TopicId,
    partition: Partition,
    from: Option<Offset>,
) -> StoreResult<Findings> {
    let mut findings = Findings::default();
    let mut gaps = Vec::new();
    let mut found = load_or_rebuild(&store, topic, partition).await?;
    if lacks_manifest(found.as_ref()) {
        let uploaded = stored::uploaded(&store, backup, None).await?;
        // The first upload may have come after the first attempt, and before that point.
        if found.is_none() {
            found = load_or_rebuild(&store, topic, partition).await?;
        }
        add_lost_end(&mut found, (topic, partition), uploaded.get(&(topic, partition)));
    }
    let Some((manifest, _)) = found else { return Ok(findings) };
    let manifest = Arc::new(manifest);
    let log = RemoteLog::new(store.clone(), manifest.clone(), Cache::default());
    if manifest.cluster_id.is_empty() && from.is_none_or(|from| from == 0) {
        findings.add_problem(partition, "the manifest is missing or damaged; a restore rebuilds it".to_owned());
    }
    if let Some(from) = from {
        let mut offset = from.max(manifest.start);
        for _ in 0..READS_MAX {
            offset = match log.read_or_gap(offset, READ_BYTES).await? {
                Ok(read) => batch::batches(&read.batches)
                    .map_while(Result::ok)
                    .last()
                    .map_or(manifest.end, |(header, _)| header.next_offset()),
                Err(gap) => {
                    gaps.push(gap.clone());
                    gap.offsets.end
                }
            };
        }
        findings.next_offset = (offset < manifest.end).then_some(offset);
    } else {
        gaps = log.compare(&store.list(&manifest.key_of("")).await?).await?.1;
    }
    if !gaps.is_empty() && has_dropped_segments(&store, &manifest).await? {
        return Err(StoreError::new(StoreErrorKind::Conflict, "the manifest has changed meanwhile"));
    }
    findings.gaps.extend(gaps.into_iter().map(|gap| (String::new(), partition, gap)));
    Ok(findings)
}

/// Whether an object that is missing may have been deleted on purpose since `known` was read.
pub(super) async fn has_dropped_segments(store: &Store, known: &kq_remote::Manifest) -> StoreResult<bool> {
    if known.cluster_id.is_empty() {
        return Ok(false);
    }
    let Some((current, _)) = load_manifest(store, known.topic_id, known.partition).await? else { return Ok(true) };
    let current = if known.start < current.start { with_grace_copies(store, &current).await? } else { current };
    Ok(current.is_deleted || current.pages != known.pages || !current.segments.starts_with(&known.segments))
}

fn gaps_prefix(backup: Uuid) -> String {
    format!("{}gaps/", backup_prefix(backup))
}

/// Records that the restore of a partition skips a gap.
pub(super) async fn record_gap(
    store: &Store,
    backup: Uuid,
    topic: TopicId,
    partition: Partition,
    gap: &Gap,
) -> StoreResult<()> {
    let key =
        format!("{}{}.{partition}.{}.{}", gaps_prefix(backup), topic.to_text(), gap.offsets.start, gap.offsets.end);
    store.put(&key, gap.reason.clone().into_bytes(), PutMode::Overwrite).await.map(drop)
}

pub(super) async fn gap_keys(store: Store, backup: Uuid) -> StoreResult<Vec<String>> {
    store.list(&gaps_prefix(backup)).await
}

/// The gaps that `keys` name. Those of deleted topics, and objects that kq has not written, are left out.
pub(super) fn restored_gaps(cx: &Cx<'_, '_>, keys: &[String]) -> Findings {
    let parse = |key: &String| {
        let mut fields = key.rsplit('/').next()?.split('.');
        let name = cx.image.topic_by_id(Uuid::from_text(fields.next()?)?)?.name.clone();
        let mut number = || fields.next()?.parse::<i64>().ok();
        Some((
            name,
            number()? as Partition,
            Gap { offsets: number()?..number()?, reason: "missing or damaged when they were copied".to_owned() },
        ))
    };
    Findings { gaps: keys.iter().filter_map(parse).collect(), ..Findings::default() }
}
