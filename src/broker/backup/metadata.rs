//! The metadata backup: the controller uploads it when it changes, and any node reads it.
//!
//! A controller reads the object's version, commits a record to prove that it still leads, and then writes only over
//! that version or its own. So a deposed controller never replaces its successor's backup.

use super::tasks::{Io, join_all};
use super::{BACKUPS_PREFIX, REQUESTS_MAX, backup_prefix, heartbeat, refusal_of};
use crate::broker::Pool;
use crate::config::BrokerSettings;
use crate::error::ErrorCode;
use crate::event::Level;
use crate::meta::backup::TopicBackup;
use crate::meta::backup_state::{RECOVERED, STORED, WRITES, set};
use crate::meta::record::{Record, decode_log, encode_batch};
use crate::meta::{Controller, Image, Refusal, Reply};
use crate::remote::format::{confirmed, damaged, read_bytes, read_text, seal, unseal, write_bytes};
use crate::remote::{PutMode, Store, StoreErrorKind, StoreResult};
use crate::types::{Millis, Offset, Uuid};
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

fn image_of(records: &[Record]) -> Image {
    let mut image = Image::default();
    records.iter().for_each(|record| image.replay(record));
    image
}

/// What this controller has written.
#[derive(Default)]
struct Written {
    /// The condition of the next write. `None` if the object must be read first.
    mode: Option<PutMode>,
    records: Vec<Record>,
    /// The metadata offset and the settings from which the records were made.
    source: Option<(Offset, Arc<BrokerSettings>)>,
}

pub(super) async fn upload(io: Io) {
    let mut written = Written::default();
    loop {
        let (is_controller, began_at, waiting) = io
            .with(|cx, parts| {
                let synced_at = &mut parts.progress.metadata_synced_at;
                *synced_at = cx.status.is_controller.then(|| synced_at.unwrap_or(cx.now));
                (cx.status.is_controller, cx.now, parts.progress.metadata_waiter.take())
            })
            .await;
        let mut last = std::mem::take(&mut written);
        // The object may have vanished since it was written.
        last.mode.take_if(|_| waiting.is_some());
        let result = match is_controller {
            true => upload_changes(&io, last).await.map(|current| written = current),
            false => Err(Refusal::new(ErrorCode::NotController, "The controller is not available.")),
        };
        if let Err(refusal) = &result {
            io.warn("cannot back up the metadata", NAME.to_owned(), refusal.clone()).await;
        }
        let is_waiting = result.as_ref().is_err_and(|refusal| refusal.code == ErrorCode::NotController);
        io.with(move |cx, parts| {
            let progress = &mut *parts.progress;
            progress.is_metadata_stored = result.is_ok();
            progress.metadata_error =
                result.as_ref().err().map(|refusal| format!("cannot back up the metadata: {}", refusal.message));
            progress.metadata_synced_at =
                progress.metadata_synced_at.map(|at| if result.is_ok() { began_at } else { at });
            if let Some(operation) = waiting {
                cx.complete(operation, result);
            }
        })
        .await;
        let longest = if is_waiting { FIRST_INTERVAL_MS } else { INTERVAL_MS_MAX };
        let max_age_ms = io.settings().await.backup_max_age_ms;
        io.sleep_until((max_age_ms / 4).clamp(INTERVAL_MS_MIN, longest), |progress| &mut progress.metadata_due).await;
    }
}

/// Waits until the bucket has the current metadata.
pub(super) async fn flush(io: &Io) -> Result<(), Refusal> {
    io.call(|_, parts, resolver| {
        parts.progress.metadata_waiter = Some(resolver.callback());
        parts.progress.metadata_due.wake();
    })
    .await
}

