//! Counts the records that topics would lose under a new [`Policy`]. The counts are upper bounds: they are differences of
//! offsets, and a broker deletes only whole segments.

use super::policy::Policy;
use crate::admin::brokers::log_dirs;
use crate::connection::{Kafka, TopicPartition};
use crate::records::offsets::{EARLIEST, LATEST, list_offsets, select_partitions};
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::{Loss, LossKind};
use kq_cli_base::time::now_ms;
use kq_cli_base::units::format_size;
use std::collections::BTreeMap;
use std::ops::Range;

/// Brokers apply retention every five minutes by default, so records that expire by then go at once too.
const CHECK_INTERVAL_MS: i64 = 300_000;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Transition {
    pub topic: String,
    pub before: Policy,
    pub after: Policy,
}

/// The records that a new policy may delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Exposed {
    All,
    OlderThanMs(i64),
    BeyondBytes(i64),
}

impl Transition {
    fn exposed(&self) -> Vec<(Exposed, String)> {
        let Transition { before, after, .. } = self;
        let mut found = Vec::new();
        let mut add = |exposed: Exposed, reason: &str| found.push((exposed, reason.to_owned()));
        if after.compacts && !before.compacts {
            add(Exposed::All, "compaction keeps only the last record of each key");
        }
        if before.is_tiered && !after.is_tiered {
            add(Exposed::All, "without tiering, the records that are only in the remote store are deleted");
        }
        if after.deletes && !before.deletes && after.retention_ms < i64::MAX {
            add(Exposed::All, &format!("records that were kept forever expire after {} ms", after.retention_ms));
        }
        if after.deletes && after.retention_ms < before.retention_ms {
            add(Exposed::OlderThanMs(after.retention_ms), &format!("retention.ms falls to {}", after.retention_ms));
        }
        let old_size_limit = if before.deletes { before.retention_bytes } else { i64::MAX };
        if after.deletes && after.retention_bytes < old_size_limit {
            let size = format_size(after.retention_bytes.unsigned_abs());
            add(
                Exposed::BeyondBytes(after.retention_bytes),
                &format!("retention.bytes falls to {size} for each partition"),
            );
        }
        if after.compacts && after.delete_retention_ms < before.delete_retention_ms {
            add(Exposed::OlderThanMs(after.delete_retention_ms), "tombstones expire sooner");
        }
        if after.compacts && after.min_compaction_lag_ms < before.min_compaction_lag_ms {
            add(Exposed::OlderThanMs(after.min_compaction_lag_ms), "records are compacted sooner");
        }
        found
    }
}

/// A topic may have several transitions, one for each broker's defaults. The worst of them counts.
pub(super) fn loss_of(kafka: &mut Kafka, transitions: &[Transition]) -> Option<Loss> {
    let mut questions: BTreeMap<Exposed, BTreeMap<&str, (String, bool)>> = BTreeMap::new();
    for transition in transitions {
        for (exposed, reason) in transition.exposed() {
            questions.entry(exposed).or_default().insert(&transition.topic, (reason, transition.before.is_tiered));
        }
    }

    // `None` is an unknown count.
    let mut worst: BTreeMap<&str, (Option<i64>, String)> = BTreeMap::new();
    for (exposed, topics) in questions {
        let names: Vec<&str> = topics.keys().copied().collect();
        let lookup = Lookup::new(kafka, &names, exposed);
        for (topic, (reason, is_tiered)) in topics {
            let counted = lookup.as_ref().map_err(ToString::to_string).and_then(|it| it.count(topic, is_tiered));
            let (count, line) = match counted {
                Ok((0, _)) => continue,
                Ok((lost, all)) => {
                    (Some(lost), format!("{topic}: up to {lost} of its {all} records, because {reason}"))
                }
                Err(why) => (None, format!("{topic}: {reason}, and its records cannot be counted: {why}")),
            };
            if worst.get(topic).is_none_or(|(other, _)| count.unwrap_or(i64::MAX) > other.unwrap_or(i64::MAX)) {
                worst.insert(topic, (count, line));
            }
        }
    }

    let summary = match worst.values().map(|(count, _)| *count).sum::<Option<i64>>() {
        Some(total) => format!("the change deletes up to {total} existing record(s)"),
        None => "the change may delete an unknown number of records".to_owned(),
    };
    Loss::of(LossKind::Records, summary, worst.into_values().map(|(_, line)| line).collect())
}

