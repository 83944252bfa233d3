//! Fault injection on real hosts. Three kqd run in separate network namespaces and suffer process and link failures
//! while clients produce and consume. The clients' observations must satisfy the invariants.
//!
//! The default is four runs of 45 s with random faults. Environment variables change that:
//!
//! - `KQ_FAULT_ROWS=1,3`: rows of the fault matrix (`mixed` for random faults, `all` for every row)
//! - `KQ_FAULT_RUNS`: runs per row
//! - `KQ_FAULT_SECONDS`: duration of a run
//! - `KQ_FAULT_SEED`: the first seed, by default `KQ_FIRST_SEED` or 0
//! - `KQ_FAULT_AT_ONCE`: concurrent runs
//! - `KQD_CORES`: the cores of every broker, which otherwise depend on the seed
//!
//! The result table goes to stdout and the event logs to stderr. The exit code is 1 if there was a violation or a
//! prerequisite is missing, otherwise 0.

#[path = "../support/installed.rs"]
pub mod installed;
#[path = "../support/kqd.rs"]
pub mod kqd;
#[path = "../support/rng.rs"]
pub mod rng;

mod bank;
mod churn;
mod client_conn;
mod delaying_producer;
mod disk;
mod disks;
mod drive;
mod external_clients;
mod fault;
mod history;
mod host;
mod ledger;
mod member;
mod net;
mod private;
mod proxy;
mod quorum;
mod reader;
mod reboot;
mod rows;
mod stage;
mod transactions;
mod txn_client;
mod verdict;
mod verifiable;
mod watcher;
mod workloads;
mod writer;

use crate::external_clients::Kind;
use crate::rng::Rng;
use rows::{ROWS, Row};
use stage::{BROKERS, Stage, Verdict};
use std::collections::VecDeque;
use std::fs::File;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The file to which a run writes its result.
const VERDICT: &str = "verdict";

/// The rows that are expected to lose acknowledged records.
const LOSSY_ROWS: [&str; 2] = ["6u", "8o"];

struct Plan {
    rows: Vec<&'static Row>,
    runs: u64,
    seconds: u64,
    seed: u64,
    at_once: u64,
}

/// One run of one row.
#[derive(Clone, Copy)]
struct Run {
    row: &'static Row,
    seed: u64,
    seconds: u64,
}

impl Run {
    fn to_text(self) -> String {
        format!("{} {} {}", self.row.number, self.seed, self.seconds)
    }

    fn from_text(text: &str) -> Option<Run> {
        let [row, seed, seconds] = text.split(' ').collect::<Vec<_>>().try_into().ok()?;
        let row = ROWS.iter().find(|known| known.number == row)?;
        Some(Run { row, seed: seed.parse().ok()?, seconds: seconds.parse().ok()? })
    }
}

fn main() -> ExitCode {
    // Test runners use `--list` to enumerate tests. The whole suite counts as one.
    if std::env::args().any(|argument| argument == "--list") {
        println!("hosts: test");
        return ExitCode::SUCCESS;
    }
    let outcome = match private::task() {
        Ok(Some((dir, task))) => perform(&dir, &task).map(|()| true),
        Ok(None) => plan().and_then(|plan| perform_all(&plan)),
        Err(why) => Err(why),
    };
    match outcome {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(why) => {
            eprintln!("hosts: {why}");
            ExitCode::FAILURE
        }
    }
}

fn plan() -> Result<Plan, String> {
    // Only some seeds use these clients, but a missing one fails every run.
    for kind in [Kind::Librdkafka, Kind::Java] {
        kind.location();
    }
    let number = |name: &str, default: u64| match std::env::var(name) {
        Ok(text) => text.parse().map_err(|_| format!("{name}={text}: expected a number")),
        Err(_) => Ok(default),
    };
    let rows = std::env::var("KQ_FAULT_ROWS").unwrap_or_else(|_| "mixed".to_owned());
    let mut found = Vec::new();
    for text in rows.split(',') {
        if text == "all" {
            found.extend(ROWS);
            continue;
        }
        let row = ROWS.iter().find(|row| row.number == text.trim());
        found.push(row.ok_or_else(|| format!("KQ_FAULT_ROWS: there is no row {text}"))?);
    }
    Ok(Plan {
        rows: found,
        runs: number("KQ_FAULT_RUNS", 4)?,
        seconds: number("KQ_FAULT_SECONDS", 45)?,
        seed: number("KQ_FAULT_SEED", number("KQ_FIRST_SEED", 0)?)?,
        at_once: number("KQ_FAULT_AT_ONCE", 2)?.max(1),
    })
}

/// Executes one run inside the namespaces and writes its result file.
fn perform(dir: &Path, task: &str) -> Result<(), String> {
    let run = Run::from_text(task).ok_or_else(|| format!("invalid run: {task}"))?;
    net::bridge()?;
    for id in 1..=BROKERS {
        net::wire(id)?;
    }
    // librdkafka and the Java client each take part in half of the runs. One run in four uses neither.
    let foreign = match run.seed % 4 {
        0 => &[][..],
        1 => &[Kind::Librdkafka],
        2 => &[Kind::Java],
        _ => &[Kind::Librdkafka, Kind::Java],
    };
    let time = Duration::from_secs(run.seconds);
    let verdict =
        execute_run(run.row, &dir.join("brokers"), run.seed, time, foreign).unwrap_or_else(Verdict::not_started);
    std::fs::write(dir.join(VERDICT), verdict.to_text()).map_err(|error| error.to_string())
}

