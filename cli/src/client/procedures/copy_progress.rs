//! [`CopyProgress`]: whether replicas were seen to copy, for the hint of a command that stops waiting for them.
//!
//! A replica that is out of sync may be copying or stuck, and the metadata looks the same in both cases. The copy
//! counts as advancing only if a replica has finished, or the unfinished replicas have grown, between two samples.

use super::rebalance::replica_sizes;
use crate::connection::{Kafka, TopicPartition};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Minimum interval between two reads of the replicas' sizes.
const SAMPLE_INTERVAL_MIN: Duration = Duration::from_millis(500);
/// Timeout for reading the sizes of one broker's replicas.
pub(crate) const SIZES_TIMEOUT: Duration = Duration::from_secs(2);
/// Older progress does not count, because some replicas may have finished early while the others are stuck.
const PROGRESS_AGE_MAX: Duration = Duration::from_secs(10);

const ADVANCING: &str = "the copy is making progress, and continues in the background";
const NOT_ADVANCING: &str =
    "the copy has shown no recent progress: look for the cause with `kq cluster health` and `kq logs`";

/// A replica that has yet to catch up.
pub struct UnfinishedReplica {
    pub broker: i32,
    pub partition: TopicPartition,
}

#[derive(Default)]
pub struct CopyProgress {
    last: Option<Sample>,
    advanced_at: Option<Instant>,
}

#[derive(Clone, Copy)]
struct Sample {
    at: Instant,
    unfinished: usize,
    /// The size of the unfinished replicas, if every broker has reported it.
    bytes: Option<u64>,
}

impl CopyProgress {
    /// Takes a sample with the sizes of these replicas, unless the last one is recent.
    pub fn measure(&mut self, kafka: &mut Kafka, replicas: &[UnfinishedReplica]) {
        if self.last.is_some_and(|last| last.at.elapsed() < SAMPLE_INTERVAL_MIN) {
            return;
        }
        let bytes = total_size(kafka, replicas);
        self.record(Instant::now(), replicas.len(), bytes);
    }

    /// Adds a sample for a caller that has read the sizes itself.
    pub(crate) fn record(&mut self, now: Instant, unfinished: usize, bytes: Option<u64>) {
        let sample = Sample { at: now, unfinished, bytes };
        if self.last.is_some_and(|last| sample.is_ahead_of(last)) {
            self.advanced_at = Some(now);
        }
        self.last = Some(sample);
    }

    /// Says that the copy continues if it has advanced recently, and otherwise where to look for the cause.
    pub fn hint(&self, now: Instant) -> &'static str {
        let is_recent = |at: Instant| now.saturating_duration_since(at) <= PROGRESS_AGE_MAX;
        if self.advanced_at.is_some_and(is_recent) { ADVANCING } else { NOT_ADVANCING }
    }
}

impl Sample {
    fn is_ahead_of(self, earlier: Sample) -> bool {
        if self.unfinished != earlier.unfinished {
            return self.unfinished < earlier.unfinished;
        }
        self.bytes.zip(earlier.bytes).is_some_and(|(bytes, earlier_bytes)| bytes > earlier_bytes)
    }
}

/// Returns `None` if a broker is down or does not report its sizes.
fn total_size(kafka: &mut Kafka, replicas: &[UnfinishedReplica]) -> Option<u64> {
    let mut by_broker: BTreeMap<i32, BTreeMap<&str, Vec<i32>>> = BTreeMap::new();
    for UnfinishedReplica { broker, partition: (topic, index) } in replicas {
        by_broker.entry(*broker).or_default().entry(topic.as_str()).or_default().push(*index);
    }

    let mut total: u64 = 0;
    for (id, partitions) in by_broker {
        if !kafka.cluster.brokers.contains_key(&id) {
            return None;
        }
        let sizes = kafka.with_timeout(SIZES_TIMEOUT, |kafka| replica_sizes(kafka, id, Some(partitions))).ok()?;
        total = sizes.into_values().fold(total, u64::saturating_add);
    }
    Some(total)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes one sample a second, and checks the hint at the time of the last one.
    #[track_caller]
    fn check(samples: &[(usize, Option<u64>)], expected: &str) {
        let mut progress = CopyProgress::default();
        let mut now = Instant::now();
        for &(unfinished, bytes) in samples {
            now += Duration::from_secs(1);
            progress.record(now, unfinished, bytes);
        }
        assert_eq!(progress.hint(now), expected);
    }

    #[test]
    fn a_copy_advances_if_replicas_grow_or_finish() {
        check(&[(3, Some(10)), (3, Some(20)), (3, Some(20))], ADVANCING);
        check(&[(3, Some(10)), (2, Some(0))], ADVANCING);
        check(&[(3, None), (2, None)], ADVANCING);
    }

    #[test]
    fn bytes_that_were_there_before_are_no_progress() {
        check(&[], NOT_ADVANCING);
        check(&[(3, Some(10)), (3, Some(10))], NOT_ADVANCING);
        check(&[(3, None), (3, Some(10))], NOT_ADVANCING);
        check(&[(3, Some(10)), (4, Some(50))], NOT_ADVANCING);
    }

    #[test]
    fn progress_before_a_stall_does_not_count() {
        let mut samples = vec![(2, Some(0)); 20];
        samples[0] = (3, Some(0));
        check(&samples, NOT_ADVANCING);
    }
}
