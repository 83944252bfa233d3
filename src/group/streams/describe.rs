//! Views of a streams group: its state, its description, its task counts and the partitions at each endpoint.

use super::record::{MemberMetadata, MemberState, NOT_VALIDATED};
use super::task::{Role, Tasks, to_lists};
use super::wire::{EndpointToPartitions, TaskIds, TaskOffset, TopicPartition, Topology};
use super::{Member, StreamsGroup};
use crate::Cx;
use kq_base::types::Epoch;
use std::collections::BTreeMap;

/// A group in a StreamsGroupDescribe response.
#[derive(Debug, PartialEq)]
pub struct Description {
    pub state: &'static str,
    pub group_epoch: Epoch,
    pub assignment_epoch: Epoch,
    /// Once the group is ready, its internal topics have their partition counts.
    pub topology: Topology<'static>,
    pub members: Vec<MemberDescription>,
}

#[derive(Debug, PartialEq)]
pub struct MemberDescription {
    pub id: String,
    pub epoch: Epoch,
    pub metadata: MemberMetadata,
    pub task_offsets: Vec<TaskOffset<'static>>,
    pub task_end_offsets: Vec<TaskOffset<'static>>,
    pub assigned: Tasks,
    pub target: Tasks,
}

/// The input topics of each subtopology, with their partition counts.
type Inputs<'g> = BTreeMap<&'g str, Vec<(&'g str, i32)>>;

impl StreamsGroup {
    pub(crate) fn state_name(&self) -> &'static str {
        let is_reconciled = |member: &Member| {
            (member.current.state, member.current.epoch) == (MemberState::Stable, self.assignment_epoch)
        };
        if self.is_empty() {
            "Empty"
        } else if !self.is_ready() {
            "NotReady"
        } else if self.epoch.number > self.assignment_epoch {
            "Assigning"
        } else if self.members.values().all(is_reconciled) {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    /// The number of tasks by state. An active task is pending until the member in its target has got it.
    pub fn task_counts(&self) -> [(&'static str, usize); 3] {
        let mut active = 0;
        let mut standby = 0;
        let mut pending = 0;
        for (id, Member { current, .. }) in &self.members {
            let count = current.assigned.keys().filter(|(role, _)| *role == Role::Active).count();
            active += count;
            standby += current.assigned.len() - count;
            let target = self.targets.get(id).into_iter().flatten();
            pending += target.filter(|key| key.0 == Role::Active && !current.assigned.contains_key(*key)).count();
        }
        [("active", active), ("standby", standby), ("pending", pending)]
    }

    pub(super) fn describe(&self, cx: &Cx<'_>) -> Description {
        // The topology's record may have been unreadable, and a topic may have been deleted since the last heartbeat.
        let mut topology = self.topology.clone().unwrap_or_default();
        if self.is_ready() {
            for part in &mut topology.subtopologies {
                for topic in part.state_changelog_topics.iter_mut().chain(&mut part.repartition_source_topics) {
                    topic.partitions = cx.topics.partitions_of(&topic.name).unwrap_or(topic.partitions);
                }
            }
        }
        let members = self.members.iter().map(|(id, member)| MemberDescription {
            id: id.to_string(),
            epoch: member.current.epoch,
            metadata: member.metadata.clone(),
            task_offsets: member.session.task_offsets.clone(),
            task_end_offsets: member.session.task_end_offsets.clone(),
            assigned: member.current.assigned.keys().cloned().collect(),
            target: self.targets.get(id).cloned().unwrap_or_default(),
        });
        Description {
            state: self.state_name(),
            group_epoch: self.epoch.number,
            assignment_epoch: self.assignment_epoch,
            topology,
            members: members.collect(),
        }
    }

    /// The input partitions of each member that serves interactive queries.
    pub(super) fn endpoints(&self, cx: &Cx<'_>) -> Vec<EndpointToPartitions<'static>> {
        let mut inputs = Inputs::new();
        for (topic, subtopology) in &self.readers {
            // A group that is not ready lacks some of its topics.
            let count = cx.topics.partitions_of(topic).unwrap_or(0);
            inputs.entry(&**subtopology).or_default().push((topic.as_str(), count));
        }
        let endpoints = self.members.values().filter_map(|member| {
            let user_endpoint = member.metadata.user_endpoint.clone()?;
            let [active, standby, _] = to_lists(member.current.assigned.keys());
            let active_partitions = partitions(&inputs, &active);
            let standby_partitions = partitions(&inputs, &standby);
            Some(EndpointToPartitions { user_endpoint, active_partitions, standby_partitions })
        });
        endpoints.collect()
    }

    fn is_ready(&self) -> bool {
        self.epoch.validated_topology_epoch != NOT_VALIDATED
    }
}

fn partitions(inputs: &Inputs<'_>, tasks: &[TaskIds<'_>]) -> Vec<TopicPartition<'static>> {
    let mut all = Vec::new();
    for ids in tasks {
        for &(topic, count) in inputs.get(&*ids.subtopology_id).into_iter().flatten() {
            // A topic may have fewer partitions than its subtopology has tasks.
            let partitions: Vec<i32> = ids.partitions.iter().copied().take_while(|index| *index < count).collect();
            if !partitions.is_empty() {
                all.push(TopicPartition { topic: topic.to_owned().into(), partitions });
            }
        }
    }
    all
}
