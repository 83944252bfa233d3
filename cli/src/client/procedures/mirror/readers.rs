//! Checks the groups before a promotion, a switch or a failback moves them from a mirror's source to its target.

use super::differences::line;
use super::source::at_source;
use super::verify::{fetch, log_ranges, take_range};
use crate::admin::groups::describe::describe_any_groups;
use crate::admin::groups::offsets::fetch_committed;
use crate::admin::groups::share::share_offsets;
use crate::admin::groups::{Member, list_groups};
use crate::admin::mirror::state::Mirror;
use crate::admin::mirror::{Selection, find_mirror};
use crate::admin::visibility::{hidden_topics, sees_all_groups};
use crate::connection::{Kafka, TopicPartition};
use crate::records::commits::Offsets;
use kq_base::collections::{CollectMap, CollectSet};
use kq_base::record::batches;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::safety::Safety;
use kq_config::excerpt;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The size of the fetch that looks for a record among skipped offsets.
const PROBE_BYTES: i32 = 16 << 10;

pub struct Findings {
    /// Whether a group would skip records.
    pub safety: Safety,
    pub warnings: Vec<String>,
}

/// The result of comparing the groups that could be read.
struct Comparison {
    /// Names the groups that would skip records.
    skips: Option<String>,
    /// Fails if there may be other groups.
    is_complete: Result<(), Failure>,
    warnings: Vec<String>,
}

/// One cluster's groups, as far as they read the topics that move.
#[derive(Default)]
struct Groups {
    offsets: BTreeMap<String, Offsets>,
    with_members: BTreeSet<String>,
    unreadable: BTreeSet<String>,
}

impl Groups {
    /// The groups of `known` are requested by name, so that a hidden one does not pass for deleted.
    fn read(
        kafka: &mut Kafka,
        selection: &Selection,
        topics: &BTreeSet<&String>,
        known: &Groups,
    ) -> Result<Groups, Failure> {
        kafka.reset_deadline();
        let listed = list_groups(kafka, &[], &[])?.into_iter().map(|listing| listing.group);
        let mut names: Vec<String> = listed.filter(|group| selection.contains(group)).collect();
        let is_reader =
            |member: &Member| member.assigned.keys().chain(&member.subscribed).any(|topic| topics.contains(&topic));

        let mut groups = Groups::default();
        let mut share_groups = Vec::new();
        kafka.reset_deadline();
        for described in describe_any_groups(kafka, &names)?.into_values().flatten() {
            if described.members.iter().any(is_reader) {
                groups.with_members.insert(excerpt(&described.group));
            }
            if described.is_share() {
                share_groups.push(described.group);
            }
        }
        names.retain(|group| !share_groups.contains(group));

        let listed: BTreeSet<String> = names.iter().chain(&share_groups).cloned().collect_set();
        names.extend(known.offsets.keys().filter(|group| !listed.contains(*group)).cloned());

        kafka.reset_deadline();
        let mut results = fetch_committed(kafka, &names)?;
        for (group, result) in share_offsets(kafka, &share_groups)? {
            results.insert(group, result.and_then(|found| found.failure.map_or(Ok(found.start_offsets), Err)));
        }
        for (group, result) in results {
            match result {
                Ok(mut offsets) => {
                    offsets.retain(|(topic, _), committed| topics.contains(&topic) && committed.offset >= 0);
                    groups.offsets.insert(group, offsets);
                }
                Err(failure) if failure.is(ErrorCode::GroupIdNotFound) => {}
                Err(_) => {
                    groups.unreadable.insert(group);
                }
            }
        }
        Ok(groups)
    }

    fn offset(&self, group: &str, partition: &TopicPartition) -> Option<i64> {
        Some(self.offsets.get(group)?.get(partition)?.offset)
    }
}

