//! Topic creation, partition creation and topic deletion.

use super::ControllerContext;
use super::backup::records_of_deletion;
use super::command::{Created, DryRun, MorePartitions, NewTopic, Refusal, Reply};
use super::cordon::is_fully_cordoned;
use super::dirs::only_directory;
use super::guard_rails::check_new_topic;
use super::limits::ReplicaBudget;
use super::place::choose_replicas;
use crate::MetadataRecord;
use crate::backup::check_tiering;
use crate::guard_rails::violation;
use crate::image::{Image, Overrides, PartitionImage, ResourceType};
use crate::mirror::read_only_message;
use kq_base::collections::SharedSort;
use kq_base::types::{ErrorCode, NodeId, Partition, TopicId};
use kq_config::{TopicSettings, check_length};
use std::collections::BTreeSet;

/// Maximum number of partitions in a topic. It is above what one file system directory can practically hold.
pub const TOPIC_PARTITIONS_MAX: i32 = 100_000;
/// Maximum number of topics created by one request. Each is compared with all existing topics, which blocks the
/// controller.
const TOPICS_PER_REQUEST_MAX: usize = 10_000;
/// Kafka's limit on topic name length, chosen so that the name and partition number fit in a file name.
pub const TOPIC_NAME_BYTES_MAX: usize = 249;

/// The replicas and initial ISR of a new partition.
pub(super) type Placement = (Vec<NodeId>, Vec<NodeId>);

pub(super) fn decide_create(
    cx: &mut ControllerContext,
    topics: Vec<NewTopic>,
    dry_run: DryRun,
) -> (Vec<MetadataRecord>, Reply) {
    let mut records = Vec::new();
    let mut results = Vec::new();
    let mut names: BTreeSet<String> = BTreeSet::new();
    let mut budget = ReplicaBudget::default();
    for topic in topics {
        let name = topic.name.clone();
        let result = if !names.insert(name.clone()) {
            Err(Refusal::new(
                ErrorCode::InvalidRequest,
                format!("Topic '{name}' appears more than once in this request."),
            ))
        } else if names.len() > TOPICS_PER_REQUEST_MAX {
            let message = "Excessively large number of topics per request.".to_owned();
            Err(Refusal::new(ErrorCode::PolicyViolation, message))
        } else {
            check_new_topic(cx, &topic).and_then(|()| decide_one_topic(cx, topic, &mut budget, &mut records))
        };
        results.push((name, result));
    }
    if dry_run == DryRun::Yes {
        records.clear();
    }
    (records, Reply::Topics(results))
}

