//! The results of the manager's calls to the share coordinator, to storage and to worker threads.

use super::cached::CachedPartition;
use super::fetch::PendingRead;
use super::waits::PendingScan;
use super::{CacheId, RequestId, SharePartitionManager};
use crate::broker::replica_manager::ReplicaManager;
use crate::broker::{Callback, Cx, map};
use kq_base::event::{Level, QueryResult};
use kq_base::monitoring::log_message::LogMessage;
use kq_base::record::job::RecordJobResult;
use kq_base::types::{ErrorCode, Offset};
use kq_share::partition::{DeadLetterRange, Drops, WriteId};
use kq_share::{ShareError, ShareState, StateResult};

/// The result of a call that the manager has made.
#[derive(Debug)]
pub(crate) enum CallResult {
    Reconciled(CacheId, StateResult),
    Loaded(CacheId, StateResult),
    /// The lookup for a `by_duration` reset. `end` is the start offset if no record is recent enough.
    Reset {
        id: CacheId,
        stored: ShareState,
        end: Offset,
        found: QueryResult,
    },
    Written(CacheId, WriteId, StateResult),
    DeadLetters(CacheId, DeadLetterRange, Result<(), ShareError>),
    /// `None`: the remote store is slow, or its quota is used up.
    Read(PendingRead, Option<QueryResult>),
    /// A step of reading ahead. `None` is as for `Read`.
    Scanned(CacheId, PendingScan, Option<QueryResult>),
    Hashed(CacheId, PendingScan, RecordJobResult),
    /// The response for the part of a fetch with this index.
    Selected(RequestId, usize, RecordJobResult),
    /// A fetch's deadline has passed, or the broker is shutting down.
    Timeout(RequestId),
}

/// Passes a [`CallResult`] to [`SharePartitionManager::on_result`].
pub(crate) struct SharePartitionCall;

impl SharePartitionManager {
    pub(crate) fn on_result(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, result: CallResult) {
        match result {
            CallResult::Reconciled(id, result) => {
                if let Some(cached) = self.unless_fenced(cx, id, &result) {
                    cached.complete_reconciliation(cx.now, result.is_ok());
                }
            }
            CallResult::Loaded(id, result) => {
                if let Some(cached) = self.unless_fenced(cx, id, &result) {
                    cached.complete_load(cx.now, result.ok());
                }
            }
            CallResult::Reset { id, stored, end, found } => match (found, self.change(id)) {
                (QueryResult::Found(Ok(found)), Some(cached)) => {
                    let settings = cx.state.share_group_settings(&cached.key.group);
                    cached.initialize(&stored, found.map_or(end, |(offset, _)| offset), &settings);
                }
                _ => self.evict(cx, id, &ErrorCode::KafkaStorageError.into()),
            },
            CallResult::Written(id, write, result) => {
                if let Some(cached) = self.unless_fenced(cx, id, &result) {
                    let partition = (cached.key.topic_id, cached.key.partition);
                    let waiting = cached.complete_write(cx.now, write, result.is_ok());
                    self.complete_acknowledgements(partition, waiting, result.as_ref().err());
                }
            }
            CallResult::DeadLetters(id, range, result) => {
                if let Some(partition) = self.change(id).and_then(|cached| cached.partition_mut()) {
                    partition.complete_dead_letters(cx.now, range, result.is_ok());
                }
                // The writer skips a range if the group's dead-letter topic has been unset meanwhile.
                if let Some(cached) = self.cache.get(&id).filter(|_| result.is_ok())
                    && cx.state.share_group_settings(&cached.key.group).dead_letter_topic.is_none()
                {
                    let count = range.last_offset.abs_diff(range.first_offset) + 1;
                    let (rejected, exhausted) = if range.rejected { (count, 0) } else { (0, count) };
                    self.drops.add(cx, &cached.key, Drops { rejected, exhausted, ..Drops::default() });
                }
            }
            CallResult::Read(read, result) => self.on_read(cx, &read, result),
            CallResult::Scanned(id, scan, result) => {
                if let Some(cached) = self.change(id) {
                    cached.on_scanned(cx, scan, result);
                }
            }
            CallResult::Hashed(id, scan, RecordJobResult::Keys(keys)) => {
                if let Some(cached) = self.change(id) {
                    cached.finish_scan(cx.now, scan, keys);
                }
            }
            CallResult::Selected(request, index, RecordJobResult::Selected(selection)) => {
                self.on_selected(request, index, selection)
            }
            CallResult::Hashed(.., other) | CallResult::Selected(.., other) => {
                unreachable!("{other:?} answers another job")
            }
            CallResult::Timeout(request) => self.expire_fetch(cx, request),
        }
        self.run(cx, replicas);
    }

    /// The share-partition that a coordinator's result is for. It is evicted instead if a retry cannot succeed.
    fn unless_fenced(
        &mut self,
        cx: &mut Cx<'_, '_>,
        id: CacheId,
        result: &StateResult,
    ) -> Option<&mut CachedPartition> {
        let error = match result {
            Err(error) if error.code != ErrorCode::CoordinatorNotAvailable => error,
            _ => return self.change(id),
        };
        let cached = self.cache.get(&id)?;
        if cached.partition().is_some() {
            let message = LogMessage::new("share-partition unloaded")
                .field("group", &cached.key.group)
                .field("topic_id", cached.key.topic_id.to_text())
                .field("partition", cached.key.partition)
                .field("error", error.code.name());
            cx.log(Level::Info, message.finish());
        }
        // Share consumers treat most other codes as fatal.
        let code = match error.code {
            ErrorCode::FencedLeaderEpoch | ErrorCode::FencedStateEpoch => ErrorCode::NotLeaderOrFollower,
            // The coordinator calls a request invalid if the group has not initialized the partition yet.
            ErrorCode::UnknownTopicOrPartition | ErrorCode::InvalidRequest => ErrorCode::UnknownTopicOrPartition,
            _ => ErrorCode::UnknownServerError,
        };
        let message =
            error.message.clone().unwrap_or_else(|| format!("The share coordinator answered {}.", error.code));
        self.evict(cx, id, &ShareError::new(code, message));
        None
    }
}

/// An operation that returns to the manager.
pub(super) fn callback<T>(convert: impl FnOnce(T) -> CallResult + Send + 'static) -> Callback<T> {
    let call: Callback<CallResult> = Box::new(SharePartitionCall);
    map(call, convert)
}
