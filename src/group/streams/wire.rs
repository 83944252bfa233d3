//! The structures that the requests, responses and records of streams groups have in common. A topology is stored as
//! it is sent, so [`Topology`] is also Kafka's `StreamsGroupTopologyValue`.

use kq_base::collections::SharedSort;
use kq_base::message;
use kq_base::wire::Str;
use std::collections::BTreeSet;

message! {
    Topology<'a>: key 23, versions 0..=0, flexible 0;
    struct Topology<'a> {
        epoch: i32 [0..],
        subtopologies: Vec<Subtopology<'a>> [0..],
    }
    struct Subtopology<'a> {
        subtopology_id: Str<'a> [0..],
        source_topics: Vec<Str<'a>> [0..],
        source_topic_regex: Vec<Str<'a>> [0..],
        state_changelog_topics: Vec<TopicInfo<'a>> [0..],
        repartition_sink_topics: Vec<Str<'a>> [0..],
        repartition_source_topics: Vec<TopicInfo<'a>> [0..],
        copartition_groups: Vec<CopartitionGroup> [0..],
    }
    /// Topics that need the same partition count, as indexes into the lists of their subtopology.
    struct CopartitionGroup {
        source_topics: Vec<i16> [0..],
        source_topic_regex: Vec<i16> [0..],
        repartition_source_topics: Vec<i16> [0..],
    }
    /// An internal topic. A partition count or replication factor of 0 leaves the choice to the broker.
    struct TopicInfo<'a> {
        name: Str<'a> [0..],
        partitions: i32 [0..],
        replication_factor: i16 [0..],
        topic_configs: Vec<KeyValue<'a>> [0..],
    }
    struct KeyValue<'a> {
        key: Str<'a> [0..],
        value: Str<'a> [0..],
    }
    /// The address at which a process serves interactive queries (`application.server`).
    struct Endpoint<'a> {
        host: Str<'a> [0..],
        port: u16 [0..],
    }
    struct TaskIds<'a> {
        subtopology_id: Str<'a> [0..],
        partitions: Vec<i32> [0..],
    }
    /// The sum of a task's offsets in its changelogs.
    struct TaskOffset<'a> {
        subtopology_id: Str<'a> [0..],
        partition: i32 [0..],
        offset: i64 [0..],
    }
    struct EndpointToPartitions<'a> {
        user_endpoint: Endpoint<'a> [0..],
        active_partitions: Vec<TopicPartition<'a>> [0..],
        standby_partitions: Vec<TopicPartition<'a>> [0..],
    }
    struct TopicPartition<'a> {
        topic: Str<'a> [0..],
        partitions: Vec<i32> [0..],
    }
}

impl Topology<'_> {
    /// Sorts the subtopologies by id, so that their order does not make two topologies differ.
    pub fn into_owned(self) -> Topology<'static> {
        let mut subtopologies: Vec<_> = self.subtopologies.into_iter().map(Subtopology::into_owned).collect();
        subtopologies.shared_sort_by(|a, b| a.subtopology_id.cmp(&b.subtopology_id));
        Topology { epoch: self.epoch, subtopologies }
    }

    /// The names of all topics, sorted.
    pub fn topics(&self) -> BTreeSet<&str> {
        let mut names = BTreeSet::new();
        for subtopology in &self.subtopologies {
            names.extend(subtopology.inputs());
            names.extend(subtopology.repartition_sink_topics.iter().map(|name| &**name));
            names.extend(subtopology.state_changelog_topics.iter().map(|topic| &*topic.name));
        }
        names
    }
}

impl Subtopology<'_> {
    /// The topics that its tasks read.
    pub(crate) fn inputs(&self) -> Vec<&str> {
        let repartitioned = self.repartition_source_topics.iter().map(|topic| &*topic.name);
        self.source_topics.iter().map(|name| &**name).chain(repartitioned).collect()
    }

    fn into_owned(self) -> Subtopology<'static> {
        Subtopology {
            subtopology_id: owned(self.subtopology_id),
            source_topics: self.source_topics.into_iter().map(owned).collect(),
            source_topic_regex: self.source_topic_regex.into_iter().map(owned).collect(),
            state_changelog_topics: self.state_changelog_topics.into_iter().map(TopicInfo::into_owned).collect(),
            repartition_sink_topics: self.repartition_sink_topics.into_iter().map(owned).collect(),
            repartition_source_topics: self.repartition_source_topics.into_iter().map(TopicInfo::into_owned).collect(),
            copartition_groups: self.copartition_groups,
        }
    }
}

impl TopicInfo<'_> {
    fn into_owned(self) -> TopicInfo<'static> {
        let TopicInfo { name, partitions, replication_factor, topic_configs } = self;
        TopicInfo { name: owned(name), partitions, replication_factor, topic_configs: owned_pairs(topic_configs) }
    }
}

impl Endpoint<'_> {
    pub fn into_owned(self) -> Endpoint<'static> {
        Endpoint { host: owned(self.host), port: self.port }
    }
}

pub fn owned(text: Str<'_>) -> Str<'static> {
    Str::Owned(text.into_owned())
}

/// Sorts the pairs by key, because clients send them in the order of a hash map.
pub fn owned_pairs(mut pairs: Vec<KeyValue<'_>>) -> Vec<KeyValue<'static>> {
    pairs.shared_sort_by(|a, b| a.key.cmp(&b.key));
    pairs.into_iter().map(|pair| KeyValue { key: owned(pair.key), value: owned(pair.value) }).collect()
}

pub fn owned_offsets(offsets: Vec<TaskOffset<'_>>) -> Vec<TaskOffset<'static>> {
    let offsets = offsets.into_iter().map(|TaskOffset { subtopology_id, partition, offset }| TaskOffset {
        subtopology_id: owned(subtopology_id),
        partition,
        offset,
    });
    offsets.collect()
}
