//! The objects of restore points: `points/<number>.<broker>` for each part, `points/<number>.epochs`, and then
//! `points/<number>.complete`.

use super::history::Epochs;
use crate::broker::backup::backup_prefix;
use crate::broker::backup::offsets::{GroupOffset, read_list_of_offsets, write_list_of_offsets};
use kq_base::collections::CollectMap;
use kq_base::record::transactions::Cut;
use kq_base::types::{Millis, NodeId, Offset, Partition, TopicId, Uuid};
use kq_log::removal::ObsoleteObjects;
use kq_remote::format::{confirmed, read_list, read_uuid, seal, unseal, write_list};
use kq_remote::{PutMode, Store, StoreError, StoreErrorKind, StoreResult, delete_obsolete};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::ops::Range;

const PART_MAGIC: &[u8; 4] = b"KQBP";
const COMPLETE_MAGIC: &[u8; 4] = b"KQBC";
const COMPLETE: &str = "complete";
const EPOCHS_MAGIC: &[u8; 4] = b"KQBE";
const EPOCHS: &str = "epochs";

/// One broker's part of a point, or all parts together.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    pub committed: Vec<GroupOffset>,
    pub share: Vec<GroupOffset>,
    pub cuts: BTreeMap<(TopicId, Partition), Cut>,
    /// The offsets that each partition had in the bucket, which show what is missing if its manifest is lost.
    pub uploaded: BTreeMap<(TopicId, Partition), Range<Offset>>,
}

#[derive(Debug)]
pub(crate) struct Point {
    pub number: i64,
    pub taken_at: Millis,
    pub contents: Contents,
}

/// The result of a search for a point.
#[derive(Debug, Default)]
pub(crate) struct Found {
    pub point: Option<Point>,
    /// The backup has points, whether or not one fits.
    pub has_any: bool,
    /// Why later points cannot be used.
    pub damaged: Vec<String>,
    /// For the restore's plan, if a failback has invalidated later points.
    pub warning: Option<String>,
}

fn prefix(backup: Uuid) -> String {
    format!("{}points/", backup_prefix(backup))
}

fn key_of(backup: Uuid, number: i64, name: impl Display) -> String {
    format!("{}{number:020}.{name}", prefix(backup))
}

fn number_of(key: &str) -> Option<i64> {
    key.rsplit('/').next()?.split('.').next()?.parse().ok()
}

fn complete_numbers(keys: &[String]) -> BTreeSet<i64> {
    keys.iter().filter(|key| key.ends_with(COMPLETE)).filter_map(|key| number_of(key)).collect()
}

pub(super) async fn write_part(
    store: Store,
    backup: Uuid,
    number: i64,
    node: NodeId,
    part: Contents,
) -> StoreResult<()> {
    let bytes = seal(PART_MAGIC, |w| {
        write_list_of_offsets(w, &part.committed);
        write_list_of_offsets(w, &part.share);
        write_list(w, part.cuts.iter(), |w, ((topic, partition), cut)| {
            w.put(&topic.0);
            w.i32(*partition);
            let uploaded = part.uploaded.get(&(*topic, *partition)).cloned().unwrap_or_default();
            [uploaded.start, uploaded.end, cut.end].into_iter().for_each(|offset| w.i64(offset));
            write_list(w, cut.open.iter(), |w, (producer, first_offset)| {
                w.i64(*producer);
                w.i64(*first_offset);
            });
        });
    });
    store.put(&key_of(backup, number, node), bytes, PutMode::Overwrite).await.map(drop)
}

/// Completes a point that has the parts of `nodes`, and deletes all but `kept` earlier ones.
pub(super) async fn complete(
    store: Store,
    backup: Uuid,
    (number, taken_at): (i64, Millis),
    nodes: Vec<NodeId>,
    epochs: Epochs,
    kept: usize,
) -> StoreResult<()> {
    let keys = store.list(&prefix(backup)).await?;
    if let Some(node) = nodes.iter().find(|node| !keys.contains(&key_of(backup, number, node))) {
        return Err(StoreError::new(StoreErrorKind::NotFound, format!("broker {node} uses another remote store")));
    }
    let bytes = seal(EPOCHS_MAGIC, |w| {
        write_list(w, epochs.iter(), |w, ((topic, partition), epoch)| {
            w.put(&topic.0);
            w.i32(*partition);
            w.i32(*epoch);
        });
    });
    store.put(&key_of(backup, number, EPOCHS), bytes, PutMode::Overwrite).await?;
    let bytes = seal(COMPLETE_MAGIC, |w| {
        w.i64(taken_at);
        write_list(w, nodes.iter(), |w, node| w.i32(*node));
    });
    store.put(&key_of(backup, number, COMPLETE), bytes, PutMode::Overwrite).await?;
    let kept: BTreeSet<i64> = complete_numbers(&keys).into_iter().rev().take(kept).collect();
    // After a failure, the next point tries again.
    let _ = delete_obsolete(&store, ObsoleteObjects::of_earlier_versions(keys, number_of, number, &kept)).await;
    Ok(())
}

