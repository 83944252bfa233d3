//! `kq bench compare`: runs kqd and Apache Kafka alternately on the same machine and disk, with the same workloads and
//! durability settings, and reports medians, ratios and targets.

mod args;
mod day;
mod table;

pub(crate) use args::Args;
use kq_base::collections::SharedSort;
use kq_perf::compare::{limits, report, serial, steady, svg, trio, work};

use crate::output::{Format, OutputSchema, Ui};
use kq_cli_base::failure::{Failure, Kind as FailureKind};
use kq_perf::compare::bench::Bench;
use kq_perf::compare::broker::Kind;
use kq_perf::compare::child::check_interrupt;
use kq_perf::compare::measure::Measure;
use kq_perf::compare::plan::{ClusterWorkload, Workload};
use kq_perf::compare::report::Outcome;
use kq_perf::compare::rows::{ROWS, Row, execution_order};
use kq_perf::compare::target::{Sample, findings};
use kq_perf::compare::work::{ReusedSetups, RunningBrokers};

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::Text(report::SCHEMA.to_owned())
}

pub(crate) fn run(ui: &mut Ui, args: &Args) -> Result<(), Failure> {
    let day_rows = day::selected_rows(args)?;
    let is_day = !day_rows.is_empty();
    let rows = if is_day { day_rows } else { selected_rows(args)? };
    if !args.broker_dirs.is_empty() && (args.brokers == 1 || args.broker_dirs.len() != usize::from(args.brokers)) {
        return Err(Failure::usage("--broker-dir needs --brokers 3 and one directory for each broker")
            .hint("give it three times, or use --data-dir for a single disk"));
    }
    let mut bench = Bench::new(&args.site, args.kafka_jars.as_deref())?;
    bench.bare_server.clone_from(&args.bare_server);
    bench.place_brokers(&args.broker_dirs)?;
    if let Some(python) = &args.python {
        bench.python.clone_from(python);
    }
    if args.only != Some(Kind::Kqd) {
        bench.jars()?;
    }
    // Kafka's sockets can only use the system's default congestion control, so all other sockets use it too.
    let congestion = std::fs::read_to_string("/proc/sys/net/ipv4/tcp_congestion_control").into_iter();
    let notes: Vec<String> = congestion
        .map(|name| format!("TCP congestion control: {} on both ends (the system default)", name.trim()))
        .collect();
    notes.iter().for_each(|note| ui.note(note));
    let (outcomes, mut failures) =
        if is_day { day::run(ui, &bench, args, &rows)? } else { run_rows(ui, &bench, args, &rows) };
    match ui.format() {
        Format::Json | Format::Yaml => {
            let seconds = if is_day { bench.steady_seconds } else { bench.seconds };
            let rounds = if is_day { 1 } else { args.rounds };
            ui.document(report::document(&outcomes, seconds, rounds, &notes))?;
        }
        format => {
            let all = matches!(format, Format::Wide | Format::Tsv);
            ui.rows(&table::columns(), &report::lines(&outcomes, all))?;
            ui.flush()?;
        }
    }
    report::remarks(&outcomes).iter().for_each(|remark| ui.note(remark));
    write(args, &outcomes)?;
    match failures.iter().position(|failure| failure.kind == FailureKind::Interrupted) {
        Some(index) => Err(failures.remove(index)),
        None => Failure::of_many(failures, outcomes.len()),
    }
}

/// The rows selected on the command line.
fn selected_rows(args: &Args) -> Result<Vec<&'static Row>, Failure> {
    let table = if args.brokers == 1 { ROWS } else { trio::rows::ROWS };
    if let Some(name) = args.rows.iter().find(|name| table.iter().all(|row| row.name != **name)) {
        let names: Vec<&str> = table.iter().map(|row| row.name).collect();
        let message = format!("there is no row {name} for --brokers {}", args.brokers);
        return Err(Failure::usage(message).hint(format!("available rows: {}", names.join(", "))));
    }
    Ok(table.iter().filter(|row| args.rows.is_empty() || args.rows.iter().any(|name| name == row.name)).collect())
}

fn write(args: &Args, outcomes: &[Outcome]) -> Result<(), Failure> {
    let files = [(&args.markdown, report::markdown(outcomes)), (&args.svg, svg::draw(outcomes))];
    for (path, text) in files {
        let Some(path) = path else { continue };
        let failed = |error| Failure::new("OUTPUT", format!("cannot write {}", path.display())).because(error);
        std::fs::write(path, text).map_err(failed)?;
    }
    Ok(())
}

