//! ManageSetAside (16027, kq only), v0. Lists, reads and discards the records that a broker has set aside.

use super::{Api, Context};
use crate::broker::set_aside::SetAside;
use crate::broker::{Broker, ReplyTo, cx, respond};
use kq_base::event::StorageError;
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::{Bytes, Str};
use kq_log::removal::Removal;
use kq_log::{StrayBatches, StrayCursor};
use kq_meta::METADATA_TOPIC;
use kq_step::Effect;

pub const LIST: i8 = 0;
pub const READ: i8 = 1;
/// The response does not wait, so the client lists until the entry is gone.
pub const DISCARD: i8 = 2;

pub enum ManageSetAside {}

impl Api for ManageSetAside {
    const KEY: i16 = 16027;
    const NAME: &'static str = "ManageSetAside";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = ManageSetAsideRequest<'a>;
    type Response<'a> = ManageSetAsideResponse<'a>;
}

message! {
    ManageSetAsideRequest<'a>: key 16027, versions 0..=0, flexible 0;
    struct ManageSetAsideRequest<'a> {
        action: i8 [0..],
        // The entry to read or discard. The caller's rights are those to its topic.
        topic: Str<'a> [0..],
        path: Str<'a> [0..],
        // Where a read continues; zeros for the first.
        segment: i64 [0..],
        position: i64 [0..],
    }
}

message! {
    ManageSetAsideResponse<'a>: key 16027, versions 0..=0, flexible 0;
    struct ManageSetAsideResponse<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        // No log directory is offline or still to be listed.
        is_complete: bool [0..],
        entries: Vec<SetAsideEntry<'a>> [0..],
        batches: Bytes<'a> [0..],
        // The bytes that the read has skipped.
        damaged_bytes: i64 [0..],
        // -1 after the last read.
        next_segment: i64 [0.., default -1],
        next_position: i64 [0..],
    }
    struct SetAsideEntry<'a> {
        path: Str<'a> [0..],
        topic: Str<'a> [0..],
        topic_id: Uuid [0..],
        partition_index: i32 [0..],
        cause: Str<'a> [0..],
        start_offset: i64 [0..],
        end_offset: i64 [0..],
        size_bytes: i64 [0..],
        // Each is -1 if there is none.
        set_aside_at: i64 [0..],
        expires_at: i64 [0..],
    }
}

pub(super) fn refusal(code: ErrorCode, message: &str) -> ManageSetAsideResponse<'static> {
    ManageSetAsideResponse {
        error_code: code.code(),
        error_message: Some(message.to_owned().into()),
        ..Default::default()
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: ManageSetAsideRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let state = &broker.state;
    let path_of =
        |dir: usize, folder: &str| format!("{}/{folder}", state.dir_health.get(&dir).map_or("", |it| &it.path));
    if request.action == LIST {
        let entries = broker.set_aside.all().map(|(dir, stray)| SetAsideEntry {
            path: path_of(dir, &stray.folder).into(),
            topic: stray.name.topic.as_str().into(),
            topic_id: stray.name.topic_id,
            partition_index: stray.name.partition,
            cause: stray.cause.name().into(),
            start_offset: stray.offsets.start,
            end_offset: stray.offsets.end,
            size_bytes: stray.bytes as i64,
            set_aside_at: stray.set_aside_at.unwrap_or(-1),
            expires_at: SetAside::expires_at(state, stray).unwrap_or(-1),
        });
        let is_complete = broker.set_aside.is_complete(state, &broker.replicas);
        return to
            .reply(&ManageSetAsideResponse { is_complete, entries: entries.collect(), ..Default::default() }, out);
    }
    let found = broker.set_aside.all().find_map(|(dir, stray)| {
        let removal = Removal::of_request(&request.topic, &stray.name.topic)?;
        (path_of(dir, &stray.folder) == *request.path).then(|| ((dir, stray.folder.clone()), removal))
    });
    match (request.action, found) {
        (_, None) => to.reply(&refusal(ErrorCode::ResourceNotFound, "No such records are set aside."), out),
        (READ, _) if *request.topic == *METADATA_TOPIC => {
            let message = "Metadata holds credentials, and cannot be copied. Read it on its host with kq dump-log.";
            to.reply(&refusal(ErrorCode::InvalidTopicException, message), out);
        }
        (READ, Some((entry, _))) => {
            let from = StrayCursor { segment: request.segment, position: request.position.max(0).unsigned_abs() };
            let send = respond(move |_, result, out| send_batches(to, result, out));
            broker.set_aside.read(cx!(broker, out), entry, from, send);
        }
        (DISCARD, Some((entry, removal))) => {
            broker.set_aside.discard(cx!(broker, out), entry, removal);
            to.reply(&ManageSetAsideResponse::default(), out);
        }
        _ => to.reply(&refusal(ErrorCode::InvalidRequest, "The action is unknown."), out),
    }
}

fn send_batches(to: ReplyTo, result: Result<StrayBatches, StorageError>, out: &mut Vec<Effect<'_>>) {
    let response = result.map(|StrayBatches { batches, damaged_bytes, next }| ManageSetAsideResponse {
        batches: batches.into(),
        damaged_bytes: damaged_bytes as i64,
        next_segment: next.map_or(-1, |next| next.segment),
        next_position: next.map_or(0, |next| next.position as i64),
        ..Default::default()
    });
    to.reply(&response.unwrap_or_else(|error| refusal(error.code, &error.message)), out);
}
