//! The wire format of the share channel. A request carries calls of one group and one kind. Each call has its own topic
//! entry, so that results can be matched by position even if a share-partition occurs twice.

use super::{request, response};
use crate::api::delete_share_group_state::{self as delete, DeleteShareGroupState};
use crate::api::initialize_share_group_state::{self as initialize, InitializeShareGroupState};
use crate::api::read_share_group_state::{self as read, ReadShareGroupState};
use crate::api::read_share_group_state_summary::{self as summary, ReadShareGroupStateSummary};
use crate::api::reconcile_share_state::{self as reconcile, ReconcileShareState};
use crate::api::write_share_group_state::{self as write, WriteShareGroupState};
use crate::broker::{Broker, PeerQueue, StateCall, cx};
use kq_base::types::{ErrorCode, NodeId, Partition, TopicId};
use kq_base::wire::Str;
use kq_share::{
    RecordState, ShareError, SharePartitionKey, ShareState, StateBatch, StateCommand, StateRequest, StateResult,
};
use kq_step::{Channel, Effect};

pub(super) fn send_due(broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
    let now = broker.state.now;
    let ids = &mut broker.correlation_ids;
    while let Some((node, correlation_id, calls)) = broker.persister.peers().next_request(now, ids) {
        let calls: Vec<&StateCall> = calls.collect();
        out.push(Effect::Send { node, channel: Channel::Share, frame: encode(correlation_id, &calls) });
    }
}

pub(super) fn reply(broker: &mut Broker, node: NodeId, bytes: &[u8], out: &mut Vec<Effect<'_>>) {
    let mut results = match match_results(broker.persister.peers(), node, bytes) {
        Ok(results) => results.into_iter(),
        Err(reason) => return broker.on_invalid_response(node, Channel::Share, &reason, out),
    };
    let mut is_denied = false;
    let cx = cx!(broker, out);
    broker.persister.peers().on_response(cx, node, |_| match results.next() {
        Some(Err(error)) if error.code == ErrorCode::ClusterAuthorizationFailed => {
            // The client is not at fault, so it gets a retriable error.
            is_denied = true;
            Err(ErrorCode::CoordinatorNotAvailable.into())
        }
        Some(result) => result,
        None => Err(ErrorCode::NetworkException.into()),
    });
    if is_denied {
        broker.security.report_peer_denial(broker.state.now, node, Channel::Share, out);
    }
}

/// `calls` is not empty, and its commands are of one kind.
fn encode(correlation_id: i32, calls: &[&StateCall]) -> Vec<u8> {
    let group_id = Str::Borrowed(&*calls[0].key.group);
    let mut initializes = Vec::new();
    let mut reads = Vec::new();
    let mut writes = Vec::new();
    let mut deletes = Vec::new();
    let mut summaries = Vec::new();
    let mut logs = Vec::new();
    for call in calls {
        let SharePartitionKey { topic_id, partition, .. } = call.key;
        let command = match &call.command {
            StateRequest::Command(command) => command,
            StateRequest::Reconcile(log) => {
                logs.push(reconcile::ReconcileTopic {
                    topic_id,
                    partitions: vec![reconcile::PartitionData::new(partition, log)],
                });
                continue;
            }
        };
        match *command {
            StateCommand::Initialize { state_epoch, start_offset } => {
                let partitions = vec![initialize::PartitionData { partition, state_epoch, start_offset }];
                initializes.push(initialize::InitializeStateData { topic_id, partitions });
            }
            StateCommand::Read { leader_epoch } => {
                let partitions = vec![read::PartitionData { partition, leader_epoch }];
                reads.push(read::ReadStateData { topic_id, partitions });
            }
            StateCommand::Write(ref change) => {
                writes.push(write::WriteStateData { topic_id, partitions: vec![write_data(partition, change)] });
            }
            StateCommand::Delete => {
                let partitions = vec![delete::PartitionData { partition }];
                deletes.push(delete::DeleteStateData { topic_id, partitions });
            }
            StateCommand::Summary => {
                let partitions = vec![summary::PartitionData { partition, leader_epoch: -1 }];
                summaries.push(summary::ReadStateSummaryData { topic_id, partitions });
            }
        }
    }
    let StateRequest::Command(command) = &calls[0].command else {
        return request::<ReconcileShareState>(
            correlation_id,
            &reconcile::ReconcileShareStateRequest { group_id, topics: logs },
        );
    };
    match command {
        StateCommand::Initialize { .. } => {
            let body = initialize::InitializeShareGroupStateRequest { group_id, topics: initializes };
            request::<InitializeShareGroupState>(correlation_id, &body)
        }
        StateCommand::Read { .. } => {
            let body = read::ReadShareGroupStateRequest { group_id, topics: reads };
            request::<ReadShareGroupState>(correlation_id, &body)
        }
        StateCommand::Write(_) => {
            let body = write::WriteShareGroupStateRequest { group_id, topics: writes };
            request::<WriteShareGroupState>(correlation_id, &body)
        }
        StateCommand::Delete => {
            let body = delete::DeleteShareGroupStateRequest { group_id, topics: deletes };
            request::<DeleteShareGroupState>(correlation_id, &body)
        }
        StateCommand::Summary => {
            let body = summary::ReadShareGroupStateSummaryRequest { group_id, topics: summaries };
            request::<ReadShareGroupStateSummary>(correlation_id, &body)
        }
    }
}

