//! Renders the comparison as an SVG chart, with one bar for each row on a logarithmic scale. The chart follows the
//! viewer's light or dark color scheme, and has its own background in case the page around it uses the other one.

use super::measure::{Measure, number};
use super::plan::Workload;
use super::report::Outcome;
use super::rows::Row;
use super::target::{Finding, median};
use std::fmt::Write;

const WIDTH: u32 = 880;
/// The horizontal range of the bars.
const LEFT: f64 = 570.0;
const RIGHT: f64 = 790.0;
const HEADING_HEIGHT: u32 = 58;
const BAR_HEIGHT: u32 = 36;
/// With more measured rows than this list has, the chart shows only these, so that it fits on a screen.
const MAIN_ROWS: [&str; 10] =
    ["steady-100", "tiny", "16k-16", "16k-16-zstd", "1m-4", "fetch-1m", "tls-16k", "memory", "txn", "share"];
const STYLE: &str = "\
text{font:12px system-ui,sans-serif;fill:#1f2328}.dim{fill:#59636e}.title{font-size:15px;font-weight:600}\
.page{fill:#fff}.bar{fill:#2f6fde}.worse{fill:#c2453b}.estimate{fill:#cfe0fc;stroke:#2f6fde;stroke-dasharray:3 2}\
.axis{stroke:#8c959f}@media(prefers-color-scheme:dark){text{fill:#e6edf3}.dim{fill:#9198a1}.page{fill:#0d1117}\
.bar{fill:#5b9bff}.worse{fill:#ff7b72}.estimate{fill:#1b2f52;stroke:#5b9bff}}";

/// The result of one row.
struct Bar<'a> {
    outcome: &'a Outcome,
    /// The CSS class.
    class: &'static str,
    /// The factor by which kqd is better.
    times: f64,
    /// The text beside the bar.
    label: String,
    /// The measurements behind the factor.
    values: String,
}

fn more_is_better(measure: Measure) -> bool {
    matches!(measure, Measure::RequestsPerSec | Measure::RecordsPerSec | Measure::CommitsPerSec | Measure::MbPerSec)
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

/// The events of a day are about the other clients' waits, whatever else they measure.
fn is_main_metric(row: &Row, measure: Measure) -> bool {
    match row.work {
        Workload::Day(_) => measure == Measure::AcksAllLongest,
        _ => row.features(measure),
    }
}

/// The first of the row's main metrics that has results from both brokers.
fn measured_bar(outcome: &Outcome) -> Option<Bar<'_>> {
    let is_drawn = |finding: &&Finding| {
        is_main_metric(outcome.row, finding.measure) && finding.ratio().is_some_and(|ratio| ratio > 0.0)
    };
    let finding = outcome.findings.iter().find(is_drawn)?;
    let measure = finding.measure;
    let ratio = finding.ratio()?;
    let times = if more_is_better(measure) { ratio } else { 1.0 / ratio };
    let kqd = measure.show(median(&finding.kqd)?);
    let kafka = measure.show(median(&finding.kafka)?);
    Some(Bar {
        outcome,
        class: if times >= 1.0 { "bar" } else { "worse" },
        times,
        label: format!("{} ×", number(times)),
        values: format!("{}: kqd {kqd}, Kafka {kafka}", measure.label_and_unit().0),
    })
}

fn serial_bar(outcome: &Outcome) -> Option<Bar<'_>> {
    let of = |measure: Measure| outcome.findings.iter().find(|finding| finding.measure == measure);
    let times = median(&of(Measure::SerialFigure)?.kqd).filter(|times| *times > 0.0)?;
    let event_loop = Measure::LoopCpuPerRequest.show(median(&of(Measure::LoopCpuPerRequest)?.kqd)?);
    let kafka = Measure::CpuPerRequest.show(median(&of(Measure::CpuPerRequest)?.kafka)?);
    Some(Bar {
        outcome,
        class: "estimate",
        times,
        label: format!("≈ {times:.0} cores"),
        values: format!("CPU per request: kqd's event loop {event_loop}, Kafka {kafka}"),
    })
}

