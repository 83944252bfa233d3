//! Says when an open transaction keeps a reader of committed records from later ones.

use crate::output::Ui;
use kq_client::connection::{Kafka, TopicPartition};
use kq_client::records::consumer::fetcher::Fetcher;
use kq_client::records::consumer::offset_resolver::OffsetResolver;
use kq_client::records::consumer::range::Point;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Most transactions end sooner, and are not worth a warning.
const PATIENCE: Duration = Duration::from_secs(2);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct HeldBack {
    waits: BTreeMap<TopicPartition, Wait>,
}

struct Wait {
    offset: i64,
    since: Instant,
    /// A partition gets only one warning, because a slow producer would cause one for each transaction.
    is_reported: bool,
}

impl HeldBack {
    /// Warns of the partitions that have waited at one offset for a while.
    pub(crate) fn observe(&mut self, ui: &Ui, fetcher: &Fetcher) {
        for (partition, offset) in fetcher.open_transactions() {
            let new = || Wait { offset, since: Instant::now(), is_reported: false };
            let wait = self.waits.entry(partition.clone()).or_insert_with(new);
            if wait.is_reported {
                continue;
            }
            if wait.offset != offset {
                *wait = new();
            } else if wait.since.elapsed() >= PATIENCE {
                wait.is_reported = true;
                warn(ui, partition, offset);
            }
        }
    }

    /// Warns of each partition in which the reader has ended at an open transaction.
    pub(crate) fn finish(self, kafka: &mut Kafka, ui: &Ui, fetcher: &Fetcher) {
        let positions: BTreeMap<&TopicPartition, i64> = fetcher.delivered().collect();
        let partitions: Vec<TopicPartition> = positions.keys().copied().cloned().collect();
        kafka.reset_deadline();
        let ends = kafka.with_timeout(LOOKUP_TIMEOUT, |kafka| {
            let mut ends =
                |isolation_level| OffsetResolver::new(kafka, isolation_level).offsets(&partitions, Point::End).ok();
            ends(1).zip(ends(0))
        });
        let Some((stable_ends, ends)) = ends else { return };
        for (partition, stable_end) in stable_ends {
            let is_reported =
                self.waits.get(&partition).is_some_and(|wait| wait.is_reported && wait.offset == stable_end);
            if !is_reported && (stable_end..ends[&partition]).contains(&positions[&partition]) {
                warn(ui, &partition, stable_end);
            }
        }
    }
}

fn warn(ui: &Ui, (topic, partition): &TopicPartition, offset: i64) {
    ui.warn(format!(
        "{topic}-{partition}: an open transaction holds back the records from offset {offset} on (hint: `kq txn list` shows it, and \
         --isolation-level read_uncommitted prints them)"
    ));
}
