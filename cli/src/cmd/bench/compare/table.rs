//! The table of results.

use crate::output::Column;
use crate::perf::compare::report::{ReportLine, goal, shown, times};
use crate::perf::compare::target::median;
use serde_json::json;

/// The table's columns. This is a function because it is generic over the lifetime of the lines.
pub fn columns<'a>() -> Vec<Column<ReportLine<'a>>> {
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
    use crate::perf::compare::report::lines;
    use crate::perf::compare::report::tests::outcomes;
    use expect_test::expect;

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
