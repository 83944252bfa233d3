//! EraseRecords (16028, kq only), v0. Deletes every copy that kq keeps of the records that a topic no longer has.
//!
//! No node stores an erasure. The client asks the controller and every broker, polls until nothing is pending, and then
//! lets each broker finish. It can start over at any time.

pub mod list;

use super::restore_backup::error_fields;
use super::{Api, Context, ServedBy};
use crate::broker::ReplyTo;
use crate::broker::backup::BackupRequest;
use crate::broker::{Broker, HostedReplica, cx, respond};
use crate::error::ErrorCode;
use crate::event::StorageError;
use crate::message;
use crate::meta::backup::TopicBackup;
use crate::meta::{NO_LEADER, Refusal};
use crate::remote::{MANIFEST_NAME, Mode, Store, StoreResult, topic_prefix};
use crate::removal::Removal;
use crate::step::{Effect, Pool};
use crate::types::{LogId, Uuid};
use crate::wire::Str;

/// Ends the grace periods of deleted topics in the bucket.
pub const AT_CONTROLLER: i8 = 0;
pub const BEGIN: i8 = 1;
pub const POLL: i8 = 2;
/// Overwrites the write-ahead logs.
pub const FINISH: i8 = 3;
/// Changes nothing, and fails if an erasure could not complete. `deleted_id` is that of a topic that is yet to be deleted.
pub const CHECK: i8 = 4;
/// Changes nothing, and lists the records that this broker would destroy. `deleted_id` is as for [`CHECK`].
pub const LIST: i8 = 5;
/// Like [`LIST`], for the objects that [`AT_CONTROLLER`] would release.
pub const LIST_AT_CONTROLLER: i8 = 6;

pub enum EraseRecords {}

impl Api for EraseRecords {
    const KEY: i16 = 16028;
    const NAME: &'static str = "EraseRecords";
    const SERVED: (i16, i16) = (0, 0);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = EraseRecordsRequest<'a>;
    type Response<'a> = EraseRecordsResponse<'a>;
}

message! {
    EraseRecordsRequest<'a>: key 16028, versions 0..=0, flexible 0;
    struct EraseRecordsRequest<'a> {
        step: i8 [0..],
        // Includes the deleted topics of this name.
        topic: Str<'a> [0..],
        // A topic that the client has deleted, which the node may not know yet.
        deleted_id: Uuid [0..],
    }
}

message! {
    EraseRecordsResponse<'a>: key 16028, versions 0..=0, flexible 0;
    struct EraseRecordsResponse<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        // What is still to be deleted.
        pending: Option<Str<'a>> [0.., null 0..],
        // False from a node that does not know the step, which may answer without an error.
        is_listed: bool [0.., tag 0],
        items: Vec<ErasedItem<'a>> [0.., tag 1],
    }
    struct ErasedItem<'a> {
        kind: Str<'a> [0..],
        detail: Str<'a> [0..],
        // The records are on the disks of the broker that answers.
        is_local: bool [0..],
        topic_id: Uuid [0..],
        // Each is -1 if it is unknown.
        partition_index: i32 [0.., default -1],
        start_offset: i64 [0.., default -1],
        end_offset: i64 [0.., default -1],
        size_bytes: i64 [0.., default -1],
    }
}

/// Whether this node answers for itself.
pub(super) fn is_local(body: &[u8]) -> bool {
    !matches!(body.first().map(|step| step.cast_signed()), Some(AT_CONTROLLER | LIST_AT_CONTROLLER))
}