/// Executes all runs, several at a time because each mostly waits. Reports each run when it ends.
fn perform_all(plan: &Plan) -> Result<bool, String> {
    private::check()?;
    let interrupted = private::interrupted()?;
    let home = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("hosts-{}", std::process::id()));
    let of_row = |row: &&'static Row| {
        let row = *row;
        (0..plan.runs).map(move |number| Run { row, seed: plan.seed + number, seconds: plan.seconds })
    };
    let waiting: Mutex<VecDeque<Run>> = Mutex::new(plan.rows.iter().flat_map(of_row).collect());
    let verdicts: Mutex<Vec<(&str, Verdict)>> = Mutex::new(Vec::new());
    let next = || waiting.lock().ok()?.pop_front().filter(|_| !interrupted.load(Ordering::Relaxed));
    std::thread::scope(|scope| {
        for _ in 0..plan.at_once {
            scope.spawn(|| {
                while let Some(run) = next() {
                    let verdict = run_in_namespaces(run, &home, &interrupted);
                    if let Ok(mut verdicts) = verdicts.lock() {
                        verdicts.push((run.row.number, verdict));
                    }
                }
            });
        }
    });
    // This fails if a failed run has kept its files.
    let _ = std::fs::remove_dir(&home);
    let mut table = vec![
        "| row | fault | runs | acknowledged | lost | wrong | longest gap | slowest recovery |".to_owned(),
        "|--|--|--|--|--|--|--|--|".to_owned(),
    ];
    let verdicts = verdicts.into_inner().unwrap_or_default();
    for row in &plan.rows {
        let of_row: Vec<&Verdict> = verdicts.iter().filter(|(of, _)| *of == row.number).map(|(_, v)| v).collect();
        table.push(table_row(row, &of_row));
    }
    println!("{}", table.join("\n"));
    Ok(!interrupted.load(Ordering::Relaxed) && verdicts.iter().all(|(_, verdict)| verdict.violations.is_empty()))
}

fn run_in_namespaces(run: Run, home: &Path, interrupted: &AtomicBool) -> Verdict {
    let Run { row, seed, seconds } = run;
    let dir = home.join(format!("row{}-seed{seed}", row.number));
    let created = std::fs::create_dir_all(&dir).and_then(|()| File::create(dir.join("story")));
    let ended = created.map_err(|error| format!("{}: {error}", dir.display()));
    let ended = ended.and_then(|story| private::enter(&dir, &run.to_text(), story.into(), interrupted));
    let story = std::fs::read_to_string(dir.join("story")).unwrap_or_default();
    let verdict = std::fs::read_to_string(dir.join(VERDICT)).ok().as_deref().and_then(Verdict::from_text);
    let verdict = verdict
        .unwrap_or_else(|| Verdict::not_started(ended.err().unwrap_or_else(|| "the run wrote no result".to_owned())));
    // Print in one piece, so that the output of concurrent runs does not interleave.
    let cores = (1..=BROKERS).map(|id| host::cores(seed, id)).collect::<Vec<_>>().join(", ");
    let mut told = format!("row {}: {}, {seconds} s, seed {seed}, cores {cores}\n{story}", row.number, row.name);
    if verdict.violations.is_empty() || interrupted.load(Ordering::Relaxed) {
        let _ = std::fs::remove_dir_all(&dir);
    } else {
        let forced = std::env::var("KQD_CORES").map(|cores| format!("KQD_CORES={cores} ")).unwrap_or_default();
        let again = format!("{forced}KQ_FAULT_ROWS={} KQ_FAULT_SEED={seed} KQ_FAULT_RUNS=1", row.number);
        let wrong = verdict.violations.len();
        told += &format!("  {wrong} violations; to repeat: {again}; files in {}\n", dir.display());
    }
    eprint!("{told}");
    verdict
}

fn execute_run(row: &Row, dir: &Path, seed: u64, time: Duration, foreign: &[Kind]) -> Result<Verdict, String> {
    let mut stage = Stage::open(dir, row, seed, foreign)?;
    let mut rng = Rng::new(seed);
    stage.log("all brokers are ready");
    (row.script)(&mut stage, &mut rng, time);
    let errors = stage.history.clone();
    let mut verdict = stage.close();
    if LOSSY_ROWS.contains(&row.number) {
        verdict = allow_loss(verdict);
    }
    for (error, count) in errors.errors() {
        eprintln!("  recovered from: {count} × {error}");
    }
    eprintln!(
        "  {} acknowledged, {} lost, longest gap {:.1?}, slowest recovery {:.1?}",
        verdict.acknowledged, verdict.lost, verdict.longest_gap, verdict.slowest_recovery
    );
    Ok(verdict)
}

/// For rows that lose data on purpose: the loss must be detected, and the replicas must still agree.
fn allow_loss(mut verdict: Verdict) -> Verdict {
    verdict.violations.retain(|what| what.contains("I7") || what.contains("I8"));
    if verdict.lost == 0 {
        verdict.violations.push("no records were lost, or the oracle did not detect the loss".to_owned());
    }
    verdict
}

fn table_row(row: &Row, verdicts: &[&Verdict]) -> String {
    let sum = |of: fn(&Verdict) -> usize| verdicts.iter().map(|verdict| of(verdict)).sum::<usize>();
    let longest = |of: fn(&Verdict) -> Duration| verdicts.iter().map(|verdict| of(verdict)).max().unwrap_or_default();
    let number = row.number;
    format!(
        "| {number} | {} | {} | {} | {} | {} | {:.1?} | {:.1?} |",
        row.name,
        verdicts.len(),
        sum(|verdict| verdict.acknowledged),
        sum(|verdict| verdict.lost),
        sum(|verdict| verdict.violations.len()),
        longest(|verdict| verdict.longest_gap),
        longest(|verdict| verdict.slowest_recovery),
    )
}
