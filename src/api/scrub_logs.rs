//! ScrubLogs (16024, kq only), v0. Starts a scrub of a broker's logs, reports its findings, and gives up lost ranges.

pub use crate::broker::repair::RangeState;

use super::{Api, Context};
use crate::broker::{Broker, cx};
use kq_base::message;
use kq_base::types::{ErrorCode, META_LOG, Uuid};
use kq_base::wire::Str;
use kq_step::Effect;

/// Maximum number of ranges in a response. Those that are still damaged come first.
const RANGES_MAX: usize = 10_000;

pub enum ScrubLogs {}

impl Api for ScrubLogs {
    const KEY: i16 = 16024;
    const NAME: &'static str = "ScrubLogs";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = ScrubLogsRequest<'a>;
    type Response<'a> = ScrubLogsResponse<'a>;
}

message! {
    ScrubLogsRequest<'a>: key 16024, versions 0..=0, flexible 0;
    struct ScrubLogsRequest<'a> {
        // Empty for all logs.
        topic: Str<'a> [0..],
        start: bool [0..],
        // A range is ignored unless it is exactly as reported, and every source was tried.
        give_up: Vec<LostRange<'a>> [0..],
    }
    struct LostRange<'a> {
        topic: Str<'a> [0..],
        partition_index: i32 [0..],
        start_offset: i64 [0..],
        end_offset: i64 [0..],
    }
}

message! {
    ScrubLogsResponse<'a>: key 16024, versions 0..=0, flexible 0;
    struct ScrubLogsResponse<'a> {
        error_code: i16 [0..],
        // Changes with a restart, which ends the pass.
        incarnation_id: Uuid [0..],
        is_running: bool [0..],
        checked_bytes: i64 [0..],
        total_bytes: i64 [0..],
        ranges: Vec<ScrubbedRange<'a>> [0..],
    }
    struct ScrubbedRange<'a> {
        topic: Str<'a> [0..],
        partition_index: i32 [0..],
        start_offset: i64 [0..],
        end_offset: i64 [0..],
        state: i8 [0..],
    }
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: ScrubLogsRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let wanted = Some(&*request.topic).filter(|topic| !topic.is_empty());
    if request.start {
        let logs = wanted.map(|topic| {
            let all = broker.replicas.table().all_hosted();
            all.filter(|(_, hosted)| hosted.name.topic == topic).map(|(log, _)| log).collect()
        });
        broker.repairs.start_pass(cx!(broker, out), logs);
    }
    for lost in request.give_up.iter().take(RANGES_MAX) {
        let topic = broker.state.image.topic(&lost.topic);
        if let Some(log) = topic.and_then(|topic| broker.replicas.table().find(topic.id, lost.partition_index)) {
            broker.repairs.give_up(broker.state.now, log, &(lost.start_offset..lost.end_offset));
        }
    }
    let Broker { repairs, replicas, state, .. } = &*broker;
    let ranges = repairs.ranges().filter_map(|(log, range, state)| {
        let (topic, partition_index) = match replicas.table().hosted(log) {
            Some(hosted) => (hosted.name.topic.as_str(), hosted.name.partition),
            None if log == META_LOG => ("__cluster_metadata", 0),
            None => return None,
        };
        let start_offset = range.start;
        let end_offset = range.end;
        let state = state as i8;
        let found = ScrubbedRange { topic: topic.into(), partition_index, start_offset, end_offset, state };
        wanted.is_none_or(|wanted| wanted == topic).then_some(found)
    });
    let response = ScrubLogsResponse {
        error_code: if repairs.progress().has_failed && !repairs.progress().is_running {
            ErrorCode::KafkaStorageError.code()
        } else {
            0
        },
        incarnation_id: state.incarnation,
        is_running: repairs.progress().is_running,
        checked_bytes: repairs.progress().checked_bytes as i64,
        total_bytes: repairs.progress().total_bytes as i64,
        ranges: ranges.take(RANGES_MAX).collect(),
    };
    cx.to.reply(&response, out);
}
