//! EraseRecords (16028, kq only), v0. Deletes every copy that kq keeps of the records that a topic no longer has.
//!
//! No node stores an erasure. The client asks the controller and every broker, polls until nothing is pending, and then
//! lets each broker finish. It can start over at any time.

pub mod list;

use super::restore_backup::error_fields;
use super::{Api, Context, ServedBy};
use crate::broker::procedures::erasure::{self, Progress, Step};
use crate::broker::{Broker, respond};
use kq_base::message;
use kq_base::types::Uuid;
use kq_base::wire::Str;
use kq_step::Effect;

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

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: EraseRecordsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let topic = &*request.topic;
    let step = match request.step {
        LIST => return erasure::list::at_broker(broker, topic, request.deleted_id, list::responder(to), out),
        LIST_AT_CONTROLLER => {
            return erasure::list::at_controller(broker, topic, request.deleted_id, list::responder(to), out);
        }
        CHECK => Step::Check,
        AT_CONTROLLER => Step::AtController,
        BEGIN => Step::Begin,
        POLL => Step::Poll,
        FINISH => Step::Finish,
        _ => Step::Unknown,
    };
    let send = respond(move |_, progress, out| to.reply(&response(progress), out));
    erasure::run(broker, step, topic, request.deleted_id, send, out);
}

fn response(result: Progress) -> EraseRecordsResponse<'static> {
    let (error_code, error_message) = error_fields(result.as_ref().err());
    EraseRecordsResponse {
        error_code,
        error_message,
        pending: result.ok().flatten().map(Into::into),
        ..Default::default()
    }
}
