//! DescribeTopicUsage (16037, kq only), v0. Reports when topics were last written or read, as far as this broker knows.
//!
//! The client asks every broker, and takes the shortest times. A topic that the caller may not describe is left out.

pub use crate::broker::clients::UsageGap;

use super::{Api, Context};
use crate::broker::{Access, Broker};
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_security::acl::{Operation, ResourceKind};
use kq_step::Effect;

/// The most topics in one request.
pub const TOPICS_MAX: usize = 2_000;

pub enum DescribeTopicUsage {}

impl Api for DescribeTopicUsage {
    const KEY: i16 = 16037;
    const NAME: &'static str = "DescribeTopicUsage";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = DescribeTopicUsageRequest;
    type Response<'a> = DescribeTopicUsageResponse;
}

message! {
    DescribeTopicUsageRequest: key 16037, versions 0..=0, flexible 0;
    struct DescribeTopicUsageRequest {
        topics: Vec<Uuid> [0..],
    }
}

message! {
    DescribeTopicUsageResponse: key 16037, versions 0..=0, flexible 0;
    struct DescribeTopicUsageResponse {
        error_code: i16 [0..],
        topics: Vec<TopicUsage> [0..],
    }
    struct TopicUsage {
        topic_id: Uuid [0..],
        /// The time since the last known use, or -1.
        used_ms_ago: i64 [0..],
        /// The time for which there has certainly been no use.
        idle_ms: i64 [0..],
        /// A [`UsageGap`], which says what ends that time.
        gap: i8 [0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: DescribeTopicUsageRequest,
    out: &mut Vec<Effect<'_>>,
) {
    if request.topics.len() > TOPICS_MAX {
        let error_code = ErrorCode::InvalidRequest.code();
        return cx.to.reply(&DescribeTopicUsageResponse { error_code, topics: Vec::new() }, out);
    }
    let state = &broker.state;
    let caller = broker.security.caller(cx.to.conn, cx.to.slot, cx.peer);
    let access = Access::new(state, &caller);
    let existing = request.topics.into_iter().filter_map(|id| state.image.topic_by_id(id));
    let visible = existing.filter(|topic| access.permits(Operation::Describe, ResourceKind::Topic, &topic.name));
    let topics = visible.map(|topic| {
        let known = broker.usage.known(state, topic.id, &topic.name);
        TopicUsage {
            topic_id: topic.id,
            used_ms_ago: known.used_at.map_or(-1, |at| (cx.now - at).max(0)),
            idle_ms: (cx.now - known.idle_since).max(0),
            gap: known.gap as i8,
        }
    });
    cx.to.reply(&DescribeTopicUsageResponse { error_code: 0, topics: topics.collect() }, out);
}
