//! Authorization of the APIs of consumer groups and their committed offsets.

use super::denied::{Denied, message, owned, verdict};
use super::{Authorize, Verdict, amend};
use crate::api::consumer_group_heartbeat::{ConsumerGroupHeartbeat, ConsumerGroupHeartbeatResponse};
use crate::api::delete_groups::{DeletableGroupResult, DeleteGroups, DeleteGroupsResponse};
use crate::api::describe_groups::{self, DescribeGroups, DescribeGroupsResponse};
use crate::api::find_coordinator::{self, Coordinator, FindCoordinator, FindCoordinatorResponse, error_coordinator};
use crate::api::heartbeat::{Heartbeat, HeartbeatResponse};
use crate::api::join_group::{JoinGroup, JoinGroupResponse};
use crate::api::leave_group::{LeaveGroup, LeaveGroupResponse};
use crate::api::list_groups::ListGroups;
use crate::api::offset_commit::{
    OffsetCommit, OffsetCommitRequestTopic, OffsetCommitResponse, OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
};
use crate::api::offset_delete::{
    OffsetDelete, OffsetDeleteResponse, OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use crate::api::offset_fetch::{
    OffsetFetch, OffsetFetchRequest, OffsetFetchRequestTopic, OffsetFetchRequestTopics, OffsetFetchResponse,
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponseTopic, OffsetFetchResponseTopics,
    no_offset,
};
use crate::api::sync_group::{SyncGroup, SyncGroupResponse};
use crate::broker::Access;
use kq_base::types::{ErrorCode, Uuid};
use kq_security::acl::Operation::{ClusterAction, Delete, Describe, Read};
use kq_security::acl::ResourceKind::{Group, Topic, TransactionalId};

pub(super) const GROUP_DENIED: ErrorCode = ErrorCode::GroupAuthorizationFailed;
pub(super) const TOPIC_DENIED: ErrorCode = ErrorCode::TopicAuthorizationFailed;

/// The first version of OffsetCommit and OffsetFetch that has topic ids instead of names.
const TOPIC_IDS_FROM: i16 = 10;

/// The name of a topic in OffsetCommit or OffsetFetch; `None` for an unknown id, which the handler reports.
fn topic_name<'n>(access: &'n Access<'_>, version: i16, name: &'n str, id: Uuid) -> Option<&'n str> {
    if version < TOPIC_IDS_FROM { Some(name) } else { access.image().topic_by_id(id).map(|topic| topic.name.as_str()) }
}

/// Requires READ on the group. `refusal` builds the response from the error code.
pub(super) fn member_verdict<R>(access: &Access<'_>, group_id: &str, refusal: impl FnOnce(i16) -> R) -> Verdict<R> {
    if access.allows(Read, Group, group_id) { Verdict::Allow } else { Verdict::Refuse(refusal(GROUP_DENIED.code())) }
}

/// The handler hides topics from the regular expressions that a join resolves.
impl Authorize for JoinGroup {
    fn authorize<'a>(
        access: &Access<'_>,
        version: i16,
        request: &mut Self::Request<'a>,
    ) -> Verdict<Self::Response<'a>> {
        // The protocol name may be null only from v7.
        let protocol_name = (version < 7).then(|| "".into());
        member_verdict(access, &request.group_id, |error_code| JoinGroupResponse {
            error_code,
            protocol_name,
            ..Default::default()
        })
    }
}

impl Authorize for Heartbeat {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        member_verdict(access, &request.group_id, |error_code| HeartbeatResponse { error_code, ..Default::default() })
    }
}

impl Authorize for LeaveGroup {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        member_verdict(access, &request.group_id, |error_code| LeaveGroupResponse { error_code, ..Default::default() })
    }
}

impl Authorize for SyncGroup {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        member_verdict(access, &request.group_id, |error_code| SyncGroupResponse { error_code, ..Default::default() })
    }
}

/// The handler hides topics from regular expressions.
impl Authorize for ConsumerGroupHeartbeat {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let code = if !access.allows(Read, Group, &request.group_id) {
            GROUP_DENIED
        } else if !request.subscribed_topic_names.iter().flatten().all(|name| access.allows(Describe, Topic, name)) {
            TOPIC_DENIED
        } else {
            return Verdict::Allow;
        };
        Verdict::Refuse(ConsumerGroupHeartbeatResponse { error_code: code.code(), ..Default::default() })
    }
}

