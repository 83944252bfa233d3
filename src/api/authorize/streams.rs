//! Authorization of the APIs of streams groups (KIP-1071).

use super::groups::{GROUP_DENIED, TOPIC_DENIED, member_verdict};
use super::{Authorize, Verdict};
use crate::api::streams_group_heartbeat::check::check_topic_names;
use crate::api::streams_group_heartbeat::{StreamsGroupHeartbeat, StreamsGroupHeartbeatResponse, Topology};
use crate::api::streams_group_topology_description_update::{
    StreamsGroupTopologyDescriptionUpdate, StreamsGroupTopologyDescriptionUpdateResponse,
};
use crate::broker::Access;
use kq_security::acl::Operation::{Describe, Read};
use kq_security::acl::ResourceKind::{Group, Topic};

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

impl Authorize for StreamsGroupTopologyDescriptionUpdate {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let refusal = |error_code| StreamsGroupTopologyDescriptionUpdateResponse { error_code, ..Default::default() };
        member_verdict(access, &request.group_id, refusal)
    }
}
