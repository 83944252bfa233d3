//! The backup of group offsets: one object for each partition of `__consumer_offsets` and `__share_group_state`, which
//! its leader rewrites when the offsets change. The object has the leader epoch, which fences a deposed leader.

use super::points::stored;
use super::{BackupResult, Parts, REQUESTS_MAX, Task, backup_prefix, is_due, refusal_of, warn};
use crate::broker::continuation::to_backups;
use crate::broker::{Callback, Cx};
use kq_base::collections::{CollectMap, SharedSort};
use kq_base::record::crc::crc32c;
use kq_base::types::{Epoch, Millis, Offset, Partition, TopicId, Uuid};
use kq_base::wire::{Reader, WireError, Writer};
use kq_group::OFFSETS_TOPIC;
use kq_meta::backup::{RestoredTopic, TopicBackup};
use kq_remote::format::{read_list, read_text, read_uuid, seal, unseal, write_bytes, write_list};
use kq_remote::{PutMode, Store, StoreError, StoreErrorKind, StoreResult, join_all};
use kq_share::SHARE_STATE_TOPIC;
use kq_share::state::to_text;
use kq_step::Pool;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

const MAGIC: &[u8; 4] = b"KQBO";
/// The range of the time between uploads.
const INTERVAL_MS_MIN: Millis = 100;
const INTERVAL_MS_MAX: Millis = 60_000;
/// The number of objects that a broker uploads at a time.
const UPLOADS_MAX: usize = 4;

/// Maximum size of a share-partition's state batches, which are a string in a response. The later ones are left out.
const STATES_BYTES_MAX: usize = 32_000;

/// A committed offset, or the start offset of a share-partition with its state batches as the metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GroupOffset {
    pub group: String,
    pub topic_id: TopicId,
    pub partition: Partition,
    pub offset: Offset,
    pub metadata: String,
}

/// The offsets that a backup has for some topics.
#[derive(Debug, Default)]
pub(crate) struct StoredOffsets {
    pub committed: Vec<GroupOffset>,
    pub share: Vec<GroupOffset>,
    /// The error of each damaged object.
    pub damaged: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Committed,
    Share,
}

impl Kind {
    fn prefix(self, backup: Uuid) -> String {
        let directory = if self == Kind::Committed { "offsets" } else { "share-offsets" };
        format!("{}{directory}/", backup_prefix(backup))
    }
}

pub(crate) type Shard = (Kind, Partition);

#[derive(Debug, Default)]
pub(super) struct OffsetUploader {
    phase: Phase,
    /// The checksum of each shard's last upload.
    uploaded: BTreeMap<Shard, u32>,
    /// The grace period as of the last pause.
    grace_ms: Millis,
    /// A restore point that waits for the current round, or for the next one, which then begins at once.
    waiter: Option<Callback<()>>,
    next_waiter: Option<Callback<()>>,
    /// When the bucket was last known to have this node's offsets. `None` while it has none.
    synced_at: Option<Millis>,
}

#[derive(Debug, Default)]
enum Phase {
    #[default]
    Stopped,
    Paused(Millis),
    Uploading(Round),
}

/// One upload of each loaded shard.
#[derive(Debug, Default)]
struct Round {
    backup: Uuid,
    began_at: Millis,
    waiting: VecDeque<Shard>,
    /// With the checksums of their offsets.
    running: BTreeMap<Shard, u32>,
    ended: BTreeMap<Shard, StoreResult<u32>>,
}

pub(super) fn write_list_of_offsets(w: &mut Writer, offsets: &[GroupOffset]) {
    write_list(w, offsets.iter(), |w, stored| {
        write_bytes(w, stored.group.as_bytes());
        w.put(&stored.topic_id.0);
        w.i32(stored.partition);
        w.i64(stored.offset);
        write_bytes(w, stored.metadata.as_bytes());
    });
}

pub(super) fn read_list_of_offsets(r: &mut Reader<'_>) -> Result<Vec<GroupOffset>, WireError> {
    read_list(r, |r| {
        Ok(GroupOffset {
            group: read_text(r)?,
            topic_id: read_uuid(r)?,
            partition: r.i32()?,
            offset: r.i64()?,
            metadata: read_text(r)?,
        })
    })
}

fn encode(epoch: Epoch, offsets: &[GroupOffset]) -> Vec<u8> {
    seal(MAGIC, |w| {
        w.i32(epoch);
        write_list_of_offsets(w, offsets);
    })
}

