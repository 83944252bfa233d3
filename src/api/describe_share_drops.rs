//! DescribeShareDrops (16033, kq only), v0. Counts the records that a share group has passed unprocessed and without a
//! dead letter, in the partitions that this broker has led since it started.

use super::{Api, Context};
use crate::broker::{Access, Broker};
use kq_base::message;
use kq_base::wire::Str;
use kq_security::acl::{Operation, ResourceKind};
use kq_step::Effect;

pub enum DescribeShareDrops {}

impl Api for DescribeShareDrops {
    const KEY: i16 = 16033;
    const NAME: &'static str = "DescribeShareDrops";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = DescribeShareDropsRequest<'a>;
    type Response<'a> = DescribeShareDropsResponse<'a>;
}

message! {
    DescribeShareDropsRequest<'a>: key 16033, versions 0..=0, flexible 0;
    struct DescribeShareDropsRequest<'a> {
        group_id: Str<'a> [0..],
    }
}

message! {
    DescribeShareDropsResponse<'a>: key 16033, versions 0..=0, flexible 0;
    struct DescribeShareDropsResponse<'a> {
        error_code: i16 [0..],
        topics: Vec<ShareDropsTopic<'a>> [0..],
    }
    struct ShareDropsTopic<'a> {
        topic: Str<'a> [0..],
        /// Offsets that retention or DeleteRecords has removed.
        deleted: i64 [0..],
        rejected: i64 [0..],
        /// Records that have reached the delivery limit.
        exhausted: i64 [0..],
        /// Offsets that compaction has removed.
        compacted: i64 [0..],
        /// The time since the last of them.
        age_ms: i64 [0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: DescribeShareDropsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let state = &broker.state;
    let caller = broker.security.caller(cx.to.conn, cx.to.slot, cx.peer);
    let access = Access::new(state, &caller).for_request(DescribeShareDrops::NAME, cx.peer.listener);
    let of_group = broker.share_partitions.drops().entries().filter(|(group, ..)| **group == *request.group_id);
    let topics = of_group.filter_map(|(_, id, drops)| {
        let topic = state
            .image
            .topic_by_id(id)
            .filter(|it| access.permits(Operation::Describe, ResourceKind::Topic, &it.name))?;
        let [deleted, rejected, exhausted, compacted] =
            drops.counts.by_reason().map(|(_, count)| count.try_into().unwrap_or(i64::MAX));
        let age_ms = state.now.saturating_sub(drops.last_at);
        Some(ShareDropsTopic { topic: topic.name.clone().into(), deleted, rejected, exhausted, compacted, age_ms })
    });
    cx.to.reply(&DescribeShareDropsResponse { error_code: 0, topics: topics.collect() }, out);
}
