//! Runs the `day` rows once for each broker, and joins the results.

use super::Args;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_perf::compare::bench::Bench;
use kq_perf::compare::broker::Kind;
use kq_perf::compare::child::check_interrupt;
use kq_perf::compare::day::{self, Day, EventResult, Scale};
use kq_perf::compare::report::Outcome;
use kq_perf::compare::rows::Row;
use kq_perf::compare::target::findings;

/// The day rows selected on the command line.
pub(super) fn selected_rows(args: &Args) -> Result<Vec<&'static Row>, Failure> {
    let rows = day::rows::select(&args.rows);
    if rows.is_empty() {
        return match args.day_scale {
            Some(_) => Err(Failure::usage("--day-scale applies only to the day rows").hint("add --row day")),
            None => Ok(rows),
        };
    }
    if let Some(other) = args.rows.iter().find(|name| day::rows::names().all(|known| known != name.as_str())) {
        return Err(Failure::usage(format!("row {other} cannot run with the day rows")).hint("run it separately"));
    }
    if !args.broker_dirs.is_empty() {
        return Err(Failure::usage("--broker-dir does not apply to the day rows").hint("use --data-dir"));
    }
    Ok(rows)
}

/// Returns the rows' results and the failures. An error means that nothing has run.
pub(super) fn run(
    ui: &Ui,
    bench: &Bench<'_>,
    args: &Args,
    rows: &[&'static Row],
) -> Result<(Vec<Outcome>, Vec<Failure>), Failure> {
    let scale = Scale(args.day_scale.unwrap_or(1.0));
    day::require_support(&bench.work, scale)?;
    let logs = bench.work.with_extension("logs");
    ui.note(format!("the brokers' logs are kept in {}", logs.display()));
    let plan = Day { rows, scale, logs: &logs };

    let mut results: Vec<(Kind, EventResult)> = Vec::new();
    let mut outcomes: Vec<Outcome> = Vec::new();
    let mut failures = Vec::new();
    for kind in [Kind::Kqd, Kind::Kafka].into_iter().filter(|kind| args.only.is_none_or(|only| only == *kind)) {
        let mut events = Vec::new();
        let ended = day::run(ui, bench, &plan, kind, &mut events);
        for event in events {
            failures.extend(event.failures.first().map(|failure| in_context(failure, event.row.name, kind)));
            results.push((kind, event));
        }
        outcomes = rows.iter().copied().map(|row| outcome(row, &results)).collect();
        // The files keep kqd's results even if this process is killed. The last call reports an error.
        let _ = super::write(args, &outcomes);

        if let Err(interrupted) = check_interrupt(&bench.stop) {
            failures.push(interrupted);
            break;
        }
        if let Err(failure) = ended {
            ui.error(&failure);
            failures.push(in_context(&failure, day::rows::WHOLE_DAY, kind));
        }
    }
    Ok((outcomes, failures))
}

fn in_context(failure: &Failure, row: &str, kind: Kind) -> Failure {
    Failure { message: format!("{row} on {kind}: {failure}"), ..failure.clone() }
}

fn outcome(row: &'static Row, results: &[(Kind, EventResult)]) -> Outcome {
    let mut kqd = Vec::new();
    let mut kafka = Vec::new();
    let mut notes = Vec::new();
    for (kind, event) in results.iter().filter(|(_, event)| event.row.name == row.name) {
        match kind {
            Kind::Kqd => kqd.push(event.sample.clone()),
            Kind::Kafka => kafka.push(event.sample.clone()),
        }
        notes.extend(event.notes.iter().map(|note| format!("{kind} {note}")));
        notes.extend(event.failures.iter().map(|failure| format!("failed on {kind}: {failure}")));
    }
    if !day::rows::runs_on(row, Kind::Kafka) {
        notes.push("only kqd has this feature".to_owned());
    }
    Outcome { row, findings: findings(&kqd, &kafka, row.targets), limit: None, notes }
}
