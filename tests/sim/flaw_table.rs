//! Measures the simulator: the runs and the CPU time that the ordinary mix of seeds needs to catch each planted flaw.

use crate::flaws::named;
use crate::number;
use crate::run::{Run, mix, on_all_cores};
use crate::scenario::presets::Preset;
use kq_base::simulation::Flaw;
use rustix::time::{ClockId, clock_gettime};
use std::fmt::{self, Display};
use std::sync::Mutex;
use std::time::Duration;

/// The CPU time within which each flaw must be caught.
const CPU_TIME_MAX: Duration = Duration::from_secs(600);

struct Row {
    flaw: Flaw,
    runs: u64,
    /// The time of the runs with the flaw. Their repetitions without it do not count.
    cpu_time: Duration,
    caught_by: Option<Run>,
}

impl Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let run = self.caught_by.as_ref().map_or_else(|| "not caught".to_owned(), Run::to_string);
        write!(f, "| {:?} | {} | {:.1} | {run} |", self.flaw, self.runs, self.cpu_time.as_secs_f64())
    }
}

fn thread_cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Attempts runs until one fails with the flaw and passes without it, or until the time is up.
fn measure(flaw: Flaw, runs: impl Iterator<Item = Run>) -> Row {
    let mut row = Row { flaw, runs: 0, cpu_time: Duration::ZERO, caught_by: None };
    for run in runs {
        let started_at = thread_cpu_time();
        let planted = flaw.plant();
        let has_failed = run.attempt().is_err();
        drop(planted);

        row.runs += 1;
        row.cpu_time += thread_cpu_time() - started_at;
        if row.cpu_time > CPU_TIME_MAX {
            break;
        }

        if has_failed {
            match run.attempt() {
                Ok(_) => return Row { caught_by: Some(run), ..row },
                Err(failure) => eprintln!("{run} does not count, because it fails without {flaw:?} too: {failure}"),
            }
        }
    }
    row
}

/// Prints a row for each flaw in `KQ_FLAW`, which is a comma-separated list or `all`. Without that variable, it checks
/// the measurement on one flaw and a short preset.
#[test]
fn flaws_are_caught_in_time() {
    let (flaws, only) = match std::env::var("KQ_FLAW").ok().as_deref() {
        Some("all") => (Flaw::ALL.to_vec(), None),
        Some(names) => (names.split(',').map(named).collect(), None),
        None => (vec![Flaw::KeyFreedEarly], Some(Preset::named("waiting-queue"))),
    };
    let first = number("KQ_FIRST_SEED").unwrap_or(0);
    println!("\nFrom seed {first}:\n\n| Flaw | Runs | CPU seconds | Caught by |\n|---|---|---|---|");

    let waiting = Mutex::new(flaws.into_iter());
    let next = || waiting.lock().expect("no thread panics").next();
    let missed = Mutex::new(Vec::new());
    on_all_cores(|| {
        while let Some(flaw) = next() {
            let row = measure(flaw, mix(first..u64::MAX, only));
            println!("{row}");
            if row.caught_by.is_none() {
                missed.lock().expect("no thread panics").push(flaw);
            }
        }
    });

    let missed = missed.into_inner().expect("no thread panics");
    assert!(
        missed.is_empty(),
        "{CPU_TIME_MAX:?} of CPU time miss {missed:?} (hint: run their presets more often in scenario/presets.rs)"
    );
}
