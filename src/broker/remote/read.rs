//! Reads and lookups by time in a tiered partition that this broker leads, whether the records are local or remote.

use super::status::Operation;
use super::{HAS_STORE, RemoteLogManager};
use crate::broker::committed_read::read_with_aborts;
use crate::broker::context::Cx;
use crate::broker::continuation::remote_call;
use crate::broker::purgatory::{Callback, Waiting, WakeReason, map};
use crate::broker::replica_manager::Replicas;
use kq_base::event::{QueryResult, Read, StorageError, StorageQuery};
use kq_base::types::{ErrorCode, LogId, Millis, Offset};
use kq_remote::{Cache, Manifest, RemoteLog, RemoteRead, Store, StoreErrorKind, StoreResult};
use kq_replica::Leader;
use kq_step::Pool;
use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};

/// Why a read has no records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadFailure {
    /// The quota is used up or the store is slow. The read can be repeated at this time.
    RetryAt(Millis),
    /// The error for the client, which is retriable.
    Failed(ErrorCode),
}

pub(crate) type ReadResult = Result<RemoteRead, ReadFailure>;

impl ReadFailure {
    pub(crate) fn storage_error(self) -> StorageError {
        let code = match self {
            ReadFailure::RetryAt(_) => ErrorCode::RequestTimedOut,
            ReadFailure::Failed(code) => code,
        };
        StorageError { code, ..StorageError::new("cannot read from the remote store") }
    }
}

impl RemoteLogManager {
    /// Reads batches with their aborted transactions. A remote read ends within `remote.fetch.max.wait.ms`.
    pub(crate) fn read(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &Replicas,
        read: Read,
        operation: Callback<ReadResult>,
    ) {
        let leader = match replicas.leader_at(read.log, -1) {
            Ok(leader) if read.offset >= leader.start() => return read_local(cx, leader, read, operation),
            Ok(leader) => leader,
            Err(code) => return cx.complete(operation, Err(ReadFailure::Failed(code))),
        };
        let manifest = match self.manifest(replicas, read.log) {
            Ok(manifest) => manifest,
            Err(failure) => return cx.complete(operation, Err(failure)),
        };
        let settings = self.settings.as_ref().expect(HAS_STORE);
        let free_at = self.fetch_quota.free_at(cx.now);
        // The caller finds the new log start offset when it tries again.
        if free_at > cx.now || read.offset < manifest.start {
            return cx.complete(operation, Err(ReadFailure::RetryAt(free_at)));
        }
        let Read { log, offset, upto, max_bytes, at_least_one, .. } = read;
        let cache = self.limited_cache();
        let read_ahead_bytes = settings.store.read_ahead_bytes;
        let max_bytes = max_bytes.min(u32::try_from(settings.fetch_bytes_per_second).unwrap_or(u32::MAX));
        let upto = upto.min(leader.start());
        let deadline = cx.now.saturating_add(settings.fetch_max_wait_ms);
        let work = move |store: Store| async move {
            let remote = RemoteLog::new(store, manifest, cache).with_read_ahead(read_ahead_bytes);
            let found = remote.read(offset, upto, max_bytes, at_least_one).await?;
            StoreResult::Ok((found.batches.len() as u64, found))
        };
        self.run_read(cx, log, deadline, work, operation);
    }

    /// Finds the first record at or after `timestamp` and below `upto`: in the bucket, and then on disk. `timeout_ms`
    /// is the client's, or 0. The result is a [`QueryResult::Found`].
    pub(crate) fn find_time(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &Replicas,
        (log, timestamp, upto): (LogId, Millis, Offset),
        timeout_ms: Millis,
        operation: Callback<QueryResult>,
    ) {
        let failed = |failure: ReadFailure| QueryResult::Found(Err(failure.storage_error()));
        let (log_start, local_start) = match replicas.leader_at(log, -1) {
            Ok(leader) => (leader.log_start(), leader.start()),
            Err(code) => return cx.complete(operation, failed(ReadFailure::Failed(code))),
        };
        let search_local = move |cx: &mut Cx<'_, '_>, operation: Callback<QueryResult>| {
            let operation = remote_call(move |manager, cx, replicas, found: QueryResult| {
                // Records may have left the disk after the bucket was searched up to them.
                match replicas.table().leader_at(log, -1).is_ok_and(|leader| leader.start() > local_start) {
                    true => manager.find_time(cx, replicas.table(), (log, timestamp, upto), timeout_ms, operation),
                    false => cx.complete(operation, found),
                }
            });
            cx.query_storage_then(StorageQuery::FindTime { log, timestamp, upto }, operation);
        };
        let is_known = local_start == 0 || replicas.hosted(log).is_some_and(|hosted| hosted.remote.manifest.is_some());
        if is_known && log_start == local_start {
            return search_local(cx, operation);
        }
        let manifest = match self.manifest(replicas, log) {
            Ok(manifest) if manifest.max_timestamp() < timestamp => return search_local(cx, operation),
            Ok(manifest) => manifest,
            Err(failure) => return cx.complete(operation, failed(failure)),
        };
        let limit_ms = self.settings().expect(HAS_STORE).list_offsets_timeout_ms;
        let deadline = cx.now.saturating_add(if timeout_ms > 0 { timeout_ms } else { limit_ms });
        let cache = self.limited_cache();
        let work = move |store: Store| async move {
            let found = RemoteLog::new(store, manifest, cache).find_time(timestamp, upto.min(local_start)).await?;
            StoreResult::Ok((0, found))
        };
        let then = remote_call(move |_, cx, _, found: Result<Option<(Offset, Millis)>, ReadFailure>| match found {
            Ok(None) => search_local(cx, operation),
            Ok(found) => cx.complete(operation, QueryResult::Found(Ok(found))),
            Err(failure) => cx.complete(operation, failed(failure)),
        });
        self.run_read(cx, log, deadline, work, then);
    }

