//! DeleteAcls (31), v0–v3. Deletes the ACLs that match each filter, and returns them.

use super::describe_acls::is_implied_in_v0;
use super::security_changes::{self, error_fields, invalid};
use super::{Api, Context, ServedBy, required_fields};
use crate::broker::{Broker, ReplyTo};
use kq_base::message;
use kq_base::wire::Str;
use kq_meta::{Refusal, SECURITY_CHANGES_MAX, SecurityChange};
use kq_security::acl::{Acl, AclFilter};
use kq_security::authorizer::Acls;
use kq_step::Effect;

pub enum DeleteAcls {}

impl Api for DeleteAcls {
    const KEY: i16 = 31;
    const NAME: &'static str = "DeleteAcls";
    const SERVED: (i16, i16) = (0, 3);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = DeleteAclsRequest<'a>;
    type Response<'a> = DeleteAclsResponse<'a>;

    required_fields! { DeleteAcls(request):
        pattern_type_filter [1..] if request.filters.iter().any(|filter| !is_implied_in_v0(filter.pattern_type_filter)),
    }
}

message! {
    DeleteAclsRequest<'a>: key 31, versions 0..=3, flexible 2;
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
    DeleteAclsResponse<'a>: key 31, versions 0..=3, flexible 2;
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

/// Number of ACLs compared with the filters of one request, after which further filters are refused. It bounds the
/// time for which the request occupies the controller.
const COMPARISONS_MAX: usize = 20_000_000;
/// Maximum size of the names in one response. Filters may overlap, and each lists all of its matches.
const MATCH_BYTES_MAX: usize = 16 << 20;

/// The work done for the filters of one request so far.
#[derive(Default)]
struct Budget {
    comparisons: usize,
    matches: usize,
    match_bytes: usize,
}

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: DeleteAclsRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    if let Err(refusal) = security_changes::check_authorizer(broker) {
        return send_response(to, vec![Err(refusal); request.filters.len()], out);
    }
    let acls = security_changes::latest_image(broker, out).acls();
    let mut budget = Budget::default();
    let results: Vec<_> = request.filters.iter().map(|filter| select(acls, filter, &mut budget)).collect();
    let changes = results.iter().flatten().flatten().cloned().map(SecurityChange::RemoveAcl).collect();
    let send = move |outcome: Result<(), Refusal>, out: &mut Vec<Effect<'_>>| {
        let results = results.into_iter().map(|result| result.and_then(|acls| outcome.clone().map(|()| acls)));
        send_response(to, results.collect(), out);
    };
    security_changes::submit(broker, changes, send, out);
}

fn select(acls: &Acls, filter: &DeleteAclsFilter<'_>, budget: &mut Budget) -> Result<Vec<Acl>, Refusal> {
    let codes = AclFilter::from_codes(
        filter.resource_type_filter,
        filter.pattern_type_filter,
        filter.operation,
        filter.permission_type,
    );
    let filter = AclFilter {
        name: filter.resource_name_filter.as_deref(),
        principal: filter.principal_filter.as_deref(),
        host: filter.host_filter.as_deref(),
        ..codes.map_err(invalid)?
    };
    if budget.comparisons > COMPARISONS_MAX {
        return Err(invalid("The request has too many broad filters. Send this one in another request."));
    }
    let mut found = acls.candidates(&filter);
    budget.comparisons += found.len();
    found.retain(|acl| filter.matches(acl));
    let bytes: usize = found.iter().map(|acl| acl.name.len() + acl.principal.len() + acl.host.len()).sum();
    if budget.matches + found.len() > SECURITY_CHANGES_MAX || budget.match_bytes + bytes > MATCH_BYTES_MAX {
        return Err(invalid(format!(
            "Cannot remove more than {SECURITY_CHANGES_MAX} acls or {MATCH_BYTES_MAX} bytes in a single delete \
             operation. Use narrower filters."
        )));
    }
    budget.matches += found.len();
    budget.match_bytes += bytes;
    Ok(found.into_iter().cloned().collect())
}

fn send_response(to: ReplyTo, results: Vec<Result<Vec<Acl>, Refusal>>, out: &mut Vec<Effect<'_>>) {
    let matching = |acl: Acl| DeleteAclsMatchingAcl {
        error_code: 0,
        error_message: None,
        resource_type: acl.kind.code(),
        resource_name: acl.name.into(),
        pattern_type: acl.pattern.code(),
        principal: acl.principal.into(),
        host: acl.host.into(),
        operation: acl.operation.code(),
        permission_type: acl.permission.code(),
    };
    let mut filter_results = Vec::new();
    for result in results {
        let mut matching_acls = Vec::new();
        let (error_code, error_message) =
            error_fields(result.map(|acls| matching_acls.extend(acls.into_iter().map(matching))));
        filter_results.push(DeleteAclsFilterResult { error_code, error_message, matching_acls });
    }
    to.reply(&DeleteAclsResponse { filter_results, ..Default::default() }, out);
}
