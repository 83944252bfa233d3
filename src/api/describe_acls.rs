//! DescribeAcls (29), v1–v3. Returns SECURITY_DISABLED, as in Kafka without an authorizer, so that tools that list ACLs
//! can continue.

use super::{Api, Context};
use crate::broker::Broker;
use crate::error::ErrorCode;
use crate::event::Effect;
use crate::message;
use crate::wire::Str;

pub enum DescribeAcls {}

impl Api for DescribeAcls {
    const KEY: i16 = 29;
    const NAME: &'static str = "DescribeAcls";
    const SERVED: (i16, i16) = (1, 3);
    type Request<'a> = DescribeAclsRequest<'a>;
    type Response<'a> = DescribeAclsResponse<'a>;
}

message! {
    DescribeAclsRequest<'a>: key 29, versions 1..=3, flexible 2;
    struct DescribeAclsRequest<'a> {
        resource_type_filter: i8 [0..],
        resource_name_filter: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        pattern_type_filter: i8 [1.., default 3],
        principal_filter: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        host_filter: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        operation: i8 [0..],
        permission_type: i8 [0..],
    }
}

message! {
    DescribeAclsResponse<'a>: key 29, versions 1..=3, flexible 2;
    struct DescribeAclsResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        resources: Vec<DescribeAclsResource<'a>> [0..],
    }
    struct DescribeAclsResource<'a> {
        resource_type: i8 [0..],
        resource_name: Str<'a> [0..],
        pattern_type: i8 [1.., default 3],
        acls: Vec<AclDescription<'a>> [0..],
    }
    struct AclDescription<'a> {
        principal: Str<'a> [0..],
        host: Str<'a> [0..],
        operation: i8 [0..],
        permission_type: i8 [0..],
    }
}

pub(super) fn handle(_: &mut Broker, cx: Context<'_>, _: DescribeAclsRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let response = DescribeAclsResponse {
        error_code: ErrorCode::SecurityDisabled.code(),
        error_message: Some("No Authorizer is configured on the broker".into()),
        ..Default::default()
    };
    cx.to.send(&response, out);
}