async fn upload_changes(io: &Io, mut last: Written) -> Result<Written, Refusal> {
    if !io.with(|cx, _| cx.image.takes_backup_reports(cx.node) || cx.image.backup_field(STORED).is_some()).await {
        io.decide(Controller::decide_backup_write).await?;
    }
    let id = io.with(|cx, parts| cx.image.backup_id().filter(|_| parts.remote.is_store_known())).await;
    // The health check logs why.
    let id = id.ok_or_else(|| {
        Refusal::new(ErrorCode::NotController, "the controller's store is not this cluster's, or is down")
    })?;
    if io.with(|cx, _| cx.image.backup_field(STORED).is_none()).await {
        last = Written::default();
    }
    let mode = match last.mode.take() {
        Some(mode) => mode,
        None => {
            let (mode, is_intact) = take_over(io, id).await?;
            if !is_intact {
                last = Written::default();
            }
            mode
        }
    };
    let known = last.source;
    let (source, records, cluster_id, now) = io
        .with(move |cx, parts| {
            let end = parts.metadata.metadata_end();
            let is_same = known.is_some_and(|(at, settings)| at == end && Arc::ptr_eq(&settings, cx.settings));
            let records = (!is_same).then(|| cx.image.backup_records(cx.settings));
            (Some((end, cx.settings.clone())), records, cx.state.cluster_id.clone(), cx.state.clocks().1)
        })
        .await;
    let mut records = match records {
        Some(records) if records != last.records => records,
        _ => return Ok(Written { mode: Some(mode), records: last.records, source }),
    };
    // A node whose log has this number has all that the backup has.
    io.decide(Controller::decide_backup_write).await?;
    let (writes, is_first) =
        io.with(|cx, _| (cx.image.backup_writes().unwrap_or(0), cx.image.backup_field(STORED).is_none())).await;
    let write = io.job(Pool::Metadata, "write the metadata backup", move |store| async move {
        records.push(set(WRITES, Some(writes.to_string())));
        let bytes = seal(MAGIC, |w| {
            write_bytes(w, cluster_id.as_bytes());
            w.i64(now);
            write_bytes(w, &encode_batch(now, &records));
        });
        records.pop();
        let version = store.put(&key_of(id, NAME), bytes.clone(), mode).await?;
        store.put(&key_of(id, SPARE_NAME), bytes.clone(), PutMode::Overwrite).await?;
        store.put(&key_of(id, &format!("versions/{writes:020}")), bytes, PutMode::Overwrite).await?;
        if let Some(oldest) = versions(&store, id).await?.get(VERSIONS_MAX..).filter(|keys| !keys.is_empty()) {
            // The next upload tries again.
            let _ = store.delete(oldest).await;
        }
        StoreResult::Ok(Written { mode: Some(PutMode::Update(version)), records, source })
    });
    let written = write.await.map_err(refusal_of)?;
    io.commit(Vec::from_iter(is_first.then(|| set(STORED, Some(String::new()))))).await?;
    Ok(written)
}

/// Reads the backup, and merges it into metadata that is older. Returns the condition of the next write, and whether
/// the object is intact.
async fn take_over(io: &Io, id: Uuid) -> Result<(PutMode, bool), Refusal> {
    let found = io.job(Pool::Metadata, "read the metadata backup", move |store| async move {
        let key = key_of(id, NAME);
        let (mode, stored) = match store.get(&key).await {
            Ok((bytes, version)) => (PutMode::Update(version), decode(&key, &bytes).ok()),
            Err(error) if error.kind == StoreErrorKind::NotFound => (PutMode::Create, None),
            Err(error) => return Err(error),
        };
        if stored.is_some() {
            return Ok((mode, true, stored));
        }
        match read_newest(&store, id).await {
            Err(error) if !error.is_lost_object() => Err(error),
            older => Ok((mode, false, older.ok())),
        }
    });
    let (mode, is_intact, stored) = found.await.map_err(refusal_of)?;
    let (own, survived) = io
        .with(|cx, _| {
            (
                cx.image.backup_writes().unwrap_or(0),
                cx.image.backup_field(RECOVERED).and_then(|writes| writes.parse::<i64>().ok()),
            )
        })
        .await;
    io.decide(Controller::decide_backup_write).await?;
    let writes = stored.as_ref().and_then(|stored| stored.image.backup_writes());
    if survived.is_none() && writes.is_some_and(|writes| writes - own > RECOVERY_LEAD) {
        let message = "a recovered quorum has taken over this cluster's backup (hint: stop this node, and run `kq cluster recover`)";
        return Err(Refusal::new(ErrorCode::InvalidUpdateVersion, message));
    }
    let newer = stored.filter(|_| writes.map_or(survived.is_some(), |writes| writes > survived.unwrap_or(own)));
    if let Some(newer) = &newer {
        super::restore::add_security(io, newer).await?;
        let message = "the bucket has newer metadata than the cluster, which takes its settings; `kq restore --list` shows the \
                       topics that only the bucket has";
        io.with(|cx, _| cx.log(Level::Warn, message.to_owned())).await;
        report_lost_partitions(io, TopicBackup::all(&newer.image).collect()).await;
    }
    if newer.is_some() || survived.is_some() {
        io.decide(move |controller| {
            Ok((controller.merge_backup(newer.as_ref().map(|newer| &newer.image)), Reply::Done))
        })
        .await?;
    }
    Ok((mode, is_intact))
}