fn write_data(partition: Partition, change: &ShareState) -> write::PartitionData {
    let batches = change.batches.iter().map(|batch| write::StateBatch {
        first_offset: batch.first_offset,
        last_offset: batch.last_offset,
        delivery_state: batch.state as i8,
        delivery_count: batch.delivery_count,
    });
    write::PartitionData {
        partition,
        state_epoch: change.state_epoch,
        leader_epoch: change.leader_epoch,
        start_offset: change.start_offset,
        delivery_complete_count: change.delivery_complete_count,
        state_batches: batches.collect(),
    }
}

/// Decodes the response to the oldest request to a broker. Returns one result for each of its calls.
fn match_results(queue: &PeerQueue<StateCall>, node: NodeId, bytes: &[u8]) -> Result<Vec<StateResult>, String> {
    let (Some(correlation_id), Some(first)) = (queue.expected(node), queue.expected_calls(node).next()) else {
        return Err("no request is in flight".to_owned());
    };
    let results = decode(correlation_id, &first.command, bytes)?;
    let expected = queue.expected_calls(node).map(|call| (call.key.topic_id, call.key.partition));
    if !expected.eq(results.iter().map(|(topic_id, partition, _)| (*topic_id, *partition))) {
        return Err("the share-partitions in the response are not those of the request".to_owned());
    }
    Ok(results.into_iter().map(|(.., result)| result).collect())
}

fn decode(
    correlation_id: i32,
    command: &StateRequest,
    bytes: &[u8],
) -> Result<Vec<(TopicId, Partition, StateResult)>, String> {
    let mut results = Vec::new();
    // The responses have different types with the same field names.
    macro_rules! collect {
        ($api:ty, $entry:ident => $state:expr) => {
            for topic in response::<$api>(correlation_id, bytes)?.results {
                for $entry in topic.partitions {
                    let result: StateResult = match ErrorCode::from_code($entry.error_code) {
                        ErrorCode::None => Ok($state),
                        code => Err(ShareError { code, message: $entry.error_message.map(Str::into_owned) }),
                    };
                    results.push((topic.topic_id, $entry.partition, result));
                }
            }
        };
    }
    let StateRequest::Command(command) = command else {
        collect!(ReconcileShareState, entry => ShareState::default());
        return Ok(results);
    };
    match *command {
        StateCommand::Initialize { .. } => collect!(InitializeShareGroupState, entry => ShareState::default()),
        StateCommand::Read { .. } => collect!(ReadShareGroupState, entry => read_state(&entry)?),
        StateCommand::Write(_) => collect!(WriteShareGroupState, entry => ShareState::default()),
        StateCommand::Delete => collect!(DeleteShareGroupState, entry => ShareState::default()),
        StateCommand::Summary => collect!(ReadShareGroupStateSummary, entry => summary_state(&entry)),
    }
    Ok(results)
}

