//! The tasks of a tiered partition's follower: local retention, and a new start if the leader no longer has its fetch
//! offset on disk.

use super::status::Operation;
use super::{IS_HOSTED, IS_TRACKED, RemoteLogManager, closed_log};
use crate::broker::context::Cx;
use crate::broker::continuation::remote_call;
use crate::broker::replica_manager::{HostedReplica, ReplicaManager, Replicas, State, tiered};
use kq_base::types::{LogId, Offset};
use kq_config::RemoteSettings;
use kq_log::LogSeed;
use kq_log::removal::Trim;
use kq_remote::{FollowerTask, Store, StoreResult};
use kq_replica::Follower;
use kq_step::{Pool, Snapshot};

impl RemoteLogManager {
    /// The leader has answered OFFSET_MOVED_TO_TIERED_STORAGE, with its local log start offset.
    pub(crate) fn on_offset_moved(&mut self, cx: &Cx<'_, '_>, log: LogId, leader_local_start: Offset) {
        if let Some(tracked) = self.partitions.get_mut(&log).filter(|tracked| !tracked.role.is_leader) {
            tracked.leader_local_start = leader_local_start;
            self.expedite(cx.now, log);
        }
    }

    pub(super) fn begin_follower_task(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &Replicas,
        log: LogId,
        settings: &RemoteSettings,
    ) {
        let hosted = replicas.hosted(log).expect(IS_HOSTED);
        let tracked = self.partitions.get(&log).expect(IS_TRACKED);
        let follower = follower_of(hosted);
        let term = tracked.term;
        let leader_start = tracked.leader_local_start;
        let is_empty = follower.start() == follower.end();
        let task = FollowerTask {
            topic_id: hosted.name.topic_id,
            partition: hosted.name.partition,
            cluster_id: cx.image.manifest_owner(&cx.state.cluster_id),
            remote: hosted.remote.settings,
            now: cx.state.clocks().0,
            leader_epoch: follower.epoch,
            high_watermark: follower.high_watermark(),
            epochs: follower.epochs().entries().to_vec(),
        };
        if follower.end() < leader_start {
            let cache = self.limited_cache();
            let skips_uploaded = is_empty && settings.starts_at_last_tiered_offset;
            let work = move |store: Store| async move { task.seed(store, cache, leader_start, skips_uploaded).await };
            let operation =
                remote_call(move |manager, cx, replicas, seed| manager.on_seed(cx, replicas, (log, term), seed));
            return cx.run_remote(Pool::Metadata, "follower start", work, operation);
        }
        if is_empty {
            return self.end_task(cx, replicas, log, Ok(false));
        }
        let work = move |store: Store, local: Snapshot| async move {
            let Some(mut local) = local else { return Err(closed_log()) };
            task.local_trim(&store, &mut *local).await
        };
        let operation = remote_call(move |manager, cx, replicas, start| {
            manager.on_local_start(cx, replicas.table_mut(), (log, term), start)
        });
        cx.run_remote_on(Pool::Metadata, "follower task", Some((log, hosted.generation())), work, operation);
    }

    fn on_seed(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        (log, term): (LogId, u64),
        seed: StoreResult<LogSeed>,
    ) {
        self.counters.count(Operation::Metadata, 1, 0, seed.is_err());
        // The role may have changed while the job ran. The next term has its own tasks.
        if self.current(replicas.table(), log, term).is_none() {
            return;
        }
        let end = follower_of(replicas.table().hosted(log).expect(IS_HOSTED)).end();
        match seed {
            Ok(seed) if end < seed.start => replicas.restart_with(cx, log, seed),
            other => self.end_task(cx, replicas.table(), log, other.map(|_| false)),
        }
    }

    fn on_local_start(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut Replicas,
        (log, term): (LogId, u64),
        start: StoreResult<Option<Trim>>,
    ) {
        self.counters.count(Operation::Metadata, 0, 0, start.is_err());
        // The role may have changed while the job ran. The next term has its own tasks.
        if self.current(replicas, log, term).is_none() {
            return;
        }
        if let Ok(Some(trim)) = start {
            tiered::trim_local(cx, replicas, log, trim);
        }
        self.end_task(cx, replicas, log, start.map(|_| false));
    }
}

fn follower_of(hosted: &HostedReplica) -> &Follower {
    let State::Following(follower) = &hosted.state else { unreachable!("a follower's term ends with its role") };
    follower
}
