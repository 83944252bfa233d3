//! The topics and group offsets that the cluster holds before the first event.

use super::Scale;
use super::client::{check_code, retry};
use super::cluster::DayCluster;
use super::heavy_load::{BATCH_BYTES, WriteJob};
use super::light_clients::{ACKS_ALL_TOPIC, ACKS_ONE_TOPIC};
use crate::compare::disk::evict_from_page_cache;
use crate::compare::groups::run_threads;
use crate::compare::trio::BROKERS;
use kq::api::create_topics::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig};
use kq::api::offset_commit::{
    OffsetCommit, OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kq_base::types::NodeId;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_client::admin::topics::create::create_topic;
use kq_client::connection::{Kafka, OFFSET_COMMIT_VERSION_MAX, Settings, To};
use std::sync::atomic::AtomicBool;
use std::time::Instant;

pub(super) const HISTORY: &str = "history";
pub(super) const INGEST: &str = "ingest";
pub(super) const BULK: &str = "bulk";
pub(super) const STREAM: &str = "stream";
pub(super) const COMPACTED: &str = "compacted";
pub(super) const EXPIRING: &str = "expiring";
pub(super) const OBSOLETE: &str = "obsolete";
pub(super) const MOVED: &str = "moved";
/// The topic whose active segments are nearly full.
const LARGE: &str = "large";
const WIDE: &str = "wide";

/// The partition count of [`HISTORY`], [`INGEST`] and [`BULK`].
pub(super) const LOAD_PARTITIONS: u32 = 12;
pub(super) const STREAM_PARTITIONS: u32 = 6;
const WIDE_PARTITIONS: u32 = 276;
/// The number of segments per partition in the topics that need closed segments.
const SEGMENTS: u32 = 8;
/// The lowest `segment.bytes` that Kafka accepts.
const SEGMENT_BYTES_MIN: u64 = 1 << 20;
/// How often each key of [`COMPACTED`] is written.
const KEY_VERSIONS: u32 = 4;

/// Each group commits a record of about 250 bytes for each partition of [`WIDE`], which makes 50 MB.
const GROUPS: u32 = 725;
const OFFSET_METADATA_BYTES: usize = 200;
const COMMITTERS: usize = 6;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Layout {
    Spread,
    /// The first broker leads all partitions.
    OneLeader,
    /// Leaves a broker to which a replica can move.
    TwoReplicas,
    /// Like `Spread`, with closed segments.
    Segmented,
}

/// Creates and fills the topics, and leaves the data on the volumes and out of the page cache.
pub(super) fn fill(reporter: &dyn Reporter, cluster: &mut DayCluster<'_>, scale: Scale) -> Result<(), Failure> {
    let bench = cluster.bench;
    let kind = cluster.kind;
    let topics = topics(scale);
    for (job, layout) in &topics {
        create(cluster.admin(), job, *layout)?;
    }

    for (job, _) in topics.iter().filter(|(job, _)| job.batches_per_partition > 0) {
        let began = Instant::now();
        let megabytes = job.run(&cluster.load_settings, &bench.stop)? >> 20;
        reporter.note(&format!("day {kind}: wrote {megabytes} MB to {} in {:.1?}", job.topic, began.elapsed()));
    }
    commit_offsets(&cluster.load_settings, scale, &bench.stop)?;

    cluster.restore()?;
    cluster.hosts.sync(&bench.stop)?;
    for host in &cluster.hosts.all {
        for dir in topics.iter().flat_map(|(job, _)| host.partition_dirs(job.topic)) {
            evict_from_page_cache(&dir)?;
        }
    }
    Ok(())
}

/// `count` consecutive broker IDs, after skipping `skipped` brokers.
pub(super) fn replicas(skipped: i32, count: i32) -> Vec<NodeId> {
    (skipped..skipped + count).map(|position| position % i32::from(BROKERS) + 1).collect()
}

fn topics(scale: Scale) -> Vec<(WriteJob, Layout)> {
    let brokers = u32::from(BROKERS);
    let segmented = |topic: &'static str, batches: u32| WriteJob::new(topic, brokers, scale.of(batches).max(SEGMENTS));
    let mut compacted = segmented(COMPACTED, 100);
    compacted.distinct_batches = compacted.batches_per_partition / KEY_VERSIONS;
    vec![
        (WriteJob::new(HISTORY, LOAD_PARTITIONS, scale.of(140)), Layout::OneLeader),
        (WriteJob::new(LARGE, brokers, scale.of(1_000)), Layout::Spread),
        (WriteJob::new(WIDE, scale.of(WIDE_PARTITIONS), 4), Layout::Spread),
        (compacted, Layout::Segmented),
        (segmented(EXPIRING, 340), Layout::Segmented),
        (WriteJob::new(OBSOLETE, brokers, scale.of(340)), Layout::Spread),
        (WriteJob::new(MOVED, brokers, scale.of(200)), Layout::TwoReplicas),
        (WriteJob::new(INGEST, LOAD_PARTITIONS, 0), Layout::OneLeader),
        (WriteJob::new(BULK, LOAD_PARTITIONS, 0), Layout::Spread),
        (WriteJob::new(STREAM, STREAM_PARTITIONS, 0), Layout::Spread),
        (WriteJob::new(ACKS_ONE_TOPIC, brokers, 0), Layout::Spread),
        (WriteJob::new(ACKS_ALL_TOPIC, brokers, 0), Layout::Spread),
    ]
}

fn create(kafka: &mut Kafka, job: &WriteJob, layout: Layout) -> Result<(), Failure> {
    let assignments = (0..job.partitions.cast_signed()).map(|partition_index| {
        let broker_ids = match layout {
            Layout::Spread | Layout::Segmented => replicas(partition_index, 3),
            Layout::OneLeader => replicas(0, 3),
            Layout::TwoReplicas => replicas(partition_index, 2),
        };
        CreatableReplicaAssignment { partition_index, broker_ids }
    });
    let mut configs = Vec::new();
    if layout == Layout::Segmented {
        let bytes = (u64::from(job.batches_per_partition / SEGMENTS) * BATCH_BYTES).max(SEGMENT_BYTES_MIN);
        configs.push(CreatableTopicConfig {
            name: kq_config::declared!(Topic, "segment.bytes").into(),
            value: Some(bytes.to_string().into()),
        });
    }

    let name = job.topic;
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: assignments.collect(),
        configs,
    };
    match create_topic(kafka, &topic)? {
        Some(error) => Err(Failure::from_error_code(error.code, format!("topic {name}"), Some(error.message.as_str()))),
        None => Ok(()),
    }
}