/// They are not created again, because their empty leaders would truncate the replicas that survive.
async fn report_lost_partitions(io: &Io, stored: Vec<TopicBackup>) {
    io.with(move |cx, _| {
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
    })
    .await;
}

fn key_of(id: Uuid, name: &str) -> String {
    format!("{}{name}", backup_prefix(id))
}

/// The keys of the metadata's versions, newest first.
async fn versions(store: &Store, id: Uuid) -> StoreResult<Vec<String>> {
    let mut keys = store.list(&key_of(id, "versions/")).await?;
    keys.sort_unstable_by(|a, b| b.cmp(a));
    Ok(keys)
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
    let records = decode_log(batch).map_err(|error| damaged(key, &error.to_string()))?;
    Ok(Backup { cluster_id, is_own: false, written_at, heartbeat_expires_at: 0, image: image_of(&records) })
}

/// Reads a backup. This cluster's own comes from its image, so a topic can be restored right after its deletion.
pub(super) async fn load(io: Io, id: Uuid) -> Result<Backup, Refusal> {
    let own = io.with(move |cx, _| {
        (cx.image.backup_id() == Some(id)).then(|| Backup {
            cluster_id: cx.state.cluster_id.clone(),
            is_own: true,
            written_at: cx.state.clocks().1,
            heartbeat_expires_at: 0,
            image: image_of(&cx.image.backup_records(cx.settings)),
        })
    });
    if let Some(own) = own.await {
        return Ok(own);
    }
    let read = io.job(Pool::Metadata, "read a metadata backup", move |store| async move {
        let backup = read_newest(&store, id).await?;
        StoreResult::Ok(Backup { heartbeat_expires_at: heartbeat::expiry(&store, id).await?, ..backup })
    });
    read.await.map_err(|error| match error.kind {
        StoreErrorKind::NotFound => {
            Refusal::new(ErrorCode::ResourceNotFound, format!("The bucket has no metadata of backup {}.", id.to_text()))
        }
        _ => refusal_of(error),
    })
}

/// Reads every backup in the bucket, or only one.
pub(crate) async fn list(io: Io, only: Option<Uuid>) -> Result<Vec<(Uuid, Result<Backup, Refusal>)>, Refusal> {
    let names =
        io.job(Pool::Metadata, "list the backups", |store| async move { store.list_directories(BACKUPS_PREFIX).await });
    let names = names.await.map_err(refusal_of)?;
    let own = io.with(|cx, _| cx.image.backup_id()).await;
    let mut ids: Vec<Uuid> = names.iter().filter_map(|name| Uuid::from_text(name)).chain(own).collect();
    ids.sort_unstable();
    ids.dedup();
    ids.retain(|id| only.is_none_or(|only| only == *id));
    let loads: Vec<_> = ids.iter().map(|id| load(io.clone(), *id)).collect();
    let backups = join_all(loads, REQUESTS_MAX).await;
    // A directory without metadata is a backup that has been removed, or is about to be written.
    let mut all: Vec<_> = ids.into_iter().zip(backups).collect();
    all.retain(|(_, backup)| !backup.as_ref().is_err_and(|refusal| refusal.code == ErrorCode::ResourceNotFound));
    Ok(all)
}
