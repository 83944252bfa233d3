//! Authorization of the APIs of streams groups (KIP-1071).

use super::denied::{Denied, owned};
use super::groups::{GROUP_DENIED, TOPIC_DENIED, group_operations, member_verdict};
use super::{Authorize, Verdict, amend};
use crate::api::streams_group_describe::{DescribedGroup, StreamsGroupDescribe};
use crate::api::streams_group_heartbeat::check::check_topic_names;
use crate::api::streams_group_heartbeat::{StreamsGroupHeartbeat, StreamsGroupHeartbeatResponse, Topology};
use crate::api::streams_group_topology_description_update::{
    StreamsGroupTopologyDescriptionUpdate, StreamsGroupTopologyDescriptionUpdateResponse,
};
use crate::broker::Access;
use crate::security::acl::Operation::{Describe, Read};
use crate::security::acl::ResourceKind::{Group, Topic};

const HIDDEN_TOPICS: &str = "The described group uses topics that the client is not authorized to describe.";

/// The handler checks CREATE, because the group decides which internal topics are missing. It also refuses invalid topic
/// names, which Kafka reports before it checks any topic.
impl Authorize for StreamsGroupHeartbeat {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let topology = request.topology.as_ref();
        let is_denied = |topology: &Topology<'_>| {
            check_topic_names(topology).is_ok()
                && !topology.topics().iter().all(|name| access.allows(Describe, Topic, name))
        };
        let code = if !access.allows(Read, Group, &request.group_id) {
            GROUP_DENIED
        } else if topology.is_some_and(is_denied) {
            TOPIC_DENIED
        } else {
            return Verdict::Allow;
        };
        Verdict::Refuse(StreamsGroupHeartbeatResponse { error_code: code.code(), ..Default::default() })
    }
}

impl Authorize for StreamsGroupDescribe {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let denied = Denied::remove_names(
            &mut request.group_ids,
            |id| access.allows(Describe, Group, id),
            |group_id| DescribedGroup { error_code: GROUP_DENIED.code(), group_id, ..Default::default() },
        );
        let wants_operations = request.include_authorized_operations;
        Verdict::Amend(amend::<StreamsGroupDescribe>(move |access, response| {
            for group in &mut response.groups {
                if has_hidden_topic(access, group) {
                    *group = DescribedGroup {
                        error_code: TOPIC_DENIED.code(),
                        error_message: Some(HIDDEN_TOPICS.into()),
                        group_id: owned(&group.group_id),
                        ..Default::default()
                    };
                }
                if wants_operations {
                    group.authorized_operations = group_operations(access, group.error_code, &group.group_id);
                }
            }
            denied.restore(&mut response.groups);
        }))
    }
}

fn has_hidden_topic(access: &Access<'_>, group: &DescribedGroup<'_>) -> bool {
    group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten()).any(|part| {
        let internal = part.state_changelog_topics.iter().chain(&part.repartition_source_topics);
        let others = part.source_topics.iter().chain(&part.repartition_sink_topics);
        internal.map(|topic| &topic.name).chain(others).any(|name| !access.allows(Describe, Topic, name))
    })
}

impl Authorize for StreamsGroupTopologyDescriptionUpdate {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let refusal = |error_code| StreamsGroupTopologyDescriptionUpdateResponse { error_code, ..Default::default() };
        member_verdict(access, &request.group_id, refusal)
    }
}
