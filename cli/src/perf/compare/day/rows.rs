//! The events of the day and their targets.

use crate::compare::broker::Kind;
use crate::compare::measure::Measure::{self, *};
use crate::compare::plan::Workload;
use crate::compare::rows::{Row, row};
use crate::compare::target::Goal::{self, AtMostPlus, Within};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Event {
    Backfill,
    BulkLoad,
    Compaction,
    Scrub,
    Retention,
    Reassignment,
    RollingRestart,
    Kill,
    CatchUp,
    FileCopy,
    BusyRestart,
    LaggingConsumers,
}

/// The name that selects all day rows.
pub const WHOLE_DAY: &str = "day";

const WAIT_MARGIN_MS: f64 = 500.0;
const NEAR_KAFKA: Goal = AtMostPlus(1.0, WAIT_MARGIN_MS);
const ZERO: Goal = Within(0.0);

const TARGETS: &[(Measure, Goal)] = &[
    (AcksOneLongest, NEAR_KAFKA),
    (AcksAllLongest, NEAR_KAFKA),
    (EndToEndLongest, NEAR_KAFKA),
    (AcksOneLost, ZERO),
    (AcksAllLost, ZERO),
    (AutomaticActions, ZERO),
    (EventFailures, ZERO),
];
/// A crash may lose records that only the leader had.
const CRASH_TARGETS: &[(Measure, Goal)] = &[
    (AcksOneLongest, NEAR_KAFKA),
    (AcksAllLongest, NEAR_KAFKA),
    (EndToEndLongest, NEAR_KAFKA),
    (AcksAllLost, ZERO),
    (AutomaticActions, ZERO),
    (EventFailures, ZERO),
];
/// Kafka has no scrub, so its waits count as zero.
const SCRUB_TARGETS: &[(Measure, Goal)] = &[
    (AcksOneLongest, Within(WAIT_MARGIN_MS)),
    (AcksAllLongest, Within(WAIT_MARGIN_MS)),
    (EndToEndLongest, Within(WAIT_MARGIN_MS)),
    (AcksOneLost, ZERO),
    (AcksAllLost, ZERO),
    (AutomaticActions, ZERO),
    (EventFailures, ZERO),
];
const FILE_COPY_TARGETS: &[(Measure, Goal)] = &[
    (AcksOneLongest, Within(1_000.0)),
    (AcksAllLongest, Within(1_000.0)),
    (EndToEndLongest, Within(1_000.0)),
    (AcksOneLost, ZERO),
    (AcksAllLost, ZERO),
    (AutomaticActions, ZERO),
    (EventFailures, ZERO),
];
const CATCH_UP_TARGETS: &[(Measure, Goal)] = &[
    (CatchUpTime, Within(20.0)),
    (AcksOneLongest, NEAR_KAFKA),
    (AcksAllLongest, NEAR_KAFKA),
    (EndToEndLongest, NEAR_KAFKA),
    (AcksOneLost, ZERO),
    (AcksAllLost, ZERO),
    (AutomaticActions, ZERO),
    (EventFailures, ZERO),
];
const HEADLINE: &[Measure] =
    &[MbPerSec, PeakMemory, EventTime, AcksOneP99, AcksAllP99, EndToEndP99, AcksOneLost, VolumeRead];

/// All day rows, in the order in which they run.
pub(crate) const ROWS: &[Row] = &[
    day_row("day-backfill", "twelve consumers read old data from one broker", Event::Backfill),
    day_row("day-bulk", "a bulk load with acks=1", Event::BulkLoad),
    day_row("day-compaction", "a topic is compacted", Event::Compaction),
    Row { kafka_rounds_max: 0, targets: SCRUB_TARGETS, ..day_row("day-scrub", "a topic is scrubbed", Event::Scrub) },
    day_row("day-retention", "one topic expires and another is deleted", Event::Retention),
    day_row("day-reassignment", "a replica moves to each broker", Event::Reassignment),
    day_row("day-restart", "a rolling restart", Event::RollingRestart),
    Row { targets: CRASH_TARGETS, ..day_row("day-kill", "kill -9 of a broker, and its restart", Event::Kill) },
    day_row("day-catch-up", "a stopped broker returns and catches up", Event::CatchUp),
    Row {
        targets: FILE_COPY_TARGETS,
        ..day_row("day-file-copy", "another program fills each volume in turn", Event::FileCopy)
    },
    Row {
        targets: CATCH_UP_TARGETS,
        ..day_row("day-busy-restart", "a broker restarts while a job fills the volumes", Event::BusyRestart)
    },
    Row {
        targets: CATCH_UP_TARGETS,
        ..day_row("day-lagging", "24 consumers catch up beside a periodic import", Event::LaggingConsumers)
    },
];

/// The day rows among `names`.
pub fn select(names: &[String]) -> Vec<&'static Row> {
    ROWS.iter().filter(|row| names.iter().any(|name| name == WHOLE_DAY || name == row.name)).collect()
}

pub fn names() -> impl Iterator<Item = &'static str> {
    std::iter::once(WHOLE_DAY).chain(ROWS.iter().map(|row| row.name))
}

pub fn runs_on(row: &Row, kind: Kind) -> bool {
    kind == Kind::Kqd || row.kafka_rounds_max > 0
}

const fn day_row(name: &'static str, about: &'static str, event: Event) -> Row {
    Row { headline: HEADLINE, ..row(name, about, Workload::Day(event), TARGETS) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn day_rows_run_only_if_they_are_named() {
        assert!(select(&[]).is_empty());
        assert!(select(&["kill".into()]).is_empty());
        assert_eq!(select(&["day-kill".into()]).len(), 1);
        assert_eq!(select(&["day".into(), "day-kill".into()]).len(), ROWS.len());
    }
}
