//! Joins a group's committed or start offsets with the log end offsets and the member assignments.

use super::describe::describe_any_groups;
use super::lag_time::LagTime;
use super::offsets::fetch_committed;
use super::share::share_offsets;
use super::{GroupDescription, Member, list_groups};
use crate::connection::{Kafka, TopicPartition};
use crate::records::commits::{Committed, Offsets};
use crate::records::offsets::{EARLIEST, LATEST, list_offsets};
use kq_base::collections::{CollectMap, CollectSet, SharedSort};
use kq_cli_base::failure::Failure;
use kq_meta::check_topic_name;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A partition that is assigned in a group or has a committed offset, or another partition of such a topic.
pub struct PartitionLag {
    pub group: String,
    /// `None` for a member without partitions.
    pub partition: Option<TopicPartition>,
    /// The committed offset, or the start offset of a share group.
    pub committed: Option<Committed>,
    /// The lag that a share group's coordinator reports. It leaves out the completed records above the start offset.
    pub share_lag: Option<i64>,
    /// The log start offset. It is fetched only if there is no committed offset.
    pub start: Option<i64>,
    /// The log end offset.
    pub end: Option<i64>,
    /// The member that the partition is assigned to. It is shared, because it lists all of its partitions.
    /// `None` in a share group, where a partition can have many members.
    pub member: Option<Arc<Member>>,
    /// The lag in seconds, once [`add_times`](super::lag_time::add_times) has found it.
    pub time: Option<LagTime>,
}

impl PartitionLag {
    fn of_group(described: &GroupDescription) -> PartitionLag {
        PartitionLag {
            group: described.group.clone(),
            partition: None,
            committed: None,
            share_lag: None,
            start: None,
            end: None,
            member: None,
            time: None,
        }
    }

    /// Returns `None` if the log's offsets are unknown. Without a committed offset, the whole log counts. That is an
    /// upper bound, as is the result for a share group whose coordinator reports no lag.
    pub fn lag(&self) -> Option<i64> {
        let position = self.committed.as_ref().map(|committed| committed.offset).or(self.start);
        self.share_lag.or_else(|| Some(self.end?.saturating_sub(position?).max(0)))
    }
}

/// A group with its per-partition offsets.
pub struct GroupOffsets {
    pub described: GroupDescription,
    /// Sorted by topic and partition, followed by the members without partitions.
    pub partitions: Vec<PartitionLag>,
}

impl GroupOffsets {
    /// Whether nothing shows what the group reads. A classic group has no subscriptions while it rebalances, so that is its state
    /// until it has committed an offset.
    pub fn has_unknown_topics(&self) -> bool {
        self.partitions.iter().all(|line| line.partition.is_none())
            && self.described.members.iter().all(|member| member.subscribed.is_empty())
    }
}

/// Fetches the offsets of these groups. Per-group errors are appended to `failures`.
///
/// # Errors
/// If a coordinator or leader is unreachable.
pub fn fetch_group_offsets(
    kafka: &mut Kafka,
    groups: &[String],
    failures: &mut Vec<Failure>,
) -> Result<Vec<GroupOffsets>, Failure> {
    let mut described: Vec<GroupDescription> = Vec::new();
    let mut descriptions = describe_any_groups(kafka, groups)?;
    for group in groups {
        match descriptions.remove(group) {
            Some(Ok(found)) => described.push(found),
            Some(Err(failure)) => failures.push(failure),
            None => {}
        }
    }
    offsets_of(kafka, described, failures)
}

/// Like [`fetch_group_offsets`], for groups that have already been described.
///
/// # Errors
/// If a coordinator or leader is unreachable.
pub fn offsets_of(
    kafka: &mut Kafka,
    described: Vec<GroupDescription>,
    failures: &mut Vec<Failure>,
) -> Result<Vec<GroupOffsets>, Failure> {
    let mut groups = assigned_or_committed(kafka, described, failures)?;
    let members = groups.iter().flat_map(|group| &group.described.members);
    let is_unknown = |topic: &&String| check_topic_name(topic).is_ok() && !kafka.cluster.topics.contains_key(*topic);
    let subscribed: BTreeSet<&String> = members.flat_map(|member| &member.subscribed).filter(is_unknown).collect_set();
    if !subscribed.is_empty() {
        kafka.refresh(&Vec::from_iter(subscribed))?;
    }
    groups.iter_mut().for_each(|group| add_other_partitions(kafka, group));
    let uncommitted = groups.iter().flat_map(|group| &group.partitions).filter(|line| line.committed.is_none());
    let partitions: BTreeSet<&TopicPartition> = uncommitted.filter_map(|line| line.partition.as_ref()).collect_set();
    let starts = known_offsets(kafka, partitions.iter().copied(), EARLIEST)?;
    let ends = known_offsets(kafka, partitions.iter().copied(), LATEST)?;
    for group in &mut groups {
        let assigned = owners(&group.described);
        group.partitions.retain_mut(|line| {
            let (Some(partition), None) = (&line.partition, &line.committed) else { return true };
            line.start = starts.get(partition).copied();
            line.end = ends.get(partition).copied();
            // An empty partition that the group has never used would only lengthen the listing.
            assigned.contains_key(partition) || line.lag() != Some(0)
        });
    }
    Ok(groups)
}

