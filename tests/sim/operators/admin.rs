//! Simulated admin client. It creates the topics. As the scenario has it, it also recreates one, adds partitions, and
//! deletes records, groups and offsets. Acknowledged changes must persist.

use crate::checks::oracle::{Cleanup, Durability, PartitionId};
use crate::scenario::{Part, Scenario};
use crate::workloads::client::{Client, Cx, Purpose, read};
use kq::api::create_partitions::{CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic};
use kq::api::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest, CreateTopicsResponse};
use kq::api::delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse};
use kq::api::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsResponse, DeleteRecordsTopic,
};
use kq::api::delete_topics::{DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse};
use kq::api::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use kq::api::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic, OffsetDeleteResponse,
};
use kq_base::types::{ErrorCode, TopicId};

const CREATE_VERSION: i16 = 7;
const DELETE_VERSION: i16 = 6;
const RECORDS_VERSION: i16 = 2;
const METADATA_VERSION: i16 = 12;
const CREATE_PARTITIONS_VERSION: i16 = 3;
const DELETE_GROUPS_VERSION: i16 = 2;
const OFFSET_DELETE_VERSION: i16 = 0;

enum AdminRequest {
    Create(usize),
    Lookup(usize),
    Delete(TopicId),
    DeleteRecords(PartitionId),
    Grow(usize, i32),
    /// Deletes a group, or the group's offsets for one topic.
    DeleteGroupOrOffsets(String, Option<String>),
}

#[derive(Default)]
pub struct Admin {
    asked: Option<AdminRequest>,
    /// A topic deletion with an unknown outcome.
    deleting: Option<(usize, TopicId)>,
    trims: bool,
    recreates: bool,
    adds_partitions: bool,
    pub deletes_groups: bool,
    /// An existing topic whose id must still be looked up.
    lookup: Option<usize>,
    /// Groups that consume the topics.
    groups: Vec<String>,
    /// A deletion of a group, or of its offsets for one topic, with an unknown outcome.
    deleting_offsets: Option<(String, Option<String>)>,
    /// A topic whose partition count is uncertain.
    growing: Option<usize>,
    /// The partition in which the last DeleteRecords succeeded.
    deleted: Option<PartitionId>,
}

/// Maximum partition count of a topic.
const GROWN_PARTITIONS_MAX: i32 = 7;

impl Admin {
    pub fn new(scenario: &Scenario, groups: Vec<String>) -> Admin {
        let [trims, recreates, adds_partitions, deletes_groups] =
            [Part::Trim, Part::Recreate, Part::AddPartitions, Part::DeleteGroups].map(|part| scenario.has(part));
        Admin { trims, recreates, adds_partitions, deletes_groups, groups, ..Admin::default() }
    }

    /// Applies a random change to a topic or a group.
    fn change(&mut self, cx: &mut Cx<'_>) {
        let index = cx.rng.below(cx.topics.len());
        let roll = cx.rng.below(20);
        let topic = &cx.topics[index];
        let changing = cx.find_topic(Purpose::Changing);
        // Groups need time between two recreations.
        let recreations = if self.groups.is_empty() { 4 } else { 1 };
        match (roll, changing.and_then(|index| Some((index, cx.topics[index].id?)))) {
            (0..4, Some((index, id))) if self.recreates && roll < recreations => self.delete(cx, index, id),
            (4..7, Some((index, _))) if self.adds_partitions && cx.topics[index].partitions < GROWN_PARTITIONS_MAX => {
                self.grow(cx, index)
            }
            // DeleteRecords uses names, which a lagging node may resolve to an earlier topic.
            (7..15, _) if self.trims && topic.purpose == Purpose::Records => self.delete_records(cx, index),
            (15..18, _) if self.deletes_groups => {
                let topic = (roll == 15 && topic.has_members()).then(|| topic.name.clone());
                let group = cx.rng.pick(&self.groups).clone();
                self.delete_group_or_offsets(cx, group, topic);
            }
            // The next requests go to another broker, which may be a leader or a coordinator.
            (18.., _) => cx.hang_up = cx.wake_in,
            _ => {}
        }
    }

    fn delete_group_or_offsets(&mut self, cx: &mut Cx<'_>, group: String, topic: Option<String>) {
        cx.oracle.trace(|| format!("{} the admin client deletes {:?} of {group}", cx.now, topic));
        let known = cx.oracle.group(&group);
        known.begin_deletion(topic.as_deref());
        match &topic {
            None => {
                let groups_names = vec![group.clone().into()];
                cx.send(DELETE_GROUPS_VERSION, &DeleteGroupsRequest { groups_names });
            }
            Some(topic) => {
                let partitions =
                    (0..GROWN_PARTITIONS_MAX).map(|partition_index| OffsetDeleteRequestPartition { partition_index });
                let topics =
                    vec![OffsetDeleteRequestTopic { name: topic.clone().into(), partitions: partitions.collect() }];
                let group_id = group.clone().into();
                cx.send(OFFSET_DELETE_VERSION, &OffsetDeleteRequest { group_id, topics });
            }
        }
        self.deleting_offsets = Some((group.clone(), topic.clone()));
        self.asked = Some(AdminRequest::DeleteGroupOrOffsets(group, topic));
    }

