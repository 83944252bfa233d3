//! AddRaftVoter (80), v0–v1. Promotes an observing controller to a voter of the metadata quorum (KIP-853).
//!
//! The response is sent once the change is committed and known locally, even if a v1 request allows an earlier one.

use super::{Api, Context, ServedBy, required_fields};
use crate::broker::{Broker, ReplyTo, VoterChange, cx, respond};
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::Str;
use kq_meta::{Refusal, Reply};
use kq_step::Effect;

pub enum AddRaftVoter {}

impl Api for AddRaftVoter {
    const KEY: i16 = 80;
    const NAME: &'static str = "AddRaftVoter";
    const SERVED: (i16, i16) = (0, 1);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = AddRaftVoterRequest<'a>;
    type Response<'a> = AddRaftVoterResponse<'a>;

    required_fields! { AddRaftVoter(request):
        ack_when_committed [1..] if !request.ack_when_committed,
    }
}

message! {
    AddRaftVoterRequest<'a>: key 80, versions 0..=1, flexible 0;
    struct AddRaftVoterRequest<'a> {
        cluster_id: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        timeout_ms: i32 [0..],
        voter_id: i32 [0..],
        voter_directory_id: Uuid [0..],
        listeners: Vec<Listener<'a>> [0..],
        ack_when_committed: bool [1.., default true],
    }
    struct Listener<'a> {
        name: Str<'a> [0..],
        host: Str<'a> [0..],
        port: u16 [0..],
    }
}

message! {
    AddRaftVoterResponse<'a>: key 80, versions 0..=1, flexible 0;
    struct AddRaftVoterResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: AddRaftVoterRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    if let Some(refusal) = check_cluster_id(broker, request.cluster_id.as_deref()) {
        return send_response(to, Err(refusal), out);
    }
    let name = broker.state.settings.cluster.controller_listeners.first().map(|listener| listener.name.as_str());
    let listener =
        request.listeners.iter().find(|endpoint| name.is_some_and(|name| endpoint.name.eq_ignore_ascii_case(name)));
    let Some(listener) = listener else {
        let name = name.unwrap_or("CONTROLLER");
        let message = format!("Add voter request didn't include the default listener: {name}");
        return send_response(to, Err(Refusal::new(ErrorCode::InvalidRequest, message)), out);
    };
    let address = (!listener.host.is_empty() && listener.port > 0).then(|| (listener.host.to_string(), listener.port));
    let change = VoterChange::Add { id: request.voter_id, directory: request.voter_directory_id, address };
    let late = format!(
        "Node {} with directory {} is not an observer of the quorum, or has not caught up yet",
        request.voter_id,
        request.voter_directory_id.to_text()
    );
    let send = respond(move |_, reply, out| send_response(to, result_of(reply, late), out));
    broker.metadata.change_voters(cx!(broker, out), change, i64::from(request.timeout_ms), send);
}

fn send_response(to: ReplyTo, result: Result<(), Refusal>, out: &mut Vec<Effect<'_>>) {
    let (error_code, error_message) = error_fields(result);
    to.reply(&AddRaftVoterResponse { error_code, error_message, ..Default::default() }, out);
}

/// Converts the reply to a voter change into a result. `late` is the message for a timeout.
pub(super) fn result_of(reply: Option<Reply>, late: String) -> Result<(), Refusal> {
    match reply {
        Some(Reply::Done) => Ok(()),
        Some(Reply::Refused(refusal)) => Err(refusal),
        _ => Err(Refusal::new(ErrorCode::RequestTimedOut, late)),
    }
}

/// The error code and message for a response.
pub(super) fn error_fields(result: Result<(), Refusal>) -> (i16, Option<Str<'static>>) {
    match result {
        Ok(()) => (0, None),
        Err(refusal) => (refusal.code.code(), Some(refusal.message.into())),
    }
}

/// The error for a request that names a different cluster.
pub(super) fn check_cluster_id(broker: &Broker, id: Option<&str>) -> Option<Refusal> {
    let id = id.filter(|id| *id != broker.state.cluster_id && *id != broker.state.shown_cluster_id())?;
    let message = format!("The request is for cluster {id}, but this is cluster {}", broker.state.cluster_id);
    Some(Refusal::new(ErrorCode::InconsistentClusterId, message))
}
