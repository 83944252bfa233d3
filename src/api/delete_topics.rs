//! DeleteTopics (20), v0–v6. Deletes topics by name or, from v6, by id (KIP-516).
//!
//! v5 adds error messages (KIP-599).

mod repeat;

use super::old_errors::error_for;
use super::{Api, Context, ServedBy, required_fields, throttle};
use crate::broker::{Broker, ReplyTo, respond};
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::{Message, Str};
use kq_config::declared;
use kq_config::setting::list;
use kq_meta::{Command, Refusal, Reply, ResourceType};
use kq_step::Effect;

pub enum DeleteTopics {}

impl Api for DeleteTopics {
    const KEY: i16 = 20;
    const NAME: &'static str = "DeleteTopics";
    const SERVED: (i16, i16) = (0, 6);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = DeleteTopicsRequest<'a>;
    type Response<'a> = DeleteTopicsResponse<'a>;

    required_fields! { DeleteTopics(request):
        topics [6..] if request.topics.len() > request.topic_names.len(),
    }
}

message! {
    DeleteTopicsRequest<'a>: key 20, versions 0..=6, flexible 4;
    struct DeleteTopicsRequest<'a> {
        topics: Vec<DeleteTopicState<'a>> [6..],
        topic_names: Vec<Str<'a>> [0..=5],
        timeout_ms: i32 [0..],
    }
    struct DeleteTopicState<'a> {
        name: Option<Str<'a>> [6.., null 6..],
        topic_id: Uuid [6..],
    }
}

message! {
    DeleteTopicsResponse<'a>: key 20, versions 0..=6, flexible 4;
    struct DeleteTopicsResponse<'a> {
        throttle_time_ms: i32 [1..],
        responses: Vec<DeletableTopicResult<'a>> [0..],
    }
    struct DeletableTopicResult<'a> {
        name: Option<Str<'a>> [0.., null 6.., default Some(Str::Borrowed(""))],
        topic_id: Uuid [6..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [5.., null 5..],
    }
}

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: DeleteTopicsRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let first_attempt = repeat::suffix(&broker.state.image, &request);
    let frame = broker.metadata.current_request_mut();
    let repeated = frame.and_then(|frame| match repeat::first_ids(&frame.bytes) {
        Some(_) => Some(frame.bytes.clone()),
        None => {
            // This node sends the request to the next controller if it loses leadership.
            frame.bytes.extend(first_attempt);
            None
        }
    });
    let first_ids = repeated.as_deref().and_then(repeat::first_ids);
    let mut wanted: Vec<(Option<String>, Uuid)> =
        request.topic_names.into_iter().map(|name| (Some(name.into_owned()), Uuid::ZERO)).collect();
    wanted.extend(request.topics.into_iter().map(|t| (t.name.map(|name| name.into_owned()), t.topic_id)));

    let mut responses = Vec::new();
    let mut ids = Vec::new();
    for (name, id) in wanted {
        let mut found = find(broker, name.as_deref(), id);
        if let (Some(first_ids), Some(name)) = (&first_ids, &name) {
            match (&found, first_ids.get(name.as_bytes())) {
                (Ok(current), first) if first != Some(current) => {
                    let message = "The controller's response was lost, and the topic with this name may have been \
                                   created since the request. It was not deleted.";
                    found = Err(Refusal::new(ErrorCode::RequestTimedOut, message));
                }
                (Err(refusal), Some(first)) if refusal.code == ErrorCode::UnknownTopicOrPartition => {
                    let name = Some(name.clone().into());
                    responses.push(DeletableTopicResult { name, topic_id: *first, error_code: 0, error_message: None });
                    continue;
                }
                _ => {}
            }
        }
        match found {
            Ok(found) if ids.contains(&found) => {
                let refusal = Refusal::new(ErrorCode::InvalidRequest, "The topic is named twice in this request.");
                responses.push(refused(name, id, refusal));
            }
            Ok(found) => {
                match check_registry(broker, found).and_then(|()| throttle::admit_deletion(broker, cx.to, found)) {
                    Ok(()) => ids.push(found),
                    Err(refusal) => responses.push(refused(name, id, refusal)),
                }
            }
            Err(refusal) => {
                let code = error_for::<DeleteTopics>(cx.to.version, refusal.code);
                responses.push(refused(name, id, Refusal::new(code, refusal.message)));
            }
        }
    }
    let to = cx.to;
    if ids.is_empty() {
        return to.reply(&DeleteTopicsResponse { responses, ..Default::default() }, out);
    }
    let names: Vec<(Uuid, String)> =
        ids.iter().filter_map(|id| Some((*id, broker.state.image.topic_by_id(*id)?.name.clone()))).collect();
    let send = respond(move |_, reply, out| send_response(to, names, responses, reply, out));
    broker.command(Command::DeleteTopics(ids), send, out);
}

