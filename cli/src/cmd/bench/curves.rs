//! `kq bench curves`: checks that kqd's CPU cost per request does not grow with partitions, idle connections, producer
//! IDs or log size. A curve is flat if no point costs more than 15 percent above the first.

use crate::args::OutputArgs;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_perf::compare::bench::{Bench, RunArgs};
use kq_perf::compare::target::median;
use kq_perf::curves::{Curve, point};
use serde_json::json;

/// Maximum cost of a point, relative to the first point, on a flat curve.
const FLAT: f64 = 1.15;

/// Measure kqd's CPU cost per request as partitions, connections, producers and log size grow
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  kq bench curves --curve partitions --rounds 3")]
pub(crate) struct Args {
    /// Measure only this curve; may be repeated [default: all]
    #[arg(long = "curve", value_name = "NAME")]
    curves: Vec<Curve>,
    /// Skip points above this value, for a quicker run
    #[arg(long, value_name = "N")]
    most: Option<u32>,
    /// Size of each record value in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 100)]
    record_size: u32,
    /// Records per request
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    records_per_batch: u32,
    /// Number of runs per point
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    #[command(flatten)]
    site: RunArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// The results for one point of a curve.
#[derive(Clone, Debug, Default)]
struct Point {
    curve: &'static str,
    label: String,
    requests_per_sec: Vec<f64>,
    cpu_us: Vec<f64>,
    /// Cost relative to the first point.
    growth: Option<f64>,
}

fn rounded(value: Option<f64>) -> serde_json::Value {
    json!(value.map(|value| (value * 100.0).round() / 100.0))
}

const COLUMNS: &[Column<Point>] = &[
    Column::new("curve", "string: the scaled dimension", |point| json!(point.curve)),
    Column::new("point", "string: its value at this point", |point| json!(point.label)),
    Column::new("requests_per_sec", "number: median", |point| rounded(median(&point.requests_per_sec))),
    Column::new("cpu_us_per_request", "number: median broker CPU time in microseconds", |point| {
        rounded(median(&point.cpu_us))
    }),
    Column::new("growth", "number: cost relative to the first point", |point| rounded(point.growth)),
    Column::new("flat", "boolean: costs at most 15 percent more than the first point", |point| {
        json!(point.growth.map(|growth| growth <= FLAT))
    }),
    Column::wide("runs", "array of numbers: CPU microseconds per request in each run", |point| json!(point.cpu_us)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, args: &Args) -> Result<(), Failure> {
    let bench = Bench::new(&args.site, None)?;
    // The broker inherits the limit, and gets up to ten thousand connections.
    kq_fleet::host::open_files::raise_limit();
    let mut points: Vec<Point> = Vec::new();
    let mut failed = None;
    for curve in Curve::ALL.into_iter().filter(|curve| args.curves.is_empty() || args.curves.contains(curve)) {
        match measure_curve(ui, &bench, args, curve) {
            Ok(found) => points.extend(found),
            Err(failure) => {
                let message = format!("{}: {failure}", curve.name());
                failed = Some(Failure { message, ..failure });
                break;
            }
        }
    }
    ui.rows(COLUMNS, &points)?;
    failed.map_or(Ok(()), Err)
}

/// Measures one curve. Each round visits every point, so that drift in machine performance affects all points equally.
fn measure_curve(ui: &Ui, bench: &Bench<'_>, args: &Args, curve: Curve) -> Result<Vec<Point>, Failure> {
    let (grown, word) = curve.points();
    let grown: Vec<u32> = grown.iter().copied().filter(|&n| args.most.is_none_or(|most| n <= most)).collect();
    let point = |n: &u32| Point { curve: curve.name(), label: format!("{n} {word}"), ..Point::default() };
    let mut points: Vec<Point> = grown.iter().map(point).collect();
    let load = point::load(args.record_size, args.records_per_batch);
    for round in 0..args.rounds {
        for (point, &n) in points.iter_mut().zip(&grown) {
            let (requests_per_sec, cpu_us) = point::measure(bench, curve, n, &load)?;
            ui.note(format!("{} {}: {requests_per_sec:.0}/s, {cpu_us:.2} µs", round + 1, point.label));
            point.requests_per_sec.push(requests_per_sec);
            point.cpu_us.push(cpu_us);
        }
    }
    compare_with_first(&mut points);
    Ok(points)
}

fn compare_with_first(points: &mut [Point]) {
    let first = points.first().and_then(|point| median(&point.cpu_us)).filter(|first| *first > 0.0);
    for point in points {
        point.growth = first.zip(median(&point.cpu_us)).map(|(first, cost)| cost / first);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{section, text_table};
    use expect_test::expect;

    #[test]
    fn growth_counts_from_the_first_point() {
        let point = |grown: &str, cpu_us: &[f64]| Point {
            curve: "log",
            label: grown.into(),
            cpu_us: cpu_us.to_vec(),
            requests_per_sec: vec![200_000.0],
            ..Point::default()
        };
        let mut points = [point("0 GB", &[2.0, 9.0, 1.0]), point("1 GB", &[2.3]), point("50 GB", &[2.31])];
        compare_with_first(&mut points);
        expect![[r#"
            CURVE  POINT  REQUESTS-PER-SEC  CPU-US-PER-REQUEST  GROWTH  FLAT
            log    0 GB   200000.0          2.0                 1.0     true
            log    1 GB   200000.0          2.3                 1.15    true
            log    50 GB  200000.0          2.31                1.16    false
        "#]]
        .assert_eq(&text_table(&section("", COLUMNS, &points), false, false));
        assert!(points.iter().all(|point| point.growth.is_some()));
        compare_with_first(&mut []);
    }
}
