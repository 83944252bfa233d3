//! Builds the response to a consumer's fetch, and records it in the consumer's session.

use super::consumer::{DelayedFetch, SessionMode};
use super::plan::{PartitionPlan, empty_partition, is_same_topic};
use super::{
    Fetch, FetchResponse, FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData, bytes_of, old_records,
    remote,
};
use crate::api::old_errors::adapt_error;
use crate::broker::clients::Measure;
use crate::broker::{Broker, LiveBroker, PartitionKey, PartitionSet};
use kq_base::types::ErrorCode;
use kq_base::wire::Records;
use kq_step::Effect;

/// The first version whose responses carry the new leader and its endpoint.
const LEADER_HINTS_MIN_VERSION: i16 = 16;

/// A response without partitions. The session records nothing as sent, and a full fetch opens none.
pub(super) fn send_empty(fetch: &DelayedFetch, out: &mut Vec<Effect<'_>>) {
    let session_id = if let SessionMode::Continue(id) = fetch.session { id } else { 0 };
    fetch.to.reply(&FetchResponse { session_id, ..Default::default() }, out);
}

pub(super) fn send(broker: &mut Broker, fetch: DelayedFetch, mut plans: Vec<PartitionPlan>, out: &mut Vec<Effect<'_>>) {
    let now = broker.state.now;
    let bytes = plans.iter().map(|plan| bytes_of(&plan.data)).sum();
    if broker.security.quotas.throttles_fetch(now, fetch.to, bytes) {
        broker.fetch.consumers.finish(now, fetch.set);
        return send_empty(&fetch, out);
    }
    broker.clients.count(now, fetch.to.conn, Measure::BytesOut, bytes);
    for PartitionPlan { data, .. } in &mut plans {
        adapt_error::<Fetch>(fetch.to.version, &mut data.error_code);
        if let Some(Records::Range(range)) = &data.records {
            broker.replicas.count_consumed(range.log, u64::from(range.len));
        } else if let Some(transactions) = &mut data.aborted_transactions {
            transactions.clear();
        }
    }

    let consumers = &mut broker.fetch.consumers;
    let session_id = match fetch.session {
        SessionMode::None => None,
        SessionMode::Open => {
            let owner = fetch.caller.as_ref().map(|caller| caller.principal.clone());
            consumers.open_session(now, fetch.set, owner, &mut broker.readers)
        }
        SessionMode::Continue(id) => Some(id),
    };
    let is_incremental = matches!(fetch.session, SessionMode::Continue(_));
    if session_id.is_some() {
        record_in_session(consumers.set_mut(fetch.set), &mut plans, is_incremental);
    }

    let set = broker.fetch.consumers.set(fetch.set);
    let responses = if is_incremental {
        by_topic(plans.into_iter().map(|plan| (&set.member(plan.index).key, plan.data)))
    } else {
        by_topic(all_partitions(&fetch, set, plans))
    };
    let mut response = FetchResponse { session_id: session_id.unwrap_or(0), responses, ..Default::default() };
    if fetch.to.version >= LEADER_HINTS_MIN_VERSION {
        add_leader_hints(broker, fetch.listener, &mut response);
    }
    let earlier = out.len();
    fetch.to.reply(&response, out);
    remote::attach(fetch.remote, &mut out[earlier..]);
    broker.fetch.consumers.finish(now, fetch.set);
    old_records::await_end_of_turn(broker, fetch.to.conn, out);
}

/// Records the plans as sent. An incremental response keeps only those with news.
fn record_in_session(set: &mut PartitionSet, plans: &mut Vec<PartitionPlan>, is_incremental: bool) {
    let quiet: Vec<_> = plans.iter().filter_map(PartitionPlan::if_quiet).collect();
    plans.retain(|plan| {
        let has_records = bytes_of(&plan.data) > 0;
        let offsets = if plan.data.error_code == 0 { Some(plan.offsets()) } else { None };
        let has_new_offsets = set.record_sent(plan.index, offsets, has_records);
        !is_incremental || has_records || has_new_offsets || plan.has_error()
    });
    set.end_attempt(quiet.into_iter());
}

/// The partitions of a full fetch, in its order. Those without a plan have not changed since an earlier attempt.
fn all_partitions<'a>(
    fetch: &DelayedFetch,
    set: &'a PartitionSet,
    plans: Vec<PartitionPlan>,
) -> impl Iterator<Item = (&'a PartitionKey, PartitionData<'static>)> {
    let mut plans = plans.into_iter().peekable();
    set.members().map(move |(index, member)| {
        let data = match plans.next_if(|plan| plan.index == index) {
            Some(plan) => plan.data,
            None => PartitionData {
                high_watermark: member.offsets.high_watermark,
                last_stable_offset: member.offsets.last_stable,
                log_start_offset: member.offsets.log_start,
                ..empty_partition(fetch, member.key.partition)
            },
        };
        (&member.key, data)
    })
}

/// Groups consecutive partitions of the same topic.
fn by_topic<'a>(
    partitions: impl Iterator<Item = (&'a PartitionKey, PartitionData<'static>)>,
) -> Vec<FetchableTopicResponse<'a>> {
    let mut topics: Vec<FetchableTopicResponse<'a>> = Vec::new();
    let mut last_key = None;
    for (key, data) in partitions {
        if last_key.replace(key).is_none_or(|last| !is_same_topic(last, key)) {
            let topic = (&*key.topic).into();
            topics.push(FetchableTopicResponse { topic, topic_id: key.topic_id, partitions: Vec::new() });
        }
        topics.last_mut().expect("the topic was added").partitions.push(data);
    }
    topics
}

/// Adds the current leader and its endpoint for partitions that this node no longer leads (KIP-951).
fn add_leader_hints(broker: &Broker, listener: usize, response: &mut FetchResponse<'_>) {
    let moved = [ErrorCode::NotLeaderOrFollower, ErrorCode::FencedLeaderEpoch].map(ErrorCode::code);
    let mut hints = broker.cache().leader_hints(listener);
    for topic in &mut response.responses {
        for part in topic.partitions.iter_mut().filter(|part| moved.contains(&part.error_code)) {
            if let Some((leader_id, leader_epoch)) = hints.leader_of(topic.topic_id, part.partition_index) {
                part.current_leader = LeaderIdAndEpoch { leader_id, leader_epoch };
            }
        }
    }
    response.node_endpoints = hints.referenced().map(endpoint).collect();
}

fn endpoint(of: LiveBroker) -> NodeEndpoint<'static> {
    let LiveBroker { id, endpoint, rack, .. } = of;
    NodeEndpoint { node_id: id, host: endpoint.host.into(), port: i32::from(endpoint.port), rack: rack.map(Into::into) }
}