pub(super) fn decide_one_topic(
    cx: &mut ControllerContext,
    topic: NewTopic,
    budget: &mut ReplicaBudget,
    records: &mut Vec<MetadataRecord>,
) -> Result<Created, Refusal> {
    if topic.name == crate::METADATA_TOPIC {
        let message = format!("Creation of internal topic {} is prohibited.", topic.name);
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    check_topic_name(&topic.name)?;
    if cx.image().topic(&topic.name).is_some() {
        return Err(Refusal::new(ErrorCode::TopicAlreadyExists, format!("Topic '{}' already exists.", topic.name)));
    }
    if topic.name.contains(['.', '_'])
        && let Some(other) = colliding_topic(cx.image(), &topic.name)
    {
        return Err(Refusal::new(
            ErrorCode::InvalidTopicException,
            format!("Topic '{}' collides with existing topic: {other}", topic.name),
        ));
    }
    let partitions = decide_assignment(cx, &topic, budget)?;
    let mut overrides = Overrides::new();
    for (key, value) in &topic.configs {
        let Some(value) = value else {
            let message = format!("Null value not supported for topic configs: {key}");
            return Err(Refusal::new(ErrorCode::InvalidConfig, message));
        };
        check_length(value).map_err(|e| Refusal::new(ErrorCode::InvalidConfig, e.to_string()))?;
        overrides.insert(key.clone(), value.clone());
    }
    TopicSettings::resolve(cx.settings(), &overrides)
        .and_then(|_| check_tiering(&topic.name, &Overrides::new(), &overrides))
        .map_err(|e| Refusal::new(ErrorCode::InvalidConfig, e.to_string()))?;
    budget.reserve(cx, &partitions)?;

    let id = cx.new_id();
    records.push(MetadataRecord::topic(&topic.name, id));
    records.extend(
        overrides.into_iter().map(|(k, v)| MetadataRecord::config(ResourceType::Topic, &topic.name, k, Some(v))),
    );
    let created = Created {
        id,
        partitions: partitions.len() as i32,
        replication_factor: partitions.first().map_or(0, |(replicas, _)| replicas.len() as i16),
    };
    for (index, placed) in partitions.into_iter().enumerate() {
        records.push(new_partition(cx, id, index as Partition, placed));
    }
    Ok(created)
}

/// The first topic whose name differs from `name` only in `.` and `_`, which metric names do not distinguish.
fn colliding_topic(image: &Image, name: &str) -> Option<String> {
    let mut parts = name.split(['.', '_']);
    let mut spellings = vec![parts.next()?.to_owned()];
    for part in parts {
        let longer = spellings.iter().flat_map(|start| ['.', '_'].map(|separator| format!("{start}{separator}{part}")));
        // Only prefixes of existing names are kept, so the list never outgrows the number of topics.
        spellings = longer.filter(|prefix| image.has_topic_with_prefix(prefix)).collect();
    }
    spellings.into_iter().find(|spelling| image.topic(spelling).is_some())
}

fn decide_assignment(
    cx: &mut ControllerContext,
    topic: &NewTopic,
    budget: &ReplicaBudget,
) -> Result<Vec<Placement>, Refusal> {
    if !topic.assignments.is_empty() {
        return manual_assignment(cx, topic);
    }
    let partitions = if topic.partitions == -1 { cx.settings().num_partitions } else { topic.partitions };
    if !(1..=TOPIC_PARTITIONS_MAX).contains(&partitions) {
        let message = if partitions > 0 {
            format!("Number of partitions must not be larger than {TOPIC_PARTITIONS_MAX}.")
        } else {
            "Number of partitions was set to an invalid non-positive value.".to_owned()
        };
        return Err(Refusal::new(ErrorCode::InvalidPartitions, message));
    }
    let factor = match topic.replication_factor {
        -1 => cx.settings().default_replication_factor,
        n => i32::from(n),
    };
    if factor < 1 {
        let message = "Replication factor must be larger than 0, or -1 to use the default value.";
        return Err(Refusal::new(ErrorCode::InvalidReplicationFactor, message));
    }
    let why = |why: String| {
        let message = format!("Unable to replicate the partition {factor} time(s): {why}");
        Refusal::new(ErrorCode::InvalidReplicationFactor, message)
    };
    place_partitions(cx, partitions as usize, factor as usize, budget).map_err(why)
}

fn manual_assignment(cx: &ControllerContext, topic: &NewTopic) -> Result<Vec<Placement>, Refusal> {
    let refuse = |message: String| Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
    if topic.partitions != -1 || topic.replication_factor != -1 {
        let message =
            "A manual partition assignment was specified, but numPartitions or replicationFactor was not set to -1.";
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    let mut sorted: Vec<&(Partition, Vec<NodeId>)> = topic.assignments.iter().collect();
    sorted.sort();
    if let Some(twice) = sorted.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        return refuse(format!("Found multiple manual partition assignments for partition {}", twice[0].0));
    }
    let mut factor = None;
    let mut placed = Vec::with_capacity(sorted.len());
    for (want, (index, replicas)) in sorted.into_iter().enumerate() {
        if *index != want as Partition {
            return refuse("partitions should be a consecutive 0-based integer sequence".to_owned());
        }
        check_replicas(cx, replicas, factor)?;
        check_not_cordoned(cx.image(), replicas.iter().copied())?;
        factor = Some(replicas.len());
        placed.push(manual_placement(cx, *index, replicas.clone())?);
    }
    Ok(placed)
}

/// A manually assigned partition. At least one of its brokers must be active to lead it.
fn manual_placement(cx: &ControllerContext, index: Partition, replicas: Vec<NodeId>) -> Result<Placement, Refusal> {
    let isr = active_of(cx, &replicas);
    if isr.is_empty() {
        let message = format!(
            "All brokers specified in the manual partition assignment for partition {index} are fenced or in \
             controlled shutdown."
        );
        return Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
    }
    Ok((replicas, isr))
}

fn new_partition(
    cx: &ControllerContext,
    id: TopicId,
    index: Partition,
    (replicas, mut isr): Placement,
) -> MetadataRecord {
    isr.shared_sort_by_key(|broker| {
        cx.elections().ranks().of(*broker, only_directory(cx.image(), *broker), (id, index))
    });
    let directories = replicas.iter().map(|id| only_directory(cx.image(), *id)).collect();
    MetadataRecord::new_partition(id, index, replicas, isr, directories)
}

fn active_of(cx: &ControllerContext, replicas: &[NodeId]) -> Vec<NodeId> {
    replicas.iter().copied().filter(|id| cx.is_active_broker(*id)).collect()
}

fn is_cordoned(image: &Image, id: NodeId) -> bool {
    image.broker(id).is_some_and(|broker| is_fully_cordoned(image, broker))
}

/// Refuses to put a new replica on a broker whose log directories are all cordoned.
pub(super) fn check_not_cordoned(image: &Image, mut added: impl Iterator<Item = NodeId>) -> Result<(), Refusal> {
    let Some(id) = added.find(|id| is_cordoned(image, *id)) else { return Ok(()) };
    let message =
        format!("The manual partition assignment includes broker {id}, but all its log directories are cordoned.");
    Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message))
}

