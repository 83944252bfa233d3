//! ImportShareState (16031, kq only), v0. Like AlterShareGroupOffsets, but also sets the states of the records after the
//! start offsets, as a backup has them.

use super::share_groups::{StateResults, ensure_enabled, first_error, initialize_with_batches};
use super::{Api, Context};
use crate::broker::{Broker, cx, respond, then};
use crate::error::ErrorCode;
use crate::group::share::{Command, CommandResult, Reply};
use crate::group::{GroupId, Refusal};
use crate::message;
use crate::share::state::{clip, from_text};
use crate::step::Effect;
use crate::wire::Str;
use std::collections::BTreeMap;
use std::sync::Arc;

pub enum ImportShareState {}

impl Api for ImportShareState {
    const KEY: i16 = 16031;
    const NAME: &'static str = "ImportShareState";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = ImportShareStateRequest<'a>;
    type Response<'a> = ImportShareStateResponse;
}

message! {
    ImportShareStateRequest<'a>: key 16031, versions 0..=0, flexible 0;
    struct ImportShareStateRequest<'a> {
        group_id: Str<'a> [0..],
        partitions: Vec<ImportedSharePartition<'a>> [0..],
    }
    struct ImportedSharePartition<'a> {
        topic: Str<'a> [0..],
        partition_index: i32 [0..],
        start_offset: i64 [0..],
        /// The end of the restored records. The states beyond it are dropped.
        end_offset: i64 [0..],
        /// The state batches, as the backup has them in an offset's metadata.
        states: Str<'a> [0..],
    }
}

message! {
    ImportShareStateResponse: key 16031, versions 0..=0, flexible 0;
    struct ImportShareStateResponse {
        error_code: i16 [0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: ImportShareStateRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let image = &broker.state.image;
    let answer = move |code: ErrorCode, out: &mut Vec<Effect<'_>>| {
        to.reply(&ImportShareStateResponse { error_code: code.code() }, out);
    };
    if request.group_id.is_empty() {
        return answer(ErrorCode::InvalidGroupId, out);
    }
    let mut start_offsets = BTreeMap::new();
    let mut batches = BTreeMap::new();
    for part in &request.partitions {
        let topic = image.topic(&part.topic).filter(|topic| image.partition(topic.id, part.partition_index).is_some());
        let Some(topic) = topic else { return answer(ErrorCode::UnknownTopicOrPartition, out) };
        let Some(states) = from_text(&part.states).filter(|_| part.start_offset >= 0) else {
            return answer(ErrorCode::InvalidRequest, out);
        };
        start_offsets.insert((topic.id, part.partition_index), part.start_offset);
        batches.insert((topic.id, part.partition_index), clip(&states, part.end_offset));
    }
    let done = respond(move |_, result: Result<StateResults, Refusal>, out| {
        let result = result.map_err(|refusal| refusal.code).and_then(|results| first_error(&results));
        answer(result.err().unwrap_or(ErrorCode::None), out);
    });
    let group = GroupId::from(&*request.group_id);
    let id = Arc::clone(&group);
    let write = then(move |broker, result: CommandResult, out| match result {
        Ok(Reply::Initialize(initialization)) => {
            initialize_with_batches(broker, id, (initialization, batches), done, out)
        }
        Ok(other) => unreachable!("the reply to AlterOffsets is {other:?}"),
        Err(refusal) => done.complete(broker, Err(refusal), out),
    });
    let alter = then(move |broker, enabled: Result<(), Refusal>, out| match enabled {
        Ok(()) => {
            broker.groups.submit(
                cx!(broker, out),
                &mut broker.replicas,
                &group,
                Command::AlterOffsets(start_offsets),
                write,
            );
        }
        Err(refusal) => answer(refusal.code, out),
    });
    ensure_enabled(broker, alter, out);
}
