//! The scheduler between a simulated partition and a simulated receiver.

use super::Outcome::{Accepted, Failed, Refused, Unavailable, Unreachable};
use super::*;
use crate::rng::Rng;

const RECORDS: usize = 250;
const HOUR_S: u64 = 3600;
/// The number of offsets that can be acquired, from the first unacknowledged one.
const RECORD_LOCKS: usize = 150;
const DELIVERY_LIMIT: i16 = 5;
const LIMITS: Limits = Limits {
    in_flight_max: 8,
    batch: None,
    backoff_max: Duration::from_secs(30),
    hold_max: None,
    rejects_immediately: false,
    acquires_ahead: true,
};

#[derive(Clone, Copy, PartialEq, Debug)]
enum State {
    Available,
    Acquired,
    Done,
    GivenUp,
}

struct Partition {
    has_dead_letters: bool,
    /// The worker lacks --drop-failed.
    holds_failed: bool,
    /// Under key order, the number of keys, which take turns.
    keys: Option<usize>,
    states: [State; RECORDS],
    deliveries: [i16; RECORDS],
    requests: usize,
}

impl Group for Partition {
    fn may_give_up(&mut self) -> bool {
        self.has_dead_letters || !self.holds_failed
    }

    fn has_dead_letter_topic(&mut self) -> bool {
        self.has_dead_letters
    }

    fn orders_by_key(&mut self) -> bool {
        self.keys.is_some()
    }

    fn can_back_off(&mut self, _: i16) -> bool {
        false
    }

    fn is_partition_blocked_by(&mut self, record: RecordId) -> bool {
        let offset = offset_of(record);
        let complete = (offset..RECORDS).filter(|later| self.is_complete(*later)).count();
        self.start_offset() == offset && offset + RECORD_LOCKS < RECORDS && complete * 2 >= RECORD_LOCKS
    }

    fn has_blocked_keys(&mut self, _: RecordId) -> bool {
        (0..RECORDS).any(|offset| self.waits_for_key(offset))
    }
}

impl Partition {
    fn new(has_dead_letters: bool) -> Partition {
        let states = [State::Available; RECORDS];
        Partition { has_dead_letters, holds_failed: false, keys: None, states, deliveries: [0; RECORDS], requests: 0 }
    }

    fn is_complete(&self, offset: usize) -> bool {
        matches!(self.states[offset], State::Done | State::GivenUp)
    }

    fn start_offset(&self) -> usize {
        (0..RECORDS).take_while(|offset| self.is_complete(*offset)).count()
    }

    fn waits_for_key(&self, offset: usize) -> bool {
        self.keys.and_then(|keys| offset.checked_sub(keys)).is_some_and(|previous| !self.is_complete(previous))
    }

    /// The numbers of records that were accepted and that were given up.
    fn totals(&self) -> [usize; 2] {
        [State::Done, State::GivenUp].map(|wanted| self.states.iter().filter(|state| **state == wanted).count())
    }

    fn acquire(&mut self) -> Option<Message> {
        let end = RECORDS.min(self.start_offset() + RECORD_LOCKS);
        let offset = (0..end).find(|at| self.states[*at] == State::Available && !self.waits_for_key(*at))?;
        self.states[offset] = State::Acquired;
        self.deliveries[offset] += 1;
        let id = RecordId::at_offset(offset as i64);
        Some(Message { id, delivery_count: self.deliveries[offset], ..Message::default() })
    }

    /// Runs a worker with one round of requests per second. `receiver` is given the second and the request's offsets.
    fn run(mut self, limits: Limits, seconds: u64, receiver: &mut dyn FnMut(u64, &[usize]) -> Outcome) -> Partition {
        let start = Instant::now();
        let mut scheduler = Scheduler::new(limits, start);
        for second in 0..seconds {
            let now = start + Duration::from_secs(second);
            let requests: Vec<Request> = std::iter::from_fn(|| scheduler.start(now, &|_| true)).collect();
            assert!(requests.len() <= limits.in_flight_max);
            let wanted = scheduler.wanted();
            std::iter::from_fn(|| self.acquire()).take(wanted).for_each(|message| scheduler.add(message));

            for request in requests {
                let offsets: Vec<usize> = request.messages.iter().map(|message| offset_of(message.id)).collect();
                let answer = response(receiver(second, &offsets));
                let verdict = scheduler.finish(request, &answer, now + Duration::from_millis(1), &mut self);
                self.requests += 1;
                for offset in offsets {
                    self.states[offset] = match verdict {
                        Verdict::Accept => State::Done,
                        Verdict::Retry => State::Acquired,
                        Verdict::Unblock if self.deliveries[offset] < DELIVERY_LIMIT => State::Available,
                        _ => State::GivenUp,
                    };
                }
            }
        }
        self
    }
}

fn offset_of(record: RecordId) -> usize {
    record.position().1 as usize
}

fn response(outcome: Outcome) -> Response {
    Response { outcome, status: None, retry_after: None, description: String::new() }
}

/// A receiver that answers `outcome` to each request with one of the `bad` offsets.
fn failing(bad: std::ops::Range<usize>, outcome: Outcome) -> impl FnMut(u64, &[usize]) -> Outcome {
    move |_, offsets| if offsets.iter().any(|offset| bad.contains(offset)) { outcome } else { Accepted }
}

#[test]
fn an_outage_of_an_hour_costs_no_attempt_and_few_requests() {
    for outcome in [Unreachable, Unavailable, Failed, Refused] {
        for (batch, start) in [(None, 0), (None, 8), (Some(10), 3)] {
            let run = Partition::new(true).run(Limits { batch, ..LIMITS }, HOUR_S + 400, &mut |second, _| {
                if (start..HOUR_S).contains(&second) { outcome } else { Accepted }
            });
            assert_eq!(run.totals(), [RECORDS, 0], "{outcome:?} {batch:?} {start}");
            assert_eq!(run.deliveries, [1; RECORDS]);
            assert!(run.requests < 800, "{outcome:?} {}", run.requests);
        }
    }
}