fn commit_offsets(settings: &Settings, scale: Scale, stop: &AtomicBool) -> Result<(), Failure> {
    run_threads(COMMITTERS, |committer| {
        let mut kafka = Kafka::new(settings.clone());
        for number in (committer as u32..scale.of(GROUPS)).step_by(COMMITTERS) {
            let group = format!("group-{number}");
            retry(stop, || commit(&mut kafka, &group, scale.of(WIDE_PARTITIONS)))?;
        }
        Ok(())
    })?;
    Ok(())
}

fn commit(kafka: &mut Kafka, group: &str, partitions: u32) -> Result<(), Failure> {
    let metadata = "x".repeat(OFFSET_METADATA_BYTES);
    let offsets = (0..partitions.cast_signed()).map(|partition_index| OffsetCommitRequestPartition {
        partition_index,
        committed_metadata: Some(metadata.as_str().into()),
        ..Default::default()
    });
    let topic = OffsetCommitRequestTopic { name: WIDE.into(), partitions: offsets.collect(), ..Default::default() };
    let request = OffsetCommitRequest { group_id: group.into(), topics: vec![topic], ..Default::default() };

    kafka.reset_deadline();
    kafka.refresh::<&str>(&[])?;
    let coordinator = kafka.coordinator(group)?;
    let answer = kafka.call_up_to::<OffsetCommit>(To::Broker(coordinator), &request, OFFSET_COMMIT_VERSION_MAX)?;
    let response = answer.read()?;
    for partition in response.topics.iter().flat_map(|topic| &topic.partitions) {
        check_code(partition.error_code, group)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_broker_holds_8_gb_on_300_partitions() {
        let mut filled = topics(Scale(1.0));
        filled.retain(|(job, layout)| job.batches_per_partition > 0 && *layout != Layout::TwoReplicas);
        let partitions: u32 = filled.iter().map(|(job, _)| job.partitions).sum();
        let batches: u32 = filled.iter().map(|(job, _)| job.partitions * job.batches_per_partition).sum();
        assert_eq!(partitions, 300);
        assert!(u64::from(batches) * BATCH_BYTES >= 8_000_000_000);
    }
}
