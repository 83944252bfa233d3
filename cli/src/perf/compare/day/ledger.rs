//! Tracks the light records of one partition by serial number, and derives their waits and losses.
//!
//! Records are due at a fixed rate, and their waits count from then. A stall therefore delays every record that is due
//! during it, and not only the one in flight.

use std::ops::Range;
use std::time::{Duration, Instant};

#[derive(Clone, Copy)]
pub(super) enum Stage {
    Acknowledged,
    Consumed,
}

pub(super) struct Ledger {
    origin: Instant,
    interval: Duration,
    /// By serial number. A record is sent only after all earlier batches have been acknowledged.
    acknowledged: Vec<Instant>,
    /// The first delivery by serial number, up to the highest that has arrived. A gap is therefore a lost record.
    consumed: Vec<Option<Instant>>,
}

impl Ledger {
    pub(crate) fn new(origin: Instant, interval: Duration) -> Ledger {
        Ledger { origin, interval, acknowledged: Vec::new(), consumed: Vec::new() }
    }

    /// A copy without the deliveries, for reading the partition again.
    pub(crate) fn unread(&self) -> Ledger {
        Ledger { acknowledged: self.acknowledged.clone(), ..Ledger::new(self.origin, self.interval) }
    }

    pub(crate) fn due_at(&self, serial: usize) -> Instant {
        self.origin + self.interval * serial as u32
    }

    /// The records that are due, but not acknowledged.
    pub(crate) fn pending(&self, now: Instant) -> Range<usize> {
        self.acknowledged.len()..self.due_before(now)
    }

    /// Acknowledges the pending records below `end`.
    pub(crate) fn acknowledge(&mut self, end: usize, now: Instant) {
        self.acknowledged.resize(end, now);
    }

    /// Ignores duplicates, and serial numbers that cannot have been sent.
    pub(crate) fn consume(&mut self, serial: usize, now: Instant) {
        if serial >= self.due_before(now) {
            return;
        }
        if serial >= self.consumed.len() {
            self.consumed.resize(serial + 1, None);
        }
        self.consumed[serial].get_or_insert(now);
    }

    /// Whether each record that was due before `time` has been acknowledged, and is either consumed or lost.
    pub(crate) fn is_settled(&self, time: Instant) -> bool {
        self.acknowledged.len().min(self.consumed.len()) >= self.due_before(time)
    }

    /// The number of lost records among those that were acknowledged in `period`.
    pub(crate) fn lost(&self, period: &Range<Instant>) -> usize {
        let records = self.acknowledged.iter().zip(&self.consumed);
        records.filter(|(acknowledged, consumed)| period.contains(*acknowledged) && consumed.is_none()).count()
    }

    /// The waits of the records that were due in `period`. A record that is still waiting counts until `now`. A lost
    /// record has no wait for its consumer.
    pub(crate) fn waits(&self, stage: Stage, period: &Range<Instant>, now: Instant) -> Vec<Duration> {
        let wait = |serial: usize| -> Option<Duration> {
            let end = match stage {
                Stage::Acknowledged => self.acknowledged.get(serial).copied().unwrap_or(now),
                Stage::Consumed => self.consumed.get(serial).copied().unwrap_or(Some(now))?,
            };
            Some(end.saturating_duration_since(self.due_at(serial)))
        };
        (self.due_before(period.start)..self.due_before(period.end)).filter_map(wait).collect()
    }

    /// The number of records that are due before `time`.
    fn due_before(&self, time: Instant) -> usize {
        time.saturating_duration_since(self.origin).as_nanos().div_ceil(self.interval.as_nanos()) as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One record a second. Record 1 is acknowledged late and lost, 2 arrives twice, and 3 has not arrived yet.
    fn example() -> (Ledger, impl Fn(u64) -> Instant) {
        let origin = Instant::now();
        let at = move |second: u64| origin + Duration::from_secs(second);
        let mut ledger = Ledger::new(origin, Duration::from_secs(1));
        ledger.acknowledge(1, at(1));
        ledger.consume(0, at(1));
        ledger.acknowledge(4, at(6));
        ledger.consume(2, at(7));
        ledger.consume(2, at(8));
        (ledger, at)
    }

    #[test]
    fn a_loss_belongs_to_the_period_of_its_acknowledgement() {
        let (ledger, at) = example();
        assert_eq!(ledger.lost(&(at(0)..at(6))), 0);
        assert_eq!(ledger.lost(&(at(6)..at(9))), 1);
    }

    #[test]
    fn a_record_is_lost_only_once_a_later_one_has_arrived() {
        let (mut ledger, at) = example();
        ledger.consume(usize::MAX, at(9));
        assert!(!ledger.is_settled(at(4)));

        ledger.consume(4, at(9));
        assert!(ledger.is_settled(at(4)));
        assert_eq!(ledger.lost(&(at(0)..at(9))), 2);
    }

    #[test]
    fn reading_again_finds_a_record_that_vanished_after_its_delivery() {
        let (ledger, at) = example();
        let mut again = ledger.unread();
        again.consume(2, at(20));
        assert_eq!(again.lost(&(at(0)..at(6))), 1);
    }

    #[test]
    fn waits_count_from_the_due_time() {
        let (ledger, at) = example();
        let period = at(0)..at(5);
        assert_eq!(ledger.waits(Stage::Acknowledged, &period, at(10)), [1, 5, 4, 3, 6].map(Duration::from_secs));
        assert_eq!(ledger.waits(Stage::Consumed, &period, at(10)), [1, 5, 7, 6].map(Duration::from_secs));
        assert_eq!(ledger.pending(at(10)), 4..10);
    }
}
