//! Deterministic simulation of the whole product: nodes as kqd assembles them, with a virtual clock, network, disks and
//! bucket, and clients that check every response. docs/contributing.md describes it.
//!
//! `KQ_SEED=17 cargo test --profile ci --test sim replay` prints every event of one run.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "environment variables select the seeds, which run on threads for a limited time"
)]

#[path = "../support/node.rs"]
pub mod node;
#[path = "../support/rng.rs"]
pub mod rng;

mod checks;
mod coverage;
mod ensemble;
mod faults;
mod flaw_table;
mod flaws;
mod known_failures;
mod one_run;
mod operators;
mod quorum;
mod run;
mod scenario;
mod workloads;
mod world;
mod write_ahead;

/// A run makes many small allocations and takes 25% longer with the system allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

use run::{attempt_all, mix};
use scenario::presets::Preset;
use std::time::Instant;

/// The default number of random seeds. Each preset runs its share of it. tests/run continues from there.
const SEEDS: u64 = 25;
/// The number of seeds in which every workload must have done some work.
const SEEDS_FOR_ALL_WORK: u64 = 50;

fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} must be a number, and not {text:?}")))
}

#[test]
fn seeds() {
    let first = number("KQ_FIRST_SEED").unwrap_or(0);
    let seconds = number("KQ_SIM_SECONDS");
    let start = Instant::now();
    let count = number("KQ_SIM_SEEDS").unwrap_or(if seconds.is_some() { u64::MAX } else { SEEDS });
    let only = std::env::var("KQ_SIM_PRESET").ok().map(|name| Preset::named(&name));
    let runs = mix(first..first.saturating_add(count), only);
    let report = attempt_all(runs.take_while(|_| seconds.is_none_or(|seconds| start.elapsed().as_secs() < seconds)));
    println!("{}\n{} runs from seed {first}; known failures: {:#?}", report.coverage, report.runs, report.known);
    let failed: Vec<String> = report.failures.iter().map(|failure| failure.run.to_string()).collect();
    assert!(failed.is_empty(), "these runs failed: {failed:?} (hint: the test `reduce` shrinks the one in KQ_SEED)");
    assert_eq!(report.frequent_failures(), [""; 0], "known failures occur more often than is recorded");
    if only.is_none() && count >= SEEDS_FOR_ALL_WORK {
        assert_eq!(report.coverage.missing_work(), [], "a workload did nothing");
    }
    if std::env::var("KQ_SOAK").is_ok() {
        assert_eq!(report.coverage.unexplained_zeros(), [], "no run has reached these");
    }
}
