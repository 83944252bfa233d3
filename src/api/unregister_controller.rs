//! UnregisterController (94), v0. Removes the registration of a controller that has left the quorum.
//!
//! kq's controllers are known only as voters, so RemoveRaftVoter leaves no registration behind. The request changes
//! nothing, and any node answers it. It must succeed for an unknown ID, because Kafka's tool sends it after that removal.

use super::{Api, Context};
use crate::broker::Broker;
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_step::Effect;

pub enum UnregisterController {}

impl Api for UnregisterController {
    const KEY: i16 = 94;
    const NAME: &'static str = "UnregisterController";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = UnregisterControllerRequest;
    type Response<'a> = UnregisterControllerResponse<'a>;
}

message! {
    UnregisterControllerRequest: key 94, versions 0..=0, flexible 0;
    struct UnregisterControllerRequest {
        controller_id: i32 [0..],
    }
}

message! {
    UnregisterControllerResponse<'a>: key 94, versions 0..=0, flexible 0;
    struct UnregisterControllerResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: UnregisterControllerRequest,
    out: &mut Vec<Effect<'_>>,
) {
    let id = request.controller_id;
    let is_active = broker.status().controller == Some(id);
    let error_message = is_active.then(|| format!("Controller {id} cannot be unregistered while it is active.").into());
    let error_code = if is_active { ErrorCode::InvalidRequest } else { ErrorCode::None }.code();
    cx.to.reply(&UnregisterControllerResponse { error_code, error_message, ..Default::default() }, out);
}
