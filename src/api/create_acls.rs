//! CreateAcls (30), v1–v3. Fails with SECURITY_DISABLED, as in Kafka without an authorizer.

use super::{Api, Context};
use crate::broker::Broker;
use crate::error::ErrorCode;
use crate::event::Effect;
use crate::message;
use crate::wire::Str;

pub enum CreateAcls {}

impl Api for CreateAcls {
    const KEY: i16 = 30;
    const NAME: &'static str = "CreateAcls";
    const SERVED: (i16, i16) = (1, 3);
    type Request<'a> = CreateAclsRequest<'a>;
    type Response<'a> = CreateAclsResponse<'a>;
}

message! {
    CreateAclsRequest<'a>: key 30, versions 1..=3, flexible 2;
    struct CreateAclsRequest<'a> {
        creations: Vec<AclCreation<'a>> [0..],
    }
    struct AclCreation<'a> {
        resource_type: i8 [0..],
        resource_name: Str<'a> [0..],
        resource_pattern_type: i8 [1.., default 3],
        principal: Str<'a> [0..],
        host: Str<'a> [0..],
        operation: i8 [0..],
        permission_type: i8 [0..],
    }
}

message! {
    CreateAclsResponse<'a>: key 30, versions 1..=3, flexible 2;
    struct CreateAclsResponse<'a> {
        throttle_time_ms: i32 [0..],
        results: Vec<AclCreationResult<'a>> [0..],
    }
    struct AclCreationResult<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
    }
}

pub(super) fn handle(_: &mut Broker, cx: Context<'_>, request: CreateAclsRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let refused = |_| AclCreationResult {
        error_code: ErrorCode::SecurityDisabled.code(),
        error_message: Some("No Authorizer is configured.".into()),
    };
    let results = request.creations.iter().map(refused).collect();
    cx.to.send(&CreateAclsResponse { results, ..Default::default() }, out);
}
