//! The metadata backup: the controller uploads it when it changes, and any node reads it.
//!
//! A controller reads the object's version, commits a record to prove that it still leads, and then writes only over
//! that version or its own. So a deposed controller never replaces its successor's backup.

use super::restore::add_security;
use super::{BackupResult, Decided, Parts, Task, backup_prefix, heartbeat, is_due, no_controller, refusal_of, warn};
use crate::broker::continuation::to_backups;
use crate::broker::{Callback, Cx};
use kq_base::collections::SharedSort;
use kq_base::event::Level;
use kq_base::types::{ErrorCode, Millis, Offset, Uuid};
use kq_config::BrokerSettings;
use kq_log::removal::ObsoleteObjects;
use kq_meta::backup::TopicBackup;
use kq_meta::backup_state::{BackupField, set};
use kq_meta::controller::backup::{decide_backup_write, merge_backup};
use kq_meta::{Image, MetadataRecord, Refusal, Reply, SecurityChange, decode_records, encode_records};
use kq_remote::format::{confirmed, damaged, read_bytes, read_text, seal, unseal, write_bytes};
use kq_remote::{PutMode, Store, StoreError, StoreErrorKind, StoreResult, delete_obsolete};
use kq_step::Pool;
use std::sync::Arc;

const MAGIC: &[u8; 4] = b"KQBM";
const NAME: &str = "metadata";
/// No topic can be restored without the metadata, so it is stored twice.
const SPARE_NAME: &str = "metadata.spare";
/// The number of earlier versions that are kept.
const VERSIONS_MAX: usize = 20;
/// Only a recovery raises `writes` by this much.
const RECOVERY_LEAD: i64 = 1 << 31;
/// The range of the time between checks for changes.
const INTERVAL_MS_MIN: Millis = 50;
const INTERVAL_MS_MAX: Millis = 10_000;
/// The longest such time until a controller has uploaded the metadata.
const FIRST_INTERVAL_MS: Millis = 500;

/// The metadata of one cluster.
#[derive(Debug)]
pub(crate) struct Backup {
    pub cluster_id: String,
    /// It is this cluster's, and comes from the current image instead of the bucket.
    pub is_own: bool,
    pub written_at: Millis,
    /// When another cluster's last heartbeat expires, or 0.
    pub heartbeat_expires_at: Millis,
    /// The result of [`Image::backup_records`].
    pub image: Image,
}

fn image_of(records: &[MetadataRecord]) -> Image {
    let mut image = Image::default();
    records.iter().for_each(|record| image.apply(record));
    image
}

/// What this controller has written, or is about to write.
#[derive(Debug, Default)]
pub(super) struct Written {
    /// The condition of the next write. `None` if the object must be read first.
    mode: Option<PutMode>,
    records: Vec<MetadataRecord>,
    /// The metadata offset and the settings from which the records were made.
    source: Option<(Offset, Arc<BrokerSettings>)>,
}

/// What a controller finds in the bucket before it writes.
#[derive(Debug)]
pub(super) struct Existing {
    /// The condition of the next write.
    mode: PutMode,
    /// The main object can be read.
    is_intact: bool,
    /// The newest intact copy. Once it is compared, it stays only if it is newer than the cluster's metadata.
    backup: Option<Box<Backup>>,
}

#[derive(Debug, Default)]
pub(super) struct MetadataUploader {
    phase: Phase,
    /// The current or the next pause ends at once.
    is_expedited: bool,
    /// Any failure resets it.
    written: Written,
    began_at: Millis,
    /// A restore point that waits for the current upload, or for the next one.
    waiter: Option<Callback<Result<(), Refusal>>>,
    next_waiter: Option<Callback<Result<(), Refusal>>>,
    /// When the bucket was last known to have the metadata. `None` unless this node is the controller.
    synced_at: Option<Millis>,
    /// The result of the last upload.
    result: Option<Result<(), Refusal>>,
}

