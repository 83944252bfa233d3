//! ReconcileShareState (16032, kq only), v0. A partition's leader sends it before it reads a share-partition's state.
//! The coordinator forgets the state of records that the leader's log has lost.

use super::share_state::{Outcome, Topics, submit};
use super::{Api, Context};
use crate::broker::{Broker, ReplyTo, respond};
use kq_base::message;
use kq_base::types::{Partition, Uuid};
use kq_base::wire::Str;
use kq_share::{LogEpochs, StateRequest};
use kq_step::Effect;

pub(crate) enum ReconcileShareState {}

impl Api for ReconcileShareState {
    const KEY: i16 = 16032;
    const NAME: &'static str = "ReconcileShareState";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = ReconcileShareStateRequest<'a>;
    type Response<'a> = ReconcileShareStateResponse<'a>;
}

message! {
    ReconcileShareStateRequest<'a>: key 16032, versions 0..=0, flexible 0;
    struct ReconcileShareStateRequest<'a> {
        group_id: Str<'a> [0..],
        topics: Vec<ReconcileTopic> [0..],
    }
    struct ReconcileTopic {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionData> [0..],
    }
    struct PartitionData {
        partition: i32 [0..],
        leader_epoch: i32 [0..],
        end_offset: i64 [0..],
        epochs: Vec<EpochStart> [0..],
    }
    struct EpochStart {
        epoch: i32 [0..],
        start_offset: i64 [0..],
    }
}

message! {
    ReconcileShareStateResponse<'a>: key 16032, versions 0..=0, flexible 0;
    struct ReconcileShareStateResponse<'a> {
        results: Vec<ReconcileResult<'a>> [0..],
    }
    struct ReconcileResult<'a> {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionResult<'a>> [0..],
    }
    struct PartitionResult<'a> {
        partition: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
    }
}

impl PartitionData {
    pub(super) fn new(partition: Partition, log: &LogEpochs) -> PartitionData {
        let epochs = log.starts.iter().map(|&(epoch, start_offset)| EpochStart { epoch, start_offset }).collect();
        PartitionData { partition, leader_epoch: log.leader_epoch, end_offset: log.end, epochs }
    }

    fn request(&self) -> StateRequest {
        let starts = self.epochs.iter().map(|start| (start.epoch, start.start_offset)).collect();
        StateRequest::Reconcile(LogEpochs { leader_epoch: self.leader_epoch, starts, end: self.end_offset })
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: ReconcileShareStateRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let entry = |data: &PartitionData| (data.partition, Ok(data.request()));
    let topics = request.topics.iter().map(|topic| (topic.topic_id, topic.partitions.iter().map(entry).collect()));
    let send = respond(move |_, topics, out| send_response(to, topics, out));
    submit(broker, &request.group_id, topics.collect(), send, out);
}

fn send_response(to: ReplyTo, topics: Topics<Outcome>, out: &mut Vec<Effect<'_>>) {
    let result = |(partition, Outcome { error_code, error_message, .. })| PartitionResult {
        partition,
        error_code,
        error_message,
    };
    let results = topics.into_iter().map(|(topic_id, partitions)| ReconcileResult {
        topic_id,
        partitions: partitions.into_iter().map(result).collect(),
    });
    to.reply(&ReconcileShareStateResponse { results: results.collect() }, out);
}
