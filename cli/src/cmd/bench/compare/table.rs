//! The table of results.

use crate::output::Column;
use kq_perf::compare::report::{ReportLine, goal, shown, times};
use kq_perf::compare::target::median;
use serde_json::json;

/// The table's columns. This is a function because it is generic over the lifetime of the lines.
pub(crate) fn columns<'a>() -> Vec<Column<ReportLine<'a>>> {
    vec![
        Column::new("row", "string: the row name, as accepted by --row", |line| json!(line.outcome.row.name)),
        Column::new("measure", "string: the metric", |line| json!(line.finding.measure.label_and_unit().0)),
        Column::new("kqd", "string: kqd's median", |line| {
            json!(shown(line.finding.measure, median(&line.finding.kqd)))
        }),
        Column::new("kafka", "string: Apache Kafka's median", |line| {
            json!(shown(line.finding.measure, median(&line.finding.kafka)))
        }),
        Column::new("ratio", "string: kqd's median divided by Kafka's", |line| json!(times(line.finding.ratio()))),
        Column::new("target", "string: the performance target", |line| json!(goal(line.finding))),
        Column::new("verdict", "string: reached or missed", |line| json!(line.finding.verdict().to_string())),
        Column::wide("runs", "string: number of runs of kqd and of Kafka", |line| {
            json!(format!("{}+{}", line.finding.kqd.len(), line.finding.kafka.len()))
        }),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::section;
    use expect_test::expect;
    use kq_perf::compare::measure::Measure;
    use kq_perf::compare::report::{Outcome, lines};
    use kq_perf::compare::rows::ROWS;
    use kq_perf::compare::target::{Sample, findings};

    fn outcome(name: &str, kqd: &[Sample], kafka: &[Sample]) -> Outcome {
        let row = ROWS.iter().find(|row| row.name == name).unwrap();
        Outcome { row, findings: findings(kqd, kafka, row.targets), limit: None, notes: Vec::new() }
    }

    fn outcomes() -> Vec<Outcome> {
        use Measure::*;
        let tiny = |rate, p50, cpu| Sample::from([(RequestsPerSec, rate), (P50, p50), (CpuPerRequest, cpu)]);
        let tiny_kqd = [tiny(100.0, 1.0, 4.0), tiny(300_000.0, 0.4, 3.0), tiny(200_000.0, 0.5, 3.5)];
        vec![
            outcome("tiny", &tiny_kqd, &[tiny(50_000.0, 2.0, 20.0), tiny(60_000.0, 1.0, 21.0)]),
            outcome("16k-1", &[Sample::from([(MbPerSec, 100.0)])], &[Sample::from([(MbPerSec, 200.0)])]),
            outcome("topic-list", &[Sample::from([(WholeProcess, 12.0)])], &[]),
        ]
    }

    #[test]
    fn the_table_shows_goals_and_with_wide_everything() {
        let section = |all| section("", &columns(), &lines(&outcomes(), all));
        let table = |all| crate::output::text_table(&section(all), all, false);
        expect![[r#"
            ROW         MEASURE          KQD        KAFKA     RATIO   TARGET     VERDICT
            tiny        requests         200,000/s  55,000/s  3.64 ×  -          -
            tiny        CPU per request  3.50 µs    20.5 µs   0.17 ×  -          -
            16k-1       throughput       100 MB/s   200 MB/s  0.50 ×  ≥ 3 ×      missed
            topic-list  whole process    12.0 ms    -         -       ≤ 15.0 ms  reached
        "#]]
        .assert_eq(&table(false));
        expect![[r#"
            ROW         MEASURE          KQD        KAFKA     RATIO   TARGET     VERDICT  RUNS
            tiny        requests         200,000/s  55,000/s  3.64 ×  -          -        3+2
            tiny        p50              0.50 ms    1.50 ms   0.33 ×  -          -        3+2
            tiny        CPU per request  3.50 µs    20.5 µs   0.17 ×  -          -        3+2
            16k-1       throughput       100 MB/s   200 MB/s  0.50 ×  ≥ 3 ×      missed   1+1
            topic-list  whole process    12.0 ms    -         -       ≤ 15.0 ms  reached  1+0
        "#]]
        .assert_eq(&table(true));
    }
}