    /// Records the outcome of a group or offset deletion. `code` is success if anything was deleted.
    fn on_group_deletion(&mut self, cx: &mut Cx<'_>, group: &str, topic: Option<&str>, code: ErrorCode) {
        self.deleting_offsets = None;
        let known = cx.oracle.group(group);
        match code {
            ErrorCode::None => {
                known.deletion_applied(topic);
                if topic.is_none() {
                    known.reset_generations();
                }
            }
            ErrorCode::NonEmptyGroup
            | ErrorCode::GroupIdNotFound
            | ErrorCode::GroupSubscribedToTopic
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::CoordinatorLoadInProgress => known.deletion_rejected(topic),
            // The deletion may have been applied.
            ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable | ErrorCode::RequestTimedOut => {
                known.deletion_applied(topic);
                if topic.is_none() {
                    known.reset_generations();
                }
            }
            code => cx.oracle.violated(format!("deleting {group} ({topic:?}) failed with {code}")),
        }
    }

    fn grow(&mut self, cx: &mut Cx<'_>, index: usize) {
        let topic = &cx.topics[index];
        let count = topic.partitions + 1;
        let topic = CreatePartitionsTopic { name: topic.name.clone().into(), count, assignments: None };
        cx.send(CREATE_PARTITIONS_VERSION, &CreatePartitionsRequest { topics: vec![topic], ..Default::default() });
        self.growing = Some(index);
        self.asked = Some(AdminRequest::Grow(index, count));
    }

    fn create(&mut self, cx: &mut Cx<'_>, index: usize) {
        let topic = cx.topics[index].clone();
        let mut configs = Vec::new();
        if topic.durability == Durability::PageCache && topic.config("flush.messages").is_none() {
            configs.extend([("flush.messages", "7"), ("flush.ms", "30")]);
        }
        if topic.cleanup == Cleanup::Compact {
            configs.extend([("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0")]);
        }
        let configs = configs.into_iter().chain(topic.configs.iter().map(|(name, value)| (*name, value.as_str())));
        let configs = configs
            .map(|(name, value)| CreatableTopicConfig { name: name.into(), value: Some(value.into()) })
            .collect();
        let creatable = CreatableTopic {
            name: topic.name.as_str().into(),
            num_partitions: topic.partitions,
            replication_factor: topic.replicas,
            configs,
            ..Default::default()
        };
        cx.send(CREATE_VERSION, &CreateTopicsRequest { topics: vec![creatable], ..Default::default() });
        self.asked = Some(AdminRequest::Create(index));
    }

    fn lookup(&mut self, cx: &mut Cx<'_>, index: usize) {
        let name = cx.topics[index].name.clone();
        let topic = MetadataRequestTopic { name: Some(name.as_str().into()), ..Default::default() };
        cx.send(METADATA_VERSION, &MetadataRequest { topics: Some(vec![topic]), ..Default::default() });
        self.asked = Some(AdminRequest::Lookup(index));
    }

    fn delete(&mut self, cx: &mut Cx<'_>, index: usize, id: TopicId) {
        let topic = DeleteTopicState { name: None, topic_id: id };
        cx.send(DELETE_VERSION, &DeleteTopicsRequest { topics: vec![topic], ..Default::default() });
        // The oracle stops checking the topic from here on.
        self.deleting = Some((index, id));
        cx.topics[index].id = None;
        cx.oracle.deleted(id);
        let name = cx.topics[index].name.clone();
        for group in &self.groups {
            let known = cx.oracle.group(group);
            known.deletion_applied(Some(&name));
            known.deleting_topic(&name);
        }
        self.asked = Some(AdminRequest::Delete(id));
    }

    fn delete_records(&mut self, cx: &mut Cx<'_>, index: usize) {
        let partition = cx.rng.below(i64::from(cx.topics[index].partitions)) as i32;
        let Some(partition_id) = cx.partition_id(index, partition) else { return };
        let Some(known) = cx.oracle.partitions.get_mut(&partition_id) else { return };
        let offset = cx.rng.below(known.high_watermark + 1);
        known.may_start_at = known.may_start_at.max(offset);
        let name = cx.topics[index].name.clone();
        let partitions = vec![DeleteRecordsPartition { partition_index: partition, offset }];
        let topic = DeleteRecordsTopic { name: name.as_str().into(), partitions };
        let request = DeleteRecordsRequest { topics: vec![topic], timeout_ms: 60_000 };
        cx.send(RECORDS_VERSION, &request);
        self.asked = Some(AdminRequest::DeleteRecords(partition_id));
    }

    /// Returns the partition in which records were deleted since the last call.
    pub fn take_deleted(&mut self) -> Option<PartitionId> {
        self.deleted.take()
    }
}

