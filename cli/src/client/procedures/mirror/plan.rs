//! Finds out what a new mirror would copy, by reading the source with the mirror's credentials.

use super::differences::{self, Scope};
use super::guarantees::weakened_by_plan;
use super::source::at_source;
use super::verify::{fetch, log_ranges, take_range};
use crate::admin::acls::list_acls;
use crate::admin::brokers::log_dirs;
use crate::admin::configs::{self, Documented, Entity, ResourceKind, describe_configs};
use crate::admin::groups::list_groups;
use crate::admin::groups::offsets::fetch_committed;
use crate::admin::mirror::{Selection, flag, list_mirrors};
use crate::admin::remote_logs::describe_remote_logs;
use crate::connection::{Kafka, To, TopicPartition, check};
use crate::records::offsets::list_offsets;
use kq::api::describe_configs::{DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResource};
use kq::client::Topic;
use kq::mirror::old_formats::is_converted;
use kq::mirror::{copied_min_isr, copied_settings, is_internal_topic};
use kq_base::collections::CollectSet;
use kq_base::record::batches;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_security::acl::AclFilter;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The size of the fetch that tests the right to read a topic and measures its records.
const PROBE_BYTES: i32 = 256 << 10;
/// Requests the first offset on the leader's disk (KIP-405).
const EARLIEST_LOCAL: i64 = -4;

pub struct Plan {
    pub topics: Vec<PlannedTopic>,
    pub groups: Vec<String>,
    /// `None` unless ACLs are copied and can be read.
    pub acls: Option<usize>,
    /// The free space of this cluster's log directories, if it is known.
    pub free_bytes: Option<i64>,
    /// What would not be copied, and why.
    pub problems: Vec<String>,
    /// What would differ after a cutover.
    pub differences: Vec<String>,
}

pub struct PlannedTopic {
    pub name: String,
    pub partitions: usize,
    pub replication_factor: usize,
    /// The number of offsets. Compaction and transaction markers make the number of records smaller.
    pub offsets: i64,
    /// The size of one replica of each partition, with the records that are only in tiered storage.
    pub bytes: i64,
    /// The size is extrapolated, because the topic is tiered or has an old record format, or because the source does
    /// not describe its log directories.
    pub is_estimate: bool,
    /// The `min.insync.replicas` that the copy gets at least.
    pub min_isr: usize,
    /// The source's overrides that are not copied.
    pub skipped_settings: Vec<String>,
    /// Remarks on copied settings that have no effect in kqd.
    pub ineffective_settings: Vec<String>,
}

impl PlannedTopic {
    /// The size of all replicas.
    pub fn disk_bytes(&self) -> i64 {
        self.bytes.saturating_mul(self.replication_factor as i64)
    }
}

impl Plan {
    pub fn disk_bytes(&self) -> i64 {
        self.topics.iter().map(PlannedTopic::disk_bytes).fold(0, i64::saturating_add)
    }
}

