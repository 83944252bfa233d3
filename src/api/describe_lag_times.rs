//! DescribeLagTimes (16038, kq only), v0. Reports the age of the oldest unprocessed record at each of some positions, in
//! partitions that this broker leads.
//!
//! A position needs DESCRIBE on its topic and on its share group, or CLUSTER_ACTION.

use super::{Api, Context};
use crate::broker::lag::{self, LagResult, LagTime, Position};
use crate::broker::{Access, Broker, cx, respond};
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::Str;
use kq_security::acl::{Operation, ResourceKind};
use kq_step::Effect;

/// The most positions in one request.
pub const POSITIONS_MAX: usize = lag::POSITIONS_MAX;

pub enum DescribeLagTimes {}

impl Api for DescribeLagTimes {
    const KEY: i16 = 16038;
    const NAME: &'static str = "DescribeLagTimes";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = DescribeLagTimesRequest<'a>;
    type Response<'a> = DescribeLagTimesResponse;
}

message! {
    DescribeLagTimesRequest<'a>: key 16038, versions 0..=0, flexible 0;
    struct DescribeLagTimesRequest<'a> {
        positions: Vec<LagPosition<'a>> [0..],
    }
    struct LagPosition<'a> {
        topic_id: Uuid [0..],
        partition_index: i32 [0..],
        /// -1 stands for the log start offset.
        offset: i64 [0..],
        /// Null for every other type of group.
        share_group: Option<Str<'a>> [0.., null 0..],
    }
}

message! {
    DescribeLagTimesResponse: key 16038, versions 0..=0, flexible 0;
    struct DescribeLagTimesResponse {
        error_code: i16 [0..],
        /// One for each position, in order.
        times: Vec<PositionTime> [0..],
    }
    struct PositionTime {
        error_code: i16 [0..],
        /// -1 if the record has no timestamp.
        age_ms: i64 [0..],
        retention_ratio: f64 [0..],
        /// The record is only in the bucket.
        is_estimate: bool [0..],
    }
}

impl PositionTime {
    fn of(result: LagResult) -> PositionTime {
        let LagTime { age_ms, retention_ratio, is_estimate } = result.unwrap_or_default();
        let error_code = result.err().map_or(0, ErrorCode::code);
        PositionTime { error_code, age_ms: age_ms.unwrap_or(-1), retention_ratio, is_estimate }
    }

    pub(super) fn into_result(self) -> LagResult {
        let PositionTime { error_code, age_ms, retention_ratio, is_estimate } = self;
        let lag_time = LagTime { age_ms: (age_ms >= 0).then_some(age_ms), retention_ratio, is_estimate };
        if error_code == 0 { Ok(lag_time) } else { Err(ErrorCode::from_code(error_code)) }
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: DescribeLagTimesRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    if !(1..=POSITIONS_MAX).contains(&request.positions.len()) {
        let error_code = ErrorCode::InvalidRequest.code();
        return to.reply(&DescribeLagTimesResponse { error_code, times: Vec::new() }, out);
    }
    let caller = broker.security.caller(to.conn, to.slot, cx.peer);
    let access = Access::new(&broker.state, &caller).for_request(DescribeLagTimes::NAME, cx.peer.listener);
    let refusals: Vec<Option<ErrorCode>> = request.positions.iter().map(|at| check(&access, at).err()).collect();
    let allowed = request.positions.into_iter().zip(&refusals).filter(|(_, refusal)| refusal.is_none());
    let positions = allowed.map(|(at, _)| Position {
        topic: at.topic_id,
        partition: at.partition_index,
        offset: at.offset,
        group: at.share_group.as_deref().unwrap_or_default().into(),
        is_share_group: at.share_group.is_some(),
    });
    let positions = positions.collect();
    let operation = respond(move |_, results: Vec<LagResult>, out| {
        let mut results = results.into_iter();
        let times = refusals.into_iter().filter_map(|refusal| refusal.map(Err).or_else(|| results.next()));
        to.reply(&DescribeLagTimesResponse { error_code: 0, times: times.map(PositionTime::of).collect() }, out);
    });
    let sources = (broker.replicas.table(), &broker.share_partitions);
    broker.lag_searches.submit(cx!(broker, out), sources, positions, operation);
}

fn check(access: &Access<'_>, position: &LagPosition<'_>) -> Result<(), ErrorCode> {
    let topic = access.image().topic_by_id(position.topic_id).ok_or(ErrorCode::UnknownTopicId)?;
    let may_describe = |kind, name: &str| access.allows(Operation::Describe, kind, name);
    match position.share_group.as_deref() {
        _ if access.permits_cluster(Operation::ClusterAction) => Ok(()),
        _ if !may_describe(ResourceKind::Topic, &topic.name) => Err(ErrorCode::TopicAuthorizationFailed),
        Some(group) if !may_describe(ResourceKind::Group, group) => Err(ErrorCode::GroupAuthorizationFailed),
        _ => Ok(()),
    }
}
