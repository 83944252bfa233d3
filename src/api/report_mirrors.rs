//! ReportMirrors (16005, kq only), v0. A broker tells the controller how far it has copied, and learns the same of the
//! other brokers. It is sent only while the metadata has a mirror, which every broker then supports.

use super::{Api, Context, ServedBy};
use crate::broker::{Broker, MirrorInput};
use kq_base::message;
use kq_base::types::Uuid;
use kq_base::wire::{Message, Str, Writer};
use kq_step::Effect;

pub(crate) enum ReportMirrors {}

impl Api for ReportMirrors {
    const KEY: i16 = 16005;
    const NAME: &'static str = "ReportMirrors";
    const SERVED: (i16, i16) = (0, 0);
    const AT: ServedBy = ServedBy::Internal;
    type Request<'a> = ReportMirrorsRequest<'a>;
    type Response<'a> = ReportMirrorsResponse<'a>;
}

message! {
    ReportMirrorsRequest<'a>: key 16005, versions 0..=0, flexible 0;
    struct ReportMirrorsRequest<'a> {
        broker_id: i32 [0..],
        mirrors: Vec<MirrorReport<'a>> [0..],
        needed_limits: Vec<NeededLimit> [0.., tag 0],
    }
    /// A topic whose copy needs a larger `retention.bytes` than its source has.
    struct NeededLimit {
        topic_id: Uuid [0..],
        retention_bytes: i64 [0..],
    }
    struct MirrorReport<'a> {
        name: Str<'a> [0..],
        bytes_per_second: i64 [0..],
        groups: i32 [0..],
        group_sync_age_ms: i64 [0.., default -1],
        group_problem: Option<Str<'a>> [0.., null 0..],
        /// The promotion for which the groups of `synced` have had their last sync.
        promotion: i32 [0..],
        synced: Vec<OffsetsPartition> [0..],
        topics: Vec<TopicReport<'a>> [0..],
    }
    /// A partition of `__consumer_offsets`.
    struct OffsetsPartition {
        partition_index: i32 [0..],
        leader_epoch: i32 [0..],
    }
    struct TopicReport<'a> {
        topic_id: Uuid [0..],
        /// The topic's state and attempt in this broker's metadata.
        state: i8 [0..],
        attempt: i32 [0..],
        /// The partitions whose offsets for this topic are clamped to its ends.
        clamped: Vec<OffsetsPartition> [0..],
        partitions: Vec<PartitionReport<'a>> [0..],
    }
    struct PartitionReport<'a> {
        partition_index: i32 [0..],
        leader_epoch: i32 [0..],
        high_watermark: i64 [0..],
        /// Everything that the leader has appended is committed.
        is_committed: bool [0..],
        /// The copy agrees with the source's current leader.
        is_verified: bool [0..],
        source_start_offset: i64 [0..],
        source_end_offset: i64 [0..],
        lag_ms: i64 [0..],
        contact_age_ms: i64 [0..],
        failure: Option<Str<'a>> [0.., null 0..],
        delay: Option<Str<'a>> [0.., null 0..],
    }
}

message! {
    ReportMirrorsResponse<'a>: key 16005, versions 0..=0, flexible 0;
    struct ReportMirrorsResponse<'a> {
        error_code: i16 [0..],
        mirrors: Vec<MirrorProgress<'a>> [0..],
    }
    struct MirrorProgress<'a> {
        name: Str<'a> [0..],
        /// The number of brokers that share the byte rate.
        busy_brokers: i32 [0..],
        topics: Vec<TopicProgress> [0..],
    }
    struct TopicProgress {
        topic_id: Uuid [0..],
        /// By partition; -1 if unknown.
        high_watermarks: Vec<i64> [0..],
    }
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: ReportMirrorsRequest<'_>, _: &mut Vec<Effect<'_>>) {
    let mut body = Writer::new();
    request.write(&mut body, cx.to.version);
    broker.mirror_inbox.push(MirrorInput::Report { to: cx.to, body: body.into_bytes() });
}