/// Plans the mirror `name` with `settings`.
///
/// # Errors
/// If a cluster is unreachable or a pattern is invalid.
pub fn plan(
    kafka: &mut Kafka,
    source: &mut Kafka,
    name: &str,
    settings: &BTreeMap<String, String>,
) -> Result<Plan, Failure> {
    let topic_selection = Selection::of_topics(settings)?;
    let group_selection = Selection::of_groups(settings)?;
    let mut problems = Vec::new();
    source.reset_deadline();
    source.refresh_all().map_err(at_source)?;
    let is_selected =
        |topic: &&Topic| !topic.internal && !is_internal_topic(&topic.name) && topic_selection.contains(&topic.name);
    let selected: Vec<Topic> = source.cluster.topics.values().filter(is_selected).cloned().collect();
    if selected.is_empty() {
        problems.push("no topic matches; the source lists only topics that the user may describe".to_owned());
    }
    let keys = |topic: &Topic| topic.partitions.iter().map(|p| (topic.name.clone(), p.index)).collect::<Vec<_>>();
    let partitions: Vec<TopicPartition> = selected.iter().flat_map(keys).collect();
    let mut ranges = log_ranges(source, &partitions).map_err(at_source)?;
    let mut sizes = replica_sizes(source);

    kafka.reset_deadline();
    kafka.refresh_all()?;
    let mut taken: BTreeSet<String> = kafka.cluster.topics.keys().cloned().collect_set();
    for mirror in list_mirrors(kafka)?.iter().filter(|mirror| mirror.name == name) {
        taken.retain(|topic| mirror.select(std::slice::from_ref(topic)).is_err());
    }
    let brokers = kafka.cluster.brokers.len();
    let default_factor = default_replication_factor(kafka);
    let chosen_factor =
        settings.get(kq_config::declared!(Mirror, "replication.factor")).and_then(|text| text.parse::<usize>().ok());

    let mut topics = Vec::new();
    for topic in &selected {
        if taken.contains(&topic.name) {
            problems.push(format!("topic {} exists in this cluster; exclude it with --exclude-topics", topic.name));
            continue;
        }
        let source_factor = topic.partitions.first().map_or(1, |partition| partition.replicas.len());
        let mut planned = PlannedTopic {
            name: topic.name.clone(),
            partitions: topic.partitions.len(),
            replication_factor: chosen_factor.unwrap_or(default_factor.max(source_factor).min(brokers)),
            offsets: 0,
            bytes: 0,
            is_estimate: false,
            min_isr: 1,
            skipped_settings: Vec::new(),
            ineffective_settings: Vec::new(),
        };
        let logs = keys(topic).into_iter().map(|key| take_range(&mut ranges, &key).map(|range| (key, range)));
        let compared = compare_settings(kafka, source, &mut planned);
        let measured = logs.collect::<Result<Vec<_>, _>>().and_then(|logs| {
            if matches!(compared, Ok(true)) {
                add_tiered_bytes(source, &topic.name, &logs, &mut sizes);
                planned.is_estimate = true;
            }
            measure(source, &logs, &sizes, &mut planned)
        });
        problems.extend(measured.err().map(|failure| problem(&failure, "Read on the topic")));
        problems.extend(compared.err().map(|failure| problem(&failure, "DescribeConfigs on the topic")));
        topics.push(planned);
    }

    source.reset_deadline();
    let listed = list_groups(source, &[], &[]).map_err(at_source)?.into_iter().map(|listing| listing.group);
    let groups: Vec<String> = listed.filter(|group| group_selection.contains(group)).collect();
    for failure in fetch_committed(source, &groups).map_err(at_source)?.into_values().filter_map(Result::err) {
        // A share group has no committed offsets.
        if !failure.is(ErrorCode::GroupIdNotFound) {
            problems.push(problem(&failure, "Describe on the group"));
        }
    }
    let mut acls = None;
    if flag(settings, kq_config::declared!(Mirror, "acls.enable"), false) {
        match list_acls(source, To::Any, &AclFilter::default()) {
            Ok(all) => acls = Some(all.len()),
            Err(failure) => problems.push(problem(&failure, "Describe on the cluster")),
        }
    }
    let scope = Scope {
        settings,
        topics: topics.iter().map(|topic| topic.name.as_str()).collect_set(),
        skipped_settings: topics.iter().map(|topic| (topic.name.as_str(), topic.skipped_settings.as_slice())).collect(),
        is_planned: true,
    };
    let mut differences = differences::list(kafka, Some(&mut *source), &scope);
    differences.extend(weakened_by_plan(kafka, source, &topics));
    let mut plan = Plan { topics, groups, acls, free_bytes: free_bytes(kafka), problems, differences };
    if let Some(free) = plan.free_bytes.filter(|free| *free < plan.disk_bytes()) {
        plan.problems.push(format!("the copy needs {} bytes, and the brokers have {free} free", plan.disk_bytes()));
    }
    Ok(plan)
}

/// Describes a failure at the source. `right` is the one that the request needs.
fn problem(failure: &Failure, right: &str) -> String {
    let remedy = if failure.is_authorization() { format!("; grant {right}") } else { String::new() };
    format!("source: {failure}{remedy}")
}

/// The size of each partition's largest replica. Empty without the right to describe the cluster.
fn replica_sizes(source: &mut Kafka) -> BTreeMap<TopicPartition, i64> {
    let mut sizes: BTreeMap<TopicPartition, i64> = BTreeMap::new();
    for id in source.cluster.brokers.keys().copied().collect::<Vec<_>>() {
        source.reset_deadline();
        for log in log_dirs(source, id).into_iter().flatten().flat_map(|dir| dir.parts) {
            let size = sizes.entry((log.topic, log.partition)).or_default();
            *size = log.bytes.max(*size);
        }
    }
    sizes
}

/// Adds the records that are only in tiered storage to `sizes`. A partition for which that fails gets no size.
fn add_tiered_bytes(
    source: &mut Kafka,
    topic: &str,
    logs: &[(TopicPartition, Range<i64>)],
    sizes: &mut BTreeMap<TopicPartition, i64>,
) {
    source.reset_deadline();
    let (remote, _) = describe_remote_logs(source, &[topic.to_owned()]).unwrap_or_default();
    let others: Vec<TopicPartition> =
        logs.iter().map(|(key, _)| key).filter(|key| !remote.contains_key(*key)).cloned().collect();
    let local_starts = list_offsets(source, &others, EARLIEST_LOCAL).unwrap_or_default();
    for (key, range) in logs {
        let size = match (remote.get(key), sizes.remove(key), local_starts.get(key)) {
            // The store also has segments that are still on the disk.
            (Some(log), ..) => log
                .remote_end
                .and_then(|end| extrapolate(log.remote_bytes, end - log.start, log.local_start - log.start))
                .map(|tiered| tiered.saturating_add(log.local_bytes)),
            (None, Some(local), Some(&Ok((start, _)))) if start >= 0 => {
                extrapolate(local, range.end - start, start - range.start).map(|tiered| tiered.saturating_add(local))
            }
            _ => None,
        };
        sizes.extend(size.map(|size| (key.clone(), size)));
    }
}

