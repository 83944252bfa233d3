//! The steps that the share group APIs have in common. A change to share-partitions goes from the group coordinator to
//! the share coordinator and back, and each step waits until the previous one is committed.

use crate::broker::{Broker, Callback, ShareCoordinator, cx, fan_out, map, then};
use crate::change_log::Change;
use crate::collections::CollectMap;
use crate::error::ErrorCode;
use crate::event::Level;
use crate::group::consumer::Partitions;
use crate::group::share::{Command, CommandResult, Initialization, Reply, TopicPartition};
use crate::group::{GroupId, Refusal};
use crate::share::{ShareError, SharePartitionKey, ShareState, StateBatch, StateCommand, StateResult};
use crate::step::Effect;
use crate::types::TopicId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Kafka's message for UNKNOWN_TOPIC_OR_PARTITION, which its tools print.
pub(super) const UNKNOWN_PARTITION_MESSAGE: &str = "This server does not host this topic-partition.";

/// The share coordinator's answer for each partition.
pub(super) type StateResults = BTreeMap<TopicPartition, StateResult>;

/// For each topic that had state, the first error of its deletion.
pub(super) type Deletions = BTreeMap<TopicId, Option<ShareError>>;

/// Records `share.version` if necessary. This must precede the first record of a share group.
pub(super) fn ensure_enabled(broker: &mut Broker, operation: Callback<Result<(), Refusal>>, out: &mut Vec<Effect<'_>>) {
    let convert =
        |result: Result<(), ShareError>| result.map_err(|ShareError { code, message }| Refusal { code, message });
    ShareCoordinator::ensure_enabled(cx!(broker, out), map(operation, convert));
}

/// Sends a command for each of a group's partitions to the share coordinator.
pub(super) fn call_share_coordinator(
    broker: &mut Broker,
    group: &GroupId,
    commands: BTreeMap<TopicPartition, StateCommand>,
    operation: Callback<StateResults>,
    out: &mut Vec<Effect<'_>>,
) {
    let cx = cx!(broker, out);
    if commands.is_empty() {
        return cx.complete(operation, StateResults::new());
    }
    let keys: Vec<TopicPartition> = commands.keys().copied().collect();
    let gather = map(operation, move |results: Vec<StateResult>| keys.into_iter().zip(results).collect_map());
    for (part, ((topic_id, partition), command)) in fan_out(commands.len(), gather).zip(commands) {
        cx.call_share_coordinator(SharePartitionKey { group: Arc::clone(group), topic_id, partition }, command, part);
    }
}

/// Initializes share-partitions, and records the results in the group.
pub(super) fn initialize(
    broker: &mut Broker,
    group: GroupId,
    Initialization { state_epoch, start_offsets }: Initialization,
    operation: Callback<Result<StateResults, Refusal>>,
    out: &mut Vec<Effect<'_>>,
) {
    let commands = start_offsets
        .into_iter()
        .map(|(key, start_offset)| (key, StateCommand::Initialize { state_epoch, start_offset }))
        .collect_map();
    let id = Arc::clone(&group);
    let record = then(move |broker, results: StateResults, out| {
        let codes: Vec<(TopicPartition, ErrorCode)> = results
            .iter()
            .map(|(key, result)| (*key, result.as_ref().err().map_or(ErrorCode::None, |error| error.code)))
            .collect();
        if let Some((_, code)) = codes.iter().find(|(_, code)| !code.is_none()) {
            let change = Change::info("share-partitions not initialized", &id, code.name());
            broker.state.log_change(Change { level: Level::Warn, ..change }, |line| line.field("group", &id));
        }
        let operation = map(operation, move |result: CommandResult| result.map(|_| results));
        let command = Command::EndInitialization(state_epoch, codes);
        broker.groups.submit(cx!(broker, out), &mut broker.replicas, &id, command, operation);
    });
    call_share_coordinator(broker, &group, commands, record, out);
}

/// Like [`initialize`], and then stores the states of records. If that fails, those records are delivered again.
pub(super) fn initialize_with_batches(
    broker: &mut Broker,
    group: GroupId,
    (initialization, mut batches): (Initialization, BTreeMap<TopicPartition, Vec<StateBatch>>),
    operation: Callback<Result<StateResults, Refusal>>,
    out: &mut Vec<Effect<'_>>,
) {
    batches.retain(|_, batches| !batches.is_empty());
    let id = Arc::clone(&group);
    let state_epoch = initialization.state_epoch;
    let next = then(move |broker, result: Result<StateResults, Refusal>, out| {
        if batches.is_empty() || !result.as_ref().is_ok_and(|results| first_error(results).is_ok()) {
            return operation.complete(broker, result, out);
        }
        // A write needs the stored leader epoch.
        let summaries = batches.keys().map(|key| (*key, StateCommand::Summary)).collect_map();
        let group = Arc::clone(&id);
        let write = then(move |broker, stored: StateResults, out| {
            let writes = batches.into_iter().map(|(key, batches)| {
                let leader_epoch = stored[&key].as_ref().map_or(-1, |state| state.leader_epoch);
                let change =
                    ShareState { state_epoch, leader_epoch, start_offset: -1, delivery_complete_count: -1, batches };
                (key, StateCommand::Write(change))
            });
            call_share_coordinator(broker, &group, writes.collect_map(), map(operation, Ok), out);
        });
        call_share_coordinator(broker, &id, summaries, write, out);
    });
    initialize(broker, group, initialization, next, out);
}

pub(super) fn first_error(results: &StateResults) -> Result<(), ErrorCode> {
    results.values().find_map(|result| result.as_ref().err()).map_or(Ok(()), |error| Err(error.code))
}

/// Deletes the state that an empty group has for some topics, or for all.
pub(super) fn delete_state(
    broker: &mut Broker,
    group: GroupId,
    topics: Option<BTreeSet<TopicId>>,
    operation: Callback<Result<Deletions, Refusal>>,
    out: &mut Vec<Effect<'_>>,
) {
    let id = Arc::clone(&group);
    let delete = then(move |broker, result: CommandResult, out| match result {
        Ok(Reply::Partitions(partitions)) => delete_partitions(broker, id, partitions, operation, out),
        Ok(other) => unreachable!("the reply to BeginDeletion is {other:?}"),
        Err(refusal) => operation.complete(broker, Err(refusal), out),
    });
    broker.groups.submit(cx!(broker, out), &mut broker.replicas, &group, Command::BeginDeletion(topics), delete);
}

fn delete_partitions(
    broker: &mut Broker,
    group: GroupId,
    partitions: Partitions,
    operation: Callback<Result<Deletions, Refusal>>,
    out: &mut Vec<Effect<'_>>,
) {
    let mut commands = BTreeMap::new();
    let mut deletions = Deletions::new();
    for (topic, indexes) in partitions {
        commands.extend(indexes.into_iter().map(|partition| ((topic, partition), StateCommand::Delete)));
        deletions.insert(topic, None);
    }
    let id = Arc::clone(&group);
    let record = then(move |broker, results: StateResults, out| {
        for ((topic, _), result) in results {
            if let Err(error) = result {
                deletions.entry(topic).or_default().get_or_insert(error);
            }
        }
        let deleted: BTreeSet<TopicId> =
            deletions.iter().filter(|(_, error)| error.is_none()).map(|(topic, _)| *topic).collect();
        let operation = map(operation, move |result: CommandResult| result.map(|_| deletions));
        broker.groups.submit(cx!(broker, out), &mut broker.replicas, &id, Command::EndDeletion(deleted), operation);
    });
    call_share_coordinator(broker, &group, commands, record, out);
}