/// In the order of an upload, which skips those that it does not need. `Uuid` is the backup id.
#[derive(Debug, Default)]
enum Phase {
    #[default]
    Stopped,
    Paused(Millis),
    /// The controller creates the backup id, and records that it takes reports.
    Announcing,
    Reading(Uuid),
    /// The controller proves that it still leads. `own` and `survived` are the `writes` that the cluster and a
    /// recovery's survivor had before that.
    Confirming {
        id: Uuid,
        existing: Existing,
        own: i64,
        survived: Option<i64>,
    },
    /// With the changes of a newer backup that are yet to be submitted.
    AddingSecurity(Uuid, Existing, Vec<SecurityChange>),
    Merging(Uuid, Existing),
    /// The controller commits the number of the version that it has taken at `taken_at`.
    Numbering {
        id: Uuid,
        mode: PutMode,
        taken_at: Millis,
    },
    Writing {
        is_first: bool,
    },
    MarkingStored,
}

#[derive(Debug)]
pub(super) enum Outcome {
    Decided(Decided),
    Read(StoreResult<Existing>),
    Written(StoreResult<Written>),
}

impl MetadataUploader {
    pub(crate) fn is_running(&self) -> bool {
        !matches!(self.phase, Phase::Stopped)
    }

    pub(crate) fn synced_at(&self) -> Option<Millis> {
        self.synced_at
    }

    /// Whether this controller's last upload has succeeded.
    pub(crate) fn is_stored(&self) -> bool {
        self.result.as_ref().is_some_and(Result::is_ok)
    }

    /// Why the last upload has failed.
    pub(crate) fn error(&self) -> Option<String> {
        let refusal = self.result.as_ref()?.as_ref().err()?;
        Some(format!("cannot back up the metadata: {}", refusal.message))
    }

    pub(crate) fn expedite(&mut self) {
        self.is_expedited = true;
    }

    /// Continues `operation` once the bucket has the current metadata.
    pub(crate) fn flush(&mut self, operation: Callback<Result<(), Refusal>>) {
        assert!(!self.is_flushing(), "one restore point is taken at a time");
        self.next_waiter = Some(operation);
        self.expedite();
    }

    pub(crate) fn is_flushing(&self) -> bool {
        self.waiter.is_some() || self.next_waiter.is_some()
    }

    pub(crate) fn deadline(&self, now: Millis) -> Option<Millis> {
        match self.phase {
            Phase::Paused(until) => Some(if self.is_expedited { now } else { until }),
            _ => None,
        }
    }

    pub(crate) fn tick(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>) {
        if is_due(self.deadline(cx.now), cx.now) {
            self.is_expedited = false;
            self.begin_upload(cx, parts);
        }
    }

    pub(crate) fn begin_upload(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>) {
        self.synced_at = cx.status.is_controller.then_some(self.synced_at.unwrap_or(cx.now));
        self.began_at = cx.now;
        self.waiter = self.next_waiter.take();
        if self.waiter.is_some() {
            // The object may have vanished since it was written.
            self.written.mode = None;
        }
        self.phase = if !cx.status.is_controller {
            self.finish(cx, parts, Err(no_controller()))
        } else if cx.image.takes_backup_reports(cx.node) || cx.image.backup_state().is_stored {
            self.find_version(cx, parts)
        } else {
            parts.decide(cx, decide_backup_write, resume(Outcome::Decided));
            Phase::Announcing
        };
    }

    pub(crate) fn on_outcome(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, outcome: Outcome) {
        self.phase = match (std::mem::take(&mut self.phase), outcome) {
            (_, Outcome::Decided(Err(refusal))) => self.finish(cx, parts, Err(refusal)),
            (_, Outcome::Read(Err(error)) | Outcome::Written(Err(error))) => {
                self.finish(cx, parts, Err(refusal_of(error)))
            }
            (Phase::Announcing, Outcome::Decided(Ok(()))) => self.find_version(cx, parts),
            (Phase::Reading(id), Outcome::Read(Ok(existing))) => {
                let own = cx.image.backup_writes().unwrap_or(0);
                let survived = cx.image.backup_state().recovered;
                parts.decide(cx, decide_backup_write, resume(Outcome::Decided));
                Phase::Confirming { id, existing, own, survived }
            }
            (Phase::Confirming { id, existing, own, survived }, Outcome::Decided(Ok(()))) => {
                self.compare(cx, parts, id, existing, own, survived)
            }
            (Phase::AddingSecurity(id, existing, rest), Outcome::Decided(Ok(()))) => {
                merge(cx, parts, id, existing, rest)
            }
            (Phase::Merging(id, existing), Outcome::Decided(Ok(()))) => self.take_over(cx, parts, id, existing),
            (Phase::Numbering { id, mode, taken_at }, Outcome::Decided(Ok(()))) => self.write(cx, id, mode, taken_at),
            (Phase::Writing { is_first }, Outcome::Written(Ok(written))) => {
                self.written = written;
                if is_first {
                    parts.commit(cx, vec![set(BackupField::Stored(true))], resume(Outcome::Decided));
                    Phase::MarkingStored
                } else {
                    self.finish(cx, parts, Ok(()))
                }
            }
            (Phase::MarkingStored, Outcome::Decided(Ok(()))) => self.finish(cx, parts, Ok(())),
            _ => unreachable!("a metadata upload gets the result that it waits for"),
        };
    }

