//! The APIs that need DESCRIBE on the cluster to describe, and ALTER for their other actions.

use super::{Authorize, Verdict};
use crate::api::heal_cluster::{DESCRIBE, HealCluster, HealClusterResponse};
use crate::api::manage_switch::{self, ManageSwitch, ManageSwitchResponse};
use crate::broker::Access;
use kq_base::types::ErrorCode;
use kq_security::acl::Operation;

impl Authorize for HealCluster {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        if access.allows_cluster(if request.action == DESCRIBE { Operation::Describe } else { Operation::Alter }) {
            return Verdict::Allow;
        }
        let error_code = ErrorCode::ClusterAuthorizationFailed.code();
        Verdict::Refuse(HealClusterResponse { error_code, error_message: None, ..Default::default() })
    }
}

impl Authorize for ManageSwitch {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        if access.allows_cluster(if request.action == manage_switch::DESCRIBE {
            Operation::Describe
        } else {
            Operation::Alter
        }) {
            return Verdict::Allow;
        }
        Verdict::Refuse(ManageSwitchResponse {
            error_code: ErrorCode::ClusterAuthorizationFailed.code(),
            ..Default::default()
        })
    }
}
