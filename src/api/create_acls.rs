//! CreateAcls (30), v0–v3. Adds ACLs. Adding one that exists succeeds and changes nothing.

use super::security_changes::{self, error_fields, invalid};
use super::{Api, Context, ServedBy, required_fields};
use crate::broker::{Broker, ReplyTo};
use kq_base::message;
use kq_base::wire::Str;
use kq_meta::{Refusal, SecurityChange};
use kq_security::acl::{Acl, Operation, PatternType, Permission, ResourceKind};
use kq_step::Effect;

pub enum CreateAcls {}

impl Api for CreateAcls {
    const KEY: i16 = 30;
    const NAME: &'static str = "CreateAcls";
    const SERVED: (i16, i16) = (0, 3);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = CreateAclsRequest<'a>;
    type Response<'a> = CreateAclsResponse<'a>;

    required_fields! { CreateAcls(request):
        resource_pattern_type [1..]
            if request.creations.iter().any(|acl| acl.resource_pattern_type != PatternType::Literal.code()),
    }
}

message! {
    CreateAclsRequest<'a>: key 30, versions 0..=3, flexible 2;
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
    CreateAclsResponse<'a>: key 30, versions 0..=3, flexible 2;
    struct CreateAclsResponse<'a> {
        throttle_time_ms: i32 [0..],
        results: Vec<AclCreationResult<'a>> [0..],
    }
    struct AclCreationResult<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
    }
}

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: CreateAclsRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    if let Err(refusal) = security_changes::check_authorizer(broker) {
        return send_response(to, vec![Err(refusal); request.creations.len()], out);
    }
    let mut changes = Vec::new();
    let add = |creation: AclCreation<'_>| parse(creation).map(|acl| changes.push(SecurityChange::AddAcl(acl)));
    let results: Vec<_> = request.creations.into_iter().map(add).collect();
    let send = move |outcome: Result<(), Refusal>, out: &mut Vec<Effect<'_>>| {
        send_response(to, results.into_iter().map(|result| result.and_then(|()| outcome.clone())).collect(), out);
    };
    security_changes::submit(broker, changes, send, out);
}

fn parse(creation: AclCreation<'_>) -> Result<Acl, Refusal> {
    fn field<T>(name: &str, code: i8, from_code: fn(i8) -> Option<T>) -> Result<T, Refusal> {
        from_code(code).ok_or_else(|| invalid(format!("Invalid {name} {code} for a new ACL")))
    }
    let acl = Acl {
        kind: field("resourceType", creation.resource_type, ResourceKind::from_code)?,
        pattern: field("patternType", creation.resource_pattern_type, PatternType::from_code)?,
        name: creation.resource_name.into_owned(),
        principal: creation.principal.into_owned(),
        host: creation.host.into_owned(),
        operation: field("operation", creation.operation, Operation::from_code)?,
        permission: field("permissionType", creation.permission_type, Permission::from_code)?,
    };
    acl.check().map_err(invalid)?;
    Ok(acl)
}

fn send_response(to: ReplyTo, results: Vec<Result<(), Refusal>>, out: &mut Vec<Effect<'_>>) {
    let results = results.into_iter().map(error_fields);
    let results = results.map(|(error_code, error_message)| AclCreationResult { error_code, error_message }).collect();
    to.reply(&CreateAclsResponse { results, ..Default::default() }, out);
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::types::ErrorCode;

    #[test]
    fn filter_values_and_malformed_fields_are_refused() {
        let valid = AclCreation {
            resource_type: 2,
            resource_name: "t".into(),
            resource_pattern_type: 3,
            principal: "User:a".into(),
            host: "*".into(),
            operation: 3,
            permission_type: 3,
        };
        assert_eq!(parse(valid.clone()).unwrap().to_string(), "ALLOW User:a READ on TOPIC:LITERAL:t from *");
        for creation in [
            AclCreation { resource_type: 0, ..valid.clone() },
            AclCreation { resource_type: 1, ..valid.clone() },
            AclCreation { resource_type: 4, ..valid.clone() },
            AclCreation { resource_pattern_type: 1, ..valid.clone() },
            AclCreation { resource_pattern_type: 2, ..valid.clone() },
            AclCreation { operation: 1, ..valid.clone() },
            AclCreation { permission_type: 1, ..valid.clone() },
            AclCreation { resource_name: "".into(), ..valid.clone() },
            AclCreation { resource_name: "t".repeat(5000).into(), ..valid.clone() },
            AclCreation { principal: "a".into(), ..valid.clone() },
            AclCreation { host: "a b".into(), ..valid.clone() },
        ] {
            assert_eq!(parse(creation).map_err(|refusal| refusal.code), Err(ErrorCode::InvalidRequest));
        }
    }
}