    pub(crate) fn check_invariants(&self) {
        assert!(self.next_waiter.is_none() || self.is_expedited, "a flush does not wait for the interval");
        if matches!(self.phase, Phase::Paused(_)) {
            assert!(self.waiter.is_none(), "the end of an upload completes its flush");
            assert_eq!(self.written.mode.is_some(), self.is_stored(), "the object is read again after a failure");
        }
        assert_ne!(self.written.mode, Some(PutMode::Overwrite), "every write of the metadata is conditional");
    }

    /// Reads the backup, unless this controller knows its version.
    fn find_version(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>) -> Phase {
        let Some(id) = cx.image.backup_id().filter(|_| parts.remote.is_store_known()) else {
            // The health check logs why.
            let message = "the controller's store is not this cluster's, or is down";
            return self.finish(cx, parts, Err(Refusal::new(ErrorCode::NotController, message)));
        };
        if !cx.image.backup_state().is_stored {
            self.written = Written::default();
        }
        if let Some(mode) = self.written.mode.take() {
            return self.upload_changes(cx, parts, id, mode);
        }
        let read = move |store: Store| read_existing(store, id);
        cx.run_remote(Pool::Metadata, "read the metadata backup", read, resume(Outcome::Read));
        Phase::Reading(id)
    }

    /// Decides whether the backup is merged into the cluster's metadata before it is replaced.
    fn compare(
        &mut self,
        cx: &mut Cx<'_, '_>,
        parts: &mut Parts<'_>,
        id: Uuid,
        mut existing: Existing,
        own: i64,
        survived: Option<i64>,
    ) -> Phase {
        let writes = existing.backup.as_ref().and_then(|stored| stored.image.backup_writes());
        if survived.is_none() && writes.is_some_and(|writes| writes.saturating_sub(own) > RECOVERY_LEAD) {
            let message = "a recovered quorum has taken over this cluster's backup (hint: stop this node, and run \
                           `kq cluster recover`)";
            return self.finish(cx, parts, Err(Refusal::new(ErrorCode::InvalidUpdateVersion, message)));
        }
        let is_newer = writes.map_or(survived.is_some(), |writes| writes > survived.unwrap_or(own));
        existing.backup = existing.backup.filter(|_| is_newer);
        if existing.backup.is_none() && survived.is_none() {
            return self.take_over(cx, parts, id, existing);
        }
        let security = existing.backup.as_ref().map(|newer| newer.image.security_changes()).unwrap_or_default();
        merge(cx, parts, id, existing, security)
    }

    fn take_over(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, id: Uuid, existing: Existing) -> Phase {
        if !existing.is_intact {
            self.written = Written::default();
        }
        self.upload_changes(cx, parts, id, existing.mode)
    }

    fn upload_changes(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, id: Uuid, mode: PutMode) -> Phase {
        let end = parts.metadata.metadata_end();
        let known = self.written.source.replace((end, cx.settings.clone()));
        let is_same = known.is_some_and(|(at, settings)| at == end && Arc::ptr_eq(&settings, cx.settings));
        let records = (!is_same).then(|| cx.image.backup_records(cx.settings));
        let Some(records) = records.filter(|records| *records != self.written.records) else {
            self.written.mode = Some(mode);
            return self.finish(cx, parts, Ok(()));
        };
        self.written.records = records;
        // A node whose log has this number has all that the backup has.
        parts.decide(cx, decide_backup_write, resume(Outcome::Decided));
        Phase::Numbering { id, mode, taken_at: cx.state.clocks().1 }
    }

