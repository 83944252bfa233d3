//! Ownership of a partition's objects: conditional writes of the manifest, and the deletion of orphans.

use super::cache::Cache;
use super::delete::delete_obsolete;
use super::format::damaged;
use super::grace::kept_segments;
use super::manifest::{Manifest, TopicInfo, cluster_of, epoch_at, manifest_key, partition_prefix};
use super::read::RemoteLog;
use super::store::{ObjectVersion, PutMode, Store, StoreError, StoreErrorKind, StoreResult};
use kq_base::record::producer::Producers;
use kq_base::record::transactions::{AbortedTxn, Cut};
use kq_base::simulation::Flaw;
use kq_base::types::{Epoch, Millis, Offset, Partition, ProducerId, TopicId, changes_producers};
use kq_log::LogSeed;
use kq_log::removal::ObsoleteObjects;
use std::collections::BTreeSet;
use std::sync::Arc;

/// How often a claim is tried at once if another writer comes first.
const ATTEMPTS_MAX: usize = 4;

/// A version of the manifest that this node has written, and may replace once.
#[derive(Clone, Debug)]
pub struct Claim {
    pub manifest: Arc<Manifest>,
    version: ObjectVersion,
}

/// A leader that takes over a partition's objects.
#[derive(Clone, Debug)]
pub struct ClaimRequest {
    pub topic_id: TopicId,
    pub partition: Partition,
    pub topic: TopicInfo,
    pub cluster_id: String,
    pub leader_epoch: Epoch,
    pub nonce: i64,
    pub now: Millis,
    pub is_tiered: bool,
    pub is_compacted: bool,
    /// A failback has truncated the log, perhaps without its backup.
    pub is_reversed: bool,
    /// This leader has had a manifest, so a missing one has been deleted.
    pub must_exist: bool,
    /// The leader does not serve yet, so its log can be restarted.
    pub may_restart: bool,
    pub has_open_transactions: bool,
    pub local_start: Offset,
    /// The leader had this much before anyone else could have uploaded more.
    pub local_end: Offset,
    pub local_epochs: Vec<(Epoch, Offset)>,
}

#[derive(Debug)]
pub struct Claimed {
    pub claim: Claim,
    /// The local log lacks records of the bucket, and must start again after them.
    pub restart: Option<LogSeed>,
    /// The transactions that are open at the manifest's end, if the local log has any open ones.
    pub transactions: Vec<OpenTransaction>,
}

/// A transaction whose marker is not in the bucket. Its outcome is known, because it was stable when it was uploaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenTransaction {
    pub producer_id: ProducerId,
    pub first_offset: Offset,
    pub is_aborted: bool,
}

impl Claim {
    /// Writes a leader's manifest again if it is not among the partition's listed `keys`.
    pub async fn recreate(store: &Store, known: &Manifest, keys: &[String]) -> StoreResult<Option<Claim>> {
        if known.segments.is_empty() || keys.contains(&manifest_key(known.topic_id, known.partition)) {
            return Ok(None);
        }
        write(store, known.clone(), PutMode::Create).await.map(Some)
    }

    /// Replaces the manifest with `next`.
    pub(super) async fn commit(self, store: &Store, next: Manifest) -> StoreResult<Claim> {
        let is_unconditional = Flaw::ManifestOverwritten.is_planted();
        write(store, next, if is_unconditional { PutMode::Overwrite } else { PutMode::Update(self.version) }).await
    }
}