fn decode(key: &str, bytes: &[u8]) -> StoreResult<(Epoch, Vec<GroupOffset>)> {
    unseal(key, MAGIC, bytes, |r| Ok((r.i32()?, read_list_of_offsets(r)?)))
}

impl OffsetUploader {
    pub(crate) fn is_running(&self) -> bool {
        !matches!(self.phase, Phase::Stopped)
    }

    pub(crate) fn synced_at(&self) -> Option<Millis> {
        self.synced_at
    }

    /// Continues `operation` after a new round. A topic that is deleted after a restore point gets these offsets back.
    pub(crate) fn flush(&mut self, operation: Callback<()>) {
        assert!(!self.is_flushing(), "a broker writes its part of one restore point at a time");
        self.next_waiter = Some(operation);
    }

    pub(crate) fn is_flushing(&self) -> bool {
        self.waiter.is_some() || self.next_waiter.is_some()
    }

    pub(crate) fn deadline(&self, now: Millis) -> Option<Millis> {
        match self.phase {
            Phase::Paused(until) => Some(if self.next_waiter.is_some() { now } else { until }),
            _ => None,
        }
    }

    pub(crate) fn pause(&mut self, cx: &mut Cx<'_, '_>, parts: &Parts<'_>) {
        if let Some(operation) = self.waiter.take() {
            cx.complete(operation, ());
        }
        let settings = parts.settings();
        let interval_ms = (settings.backup_max_age_ms / 2).clamp(INTERVAL_MS_MIN, INTERVAL_MS_MAX);
        self.grace_ms = settings.delete_grace_ms;
        self.phase = Phase::Paused(cx.now.saturating_add(interval_ms));
    }

    pub(crate) fn tick(&mut self, cx: &mut Cx<'_, '_>, parts: &Parts<'_>) {
        if is_due(self.deadline(cx.now), cx.now) {
            self.waiter = self.next_waiter.take();
            match self.begin_round(cx, parts) {
                Some(round) => self.continue_round(cx, parts, round),
                None => self.pause(cx, parts),
            }
        }
    }

    pub(crate) fn on_written(&mut self, cx: &mut Cx<'_, '_>, parts: &Parts<'_>, shard: Shard, result: StoreResult<()>) {
        let Phase::Uploading(mut round) = std::mem::take(&mut self.phase) else {
            unreachable!("a round lasts until its uploads have ended");
        };
        let checksum = round.running.remove(&shard).expect("a round uploads each shard once");
        round.ended.insert(shard, result.map(|()| checksum));
        self.continue_round(cx, parts, round);
    }

    pub(crate) fn check_invariants(&self) {
        if let Phase::Uploading(round) = &self.phase {
            assert!((1..=UPLOADS_MAX).contains(&round.running.len()), "a round has uploads, within the limit");
            assert!(round.waiting.is_empty() || round.running.len() == UPLOADS_MAX, "shards wait only at the limit");
        } else {
            assert!(self.waiter.is_none(), "the end of a round completes its flush");
        }
    }

    fn begin_round(&mut self, cx: &Cx<'_, '_>, parts: &Parts<'_>) -> Option<Round> {
        let committed = parts.groups.loaded_shards(0).map(|(partition, _)| (Kind::Committed, partition));
        let share = parts.share_coordinator.loaded_shards(0).map(|(partition, _)| (Kind::Share, partition));
        let shards: VecDeque<Shard> = committed.chain(share).collect();
        self.synced_at = (!shards.is_empty()).then_some(self.synced_at.unwrap_or(cx.now));
        // Until the broker is ready, its image may lack the latest deletions.
        if shards.is_empty()
            || !cx.status.is_ready()
            || !parts.remote.is_store_known()
            || cx.image.awaits_backup_merge()
        {
            return None;
        }
        Some(Round { backup: cx.image.backup_id()?, began_at: cx.now, waiting: shards, ..Round::default() })
    }

