//! The metadata quorum row. While topics are being created, the quorum loses one node, two nodes or a disk, or a voter
//! is removed and added again. No topic may be lost, and every node must be a voter at the end.

use crate::fault::{Fault, Role};
use crate::rng::Rng;
use crate::rows::rounds;
use crate::stage::{BROKERS, HEAL_TIMEOUT, Stage, until};
use kq::api::add_raft_voter::{AddRaftVoter, AddRaftVoterRequest, Listener};
use kq::api::describe_quorum::{DescribeQuorum, DescribeQuorumRequest, PartitionData, ReplicaState, TopicData};
use kq::api::remove_raft_voter::{RemoveRaftVoter, RemoveRaftVoterRequest};
use kq_base::types::{ErrorCode, Uuid};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const TIMEOUT_MS: i32 = 1_000;

/// A quorum node as reported by the controller.
struct Member {
    id: i32,
    directory: Uuid,
    listener: Option<(String, String, u16)>,
}

/// Topics created during the run, which must all exist at the end.
#[derive(Default)]
struct CreatedTopics {
    names: Vec<String>,
}

impl CreatedTopics {
    fn create_more(&mut self, stage: &Stage) {
        for _ in 0..5 {
            let name = format!("lasting-{}", self.names.len());
            match stage.create(&name, 1) {
                Ok(()) => self.names.push(name),
                Err(why) => stage.history.wrong(why),
            }
        }
    }
}

pub fn quorum(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    let mut lasting = CreatedTopics::default();
    stage.spawn_client(move |history| crate::churn::run(history, time));
    rounds(time, |round| {
        let controller = stage.controller();
        match round % 4 {
            0 => {
                stage.inject(Fault::Kill(Role::Controller));
                lasting.create_more(stage);
            }
            1 => {
                let id = stage.other(controller);
                replace_disk(stage, id);
                lasting.create_more(stage);
                if rng.below(2) == 0 {
                    // The quorum must not count on the log that the wiped node has lost.
                    stage.start(id);
                    stage.wait(Duration::from_millis(50 + rng.below(400)));
                    stage.log(&format!("killing broker {controller}"));
                    stage.host(controller).kill();
                    stage.wait(Duration::from_millis(rng.below(3000)));
                }
            }
            2 => {
                let id = if rng.below(2) == 0 { controller } else { stage.other(controller) };
                remove_and_add_voter(stage, &mut lasting, id);
            }
            _ => {
                for id in [controller, stage.other(controller)] {
                    stage.log(&format!("killing broker {id}"));
                    stage.host(id).kill();
                }
                stage.wait(Duration::from_millis(500 + rng.below(3000)));
            }
        }
        stage.heal(15 * SECOND);
        lasting.create_more(stage);
        stage.wait_for_full_isr();
        wait_for_all_voters(stage);
    });
    for broker in 1..=BROKERS {
        let lost: Vec<&String> = lasting.names.iter().filter(|name| !has_topic(stage, broker, name)).collect();
        if !lost.is_empty() {
            stage.history.wrong(format!("broker {broker} is missing confirmed topics: {lost:?}"));
        }
    }
    stage.log(&format!("{} topics created", lasting.names.len()));
}

fn replace_disk(stage: &mut Stage, id: i32) {
    stage.log(&format!("killing broker {id} and wiping its disk"));
    stage.host(id).kill();
    stage.host(id).wipe();
}

/// Removes a voter, and adds it again after some time as an observer.
fn remove_and_add_voter(stage: &mut Stage, lasting: &mut CreatedTopics, id: i32) {
    stage.log(&format!("removing voter {id}"));
    let removed = until(HEAL_TIMEOUT, || {
        let request = RemoveRaftVoterRequest { cluster_id: None, voter_id: id, voter_directory_id: Uuid::ZERO };
        let code =
            stage.call::<RemoveRaftVoter>(&request, 0).ok().and_then(|answer| Some(answer.read().ok()?.error_code));
        matches!(code.map(ErrorCode::from_code), Some(ErrorCode::None | ErrorCode::VoterNotFound))
    });
    lasting.create_more(stage);
    stage.log(&format!("adding voter {id} again"));
    let mut state = String::new();
    let added = until(HEAL_TIMEOUT, || {
        let (_, observers) = members(stage);
        let Some(Member { directory, listener: Some((name, host, port)), .. }) =
            observers.into_iter().find(|member| member.id == id && member.listener.is_some())
        else {
            return false;
        };
        let request = AddRaftVoterRequest {
            cluster_id: None,
            timeout_ms: TIMEOUT_MS,
            voter_id: id,
            voter_directory_id: directory,
            listeners: vec![Listener { name: name.into(), host: host.into(), port }],
            ack_when_committed: true,
        };
        let answer = stage.call::<AddRaftVoter>(&request, 1);
        let response = answer.as_ref().ok().and_then(|answer| answer.read().ok());
        state = format!("{response:?}");
        response.is_some_and(|response| {
            matches!(ErrorCode::from_code(response.error_code), ErrorCode::None | ErrorCode::DuplicateVoter)
        })
    });
    if !removed || !added {
        stage.history.wrong(format!("cannot remove voter {id} and add it again: {state}"));
    }
}

/// Waits until every node is in the voter set exactly once.
fn wait_for_all_voters(stage: &Stage) {
    let mut voters = Vec::new();
    let whole = until(HEAL_TIMEOUT, || {
        let (all, observers) = members(stage);
        voters = all.into_iter().map(|member| member.id).collect();
        // An observer is a node with a new disk whose old directory id is still in the voter set.
        observers.is_empty() && voters == (1..=BROKERS).collect::<Vec<_>>()
    });
    if !whole {
        stage.history.wrong(format!("unexpected voter set {voters:?}"));
    }
}

/// Returns the voters, sorted by id, and the observers.
fn members(stage: &Stage) -> (Vec<Member>, Vec<Member>) {
    let partitions = vec![PartitionData { partition_index: 0 }];
    let topics = vec![TopicData { topic_name: "__cluster_metadata".into(), partitions }];
    let Ok(answer) = stage.call::<DescribeQuorum>(&DescribeQuorumRequest { topics }, 2) else {
        return Default::default();
    };
    let Ok(response) = answer.read() else { return Default::default() };
    let Some(quorum) = response.topics.first().and_then(|topic| topic.partitions.first()) else {
        return Default::default();
    };
    let member = |state: &ReplicaState| {
        let node = response.nodes.iter().find(|node| node.node_id == state.replica_id);
        let listener = node.and_then(|node| node.listeners.first());
        Member {
            id: state.replica_id,
            directory: state.replica_directory_id,
            listener: listener.map(|one| (one.name.to_string(), one.host.to_string(), one.port)),
        }
    };
    let mut voters: Vec<Member> = quorum.current_voters.iter().map(member).collect();
    voters.sort_by_key(|member| member.id);
    (voters, quorum.observers.iter().map(member).collect())
}

fn has_topic(stage: &Stage, broker: i32, topic: &str) -> bool {
    until(5 * SECOND, || {
        let view = stage.view(broker, topic);
        view.is_ok_and(|cluster| cluster.topics.get(topic).is_some_and(|topic| topic.partitions.len() == 1))
    })
}