/// Places the replicas of new partitions as evenly as possible.
fn place_partitions(
    cx: &mut ControllerContext,
    partitions: usize,
    factor: usize,
    budget: &ReplicaBudget,
) -> Result<Vec<Placement>, String> {
    let placed = choose_replicas(cx, partitions, factor, budget)?;
    let with_isr = |replicas: Vec<NodeId>| {
        let isr = active_of(cx, &replicas);
        (replicas, isr)
    };
    Ok(placed.into_iter().map(with_isr).collect())
}

/// Validates a manual replica list with Kafka's rules. `factor` is the replication factor of the preceding
/// partitions.
pub(super) fn check_replicas(
    cx: &ControllerContext,
    replicas: &[NodeId],
    factor: Option<usize>,
) -> Result<(), Refusal> {
    let refuse = |message: String| Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
    if replicas.is_empty() {
        return refuse("The manual partition assignment includes an empty replica list.".to_owned());
    }
    let mut sorted = replicas.to_vec();
    sorted.sort_unstable();
    for (at, id) in sorted.iter().enumerate() {
        if !cx.is_registered(*id) {
            return refuse(format!(
                "The manual partition assignment includes broker {id}, but no such broker is registered."
            ));
        }
        if at > 0 && sorted[at - 1] == *id {
            return refuse(format!("The manual partition assignment includes the broker {id} more than once."));
        }
    }
    match factor {
        Some(factor) if factor != replicas.len() => refuse(format!(
            "The manual partition assignment includes a partition with {} replica(s), but this is not consistent \
             with previous partitions, which have {factor} replica(s).",
            replicas.len()
        )),
        _ => Ok(()),
    }
}

pub(super) fn decide_delete(cx: &ControllerContext, ids: Vec<TopicId>) -> (Vec<MetadataRecord>, Reply) {
    let mut records = Vec::new();
    let mut results = Vec::new();
    for id in ids {
        let unknown = || Refusal::new(ErrorCode::UnknownTopicId, "This server does not host this topic ID.");
        let result = cx.image().topic_by_id(id).ok_or_else(unknown).and_then(|topic| {
            cx.image().check_unprotected(&topic.name, "deleting it")?;
            records.extend(records_of_deletion(cx, topic));
            records.push(MetadataRecord::remove_topic(id));
            Ok(topic.name.clone())
        });
        results.push((id, result));
    }
    (records, Reply::Deleted(results))
}

