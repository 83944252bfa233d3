//! The operator's requests, each of which is repeated until its effect shows.

use super::Past;
use crate::workloads::client::{frame, read};
use crate::workloads::observer::{MetadataView, PartitionView, metadata_view};
use crate::world::{Cluster, SETTLE_MS_MAX};
use kq::api::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use kq::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use kq::api::metadata::MetadataRequest;
use kq_base::types::{Millis, NodeId};
use kq_meta::ResourceType;

const METADATA_VERSION: i16 = 12;
const REASSIGN_VERSION: i16 = 1;
const CONFIGS_VERSION: i16 = 1;
const REQUEST_TIMEOUT_MS: Millis = 300;
const SET: i8 = 0;
const DELETE: i8 = 1;

impl Past {
    pub(super) fn send_to(&self, cluster: &mut Cluster, broker: NodeId, request: Vec<u8>) -> Option<Vec<u8>> {
        cluster.ask_host(broker as usize - 1, request, REQUEST_TIMEOUT_MS)
    }

    pub(super) fn send(&mut self, cluster: &mut Cluster, request: Vec<u8>) -> Option<Vec<u8>> {
        let broker = *self.rng.pick(&self.brokers);
        self.send_to(cluster, broker, request)
    }

    /// Repeats an attempt until it has a result.
    pub(super) fn retry<T: Default>(
        &mut self,
        cluster: &mut Cluster,
        failure: &str,
        mut attempt: impl FnMut(&mut Past, &mut Cluster) -> Option<T>,
    ) -> T {
        let deadline = cluster.now + SETTLE_MS_MAX;
        while cluster.result().is_ok() {
            if let Some(result) = attempt(self, cluster) {
                return result;
            }
            if cluster.now > deadline {
                let broken = cluster.invariants.broken();
                cluster.oracle.violated(format!("{failure}: {broken}; health: {:?}", cluster.problems()));
            }
        }
        T::default()
    }

    fn view_of(&self, cluster: &mut Cluster, broker: NodeId) -> Option<MetadataView> {
        let request = frame(METADATA_VERSION, &MetadataRequest { topics: None, ..Default::default() });
        let response = self.send_to(cluster, broker, request)?;
        Some(metadata_view(&read(&response, METADATA_VERSION), cluster.now))
    }

    pub(super) fn partitions(&mut self, cluster: &mut Cluster) -> Vec<PartitionView> {
        self.retry(cluster, "a broker does not answer", |past, cluster| {
            Some(past.view_of(cluster, past.brokers[0])?.partitions)
        })
    }

    /// Whether the metadata of every running broker passes a test.
    pub(super) fn do_all_see(&self, cluster: &mut Cluster, passes: impl Fn(&MetadataView) -> bool) -> bool {
        self.brokers.iter().all(|broker| self.view_of(cluster, *broker).is_some_and(|view| passes(&view)))
    }

    /// Sends a request until all brokers show its effect.
    pub(super) fn change(
        &mut self,
        cluster: &mut Cluster,
        failure: &str,
        request: &[u8],
        is_done: impl Fn(&MetadataView) -> bool,
    ) {
        self.retry(cluster, failure, |past, cluster| {
            past.send(cluster, request.to_vec());
            past.do_all_see(cluster, &is_done).then_some(())
        });
    }

    /// Unlike [`Cluster::await_whole`], this accepts no lost logs, and expects only the brokers that run.
    pub(super) fn await_in_sync(&mut self, cluster: &mut Cluster) {
        self.retry(cluster, "a replica does not converge without an operator", |past, cluster| {
            let is_whole = |view: &MetadataView| {
                view.brokers == past.brokers.len() && view.partitions.iter().all(PartitionView::is_fully_replicated)
            };
            let is_in_sync = past.do_all_see(cluster, is_whole);
            let is_settled = past.brokers.iter().all(|broker| cluster.hosts[*broker as usize - 1].is_settled());
            if is_in_sync && is_settled {
                return Some(());
            }
            cluster.advance(cluster.now + 20);
            None
        });
    }

    /// Sets the replicas of these partitions, and waits until they are in sync.
    pub(super) fn reassign(&mut self, cluster: &mut Cluster, wanted: &[PartitionView]) {
        let mut copied = self.partitions(cluster);
        copied.retain(|seen| wanted.iter().any(|it| (it.id, it.partition) == (seen.id, seen.partition)));
        let producers = self.note_producers(cluster, &copied);

        let topics = wanted.chunk_by(|a, b| a.topic == b.topic).map(|of_topic| {
            let partition = |it: &PartitionView| ReassignablePartition {
                partition_index: it.partition,
                replicas: Some(it.replicas.clone()),
            };
            let partitions = of_topic.iter().map(partition).collect();
            ReassignableTopic { name: of_topic[0].topic.as_str().into(), partitions }
        });
        let request = AlterPartitionReassignmentsRequest { topics: topics.collect(), ..Default::default() };
        let is_wanted = |seen: &PartitionView| {
            let wanted = wanted.iter().find(|it| (it.id, it.partition) == (seen.id, seen.partition));
            wanted.is_none_or(|it| it.replicas == seen.replicas && seen.is_fully_replicated())
        };
        self.change(cluster, "a reassignment does not end", &frame(REASSIGN_VERSION, &request), |view| {
            view.partitions.iter().all(is_wanted)
        });
        self.check_copied_producers(cluster, &producers);
    }

    /// Sets or deletes one setting.
    pub(super) fn configure(
        &mut self,
        cluster: &mut Cluster,
        (kind, resource): (ResourceType, &str),
        name: &str,
        value: Option<&str>,
    ) {
        let config_operation = if value.is_some() { SET } else { DELETE };
        let configs = vec![AlterableConfig { name: name.into(), config_operation, value: value.map(Into::into) }];
        let resource = AlterConfigsResource { resource_type: kind.code(), resource_name: resource.into(), configs };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
        self.retry(cluster, "a setting does not change", |past, cluster| {
            let bytes = past.send(cluster, frame(CONFIGS_VERSION, &request))?;
            let response: IncrementalAlterConfigsResponse<'_> = read(&bytes, CONFIGS_VERSION);
            (response.responses[0].error_code == 0).then_some(())
        });
    }
}
