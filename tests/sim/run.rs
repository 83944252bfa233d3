//! Runs seeds: the course of one run, its name for a replay, many runs on all cores, and the reduction of a failure.

use crate::coverage::{Counter, Coverage};
use crate::flaws;
use crate::known_failures::{KNOWN, Known};
use crate::operators::past::Past;
use crate::operators::{mirror, restore};
use crate::scenario::presets::{PRESETS, Preset};
use crate::scenario::{Part, Scenario};
use crate::world::Cluster;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;

thread_local! {
    /// Whether the run on this thread prints every event.
    pub static IS_TRACING: Cell<bool> = const { Cell::new(false) };
    /// The preset of the run on this thread.
    pub static PRESET: Cell<&'static str> = const { Cell::new("") };
}

/// Names a run, as `[PRESET:]SEED[,-PART…]`. The parts are dropped from its scenario.
#[derive(Clone)]
pub struct Run {
    pub preset: &'static Preset,
    pub seed: u64,
    dropped: BTreeSet<Part>,
}

pub struct Failure {
    pub run: Run,
    pub message: String,
    /// What the run has reached before it failed.
    pub coverage: Coverage,
}

/// The usual course of a run.
pub fn play(scenario: Scenario) -> Result<(), String> {
    let mut cluster = Cluster::with_workloads(scenario);
    if cluster.scenario.has(Part::Standby) {
        return mirror::run(cluster);
    }
    let past = cluster.scenario.has(Part::Past).then(|| Past::play(&mut cluster));
    cluster.run_with_faults();
    if cluster.scenario.has(Part::RecoverQuorum) {
        cluster.lose_and_recover_quorum();
    }
    if cluster.scenario.has(Part::Restore) {
        return restore::run(cluster);
    }
    if let Some(mut past) = past {
        cluster.recover_from_faults();
        past.renew_node(&mut cluster);
    }
    cluster.finish();
    cluster.result()
}

/// The runs of these seeds. Each preset has its share of them, unless `only` names one.
pub fn mix(seeds: Range<u64>, only: Option<&'static Preset>) -> impl Iterator<Item = Run> + Send {
    seeds.flat_map(move |seed| {
        PRESETS.iter().enumerate().filter_map(move |(index, preset)| {
            let is_due = match only {
                Some(only) => only.name == preset.name,
                // The index spreads the presets over the seeds, so that any short range is a fair sample.
                None => (seed + index as u64).is_multiple_of(preset.one_in),
            };
            is_due.then(|| Run::new(preset, seed))
        })
    })
}

impl Run {
    pub fn new(preset: &'static Preset, seed: u64) -> Run {
        Run { preset, seed, dropped: BTreeSet::new() }
    }

    pub fn parse(text: &str) -> Run {
        let (name, rest) = text.split_once(':').unwrap_or(("", text));
        let mut words = rest.split(",-");
        let seed = words.next().and_then(|word| word.parse().ok());
        let part = |word: &str| Part::all().find(|part| format!("{part:?}") == word);
        Run {
            preset: Preset::named(name),
            seed: seed.unwrap_or_else(|| panic!("{text} is not of the form [PRESET:]SEED[,-PART…]")),
            dropped: words.map(|word| part(word).unwrap_or_else(|| panic!("no part is named {word}"))).collect(),
        }
    }

    pub fn scenario(&self) -> Scenario {
        Scenario::draw(self.seed, self.preset, &self.dropped)
    }

    pub fn attempt(&self) -> Result<Coverage, Box<Failure>> {
        PRESET.set(self.preset.name);
        let result = catch_unwind(AssertUnwindSafe(|| (self.preset.run)(self.scenario()))).unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
            Err(format!("panic: {}", text.unwrap_or_default()))
        });
        let coverage = Coverage::take();
        match result {
            Ok(()) => Ok(coverage),
            Err(message) => Err(Box::new(Failure { run: self.clone(), message, coverage })),
        }
    }
}

impl Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let colon = if self.preset.name.is_empty() { "" } else { ":" };
        write!(f, "{}{colon}{}", self.preset.name, self.seed)?;
        self.dropped.iter().try_for_each(|part| write!(f, ",-{part:?}"))
    }
}

impl Failure {
    /// The first plain words of the message, which failures of one kind have in common.
    fn kind(&self) -> Vec<&str> {
        self.message.split(' ').filter(|word| word.chars().all(|c| c.is_ascii_lowercase())).take(6).collect()
    }

    /// Drops parts from the scenario for as long as it fails in the same way.
    pub fn reduce(mut self: Box<Self>) -> Box<Failure> {
        loop {
            let before = self.run.dropped.len();
            for part in self.run.scenario().parts.into_iter().rev() {
                let mut smaller = self.run.clone();
                smaller.dropped.insert(part);
                self = smaller.attempt().err().filter(|other| other.kind() == self.kind()).unwrap_or(self);
            }
            if self.run.dropped.len() == before {
                return self;
            }
        }
    }
}

impl Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Failure { run, message, .. } = self;
        write!(f, "{message}\n{}\n  again: KQ_SEED={run} cargo test --profile ci --test sim replay", run.scenario())
    }
}

#[derive(Default)]
pub struct Report {
    pub runs: u64,
    pub coverage: Coverage,
    /// The number of runs that have met each known failure.
    pub known: BTreeMap<&'static str, u64>,
    runs_by_preset: BTreeMap<&'static str, u64>,
    pub failures: Vec<Failure>,
}

impl Report {
    /// The known failures that have occurred clearly more often than is recorded.
    pub fn frequent_failures(&self) -> Vec<&'static str> {
        let is_frequent = |known: &&Known| {
            let count = self.known.get(known.name).copied().unwrap_or(0);
            known.is_too_frequent(count, self.runs_by_preset.get(known.preset()).copied().unwrap_or(0))
        };
        KNOWN.iter().filter(is_frequent).map(|known| known.name).collect()
    }

    fn add(&mut self, run: &Run, result: Result<Coverage, Box<Failure>>) {
        self.runs += 1;
        *self.runs_by_preset.entry(run.preset.name).or_default() += 1;
        let coverage = result.as_ref().unwrap_or_else(|failure| &failure.coverage);
        self.coverage.merge(coverage);
        for known in KNOWN.iter().filter(|known| coverage.get(Counter::Known(known.name)) > 0) {
            *self.known.entry(known.name).or_default() += 1;
        }

        if let Err(failure) = result {
            println!("{failure}");
            self.failures.push(*failure);
        }
    }
}

/// Attempts the runs on all cores.
pub fn attempt_all(runs: impl Iterator<Item = Run> + Send) -> Report {
    let runs = Mutex::new(runs);
    let report = Mutex::new(Report::default());
    let next = || runs.lock().expect("no thread panics").next();
    let work = || {
        while let Some(run) = next() {
            let _planted = flaws::from_env();
            let result = run.attempt();
            report.lock().expect("no thread panics").add(&run, result);
        }
    };
    on_all_cores(work);
    report.into_inner().expect("no thread panics")
}

/// Calls `work` on one thread for each core, and waits for them.
pub fn on_all_cores(work: impl Fn() + Copy + Send) {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(work);
        }
    });
}