/// Adds the remaining partitions of the group's topics, from the cached metadata. Many clients commit only where they
/// have read a record, so records that reach another partition while the group is stopped would not count.
fn add_other_partitions(kafka: &Kafka, group: &mut GroupOffsets) {
    let mut listed: BTreeMap<&str, BTreeSet<i32>> = BTreeMap::new();
    for (topic, index) in group.partitions.iter().filter_map(|line| line.partition.as_ref()) {
        listed.entry(topic.as_str()).or_default().insert(*index);
    }
    // While a group rebalances, its members have subscriptions but no partitions.
    let subscribed = group.described.members.iter().flat_map(|member| &member.subscribed);
    for topic in group.described.topology.iter().flat_map(|topology| &topology.input_topics).chain(subscribed) {
        listed.entry(topic.as_str()).or_default();
    }
    let mut others = Vec::new();
    for (topic, indexes) in listed {
        let partitions = kafka.cluster.topics.get(topic).into_iter().flat_map(|known| &known.partitions);
        others.extend(partitions.filter(|known| !indexes.contains(&known.index)).map(|known| PartitionLag {
            partition: Some((topic.to_owned(), known.index)),
            ..PartitionLag::of_group(&group.described)
        }));
    }
    group.partitions.extend(others);
    group
        .partitions
        .shared_sort_by(|a, b| (a.partition.is_none(), &a.partition).cmp(&(b.partition.is_none(), &b.partition)));
}

/// Like [`offsets_of`], but only for the partitions that Kafka's tool lists, and with no lag for those without a
/// committed offset.
///
/// # Errors
/// If a coordinator or leader is unreachable.
pub fn assigned_or_committed(
    kafka: &mut Kafka,
    described: Vec<GroupDescription>,
    failures: &mut Vec<Failure>,
) -> Result<Vec<GroupOffsets>, Failure> {
    let names = |is_share: bool| -> Vec<String> {
        described.iter().filter(|found| found.is_share() == is_share).map(|found| found.group.clone()).collect()
    };
    let mut committed: BTreeMap<String, Offsets> = BTreeMap::new();
    for (group, offsets) in fetch_committed(kafka, &names(false))? {
        match offsets {
            Ok(offsets) => drop(committed.insert(group, offsets)),
            Err(failure) => failures.push(failure),
        }
    }
    let mut share_lags: BTreeMap<String, BTreeMap<TopicPartition, i64>> = BTreeMap::new();
    for (group, offsets) in share_offsets(kafka, &names(true))? {
        match offsets {
            Ok(offsets) => {
                failures.extend(offsets.failure);
                share_lags.insert(group.clone(), offsets.lags);
                committed.insert(group, offsets.start_offsets);
            }
            Err(failure) => failures.push(failure),
        }
    }
    let mut partitions: BTreeSet<TopicPartition> =
        committed.values().flat_map(|offsets| offsets.keys().cloned()).collect_set();
    partitions.extend(described.iter().flat_map(|found| owners(found).into_keys()));
    let ends = log_end_offsets(kafka, &partitions)?;
    let standing = |found: GroupDescription| {
        let offsets = committed.remove(&found.group).unwrap_or_default();
        let lags = share_lags.remove(&found.group).unwrap_or_default();
        let lines = lines(&found, &offsets, &lags, &ends);
        GroupOffsets { described: found, partitions: lines }
    };
    Ok(described.into_iter().map(standing).collect())
}

/// Returns the log end offsets of these partitions, omitting those that are unavailable.
///
/// # Errors
/// If a leader does not respond.
pub(crate) fn log_end_offsets(
    kafka: &mut Kafka,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
    let topics: BTreeSet<String> = partitions.iter().map(|partition| partition.0.clone()).collect_set();
    kafka.refresh(&topics.into_iter().collect::<Vec<_>>())?;
    known_offsets(kafka, partitions.iter(), LATEST)
}

