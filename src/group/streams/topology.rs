//! Configures a topology for the cluster's topics: derives the number of tasks and the partition counts of the internal
//! topics, and finds the topics that are missing or have another count.

use super::command::{Status, StatusCode};
use super::wire::{CopartitionGroup, Subtopology, TopicInfo, Topology};
use crate::consumer::metadata_hash;
use crate::{Cx, Refusal, Topics};
use kq_base::collections::CollectMap;
use kq_base::types::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Maximum number of active tasks in a group. One member may get them all, and its assignment is one record.
pub const TASKS_MAX: usize = 50_000;
/// Bytes per task in that record, at most: the partition and epoch of the active task, and the partition of a standby.
const TASK_BYTES: usize = 12;
/// Number of items that a status or an error lists.
const LISTED_MAX: usize = 3;

/// Partition counts by topic.
type Counts<'t> = BTreeMap<&'t str, i32>;

/// The tasks of one subtopology.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TaskRange {
    pub count: i32,
    /// Only tasks with a changelog have standbys.
    pub is_stateful: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Configured {
    /// The version of the topic metadata for which this is valid.
    pub topics_version: u64,
    pub metadata_hash: i64,
    /// Why the group is not ready.
    pub problem: Option<Status>,
    /// The tasks by subtopology. Empty unless the group is ready.
    pub tasks: BTreeMap<Arc<str>, TaskRange>,
    /// The internal topics to create, with their partition counts.
    pub missing_topics: Vec<TopicInfo<'static>>,
}

impl Configured {
    pub(crate) fn has_task(&self, subtopology: &str, partition: i32) -> bool {
        self.tasks.get(subtopology).is_some_and(|range| (0..range.count).contains(&partition))
    }
}

enum Problem {
    /// No change to the topics can make the topology work.
    Invalid(String),
    NotReady(Status),
}

/// # Errors
/// STREAMS_INVALID_TOPOLOGY.
pub(crate) fn configure(cx: &Cx<'_>, topology: &Topology<'static>) -> Result<Configured, Refusal> {
    let configured = match derive(cx, &topology.subtopologies) {
        Ok(configured) => configured,
        Err(Problem::NotReady(status)) => Configured { problem: Some(status), ..Configured::default() },
        Err(Problem::Invalid(message)) => return Err(Refusal::new(ErrorCode::StreamsInvalidTopology, message)),
    };
    let metadata_hash = metadata_hash(topology.topics().into_iter(), cx.topics);
    Ok(Configured { topics_version: cx.topics.version(), metadata_hash, ..configured })
}

/// The subtopology that reads each topic.
pub(crate) fn readers(topology: &Topology<'_>) -> BTreeMap<String, Arc<str>> {
    let mut readers = BTreeMap::new();
    for subtopology in &topology.subtopologies {
        let id: Arc<str> = Arc::from(&*subtopology.subtopology_id);
        readers.extend(subtopology.inputs().into_iter().map(|topic| (topic.to_owned(), Arc::clone(&id))));
    }
    readers
}

/// Lists the first few topics, and counts the others.
pub fn summarize<T: ToString>(topics: impl IntoIterator<Item = T>) -> String {
    let mut topics = topics.into_iter();
    let listed: Vec<String> = topics.by_ref().take(LISTED_MAX).map(|topic| topic.to_string()).collect();
    match topics.count() {
        0 => listed.join(", "),
        others => format!("{} and {others} additional topics", listed.join(", ")),
    }
}

fn derive(cx: &Cx<'_>, subtopologies: &[Subtopology<'static>]) -> Result<Configured, Problem> {
    let topics = cx.topics;
    let sources = subtopologies.iter().flat_map(|subtopology| &subtopology.source_topics);
    let missing: BTreeSet<_> = sources.filter(|name| topics.partitions_of(name).is_none()).collect();
    if !missing.is_empty() {
        let detail = format!("Source topics {} are missing.", summarize(missing));
        return Err(Problem::NotReady((StatusCode::MissingSourceTopics, detail)));
    }
    let mut counts = repartition_counts(topics, subtopologies)?;
    for subtopology in subtopologies {
        for group in &subtopology.copartition_groups {
            copartition(topics, subtopology, group, &mut counts)?;
        }
    }
    let mut tasks: BTreeMap<Arc<str>, TaskRange> = BTreeMap::new();
    let mut missing: BTreeMap<&str, TopicInfo<'static>> = BTreeMap::new();
    for subtopology in subtopologies {
        let id = &*subtopology.subtopology_id;
        let changelogs = &subtopology.state_changelog_topics;
        let count = subtopology.inputs().into_iter().map(|name| count_of(topics, &counts, name)).max();
        let count = count.ok_or_else(|| Problem::Invalid(format!("Subtopology {id} has no source topics.")))?;
        tasks.insert(Arc::from(id), TaskRange { count, is_stateful: !changelogs.is_empty() });
        let repartitioned = subtopology.repartition_source_topics.iter().map(|topic| (topic, counts[&*topic.name]));
        for (topic, partitions) in repartitioned.chain(changelogs.iter().map(|topic| (topic, count))) {
            let name = &*topic.name;
            match topics.partitions_of(name) {
                Some(found) if found == partitions => {}
                Some(found) => {
                    return Err(wrong_count(format!(
                        "Existing topic {name} has different number of partitions: expected {partitions}, found {found}"
                    )));
                }
                None => {
                    missing.insert(name, TopicInfo { partitions, ..topic.clone() });
                }
            }
        }
    }
    check_size(&tasks, cx.record_bytes_max)?;
    if missing.is_empty() {
        return Ok(Configured { tasks, ..Configured::default() });
    }
    let detail = format!("Internal topics are missing: {}", summarize(missing.keys()));
    let problem = Some((StatusCode::MissingInternalTopics, detail));
    Ok(Configured { problem, missing_topics: missing.into_values().collect(), ..Configured::default() })
}

