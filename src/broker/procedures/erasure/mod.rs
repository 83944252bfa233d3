//! The steps of an erasure, which deletes every copy that kq keeps of the records that a topic no longer has.

pub(crate) mod list;

use crate::broker::backup::BackupRequest;
use crate::broker::{Broker, Callback, HostedReplica, cx, map};
use kq_base::event::StorageError;
use kq_base::types::{ErrorCode, LogId, TopicId};
use kq_log::removal::Removal;
use kq_meta::backup::TopicBackup;
use kq_meta::{NO_LEADER, Refusal};
use kq_remote::{MANIFEST_NAME, Mode, Store, StoreResult, topic_prefix};
use kq_step::{Effect, Pool};

/// What is still to be deleted, if anything.
pub(crate) type Progress = Result<Option<&'static str>, Refusal>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Changes nothing, and fails if an erasure could not complete.
    Check,
    /// Ends the grace periods of deleted topics in the bucket.
    AtController,
    Begin,
    Poll,
    /// Overwrites the write-ahead logs.
    Finish,
    /// A step that this release does not have.
    Unknown,
}

/// Runs one step on this node. `deleted_id` is the id of a topic that the client has deleted, or is about to delete.
pub(crate) fn run(
    broker: &mut Broker,
    step: Step,
    topic: &str,
    deleted_id: TopicId,
    operation: Callback<Progress>,
    out: &mut Vec<Effect<'_>>,
) {
    if step != Step::AtController
        && let Err(refusal) = check_dirs(broker)
    {
        return operation.complete(broker, Err(refusal), out);
    }
    if step != Step::Check && broker.state.image.topic_by_id(deleted_id).is_some() {
        return operation.complete(broker, Ok(Some("the topic's logs")), out);
    }
    match step {
        Step::Check => check_store(broker, topic, deleted_id, operation, out),
        Step::AtController => end_grace_periods(broker, topic, operation, out),
        Step::Begin | Step::Poll => {
            let pending = erase_copies(broker, topic, step == Step::Begin, out);
            operation.complete(broker, Ok(pending), out);
        }
        Step::Finish => finish(broker, topic, operation, out),
        Step::Unknown => {
            let refusal = Refusal::new(ErrorCode::InvalidRequest, "The step is unknown.");
            operation.complete(broker, Err(refusal), out);
        }
    }
}

fn check_dirs(broker: &Broker) -> Result<(), Refusal> {
    let dirs = broker.replicas.dirs();
    if dirs.is_incomplete() || !dirs.offline().is_empty() {
        return Err(Refusal::new(
            ErrorCode::KafkaStorageError,
            "A log directory is offline, and may hold such records.",
        ));
    }
    Ok(())
}

fn check_store(
    broker: &mut Broker,
    topic: &str,
    deleted_id: TopicId,
    operation: Callback<Progress>,
    out: &mut Vec<Effect<'_>>,
) {
    let Some(id) = unmanaged_topic(broker, topic).filter(|id| *id != deleted_id) else {
        return operation.complete(broker, Ok(None), out);
    };
    let list = move |store: Store| async move { store.list(&topic_prefix(id)).await };
    cx!(broker, out).run_remote(Pool::Metadata, "erasure check", list, map(operation, check_keys));
}

fn check_keys(keys: StoreResult<Vec<String>>) -> Progress {
    match keys {
        Ok(keys) if keys.iter().all(|key| key.ends_with(MANIFEST_NAME)) => Ok(None),
        Ok(_) => Err(Refusal::new(
            ErrorCode::PolicyViolation,
            "The remote store has records of the topic, whose backup is switched off. To delete that backup, set \
remote.log.delete.on.disable=true on the topic first.",
        )),
        Err(error) => {
            Err(Refusal::new(ErrorCode::KafkaStorageError, format!("The remote store cannot be checked: {error}")))
        }
    }
}

fn end_grace_periods(broker: &mut Broker, topic: &str, operation: Callback<Progress>, out: &mut Vec<Effect<'_>>) {
    let rows = deleted_topics(broker, topic);
    let pending = (!rows.is_empty()).then_some("a deleted topic's objects in the remote store");
    let records: Vec<_> = rows.iter().flat_map(TopicBackup::end_grace_period).collect();
    if records.is_empty() {
        return operation.complete(broker, Ok(pending), out);
    }
    let operation = map(operation, move |result: Result<(), Refusal>| result.map(|()| pending));
    broker.backups.serve(cx!(broker, out), BackupRequest::Commit(records, operation));
}

/// Returns what is pending.
fn erase_copies(broker: &mut Broker, topic: &str, begins: bool, out: &mut Vec<Effect<'_>>) -> Option<&'static str> {
    let strays = broker
        .set_aside
        .all()
        .filter_map(|(dir, stray)| Some(((dir, stray.folder.clone()), Removal::of_request(topic, &stray.name.topic)?)));
    let strays: Vec<_> = strays.collect();
    let is_listed = broker.set_aside.is_complete(&broker.state, &broker.replicas);
    let mut pending = (!strays.is_empty() || !is_listed).then_some("records that are set aside");
    for (stray, removal) in strays {
        broker.set_aside.discard(cx!(broker, out), stray, removal);
    }
    let logs: Vec<LogId> = replicas_of(broker, topic).map(|(log, _)| log).collect();
    for log in logs {
        broker.replicas.cleanups().clean_now(cx!(broker, out), broker.replicas.table(), log);
        let hosted = broker.replicas.table().hosted(log).expect("the partition is hosted");
        if broker.remote.erase(broker.state.now, hosted, log, begins) {
            pending = Some("objects in the remote store");
        }
        let known = broker.state.image.partition(hosted.name.topic_id, hosted.name.partition);
        if known.is_some_and(|known| known.leader == NO_LEADER) {
            pending = Some("the copies of a partition that has no leader");
        }
    }
    pending
}

fn finish(broker: &mut Broker, topic: &str, operation: Callback<Progress>, out: &mut Vec<Effect<'_>>) {
    let operation = map(operation, |result: Result<(), StorageError>| match result {
        Ok(()) => Ok(None),
        Err(error) => Err(Refusal::new(error.code, error.message)),
    });
    broker.set_aside.erase_remains(cx!(broker, out), topic.to_owned(), operation);
}

/// The deleted topics of this name that may still have objects.
fn deleted_topics(broker: &Broker, topic: &str) -> Vec<TopicBackup> {
    TopicBackup::all(&broker.state.image).filter(|row| row.name == topic).collect()
}

fn replicas_of<'a>(broker: &'a Broker, topic: &str) -> impl Iterator<Item = (LogId, &'a HostedReplica)> {
    broker.replicas.table().all_hosted().filter(move |(_, hosted)| hosted.name.topic == topic)
}

/// The id of a hosted topic whose objects, if it has any, no leader maintains.
fn unmanaged_topic(broker: &Broker, topic: &str) -> Option<TopicId> {
    broker.remote.settings()?;
    let (_, hosted) = broker.replicas.table().all_hosted().find(|(_, hosted)| hosted.name.topic == topic)?;
    Mode::of(&hosted.remote.settings).is_none().then_some(hosted.name.topic_id)
}
