//! DeleteAcls (31), v1–v3. Fails with SECURITY_DISABLED, as in Kafka without an authorizer.

use super::{Api, Context};
use crate::broker::Broker;
use crate::error::ErrorCode;
use crate::event::Effect;
use crate::message;
use crate::wire::Str;

pub enum DeleteAcls {}

impl Api for DeleteAcls {
    const KEY: i16 = 31;
    const NAME: &'static str = "DeleteAcls";
    const SERVED: (i16, i16) = (1, 3);
    type Request<'a> = DeleteAclsRequest<'a>;
    type Response<'a> = DeleteAclsResponse<'a>;
}

message! {
    DeleteAclsRequest<'a>: key 31, versions 1..=3, flexible 2;
    struct DeleteAclsRequest<'a> {
        filters: Vec<DeleteAclsFilter<'a>> [0..],
    }
    struct DeleteAclsFilter<'a> {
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
    DeleteAclsResponse<'a>: key 31, versions 1..=3, flexible 2;
    struct DeleteAclsResponse<'a> {
        throttle_time_ms: i32 [0..],
        filter_results: Vec<DeleteAclsFilterResult<'a>> [0..],
    }
    struct DeleteAclsFilterResult<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        matching_acls: Vec<DeleteAclsMatchingAcl<'a>> [0..],
    }
    struct DeleteAclsMatchingAcl<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        resource_type: i8 [0..],
        resource_name: Str<'a> [0..],
        pattern_type: i8 [1.., default 3],
        principal: Str<'a> [0..],
        host: Str<'a> [0..],
        operation: i8 [0..],
        permission_type: i8 [0..],
    }
}

pub(super) fn handle(_: &mut Broker, cx: Context<'_>, request: DeleteAclsRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let refused = |_| DeleteAclsFilterResult {
        error_code: ErrorCode::SecurityDisabled.code(),
        error_message: Some("No Authorizer is configured.".into()),
        matching_acls: Vec::new(),
    };
    let filter_results = request.filters.iter().map(refused).collect();
    cx.to.send(&DeleteAclsResponse { filter_results, ..Default::default() }, out);
}
