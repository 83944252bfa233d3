//! Lays out the history of a value as an SVG area chart.

use serde::Serialize;
use std::time::Instant;

/// The width and height of the template's `viewBox`. The browser stretches it.
const SIZE: f64 = 1000.0;
/// The line is broken where samples are further apart, as during an outage.
const GAP_SECONDS_MAX: f64 = 30.0;

#[derive(Serialize)]
pub(crate) struct Chart {
    current: Option<f64>,
    /// The value at the top edge.
    top: f64,
    /// The time from the left edge to the latest sample.
    minutes: f64,
    /// SVG path data.
    line: String,
    area: String,
}

impl Chart {
    /// `history` is oldest first. `ceiling` rounds the highest value up to the top of the axis.
    pub(crate) fn new<T>(history: &[(Instant, T)], value: fn(&T) -> Option<f64>, ceiling: fn(f64) -> f64) -> Chart {
        let end = history.last().map_or_else(Instant::now, |(at, _)| *at);
        // Each point is an age in seconds and a value.
        let points: Vec<(f64, f64)> = history
            .iter()
            .filter_map(|(at, sample)| Some((end.duration_since(*at).as_secs_f64(), value(sample)?)))
            .collect();
        let minutes = points.first().map_or(1.0, |(age, _)| (age / 60.0).ceil().max(1.0));
        let top = ceiling(points.iter().map(|point| point.1).fold(0.0, f64::max));
        let x = |point: &(f64, f64)| SIZE * (1.0 - point.0 / (minutes * 60.0));
        let y = |point: &(f64, f64)| SIZE * (1.0 - point.1 / top);
        let mut line = String::new();
        let mut area = String::new();
        for run in points.chunk_by(|older, newer| older.0 - newer.0 <= GAP_SECONDS_MAX) {
            let corners: Vec<String> = run.iter().map(|point| format!("{:.0} {:.0}", x(point), y(point))).collect();
            let corners = corners.join("L");
            line.push_str(&format!("M{corners}"));
            area.push_str(&format!("M{:.0} {SIZE}L{corners}V{SIZE}Z", x(&run[0])));
        }
        Chart { current: history.last().and_then(|(_, sample)| value(sample)), top, minutes, line, area }
    }
}

/// Rounds up to 1, 2 or 5 times a power of ten, and to at least 10.
pub(crate) fn decimal_ceiling(value: f64) -> f64 {
    let mut power = 10.0;
    while power * 10.0 < value {
        power *= 10.0;
    }
    [power, power * 2.0, power * 5.0].into_iter().find(|top| *top >= value).unwrap_or(power * 10.0)
}

/// Rounds up to a power of two, and to at least 1 KiB.
pub(crate) fn binary_ceiling(value: f64) -> f64 {
    value.max(1024.0).log2().ceil().exp2()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_client::procedures::throughput::Rate;
    use std::time::Duration;

    #[test]
    fn the_line_ends_at_the_right_edge_and_breaks_at_an_outage() {
        let start = Instant::now();
        let history = [(0, 0.0), (12, 50.0), (108, 200.0), (120, 100.0)].map(|(seconds, records)| {
            (start + Duration::from_secs(seconds), Rate { records: Some(records), bytes: None })
        });
        let chart = Chart::new(&history, |rate| rate.records, decimal_ceiling);
        assert_eq!((chart.current, chart.top, chart.minutes), (Some(100.0), 200.0, 2.0));
        assert_eq!(chart.line, "M0 1000L100 750M900 0L1000 500");
        assert_eq!(chart.area, "M0 1000L0 1000L100 750V1000ZM900 1000L900 0L1000 500V1000Z");
        assert_eq!(Chart::new(&history, |rate| rate.bytes, binary_ceiling).line, "");
    }
}