fn send_response(
    to: ReplyTo,
    names: Vec<(Uuid, String)>,
    mut responses: Vec<DeletableTopicResult<'static>>,
    reply: Option<Reply>,
    out: &mut Vec<Effect<'_>>,
) {
    let results = match reply {
        Some(Reply::Deleted(results)) => results,
        other => {
            let refusal = Refusal::of(other);
            names.iter().map(|(id, _)| (*id, Err(refusal.clone()))).collect()
        }
    };
    for (id, result) in results {
        let name = names.iter().find(|(known, _)| *known == id).map(|(_, name)| name.clone());
        responses.push(match result {
            Ok(name) => {
                DeletableTopicResult { name: Some(name.into()), topic_id: id, error_code: 0, error_message: None }
            }
            Err(refusal) => refused(name, id, refusal),
        });
    }
    to.reply(&DeleteTopicsResponse { responses, ..Default::default() }, out);
}

/// The bytes that a broker appends to a request when it forwards it again, unless the request is already a repeat.
pub(super) fn repeat_suffix(broker: &Broker, body: &[u8], version: i16) -> Vec<u8> {
    let request = DeleteTopicsRequest::read_prefix(body, version).ok().filter(|_| repeat::first_ids(body).is_none());
    request.map(|request| repeat::suffix(&broker.state.image, &request)).unwrap_or_default()
}

fn find(broker: &Broker, name: Option<&str>, id: Uuid) -> Result<Uuid, Refusal> {
    if !broker.state.settings.delete_topic_enable {
        return Err(Refusal::new(
            ErrorCode::TopicDeletionDisabled,
            "Topic deletion is disabled (delete.topic.enable).",
        ));
    }
    match name {
        Some(_) if !id.is_zero() => {
            Err(Refusal::new(ErrorCode::InvalidRequest, "You may not specify both topic name and topic id."))
        }
        Some(name) => broker.state.image.topic(name).map(|topic| topic.id).ok_or_else(|| {
            Refusal::new(ErrorCode::UnknownTopicOrPartition, "This server does not host this topic-partition.")
        }),
        None => broker
            .state
            .image
            .topic_by_id(id)
            .map(|topic| topic.id)
            .ok_or_else(|| Refusal::new(ErrorCode::UnknownTopicId, "This server does not host this topic ID.")),
    }
}

/// Refuses the topic that the schema registry writes to, which it does only while the topic is compacted.
fn check_registry(broker: &Broker, id: Uuid) -> Result<(), Refusal> {
    let settings = &broker.state.settings;
    let image = &broker.state.image;
    let name = broker.state.settings.registry_topic.as_str();
    // Only the topic's own policy counts, not a default that it inherits from the brokers.
    let policy = image.overrides(ResourceType::Topic, name).get(declared!(Topic, "cleanup.policy"));
    // A dedicated controller does not know whether the brokers serve the registry.
    let is_in_use = image.topic(name).is_some_and(|topic| topic.id == id)
        && (settings.schema_registry.is_some() || !settings.cluster.roles.broker)
        && policy.is_some_and(|policy| list(policy).eq(["compact"]))
        && !image.is_mirrored(name);
    if !is_in_use {
        return Ok(());
    }
    let message = format!(
        "Topic '{name}' holds the schema registry, without which records cannot be decoded. To delete it anyway, first \
         run `kq topic alter {name} --set cleanup.policy=delete --set retention.ms=-1`."
    );
    Err(Refusal::new(ErrorCode::PolicyViolation, message))
}

fn refused(name: Option<String>, topic_id: Uuid, refusal: Refusal) -> DeletableTopicResult<'static> {
    DeletableTopicResult {
        name: name.map(Into::into),
        topic_id,
        error_code: refusal.code.code(),
        error_message: Some(refusal.message.into()),
    }
}
