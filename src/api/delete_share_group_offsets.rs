//! DeleteShareGroupOffsets (92), v0. Deletes the state that an empty share group has for some topics (KIP-932).

use super::share_state::UNKNOWN_PARTITION_MESSAGE;
use super::{Api, Context, dedup_names};
use crate::broker::procedures::share_groups::{Deletions, delete_state};
use crate::broker::{Broker, ReplyTo, respond};
use kq_base::message;
use kq_base::types::{ErrorCode, TopicId, Uuid};
use kq_base::wire::Str;
use kq_group::{GroupId, Refusal};
use kq_meta::feature;
use kq_step::Effect;

pub enum DeleteShareGroupOffsets {}

impl Api for DeleteShareGroupOffsets {
    const KEY: i16 = 92;
    const NAME: &'static str = "DeleteShareGroupOffsets";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = DeleteShareGroupOffsetsRequest<'a>;
    type Response<'a> = DeleteShareGroupOffsetsResponse<'a>;
}

message! {
    DeleteShareGroupOffsetsRequest<'a>: key 92, versions 0..=0, flexible 0;
    struct DeleteShareGroupOffsetsRequest<'a> {
        group_id: Str<'a> [0..],
        topics: Vec<DeleteShareGroupOffsetsRequestTopic<'a>> [0..],
    }
    struct DeleteShareGroupOffsetsRequestTopic<'a> {
        topic_name: Str<'a> [0..],
    }
}

message! {
    DeleteShareGroupOffsetsResponse<'a>: key 92, versions 0..=0, flexible 0;
    struct DeleteShareGroupOffsetsResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        responses: Vec<DeleteShareGroupOffsetsResponseTopic<'a>> [0..],
    }
    struct DeleteShareGroupOffsetsResponseTopic<'a> {
        topic_name: Str<'a> [0..],
        topic_id: Uuid [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
    }
}

pub fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: DeleteShareGroupOffsetsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let image = &broker.state.image;
    if feature::SHARE.level(image) == 0 {
        return refuse(to, ErrorCode::UnsupportedVersion.into(), out);
    }
    if request.group_id.is_empty() {
        return refuse(to, ErrorCode::InvalidGroupId.into(), out);
    }
    let names = dedup_names(request.topics.into_iter().map(|topic| topic.topic_name).collect());
    let ids: Vec<Option<TopicId>> = names.iter().map(|name| image.topic(name).map(|topic| topic.id)).collect();
    let topics = ids.iter().flatten().copied().collect();
    let answer = respond(move |_, result: Result<Deletions, Refusal>, out| match result {
        Ok(deletions) => {
            let responses = names.into_iter().zip(ids).map(|(name, id)| topic_result(name, id, &deletions)).collect();
            to.reply(&DeleteShareGroupOffsetsResponse { responses, ..Default::default() }, out);
        }
        Err(refusal) => refuse(to, refusal, out),
    });
    delete_state(broker, GroupId::from(&*request.group_id), Some(topics), answer, out);
}

fn topic_result(
    name: String,
    id: Option<TopicId>,
    deletions: &Deletions,
) -> DeleteShareGroupOffsetsResponseTopic<'static> {
    let unknown = |message: &str| (TopicId::ZERO, ErrorCode::UnknownTopicOrPartition, Some(message.to_owned()));
    let (topic_id, code, message) = match id.map(|id| (id, deletions.get(&id))) {
        None => unknown(UNKNOWN_PARTITION_MESSAGE),
        Some((_, None)) => unknown("There is no offset information to delete."),
        Some((id, Some(Some(error)))) => (id, error.code, error.message.clone()),
        Some((id, Some(None))) => (id, ErrorCode::None, None),
    };
    let error_code = code.code();
    let error_message = message.map(Str::Owned);
    DeleteShareGroupOffsetsResponseTopic { topic_name: name.into(), topic_id, error_code, error_message }
}

fn refuse(to: ReplyTo, refusal: Refusal, out: &mut Vec<Effect<'_>>) {
    let response = DeleteShareGroupOffsetsResponse {
        error_code: refusal.code.code(),
        error_message: refusal.message.map(Into::into),
        ..Default::default()
    };
    to.reply(&response, out);
}
