//! Changes to a group's share-partitions. A change goes from the group coordinator to the share coordinator and back,
//! and each step waits until the previous one is committed.

use crate::broker::{Broker, Callback, ShareCoordinator, cx, fan_out, map, then};
use kq_base::collections::CollectMap;
use kq_base::event::Level;
use kq_base::monitoring::change_log::Change;
use kq_base::types::{ErrorCode, Offset, TopicId};
use kq_group::share::{Command, CommandResult, Initialization, Reply, TopicPartition};
use kq_group::{CoordinatorResult, GroupCommand, GroupId, Refusal};
use kq_share::{ShareError, SharePartitionKey, ShareState, StateBatch, StateCommand, StateResult};
use kq_step::Effect;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The share coordinator's answer for each partition.
pub(crate) type StateResults = BTreeMap<TopicPartition, StateResult>;

/// The states of the records after each partition's start offset.
pub(crate) type Batches = BTreeMap<TopicPartition, Vec<StateBatch>>;

/// For each topic that had state, the first error of its deletion.
pub(crate) type Deletions = BTreeMap<TopicId, Option<ShareError>>;

/// Records `share.version` if necessary. This must precede the first record of a share group.
pub(crate) fn ensure_enabled(broker: &mut Broker, operation: Callback<Result<(), Refusal>>, out: &mut Vec<Effect<'_>>) {
    let convert =
        |result: Result<(), ShareError>| result.map_err(|ShareError { code, message }| Refusal { code, message });
    ShareCoordinator::ensure_enabled(cx!(broker, out), map(operation, convert));
}

