//! Reads batches from the bucket for the repair of a local replica, leader or follower.

use super::RemoteLogManager;
use crate::broker::repair::ReplicaResult;
use crate::broker::{Callback, Cx};
use kq_base::event::LogName;
use kq_base::types::{ErrorCode, Offset};
use kq_remote::{Manifest, RemoteLog, Store, StoreError, load_manifest};
use kq_step::Pool;
use std::ops::Range;
use std::sync::Arc;

impl RemoteLogManager {
    /// Answers as a replica would. The node must have a store.
    pub(crate) fn read_for_repair(
        &self,
        cx: &mut Cx<'_, '_>,
        name: &LogName,
        offsets: Range<Offset>,
        bytes_max: u32,
        operation: Callback<ReplicaResult>,
    ) {
        if self.is_paused {
            return cx.complete(operation, Err(ErrorCode::KafkaStorageError));
        }
        let topic_id = name.topic_id;
        let partition = name.partition;
        let cache = self.limited_cache();
        let owner = cx.image.manifest_owner(&cx.state.cluster_id);
        let work = move |store: Store| async move {
            let is_usable = |found: &Manifest| {
                let is_same_log = found.is_owned_by(&owner) && !found.is_deleted && found.diverged_at == 0;
                is_same_log && (found.start..found.end).contains(&offsets.start)
            };
            let found = load_manifest(&store, topic_id, partition).await.map_err(error_code)?;
            let manifest = found.map(|(manifest, _)| manifest).filter(is_usable).ok_or(ErrorCode::OffsetOutOfRange)?;
            let upto = offsets.end.min(manifest.end);
            let remote = RemoteLog::new(store, Arc::new(manifest), cache);
            let read = remote.read(offsets.start, upto, bytes_max, true).await.map_err(error_code)?;
            ReplicaResult::Ok(read.batches)
        };
        cx.run_remote(Pool::Read, "repair", work, operation);
    }
}

fn error_code(error: StoreError) -> ErrorCode {
    if error.is_lost_object() { ErrorCode::CorruptMessage } else { ErrorCode::KafkaStorageError }
}