/// Draws a heading and bars from `top` downwards, and returns the position below them.
fn draw_section(svg: &mut String, top: u32, title: &str, subtitle: &str, bars: &[Bar<'_>]) -> u32 {
    if bars.is_empty() {
        return top;
    }
    let low = bars.iter().map(|bar| bar.times.log2().floor()).fold(0.0, f64::min);
    let high = bars.iter().map(|bar| bar.times.log2().ceil()).fold(1.0, f64::max);
    let x = |times: f64| LEFT + (times.log2() - low) / (high - low) * (RIGHT - LEFT);
    let _ = writeln!(svg, "<text class=\"title\" x=\"12\" y=\"{}\">{title}</text>", top + 26);
    let _ = writeln!(svg, "<text class=\"dim\" x=\"12\" y=\"{}\">{subtitle}</text>", top + 44);
    let first = top + HEADING_HEIGHT;
    let mut y = first;
    for bar in bars {
        let from = x(bar.times.min(1.0));
        let to = x(bar.times.max(1.0));
        let class = bar.class;
        let width = (to - from).max(1.0);
        let _ = writeln!(svg, "<text x=\"12\" y=\"{}\">{}</text>", y + 13, escape(bar.outcome.row.about));
        let _ = writeln!(svg, "<text class=\"dim\" x=\"12\" y=\"{}\">{}</text>", y + 27, escape(&bar.values));
        let _ = writeln!(
            svg,
            "<rect class=\"{class}\" x=\"{from:.1}\" y=\"{}\" width=\"{width:.1}\" height=\"18\"/>",
            y + 7
        );
        let _ = writeln!(svg, "<text x=\"{:.1}\" y=\"{}\">{}</text>", to + 6.0, y + 20, bar.label);
        y += BAR_HEIGHT;
    }
    let _ = writeln!(svg, "<line class=\"axis\" x1=\"{0:.1}\" y1=\"{first}\" x2=\"{0:.1}\" y2=\"{y}\"/>", x(1.0));
    y
}

/// Draws the rows that have results from both brokers. The serial figures get their own section.
pub fn draw(outcomes: &[Outcome]) -> String {
    let others = outcomes.iter().filter(|outcome| !outcome.row.has_target(Measure::SerialFigure));
    let mut measured: Vec<Bar<'_>> = others.filter_map(measured_bar).collect();
    let is_main = |bar: &Bar<'_>| MAIN_ROWS.contains(&bar.outcome.row.name);
    if measured.len() > MAIN_ROWS.len() && measured.iter().any(is_main) {
        measured.retain(is_main);
    }
    let estimated: Vec<Bar<'_>> = outcomes.iter().filter_map(serial_bar).collect();
    let mut body = String::new();
    let bottom = draw_section(
        &mut body,
        0,
        "Measured: how many times better kqd is than Apache Kafka",
        "Same machine, load and disk; logarithmic scale from 1",
        &measured,
    );
    let bottom = draw_section(
        &mut body,
        bottom,
        "Estimate: the cores that Kafka needs to catch up with kqd",
        "Kafka's CPU time divided by that of kqd's event loop, which runs on one core; logarithmic scale from 1",
        &estimated,
    );
    let height = bottom + 12;
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{WIDTH}\" viewBox=\"0 0 {WIDTH} {height}\" role=\"img\">\n\
         <title>kqd compared with Apache Kafka</title>\n<style>{STYLE}</style>\n\
         <rect class=\"page\" width=\"{WIDTH}\" height=\"{height}\" rx=\"6\"/>\n{body}</svg>\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::day;
    use crate::compare::report::tests::{outcome, outcomes};
    use crate::compare::rows::ROWS;
    use crate::compare::target::{Sample, findings};
    use expect_test::expect;

    #[test]
    fn measured_and_estimated_bars() {
        use Measure::*;
        let mut all = outcomes();
        let kqd = Sample::from([(CpuPerRequest, 10.0), (LoopCpuPerRequest, 2.0), (SerialFigure, 32.0)]);
        all.push(outcome("serial-16k", &[kqd], &[Sample::from([(CpuPerRequest, 64.0)])]));
        let svg = draw(&all);
        let drawn: Vec<&str> = svg.lines().filter(|line| !line.starts_with("<style")).collect();
        expect![[r#"
            <svg xmlns="http://www.w3.org/2000/svg" width="880" viewBox="0 0 880 236" role="img">
            <title>kqd compared with Apache Kafka</title>
            <rect class="page" width="880" height="236" rx="6"/>
            <text class="title" x="12" y="26">Measured: how many times better kqd is than Apache Kafka</text>
            <text class="dim" x="12" y="44">Same machine, load and disk; logarithmic scale from 1</text>
            <text x="12" y="71">1 record of 100 B a request, 64 connections × 2 in flight, page cache</text>
            <text class="dim" x="12" y="85">requests: kqd 200,000/s, Kafka 55,000/s</text>
            <rect class="bar" x="643.3" y="65" width="136.6" height="18"/>
            <text x="785.9" y="78">3.64 ×</text>
            <text x="12" y="107">16 KB batches, 1 connection × 5 in flight, page cache</text>
            <text class="dim" x="12" y="121">throughput: kqd 100 MB/s, Kafka 200 MB/s</text>
            <rect class="worse" x="570.0" y="101" width="73.3" height="18"/>
            <text x="649.3" y="114">0.50 ×</text>
            <line class="axis" x1="643.3" y1="58" x2="643.3" y2="130"/>
            <text class="title" x="12" y="156">Estimate: the cores that Kafka needs to catch up with kqd</text>
            <text class="dim" x="12" y="174">Kafka's CPU time divided by that of kqd's event loop, which runs on one core; logarithmic scale from 1</text>
            <text x="12" y="201">16 KB batches, 16 connections × 5 in flight, 8 partitions</text>
            <text class="dim" x="12" y="215">CPU per request: kqd's event loop 2.00 µs, Kafka 64.0 µs</text>
            <rect class="estimate" x="570.0" y="195" width="220.0" height="18"/>
            <text x="796.0" y="208">≈ 32 cores</text>
            <line class="axis" x1="570.0" y1="188" x2="570.0" y2="224"/>
            </svg>"#]].assert_eq(&drawn.join("\n"));
    }

    #[test]
    fn a_chart_of_all_rows_shows_the_main_ones() {
        let mut all = Vec::new();
        for row in ROWS {
            let measures = row.targets.iter().map(|target| target.0).chain(row.headline.iter().copied());
            let samples: [Sample; 1] = [measures.map(|measure| (measure, 1.0)).collect()];
            all.push(outcome(row.name, &samples, &samples));
        }
        assert_eq!(draw(&all).matches("class=\"bar\"").count(), MAIN_ROWS.len());
    }

    #[test]
    fn a_day_row_shows_the_longest_wait() {
        let sample = |wait| Sample::from([(Measure::PeakMemory, 100.0), (Measure::AcksAllLongest, wait)]);
        let row = &day::rows::ROWS[0];
        let findings = findings(&[sample(200.0)], &[sample(800.0)], row.targets);
        let svg = draw(&[Outcome { row, findings, limit: None, notes: Vec::new() }]);
        assert!(svg.contains("acks=all longest wait: kqd 200 ms, Kafka 800 ms"), "{svg}");
    }

    #[test]
    fn a_chart_without_measurements_is_rendered() {
        assert!(draw(&[]).starts_with("<svg ") && draw(&[]).ends_with("</svg>\n"));
    }
}
