//! The APIs for the owners of resources. A claim needs a right to change its resource.

use super::{Authorize, Verdict};
use crate::api::alter_owners::{AlterOwners, AlterOwnersResponse, OwnerChange};
use crate::api::describe_owners::{DescribeOwners, topic_of_subject};
use crate::broker::Access;
use kq_base::types::ErrorCode;
use kq_config::excerpt;
use kq_meta::owners::{OwnedKind, REGISTRY};
use kq_security::acl::Operation::{Alter, AlterConfigs, Create, Write};
use kq_security::acl::ResourceKind::{Group, Topic};

/// The handler leaves out what the caller may not describe.
impl Authorize for DescribeOwners {
    fn authorize<'a>(_: &Access<'_>, _: i16, _: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        Verdict::Allow
    }
}

impl Authorize for AlterOwners {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let Some((change, code)) = request.changes.iter().find_map(|change| Some((change, denial(access, change)?)))
        else {
            return Verdict::Allow;
        };
        let message = format!(
            "Recording the owner of {} {} needs the right to change it.",
            excerpt(&change.kind),
            excerpt(&change.name)
        );
        Verdict::Refuse(AlterOwnersResponse { error_code: code.code(), error_message: Some(message.into()) })
    }
}

fn denial(access: &Access<'_>, OwnerChange { kind, name, .. }: &OwnerChange<'_>) -> Option<ErrorCode> {
    let (is_allowed, code) = match OwnedKind::from_noun(kind) {
        Some(OwnedKind::Topic) => (
            access.permits(Create, Topic, name)
                || access.permits_cluster(Create)
                || access.allows(AlterConfigs, Topic, name),
            ErrorCode::TopicAuthorizationFailed,
        ),
        Some(OwnedKind::Schema) if **name == *REGISTRY => {
            (access.allows_cluster(AlterConfigs), ErrorCode::ClusterAuthorizationFailed)
        }
        Some(OwnedKind::Schema) => {
            (access.allows(Write, Topic, topic_of_subject(name)), ErrorCode::TopicAuthorizationFailed)
        }
        Some(OwnedKind::Group) => (access.allows(AlterConfigs, Group, name), ErrorCode::GroupAuthorizationFailed),
        Some(OwnedKind::Quota) => (access.allows_cluster(AlterConfigs), ErrorCode::ClusterAuthorizationFailed),
        Some(OwnedKind::User | OwnedKind::Acl) | None => {
            (access.allows_cluster(Alter), ErrorCode::ClusterAuthorizationFailed)
        }
    };
    (!is_allowed).then_some(code)
}