/// Sends a command for each of a group's partitions to the share coordinator.
pub(crate) fn call_share_coordinator(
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

pub(crate) fn first_error(results: &StateResults) -> Result<(), ErrorCode> {
    results.values().find_map(|result| result.as_ref().err()).map_or(Ok(()), |error| Err(error.code))
}

/// Initializes share-partitions, and records the results in the group.
pub(crate) fn initialize(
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
    let next = then(move |broker, results, out| end_initialization(broker, &id, state_epoch, results, operation, out));
    call_share_coordinator(broker, &group, commands, next, out);
}

fn end_initialization(
    broker: &mut Broker,
    group: &GroupId,
    state_epoch: i32,
    results: StateResults,
    operation: Callback<Result<StateResults, Refusal>>,
    out: &mut Vec<Effect<'_>>,
) {
    let codes: Vec<(TopicPartition, ErrorCode)> = results
        .iter()
        .map(|(key, result)| (*key, result.as_ref().err().map_or(ErrorCode::None, |error| error.code)))
        .collect();
    if let Some((_, code)) = codes.iter().find(|(_, code)| !code.is_none()) {
        let change = Change::info("share-partitions not initialized", group, code.name());
        broker.state.log_change(Change { level: Level::Warn, ..change }, |line| line.field("group", group));
    }
    let command = Command::EndInitialization(state_epoch, codes);
    let operation = map(operation, move |result: CommandResult| result.map(|_| results));
    broker.groups.submit(cx!(broker, out), &mut broker.replicas, group, command, operation);
}

/// Sets a group's start offsets, and then stores the states of records. If that fails, those records are delivered again.
pub(crate) struct Alteration {
    pub group: GroupId,
    pub batches: Batches,
    pub operation: Callback<Result<StateResults, Refusal>>,
}

impl Alteration {
    /// Starts an administrator's change, for which the group must be empty.
    pub(crate) fn start(
        self,
        broker: &mut Broker,
        start_offsets: BTreeMap<TopicPartition, Offset>,
        out: &mut Vec<Effect<'_>>,
    ) {
        let next = then(move |broker, enabled: Result<(), Refusal>, out| match enabled {
            Ok(()) => self.submit(broker, Command::AlterOffsets(start_offsets), out),
            Err(refusal) => self.operation.complete(broker, Err(refusal), out),
        });
        ensure_enabled(broker, next, out);
    }

    /// `command` is `AlterOffsets` or `AlterMirrored`.
    pub(super) fn submit(self, broker: &mut Broker, command: Command, out: &mut Vec<Effect<'_>>) {
        let group = Arc::clone(&self.group);
        let next = then(move |broker, result, out| self.initialize_partitions(broker, result, out));
        broker.groups.submit(cx!(broker, out), &mut broker.replicas, &group, command, next);
    }

    fn initialize_partitions(self, broker: &mut Broker, result: CommandResult, out: &mut Vec<Effect<'_>>) {
        let initialization = match result {
            Ok(Reply::Initialize(initialization)) => initialization,
            Ok(other) => unreachable!("the reply to AlterOffsets or AlterMirrored is {other:?}"),
            Err(refusal) => return self.operation.complete(broker, Err(refusal), out),
        };
        let group = Arc::clone(&self.group);
        let state_epoch = initialization.state_epoch;
        let next = then(move |broker, result, out| self.read_leader_epochs(broker, state_epoch, result, out));
        initialize(broker, group, initialization, next, out);
    }

    /// A write needs the stored leader epoch.
    fn read_leader_epochs(
        mut self,
        broker: &mut Broker,
        state_epoch: i32,
        result: Result<StateResults, Refusal>,
        out: &mut Vec<Effect<'_>>,
    ) {
        self.batches.retain(|_, batches| !batches.is_empty());
        if self.batches.is_empty() || !result.as_ref().is_ok_and(|results| first_error(results).is_ok()) {
            return self.operation.complete(broker, result, out);
        }
        let summaries = self.batches.keys().map(|key| (*key, StateCommand::Summary)).collect_map();
        let group = Arc::clone(&self.group);
        let next = then(move |broker, stored, out| self.write_batches(broker, state_epoch, stored, out));
        call_share_coordinator(broker, &group, summaries, next, out);
    }

    fn write_batches(self, broker: &mut Broker, state_epoch: i32, stored: StateResults, out: &mut Vec<Effect<'_>>) {
        let Alteration { group, batches, operation } = self;
        let writes = batches.into_iter().map(|(key, batches)| {
            let leader_epoch = stored[&key].as_ref().map_or(-1, |state| state.leader_epoch);
            let change =
                ShareState { state_epoch, leader_epoch, start_offset: -1, delivery_complete_count: -1, batches };
            (key, StateCommand::Write(change))
        });
        call_share_coordinator(broker, &group, writes.collect_map(), map(operation, Ok), out);
    }
}

/// Deletes the state that an empty group has for some topics, or for all.
pub(crate) fn delete_state(
    broker: &mut Broker,
    group: GroupId,
    topics: Option<BTreeSet<TopicId>>,
    operation: Callback<Result<Deletions, Refusal>>,
    out: &mut Vec<Effect<'_>>,
) {
    let id = Arc::clone(&group);
    let next = then(move |broker, result, out| delete_partitions(broker, id, result, operation, out));
    broker.groups.submit(cx!(broker, out), &mut broker.replicas, &group, Command::BeginDeletion(topics), next);
}

fn delete_partitions(
    broker: &mut Broker,
    group: GroupId,
    result: CommandResult,
    operation: Callback<Result<Deletions, Refusal>>,
    out: &mut Vec<Effect<'_>>,
) {
    let partitions = match result {
        Ok(Reply::Partitions(partitions)) => partitions,
        Ok(other) => unreachable!("the reply to BeginDeletion is {other:?}"),
        Err(refusal) => return operation.complete(broker, Err(refusal), out),
    };
    let mut commands = BTreeMap::new();
    let mut deletions = Deletions::new();
    for (topic, indexes) in partitions {
        commands.extend(indexes.into_iter().map(|partition| ((topic, partition), StateCommand::Delete)));
        deletions.insert(topic, None);
    }
    let id = Arc::clone(&group);
    let next = then(move |broker, results, out| end_deletion(broker, &id, deletions, results, operation, out));
    call_share_coordinator(broker, &group, commands, next, out);
}

fn end_deletion(
    broker: &mut Broker,
    group: &GroupId,
    mut deletions: Deletions,
    results: StateResults,
    operation: Callback<Result<Deletions, Refusal>>,
    out: &mut Vec<Effect<'_>>,
) {
    for ((topic, _), result) in results {
        if let Err(error) = result {
            deletions.entry(topic).or_default().get_or_insert(error);
        }
    }
    let deleted: BTreeSet<TopicId> =
        deletions.iter().filter(|(_, error)| error.is_none()).map(|(topic, _)| *topic).collect();
    let operation = map(operation, move |result: CommandResult| result.map(|_| deletions));
    broker.groups.submit(cx!(broker, out), &mut broker.replicas, group, Command::EndDeletion(deleted), operation);
}

/// Deletes the state first. If that fails the group is kept, because it is the only list of its share-partitions.
pub(crate) fn delete_share_group(
    broker: &mut Broker,
    group: String,
    operation: Callback<CoordinatorResult>,
    out: &mut Vec<Effect<'_>>,
) {
    let id = GroupId::from(group.as_str());
    let next = then(move |broker, result, out| delete_stateless_group(broker, &group, result, operation, out));
    delete_state(broker, id, None, next, out);
}

fn delete_stateless_group(
    broker: &mut Broker,
    group: &str,
    result: Result<Deletions, Refusal>,
    operation: Callback<CoordinatorResult>,
    out: &mut Vec<Effect<'_>>,
) {
    let failure = match result {
        Ok(deletions) => deletions.into_values().flatten().next().map(|error| error.code),
        Err(refusal) => Some(refusal.code),
    };
    match failure {
        Some(code) => operation.complete(broker, Err(code), out),
        None => broker.groups.submit(cx!(broker, out), &mut broker.replicas, group, GroupCommand::Delete, operation),
    }
}
