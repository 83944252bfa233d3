//! Client that reassigns partitions, reorders replicas, cancels reassignments and triggers leader elections. None of
//! this may lose acknowledged records.

use crate::workloads::client::{Client, Cx, read};
use kq::api::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ReassignablePartition, ReassignableTopic,
};
use kq::api::elect_leaders::{ElectLeadersRequest, ElectLeadersResponse, TopicPartitions};
use kq_base::types::{ErrorCode, Millis, NodeId};
use kq_group::OFFSETS_TOPIC;

const REASSIGN_VERSION: i16 = 1;
const ELECT_VERSION: i16 = 2;

enum ReassignerRequest {
    Move,
    Elect,
}

pub struct Reassigner {
    nodes: usize,
    /// Maximum pause between two reassignments, in milliseconds. With `None`, the client only acts on commands.
    rest_ms_max: Option<Millis>,
    /// Requested replicas of the first partition, with the leader first.
    command: Option<Vec<NodeId>>,
    /// The last reassigned partition, which awaits a preferred leader election.
    moved: Option<(String, i32)>,
    asked: Option<ReassignerRequest>,
}

impl Reassigner {
    /// Creates a client that randomly reassigns partitions among `nodes` brokers.
    pub fn new(nodes: usize, rest_ms_max: Millis) -> Reassigner {
        Reassigner { nodes, rest_ms_max: Some(rest_ms_max), ..Reassigner::scripted() }
    }

    /// Creates a client that only acts on commands.
    pub fn scripted() -> Reassigner {
        Reassigner { nodes: 3, rest_ms_max: None, command: None, moved: None, asked: None }
    }

    /// Assigns the first partition to these replicas and elects the first as leader.
    pub fn command(&mut self, replicas: Vec<NodeId>) {
        self.command = Some(replicas);
        self.moved = None;
    }

    /// Whether the last command has completed.
    pub fn is_command_done(&self) -> bool {
        self.command.is_none()
    }

    fn choose(&self, cx: &mut Cx<'_>) -> (String, i32) {
        let index = if self.command.is_some() { 0 } else { cx.rng.below(cx.topics.len() as i64 + 1) as usize };
        match cx.topics.get(index) {
            Some(topic) if self.command.is_some() => (topic.name.clone(), 0),
            Some(topic) => (topic.name.clone(), cx.rng.below(i64::from(topic.partitions)) as i32),
            None => ((*cx.rng.pick(&[OFFSETS_TOPIC, kq_txn::STATE_TOPIC, kq_share::SHARE_STATE_TOPIC])).to_owned(), 0),
        }
    }

    /// Chooses new replicas, or `None` to cancel the reassignment.
    fn replicas(&self, cx: &mut Cx<'_>) -> Option<Vec<NodeId>> {
        if self.command.is_some() || cx.rng.one_in(6) {
            return self.command.clone();
        }
        let mut nodes: Vec<NodeId> = (1..=self.nodes as NodeId).collect();
        Some((0..self.nodes.min(3)).map(|_| nodes.remove(cx.rng.below(nodes.len() as i64) as usize)).collect())
    }

    /// Schedules the next action.
    fn rest(&self, cx: &mut Cx<'_>) {
        cx.wake_in = Some(self.rest_ms_max.map_or(1, |max| 1 + cx.rng.below(max)));
    }

    /// Returns whether all codes indicate success.
    fn all_succeeded(&self, cx: &mut Cx<'_>, codes: impl Iterator<Item = i16>) -> bool {
        let codes: Vec<ErrorCode> = codes.map(ErrorCode::from_code).collect();
        if codes.contains(&ErrorCode::UnknownServerError) {
            cx.oracle.violated(format!("{} was rejected with {}", self.name(), ErrorCode::UnknownServerError));
        }
        codes.iter().all(|code| matches!(code, ErrorCode::None | ErrorCode::ElectionNotNeeded))
    }
}

impl Client for Reassigner {
    fn act(&mut self, cx: &mut Cx<'_>) {
        if self.asked.is_some() {
            return;
        }
        self.rest(cx);
        if self.command.is_none() && (self.rest_ms_max.is_none() || !cx.busy) {
            return;
        }
        if let Some((name, partition)) = self.moved.take() {
            let topic = TopicPartitions { topic: name.into(), partitions: vec![partition] };
            cx.send(ELECT_VERSION, &ElectLeadersRequest { topic_partitions: Some(vec![topic]), ..Default::default() });
            self.asked = Some(ReassignerRequest::Elect);
            return;
        }
        let (name, partition) = self.choose(cx);
        self.moved = Some((name.clone(), partition)).filter(|_| self.command.is_some() || cx.rng.one_in(2));
        let part = ReassignablePartition { partition_index: partition, replicas: self.replicas(cx) };
        let topic = ReassignableTopic { name: name.into(), partitions: vec![part] };
        cx.send(REASSIGN_VERSION, &AlterPartitionReassignmentsRequest { topics: vec![topic], ..Default::default() });
        self.asked = Some(ReassignerRequest::Move);
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        self.rest(cx);
        match self.asked.take().expect("a pending request") {
            ReassignerRequest::Move => {
                let response: AlterPartitionReassignmentsResponse<'_> = read(bytes, REASSIGN_VERSION);
                let parts = response.responses.iter().flat_map(|topic| &topic.partitions);
                let is_moved = self.all_succeeded(cx, parts.map(|part| part.error_code).chain([response.error_code]));
                // A command is repeated, because it may name a broker that has yet to register.
                if !is_moved && self.command.is_some() {
                    self.moved = None;
                }
            }
            ReassignerRequest::Elect => {
                let response: ElectLeadersResponse<'_> = read(bytes, ELECT_VERSION);
                let parts = response.replica_election_results.iter().flat_map(|topic| &topic.partition_result);
                if self.all_succeeded(cx, parts.map(|part| part.error_code).chain([response.error_code])) {
                    self.command = None;
                }
            }
        }
    }

    fn disconnected(&mut self) {
        self.asked = None;
        self.moved = None;
    }

    fn name(&self) -> String {
        "the reassignment client".to_owned()
    }
}