fn known_offsets<'a>(
    kafka: &mut Kafka,
    partitions: impl Iterator<Item = &'a TopicPartition>,
    timestamp: i64,
) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
    // Committed offsets can outlive their topic, so skip partitions without a leader.
    let there: Vec<TopicPartition> =
        partitions.filter(|partition| kafka.cluster.leader(&partition.0, partition.1).is_ok()).cloned().collect();
    let found = list_offsets(kafka, &there, timestamp)?;
    Ok(found.into_iter().filter_map(|(partition, found)| Some((partition, found.ok()?.0))).collect_map())
}

fn owners(described: &GroupDescription) -> BTreeMap<TopicPartition, Arc<Member>> {
    let mut owners = BTreeMap::new();
    for member in &described.members {
        let shared = Arc::new(member.clone());
        for (topic, partitions) in &member.assigned {
            owners.extend(partitions.iter().map(|partition| ((topic.clone(), *partition), Arc::clone(&shared))));
        }
    }
    owners
}

fn lines(
    described: &GroupDescription,
    offsets: &Offsets,
    share_lags: &BTreeMap<TopicPartition, i64>,
    ends: &BTreeMap<TopicPartition, i64>,
) -> Vec<PartitionLag> {
    let owners = owners(described);
    let partitions: BTreeSet<&TopicPartition> = offsets.keys().chain(owners.keys()).collect_set();
    let line = |partition: &TopicPartition| PartitionLag {
        group: described.group.clone(),
        partition: Some(partition.clone()),
        committed: offsets.get(partition).cloned(),
        share_lag: share_lags.get(partition).copied(),
        start: None,
        end: ends.get(partition).copied(),
        member: owners.get(partition).filter(|_| !described.is_share()).cloned(),
        time: None,
    };
    let idle = described
        .members
        .iter()
        .filter(|member| member.assigned.is_empty())
        .map(|member| PartitionLag { member: Some(Arc::new(member.clone())), ..PartitionLag::of_group(described) });
    partitions.into_iter().map(line).chain(idle).collect()
}

/// Returns the named groups or, if none are named, all groups.
///
/// # Errors
/// If a broker is unreachable.
pub fn named_or_all(kafka: &mut Kafka, named: &[String]) -> Result<Vec<String>, Failure> {
    if !named.is_empty() {
        return Ok(named.to_vec());
    }
    Ok(list_groups(kafka, &[], &[])?.into_iter().map(|group| group.group).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: &str, assigned: &[(&str, &[i32])]) -> Member {
        Member {
            id: id.into(),
            instance: None,
            client_id: "c".into(),
            host: "/h".into(),
            epoch: None,
            subscribed: Vec::new(),
            assigned: assigned.iter().map(|(topic, partitions)| ((*topic).into(), partitions.to_vec())).collect(),
            target: None,
            upgraded: None,
            response_index: 0,
        }
    }

    #[test]
    fn a_line_for_each_partition_committed_or_read_and_for_each_idle_member() {
        let described = GroupDescription {
            group: "g".into(),
            kind: "Classic",
            protocol_type: "consumer".into(),
            state: "Stable".into(),
            assignor: "range".into(),
            epoch: None,
            assignment_epoch: None,
            coordinator: 1,
            members: vec![member("m1", &[("a", &[0, 1])]), member("m2", &[])],
            topology: None,
        };
        let topic_partition = |topic: &str, partition| (topic.to_string(), partition);
        let offsets = Offsets::from([
            (topic_partition("a", 0), Committed::at(7)),
            (topic_partition("gone", 3), Committed::at(9)),
        ]);
        let ends = BTreeMap::from([(topic_partition("a", 0), 10), (topic_partition("a", 1), 5)]);
        let lines = lines(&described, &offsets, &BTreeMap::new(), &ends);
        let actual: Vec<_> = lines
            .iter()
            .map(|line| (line.partition.clone(), line.lag(), line.member.as_ref().map(|member| member.id.as_str())))
            .collect();
        assert_eq!(
            actual,
            [
                (Some(topic_partition("a", 0)), Some(3), Some("m1")),
                (Some(topic_partition("a", 1)), None, Some("m1")),
                (Some(topic_partition("gone", 3)), None, None),
                (None, None, Some("m2")),
            ]
        );

        // A share group has one line for a partition with several members, and the lag that its coordinator reports.
        let members = vec![member("m1", &[("a", &[0])]), member("m2", &[("a", &[0])])];
        let described = GroupDescription { kind: "Share", members, ..described };
        let lines = super::lines(&described, &offsets, &BTreeMap::from([(topic_partition("a", 0), 1)]), &ends);
        let actual: Vec<_> = lines.iter().map(|line| (line.lag(), line.member.is_some())).collect();
        assert_eq!(actual, [(Some(1), false), (None, false)]);
    }
}
