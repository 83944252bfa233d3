//! Client that adds and removes quorum voters and transfers quorum leadership during a run. It keeps at least three
//! voters.

use crate::workloads::client::{Client, Cx, read};
use kq::api::add_raft_voter::{AddRaftVoterRequest, Listener};
use kq::api::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumResponse, PartitionData, PartitionResult, TopicData,
};
use kq::api::remove_raft_voter::RemoveRaftVoterRequest;
use kq::api::transfer_quorum_leader::TransferQuorumLeaderRequest;
use kq_base::types::{Millis, NodeId};
use kq_meta::METADATA_TOPIC;
use std::collections::BTreeSet;

const DESCRIBE_VERSION: i16 = 2;
/// Voters are removed only while there are more than this.
const VOTERS_MIN: usize = 3;
/// Timeout of a voter change, in milliseconds.
const TIMEOUT_MS: i32 = 100;
/// Maximum pause between two DescribeQuorum requests, in milliseconds.
const PAUSE_MS_MAX: Millis = 400;

#[derive(Default)]
pub struct QuorumAdmin {
    asked: QuorumAdminRequest,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum QuorumAdminRequest {
    #[default]
    Nothing,
    Describe,
    Change,
}

impl Client for QuorumAdmin {
    fn act(&mut self, cx: &mut Cx<'_>) {
        if self.asked != QuorumAdminRequest::Nothing || !cx.busy {
            return;
        }
        self.asked = QuorumAdminRequest::Describe;
        let partitions = vec![PartitionData { partition_index: 0 }];
        let topics = vec![TopicData { topic_name: METADATA_TOPIC.into(), partitions }];
        cx.send(DESCRIBE_VERSION, &DescribeQuorumRequest { topics });
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        let asked = std::mem::take(&mut self.asked);
        if asked == QuorumAdminRequest::Describe && cx.busy {
            let response: DescribeQuorumResponse<'_> = read(bytes, DESCRIBE_VERSION);
            let quorum = response.topics.first().and_then(|topic| topic.partitions.first());
            if quorum.is_some_and(|quorum| self.change(cx, &response, quorum)) {
                return;
            }
        }
        cx.hang_up = Some(20 + cx.rng.below(PAUSE_MS_MAX));
    }

    fn disconnected(&mut self) {
        self.asked = QuorumAdminRequest::Nothing;
    }

    fn name(&self) -> String {
        "the quorum admin client".to_owned()
    }
}

impl QuorumAdmin {
    /// Requests a change. Returns false if none is possible.
    fn change(&mut self, cx: &mut Cx<'_>, response: &DescribeQuorumResponse<'_>, quorum: &PartitionResult<'_>) -> bool {
        let voters = &quorum.current_voters;
        let observer = quorum.observers.iter().find_map(|observer| {
            let node = response.nodes.iter().find(|node| node.node_id == observer.replica_id)?;
            Some((observer, node.listeners.first()?))
        });
        // A node whose disk was replaced or damaged is briefly listed as two voters.
        let nodes: BTreeSet<NodeId> = voters.iter().map(|voter| voter.replica_id).collect();
        let any = cx.rng.below(voters.len().max(1) as i64) as usize;
        match (observer, voters.get(any)) {
            (Some((observer, listener)), _) => cx.send(
                1,
                &AddRaftVoterRequest {
                    cluster_id: None,
                    timeout_ms: TIMEOUT_MS,
                    voter_id: observer.replica_id,
                    voter_directory_id: observer.replica_directory_id,
                    listeners: vec![Listener {
                        name: listener.name.clone(),
                        host: listener.host.clone(),
                        port: listener.port,
                    }],
                    ack_when_committed: true,
                },
            ),
            (None, Some(voter)) if nodes.len() > VOTERS_MIN && cx.rng.one_in(2) => cx.send(
                0,
                &RemoveRaftVoterRequest {
                    cluster_id: None,
                    voter_id: voter.replica_id,
                    voter_directory_id: voter.replica_directory_id,
                },
            ),
            (None, Some(voter)) => cx.send(0, &TransferQuorumLeaderRequest { voter_id: voter.replica_id }),
            (None, None) => return false,
        }
        self.asked = QuorumAdminRequest::Change;
        true
    }
}
