//! ExportShareState (16030, kq only), v0. Returns the stored state of a group's share-partitions that this broker coordinates,
//! for a mirror to copy. It leaves out the topics that the caller may not describe.

use super::{Api, Context};
use crate::broker::{Access, Broker};
use kq_base::message;
use kq_base::wire::{Bytes, Str};
use kq_security::acl::{Operation, ResourceKind};
use kq_share::state::to_text;
use kq_step::Effect;

pub(crate) enum ExportShareState {}

impl Api for ExportShareState {
    const KEY: i16 = 16030;
    const NAME: &'static str = "ExportShareState";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = ExportShareStateRequest<'a>;
    type Response<'a> = ExportShareStateResponse<'a>;
}

message! {
    ExportShareStateRequest<'a>: key 16030, versions 0..=0, flexible 0;
    struct ExportShareStateRequest<'a> {
        group_id: Str<'a> [0..],
    }
}

message! {
    ExportShareStateResponse<'a>: key 16030, versions 0..=0, flexible 0;
    struct ExportShareStateResponse<'a> {
        error_code: i16 [0..],
        partitions: Vec<ExportedSharePartition<'a>> [0..],
    }
    struct ExportedSharePartition<'a> {
        topic: Str<'a> [0..],
        partition_index: i32 [0..],
        state_epoch: i32 [0..],
        start_offset: i64 [0..],
        /// The state batches, as text.
        states: Bytes<'a> [0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: ExportShareStateRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let caller = broker.security.caller(cx.to.conn, cx.to.slot, cx.peer);
    let access = Access::new(&broker.state, &caller).for_request(ExportShareState::NAME, cx.peer.listener);
    let group: &str = &request.group_id;
    let mut partitions = Vec::new();
    for (_, shard) in broker.share_coordinator.loaded_shards(0) {
        for (key, state) in shard.states_from(group).take_while(|(key, _)| *key.group == *group) {
            let topic = broker.state.image.topic_by_id(key.topic_id);
            let topic = topic.filter(|topic| access.permits(Operation::Describe, ResourceKind::Topic, &topic.name));
            partitions.extend(topic.map(|topic| ExportedSharePartition {
                topic: topic.name.clone().into(),
                partition_index: key.partition,
                state_epoch: state.state_epoch,
                start_offset: state.start_offset,
                states: to_text(&state.batches, usize::MAX).into_bytes().into(),
            }));
        }
    }
    cx.to.reply(&ExportShareStateResponse { error_code: 0, partitions }, out);
}