    pub(crate) fn limit_cache(&mut self, bytes_max: usize) {
        self.cache = self.cache.limited_to(bytes_max as u64);
    }

    pub(crate) fn clear_cache(&self) {
        self.cache.clear();
    }

    pub(super) fn limited_cache(&self) -> Cache {
        self.cache.limited_to(self.settings().expect(HAS_STORE).index_cache_bytes)
    }

    /// The manifest for one more read.
    fn manifest(&self, replicas: &Replicas, log: LogId) -> Result<Arc<Manifest>, ReadFailure> {
        let unavailable = ReadFailure::Failed(ErrorCode::KafkaStorageError);
        let settings = self.settings().ok_or(unavailable)?;
        match replicas.hosted(log).and_then(|hosted| hosted.remote.manifest.clone()) {
            Some(_) if self.pending_reads >= settings.readers.saturating_add(settings.pending_reads_max) => {
                Err(unavailable)
            }
            Some(manifest) => Ok(manifest),
            None if self.error().is_some() => Err(unavailable),
            // The claim is on its way. Clients retry this error as they do while a log is being opened.
            None => Err(ReadFailure::Failed(ErrorCode::NotLeaderOrFollower)),
        }
    }

    /// Runs `work`, which also returns the number of bytes that it has read. After the deadline it still fills the
    /// caches for the client's next attempt.
    fn run_read<T: Send + 'static, F: Future<Output = StoreResult<(u64, T)>> + 'static>(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        deadline: Millis,
        work: impl FnOnce(Store) -> F + Send + 'static,
        operation: Callback<Result<T, ReadFailure>>,
    ) {
        let slot: Arc<Mutex<Option<Result<T, ReadFailure>>>> = Arc::default();
        let filled = Arc::clone(&slot);
        let operation = map(operation, move |_: WakeReason| {
            let result = filled.lock().unwrap_or_else(PoisonError::into_inner).take();
            result.unwrap_or(Err(ReadFailure::RetryAt(deadline)))
        });
        let token = cx.purgatory.put(Waiting::Fetch { operation }, Some(deadline));
        let done = remote_call(move |manager, cx, replicas, result: StoreResult<(u64, T)>| {
            let bytes = result.as_ref().map_or(0, |(bytes, _)| *bytes);
            let rate = manager.settings().expect(HAS_STORE).fetch_bytes_per_second;
            manager.pending_reads -= 1;
            manager.fetch_quota.charge(cx.now, rate, bytes);
            manager.counters.count(Operation::Fetch, 1, bytes, result.is_err());
            if let (Err(error), Some(hosted)) = (&result, replicas.table().hosted(log)) {
                // Retention may have deleted a missing object since the read began.
                manager.health.report_read(cx, &hosted.name, error, error.kind == StoreErrorKind::Damaged);
                if error.kind == StoreErrorKind::NotFound {
                    manager.audit_soon(cx.now, log);
                }
            }
            let result = result.map(|(_, found)| found).map_err(|_| ReadFailure::Failed(ErrorCode::KafkaStorageError));
            *slot.lock().unwrap_or_else(PoisonError::into_inner) = Some(result);
            cx.complete_fetch(token, WakeReason::Grown);
        });
        self.pending_reads += 1;
        cx.run_remote(Pool::Read, "read", work, done);
    }
}

fn read_local(cx: &mut Cx<'_, '_>, leader: &Leader, read: Read, operation: Callback<ReadResult>) {
    let operation = remote_call(move |manager, cx, replicas, result: ReadResult| {
        // Storage skips what local retention has deleted meanwhile.
        if replicas.table().leader_at(read.log, -1).is_ok_and(|leader| read.offset < leader.start()) {
            return manager.read(cx, replicas.table(), read, operation);
        }
        cx.complete(operation, result);
    });
    read_with_aborts(cx, leader, read, operation);
}