/// Compares the groups that read `topics`. `refusal_code` is the code of the failure if one would skip records.
pub fn check(
    target: &mut Kafka,
    source: Result<&mut Kafka, Failure>,
    mirror: &Mirror,
    topics: &[String],
    refusal_code: &str,
) -> Findings {
    let compared = source.and_then(|source| compare(target, source, mirror, topics));
    let Comparison { skips, is_complete, mut warnings } =
        compared.unwrap_or_else(|failure| Comparison { skips: None, is_complete: Err(failure), warnings: Vec::new() });

    let safety = match (skips, is_complete) {
        (Some(skips), _) => {
            let hint = "let these groups catch up at the source or delete them there, or accept the loss with --force";
            Safety::Unsafe(Failure::new(refusal_code, skips).hint(hint))
        }
        (None, Ok(())) => Safety::Safe,
        (None, Err(cause)) => match copies_start_with_source(target, &mirror.name, topics) {
            Ok(true) => {
                warnings.push(format!("the groups were not checked in full: {cause}"));
                Safety::Safe
            }
            Ok(false) => Safety::unknown("a group would skip records that only the source still has", cause),
            Err(failure) => Safety::unknown("a group would skip records", failure.because(cause)),
        },
    };
    Findings { safety, warnings }
}

/// No group can skip a record if no copy begins after its source. An old report of the source's start is too low at worst.
fn copies_start_with_source(target: &mut Kafka, mirror: &str, topics: &[String]) -> Result<bool, Failure> {
    let topics = topics.iter().collect_set();
    let partitions: Vec<TopicPartition> =
        partitions_of(target, &topics.iter().map(|topic| topic.as_str()).collect_set())?
            .into_values()
            .flatten()
            .collect();
    require_visible(target, &topics)?;
    let mut copies = log_ranges(target, &partitions)?;
    for topic in find_mirror(target, mirror)?.topics.iter().filter(|topic| topics.contains(&topic.name)) {
        for partition in &topic.partitions {
            let start = take_range(&mut copies, &(topic.name.clone(), partition.index))?.start;
            if start > partition.source_start_offset.unwrap_or(0) {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// A broker leaves the offsets of a hidden topic out of a group's.
fn require_visible(kafka: &mut Kafka, topics: &BTreeSet<&String>) -> Result<(), Failure> {
    kafka.reset_deadline();
    let hidden = hidden_topics(kafka, &Vec::from_iter(topics.iter().copied().cloned()))?;
    match line("this login may not describe these topics", &hidden) {
        Some(message) => Err(Failure::new("HIDDEN", message).hint("use a login that has DESCRIBE on them")),
        None => Ok(()),
    }
}

fn compare(target: &mut Kafka, source: &mut Kafka, mirror: &Mirror, topics: &[String]) -> Result<Comparison, Failure> {
    let selection = Selection::of_groups(&mirror.settings)?;
    let topics: BTreeSet<&String> = topics.iter().collect_set();
    require_visible(source, &topics).map_err(at_source)?;
    // The target is always read first, so that it does not seem to be ahead of a source that is in use.
    let copied = Groups::read(target, &selection, &topics, &Groups::default())?;
    let original = Groups::read(source, &selection, &topics, &copied).map_err(at_source)?;

    let mut deleted = BTreeSet::new();
    let mut ahead = BTreeSet::new();
    for (group, offsets) in copied.offsets.iter().filter(|(group, _)| !original.unreadable.contains(*group)) {
        for (partition, committed) in offsets {
            let list = match original.offset(group, partition) {
                None => &mut deleted,
                Some(offset) if offset < committed.offset => &mut ahead,
                Some(_) => continue,
            };
            list.insert(excerpt(group));
        }
    }

    let mut unchecked: BTreeSet<String> = original.unreadable.iter().map(|group| excerpt(group)).collect_set();
    let read: BTreeSet<&str> = original.offsets.values().flat_map(topics_of).collect_set();
    let partitions = partitions_of(source, &read).map_err(at_source)?;
    let lacking = lacking_offsets(target, source, &partitions.values().flatten().cloned().collect::<Vec<_>>())?;
    let mut skips = Vec::new();
    for (group, offsets) in &original.offsets {
        // The group may have all of a partition without a commit ahead of it.
        for partition in topics_of(offsets).into_iter().flat_map(|topic| &partitions[topic]) {
            let Some(lacking) = lacking.get(partition) else {
                unchecked.insert(excerpt(group));
                continue;
            };
            let position = original.offset(group, partition).max(copied.offset(group, partition)).unwrap_or(0);
            let skipped = position.max(lacking.start)..lacking.end;
            if !skipped.is_empty() && may_have_records(source, partition, &skipped) {
                let (topic, index) = partition;
                let last = skipped.end - 1;
                skips.push(format!("{} (offsets {} to {last} of {topic}-{index})", excerpt(group), skipped.start));
            }
        }
    }

    let warnings = [
        line("these groups still have members at the source, whose later commits do not move", &original.with_members),
        line(
            "these groups would resume at offsets that the source has deleted or never had \
             (hint: `kq group delete` on the target makes a group start over)",
            &deleted,
        ),
        line("these groups are further ahead in the target than at the source, and may resume there", &ahead),
    ];
    let is_complete = match line("these groups could not be checked", &unchecked) {
        Some(message) => Err(Failure::new("HIDDEN", message)
            .hint("the logins need DESCRIBE on the source's groups and on both clusters' topics")),
        None => sees_all_groups(source).map_err(at_source),
    };
    Ok(Comparison {
        is_complete,
        skips: line("these groups would skip records that only the source still has", &skips),
        warnings: warnings.into_iter().flatten().collect(),
    })
}

fn topics_of(offsets: &Offsets) -> BTreeSet<&str> {
    offsets.keys().map(|(topic, _)| topic.as_str()).collect_set()
}

/// A topic that cannot be described has partition 0, so that it counts as unchecked.
fn partitions_of<'a>(
    kafka: &mut Kafka,
    topics: &BTreeSet<&'a str>,
) -> Result<BTreeMap<&'a str, Vec<TopicPartition>>, Failure> {
    kafka.reset_deadline();
    kafka.refresh(&topics.iter().copied().collect::<Vec<_>>())?;
    let mut partitions = BTreeMap::new();
    for &topic in topics {
        let keys = (0..).map(|index| (topic.to_owned(), index));
        partitions.insert(topic, keys.take_while(|key| key.1 == 0 || kafka.partition(key).is_some()).collect());
    }
    Ok(partitions)
}

/// The offsets that the source has below the target's log start, for each partition that both clusters answer for.
fn lacking_offsets(
    target: &mut Kafka,
    source: &mut Kafka,
    partitions: &[TopicPartition],
) -> Result<BTreeMap<TopicPartition, Range<i64>>, Failure> {
    let mut copies = log_ranges(target, partitions)?;
    let mut originals = log_ranges(source, partitions).map_err(at_source)?;
    let lacking = partitions.iter().filter_map(|partition| {
        let copy = take_range(&mut copies, partition).ok()?;
        let original = take_range(&mut originals, partition).ok()?;
        Some((partition.clone(), original.start..copy.start.min(original.end)))
    });
    Ok(lacking.collect_map())
}

/// A group that has read everything can still have a transaction marker or compacted offsets ahead of it.
fn may_have_records(source: &mut Kafka, partition: &TopicPartition, offsets: &Range<i64>) -> bool {
    source.reset_deadline();
    let bytes = fetch(source, partition, offsets.start, PROBE_BYTES).unwrap_or_default();
    let mut end = offsets.start;
    for (header, _) in batches(&bytes).map_while(Result::ok) {
        if !header.is_control() && header.count > 0 {
            return header.base_offset < offsets.end;
        }
        end = header.next_offset();
    }
    end < offsets.end
}