    /// Starts the uploads of changed shards up to the limit, or ends the round.
    fn continue_round(&mut self, cx: &mut Cx<'_, '_>, parts: &Parts<'_>, mut round: Round) {
        while round.running.len() < UPLOADS_MAX
            && let Some(shard) = round.waiting.pop_front()
        {
            // The shard may have moved to another coordinator since the round began.
            let Some((epoch, offsets)) = read_shard(cx, parts, shard) else { continue };
            // The framing has a checksum of its own, which would cancel out of this one.
            let checksum = crc32c(&encode(epoch, &offsets)[8..]);
            if self.uploaded.get(&shard) == Some(&checksum) {
                round.ended.insert(shard, Ok(checksum));
                continue;
            }
            // A topic may have been deleted since the round began.
            let kept = kept_topics(cx, self.grace_ms);
            let key = format!("{}{}", shard.0.prefix(round.backup), shard.1);
            let work = move |store: Store| write(store, key, epoch, offsets, kept);
            let operation = to_backups(move |result| BackupResult(Task::Offsets(shard, result)));
            cx.run_remote(Pool::Metadata, "write group offsets", work, operation);
            round.running.insert(shard, checksum);
        }
        if round.running.is_empty() {
            self.end_round(cx, round);
            self.pause(cx, parts);
        } else {
            self.phase = Phase::Uploading(round);
        }
    }

    fn end_round(&mut self, cx: &Cx<'_, '_>, round: Round) {
        self.uploaded =
            round.ended.iter().filter_map(|(shard, ended)| Some((*shard, *ended.as_ref().ok()?))).collect_map();
        match round.ended.into_values().rev().find_map(Result::err) {
            Some(error) => warn(cx, "cannot back up group offsets", "offsets", &refusal_of(error)),
            None => self.synced_at = Some(round.began_at),
        }
    }
}

/// Topics whose offsets stay in the bucket although the groups lack them: deleted topics, and those that may be in the
/// middle of being restored.
fn kept_topics(cx: &Cx<'_, '_>, grace_ms: Millis) -> BTreeSet<TopicId> {
    let restored = RestoredTopic::all(cx.image).filter(|(_, origin)| cx.now - origin.restored_at < grace_ms);
    TopicBackup::all(cx.image).map(|deleted| deleted.id).chain(restored.map(|(_, origin)| origin.source)).collect()
}

/// The leader epoch and the offsets of a shard, unless it was unloaded.
fn read_shard(cx: &Cx<'_, '_>, parts: &Parts<'_>, (kind, index): Shard) -> Option<(Epoch, Vec<GroupOffset>)> {
    let topic = cx.image.topic(if kind == Kind::Committed { OFFSETS_TOPIC } else { SHARE_STATE_TOPIC })?;
    let replicas = parts.replicas.table();
    let epoch = replicas.leader_at(replicas.find(topic.id, index)?, -1).ok()?.epoch;
    let mut offsets = Vec::new();
    if kind == Kind::Share {
        let (_, shard) = parts.share_coordinator.loaded_shards(index).next().filter(|(found, _)| *found == index)?;
        for (key, state) in shard.states_from("").filter(|(_, state)| state.start_offset >= 0) {
            let group = key.group.to_string();
            let offset = state.start_offset;
            let metadata = to_text(&state.batches, STATES_BYTES_MAX);
            offsets.push(GroupOffset { group, topic_id: key.topic_id, partition: key.partition, offset, metadata });
        }
        return Some((epoch, offsets));
    }
    let (_, shard) = parts.groups.loaded_shards(index).next().filter(|(found, _)| *found == index)?;
    for (group, ..) in shard.groups_from("") {
        for (name, partitions) in shard.offsets_from(group, "") {
            let Some(topic) = cx.image.topic(name) else { continue };
            offsets.extend(partitions.iter().map(|(partition, stored)| GroupOffset {
                group: group.to_string(),
                topic_id: topic.id,
                partition: *partition,
                offset: stored.offset,
                metadata: stored.metadata.to_string(),
            }));
        }
    }
    Some((epoch, offsets))
}

/// The committed offsets and the share groups' start offsets of this broker, unless a shard is loading.
pub(super) fn read_all(cx: &Cx<'_, '_>, parts: &Parts<'_>) -> Option<(Vec<GroupOffset>, Vec<GroupOffset>)> {
    let mut committed = Vec::new();
    let mut share = Vec::new();
    for (_, hosted) in parts.replicas.table().all_hosted().filter(|(_, hosted)| hosted.leader().is_ok()) {
        let (kind, all) = match hosted.name.topic.as_str() {
            OFFSETS_TOPIC => (Kind::Committed, &mut committed),
            SHARE_STATE_TOPIC => (Kind::Share, &mut share),
            // Its unloaded shard may hide a transaction that is committing.
            kq_txn::STATE_TOPIC if hosted.is_suspended() => return None,
            _ => continue,
        };
        all.extend(read_shard(cx, parts, (kind, hosted.name.partition))?.1);
    }
    Some((committed, share))
}

