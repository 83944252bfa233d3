//! StreamsGroupTopologyDescriptionUpdate (93), v0. Uploads the processors of a topology for display (KIP-1331).
//!
//! Kafka stores descriptions only through a plugin, and has none by default. Like such a broker, kq never asks a member
//! for a description, and refuses one that is sent anyway.

use super::streams_group_heartbeat::is_enabled;
use super::{Api, Context};
use crate::broker::Broker;
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_step::Effect;

pub(crate) enum StreamsGroupTopologyDescriptionUpdate {}

impl Api for StreamsGroupTopologyDescriptionUpdate {
    const KEY: i16 = 93;
    const NAME: &'static str = "StreamsGroupTopologyDescriptionUpdate";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = StreamsGroupTopologyDescriptionUpdateRequest<'a>;
    type Response<'a> = StreamsGroupTopologyDescriptionUpdateResponse<'a>;
}

message! {
    StreamsGroupTopologyDescriptionUpdateRequest<'a>: key 93, versions 0..=0, flexible 0;
    struct StreamsGroupTopologyDescriptionUpdateRequest<'a> {
        group_id: Str<'a> [0..],
        member_id: Str<'a> [0..],
        topology_epoch: i32 [0..],
        topology_description: TopologyDescription<'a> [0..],
    }
    struct TopologyDescription<'a> {
        subtopologies: Vec<TopologyDescriptionSubtopology<'a>> [0..],
        global_stores: Vec<TopologyDescriptionGlobalStore<'a>> [0..],
    }
    struct TopologyDescriptionSubtopology<'a> {
        subtopology_id: Str<'a> [0..],
        nodes: Vec<TopologyDescriptionNode<'a>> [0..],
    }
    struct TopologyDescriptionNode<'a> {
        name: Str<'a> [0..],
        node_type: i8 [0..],
        source_topics: Vec<Str<'a>> [0..],
        sink_topic: Option<Str<'a>> [0.., null 0..],
        stores: Vec<Str<'a>> [0..],
        successors: Vec<Str<'a>> [0..],
    }
    struct TopologyDescriptionGlobalStore<'a> {
        source: TopologyDescriptionNode<'a> [0..],
        processor: TopologyDescriptionNode<'a> [0..],
    }
}

message! {
    StreamsGroupTopologyDescriptionUpdateResponse<'a>: key 93, versions 0..=0, flexible 0;
    struct StreamsGroupTopologyDescriptionUpdateResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    _: StreamsGroupTopologyDescriptionUpdateRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let response = StreamsGroupTopologyDescriptionUpdateResponse {
        error_code: ErrorCode::UnsupportedVersion.code(),
        error_message: is_enabled(broker)
            .then(|| "The broker has no streams group topology description plugin configured.".into()),
        ..Default::default()
    };
    cx.to.reply(&response, out);
}
