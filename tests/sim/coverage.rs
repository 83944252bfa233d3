//! Counts what the runs reach: pairs of a feature and a fault, recovery paths, work done and exemptions.

use crate::checks::exemptions::Exemption;
use crate::faults::DelicateState;
use crate::scenario::parts::{Class, LASTING};
use crate::scenario::{Part, Scenario};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::{self, Display};

/// Each recovery path, with a part of the log message that shows it.
const PATHS: &[(&str, &str)] = &[
    ("replay of the write-ahead log", "replayed the write-ahead log"),
    ("damaged write-ahead log", "so any partition there may have lost"),
    ("log shorter than its recovery point", "below its recovery point"),
    ("directory of no topic", "belongs to no topic"),
    ("directory of a deleted topic or a moved replica", "on, because the"),
    ("records set aside", "are set aside in"),
    ("replay into a moved directory", "has moved to another log directory"),
    ("truncation of a follower", "log truncated"),
    ("replica copied from the start", "outside the leader's log"),
    ("repair from another copy", "restored from an intact copy"),
    ("reopening after a failed append", "reopening the log"),
    ("directory offline", "is offline until restart"),
    ("directory full", "it refuses producers until"),
    ("directory has space again", "accepts producers again"),
    ("directory stalled", "is stalled"),
    ("directory responds again", "responds again"),
    ("fencing", "fencing an unresponsive broker"),
    ("isolated broker steps aside", "neither current metadata nor contact"),
    ("automatic demotion", "broker demoted"),
    ("end of a demotion", "automatic demotion ended"),
    ("self-healing move", "self-healing is moving a replica"),
    ("metadata snapshot installed", "metadata snapshot installed"),
    ("change of voters", "quorum voters changed"),
    ("share-partition of a deposed leader", "share-partition unloaded"),
    ("compaction", "compaction dropped"),
];

/// What the workloads must have done, for their checks to mean anything.
pub const WORK: &[&str] = &[
    "records acknowledged",
    "records read",
    "requests checked by a network thread",
    "responses checked by a network thread",
    "offsets and jobs committed",
    "assignments",
    "transactions committed",
    "aborted records dropped",
    "keys deleted",
    "dead letters",
    "dropped jobs",
    "retries after a back-off",
    "retries after a failover",
    "delayed deliveries",
    "deliveries in key order",
    "segments uploaded",
    "reads from the bucket",
    "mirrored records compared",
    "records saved by a fail-back",
    "restores",
    "quorum recoveries",
    "nodes replaced or added",
    "automatic demotions",
    "crashes",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Counter {
    /// A fault was injected into a cluster whose scenario has the feature.
    Met {
        fault: Part,
        feature: Part,
    },
    Injected(Part),
    /// Service was checked while this fault lasted.
    Lasted(Part),
    /// A fault was scheduled because a node entered this state.
    FaultIn(DelicateState),

    Path(&'static str),
    Work(&'static str),
    Exempt(Exemption),
    /// A check has met the known failure with this name.
    Known(&'static str),
    /// The sum of the hashes of all responses, which shows whether two runs are the same.
    Fingerprint,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage(BTreeMap<Counter, u64>);

thread_local! {
    /// The counts of the run on this thread. They outlive a panic.
    static CURRENT: RefCell<Coverage> = RefCell::default();
}

pub fn add(counter: Counter, count: u64) {
    CURRENT.with_borrow_mut(|coverage| coverage.add(counter, count));
}

/// Whether the current run has taken one of the [`PATHS`].
pub fn has_taken(path: &'static str) -> bool {
    CURRENT.with_borrow(|coverage| coverage.get(Counter::Path(path)) > 0)
}

pub fn work(name: &'static str, count: u64) {
    assert!(WORK.contains(&name), "{name} is not listed");
    add(Counter::Work(name), count);
}

pub fn injected(scenario: &Scenario, fault: Part) {
    add(Counter::Injected(fault), 1);
    for &feature in scenario.parts.iter().filter(|part| part.class() != Class::Fault) {
        add(Counter::Met { fault, feature }, 1);
    }
}

pub fn log_message(message: &str) {
    PATHS.iter().filter(|(_, text)| message.contains(text)).for_each(|(name, _)| add(Counter::Path(name), 1));
}

impl Coverage {
    /// Takes the counts of the run that has just ended on this thread.
    pub fn take() -> Coverage {
        CURRENT.take()
    }

    fn add(&mut self, counter: Counter, count: u64) {
        let sum = self.0.entry(counter).or_default();
        *sum = sum.wrapping_add(count);
    }

    pub fn merge(&mut self, other: &Coverage) {
        other.0.iter().for_each(|(counter, count)| self.add(*counter, *count));
    }

    pub fn get(&self, counter: Counter) -> u64 {
        self.0.get(&counter).copied().unwrap_or(0)
    }

    /// The work that no run has done.
    pub fn missing_work(&self) -> Vec<Counter> {
        WORK.iter().map(|name| Counter::Work(name)).filter(|counter| self.get(*counter) == 0).collect()
    }

    /// Everything that no run has reached, although no exclusion says why.
    pub fn unexplained_zeros(&self) -> Vec<Counter> {
        let pairs = faults().flat_map(|fault| features().map(move |feature| (fault, feature)));
        let pairs = pairs.filter(|(fault, feature)| fault.exclusion(*feature).is_none());
        let counters = pairs.map(|(fault, feature)| Counter::Met { fault, feature });
        let counters = counters.chain(LASTING.iter().map(|fault| Counter::Lasted(*fault)));
        let counters = counters.chain(DelicateState::ALL.iter().map(|state| Counter::FaultIn(*state)));
        let counters = counters.chain(PATHS.iter().map(|(name, _)| Counter::Path(name)));
        counters.filter(|counter| self.get(*counter) == 0).chain(self.missing_work()).collect()
    }
}

fn faults() -> impl Iterator<Item = Part> {
    Part::all().filter(|part| part.class() == Class::Fault)
}

fn features() -> impl Iterator<Item = Part> {
    Part::all().filter(|part| part.class() != Class::Fault)
}

impl Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "How often each fault met each feature (- is an excluded pair):")?;
        for (column, fault) in (1..).zip(faults()) {
            write!(f, "{column}={fault:?} ")?;
        }
        write!(f, "\n{:20}", "")?;
        (1..=faults().count()).try_for_each(|column| write!(f, " {column:5}"))?;
        for feature in features() {
            write!(f, "\n{:20}", format!("{feature:?}"))?;
            for fault in faults() {
                match (self.get(Counter::Met { fault, feature }), fault.exclusion(feature)) {
                    (0, Some(_)) => write!(f, " {:>5}", "-")?,
                    (count, _) => write!(f, " {count:5}")?,
                }
            }
        }
        let counters = LASTING.iter().map(|fault| Counter::Lasted(*fault));
        let counters = counters.chain(DelicateState::ALL.iter().map(|state| Counter::FaultIn(*state)));
        let counters = counters.chain(PATHS.iter().map(|(name, _)| Counter::Path(name)));
        let counters = counters.chain(WORK.iter().map(|name| Counter::Work(name)));
        let mut counters = counters.chain(Exemption::ALL.iter().map(|case| Counter::Exempt(*case)));
        counters.try_for_each(|counter| write!(f, "\n{:10} {counter:?}", self.get(counter)))
    }
}
