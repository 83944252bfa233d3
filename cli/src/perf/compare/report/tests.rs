//! Tests of the report formats, using fixed numbers.

use super::*;
use crate::compare::rows::ROWS;
use crate::compare::target::{Sample, findings};
use expect_test::expect;

pub(crate) fn outcome(name: &str, kqd: &[Sample], kafka: &[Sample]) -> Outcome {
    let row = ROWS.iter().find(|row| row.name == name).unwrap();
    Outcome { row, findings: findings(kqd, kafka, row.targets), limit: None, notes: Vec::new() }
}

/// Three rows with fixed numbers.
pub(crate) fn outcomes() -> Vec<Outcome> {
    use Measure::*;
    let tiny = |rate, p50, cpu| Sample::from([(RequestsPerSec, rate), (P50, p50), (CpuPerRequest, cpu)]);
    let mut first = outcome(
        "tiny",
        &[tiny(100.0, 1.0, 4.0), tiny(300_000.0, 0.4, 3.0), tiny(200_000.0, 0.5, 3.5)],
        &[tiny(50_000.0, 2.0, 20.0), tiny(60_000.0, 1.0, 21.0)],
    );
    first.notes.push("failed on kafka: it fell over".into());
    let mut second = outcome("16k-1", &[Sample::from([(MbPerSec, 100.0)])], &[Sample::from([(MbPerSec, 200.0)])]);
    second.limit = Some(Limit { about: "socket to page cache".into(), measure: MbPerSec, value: 400.0 });
    let third = outcome("topic-list", &[Sample::from([(WholeProcess, 12.0)])], &[]);
    vec![first, second, third]
}

#[test]
fn markdown_is_a_table() {
    expect![[r#"
        | measure | kqd | Kafka | ratio | target | |
        |---|---|---|---|---|---|
        | 1 record of 100 B a request, 64 connections × 2 in flight, page cache: requests | 200,000/s | 55,000/s | 3.64 × | - | - |
        | … CPU per request | 3.50 µs | 20.5 µs | 0.17 × | - | - |
        | 16 KB batches, 1 connection × 5 in flight, page cache: throughput | 100 MB/s | 200 MB/s | 0.50 × | ≥ 3 × | missed |
        | `kq topic list`, whole process: whole process | 12.0 ms | - | - | ≤ 15.0 ms | reached |
    "#]].assert_eq(&markdown(&outcomes()));
}

#[test]
fn a_missed_goal_shows_the_hardware_limit() {
    expect![[r#"
        tiny: failed on kafka: it fell over
        16k-1: socket to page cache: 400 MB/s; kqd is at 25 % of that"#]]
    .assert_eq(&remarks(&outcomes()).join("\n"));
}

#[test]
fn a_cold_jvm_and_a_cached_cold_read_are_noted() {
    let notes = |compiling, read| {
        let kafka = Sample::from([(Measure::Compiling, compiling), (Measure::DiskRead, read)]);
        caveats(&findings(&[], &[kafka], &[]))
    };
    assert!(notes(4.9, 300.0).is_empty());
    expect![[r#"
        Kafka was not fully warm: JIT compilation took 12 % of its CPU time
        a run read nothing from a disk; set --data-dir to a directory that is not in memory"#]]
    .assert_eq(&notes(12.0, 0.0).join("\n"));
}

#[test]
fn the_schema_names_every_field() {
    let document = document(&outcomes(), 3.0, 5, &["cubic".into()]);
    fn walk(value: &Value) {
        match value {
            Value::Object(fields) => fields.iter().for_each(|(name, value)| {
                assert!(SCHEMA.contains(name.as_str()), "{name}");
                walk(value);
            }),
            Value::Array(items) => items.iter().for_each(walk),
            _ => {}
        }
    }
    walk(&document);
    expect![[r#"{"name":"16k-1","about":"16 KB batches, 1 connection × 5 in flight, page cache","measures":[{"measure":"mb_per_sec","kqd":100.0,"kafka":200.0,"ratio":0.5,"target":{"kind":"at_least","value":3.0},"verdict":"missed","kqd_runs":[100.0],"kafka_runs":[200.0]}],"limit":{"about":"socket to page cache","measure":"mb_per_sec","value":400.0},"notes":[]}"#]].assert_eq(&document["rows"][1].to_string());
}