impl ClaimRequest {
    /// Fences earlier leaders, and compares the local log with the bucket.
    pub async fn run(self, store: Store, cache: Cache) -> StoreResult<Claimed> {
        let mut is_lacking = false;
        let mut may_be_lost = self.is_tiered && !self.must_exist && (self.local_start > 0 || self.may_restart);
        let claim = loop {
            let written = update(&store, self.topic_id, self.partition, self.nonce, |stored| {
                if stored.is_none() && may_be_lost {
                    return Ok(None);
                }
                let mut manifest = self.check_owner(stored)?;
                is_lacking = manifest.diverged_at > 0 || self.lacks_records_of(&manifest);
                let restarts = self.may_restart && manifest.is_tiered;
                if !is_lacking || restarts {
                    manifest.diverged_at = 0;
                } else if manifest.segments.is_empty() {
                    manifest.start = self.local_start;
                    manifest.end = self.local_start;
                    manifest.diverged_at = 0;
                } else if manifest.diverged_at == 0 {
                    manifest.diverged_at = self.now.max(1);
                    manifest.grace.diverged_ms = 0;
                }
                is_lacking &= restarts;
                manifest.leader_epoch = self.leader_epoch;
                Ok(Some(manifest))
            });
            if let Some(claim) = written.await? {
                break claim;
            }
            self.check_unused(&store).await?;
            may_be_lost = false;
        };
        let manifest = Arc::clone(&claim.manifest);
        let mut restart = None;
        let mut transactions = Vec::new();
        let log = RemoteLog::new(store, Arc::clone(&manifest), cache);
        if is_lacking {
            restart = Some(match manifest.segments.last() {
                Some(last) => log.seed_after(last).await?,
                None => LogSeed { start: manifest.end, epochs: Vec::new(), producers: Producers::new().encode() },
            });
        } else if self.has_open_transactions && manifest.is_tiered && manifest.diverged_at == 0 {
            transactions = match open_transactions(&log, &manifest).await {
                // A log that was not restarted has its markers, and must go on uploading.
                Err(error) if error.is_lost_object() && !self.may_restart => Vec::new(),
                result => result?,
            };
        }
        Ok(Claimed { claim, restart, transactions })
    }

    /// Like [`ClaimRequest::run`], while the topic is being truncated. An in-sync replica may then have emptied its log
    /// to start again from the bucket, so one that lacks records has not diverged.
    pub async fn run_for_truncation(mut self, store: Store, cache: Cache) -> StoreResult<Claimed> {
        let stored = load_manifest(&store, self.topic_id, self.partition).await?;
        self.may_restart |= self.is_tiered && stored.is_some_and(|(manifest, _)| manifest.diverged_at == 0);
        self.run(store, cache).await
    }

    /// Refuses to replace a lost manifest, because its segments would be deleted as orphans.
    async fn check_unused(&self, store: &Store) -> StoreResult<()> {
        let prefix = partition_prefix(self.topic_id, self.partition);
        if store.list(&prefix).await?.iter().all(|key| key.strip_prefix(&prefix).and_then(version_in).is_none()) {
            return Ok(());
        }
        let message = format!("{prefix} has segments, but no manifest (hint: put the manifest back, or delete them)");
        Err(StoreError::new(StoreErrorKind::Fenced, message))
    }

    /// The stored manifest if this leader may take it over, or a new one.
    fn check_owner(&self, stored: Option<Manifest>) -> StoreResult<Manifest> {
        let key = manifest_key(self.topic_id, self.partition);
        let fenced = |why: String| Err(StoreError::new(StoreErrorKind::Fenced, format!("{key} {why}")));
        match stored {
            None if self.must_exist => fenced("has disappeared from the remote store".to_owned()),
            None => Ok(Manifest {
                cluster_id: cluster_of(&self.cluster_id).to_owned(),
                is_tiered: self.is_tiered,
                topic: self.topic.clone(),
                start: self.local_start,
                end: self.local_start,
                complete_at: self.now,
                ..empty(self.topic_id, self.partition)
            }),
            Some(stored) if !stored.is_owned_by(&self.cluster_id) => {
                fenced(format!("belongs to the cluster {}, which may have restored the topic", stored.cluster_id))
            }
            Some(stored) if stored.is_deleted => fenced("belongs to a deleted topic".to_owned()),
            Some(stored) if stored.leader_epoch > self.leader_epoch => {
                fenced(format!("belongs to the later leader epoch {}", stored.leader_epoch))
            }
            Some(stored) => Ok(stored),
        }
    }

    fn lacks_records_of(&self, manifest: &Manifest) -> bool {
        let last = manifest.end - 1;
        let is_other_history = match (epoch_at(&self.local_epochs, last), epoch_at(&manifest.epochs, last)) {
            // A replica that has copied a compacted log lets an epoch begin as early as the gap before it.
            (Some(local), Some(remote)) => {
                local < remote
                    || (local > remote && !self.is_compacted)
                    || (self.is_reversed && changes_producers(remote, local))
            }
            _ => false,
        };
        self.local_end < manifest.end || is_other_history
    }
}

