//! Authorization of the APIs of share groups and of the share coordinator (KIP-932).

use super::denied::{Denied, message, owned, verdict};
use super::groups::{GROUP_DENIED, TOPIC_DENIED, member_verdict};
use super::{Authorize, Verdict, amend};
use crate::api::alter_share_group_offsets::{
    AlterShareGroupOffsets, AlterShareGroupOffsetsResponse, AlterShareGroupOffsetsResponsePartition,
    AlterShareGroupOffsetsResponseTopic,
};
use crate::api::delete_share_group_offsets::{
    DeleteShareGroupOffsets, DeleteShareGroupOffsetsResponse, DeleteShareGroupOffsetsResponseTopic,
};
use crate::api::describe_share_drops::{DescribeShareDrops, DescribeShareDropsResponse};
use crate::api::describe_share_group_offsets::{
    DescribeShareGroupOffsets, DescribeShareGroupOffsetsRequestTopic, DescribeShareGroupOffsetsResponse,
    DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
    DescribeShareGroupOffsetsResponseTopic,
};
use crate::api::describe_share_waits::{DescribeShareWaits, DescribeShareWaitsResponse};
use crate::api::export_share_state::{ExportShareState, ExportShareStateResponse};
use crate::api::import_share_state::{ImportShareState, ImportShareStateResponse};
use crate::api::share_acknowledge::{ShareAcknowledge, ShareAcknowledgeResponse};
use crate::api::share_fetch::{ShareFetch, ShareFetchResponse};
use crate::api::share_group_heartbeat::{ShareGroupHeartbeat, ShareGroupHeartbeatResponse};
use crate::api::{
    delete_share_group_state, initialize_share_group_state, read_share_group_state, read_share_group_state_summary,
    reconcile_share_state, write_share_group_state,
};
use crate::broker::Access;
use kq_base::types::ErrorCode;
use kq_security::acl::Operation::{ClusterAction, Delete, Describe, Read};
use kq_security::acl::ResourceKind::{Group, Topic};

impl Authorize for ShareGroupHeartbeat {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let code = if !access.allows(Read, Group, &request.group_id) {
            GROUP_DENIED
        } else if !request.subscribed_topic_names.iter().flatten().all(|name| access.allows(Describe, Topic, name)) {
            TOPIC_DENIED
        } else {
            return Verdict::Allow;
        };
        Verdict::Refuse(ShareGroupHeartbeatResponse { error_code: code.code(), ..Default::default() })
    }
}

/// The handler checks the topics, because a request need not name those of its share session. It also rejects a null
/// group id.
impl Authorize for ShareFetch {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let Some(group_id) = &request.group_id else { return Verdict::Allow };
        member_verdict(access, group_id, |error_code| ShareFetchResponse { error_code, ..Default::default() })
    }
}

/// As for ShareFetch.
impl Authorize for ShareAcknowledge {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let Some(group_id) = &request.group_id else { return Verdict::Allow };
        member_verdict(access, group_id, |error_code| ShareAcknowledgeResponse { error_code, ..Default::default() })
    }
}

/// A null topic list means all topics, and hidden ones are omitted.
impl Authorize for DescribeShareGroupOffsets {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let denied = Denied::remove(&mut request.groups, |group| {
            (!access.allows(Describe, Group, &group.group_id)).then(|| DescribeShareGroupOffsetsResponseGroup {
                group_id: owned(&group.group_id),
                error_code: GROUP_DENIED.code(),
                ..Default::default()
            })
        });
        // For each allowed group: its denied topics, or `None` if it asks for all topics.
        let mut changes = Vec::new();
        for group in &mut request.groups {
            let topics = group.topics.as_mut();
            changes.push(topics.map(|topics| Denied::remove(topics, |topic| deny_offsets(access, topic))));
        }
        if changes.iter().all(|topics| topics.as_ref().is_some_and(Denied::is_empty)) {
            return verdict!(
                DescribeShareGroupOffsets,
                denied,
                request.groups,
                DescribeShareGroupOffsetsResponse.groups
            );
        }
        Verdict::Amend(amend::<DescribeShareGroupOffsets>(move |access, response| {
            for (group, topics) in response.groups.iter_mut().zip(changes) {
                match topics {
                    Some(topics) if group.error_code == 0 => topics.restore(&mut group.topics),
                    Some(_) => {}
                    None => group.topics.retain(|topic| access.permits(Describe, Topic, &topic.topic_name)),
                }
            }
            denied.restore(&mut response.groups);
        }))
    }
}

fn deny_offsets(
    access: &Access<'_>,
    topic: &DescribeShareGroupOffsetsRequestTopic<'_>,
) -> Option<DescribeShareGroupOffsetsResponseTopic<'static>> {
    let partitions = topic.partitions.iter().map(|index| DescribeShareGroupOffsetsResponsePartition {
        partition_index: *index,
        start_offset: -1,
        error_code: TOPIC_DENIED.code(),
        error_message: message(TOPIC_DENIED),
        ..Default::default()
    });
    (!access.allows(Describe, Topic, &topic.topic_name)).then(|| DescribeShareGroupOffsetsResponseTopic {
        topic_name: owned(&topic.topic_name),
        partitions: partitions.collect(),
        ..Default::default()
    })
}