fn run_rows(ui: &Ui, bench: &Bench<'_>, args: &Args, rows: &[&'static Row]) -> (Vec<Outcome>, Vec<Failure>) {
    let mut outcomes: Vec<Outcome> = Vec::new();
    let mut failures: Vec<Failure> = Vec::new();
    let mut running = RunningBrokers::default();
    for index in execution_order(rows) {
        let (outcome, failed) = run_row(ui, bench, args, rows[index], &mut running);
        outcomes.push(outcome);
        outcomes.shared_sort_by_key(|outcome| rows.iter().position(|row| row.name == outcome.row.name));
        failures.extend(failed);
        // The files keep the finished rows even if this process is killed. The last call reports an error.
        let _ = write(args, &outcomes);
        if let Err(interrupted) = check_interrupt(&bench.stop) {
            failures.push(interrupted);
            break;
        }
    }
    (outcomes, failures)
}

/// Runs all rounds of one row, alternating between the brokers. A broker that fails leaves the row, and its earlier
/// samples are kept.
fn run_row(
    ui: &Ui,
    bench: &Bench<'_>,
    args: &Args,
    row: &'static Row,
    running: &mut RunningBrokers,
) -> (Outcome, Option<Failure>) {
    running.shared.begin_row(row.work.presets());
    let mut kqd: Vec<Sample> = Vec::new();
    let mut kafka: Vec<Sample> = Vec::new();
    let mut notes: Vec<String> = Vec::new();
    let is_steady = matches!(
        row.work,
        Workload::Steady(_) | Workload::Tail { .. } | Workload::Cluster(ClusterWorkload::Steady { .. })
    );
    if (is_steady || row.work == Workload::Cluster(ClusterWorkload::Syncs))
        && let Err(failure) = steady::require_client(bench)
    {
        notes.push(format!("failed: {failure}"));
        return (Outcome { row, findings: Vec::new(), limit: None, notes }, Some(failure));
    }
    if is_steady {
        notes.push(format!("each run lasts {} s", bench.steady_seconds));
    }
    let mut failed = None;
    let mut kept = ReusedSetups::new();
    let kinds = [Kind::Kqd, Kind::Kafka].into_iter().filter(|kind| args.only.is_none_or(|only| only == *kind));
    let mut kinds: Vec<Kind> = kinds.collect();
    // Kafka can run every three-broker row but `syncs`. Those that leave it out only save time.
    let kafka_rounds = row.kafka_rounds_max.max(u32::from(args.brokers > 1 && args.only == Some(Kind::Kafka)));
    'rounds: for round in 0..args.rounds {
        for kind in [Kind::Kqd, Kind::Kafka] {
            if !kinds.contains(&kind) || (kind == Kind::Kafka && round >= kafka_rounds) {
                continue;
            }
            match work::sample(ui, bench, row, kind, &mut kept, running) {
                Ok(Some(sample)) => {
                    ui.note(progress_line(row, round + 1, kind, &sample));
                    if kind == Kind::Kqd { kqd.push(sample) } else { kafka.push(sample) }
                }
                Ok(None) => {
                    let feature = match row.work {
                        Workload::Transactions(_) => "the second transaction protocol (KIP-890)",
                        Workload::Share(_) => "share groups",
                        Workload::Cluster(_) => "synced writes with its default settings",
                        _ => "consumer groups",
                    };
                    let note = format!("skipped on {kind}, which does not support {feature}");
                    if !notes.contains(&note) {
                        notes.push(note);
                    }
                }
                Err(failure) => {
                    notes.push(format!("failed on {kind}: {failure}"));
                    ui.error(&failure);
                    failed = Some(Failure { message: format!("{}: {failure}", row.name), ..failure });
                    if check_interrupt(&bench.stop).is_err() {
                        break 'rounds;
                    }
                    kinds.retain(|other| *other != kind);
                }
            }
        }
    }
    let mut limit = None;
    if let Some((bound, measure)) = row.baseline.filter(|_| failed.is_none()) {
        match limits::measure(bench, bound, measure) {
            Ok(found) => limit = Some(found),
            Err(failure) => failed = Some(failure),
        }
    }
    if row.has_target(Measure::SerialFigure) {
        serial::add_figure(&mut kqd, &kafka);
    }
    notes.append(&mut running.notes);
    let findings = findings(&kqd, &kafka, row.targets);
    notes.extend(report::caveats(&findings));
    (Outcome { row, findings, limit, notes }, failed)
}

fn progress_line(row: &Row, round: u32, kind: Kind, sample: &Sample) -> String {
    format!("{} {round} {kind}: {}", row.name, report::sample_text(sample))
}