impl Authorize for FindCoordinator {
    fn authorize<'a>(
        access: &Access<'_>,
        version: i16,
        request: &mut Self::Request<'a>,
    ) -> Verdict<Self::Response<'a>> {
        let key_type = request.key_type;
        let denial = |key: &str| match key_type {
            find_coordinator::GROUP => (!access.allows(Describe, Group, key)).then_some(GROUP_DENIED),
            find_coordinator::TRANSACTION => (!access.allows(Describe, TransactionalId, key))
                .then_some(ErrorCode::TransactionalIdAuthorizationFailed),
            find_coordinator::SHARE => {
                (!access.allows_cluster(ClusterAction)).then_some(ErrorCode::ClusterAuthorizationFailed)
            }
            // The handler rejects other key types.
            _ => None,
        };
        if version <= 3 {
            let Some(code) = denial(&request.key) else { return Verdict::Allow };
            return Verdict::Refuse(FindCoordinatorResponse {
                error_code: code.code(),
                error_message: message(code),
                node_id: -1,
                port: -1,
                ..Default::default()
            });
        }
        let denied: Denied<Coordinator<'static>> = Denied::remove(&mut request.coordinator_keys, |key| {
            denial(key).map(|code| error_coordinator(key.to_string(), code))
        });
        verdict!(FindCoordinator, denied, request.coordinator_keys, FindCoordinatorResponse.coordinators)
    }
}

impl Authorize for OffsetCommit {
    fn authorize<'a>(
        access: &Access<'_>,
        version: i16,
        request: &mut Self::Request<'a>,
    ) -> Verdict<Self::Response<'a>> {
        if !access.allows(Read, Group, &request.group_id) {
            let topics = request.topics.iter().map(|topic| commit_error(topic, GROUP_DENIED)).collect();
            return Verdict::Refuse(OffsetCommitResponse { topics, ..Default::default() });
        }
        let denied = Denied::remove(&mut request.topics, |topic| {
            let name = topic_name(access, version, &topic.name, topic.topic_id)?;
            (!access.allows(Read, Topic, name)).then(|| commit_error(topic, TOPIC_DENIED))
        });
        verdict!(OffsetCommit, denied, request.topics, OffsetCommitResponse.topics)
    }
}

fn commit_error(topic: &OffsetCommitRequestTopic<'_>, code: ErrorCode) -> OffsetCommitResponseTopic<'static> {
    let partitions = topic.partitions.iter().map(|offset| OffsetCommitResponsePartition {
        partition_index: offset.partition_index,
        error_code: code.code(),
    });
    OffsetCommitResponseTopic { name: owned(&topic.name), topic_id: topic.topic_id, partitions: partitions.collect() }
}

/// A null topic list means all topics, and hidden ones are omitted. A list that becomes empty still means none.
impl Authorize for OffsetFetch {
    fn authorize<'a>(
        access: &Access<'_>,
        version: i16,
        request: &mut Self::Request<'a>,
    ) -> Verdict<Self::Response<'a>> {
        if version <= 7 {
            return fetch_offsets_of_one_group(access, version, request);
        }
        let denied = Denied::remove(&mut request.groups, |group| {
            (!access.allows(Describe, Group, &group.group_id)).then(|| OffsetFetchResponseGroup {
                group_id: owned(&group.group_id),
                topics: Vec::new(),
                error_code: GROUP_DENIED.code(),
            })
        });
        // By the index of an allowed group: its denied topics, or `None` if it asks for all topics.
        let mut changes = Vec::new();
        for (index, group) in request.groups.iter_mut().enumerate() {
            let topics = group
                .topics
                .as_mut()
                .map(|topics| Denied::remove(topics, |topic| deny_offsets(access, version, topic)));
            if !topics.as_ref().is_some_and(Denied::is_empty) {
                changes.push((index, topics));
            }
        }
        if changes.is_empty() {
            return verdict!(OffsetFetch, denied, request.groups, OffsetFetchResponse.groups);
        }
        Verdict::Amend(amend::<OffsetFetch>(move |access, response| {
            for (index, topics) in changes {
                let Some(group) = response.groups.get_mut(index).filter(|group| group.error_code == 0) else {
                    continue;
                };
                match topics {
                    Some(topics) => topics.restore(&mut group.topics),
                    None => group.topics.retain(|topic| {
                        let name = topic_name(access, version, &topic.name, topic.topic_id);
                        name.is_some_and(|name| access.permits(Describe, Topic, name))
                    }),
                }
            }
            denied.restore(&mut response.groups);
        }))
    }
}

fn deny_offsets(
    access: &Access<'_>,
    version: i16,
    topic: &OffsetFetchRequestTopics<'_>,
) -> Option<OffsetFetchResponseTopics<'static>> {
    let name = topic_name(access, version, &topic.name, topic.topic_id)?;
    (!access.allows(Describe, Topic, name)).then(|| OffsetFetchResponseTopics {
        name: owned(&topic.name),
        topic_id: topic.topic_id,
        partitions: topic.partition_indexes.iter().map(|index| no_offset(*index, TOPIC_DENIED)).collect(),
    })
}

