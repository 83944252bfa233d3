//! DescribeAcls (29), v0–v3. Lists the ACLs that match a filter, grouped by resource pattern.

use super::{Api, Context, required_fields};
use crate::broker::Broker;
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_meta::Refusal;
use kq_security::acl::{Acl, AclFilter, PatternType};
use kq_step::Effect;

pub enum DescribeAcls {}

impl Api for DescribeAcls {
    const KEY: i16 = 29;
    const NAME: &'static str = "DescribeAcls";
    const SERVED: (i16, i16) = (0, 3);
    type Request<'a> = DescribeAclsRequest<'a>;
    type Response<'a> = DescribeAclsResponse<'a>;

    required_fields! { DescribeAcls(request):
        pattern_type_filter [1..] if !is_implied_in_v0(request.pattern_type_filter),
    }
}

message! {
    DescribeAclsRequest<'a>: key 29, versions 0..=3, flexible 2;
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
    DescribeAclsResponse<'a>: key 29, versions 0..=3, flexible 2;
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

/// Whether a v0 filter means the same as one with this pattern type. A broker that has only v0 has only literal ACLs.
pub(super) fn is_implied_in_v0(pattern_type_filter: i8) -> bool {
    const ANY: i8 = 1;
    pattern_type_filter == ANY || pattern_type_filter == PatternType::Literal.code()
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: DescribeAclsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let response = match describe(broker, &request) {
        Ok(resources) => DescribeAclsResponse { resources, ..Default::default() },
        Err(refusal) => DescribeAclsResponse {
            error_code: refusal.code.code(),
            error_message: Some(refusal.message.into()),
            ..Default::default()
        },
    };
    cx.to.reply(&response, out);
}

fn describe<'a>(
    broker: &'a Broker,
    request: &DescribeAclsRequest<'_>,
) -> Result<Vec<DescribeAclsResource<'a>>, Refusal> {
    if broker.state.settings.security.authorizer.is_none() {
        return Err(Refusal::new(ErrorCode::SecurityDisabled, "No Authorizer is configured on the broker"));
    }
    let codes = AclFilter::from_codes(
        request.resource_type_filter,
        request.pattern_type_filter,
        request.operation,
        request.permission_type,
    );
    let filter = AclFilter {
        name: request.resource_name_filter.as_deref(),
        principal: request.principal_filter.as_deref(),
        host: request.host_filter.as_deref(),
        ..codes.map_err(|message| Refusal::new(ErrorCode::InvalidRequest, message))?
    };
    let mut acls = broker.state.image.acls().candidates(&filter);
    acls.retain(|acl| filter.matches(acl));
    let groups = acls.chunk_by(|a, b| a.kind == b.kind && a.pattern == b.pattern && a.name == b.name);
    Ok(groups.map(resource).collect())
}

/// `acls` is not empty, and has one resource pattern.
fn resource<'a>(acls: &[&'a Acl]) -> DescribeAclsResource<'a> {
    let description = |acl: &'a Acl| AclDescription {
        principal: acl.principal.as_str().into(),
        host: acl.host.as_str().into(),
        operation: acl.operation.code(),
        permission_type: acl.permission.code(),
    };
    let first = acls[0];
    DescribeAclsResource {
        resource_type: first.kind.code(),
        resource_name: first.name.as_str().into(),
        pattern_type: first.pattern.code(),
        acls: acls.iter().copied().map(description).collect(),
    }
}
