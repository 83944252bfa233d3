//! Authorization of CreateDelegationToken. Users need no ACL for their own tokens.

use super::{Authorize, Verdict};
use crate::api::create_delegation_token::{CreateDelegationToken, refusal};
use crate::broker::Access;
use kq_base::types::ErrorCode;
use kq_security::acl::{Operation, ResourceKind};

impl Authorize for CreateDelegationToken {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let requester = access.principal();
        let (kind, name) = request.owner(requester);
        let owner = format!("{kind}:{name}");
        if owner == requester.as_str() || access.allows(Operation::CreateTokens, ResourceKind::User, &owner) {
            return Verdict::Allow;
        }
        Verdict::Refuse(refusal(request, requester, ErrorCode::DelegationTokenAuthorizationFailed))
    }
}