/// The size of `wanted` offsets, if `measured` offsets take `bytes`.
fn extrapolate(bytes: i64, measured: i64, wanted: i64) -> Option<i64> {
    if wanted <= 0 {
        return Some(0);
    }
    if measured <= 0 {
        return None;
    }
    Some((bytes as f64 / measured as f64 * wanted as f64) as i64)
}

/// Sets the topic's size, and reads the beginning of its longest partition.
fn measure(
    source: &mut Kafka,
    logs: &[(TopicPartition, Range<i64>)],
    sizes: &BTreeMap<TopicPartition, i64>,
    planned: &mut PlannedTopic,
) -> Result<(), Failure> {
    planned.offsets = logs.iter().map(|(_, range)| range.end - range.start).fold(0, i64::saturating_add);
    let size = logs.iter().map(|(key, _)| sizes.get(key)).sum::<Option<i64>>();
    planned.bytes = logs.iter().filter_map(|(key, _)| sizes.get(key)).sum();
    planned.is_estimate |= size.is_none();
    let Some((key, range)) = logs.iter().max_by_key(|(_, range)| range.end - range.start) else { return Ok(()) };
    let bytes = fetch(source, key, range.start, PROBE_BYTES)?;
    let (read, end) = batches(&bytes)
        .map_while(Result::ok)
        .fold((0_usize, range.start), |(read, _), (header, batch)| (read + batch.len(), header.next_offset()));
    let Some(extrapolated) = extrapolate(read as i64, end - range.start, planned.offsets) else { return Ok(()) };
    if size.is_none() {
        planned.bytes = extrapolated;
    } else if batches(&bytes).map_while(Result::ok).any(|(header, _)| is_converted(&header)) {
        // A converted message is larger than it is on the source's disk.
        planned.bytes = planned.bytes.max(extrapolated);
        planned.is_estimate = true;
    }
    Ok(())
}

/// Returns whether the topic is tiered at the source.
fn compare_settings(kafka: &mut Kafka, source: &mut Kafka, planned: &mut PlannedTopic) -> Result<bool, Failure> {
    let entity = Entity::Topic(planned.name.clone());
    let resource = DescribeConfigsResource {
        resource_type: ResourceKind::Topic as i8,
        resource_name: planned.name.clone().into(),
        configuration_keys: None,
    };
    source.reset_deadline();
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let answer = source.call::<DescribeConfigs>(To::Any, &request)?;
    let mut is_tiered = false;
    for result in &answer.read()?.results {
        check(result.error_code, &entity, result.error_message.as_deref())?;
        let settings = copied_settings(&result.configs);
        planned.ineffective_settings =
            configs::ineffective_settings(kafka, &entity, settings.copied.keys().map(String::as_str));
        planned.skipped_settings = settings.skipped;
        planned.min_isr = copied_min_isr(settings.min_isr.unwrap_or(1), planned.replication_factor).max(1);
        if Some(planned.min_isr) >= settings.min_isr {
            planned.skipped_settings.retain(|name| name != kq_config::declared!(Topic, "min.insync.replicas"));
        }
        let tiering =
            result.configs.iter().find(|entry| entry.name == kq_config::declared!(Topic, "remote.storage.enable"));
        is_tiered = tiering.and_then(|entry| entry.value.as_deref()).is_some_and(|on| on.eq_ignore_ascii_case("true"));
    }
    Ok(is_tiered)
}

fn default_replication_factor(kafka: &mut Kafka) -> usize {
    let broker: Vec<Entity> = kafka.cluster.brokers.keys().take(1).map(|id| Entity::Broker(*id)).collect();
    let described = describe_configs(kafka, &broker, Documented::No).unwrap_or_default();
    let setting = described
        .into_iter()
        .flatten()
        .flatten()
        .find(|s| s.name == kq_config::declared!(Broker, "default.replication.factor"));
    setting.and_then(|setting| setting.value?.parse().ok()).unwrap_or(1)
}

fn free_bytes(kafka: &mut Kafka) -> Option<i64> {
    let mut free = 0;
    for id in kafka.cluster.brokers.keys().copied().collect::<Vec<_>>() {
        kafka.reset_deadline();
        // Directories of the same capacity and free space are on one file system.
        let dirs: BTreeSet<_> =
            log_dirs(kafka, id).ok()?.iter().map(|dir| (dir.total_bytes, dir.usable_bytes)).collect_set();
        free += dirs.into_iter().map(|(_, usable)| usable).sum::<Option<i64>>()?;
    }
    Some(free)
}