fn response(result: Result<Option<&'static str>, Refusal>) -> EraseRecordsResponse<'static> {
    let (error_code, error_message) = error_fields(result.as_ref().err());
    EraseRecordsResponse {
        error_code,
        error_message,
        pending: result.ok().flatten().map(Into::into),
        ..Default::default()
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: EraseRecordsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let topic = &*request.topic;
    let dirs = broker.replicas.dirs();
    let result = match request.step {
        LIST_AT_CONTROLLER => return list::at_controller(broker, topic, request.deleted_id, to, out),
        _ if request.step != AT_CONTROLLER && (dirs.is_incomplete() || !dirs.offline().is_empty()) => {
            Err(Refusal::new(ErrorCode::KafkaStorageError, "A log directory is offline, and may hold such records."))
        }
        LIST => return list::at_broker(broker, topic, request.deleted_id, to, out),
        CHECK => match unmanaged_topic(broker, topic).filter(|id| *id != request.deleted_id) {
            Some(id) => return check_store(broker, id, to, out),
            None => Ok(None),
        },
        _ if broker.state.image.topic_by_id(request.deleted_id).is_some() => Ok(Some("the topic's logs")),
        AT_CONTROLLER => {
            let rows = deleted_topics(broker, topic);
            let pending = (!rows.is_empty()).then_some("a deleted topic's objects in the remote store");
            let records: Vec<_> = rows.iter().flat_map(TopicBackup::end_grace_period).collect();
            if !records.is_empty() {
                let reply = move |_: &Broker, result: Result<(), Refusal>, out: &mut Vec<Effect<'_>>| {
                    to.reply(&response(result.map(|()| pending)), out);
                };
                return broker.backups.serve(cx!(broker, out), BackupRequest::Commit(records, respond(reply)));
            }
            Ok(pending)
        }
        BEGIN | POLL => Ok(erase_copies(broker, topic, request.step == BEGIN, out)),
        FINISH => {
            let reply = move |_: &Broker, result: Result<(), StorageError>, out: &mut Vec<Effect<'_>>| {
                to.reply(
                    &response(result.map(|()| None).map_err(|error| Refusal::new(error.code, error.message))),
                    out,
                );
            };
            return broker.set_aside.erase_remains(cx!(broker, out), topic.to_owned(), respond(reply));
        }
        _ => Err(Refusal::new(ErrorCode::InvalidRequest, "The step is unknown.")),
    };
    to.reply(&response(result), out);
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
        broker.replicas.cleanups().clean_now(cx!(broker, out), &broker.replicas, log);
        let hosted = broker.replicas.hosted(log).expect("the partition is hosted");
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

/// The deleted topics of this name that may still have objects.
fn deleted_topics(broker: &Broker, topic: &str) -> Vec<TopicBackup> {
    TopicBackup::all(&broker.state.image).filter(|row| row.name == topic).collect()
}

fn replicas_of<'a>(broker: &'a Broker, topic: &str) -> impl Iterator<Item = (LogId, &'a HostedReplica)> {
    broker.replicas.all_hosted().filter(move |(_, hosted)| hosted.name.topic == topic)
}

/// The id of a hosted topic whose objects, if it has any, no leader maintains.
fn unmanaged_topic(broker: &Broker, topic: &str) -> Option<Uuid> {
    broker.remote.settings()?;
    let (_, hosted) = broker.replicas.all_hosted().find(|(_, hosted)| hosted.name.topic == topic)?;
    Mode::of(&hosted.remote.settings).is_none().then_some(hosted.name.topic_id)
}

fn check_store(broker: &mut Broker, id: Uuid, to: ReplyTo, out: &mut Vec<Effect<'_>>) {
    let reply = move |_: &Broker, keys: StoreResult<Vec<String>>, out: &mut Vec<Effect<'_>>| {
        let result = match keys {
            Ok(keys) if keys.iter().all(|key| key.ends_with(MANIFEST_NAME)) => Ok(None),
            Ok(_) => Err(Refusal::new(
                ErrorCode::PolicyViolation,
                "The remote store has records of the topic, whose backup is switched off. To delete that backup, set \
remote.log.delete.on.disable=true on the topic first.",
            )),
            Err(error) => {
                Err(Refusal::new(ErrorCode::KafkaStorageError, format!("The remote store cannot be checked: {error}")))
            }
        };
        to.reply(&response(result), out);
    };
    let list = move |store: Store| async move { store.list(&topic_prefix(id)).await };
    cx!(broker, out).run_remote(Pool::Metadata, "erasure check", list, respond(reply));
}
