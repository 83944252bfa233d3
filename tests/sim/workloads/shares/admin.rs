//! Client that configures the share group and then polls its start offsets and lag.

use super::GROUP;
use crate::workloads::client::{Client, Cx, Purpose, read};
use kq::api::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsResponse,
};
use kq::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use kq_base::types::{ErrorCode, Millis};

const ALTER_VERSION: i16 = 1;
const DESCRIBE_VERSION: i16 = 1;
/// Kafka's resource types for configs.
const TOPIC_RESOURCE: i8 = 2;
const GROUP_RESOURCE: i8 = 32;

#[derive(Default)]
pub struct ShareAdmin {
    /// The time of the pending request.
    asked_at: Option<Millis>,
    /// The time of the last request that found no lag in any partition.
    pub drained_at: Millis,
    /// When the last answered request for the lag was sent.
    pub described_at: Millis,
    /// Describes the last response, for messages.
    pub last_response: String,
}

fn resource(resource_type: i8, name: &str, configs: &[(&'static str, &str)]) -> AlterConfigsResource<'static> {
    let set = |&(name, value): &(&'static str, &str)| AlterableConfig {
        name: name.into(),
        config_operation: 0,
        value: Some(value.to_owned().into()),
    };
    AlterConfigsResource {
        resource_type,
        resource_name: name.to_owned().into(),
        configs: configs.iter().map(set).collect(),
    }
}

fn configure(cx: &mut Cx<'_>) {
    let waits = cx.oracle.shares.waits.settings;
    let times = [
        ("share.retry.backoff.ms", waits.backoff_ms),
        ("share.retry.backoff.max.ms", waits.backoff_max_ms),
        ("share.delivery.delay.ms", waits.delay_ms),
    ];
    let times: Vec<_> = times.into_iter().filter(|(_, ms)| *ms > 0).map(|(name, ms)| (name, ms.to_string())).collect();
    let mut configs = vec![("share.auto.offset.reset", "earliest")];
    configs.extend(times.iter().map(|(name, value)| (*name, value.as_str())));
    configs.extend(waits.orders_by_key.then_some(("share.ordering", "key")));
    let mut resources = Vec::new();
    if let Some(topic) = cx.topics.iter().find(|topic| topic.purpose == Purpose::DeadLetters) {
        let copies = if cx.rng.one_in(2) { "true" } else { "false" };
        configs.push(("errors.deadletterqueue.topic.name", topic.name.as_str()));
        configs.push(("errors.deadletterqueue.copy.record.enable", copies));
        resources.push(resource(TOPIC_RESOURCE, &topic.name, &[("errors.deadletterqueue.group.enable", "true")]));
    }
    resources.push(resource(GROUP_RESOURCE, GROUP, &configs));
    cx.send(ALTER_VERSION, &IncrementalAlterConfigsRequest { resources, validate_only: false });
}

impl ShareAdmin {
    fn configured(&mut self, cx: &mut Cx<'_>, response: &IncrementalAlterConfigsResponse<'_>) {
        self.last_response = format!("{response:?}");
        let codes = || response.responses.iter().map(|resource| ErrorCode::from_code(resource.error_code));
        cx.oracle.shares.is_configured = codes().all(|code| code.is_none());
        if codes().any(|code| !code.is_none() && !code.is_retriable()) {
            cx.oracle.violated(format!("{} cannot set the configs: {response:?}", self.name()));
        }
    }

    fn described(&mut self, cx: &mut Cx<'_>, asked_at: Millis, response: &DescribeShareGroupOffsetsResponse<'_>) {
        self.last_response = format!("{:?}", response.groups);
        self.described_at = asked_at;
        let group = &response.groups[0];
        cx.wrong_node = group.error_code != 0;
        let queue = cx.find_topic(Purpose::Queue).expect("a queue");
        let mut drained = 0;
        for partition in group.topics.iter().flat_map(|topic| &topic.partitions).filter(|found| found.error_code == 0) {
            let id = cx.partition_id(queue, partition.partition_index).expect("a configured topic");
            drained += i32::from(partition.lag == 0);
            let end = partition.start_offset;
            if end >= 0 {
                cx.oracle.shares.first_starts.entry(id.1).or_insert(end);
            }
            let Err(problem) = cx.oracle.check_share_progress(id, end) else { continue };
            cx.oracle.violated(format!("at {}, the start offset is {end}: {problem}", cx.now));
        }
        if drained == cx.topics[queue].partitions {
            self.drained_at = asked_at;
        }
    }
}

impl Client for ShareAdmin {
    fn act(&mut self, cx: &mut Cx<'_>) {
        if self.asked_at.is_some() || cx.oracle.shares.is_drained {
            return;
        }
        if !cx.oracle.shares.assigned.is_empty() {
            let groups = vec![DescribeShareGroupOffsetsRequestGroup { group_id: GROUP.into(), topics: None }];
            cx.send(DESCRIBE_VERSION, &DescribeShareGroupOffsetsRequest { groups });
        } else if !cx.oracle.shares.is_configured
            && cx.topics.iter().all(|topic| topic.id.is_some() || topic.purpose == Purpose::Changing)
        {
            configure(cx);
        } else {
            cx.wake_in = Some(10);
            return;
        }
        self.asked_at = Some(cx.now);
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        cx.wake_in = Some(10 + cx.rng.below(60));
        let asked_at = self.asked_at.take().expect("a pending request");
        match cx.oracle.shares.is_configured {
            true => self.described(cx, asked_at, &read(bytes, DESCRIBE_VERSION)),
            false => self.configured(cx, &read(bytes, ALTER_VERSION)),
        }
        cx.oracle.trace(|| format!("{} {}: {}", cx.now, self.name(), self.last_response));
    }

    fn disconnected(&mut self) {
        self.asked_at = None;
    }

    fn name(&self) -> String {
        "the share group's admin client".to_owned()
    }
}
