//! Authorization of the APIs that describe and alter configs. It precedes validation, so that a principal without
//! rights learns nothing from a validation error.

use super::denied::{Denied, message, owned, verdict};
use super::{Authorize, Verdict, amend};
use crate::api::alter_configs::{self, AlterConfigs, AlterConfigsResponse};
use crate::api::describe_configs::{DescribeConfigs, DescribeConfigsResponse, DescribeConfigsResult};
use crate::api::incremental_alter_configs::{self, IncrementalAlterConfigs, IncrementalAlterConfigsResponse};
use crate::api::loggers::BROKER_LOGGER;
use crate::broker::Access;
use kq_base::types::ErrorCode;
use kq_meta::ResourceType;
use kq_security::acl::{Operation, ResourceKind};

/// The error for a denied config resource. Brokers, loggers, client metrics and unknown types belong to the cluster.
fn denial(access: &Access<'_>, operation: Operation, resource_type: i8, name: &str) -> Option<ErrorCode> {
    let (is_allowed, code) = match ResourceType::from_code(resource_type) {
        Some(ResourceType::Topic) => {
            (access.allows(operation, ResourceKind::Topic, name), ErrorCode::TopicAuthorizationFailed)
        }
        Some(ResourceType::Group) => {
            (access.allows(operation, ResourceKind::Group, name), ErrorCode::GroupAuthorizationFailed)
        }
        _ => (access.allows_cluster(operation), ErrorCode::ClusterAuthorizationFailed),
    };
    (!is_allowed).then_some(code)
}

impl Authorize for DescribeConfigs {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let denied = Denied::remove(&mut request.resources, |resource| {
            let code = denial(access, Operation::DescribeConfigs, resource.resource_type, &resource.resource_name)?;
            Some(DescribeConfigsResult {
                error_code: code.code(),
                error_message: message(code),
                resource_type: resource.resource_type,
                resource_name: owned(&resource.resource_name),
                configs: Vec::new(),
            })
        });
        verdict!(DescribeConfigs, denied, request.resources, DescribeConfigsResponse.results)
    }
}

impl Authorize for AlterConfigs {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let denied = Denied::remove(&mut request.resources, |resource| {
            let code = denial(access, Operation::AlterConfigs, resource.resource_type, &resource.resource_name)?;
            Some(alter_configs::AlterConfigsResourceResponse {
                error_code: code.code(),
                error_message: message(code),
                resource_type: resource.resource_type,
                resource_name: owned(&resource.resource_name),
            })
        });
        verdict!(AlterConfigs, denied, request.resources, AlterConfigsResponse.responses)
    }
}

impl Authorize for IncrementalAlterConfigs {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let denied = Denied::remove(&mut request.resources, |resource| {
            let is_controller_logger = resource.resource_type == BROKER_LOGGER && access.is_on_controller_listener();
            let operation = if is_controller_logger { Operation::ClusterAction } else { Operation::AlterConfigs };
            let code = denial(access, operation, resource.resource_type, &resource.resource_name)?;
            Some(incremental_alter_configs::AlterConfigsResourceResponse {
                error_code: code.code(),
                error_message: message(code),
                resource_type: resource.resource_type,
                resource_name: owned(&resource.resource_name),
            })
        });
        verdict!(IncrementalAlterConfigs, denied, request.resources, IncrementalAlterConfigsResponse.responses)
    }
}