#[test]
fn a_record_that_was_in_flight_when_an_outage_began_is_kept() {
    for outcome in [Failed, Refused] {
        let mut now = Instant::now();
        let mut group = Partition::new(true);
        let mut scheduler = Scheduler::new(LIMITS, now);
        let mut slow = None;
        for offset in 0..20 {
            scheduler.add(group.acquire().unwrap());
            let request = scheduler.start(now, &|_| true).unwrap();
            if offset == 10 {
                slow = Some(request);
            } else {
                scheduler.finish(request, &response(Accepted), now, &mut group);
            }
        }
        for _ in 0..100 {
            assert_eq!(scheduler.finish(slow.unwrap(), &response(outcome), now, &mut group), Verdict::Retry);
            now += LIMITS.backoff_max;
            slow = scheduler.start(now, &|_| true);
        }
    }
}

#[test]
fn frequent_random_failures_cost_no_record() {
    let mut rng = Rng::new(1);
    let run = Partition::new(false).run(LIMITS, HOUR_S, &mut |_, _| if rng.one_in(4) { Accepted } else { Failed });
    let [accepted, given_up] = run.totals();
    assert!(accepted > 0 && given_up == 0, "{accepted} {given_up}");
}

#[test]
fn a_record_that_always_fails_is_given_up_alone() {
    for batch in [None, Some(10), Some(200)] {
        for (outcome, has_dead_letters) in [(Failed, false), (Failed, true), (Refused, false), (Unavailable, true)] {
            let run =
                Partition::new(has_dead_letters).run(Limits { batch, ..LIMITS }, 900, &mut failing(5..6, outcome));
            assert_eq!(run.totals(), [RECORDS - 1, 1], "{batch:?} {outcome:?}");
        }
    }
}

#[test]
fn good_records_pass_a_hundred_bad_ones() {
    for limits in [LIMITS, Limits { in_flight_max: 1, acquires_ahead: false, ..LIMITS }] {
        for outcome in [Failed, Refused, Unavailable] {
            let run = Partition::new(false).run(limits, 300, &mut failing(10..110, outcome));
            assert_eq!(run.states[110..130], [State::Done; 20], "{limits:?} {outcome:?}");
        }
    }
}

#[test]
fn after_a_restart_records_that_block_their_partition_get_dead_letters_or_stay() {
    for outcome in [Failed, Refused, Unavailable] {
        for (has_dead_letters, state) in [(true, State::GivenUp), (false, State::Acquired)] {
            let mut partition = Partition::new(has_dead_letters);
            partition.states[40..RECORD_LOCKS].fill(State::Done);
            let run = partition.run(LIMITS, 200, &mut failing(0..40, outcome));
            assert_eq!(run.states[0], state, "{outcome:?}");
        }
    }
}

#[test]
fn blocked_keys_get_dead_letters_at_a_bounded_rate() {
    for (outcome, expected) in [(Failed, 3..=5), (Refused, 3..=5), (Unreachable, 0..=0)] {
        let partition = Partition { keys: Some(50), ..Partition::new(true) };
        let [_, given_up] = partition.run(LIMITS, 600, &mut |_, _| outcome).totals();
        assert!(expected.contains(&given_up), "{outcome:?} {given_up}");
    }
}

#[test]
fn a_record_that_blocks_its_key_is_not_dropped_although_other_keys_succeed() {
    let partition = Partition { keys: Some(3), ..Partition::new(false) };
    let limits = Limits { hold_max: Some(Duration::from_secs(1)), ..LIMITS };
    assert_eq!(partition.run(limits, HOUR_S, &mut failing(0..1, Failed)).totals(), [100, 0]);
}

#[test]
fn a_drop_needs_a_recent_success() {
    let limits = Limits { in_flight_max: 1, ..LIMITS };
    for (has_dead_letters, state) in [(true, State::GivenUp), (false, State::Acquired)] {
        let run = Partition::new(has_dead_letters).run(limits, 900, &mut failing(246..247, Failed));
        assert_eq!(run.states[246], state);
    }
}

#[test]
fn the_last_record_is_kept_unless_the_receiver_declares_it_invalid() {
    for (outcome, rejects_immediately, given_up) in
        [(Failed, false, 0), (Refused, false, 0), (Refused, true, 1), (Outcome::Invalid, false, 1)]
    {
        let limits = Limits { rejects_immediately, ..LIMITS };
        let run = Partition::new(true).run(limits, 900, &mut failing(RECORDS - 1..RECORDS, outcome));
        assert_eq!(run.totals(), [RECORDS - 1, given_up], "{outcome:?}");
    }
}

#[test]
fn retry_after_pauses_all_requests_and_lost_locks_end_retries() {
    let now = Instant::now();
    let pause = Duration::from_secs(60);
    let mut scheduler = Scheduler::new(LIMITS, now);
    (0..2).for_each(|_| scheduler.add(Message::default()));
    let request = scheduler.start(now, &|_| true).unwrap();
    let response =
        Response { outcome: Unavailable, status: None, retry_after: Some(pause), description: String::new() };
    assert_eq!(scheduler.finish(request, &response, now, &mut Partition::new(false)), Verdict::Retry);
    assert!(scheduler.start(now + pause / 2, &|_| true).is_none());
    assert!(scheduler.start(now + pause, &|_| false).is_none());
    assert!(scheduler.unsent.is_empty() && scheduler.retries.is_empty());
    assert_eq!(scheduler.wanted(), 1);
}