impl Client for Admin {
    fn act(&mut self, cx: &mut Cx<'_>) {
        if self.asked.is_some() {
            return;
        }
        if let Some((index, id)) = self.deleting {
            return self.delete(cx, index, id);
        }
        if let Some((group, topic)) = self.deleting_offsets.take() {
            // The response was lost, so the outcome stays unknown.
            self.on_group_deletion(cx, &group, topic.as_deref(), ErrorCode::RequestTimedOut);
        }
        if let Some(index) = self.lookup.take().or(self.growing) {
            return self.lookup(cx, index);
        }
        if let Some(index) = cx.topics.iter().position(|topic| topic.id.is_none()) {
            return self.create(cx, index);
        }
        cx.wake_in = Some((5 + cx.rng.below(40)) * cx.pace);
        if cx.busy {
            self.change(cx);
        }
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        cx.wake_in = Some((1 + cx.rng.below(20)) * cx.pace);
        match self.asked.take().expect("a pending request") {
            AdminRequest::Create(index) => {
                let response: CreateTopicsResponse<'_> = read(bytes, CREATE_VERSION);
                match ErrorCode::from_code(response.topics[0].error_code) {
                    ErrorCode::None => {
                        let id = response.topics[0].topic_id;
                        let topic = &mut cx.topics[index];
                        topic.id = Some(id);
                        cx.oracle.created(id, topic.partitions, topic.durability, topic.cleanup);
                    }
                    ErrorCode::TopicAlreadyExists => self.lookup = Some(index),
                    _ => {}
                }
            }
            AdminRequest::Lookup(index) => {
                let response: MetadataResponse<'_> = read(bytes, METADATA_VERSION);
                let found = &response.topics[0];
                // A lagging node may still report the deleted topic.
                if found.error_code == 0 && cx.oracle.is_deleted(found.topic_id) {
                    self.lookup = Some(index);
                } else if found.error_code == 0 {
                    let topic = &mut cx.topics[index];
                    // A lagging node may lack partitions that were added.
                    let known =
                        if topic.id.replace(found.topic_id) == Some(found.topic_id) { topic.partitions } else { 0 };
                    topic.partitions = known.max(found.partitions.len() as i32);
                    self.growing = None;
                    cx.oracle.created(found.topic_id, topic.partitions, topic.durability, topic.cleanup);
                }
            }
            AdminRequest::Grow(index, count) => {
                let response: CreatePartitionsResponse<'_> = read(bytes, CREATE_PARTITIONS_VERSION);
                if response.results[0].error_code == 0 {
                    cx.topics[index].partitions = count;
                    self.growing = None;
                }
            }
            AdminRequest::Delete(id) => {
                let response: DeleteTopicsResponse<'_> = read(bytes, DELETE_VERSION);
                match ErrorCode::from_code(response.responses[0].error_code) {
                    ErrorCode::None | ErrorCode::UnknownTopicId | ErrorCode::UnknownTopicOrPartition => {
                        if let Some((index, _)) = self.deleting.take() {
                            let name = cx.topics[index].name.clone();
                            self.groups.iter().for_each(|group| cx.oracle.group(group).deletion_applied(Some(&name)));
                            cx.topics[index].partitions = 1 + cx.rng.below(3);
                        }
                    }
                    code if code.is_retriable() => {}
                    code => cx.oracle.violated(format!("deleting {id} failed with {code}")),
                }
            }
            AdminRequest::DeleteGroupOrOffsets(group, None) => {
                let response: DeleteGroupsResponse<'_> = read(bytes, DELETE_GROUPS_VERSION);
                let code = ErrorCode::from_code(response.results[0].error_code);
                self.on_group_deletion(cx, &group, None, code);
            }
            AdminRequest::DeleteGroupOrOffsets(group, Some(topic)) => {
                let response: OffsetDeleteResponse<'_> = read(bytes, OFFSET_DELETE_VERSION);
                let codes: Vec<i16> =
                    response.topics.iter().flat_map(|topic| &topic.partitions).map(|p| p.error_code).collect();
                let done = codes.contains(&0) && response.error_code == 0;
                let code = if done { 0 } else { codes.first().copied().unwrap_or(response.error_code) };
                self.on_group_deletion(cx, &group, Some(&topic), ErrorCode::from_code(code));
            }
            AdminRequest::DeleteRecords(partition_id) => {
                let response: DeleteRecordsResponse<'_> = read(bytes, RECORDS_VERSION);
                let part = &response.topics[0].partitions[0];
                if part.error_code == 0 {
                    cx.oracle.trimmed(partition_id, part.low_watermark);
                    self.deleted = Some(partition_id);
                }
            }
        }
    }

    fn disconnected(&mut self) {
        // A pending group or offset deletion stays in doubt until the next `act`.
        if let Some(AdminRequest::Lookup(index)) = self.asked.take() {
            self.lookup = Some(index);
        }
    }

    fn is_idle(&self) -> bool {
        self.asked.is_none() && self.deleting.is_none() && self.lookup.or(self.growing).is_none()
    }

    fn name(&self) -> String {
        "the admin client".to_owned()
    }
}
