//! Truncates a leader's records in the bucket, before a reversed mirror truncates its local log.
//!
//! The truncation takes the place of the leader's task. So it follows the running task of its term, and a claim that
//! fences those of earlier terms. Every term repeats it, which completes what a crash or an election has interrupted.

use super::leader::publish;
use super::status::Operation;
use super::{IS_HOSTED, IS_TRACKED, RemoteLogManager, Role};
use crate::broker::context::Cx;
use crate::broker::continuation::remote_call;
use crate::broker::replica_manager::{ReplicaManager, Replicas};
use kq_base::types::{LogId, Offset};
use kq_log::LogSeed;
use kq_remote::{Claim, Store, StoreResult, TruncationTask};
use kq_step::Pool;
use std::sync::Arc;

/// How far a term has come in truncating the bucket to an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Truncation {
    Wanted(Offset),
    Done(Offset),
}

impl RemoteLogManager {
    /// Removes the records at and above `to` from the bucket. Returns whether that is done, and the partition is led
    /// here. The caller polls, also after it has truncated the local log.
    pub(crate) fn truncate(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, log: LogId, to: Offset) -> bool {
        let Some(hosted) = replicas.hosted(log).filter(|hosted| hosted.leader().is_ok()) else { return false };
        // The next claim finds that the log does not continue its backup, which stays until the log replaces it.
        let is_replacing = cx.image.mirrored_row_of(hosted.name.topic_id).is_some_and(|row| row.is_replacing);
        if !hosted.remote.settings.is_tiered && (is_replacing || !self.health.is_reachable()) {
            return true;
        }
        // A broker without a store cannot truncate a tiered partition.
        let (Some(role), Some(_)) = (Role::of(hosted), &self.settings) else {
            return !hosted.remote.settings.is_tiered;
        };
        let Some(tracked) = self.partitions.get_mut(&log).filter(|tracked| tracked.role == role) else { return false };
        if tracked.leader.truncation == Some(Truncation::Done(to)) {
            return true;
        }
        tracked.leader.truncation = Some(Truncation::Wanted(to));
        self.expedite(cx.now, log);
        false
    }

    /// The task of a leader that has a claim, while its topic is being truncated.
    pub(super) fn run_truncation(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, log: LogId) {
        let hosted = replicas.hosted(log).expect(IS_HOSTED);
        let tracked = self.partitions.get_mut(&log).expect(IS_TRACKED);
        let Some(Truncation::Wanted(to)) = tracked.leader.truncation else {
            return self.end_task(cx, replicas, log, Ok(false));
        };
        let term = tracked.term;
        let claim = tracked.leader.claim.take().expect("a leader's task follows a claim");
        let leader = hosted.leader().expect("a leader that serves does so until its term ends");
        let open = leader.producers().iter().filter_map(|producer| Some((producer.id, producer.txn_first_offset?)));
        let task = TruncationTask {
            to,
            is_tiered: hosted.remote.settings.is_tiered,
            now: cx.state.clocks().0,
            producer_expiration_ms: cx.settings.producer_id_expiration_ms,
            local: leader.start()..leader.end(),
            local_epochs: leader.epochs().entries().to_vec(),
            open: open.collect(),
        };
        let pool = if claim.manifest.end > to { Pool::Copy } else { Pool::Metadata };
        let work = move |store: Store| async move { task.run(&store, claim).await };
        let operation = remote_call(move |manager, cx, replicas, result| {
            manager.on_truncated(cx, replicas, (log, term), to, result);
        });
        cx.run_remote(pool, "truncation", work, operation);
    }

    fn on_truncated(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        (log, term): (LogId, u64),
        to: Offset,
        result: StoreResult<(Claim, Option<LogSeed>)>,
    ) {
        self.counters.count(Operation::Metadata, 1, 0, result.is_err());
        // The role may have changed while the job ran. The next term has its own tasks.
        let Some(tracked) = self.current(replicas.table(), log, term) else { return };
        match result {
            Ok((_, Some(seed))) => self.restart_leader(cx, replicas, log, seed),
            Ok((claim, None)) => {
                let manifest = Arc::clone(&claim.manifest);
                tracked.leader.accept(claim);
                tracked.leader.truncation = Some(Truncation::Done(to));
                publish(cx, replicas.table_mut(), log, manifest);
                self.end_task(cx, replicas.table(), log, Ok(false));
            }
            Err(error) => self.end_task(cx, replicas.table(), log, Err(error)),
        }
    }

    /// Ends a task by restarting the log of a leader that is held or being truncated.
    pub(super) fn restart_leader(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        log: LogId,
        seed: LogSeed,
    ) {
        let hosted = replicas.table().hosted(log).expect(IS_HOSTED);
        if hosted.leader().is_ok() {
            // The topic's state may have changed while the job ran.
            if !hosted.is_truncating() {
                return self.end_task(cx, replicas.table(), log, Ok(true));
            }
            replicas.suspend_leader(cx, log);
        }
        replicas.restart_with(cx, log, seed);
    }
}
