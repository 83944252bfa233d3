//! Released declarations of APIs whose messages have more fields in later versions.

use crate::api::api_versions::ApiVersionsResponse;
use crate::api::broker_heartbeat::BrokerHeartbeatResponse;
use crate::api::txn_offset_commit::{TxnOffsetCommitRequestPartition, TxnOffsetCommitResponsePartition};
use crate::api::{Api, ServedBy, required_fields};
use crate::message;
use crate::types::Uuid;
use crate::wire::Str;

pub enum ApiVersions {}

impl Api for ApiVersions {
    const KEY: i16 = 18;
    const NAME: &'static str = "ApiVersions";
    const SERVED: (i16, i16) = (0, 4);
    type Request<'a> = ApiVersionsRequest<'a>;
    type Response<'a> = ApiVersionsResponse<'a>;
}

message! {
    ApiVersionsRequest<'a>: key 18, versions 0..=4, flexible 3;
    struct ApiVersionsRequest<'a> {
        client_software_name: Str<'a> [3..],
        client_software_version: Str<'a> [3..],
    }
}

pub enum BrokerHeartbeat {}

impl Api for BrokerHeartbeat {
    const KEY: i16 = 63;
    const NAME: &'static str = "BrokerHeartbeat";
    const SERVED: (i16, i16) = (0, 2);
    const AT: ServedBy = ServedBy::Internal;
    type Request<'a> = BrokerHeartbeatRequest;
    type Response<'a> = BrokerHeartbeatResponse;
}

message! {
    BrokerHeartbeatRequest: key 63, versions 0..=2, flexible 0;
    struct BrokerHeartbeatRequest {
        broker_id: i32 [0..],
        broker_epoch: i64 [0.., default -1],
        current_metadata_offset: i64 [0..],
        want_fence: bool [0..],
        want_shut_down: bool [0..],
        offline_log_dirs: Vec<Uuid> [1.., tag 0],
        cordoned_log_dirs: Option<Vec<Uuid>> [2.., null 2.., tag 1],
        kq_log_ends: Vec<LogEnd> [0.., tag 27505],
    }
    struct LogEnd {
        topic_id: Uuid [0..],
        partition_index: i32 [0..],
        last_epoch: i32 [0..],
        end_offset: i64 [0..],
    }
}

pub enum DeleteGroups {}

impl Api for DeleteGroups {
    const KEY: i16 = 42;
    const NAME: &'static str = "DeleteGroups";
    const SERVED: (i16, i16) = (0, 2);
    type Request<'a> = DeleteGroupsRequest<'a>;
    type Response<'a> = DeleteGroupsResponse<'a>;
}

message! {
    DeleteGroupsRequest<'a>: key 42, versions 0..=2, flexible 2;
    struct DeleteGroupsRequest<'a> {
        groups_names: Vec<Str<'a>> [0..],
    }
}

message! {
    DeleteGroupsResponse<'a>: key 42, versions 0..=2, flexible 2;
    struct DeleteGroupsResponse<'a> {
        throttle_time_ms: i32 [0..],
        results: Vec<DeletableGroupResult<'a>> [0..],
    }
    struct DeletableGroupResult<'a> {
        group_id: Str<'a> [0..],
        error_code: i16 [0..],
    }
}

pub enum TxnOffsetCommit {}

impl Api for TxnOffsetCommit {
    const KEY: i16 = 28;
    const NAME: &'static str = "TxnOffsetCommit";
    const SERVED: (i16, i16) = (0, 5);
    type Request<'a> = TxnOffsetCommitRequest<'a>;
    type Response<'a> = TxnOffsetCommitResponse<'a>;

    required_fields! { TxnOffsetCommit(request):
        generation_id [3..] if request.generation_id != -1,
        member_id [3..] if !request.member_id.is_empty(),
        group_instance_id [3..] if request.group_instance_id.is_some(),
    }
}

message! {
    TxnOffsetCommitRequest<'a>: key 28, versions 0..=5, flexible 3;
    struct TxnOffsetCommitRequest<'a> {
        transactional_id: Str<'a> [0..],
        group_id: Str<'a> [0..],
        producer_id: i64 [0..],
        producer_epoch: i16 [0..],
        generation_id: i32 [3.., default -1],
        member_id: Str<'a> [3..],
        group_instance_id: Option<Str<'a>> [3.., null 3..],
        topics: Vec<TxnOffsetCommitRequestTopic<'a>> [0..],
    }
    struct TxnOffsetCommitRequestTopic<'a> {
        name: Str<'a> [0..],
        partitions: Vec<TxnOffsetCommitRequestPartition<'a>> [0..],
    }
}

message! {
    TxnOffsetCommitResponse<'a>: key 28, versions 0..=5, flexible 3;
    struct TxnOffsetCommitResponse<'a> {
        throttle_time_ms: i32 [0..],
        topics: Vec<TxnOffsetCommitResponseTopic<'a>> [0..],
    }
    struct TxnOffsetCommitResponseTopic<'a> {
        name: Str<'a> [0..],
        partitions: Vec<TxnOffsetCommitResponsePartition> [0..],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::api_versions::v5;
    use crate::api::delete_groups::v3;
    use crate::api::txn_offset_commit::v6;
    use crate::wire::{Message, Writer};

    fn encode<'a>(message: &impl Message<'a>, version: i16) -> Vec<u8> {
        let mut writer = Writer::with_capacity(64);
        message.write(&mut writer, version);
        writer.into_bytes()
    }

    #[test]
    fn the_complete_declarations_read_and_write_the_same_bytes() {
        macro_rules! check {
            ($api:ty, $complete:ty, $released:expr) => {
                let released = $released;
                for version in 0..=<$api>::SERVED.1 {
                    let bytes = encode(&released, version);
                    assert_eq!(encode(&<$complete>::read(&bytes, version).unwrap(), version), bytes, "v{version}");
                }
            };
        }
        let request = ApiVersionsRequest { client_software_name: "kq".into(), client_software_version: "1".into() };
        check!(ApiVersions, v5::ApiVersionsRequest<'_>, request);

        check!(DeleteGroups, v3::DeleteGroupsRequest<'_>, DeleteGroupsRequest { groups_names: vec!["g".into()] });
        let results = vec![DeletableGroupResult { group_id: "g".into(), error_code: 68 }];
        check!(DeleteGroups, v3::DeleteGroupsResponse<'_>, DeleteGroupsResponse { throttle_time_ms: 1, results });

        let topics = vec![TxnOffsetCommitRequestTopic { name: "t".into(), partitions: vec![Default::default()] }];
        let request = TxnOffsetCommitRequest { generation_id: 4, topics, ..Default::default() };
        check!(TxnOffsetCommit, v6::TxnOffsetCommitRequest<'_>, request);
        let topics = vec![TxnOffsetCommitResponseTopic { name: "t".into(), partitions: vec![Default::default()] }];
        let response = TxnOffsetCommitResponse { throttle_time_ms: 1, topics };
        check!(TxnOffsetCommit, v6::TxnOffsetCommitResponse<'_>, response);
    }
}
