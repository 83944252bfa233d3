//! Decides whether a local replica may serve a consumer's fetch.

use super::consumer::DelayedFetch;
use super::remote;
use crate::broker::{Broker, SessionPart};
use kq_base::types::{Epoch, ErrorCode, LogId, Offset};
use kq_replica::ReplicaView;

/// The first version in which consumers send their rack and may fetch from followers.
pub(super) const FOLLOWER_FETCH_MIN_VERSION: i16 = 11;

/// The replica that serves the fetch: the leader or, for consumers that support it, a local follower.
pub(super) fn replica_for<'b>(
    broker: &'b Broker,
    fetch: &DelayedFetch,
    log: LogId,
    part: &SessionPart,
) -> Result<ReplicaView<'b>, ErrorCode> {
    if let Err(code) = broker.replicas.table().check_not_suspended(log) {
        return committed_reader(broker, fetch, log, part).ok_or(code);
    }
    let found = match fetch.to.version {
        FOLLOWER_FETCH_MIN_VERSION.. => broker.replicas.table().replica_at(broker.state.node, log, part.current_epoch),
        _ => broker.replicas.table().leader_at(log, part.current_epoch).map(ReplicaView::Leader),
    };
    if matches!(found, Ok(ReplicaView::Follower(_))) && !broker.cache().is_in_sync(log) {
        // A lagging follower could report an end offset that goes backwards, or a false OFFSET_OUT_OF_RANGE.
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    found.map_err(|code| match code {
        // The log is being opened. This error makes every client refresh its metadata.
        ErrorCode::LeaderNotAvailable => ErrorCode::NotLeaderOrFollower,
        code => code,
    })
}

/// A leader that is cut off, if it has committed records at the fetch offset. Any other answer could be stale.
#[cold]
fn committed_reader<'b>(
    broker: &'b Broker,
    fetch: &DelayedFetch,
    log: LogId,
    part: &SessionPart,
) -> Option<ReplicaView<'b>> {
    let replicas = broker.replicas.table();
    let leader = replicas.leader_at(log, part.current_epoch).ok().filter(|_| replicas.serves_committed_only(log))?;
    let replica = ReplicaView::Leader(leader);
    let end = if fetch.options.is_committed_only { replica.last_stable_offset() } else { replica.high_watermark() };
    let has_records = (remote::first_offset(broker, replica)..end).contains(&part.fetch_offset);
    (has_records && diverging(replica, part).is_none()).then_some(replica)
}

pub(super) fn diverging(replica: ReplicaView<'_>, part: &SessionPart) -> Option<(Epoch, Offset)> {
    if part.last_fetched_epoch < 0 { None } else { replica.diverging(part.last_fetched_epoch, part.fetch_offset) }
}
