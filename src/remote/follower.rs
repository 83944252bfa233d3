//! What a follower of a tiered partition reads from the bucket. It never writes there.

use super::cache::Cache;
use super::claim::load_manifest;
use super::manifest::{Manifest, epoch_at};
use super::read::RemoteLog;
use super::retention::local_breach;
use super::store::{Store, StoreError, StoreErrorKind, StoreResult};
use kq_base::types::{Epoch, Millis, Offset, Partition, TopicId};
use kq_config::remote::TopicRemoteSettings;
use kq_log::removal::{Retention, Trim};
use kq_log::{LocalLog, LogSeed};
use std::sync::Arc;

/// A follower's state at the start of a task.
#[derive(Clone, Debug)]
pub struct FollowerTask {
    pub topic_id: TopicId,
    pub partition: Partition,
    pub cluster_id: String,
    pub remote: TopicRemoteSettings,
    pub now: Millis,
    pub leader_epoch: Epoch,
    pub high_watermark: Offset,
    pub epochs: Vec<(Epoch, Offset)>,
}

impl FollowerTask {
    /// The records that local retention may delete, because the bucket has the same ones.
    pub async fn local_trim(&self, store: &Store, local: &mut dyn LocalLog) -> StoreResult<Option<Trim>> {
        let retention = Retention { ms: self.remote.local_retention_ms, bytes: self.remote.local_retention_bytes };
        let start = local.start();
        if local_breach(retention, local, self.now, (start, self.high_watermark), true)? == start {
            return Ok(None);
        }
        // The leader may not have claimed the partition yet, or another cluster may own it.
        let Some(manifest) = self.load(store).await? else { return Ok(None) };
        let end = local_breach(retention, local, self.now, (start, self.high_watermark.min(manifest.end)), true)?;
        let is_same_history = epoch_at(&self.epochs, end - 1) == epoch_at(&manifest.epochs, end - 1);
        Ok(is_same_history.then(|| Trim::of_upload(end, manifest.end)))
    }

    /// The state with which to start again at the first segment boundary that the leader has on disk, or at the
    /// manifest's end if `skips_uploaded` is set (KIP-1023).
    pub async fn seed(
        &self,
        store: Store,
        cache: Cache,
        leader_local_start: Offset,
        skips_uploaded: bool,
    ) -> StoreResult<LogSeed> {
        let missing = || {
            let message = format!("the remote store lacks the records before the leader's offset {leader_local_start}");
            StoreError::new(StoreErrorKind::Local, message)
        };
        // The segments of a later leader may be ahead of the leader that this follower knows.
        let covers = |found: &Manifest| found.end >= leader_local_start && found.leader_epoch <= self.leader_epoch;
        let manifest = self.load(&store).await?.filter(covers).ok_or_else(missing)?;
        let offset = if skips_uploaded { manifest.end } else { leader_local_start };
        let log = RemoteLog::new(store, Arc::new(manifest), cache);
        let segment = log.segment_at(offset - 1).await?.ok_or_else(missing)?;
        log.seed_after(&segment).await
    }

    /// The manifest, if this cluster's leaders rely on it for records.
    async fn load(&self, store: &Store) -> StoreResult<Option<Manifest>> {
        let manifest = load_manifest(store, self.topic_id, self.partition).await?.map(|(manifest, _)| manifest);
        Ok(manifest.filter(|m| m.is_owned_by(&self.cluster_id) && m.is_tiered && !m.is_deleted && m.diverged_at == 0))
    }
}