pub(super) fn decide_partitions(
    cx: &mut ControllerContext,
    topics: Vec<MorePartitions>,
    dry_run: DryRun,
) -> (Vec<MetadataRecord>, Reply) {
    let mut records = Vec::new();
    let mut results = Vec::new();
    let mut names: BTreeSet<String> = BTreeSet::new();
    let mut budget = ReplicaBudget::default();
    for more in topics {
        let name = more.topic.clone();
        let result = match names.insert(name.clone()) {
            true if cx.image().is_mirrored(&name) => {
                Err(Refusal::new(ErrorCode::PolicyViolation, read_only_message(&name)))
            }
            true => {
                // A total that is no increase gets Kafka's error.
                let total = usize::try_from(more.total).unwrap_or(0);
                let grows = cx.image().topic(&name).is_some_and(|topic| total > topic.partitions.len());
                let allowed =
                    cx.image().limits_for(cx.settings(), &name).check_partitions(if grows { total } else { 0 });
                allowed.map_err(violation).and_then(|()| decide_more_partitions(cx, more, &mut budget, &mut records))
            }
            false => {
                let message = format!("Topic '{name}' appears more than once in this request.");
                Err(Refusal::new(ErrorCode::InvalidRequest, message))
            }
        };
        results.push((name, result));
    }
    if dry_run == DryRun::Yes {
        records.clear();
    }
    (records, Reply::Partitions(results))
}

pub(super) fn decide_more_partitions(
    cx: &mut ControllerContext,
    more: MorePartitions,
    budget: &mut ReplicaBudget,
    records: &mut Vec<MetadataRecord>,
) -> Result<(), Refusal> {
    let MorePartitions { topic: name, total, assignments } = more;
    let topic = cx.image().topic(&name).ok_or_else(|| {
        Refusal::new(ErrorCode::UnknownTopicOrPartition, "This server does not host this topic-partition.")
    })?;
    let have = topic.partitions.len() as i32;
    if total == have {
        let message = format!("Topic already has {have} partition(s).");
        return Err(Refusal::new(ErrorCode::InvalidPartitions, message));
    }
    if total < have {
        let message = format!("The topic {name} currently has {have} partition(s); {total} would not be an increase.");
        return Err(Refusal::new(ErrorCode::InvalidPartitions, message));
    }
    if total > TOPIC_PARTITIONS_MAX {
        let message = format!("Number of partitions must not be larger than {TOPIC_PARTITIONS_MAX}.");
        return Err(Refusal::new(ErrorCode::InvalidPartitions, message));
    }
    let id = topic.id;
    let target_factor = |partition: &PartitionImage| partition.replicas.len() - partition.removing.len();
    let factor = topic.partitions.first().map_or(1, target_factor);
    let new = match assignments {
        None => {
            let why = |why: String| Refusal::new(ErrorCode::InvalidReplicationFactor, why);
            place_partitions(cx, (total - have) as usize, factor, budget).map_err(why)?
        }
        Some(assignments) => {
            if assignments.len() as i32 != total - have {
                return Err(Refusal::new(
                    ErrorCode::InvalidReplicaAssignment,
                    format!(
                        "Attempted to add {} additional partition(s), but only {} assignment(s) were specified.",
                        total - have,
                        assignments.len()
                    ),
                ));
            }
            let placed = (have..).zip(assignments).map(|(index, replicas)| {
                check_replicas(cx, &replicas, Some(factor))?;
                check_not_cordoned(cx.image(), replicas.iter().copied())?;
                manual_placement(cx, index, replicas)
            });
            placed.collect::<Result<Vec<Placement>, Refusal>>()?
        }
    };
    budget.reserve(cx, &new)?;
    for (index, placed) in (have..).zip(new) {
        records.push(new_partition(cx, id, index, placed));
    }
    Ok(())
}

/// Validates a topic name with Kafka's rules.
///
/// # Errors
/// INVALID_TOPIC_EXCEPTION with Kafka's message.
pub fn check_topic_name(name: &str) -> Result<(), Refusal> {
    let refuse = |reason: String| {
        Err(Refusal::new(ErrorCode::InvalidTopicException, format!("Topic name is invalid: {reason}")))
    };
    if name.is_empty() {
        return refuse("the empty string is not allowed".to_owned());
    }
    if name == "." || name == ".." {
        return refuse(format!("'{name}' is not allowed"));
    }
    if name.len() > TOPIC_NAME_BYTES_MAX {
        return refuse(format!("the length of '{name}' is longer than the max allowed length {TOPIC_NAME_BYTES_MAX}"));
    }
    if !name.bytes().all(|c| c.is_ascii_alphanumeric() || matches!(c, b'.' | b'_' | b'-')) {
        return refuse(format!(
            "'{name}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"
        ));
    }
    if name == crate::METADATA_TOPIC {
        return refuse(format!("'{name}' is reserved for the metadata log"));
    }
    Ok(())
}
