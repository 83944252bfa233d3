//! A streams group (KIP-1071): the threads of a few processes share active and standby tasks while they and their
//! coordinator crash.

mod member;

pub use member::StreamsMember;

use crate::checks::oracle::streams::Thread;
use crate::scenario::Part;
use crate::world::client_conn::AnyClient;
use crate::world::{Cluster, SETTLE_MS_MAX};
use kq_base::types::Millis;
use std::collections::BTreeSet;

pub const GROUP: &str = "application";
/// Index of the source topic.
const SOURCE: usize = 0;
/// The subtopology that reads the source topic.
const STATELESS: &str = "0";
/// The subtopology that reads the repartition topic and has a changelog.
const STATEFUL: &str = "1";
pub const HEARTBEAT_MS: Millis = 40;
pub const SESSION_MS: Millis = 400;

impl Cluster {
    pub fn add_streams_group(&mut self) {
        let mut rng = self.scenario.stream(Part::StreamsGroup);
        let processes = 2 + rng.below(2_usize);
        for process in 0..processes {
            for index in 0..=rng.below(2_usize) {
                self.add_client(AnyClient::StreamsMember(StreamsMember::new(
                    Thread { process, index },
                    rng.below(2_i16),
                )));
            }
        }
        self.invariants.compacted.push(member::CHANGELOG_TOPIC.to_owned());
        let standbys = self.scenario.settings["group.streams.num.standby.replicas"] as usize;
        for (subtopology, count) in [(STATELESS, 0), (STATEFUL, standbys.min(processes - 1))] {
            let tasks = (0..self.topics[SOURCE].partitions).map(|index| ((subtopology.to_owned(), index), count));
            self.oracle.streams.standbys.extend(tasks);
        }
    }

    fn streams_members(&self) -> impl Iterator<Item = &StreamsMember> {
        self.clients.iter().filter_map(|connection| match &connection.client {
            AnyClient::StreamsMember(member) => Some(member),
            _ => None,
        })
    }

    /// Waits until all members of the streams group have one epoch and run all tasks.
    pub fn await_stable_streams_group(&mut self) {
        if self.streams_members().next().is_none() {
            return;
        }
        let started_at = self.now;
        let is_stable = |cluster: &mut Cluster| {
            let epochs: Option<BTreeSet<i32>> =
                cluster.streams_members().map(|member| member.stable_epoch(started_at)).collect();
            epochs.is_some_and(|epochs| epochs.len() == 1) && cluster.oracle.streams.is_fully_assigned()
        };
        if !self.advance_until(SETTLE_MS_MAX, is_stable) {
            let members: Vec<String> = self.streams_members().map(StreamsMember::describe).collect();
            self.oracle.violated(format!("the streams group does not converge:\n  {}", members.join("\n  ")));
        }
    }
}