/// OffsetFetch up to v7.
fn fetch_offsets_of_one_group(
    access: &Access<'_>,
    version: i16,
    request: &mut OffsetFetchRequest<'_>,
) -> Verdict<OffsetFetchResponse<'static>> {
    if !access.allows(Describe, Group, &request.group_id) {
        // v1 has only per-partition error codes.
        let named = request.topics.iter().flatten().filter(|_| version < 2);
        let topics = named.map(|topic| fetch_error(topic, GROUP_DENIED)).collect();
        return Verdict::Refuse(OffsetFetchResponse { topics, error_code: GROUP_DENIED.code(), ..Default::default() });
    }
    let Some(topics) = &mut request.topics else {
        return Verdict::Amend(amend::<OffsetFetch>(|access, response| {
            response.topics.retain(|topic| access.permits(Describe, Topic, &topic.name));
        }));
    };
    let denied = Denied::remove(topics, |topic| {
        (!access.allows(Describe, Topic, &topic.name)).then(|| fetch_error(topic, TOPIC_DENIED))
    });
    if denied.is_empty() {
        return Verdict::Allow;
    }
    Verdict::Amend(amend::<OffsetFetch>(move |_, response| {
        if response.error_code == 0 {
            denied.restore(&mut response.topics);
        }
    }))
}

fn fetch_error(topic: &OffsetFetchRequestTopic<'_>, code: ErrorCode) -> OffsetFetchResponseTopic<'static> {
    let partitions = topic.partition_indexes.iter().map(|index| OffsetFetchResponsePartition {
        partition_index: *index,
        committed_offset: -1,
        error_code: code.code(),
        ..Default::default()
    });
    OffsetFetchResponseTopic { name: owned(&topic.name), partitions: partitions.collect() }
}

impl Authorize for OffsetDelete {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        if !access.allows(Delete, Group, &request.group_id) {
            return Verdict::Refuse(OffsetDeleteResponse { error_code: GROUP_DENIED.code(), ..Default::default() });
        }
        let denied = Denied::remove(&mut request.topics, |topic| {
            let partitions = topic.partitions.iter().map(|partition| OffsetDeleteResponsePartition {
                partition_index: partition.partition_index,
                error_code: TOPIC_DENIED.code(),
            });
            (!access.allows(Read, Topic, &topic.name))
                .then(|| OffsetDeleteResponseTopic { name: owned(&topic.name), partitions: partitions.collect() })
        });
        if denied.is_empty() {
            return Verdict::Allow;
        }
        // The handler runs even if no topic remains, because the group's error takes precedence.
        Verdict::Amend(amend::<OffsetDelete>(move |_, response| {
            if response.error_code == 0 {
                denied.restore(&mut response.topics);
            }
        }))
    }
}

/// The authorized operations of a described group (KIP-430). A group with an error has none.
pub(super) fn group_operations(access: &Access<'_>, error_code: i16, group_id: &str) -> i32 {
    if error_code == 0 { access.operations(Group, group_id) } else { i32::MIN }
}

impl Authorize for DescribeGroups {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let denied = Denied::remove_names(
            &mut request.groups,
            |id| access.allows(Describe, Group, id),
            |group_id| describe_groups::DescribedGroup {
                error_code: GROUP_DENIED.code(),
                group_id,
                ..Default::default()
            },
        );
        if !request.include_authorized_operations {
            return verdict!(DescribeGroups, denied, request.groups, DescribeGroupsResponse.groups);
        }
        Verdict::Amend(amend::<DescribeGroups>(move |access, response| {
            for group in &mut response.groups {
                group.authorized_operations = group_operations(access, group.error_code, &group.group_id);
            }
            denied.restore(&mut response.groups);
        }))
    }
}

impl Authorize for ListGroups {
    fn authorize<'a>(access: &Access<'_>, _: i16, _: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        if access.permits_cluster(Describe) {
            return Verdict::Allow;
        }
        Verdict::Amend(amend::<ListGroups>(|access, response| {
            response.groups.retain(|group| access.permits(Describe, Group, &group.group_id));
        }))
    }
}

impl Authorize for DeleteGroups {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let denied = Denied::remove_names(
            &mut request.groups_names,
            |id| access.allows(Delete, Group, id),
            |group_id| DeletableGroupResult { group_id, error_code: GROUP_DENIED.code(), error_message: None },
        );
        verdict!(DeleteGroups, denied, request.groups_names, DeleteGroupsResponse.results)
    }
}
