//! The steps shared by the APIs that change ACLs, quotas and SCRAM credentials.

use crate::broker::{Broker, cx, respond};
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_meta::{Image, Refusal, Reply, SecurityChange};
use kq_step::Effect;

/// The controller's current state, including uncommitted changes. A decision based on it holds if it is submitted in
/// the same step. If this node is not the active controller, that submission is refused.
pub(super) fn latest_image<'b>(broker: &'b mut Broker, out: &mut Vec<Effect<'_>>) -> &'b Image {
    broker.metadata.ensure_controller_active(cx!(broker, out));
    broker.cache().latest_image()
}

/// Submits changes to the controller, which applies all or none. `send` runs once they are committed. It also waits if
/// there are no changes, because the state that the request was decided against may be uncommitted.
pub(super) fn submit(
    broker: &mut Broker,
    changes: Vec<SecurityChange>,
    send: impl FnOnce(Result<(), Refusal>, &mut Vec<Effect<'_>>) + Send + 'static,
    out: &mut Vec<Effect<'_>>,
) {
    let done = move |_: &Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| match reply {
        Some(Reply::Done) => send(Ok(()), out),
        other => send(Err(Refusal::of(other)), out),
    };
    broker.metadata.submit_security(cx!(broker, out), changes, respond(done));
}

/// ACLs cannot be changed without an authorizer, as in Kafka.
pub(super) fn check_authorizer(broker: &Broker) -> Result<(), Refusal> {
    if broker.state.settings.security.authorizer.is_none() {
        return Err(Refusal::new(ErrorCode::SecurityDisabled, "No Authorizer is configured."));
    }
    Ok(())
}

pub(super) fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}

/// The error code and message of a result in a response.
pub(super) fn error_fields(result: Result<(), Refusal>) -> (i16, Option<Str<'static>>) {
    match result {
        Ok(()) => (ErrorCode::None.code(), None),
        Err(refusal) => (refusal.code.code(), Some(refusal.message.into())),
    }
}
