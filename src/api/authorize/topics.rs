//! Authorization of the APIs that describe, create, delete and extend topics.

use super::denied::{Denied, message, owned, verdict};
use super::{Authorize, Verdict, amend};
use crate::api::create_partitions::{CreatePartitions, CreatePartitionsResponse, CreatePartitionsTopicResult};
use crate::api::create_topics::{CreatableTopicResult, CreateTopics, CreateTopicsResponse};
use crate::api::delete_topics::{DeletableTopicResult, DeleteTopics, DeleteTopicsResponse};
use crate::api::describe_remote_logs::DescribeRemoteLogs;
use crate::api::describe_topic_partitions::DescribeTopicPartitions;
use crate::api::metadata::Metadata;
use crate::broker::Access;
use kq_base::types::{ErrorCode, Uuid};
use kq_security::acl::Operation::{Alter, Create, Delete, Describe, DescribeConfigs};
use kq_security::acl::ResourceKind::Topic;

const TOPIC_DENIED: ErrorCode = ErrorCode::TopicAuthorizationFailed;

/// The handler checks DESCRIBE and CREATE, because it chooses the topics to list and to create.
impl Authorize for Metadata {
    fn authorize<'a>(_: &Access<'_>, _: i16, _: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        Verdict::Allow
    }
}

/// The handler checks DESCRIBE, because it chooses the topics to list.
impl Authorize for DescribeRemoteLogs {
    fn authorize<'a>(_: &Access<'_>, _: i16, _: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        Verdict::Allow
    }
}

/// The handler checks DESCRIBE, because hidden topics must affect neither the page size nor the cursor.
impl Authorize for DescribeTopicPartitions {
    fn authorize<'a>(_: &Access<'_>, _: i16, _: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        Verdict::Allow
    }
}

impl Authorize for CreateTopics {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let may_create_all = access.permits_cluster(Create);
        let denied = Denied::remove(&mut request.topics, |topic| {
            (!may_create_all && !access.allows(Create, Topic, &topic.name)).then(|| CreatableTopicResult {
                name: owned(&topic.name),
                error_code: TOPIC_DENIED.code(),
                error_message: Some("Authorization failed.".into()),
                ..Default::default()
            })
        });
        if request.topics.iter().all(|topic| access.permits(DescribeConfigs, Topic, &topic.name)) {
            return verdict!(CreateTopics, denied, request.topics, CreateTopicsResponse.topics);
        }
        Verdict::Amend(amend::<CreateTopics>(move |access, response| {
            for topic in &mut response.topics {
                if topic.error_code == 0 && !access.permits(DescribeConfigs, Topic, &topic.name) {
                    // The partition count and the replication factor count as configs (KIP-525).
                    topic.topic_config_error_code = TOPIC_DENIED.code();
                    topic.num_partitions = -1;
                    topic.replication_factor = -1;
                    topic.configs = Some(Vec::new());
                }
            }
            denied.restore(&mut response.topics);
        }))
    }
}

impl Authorize for DeleteTopics {
    fn authorize<'a>(
        access: &Access<'_>,
        version: i16,
        request: &mut Self::Request<'a>,
    ) -> Verdict<Self::Response<'a>> {
        if access.permits_cluster(Delete) {
            return Verdict::Allow;
        }
        if version <= 5 {
            let denied = Denied::remove(&mut request.topic_names, |name| deny_deletion_by_name(access, name));
            return verdict!(DeleteTopics, denied, request.topic_names, DeleteTopicsResponse.responses);
        }
        let denied = Denied::remove(&mut request.topics, |topic| match &topic.name {
            None => deny_deletion_by_id(access, topic.topic_id),
            Some(name) if topic.topic_id.is_zero() => deny_deletion_by_name(access, name),
            // The handler rejects a name together with an id.
            Some(_) => None,
        });
        verdict!(DeleteTopics, denied, request.topics, DeleteTopicsResponse.responses)
    }
}

/// A principal with DESCRIBE may learn that the topic does not exist, which the handler reports.
fn deny_deletion_by_name(access: &Access<'_>, name: &str) -> Option<DeletableTopicResult<'static>> {
    let is_allowed = access.allows(Describe, Topic, name)
        && (access.image().topic(name).is_none() || access.allows(Delete, Topic, name));
    (!is_allowed).then(|| deletion_error(Some(name), Uuid::ZERO))
}

/// Only a principal with DESCRIBE learns the topic's name. The handler reports an unknown id.
fn deny_deletion_by_id(access: &Access<'_>, id: Uuid) -> Option<DeletableTopicResult<'static>> {
    let name = access.image().topic_by_id(id)?.name.as_str();
    (!access.allows(Delete, Topic, name))
        .then(|| deletion_error(access.permits(Describe, Topic, name).then_some(name), id))
}

fn deletion_error(name: Option<&str>, topic_id: Uuid) -> DeletableTopicResult<'static> {
    DeletableTopicResult {
        name: name.map(owned),
        topic_id,
        error_code: TOPIC_DENIED.code(),
        error_message: message(TOPIC_DENIED),
    }
}

impl Authorize for CreatePartitions {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let denied = Denied::remove(&mut request.topics, |topic| {
            (!access.allows(Alter, Topic, &topic.name)).then(|| CreatePartitionsTopicResult {
                name: owned(&topic.name),
                error_code: TOPIC_DENIED.code(),
                error_message: None,
            })
        });
        verdict!(CreatePartitions, denied, request.topics, CreatePartitionsResponse.results)
    }
}