/// A partition's manifest, if it has one.
pub async fn load_manifest(
    store: &Store,
    topic_id: TopicId,
    partition: Partition,
) -> StoreResult<Option<(Manifest, ObjectVersion)>> {
    let key = manifest_key(topic_id, partition);
    match store.get(&key).await {
        Ok((bytes, version)) => Ok(Some((Manifest::decode(&key, &bytes)?, version))),
        Err(error) if error.kind == StoreErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Makes a cluster the owner of a partition for a restore, in a new leader epoch, and aborts the transactions that are
/// open at its end or end after `cut`.
///
/// Returns the new manifest, or `None` if there is none. It is a conflict unless the manifest still
/// has `seen_epoch`, so that a late attempt cannot fence the restored leader.
pub async fn adopt(
    store: &Store,
    topic_id: TopicId,
    partition: Partition,
    cluster_id: &str,
    nonce: i64,
    seen_epoch: Epoch,
    cut: Option<&Cut>,
) -> StoreResult<Option<Manifest>> {
    let fenced = update(store, topic_id, partition, nonce, |stored| match stored {
        Some(stored) if stored.is_deleted => {
            let message = format!("{} is being deleted", manifest_key(topic_id, partition));
            Err(StoreError::new(StoreErrorKind::Fenced, message))
        }
        Some(stored) if stored.leader_epoch != seen_epoch => {
            let message = format!("{} has a new leader epoch", manifest_key(topic_id, partition));
            Err(StoreError::new(StoreErrorKind::Conflict, message))
        }
        Some(stored) => Ok(Some(Manifest {
            cluster_id: cluster_id.to_owned(),
            leader_epoch: stored.leader_epoch.saturating_add(1),
            diverged_at: 0,
            ..stored
        })),
        None => Ok(None),
    });
    let Some(claim) = fenced.await? else { return Ok(None) };
    let log = RemoteLog::new(Store::clone(store), Arc::clone(&claim.manifest), Cache::default());
    let mut next = Manifest::clone(&claim.manifest);
    let marker_offset = next.end;
    for txn in open_transactions(&log, &claim.manifest).await?.into_iter().filter(|txn| !txn.is_aborted) {
        let OpenTransaction { producer_id, first_offset, .. } = txn;
        next.aborted.push(AbortedTxn { producer_id, first_offset, marker_offset, last_stable_offset: first_offset });
    }
    if let Some(cut) = cut {
        next.roll_back(cut);
    }
    if next == *claim.manifest {
        return Ok(Some(next));
    }
    Ok(Some(Manifest::clone(&claim.commit(store, next).await?.manifest)))
}

/// Stops all leaders from writing a partition, before its objects are deleted. Returns `None`, and changes nothing, if
/// another cluster owns it.
pub async fn mark_deleted(
    store: &Store,
    topic_id: TopicId,
    partition: Partition,
    cluster_id: &str,
    nonce: i64,
) -> StoreResult<Option<Arc<Manifest>>> {
    let marked = update(store, topic_id, partition, nonce, |stored| {
        let manifest = stored.unwrap_or(Manifest { cluster_id: cluster_id.to_owned(), ..empty(topic_id, partition) });
        Ok(manifest.is_owned_by(cluster_id).then_some(Manifest { is_deleted: true, ..manifest }))
    });
    Ok(marked.await?.map(|claim| claim.manifest))
}

/// The name of an object that the write after `manifest` adds.
pub(super) fn object_name(manifest: &Manifest, offset: Offset, extension: &str) -> String {
    format!("{offset:020}-{}-{:016x}.{extension}", manifest.version, manifest.writer)
}

/// The version in the key of a segment or a page. `None` for any other object.
pub fn version_in(name: &str) -> Option<i64> {
    let stem = name.strip_suffix(".segment").or_else(|| name.strip_suffix(".page"))?;
    match stem.split('-').collect::<Vec<_>>()[..] {
        [offset, version, writer] if offset.len() == 20 && writer.len() == 16 => version.parse().ok(),
        _ => None,
    }
}

/// Deletes those of `keys` that are older than `manifest`, unless it refers to them.
pub(super) async fn delete_orphans(store: &Store, manifest: &Arc<Manifest>, keys: Vec<String>) -> StoreResult<()> {
    let prefix = manifest.key_of("");
    let is_older = |name: &&str| version_in(name).is_some_and(|version| version < manifest.version);
    let mut names: BTreeSet<&str> = keys.iter().filter_map(|key| key.strip_prefix(&prefix)).filter(is_older).collect();
    // The pages would only displace those that readers use.
    let log = RemoteLog::new(Store::clone(store), Arc::clone(manifest), Cache::default().limited_to(0));
    for page in &manifest.pages {
        names.remove(page.name.as_str());
        for segment in log.page(page).await?.iter().filter(|segment| segment.end > manifest.start) {
            names.remove(segment.name.as_str());
        }
    }
    for segment in manifest.segments.iter().chain(&kept_segments(store, manifest).await?) {
        names.remove(segment.name.as_str());
    }
    for page in manifest.grace.pages() {
        names.remove(page.as_str());
    }
    let orphans: Vec<String> = names.into_iter().map(|name| manifest.key_of(name)).collect();
    delete_obsolete(store, ObsoleteObjects::of_partition(orphans, &**manifest)).await
}

/// Deletes what a leader has uploaded for a write that was refused. That write may have succeeded before, and been
/// taken over, so only the current manifest can tell.
pub(super) async fn discard(store: &Store, attempted: &Manifest, keys: Vec<String>) -> StoreResult<()> {
    match load_manifest(store, attempted.topic_id, attempted.partition).await? {
        Some((current, _)) if !current.is_deleted => delete_orphans(store, &Arc::new(current), keys).await,
        _ => delete_obsolete(store, ObsoleteObjects::of_partition(keys, attempted)).await,
    }
}

pub(super) fn empty(topic_id: TopicId, partition: Partition) -> Manifest {
    Manifest { topic_id, partition, max_producer_id: -1, ..Manifest::default() }
}

async fn open_transactions(log: &RemoteLog, manifest: &Manifest) -> StoreResult<Vec<OpenTransaction>> {
    let Some(last) = manifest.segments.last() else { return Ok(Vec::new()) };
    let index = log.index(last).await?;
    let producers = Producers::decode(&index.producers);
    let producers = producers.map_err(|error| damaged(&manifest.key_of(&last.name), &error.to_string()))?;
    let aborted: BTreeSet<ProducerId> = log.aborted(&index, last.end..last.end).iter().map(|txn| txn.0).collect();
    let open = producers.iter().filter_map(|producer| {
        let producer_id = producer.id;
        let first_offset = producer.txn_first_offset?;
        Some(OpenTransaction { producer_id, first_offset, is_aborted: aborted.contains(&producer_id) })
    });
    Ok(open.collect())
}

/// Reads a manifest, and writes what `change` makes of it, unless that is `None`.
async fn update(
    store: &Store,
    topic_id: TopicId,
    partition: Partition,
    nonce: i64,
    mut change: impl FnMut(Option<Manifest>) -> StoreResult<Option<Manifest>>,
) -> StoreResult<Option<Claim>> {
    let mut attempts = 0;
    loop {
        let (stored, version) = load_manifest(store, topic_id, partition).await?.unzip();
        let Some(next) = change(stored)? else { return Ok(None) };
        attempts += 1;
        match write(store, Manifest { writer: nonce, ..next }, version.map_or(PutMode::Create, PutMode::Update)).await {
            Err(error) if error.kind == StoreErrorKind::Conflict && attempts < ATTEMPTS_MAX => {}
            written => return written.map(Some),
        }
    }
}

async fn write(store: &Store, mut next: Manifest, mode: PutMode) -> StoreResult<Claim> {
    next.version += 1;
    let key = manifest_key(next.topic_id, next.partition);
    let bytes = next.encode();
    // A manifest that no reader accepts must not replace a valid one.
    next.validate(&key)?;
    let version = match store.put(&key, bytes.clone(), mode).await {
        // A retried put fails against its own success.
        Err(error) if error.kind == StoreErrorKind::Conflict => match store.get(&key).await {
            Ok((stored, version)) if stored == bytes => version,
            _ => return Err(error),
        },
        result => result?,
    };
    Ok(Claim { manifest: Arc::new(next), version })
}