/// What the brokers say about the partitions of the topics that share one question.
struct Lookup {
    exposed: Exposed,
    /// By topic, each partition's offsets or the reason why they are unknown.
    logs: BTreeMap<String, Vec<Result<Log, String>>>,
}

struct Log {
    offsets: Range<i64>,
    /// For [`Exposed::OlderThanMs`], the first offset that is young enough.
    first_kept: i64,
    /// For [`Exposed::BeyondBytes`], the size of the largest replica.
    bytes: Option<i64>,
}

impl Lookup {
    fn new(kafka: &mut Kafka, topics: &[&str], exposed: Exposed) -> Result<Lookup, Failure> {
        kafka.reset_deadline();
        kafka.refresh(topics)?;
        let mut partitions = Vec::new();
        for topic in topics {
            partitions.extend(select_partitions(kafka, topic, &[])?);
        }
        let sizes = if matches!(exposed, Exposed::BeyondBytes(_)) { replica_sizes(kafka) } else { BTreeMap::new() };
        let mut offsets_at = |time: i64| {
            kafka.reset_deadline();
            list_offsets(kafka, &partitions, time)
        };
        let starts = offsets_at(EARLIEST)?;
        let ends = offsets_at(LATEST)?;
        let kept = match exposed {
            Exposed::OlderThanMs(age_ms) => offsets_at((now_ms() + CHECK_INTERVAL_MS).saturating_sub(age_ms).max(0))?,
            Exposed::All | Exposed::BeyondBytes(_) => starts.clone(),
        };

        let mut logs: BTreeMap<String, Vec<Result<Log, String>>> = BTreeMap::new();
        for partition in &partitions {
            let offset = |found: &BTreeMap<TopicPartition, Result<(i64, i64), _>>| match found.get(partition) {
                Some(Ok((offset, _))) => Ok(*offset),
                Some(Err(code)) => {
                    Err(Failure::from_error_code(*code, format!("partition {}", partition.1), None).message)
                }
                None => Err(format!("partition {} has no leader", partition.1)),
            };
            let log = offset(&starts).and_then(|start| {
                let end = offset(&ends)?;
                // No offset is found if every record is too old.
                let first_kept = Some(offset(&kept)?).filter(|offset| *offset >= 0).unwrap_or(end);
                Ok(Log { offsets: start..end, first_kept, bytes: sizes.get(partition).copied() })
            });
            logs.entry(partition.0.clone()).or_default().push(log);
        }
        Ok(Lookup { exposed, logs })
    }

    /// The exposed records of a topic, and all of its records.
    fn count(&self, topic: &str, is_tiered: bool) -> Result<(i64, i64), String> {
        let mut lost = 0;
        let mut all = 0;
        for log in self.logs.get(topic).into_iter().flatten() {
            let log = log.as_ref().map_err(Clone::clone)?;
            let records = (log.offsets.end - log.offsets.start).max(0);
            all += records;
            lost += match self.exposed {
                _ if records == 0 => 0,
                Exposed::All => records,
                Exposed::OlderThanMs(_) => (log.first_kept - log.offsets.start).clamp(0, records),
                Exposed::BeyondBytes(_) if is_tiered => return Err("its size in the remote store is not known".into()),
                Exposed::BeyondBytes(limit) => {
                    let bytes = log.bytes.ok_or("its size cannot be read, which needs DESCRIBE on the cluster")?;
                    // The oldest records may be far smaller than the others.
                    if bytes > limit { records } else { 0 }
                }
            };
        }
        Ok((lost, all))
    }
}

/// A broker that does not answer leaves its replicas out.
fn replica_sizes(kafka: &mut Kafka) -> BTreeMap<TopicPartition, i64> {
    let mut sizes = BTreeMap::new();
    for broker in Vec::from_iter(kafka.cluster.brokers.keys().copied()) {
        kafka.reset_deadline();
        for replica in log_dirs(kafka, broker).unwrap_or_default().into_iter().flat_map(|dir| dir.parts) {
            let size: &mut i64 = sizes.entry((replica.topic, replica.partition)).or_default();
            *size = replica.bytes.max(*size);
        }
    }
    sizes
}
