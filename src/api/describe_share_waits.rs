//! DescribeShareWaits (16026, kq only), v0. Reports a share group's waiting records in the partitions that this broker
//! leads. A partition is listed only if the group has a back-off, a delay or key order, and has fetched from it lately.

use super::{Api, Context};
use crate::broker::{Access, Broker};
use kq_base::message;
use kq_base::types::TopicId;
use kq_base::wire::Str;
use kq_security::acl::{Operation, ResourceKind};
use kq_share::SharePartitionKey;
use kq_step::Effect;
use std::collections::BTreeMap;

pub enum DescribeShareWaits {}

impl Api for DescribeShareWaits {
    const KEY: i16 = 16026;
    const NAME: &'static str = "DescribeShareWaits";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = DescribeShareWaitsRequest<'a>;
    type Response<'a> = DescribeShareWaitsResponse<'a>;
}

message! {
    DescribeShareWaitsRequest<'a>: key 16026, versions 0..=0, flexible 0;
    struct DescribeShareWaitsRequest<'a> {
        group_id: Str<'a> [0..],
    }
}

message! {
    DescribeShareWaitsResponse<'a>: key 16026, versions 0..=0, flexible 0;
    struct DescribeShareWaitsResponse<'a> {
        error_code: i16 [0..],
        partitions: Vec<ShareWaitsPartition<'a>> [0..],
    }
    struct ShareWaitsPartition<'a> {
        topic: Str<'a> [0..],
        partition_index: i32 [0..],
        backing_off: i64 [0..],
        blocked_by_key: i64 [0..],
        /// The offsets from the first that is not due to the high watermark.
        delayed: i64 [0..],
        /// The time until the next record is due, or -1.
        next_due_in_ms: i64 [0.., default -1],
        /// Whether first deliveries are paused at the limit of waiting records.
        is_paused: bool [0..],
        /// The first unfinished record of the key that blocks the most, or -1. Reading the key needs READ on the topic.
        blocking_offset: i64 [0.., default -1],
        /// The records that wait behind it.
        blocking_backlog: i64 [0..],
        /// Conflicts between the group's settings and the topic's, each with its remedy.
        warnings: Vec<Str<'a>> [0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: DescribeShareWaitsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let caller = broker.security.caller(cx.to.conn, cx.to.slot, cx.peer);
    let state = &broker.state;
    let replicas = broker.replicas.table();
    let access = Access::new(state, &caller).for_request(DescribeShareWaits::NAME, cx.peer.listener);
    let group: &str = &request.group_id;
    let settings = state.share_group_settings(group);
    let mut partitions = Vec::new();
    let mut warnings = BTreeMap::new();
    let first = SharePartitionKey { group: group.into(), topic_id: TopicId::ZERO, partition: 0 };
    let loaded = broker.share_partitions.progress_from(Some(&first));
    for (key, log, ..) in loaded.take_while(|(key, ..)| key.group == first.group) {
        let leader = replicas.leader_at(log, -1).ok();
        let (Some(leader), Some(topic)) = (leader, state.image.topic_by_id(key.topic_id)) else { continue };
        if !access.permits(Operation::Describe, ResourceKind::Topic, &topic.name) {
            continue;
        }
        let Some(waits) = broker.share_partitions.waits_of(key) else { continue };
        let of_topic = warnings.entry(key.topic_id).or_insert_with(|| {
            // The warnings quote the settings of both.
            let may_read = |kind, name: &str| access.permits(Operation::DescribeConfigs, kind, name);
            let is_visible = may_read(ResourceKind::Group, group) && may_read(ResourceKind::Topic, &topic.name);
            if is_visible {
                settings.wait_warnings(&topic.name, &state.topic_settings(&topic.name))
            } else {
                Vec::new()
            }
        });
        let (blocking_offset, blocking_backlog) = waits.worst_key.unwrap_or((-1, 0));
        partitions.push(ShareWaitsPartition {
            topic: topic.name.clone().into(),
            partition_index: key.partition,
            backing_off: waits.backing_off,
            blocked_by_key: waits.blocked_by_key,
            delayed: waits.delayed_from.map_or(0, |from| (leader.high_watermark() - from).max(0)),
            next_due_in_ms: waits.next_due.map_or(-1, |due| due.saturating_sub(state.now).max(0)),
            is_paused: waits.is_paused,
            blocking_offset,
            blocking_backlog,
            warnings: of_topic.iter().cloned().map(Into::into).collect(),
        });
    }
    cx.to.reply(&DescribeShareWaitsResponse { error_code: 0, partitions }, out);
}
