//! Decides whether a fetch to a leader is due, and which positions and syncs it carries.

use super::{FetchPart, FetchParts, LeaderFetchState, ReplicaFetcher, SyncReport};
use crate::broker::cluster::PeerAddresses;
use crate::broker::context::Cx;
use crate::broker::replica_manager::{HostedReplica, ReplicaManager, State};
use kq_base::types::{LogId, Millis, NodeId, Offset};
use kq_replica::{Follower, Position};
use kq_step::Channel;

/// Interval at which a throttled partition is checked again, because the rate may change.
const THROTTLE_RECHECK_MS: Millis = 1_000;

/// The local followers of one leader.
struct Followers<'a, 's, 'e> {
    cx: &'a Cx<'s, 'e>,
    replicas: &'a ReplicaManager,
    leader: NodeId,
    /// The leader reads the synced offsets, so a position may be ahead of them.
    reads_synced: bool,
}

impl<'a> Followers<'a, '_, '_> {
    /// `None` unless the log follows this leader and may fetch.
    fn get(&self, log: LogId) -> Option<(&'a Follower, &'a HostedReplica)> {
        let hosted = self.replicas.table().hosted(log)?;
        // A damaged replica must be reported to the controller first, because fetching would hide the loss.
        let awaits_report = hosted.integrity.is_damage_unreported() && self.replicas.dirs().have_ids();
        let may_fetch = !awaits_report && !hosted.suspension.is_stalled();
        match &hosted.state {
            State::Following(follower) if follower.leader == self.leader && may_fetch => Some((follower, hosted)),
            _ => None,
        }
    }

    /// A follower's position and its synced offset. `None` while it waits for a write, a sync or the end of a backoff.
    fn position(&self, follower: &Follower, hosted: &HostedReplica) -> Option<(Position, Offset)> {
        let may_fetch_ahead = || self.reads_synced && self.replicas.flow().may_fetch_ahead(self.cx.state, hosted);
        follower
            .position_ahead(self.cx.now)
            .filter(|(position, synced)| *synced >= position.offset || may_fetch_ahead())
    }
}

impl ReplicaFetcher {
    /// The partitions for the next fetch from a leader; `None` if no fetch is due.
    pub(super) fn build_fetch(
        &mut self,
        cx: &Cx<'_, '_>,
        replicas: &ReplicaManager,
        peers: &PeerAddresses,
        leader: NodeId,
    ) -> Option<FetchParts> {
        let state = self.leaders.get_mut(leader)?;
        state.expire_timers(cx.now);
        if !peers.has_address(leader, Channel::Fetch) || !state.can_send() {
            return None;
        }
        let followers = Followers { cx, replicas, leader, reads_synced: state.reads_synced };
        state.collect_persisted(&followers);
        if state.waits_for_disk(&followers) {
            return None;
        }

        let followed = replicas.table().followed_from(leader);
        if !state.has_session() || state.broker_epoch != cx.status.broker_epoch {
            // A new session or broker epoch needs all positions again.
            state.due.extend(followed.into_iter().flatten());
            state.broker_epoch = cx.status.broker_epoch;
        }
        state.request_seq += 1;
        let parts = state.take_positions(&followers);
        let syncs = if state.synced.is_empty() { Vec::new() } else { state.take_syncs(replicas.table()) };

        let is_fetching = !state.sent.is_empty();
        if state.reads_synced && is_fetching && parts.is_empty() && !syncs.is_empty() {
            self.reports.push(SyncReport { leader, session_id: state.session.0, syncs });
            return None;
        }
        // While a fetch is in flight, a second one needs news.
        let has_news = !parts.is_empty() || !syncs.is_empty();
        let is_wanted = followed.is_some() || state.contact.needs_probe();
        if has_news || (is_wanted && !is_fetching) { Some((parts, syncs)) } else { None }
    }
}

impl LeaderFetchState {
    fn expire_timers(&mut self, now: Millis) {
        self.not_before.take_if(|at| *at <= now);
        self.persist_deadline.take_if(|at| *at <= now);
        while let Some((at, log)) = self.backoffs.first().copied()
            && at <= now
        {
            self.backoffs.pop_first();
            self.due.insert(log);
        }
    }

    /// Most logs leave `unpersisted` as their writes complete, so this stops at the first one that still waits.
    fn collect_persisted(&mut self, followers: &Followers<'_, '_, '_>) {
        while let Some(log) = self.unpersisted.first()
            && followers.get(*log).is_none_or(|(follower, hosted)| followers.position(follower, hosted).is_some())
        {
            self.due.extend(self.unpersisted.pop_first());
        }
        // A slow log delays the others once, not after every response.
        let waiting = self.unpersisted.len();
        self.slow = if self.persist_deadline.is_some() { self.slow.min(waiting) } else { waiting };
    }

    /// Whether the next fetch waits for the writes, or for the syncs, of the last response.
    fn waits_for_disk(&self, followers: &Followers<'_, '_, '_>) -> bool {
        if self.sent.is_empty() && self.unpersisted.len() > self.slow {
            return true;
        }
        let now = followers.cx.now;
        let is_syncing =
            |log: &LogId| followers.get(*log).is_some_and(|(follower, _)| follower.position(now).is_none());
        self.awaits_syncs && self.persist_deadline.is_some() && self.reads_synced && self.due.iter().any(is_syncing)
    }

    /// Empties `due`, and returns the positions that the leader does not have yet.
    fn take_positions(&mut self, followers: &Followers<'_, '_, '_>) -> Vec<FetchPart> {
        let mut parts = Vec::new();
        while let Some(log) = self.due.pop_first() {
            let Some(part) = self.part_or_reschedule(followers, log) else { continue };
            // The syncs of a reopened log are reported only for a position of its own.
            let is_same = |sent: &FetchPart| {
                sent.position == part.position
                    && sent.broker_epoch == part.broker_epoch
                    && sent.generation == part.generation
            };
            if self.positions.get(&(part.topic, part.partition)).is_some_and(is_same) {
                self.synced.insert(log);
            } else {
                self.synced.remove(&log);
                parts.push(part);
            }
        }
        parts
    }

    /// A log that cannot fetch now becomes due again when its backoff or throttle ends, or its append or sync completes.
    fn part_or_reschedule(&mut self, followers: &Followers<'_, '_, '_>, log: LogId) -> Option<FetchPart> {
        let cx = followers.cx;
        let (follower, hosted) = followers.get(log)?;
        let Some((position, synced)) = followers.position(follower, hosted) else {
            if follower.retry_at() > cx.now {
                self.backoffs.insert((follower.retry_at(), log));
            } else {
                self.unpersisted.insert(log);
            }
            return None;
        };

        let mut max_bytes = cx.settings.cluster.replica.fetch_max_bytes;
        if let Some((throttled_until, quota_bytes)) = followers.replicas.throttles().fetch_quota(cx, hosted) {
            if throttled_until > cx.now && !follower.keeps_up() {
                self.backoffs.insert((throttled_until.min(cx.now.saturating_add(THROTTLE_RECHECK_MS)), log));
                return None;
            }
            max_bytes = max_bytes.min(i32::try_from(quota_bytes).unwrap_or(i32::MAX));
        }
        Some(FetchPart {
            log,
            topic: hosted.name.topic_id,
            partition: hosted.name.partition,
            position,
            synced,
            max_bytes,
            generation: hosted.generation(),
            broker_epoch: cx.status.broker_epoch,
            request_seq: self.request_seq,
        })
    }
}