/// Gives each repartition topic without a fixed count that of its writers' largest input. Counts spread downstream,
/// largest first, so each subtopology is visited once, even in a loop.
fn repartition_counts<'t>(
    topics: &dyn Topics,
    subtopologies: &'t [Subtopology<'static>],
) -> Result<Counts<'t>, Problem> {
    let mut counts = Counts::new();
    let mut unresolved: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    let repartitioned = subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_source_topics);
    counts.extend(repartitioned.filter(|topic| topic.partitions > 0).map(|topic| (&*topic.name, topic.partitions)));
    let mut inputs: Vec<(i32, usize)> = Vec::new();
    for (index, subtopology) in subtopologies.iter().enumerate() {
        for name in &subtopology.source_topics {
            inputs.push((topics.partitions_of(name).expect("the source topics exist"), index));
        }
        for topic in &subtopology.repartition_source_topics {
            match counts.get(&*topic.name) {
                Some(count) => inputs.push((*count, index)),
                None => unresolved.entry(&*topic.name).or_default().push(index),
            }
        }
    }
    inputs.sort_unstable();
    let mut visited = BTreeSet::new();
    while let Some((count, index)) = inputs.pop() {
        if !visited.insert(index) {
            continue;
        }
        for sink in &subtopologies[index].repartition_sink_topics {
            if let Some((name, readers)) = unresolved.remove_entry(&**sink) {
                counts.insert(name, count);
                inputs.extend(readers.into_iter().map(|reader| (count, reader)));
            }
        }
    }
    if unresolved.is_empty() {
        return Ok(counts);
    }
    let names = summarize(unresolved.keys());
    Err(Problem::Invalid(format!(
        "Repartition topics {names} have no partition count, and no source topic feeds them."
    )))
}

/// Makes the repartition topics of a copartition group follow its source topics and fixed counts, which must agree.
/// Without either, they get the largest count among them.
fn copartition<'t>(
    topics: &dyn Topics,
    subtopology: &'t Subtopology<'static>,
    group: &CopartitionGroup,
    counts: &mut Counts<'t>,
) -> Result<(), Problem> {
    let sources = select(&subtopology.source_topics, &group.source_topics)?;
    let repartitioned = select(&subtopology.repartition_source_topics, &group.repartition_source_topics)?;
    let mut fixed: Counts<'_> = sources.into_iter().map(|name| (&**name, count_of(topics, counts, name))).collect_map();
    fixed.extend(
        repartitioned.iter().filter(|topic| topic.partitions > 0).map(|topic| (&*topic.name, topic.partitions)),
    );
    if fixed.values().min() != fixed.values().max() {
        let listed = summarize(fixed.iter().map(|(name, count)| format!("{name}={count}")));
        return Err(wrong_count(format!("Following topics do not have the same number of partitions: [{{{listed}}}]")));
    }
    let largest = repartitioned.iter().map(|topic| count_of(topics, counts, &topic.name)).max();
    if let Some(count) = fixed.into_values().next().or(largest) {
        counts.extend(repartitioned.into_iter().map(|topic| (&*topic.name, count)));
    }
    Ok(())
}

fn select<'t, T>(topics: &'t [T], indexes: &[i16]) -> Result<Vec<&'t T>, Problem> {
    let selected = indexes.iter().map(|&index| {
        let topic = usize::try_from(index).ok().and_then(|index| topics.get(index));
        topic.ok_or_else(|| Problem::Invalid(format!("A copartition group has the unknown topic index {index}.")))
    });
    selected.collect()
}

/// The count of a source topic, which exists, or of a repartition topic, which is in `counts`.
fn count_of(topics: &dyn Topics, counts: &Counts<'_>, name: &str) -> i32 {
    topics.partitions_of(name).unwrap_or_else(|| counts[name])
}

/// This is a status and not an error, because adding partitions can take a running group over the limit.
fn check_size(tasks: &BTreeMap<Arc<str>, TaskRange>, record_bytes_max: usize) -> Result<(), Problem> {
    let total: usize = tasks.values().map(|range| usize::try_from(range.count).expect("no count is negative")).sum();
    // A subtopology can be in four lists: active or standby, and assigned or pending revocation.
    let id_bytes: usize = tasks.keys().map(|id| 4 * (id.len() + 16)).sum();
    // The rest of the record is left for its key.
    let limit = TASKS_MAX.min((record_bytes_max / 8 * 7).saturating_sub(id_bytes) / TASK_BYTES);
    if total <= limit {
        return Ok(());
    }
    Err(wrong_count(format!("The topology has {total} tasks, and the limit is {limit}. Split the application.")))
}

fn wrong_count(detail: String) -> Problem {
    Problem::NotReady((StatusCode::IncorrectlyPartitionedTopics, detail))
}
