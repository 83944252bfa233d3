//! The `day` rows: everyday events on a full, busy cluster, and their effect on light clients.

mod actions;
mod cleanup;
mod client;
mod cluster;
mod events;
mod fill;
mod heavy_load;
mod hosts;
mod ledger;
mod light_clients;
mod mixed_load;
pub mod rows;
mod watcher;

pub use hosts::require_support;

use super::bench::Bench;
use super::broker::Kind;
use super::child::{check_interrupt, pause};
use super::load::MB;
use super::measure::Measure;
use super::plan::Workload;
use super::rows::Row;
use super::target::Sample;
use cluster::DayCluster;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use light_clients::LightClients;
use rows::Event;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};
use watcher::Watcher;

/// An event is observed for at least this fraction of `--seconds`, so that its percentiles have enough records.
const OBSERVED_FRACTION_MIN: f64 = 0.25;
/// Limit on the log messages that are quoted for one event.
const QUOTED_MESSAGES_MAX: usize = 10;

/// The size of the data as a fraction of its full size.
#[derive(Clone, Copy)]
pub struct Scale(pub f64);

impl Scale {
    fn of(self, full: u32) -> u32 {
        (f64::from(full) * self.0).ceil() as u32
    }
}

/// The parameters that both products share.
pub struct Day<'a> {
    pub rows: &'a [&'static Row],
    pub scale: Scale,
    /// The directory that keeps the brokers' logs.
    pub logs: &'a Path,
}

/// The result of one event on one product. A failed event has figures too.
pub struct EventResult {
    pub row: &'static Row,
    pub sample: Sample,
    pub notes: Vec<String>,
    pub failures: Vec<Failure>,
    /// Each period starts at the end of the previous one, so that every loss and every action belongs to an event.
    period: Range<Instant>,
}

/// Runs the day on one product, and adds each event to `results` when it ends.
///
/// # Errors
/// Fails if the cluster cannot be set up, the final count of lost records fails, or the user interrupts.
pub fn run(
    reporter: &dyn Reporter,
    bench: &Bench<'_>,
    day: &Day<'_>,
    kind: Kind,
    results: &mut Vec<EventResult>,
) -> Result<(), Failure> {
    let rows: Vec<&'static Row> = day.rows.iter().copied().filter(|row| rows::runs_on(row, kind)).collect();
    if rows.is_empty() {
        return Ok(());
    }

    let began = Instant::now();
    let mut cluster = DayCluster::start(bench, kind, day.logs)?;
    fill::fill(reporter, &mut cluster, day.scale)?;
    cluster.hosts.limit()?;

    let mut clients = LightClients::start(&cluster.load_settings);
    let watcher = Watcher::start(&cluster.load_settings);
    pause(Duration::from_secs_f64(bench.warm_seconds(kind).min(bench.steady_seconds)), &bench.stop)?;
    clients.await_delivery(Instant::now(), &bench.stop)?;
    reporter.note(&format!("day {kind}: ready after {:.0?}", began.elapsed()));
    for message in cluster.take_logged_actions() {
        reporter.warn(&format!("day {kind}, before the first event: {message}"));
    }

    let mut since = Instant::now();
    for row in rows {
        let result = measure(&mut cluster, &clients, &watcher, row, day.scale, since);
        check_interrupt(&bench.stop)?;
        report_progress(reporter, kind, &result);
        since = result.period.end;
        results.push(result);
    }

    // A later event may have removed records that a consumer had already received.
    clients.read_again(&cluster.load_settings, since, &bench.stop)?;
    for result in results {
        result.sample.extend(clients.losses(&result.period));
    }
    Ok(())
}

/// Runs one event, and returns the cluster to its normal state.
fn measure(
    cluster: &mut DayCluster<'_>,
    clients: &LightClients,
    watcher: &Watcher,
    row: &'static Row,
    scale: Scale,
    since: Instant,
) -> EventResult {
    let bench = cluster.bench;
    let read_before = cluster.hosts.read_bytes();
    cluster.reset_peak_memory();

    let mut sample = Sample::new();
    let mut failures = Vec::new();
    let began = Instant::now();
    match events::run(cluster, event_of(row), scale) {
        Ok(figures) => sample.extend(figures),
        Err(failure) => failures.push(failure),
    }
    sample.insert(Measure::EventTime, began.elapsed().as_secs_f64());

    failures.extend(cluster.restore().err());
    let observed_min = Duration::from_secs_f64(bench.steady_seconds * OBSERVED_FRACTION_MIN);
    failures.extend(pause(observed_min.saturating_sub(began.elapsed()), &bench.stop).err());
    let observed = since..Instant::now();

    // This keeps the event's dirty pages out of the next event. The waits that it causes are not the broker's fault.
    failures.extend(cluster.hosts.sync(&bench.stop).err());
    let period = since..Instant::now();
    failures.extend(clients.await_delivery(period.end, &bench.stop).err());

    let mut notes = cluster.take_logged_actions();
    sample.extend(actions::count(&notes, &watcher.take_changes(), &cluster.operations));
    notes.truncate(QUOTED_MESSAGES_MAX);
    sample.extend(clients.waits(&observed));
    sample.extend(clients.losses(&period));
    sample.insert(Measure::PeakMemory, cluster.peak_memory_mib());
    sample.insert(Measure::EventFailures, failures.len() as f64);
    if let Some((after, before)) = cluster.hosts.read_bytes().zip(read_before) {
        sample.insert(Measure::VolumeRead, (after - before) / MB);
    }
    EventResult { row, sample, notes, failures, period }
}

fn event_of(row: &Row) -> Event {
    let Workload::Day(event) = row.work else { unreachable!("{} is not a day row", row.name) };
    event
}

fn report_progress(reporter: &dyn Reporter, kind: Kind, result: &EventResult) {
    let name = result.row.name;
    reporter.note(&format!("{name} {kind}: {}", super::report::sample_text(&result.sample)));
    for note in &result.notes {
        reporter.note(&format!("{name} {kind}: {note}"));
    }
    for failure in &result.failures {
        reporter.error(failure);
    }
}