/// Unlike Kafka, kq does not reveal the id of a denied topic.
impl Authorize for AlterShareGroupOffsets {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        if !access.allows(Read, Group, &request.group_id) {
            let error_code = GROUP_DENIED.code();
            let error_message = message(GROUP_DENIED);
            return Verdict::Refuse(AlterShareGroupOffsetsResponse { error_code, error_message, ..Default::default() });
        }
        let denied = Denied::remove(&mut request.topics, |topic| {
            let partitions = topic.partitions.iter().map(|partition| AlterShareGroupOffsetsResponsePartition {
                partition_index: partition.partition_index,
                error_code: TOPIC_DENIED.code(),
                error_message: message(TOPIC_DENIED),
            });
            (!access.allows(Read, Topic, &topic.topic_name)).then(|| AlterShareGroupOffsetsResponseTopic {
                topic_name: owned(&topic.topic_name),
                partitions: partitions.collect(),
                ..Default::default()
            })
        });
        if denied.is_empty() {
            return Verdict::Allow;
        }
        // The handler runs even if no topic remains, because the group's error takes precedence.
        Verdict::Amend(amend::<AlterShareGroupOffsets>(move |_, response| {
            if response.error_code == 0 {
                denied.restore(&mut response.responses);
            }
        }))
    }
}

/// The handler checks DESCRIBE on the topics, because it chooses them.
impl Authorize for DescribeShareWaits {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        if access.allows(Describe, Group, &request.group_id) {
            return Verdict::Allow;
        }
        Verdict::Refuse(DescribeShareWaitsResponse { error_code: GROUP_DENIED.code(), ..Default::default() })
    }
}

/// The handler checks DESCRIBE on the topics, because it chooses them.
impl Authorize for ExportShareState {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        if access.allows(Describe, Group, &request.group_id) {
            return Verdict::Allow;
        }
        Verdict::Refuse(ExportShareStateResponse { error_code: GROUP_DENIED.code(), ..Default::default() })
    }
}

/// The handler checks DESCRIBE on the topics, because it chooses them.
impl Authorize for DescribeShareDrops {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        if access.allows(Describe, Group, &request.group_id) {
            return Verdict::Allow;
        }
        Verdict::Refuse(DescribeShareDropsResponse { error_code: GROUP_DENIED.code(), ..Default::default() })
    }
}

impl Authorize for ImportShareState {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let denial = if !access.allows(Read, Group, &request.group_id) {
            GROUP_DENIED
        } else if !request.partitions.iter().all(|part| access.allows(Read, Topic, &part.topic)) {
            TOPIC_DENIED
        } else {
            return Verdict::Allow;
        };
        Verdict::Refuse(ImportShareStateResponse { error_code: denial.code() })
    }
}

impl Authorize for DeleteShareGroupOffsets {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        if !access.allows(Delete, Group, &request.group_id) {
            let error_code = GROUP_DENIED.code();
            let error_message = message(GROUP_DENIED);
            return Verdict::Refuse(DeleteShareGroupOffsetsResponse {
                error_code,
                error_message,
                ..Default::default()
            });
        }
        let denied = Denied::remove(&mut request.topics, |topic| {
            (!access.allows(Read, Topic, &topic.topic_name)).then(|| DeleteShareGroupOffsetsResponseTopic {
                topic_name: owned(&topic.topic_name),
                error_code: TOPIC_DENIED.code(),
                error_message: message(TOPIC_DENIED),
                ..Default::default()
            })
        });
        if denied.is_empty() {
            return Verdict::Allow;
        }
        Verdict::Amend(amend::<DeleteShareGroupOffsets>(move |_, response| {
            if response.error_code == 0 {
                denied.restore(&mut response.responses);
            }
        }))
    }
}

/// The share coordinator's APIs need CLUSTER_ACTION, and report its denial for each partition.
macro_rules! for_brokers_only {
    ($($module:ident::$api:ident: $response:ident, $result:ident;)*) => {$(
        #[allow(clippy::needless_update, reason = "only the results of reads have more fields")]
        impl Authorize for $module::$api {
            fn authorize<'a>(
                access: &Access<'_>,
                _: i16,
                request: &mut Self::Request<'a>,
            ) -> Verdict<Self::Response<'a>> {
                if access.allows_cluster(ClusterAction) {
                    return Verdict::Allow;
                }
                let code = ErrorCode::ClusterAuthorizationFailed;
                let results = request.topics.iter().map(|topic| {
                    let partitions = topic.partitions.iter().map(|data| $module::PartitionResult {
                        partition: data.partition,
                        error_code: code.code(),
                        error_message: message(code),
                        ..Default::default()
                    });
                    $module::$result { topic_id: topic.topic_id, partitions: partitions.collect() }
                });
                Verdict::Refuse($module::$response { results: results.collect() })
            }
        }
    )*};
}

for_brokers_only! {
    initialize_share_group_state::InitializeShareGroupState: InitializeShareGroupStateResponse, InitializeStateResult;
    read_share_group_state::ReadShareGroupState: ReadShareGroupStateResponse, ReadStateResult;
    reconcile_share_state::ReconcileShareState: ReconcileShareStateResponse, ReconcileResult;
    write_share_group_state::WriteShareGroupState: WriteShareGroupStateResponse, WriteStateResult;
    delete_share_group_state::DeleteShareGroupState: DeleteShareGroupStateResponse, DeleteStateResult;
    read_share_group_state_summary::ReadShareGroupStateSummary:
        ReadShareGroupStateSummaryResponse, ReadStateSummaryResult;
}
