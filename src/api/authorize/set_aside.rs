//! The rights to records that are set aside or erased: those to their topic, and one to the cluster.

use super::{Authorize, Verdict};
use crate::api::erase_records::{EraseRecords, EraseRecordsResponse};
use crate::api::manage_set_aside::{LIST, ManageSetAside, ManageSetAsideResponse, READ};
use crate::broker::Access;
use kq_base::types::ErrorCode;
use kq_security::acl::{Operation, ResourceKind};

fn denial(access: &Access<'_>, on_cluster: Operation, on_topic: Option<Operation>, topic: &str) -> Option<i16> {
    if !access.allows_cluster(on_cluster) {
        return Some(ErrorCode::ClusterAuthorizationFailed.code());
    }
    (!access.allows(on_topic?, ResourceKind::Topic, topic)).then_some(ErrorCode::TopicAuthorizationFailed.code())
}

impl Authorize for ManageSetAside {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let (on_cluster, on_topic) = match request.action {
            LIST => (Operation::Describe, None),
            READ => (Operation::Describe, Some(Operation::Read)),
            _ => (Operation::Alter, Some(Operation::Delete)),
        };
        let refuse = |error_code| Verdict::Refuse(ManageSetAsideResponse { error_code, ..Default::default() });
        denial(access, on_cluster, on_topic, &request.topic).map_or(Verdict::Allow, refuse)
    }
}

impl Authorize for EraseRecords {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let refuse = |error_code| Verdict::Refuse(EraseRecordsResponse { error_code, ..Default::default() });
        denial(access, Operation::Alter, Some(Operation::Delete), &request.topic).map_or(Verdict::Allow, refuse)
    }
}