    fn write(&mut self, cx: &mut Cx<'_, '_>, id: Uuid, mode: PutMode, now: Millis) -> Phase {
        let Written { mut records, source, .. } = std::mem::take(&mut self.written);
        let writes = cx.image.backup_writes().unwrap_or(0);
        let cluster_id = cx.state.cluster_id.clone();
        let write = move |store: Store| async move {
            records.push(set(BackupField::Writes(Some(writes))));
            let bytes = seal(MAGIC, |w| {
                write_bytes(w, cluster_id.as_bytes());
                w.i64(now);
                write_bytes(w, &encode_records(now, &records));
            });
            records.pop();
            let version = store.put(&key_of(id, NAME), bytes.clone(), mode).await?;
            store.put(&key_of(id, SPARE_NAME), bytes.clone(), PutMode::Overwrite).await?;
            store.put(&key_of(id, &format!("versions/{writes:020}")), bytes, PutMode::Overwrite).await?;
            let keys = versions(&store, id).await?;
            let kept = keys.iter().take(VERSIONS_MAX).filter_map(|key| version_number(key)).collect();
            // After a failure, the next upload tries again.
            let _ = delete_obsolete(&store, ObsoleteObjects::of_earlier_versions(keys, version_number, writes, &kept))
                .await;
            StoreResult::Ok(Written { mode: Some(PutMode::Update(version)), records, source })
        };
        cx.run_remote(Pool::Metadata, "write the metadata backup", write, resume(Outcome::Written));
        Phase::Writing { is_first: !cx.image.backup_state().is_stored }
    }

    fn finish(&mut self, cx: &mut Cx<'_, '_>, parts: &Parts<'_>, result: Result<(), Refusal>) -> Phase {
        match &result {
            Ok(()) => self.synced_at = Some(self.began_at),
            Err(refusal) => {
                self.written = Written::default();
                warn(cx, "cannot back up the metadata", NAME, refusal);
            }
        }
        if let Some(operation) = self.waiter.take() {
            cx.complete(operation, result.clone());
        }
        let is_waiting = result.as_ref().is_err_and(|refusal| refusal.code == ErrorCode::NotController);
        self.result = Some(result);
        let longest = if is_waiting { FIRST_INTERVAL_MS } else { INTERVAL_MS_MAX };
        Phase::Paused(cx.now.saturating_add((parts.settings().backup_max_age_ms / 4).clamp(INTERVAL_MS_MIN, longest)))
    }
}

fn resume<T: 'static>(outcome: impl FnOnce(T) -> Outcome + Send + 'static) -> Callback<T> {
    to_backups(move |result| BackupResult(Task::Metadata(outcome(result))))
}

/// Takes the `security` changes and then the settings of a newer backup, and ends a recovery.
fn merge(
    cx: &mut Cx<'_, '_>,
    parts: &mut Parts<'_>,
    id: Uuid,
    existing: Existing,
    security: Vec<SecurityChange>,
) -> Phase {
    if !security.is_empty() {
        return Phase::AddingSecurity(id, existing, add_security(cx, parts, security, resume(Outcome::Decided)));
    }
    let newer = existing.backup.as_ref().map(|newer| &newer.image);
    if let Some(newer) = newer {
        let message = "the bucket has newer metadata than the cluster, which takes its settings; `kq restore --list` \
                       shows the topics that only the bucket has";
        cx.log(Level::Warn, message.to_owned());
        report_lost_partitions(cx, TopicBackup::all(newer).collect());
    }
    parts.decide(cx, |controller| Ok((merge_backup(controller, newer), Reply::Done)), resume(Outcome::Decided));
    Phase::Merging(id, existing)
}

/// They are not created again, because their empty leaders would truncate the replicas that survive.
fn report_lost_partitions(cx: &mut Cx<'_, '_>, stored: Vec<TopicBackup>) {
    for TopicBackup { id, name, partitions, .. } in stored {
        let known = cx.image.topic_by_id(id).map(|topic| topic.partitions.len());
        if let Some(known) = known.filter(|known| *known < partitions as usize) {
            let message = format!(
                "topic {name} has {known} partition(s), but the bucket has {partitions} (hint: before you add \
                 partitions, copy all of them with `kq restore {name} --as NAME`)"
            );
            cx.log(Level::Error, message);
        }
    }
}