/// The response has neither the leader epoch nor the number of completed deliveries.
fn read_state(entry: &read::PartitionResult<'_>) -> Result<ShareState, String> {
    let mut batches = Vec::with_capacity(entry.state_batches.len());
    for &read::StateBatch { first_offset, last_offset, delivery_state, delivery_count } in &entry.state_batches {
        let unknown = || format!("unknown delivery state {delivery_state}");
        let state = RecordState::from_code(delivery_state).ok_or_else(unknown)?;
        batches.push(StateBatch { first_offset, last_offset, state, delivery_count });
    }
    let state_epoch = entry.state_epoch;
    let start_offset = entry.start_offset;
    Ok(ShareState { state_epoch, leader_epoch: -1, start_offset, delivery_complete_count: -1, batches })
}

fn summary_state(entry: &summary::PartitionResult<'_>) -> ShareState {
    ShareState {
        state_epoch: entry.state_epoch,
        leader_epoch: entry.leader_epoch,
        start_offset: entry.start_offset,
        delivery_complete_count: entry.delivery_complete_count,
        batches: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::in_flight::CorrelationIds;
    use crate::broker::{Callback, respond};
    use kq_base::types::Uuid;
    use kq_base::wire::{Message, Writer, header};

    fn push(queue: &mut PeerQueue<StateCall>, group: &str, partition: Partition, command: StateCommand) {
        let key = SharePartitionKey { group: group.into(), topic_id: Uuid([1; 16]), partition };
        let operation: Callback<StateResult> = respond(|_, _, _| {});
        queue.push(2, StateCall { key, command: command.into() }, operation);
    }

    fn deleted(correlation_id: i32, entries: &[(Partition, ErrorCode)]) -> Vec<u8> {
        let results = entries.iter().map(|&(partition, code)| delete::DeleteStateResult {
            topic_id: Uuid([1; 16]),
            partitions: vec![delete::PartitionResult { partition, error_code: code.code(), error_message: None }],
        });
        let mut writer = Writer::new();
        header::encode_response(&mut writer, delete::DeleteShareGroupStateResponse::KEY, correlation_id, true);
        delete::DeleteShareGroupStateResponse { results: results.collect() }.write(&mut writer, 0);
        writer.into_bytes()
    }

    #[test]
    fn calls_are_batched_by_group_and_kind_and_results_matched_by_position() {
        let mut queue = PeerQueue::default();
        push(&mut queue, "a", 0, StateCommand::Delete);
        push(&mut queue, "b", 1, StateCommand::Delete);
        push(&mut queue, "a", 2, StateCommand::Summary);
        push(&mut queue, "a", 0, StateCommand::Delete);
        let mut requests: Vec<Vec<Partition>> = Vec::new();
        let mut ids = CorrelationIds::default();
        while let Some((_, _, calls)) = queue.next_request(0, &mut ids) {
            requests.push(calls.map(|call| call.key.partition).collect());
        }
        assert_eq!(requests, [vec![0, 0], vec![1], vec![2]]);

        let ok = ErrorCode::None;
        let moved = ErrorCode::NotCoordinator;
        let results = match_results(&queue, 2, &deleted(1, &[(0, ok), (0, moved)]));
        assert_eq!(results, Ok(vec![Ok(ShareState::default()), Err(ShareError::from(moved))]));
        for bad in [deleted(1, &[(0, ok)]), deleted(1, &[(0, ok), (1, ok)]), deleted(2, &[(0, ok), (0, ok)])] {
            assert!(match_results(&queue, 2, &bad).is_err());
        }
    }
}