/// Reads a point, unless it was taken after `until`.
pub(crate) async fn read(
    store: &Store,
    backup: Uuid,
    number: i64,
    until: Option<Millis>,
) -> StoreResult<Option<Point>> {
    let key = key_of(backup, number, COMPLETE);
    let decode = |bytes: Vec<u8>| unseal(&key, COMPLETE_MAGIC, &bytes, |r| Ok((r.i64()?, read_list(r, |r| r.i32())?)));
    let (taken_at, nodes) = confirmed(async || decode(store.get(&key).await?.0)).await?;
    if until.is_some_and(|until| taken_at > until) {
        return Ok(None);
    }
    let mut contents = Contents::default();
    for node in nodes {
        let key = key_of(backup, number, node);
        let part = confirmed(async || decode_part(&key, &store.get(&key).await?.0)).await?;
        contents.committed.extend(part.committed);
        contents.share.extend(part.share);
        contents.uploaded.extend(part.uploaded);
        contents.cuts.extend(part.cuts);
    }
    Ok(Some(Point { number, taken_at, contents }))
}

/// `None` for a point that a release up to 0.5.0 took.
pub(super) async fn read_epochs(store: &Store, backup: Uuid, number: i64) -> StoreResult<Option<Epochs>> {
    let key = key_of(backup, number, EPOCHS);
    match confirmed(async || decode_epochs(&key, &store.get(&key).await?.0)).await {
        Err(error) if error.kind == StoreErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn decode_epochs(key: &str, bytes: &[u8]) -> StoreResult<Epochs> {
    let epochs = unseal(key, EPOCHS_MAGIC, bytes, |r| read_list(r, |r| Ok(((read_uuid(r)?, r.i32()?), r.i32()?))))?;
    Ok(epochs.into_iter().collect_map())
}

fn decode_part(key: &str, bytes: &[u8]) -> StoreResult<Contents> {
    unseal(key, PART_MAGIC, bytes, |r| {
        let committed = read_list_of_offsets(r)?;
        let share = read_list_of_offsets(r)?;
        let mut uploaded = BTreeMap::new();
        let cuts = read_list(r, |r| {
            let partition = (read_uuid(r)?, r.i32()?);
            uploaded.insert(partition, r.i64()?..r.i64()?);
            Ok((partition, Cut { end: r.i64()?, open: read_list(r, |r| Ok((r.i64()?, r.i64()?)))? }))
        })?;
        Ok(Contents { committed, share, uploaded, cuts: cuts.into_iter().collect_map() })
    })
}

/// The newest intact point up to the number `last` and the time `until`.
pub(crate) async fn newest(store: Store, backup: Uuid, last: i64, until: Option<Millis>) -> StoreResult<Found> {
    let numbers = complete_numbers(&store.list(&prefix(backup)).await?);
    let mut found = Found { has_any: !numbers.is_empty(), ..Found::default() };
    for number in numbers.range(..=last).rev() {
        match read(&store, backup, *number, until).await {
            Err(error) if error.is_lost_object() => found.damaged.push(error.message),
            result => found.point = result?,
        }
        if found.point.is_some() {
            break;
        }
    }
    Ok(found)
}

/// What the partitions had in the bucket at the newest point up to `until`.
pub(crate) async fn uploaded(
    store: &Store,
    backup: Uuid,
    until: Option<Millis>,
) -> StoreResult<BTreeMap<(TopicId, Partition), Range<Offset>>> {
    Ok(newest(store.clone(), backup, i64::MAX, until)
        .await?
        .point
        .map(|point| point.contents.uploaded)
        .unwrap_or_default())
}
