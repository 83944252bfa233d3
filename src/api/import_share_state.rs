//! ImportShareState (16031, kq only), v0. Like AlterShareGroupOffsets, but also sets the states of the records after the
//! start offsets, as a backup has them.

use super::{Api, Context};
use crate::broker::procedures::share_groups::{Alteration, StateResults, first_error};
use crate::broker::{Broker, ReplyTo, respond};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_group::{GroupId, Refusal};
use kq_share::state::{clip, from_text};
use kq_step::Effect;
use std::collections::BTreeMap;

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
    if request.group_id.is_empty() {
        return send_response(to, ErrorCode::InvalidGroupId, out);
    }
    let mut start_offsets = BTreeMap::new();
    let mut batches = BTreeMap::new();
    for part in &request.partitions {
        let topic = image.topic(&part.topic).filter(|topic| image.partition(topic.id, part.partition_index).is_some());
        let Some(topic) = topic else { return send_response(to, ErrorCode::UnknownTopicOrPartition, out) };
        let Some(states) = from_text(&part.states).filter(|_| part.start_offset >= 0) else {
            return send_response(to, ErrorCode::InvalidRequest, out);
        };
        start_offsets.insert((topic.id, part.partition_index), part.start_offset);
        batches.insert((topic.id, part.partition_index), clip(&states, part.end_offset));
    }
    let group = GroupId::from(&*request.group_id);
    let operation = respond(move |_, result: Result<StateResults, Refusal>, out| {
        let result = result.map_err(|refusal| refusal.code).and_then(|results| first_error(&results));
        send_response(to, result.err().unwrap_or(ErrorCode::None), out);
    });
    Alteration { group, batches, operation }.start(broker, start_offsets, out);
}

fn send_response(to: ReplyTo, code: ErrorCode, out: &mut Vec<Effect<'_>>) {
    to.reply(&ImportShareStateResponse { error_code: code.code() }, out);
}
