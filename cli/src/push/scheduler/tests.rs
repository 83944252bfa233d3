//! The scheduler between a simulated partition and a simulated receiver.

use super::AcknowledgeType::{Accept, Reject, Release};
use super::Outcome::{Accepted, Failed, Refused, Unavailable, Unreachable};
use super::*;
use crate::rng::Rng;

const HOUR_S: u64 = 3600;
/// The number of offsets that can be acquired, from the first unacknowledged one.
const RECORD_LOCKS: usize = 100;
const LIMITS: Limits = Limits {
    in_flight_max: 8,
    batch: None,
    backoff_max: Duration::from_secs(30),
    hold_max: Duration::from_secs(HOUR_S / 2),
    rejects_immediately: false,
    acquires_ahead: true,
};

#[derive(Default)]
struct Run {
    /// The acknowledgement of each record.
    results: Vec<Option<AcknowledgeType>>,
    requests: usize,
    held_max: usize,
}

impl Run {
    fn not_accepted(&self) -> Vec<(usize, Option<AcknowledgeType>)> {
        self.results.iter().copied().enumerate().filter(|(_, result)| *result != Some(Accept)).collect()
    }

    fn is_blocked_by(&self, index: usize) -> bool {
        let complete = self.results[index..].iter().flatten().count();
        self.results.iter().position(Option::is_none) == Some(index)
            && index + RECORD_LOCKS < self.results.len()
            && complete * 10 >= RECORD_LOCKS * 9
    }
}

/// Delivers records 0 to 249 for three simulated hours. `receiver` is given the second and the request's records.
fn run(limits: Limits, receiver: &mut dyn FnMut(u64, &[u8]) -> Outcome) -> Run {
    let start = Instant::now();
    let mut scheduler = Scheduler::new(limits, start);
    let (mut run, mut next) = (Run { results: vec![None; 250], ..Run::default() }, 0_usize);
    for second in 0..3 * HOUR_S {
        let Some(first_open) = run.results.iter().position(Option::is_none) else { break };
        let end = (next + scheduler.wanted()).min(first_open + RECORD_LOCKS).min(run.results.len());
        (next..end).for_each(|index| scheduler.add(Message { body: vec![index as u8], ..Message::default() }));
        next = end;
        run.held_max = run.held_max.max(run.results[..next].iter().filter(|result| result.is_none()).count());
        let now = start + Duration::from_secs(second);
        let requests: Vec<Request> = std::iter::from_fn(|| scheduler.start(now, &|_| true)).collect();
        assert!(requests.len() <= limits.in_flight_max);
        for request in requests {
            let records: Vec<u8> = request.messages.iter().map(|message| message.body[0]).collect();
            let outcome = receiver(second, &records);
            let response = Response { outcome, status: None, retry_after: None, description: String::new() };
            let at = now + Duration::from_millis(1);
            let result = scheduler.finish(request, &response, at, &mut |_| run.is_blocked_by(records[0].into()));
            records.iter().for_each(|index| run.results[usize::from(*index)] = result);
            run.requests += 1;
        }
    }
    run
}

#[test]
fn an_outage_of_an_hour_costs_no_record_and_few_requests() {
    for (outcome, held_max) in [(Unreachable, 12), (Unavailable, 30), (Failed, 80), (Refused, 80)] {
        for outage in [0..HOUR_S, 8..HOUR_S] {
            let run = run(LIMITS, &mut |second, _| if outage.contains(&second) { outcome } else { Accepted });
            assert_eq!(run.not_accepted(), [], "{outcome:?} {outage:?}");
            assert!(run.requests < 500 && run.held_max <= held_max, "{outcome:?} {} {}", run.requests, run.held_max);
        }
    }
}

#[test]
fn an_outage_costs_no_record_of_a_batch() {
    for outcome in [Unreachable, Unavailable, Failed, Refused] {
        let limits = Limits { batch: Some(10), ..LIMITS };
        let run = run(limits, &mut |second, _| if (2..HOUR_S).contains(&second) { outcome } else { Accepted });
        assert_eq!(run.not_accepted(), [], "{outcome:?}");
    }
}

#[test]
fn frequent_random_failures_cost_no_record() {
    let mut rng = Rng::new(1);
    let run = run(LIMITS, &mut |_, _| if rng.one_in(4) { Accepted } else { Failed });
    assert!(run.results.contains(&Some(Accept)) && !run.results.contains(&Some(Reject)));
}

#[test]
fn a_record_that_always_fails_is_given_up_alone() {
    for batch in [None, Some(10), Some(200)] {
        for (outcome, result) in [(Failed, Reject), (Refused, Reject), (Unavailable, Release)] {
            let limits = Limits { batch, ..LIMITS };
            let run = run(limits, &mut |_, records| if records.contains(&5) { outcome } else { Accepted });
            assert_eq!(run.not_accepted(), [(5, Some(result))], "{batch:?} {outcome:?}");
        }
    }
}

#[test]
fn a_series_of_bad_records_does_not_stop_the_queue() {
    for (outcome, bad, result) in [(Refused, 70, Reject), (Failed, 10, Reject), (Unavailable, 6, Release)] {
        let run = run(LIMITS, &mut |_, records| if usize::from(records[0]) < bad { outcome } else { Accepted });
        assert_eq!(run.not_accepted(), (0..bad).map(|index| (index, Some(result))).collect::<Vec<_>>(), "{outcome:?}");
    }
}

#[test]
fn the_last_record_is_kept_because_its_failures_look_like_an_outage() {
    for (outcome, rejects_immediately, result) in
        [(Failed, false, None), (Refused, false, None), (Refused, true, Some(Reject))]
    {
        let limits = Limits { rejects_immediately, ..LIMITS };
        let run = run(limits, &mut |_, records| if records == [249] { outcome } else { Accepted });
        assert_eq!(run.not_accepted(), [(249, result)], "{outcome:?}");
    }
}

#[test]
fn retry_after_pauses_all_requests_and_lost_locks_end_retries() {
    let (now, pause) = (Instant::now(), Duration::from_secs(60));
    let mut scheduler = Scheduler::new(LIMITS, now);
    (0..2).for_each(|_| scheduler.add(Message::default()));
    let request = scheduler.start(now, &|_| true).unwrap();
    let response =
        Response { outcome: Unavailable, status: None, retry_after: Some(pause), description: String::new() };
    assert_eq!(scheduler.finish(request, &response, now, &mut |_| false), None);
    assert!(scheduler.start(now + pause / 2, &|_| true).is_none());
    assert!(scheduler.start(now + pause, &|_| false).is_none());
    assert!(scheduler.unsent.is_empty() && scheduler.retries.is_empty());
    assert_eq!(scheduler.wanted(), 1);
}