async fn write(
    store: Store,
    key: String,
    epoch: Epoch,
    mut offsets: Vec<GroupOffset>,
    kept: BTreeSet<TopicId>,
) -> StoreResult<()> {
    let (mode, (stored_epoch, mut stored)) = match store.get(&key).await {
        // The shard has everything that is needed to replace a damaged object.
        Ok((bytes, version)) => (PutMode::Update(version), decode(&key, &bytes).unwrap_or_default()),
        Err(error) if error.kind != StoreErrorKind::NotFound => return Err(error),
        Err(_) if offsets.is_empty() => return Ok(()),
        Err(_) => (PutMode::Create, Default::default()),
    };
    if stored_epoch > epoch {
        return Err(StoreError::new(StoreErrorKind::Fenced, format!("a later coordinator has written {key}")));
    }
    let current: BTreeSet<_> = offsets.iter().map(|one| (one.group.as_str(), one.topic_id, one.partition)).collect();
    stored.retain(|one| {
        kept.contains(&one.topic_id) && !current.contains(&(one.group.as_str(), one.topic_id, one.partition))
    });
    offsets.append(&mut stored);
    store.put(&key, encode(epoch, &offsets), mode).await.map(drop)
}

/// Reads the offsets that a backup has for `topics`: those of the restore point with which each was restored, if any.
pub(super) fn read_offsets(
    cx: &mut Cx<'_, '_>,
    backup: Uuid,
    topics: Vec<TopicId>,
    operation: Callback<StoreResult<StoredOffsets>>,
) {
    let mut origins: Vec<RestoredTopic> = RestoredTopic::all(cx.image).map(|(_, origin)| origin).collect();
    let wanted: BTreeSet<TopicId> = topics.iter().copied().collect();
    let is_own = cx.image.backup_id() == Some(backup);
    origins.retain(|origin| !is_own && origin.point.is_some() && wanted.contains(&origin.source));
    origins.shared_sort_by_key(|origin| origin.restored_at);
    let origins = origins.into_iter().map(|origin| (origin.source, origin)).collect_map();
    let work = move |store: Store| async move {
        at_points(&store, backup, read(store.clone(), backup, topics).await?, origins).await
    };
    cx.run_remote(Pool::Metadata, "read group offsets", work, operation);
}

async fn at_points(
    store: &Store,
    backup: Uuid,
    mut all: StoredOffsets,
    origins: BTreeMap<TopicId, RestoredTopic>,
) -> StoreResult<StoredOffsets> {
    // A group that is newer than the point begins at the first record, whatever its `auto.offset.reset` is.
    for one in all.committed.iter_mut().chain(&mut all.share) {
        if let Some(restored) = origins.get(&one.topic_id).and_then(|origin| origin.offsets.get(one.partition as usize))
        {
            one.offset = restored.start;
            one.metadata = String::new();
        }
    }
    let numbers: BTreeSet<i64> =
        origins.values().filter_map(|origin| origin.point).filter(|number| *number > 0).collect();
    for number in numbers {
        let contents = match stored::read(store, backup, number, None).await {
            Err(error) if error.is_lost_object() => {
                all.damaged.push(error.message);
                continue;
            }
            point => point?.map(|point| point.contents).unwrap_or_default(),
        };
        let applies = |one: &GroupOffset| origins.get(&one.topic_id).is_some_and(|origin| origin.point == Some(number));
        for (known, at_point) in [(&mut all.committed, contents.committed), (&mut all.share, contents.share)] {
            let both = known.drain(..).chain(at_point.into_iter().filter(applies));
            let by_key: BTreeMap<_, _> =
                both.map(|one| ((one.group.clone(), one.topic_id, one.partition), one)).collect_map();
            known.extend(by_key.into_values());
        }
    }
    Ok(all)
}

async fn read(store: Store, backup: Uuid, topics: Vec<TopicId>) -> StoreResult<StoredOffsets> {
    let topics: BTreeSet<TopicId> = topics.into_iter().collect();
    let mut all = StoredOffsets::default();
    for (kind, found) in [(Kind::Committed, &mut all.committed), (Kind::Share, &mut all.share)] {
        let mut keys = store.list(&kind.prefix(backup)).await?;
        keys.sort_unstable();
        let objects = join_all(keys.iter().map(|key| store.get(key)).collect(), REQUESTS_MAX).await;
        for (key, object) in keys.iter().zip(objects) {
            match decode(key, &object?.0) {
                Ok((_, offsets)) => found.extend(offsets.into_iter().filter(|one| topics.contains(&one.topic_id))),
                Err(error) => all.damaged.push(error.message),
            }
        }
    }
    Ok(all)
}