async fn read_existing(store: Store, id: Uuid) -> StoreResult<Existing> {
    let key = key_of(id, NAME);
    let (mode, stored) = match store.get(&key).await {
        Ok((bytes, version)) => (PutMode::Update(version), decode(&key, &bytes).ok()),
        Err(error) if error.kind == StoreErrorKind::NotFound => (PutMode::Create, None),
        Err(error) => return Err(error),
    };
    if stored.is_some() {
        return Ok(Existing { mode, is_intact: true, backup: stored.map(Box::new) });
    }
    match read_newest(&store, id).await {
        Err(error) if !error.is_lost_object() => Err(error),
        older => Ok(Existing { mode, is_intact: false, backup: older.ok().map(Box::new) }),
    }
}

fn key_of(id: Uuid, name: &str) -> String {
    format!("{}{name}", backup_prefix(id))
}

/// The keys of the metadata's versions, newest first.
async fn versions(store: &Store, id: Uuid) -> StoreResult<Vec<String>> {
    let mut keys = store.list(&key_of(id, "versions/")).await?;
    keys.shared_sort_by(|a, b| b.cmp(a));
    Ok(keys)
}

fn version_number(key: &str) -> Option<i64> {
    key.rsplit_once('/')?.1.parse().ok()
}

/// Whether the store has any copy of a backup's metadata.
pub(crate) async fn has_metadata(store: &Store, id: Uuid) -> StoreResult<bool> {
    match store.size(&key_of(id, NAME)).await {
        Err(error) if error.kind == StoreErrorKind::NotFound => Ok(!versions(store, id).await?.is_empty()),
        size => size.map(|_| true),
    }
}

/// Reads the newest intact copy of the metadata.
pub(super) async fn read_newest(store: &Store, id: Uuid) -> StoreResult<Backup> {
    let read = async |key: String| confirmed(async || decode(&key, &store.get(&key).await?.0)).await;
    let error = match read(key_of(id, NAME)).await {
        Err(error) if error.is_lost_object() => error,
        result => return result,
    };
    for key in std::iter::once(key_of(id, SPARE_NAME)).chain(versions(store, id).await?) {
        match read(key).await {
            Err(error) if error.is_lost_object() => {}
            result => return result,
        }
    }
    Err(error)
}

fn decode(key: &str, bytes: &[u8]) -> StoreResult<Backup> {
    let (cluster_id, written_at, batch) = unseal(key, MAGIC, bytes, |r| Ok((read_text(r)?, r.i64()?, read_bytes(r)?)))?;
    let records = decode_records(batch).map_err(|error| damaged(key, &error.to_string()))?;
    Ok(Backup { cluster_id, is_own: false, written_at, heartbeat_expires_at: 0, image: image_of(&records) })
}

/// The backup `id`, if it is this cluster's. It comes from the image, so a topic can be restored right after its
/// deletion.
pub(super) fn own(cx: &Cx<'_, '_>, id: Uuid) -> Option<Backup> {
    (cx.image.backup_id() == Some(id)).then(|| Backup {
        cluster_id: cx.state.cluster_id.clone(),
        is_own: true,
        written_at: cx.state.clocks().1,
        heartbeat_expires_at: 0,
        image: image_of(&cx.image.backup_records(cx.settings)),
    })
}

/// Reads another cluster's backup.
pub(super) fn load(cx: &mut Cx<'_, '_>, id: Uuid, operation: Callback<Result<Box<Backup>, Refusal>>) {
    let refusal = move |error: StoreError| match error.kind {
        StoreErrorKind::NotFound => {
            Refusal::new(ErrorCode::ResourceNotFound, format!("The bucket has no metadata of backup {}.", id.to_text()))
        }
        _ => refusal_of(error),
    };
    let read = move |store: Store| async move { read_with_heartbeat(&store, id).await.map(Box::new).map_err(refusal) };
    cx.run_remote(Pool::Metadata, "read a metadata backup", read, operation);
}

async fn read_with_heartbeat(store: &Store, id: Uuid) -> StoreResult<Backup> {
    let backup = read_newest(store, id).await?;
    Ok(Backup { heartbeat_expires_at: heartbeat::expiry(store, id).await?, ..backup })
}
