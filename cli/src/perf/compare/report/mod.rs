//! The results as the lines of a table, as JSON, or as Markdown for a README.

use super::measure::Measure;
use super::rows::Row;
use super::target::{Finding, Goal, Sample, Verdict, median};
use super::warm_up::COMPILING_MAX;
use serde_json::{Value, json};
use std::fmt::Write;

/// A measured hardware baseline for a row.
#[derive(Clone, Debug, PartialEq)]
pub struct Limit {
    /// Description of how it was measured.
    pub about: String,
    pub measure: Measure,
    pub value: f64,
}

/// The results of one row.
pub struct Outcome {
    pub row: &'static Row,
    pub findings: Vec<Finding>,
    /// The hardware baseline, if the row has one.
    pub limit: Option<Limit>,
    /// Notes about skipped or failed runs.
    pub notes: Vec<String>,
}

/// One line of the table.
pub struct ReportLine<'a> {
    pub outcome: &'a Outcome,
    pub finding: &'a Finding,
}

/// The lines of the table. Unless `all` is set, a row that has targets shows only its main metrics.
pub fn lines(outcomes: &[Outcome], all: bool) -> Vec<ReportLine<'_>> {
    let shown = |outcome: &Outcome, finding: &Finding| {
        all || outcome.row.features(finding.measure) || outcome.row.targets.is_empty()
    };
    let line = |outcome, finding| ReportLine { outcome, finding };
    outcomes
        .iter()
        .flat_map(|outcome| outcome.findings.iter().map(move |finding| (outcome, finding)))
        .filter(|(outcome, finding)| shown(outcome, finding))
        .map(|(outcome, finding)| line(outcome, finding))
        .collect()
}

pub fn shown(measure: Measure, value: Option<f64>) -> String {
    value.map_or_else(|| "-".into(), |value| measure.show(value))
}

/// All metrics of one run, on one line.
pub fn sample_text(sample: &Sample) -> String {
    let values: Vec<String> = sample
        .iter()
        .map(|(measure, value)| format!("{} {}", measure.label_and_unit().0, measure.show(*value)))
        .collect();
    values.join(", ")
}

pub fn times(ratio: Option<f64>) -> String {
    ratio.map_or_else(|| "-".into(), |ratio| format!("{} ×", super::measure::number(ratio)))
}

pub fn goal(finding: &Finding) -> String {
    finding.goal.map_or_else(|| "-".into(), |goal| goal.show(finding.measure))
}

/// The description of the JSON output for `-o schema`.
pub const SCHEMA: &str = "\
rows                    array, one object per row
  name, about           string
  measures              array, one object per metric
    measure             string: the metric name, ending in its unit
    kqd, kafka          number or null: medians
    ratio               number or null: kqd's median divided by Kafka's
    target              object or null: value, kind (at_least, at_most: times Kafka's; within, minimum: absolute)
      plus              number, only with the kind at_most_plus: the limit is value times Kafka's, plus this
    verdict             string: reached, missed, or - if there is no target to check
    kqd_runs, kafka_runs  array of numbers: one per run
  limit                 object or null: the hardware baseline for the same bytes: about, measure, value
  notes                 array of strings
seconds, rounds         number: duration of each run, runs per row
notes                   array of strings
";

fn goal_json(goal: Goal) -> Value {
    let (kind, value) = match goal {
        Goal::AtLeast(value) => ("at_least", value),
        Goal::AtMost(value) => ("at_most", value),
        Goal::AtMostPlus(value, plus) => return json!({ "kind": "at_most_plus", "value": value, "plus": plus }),
        Goal::Within(value) => ("within", value),
        Goal::Minimum(value) => ("minimum", value),
    };
    json!({ "kind": kind, "value": value })
}

fn finding_json(finding: &Finding) -> Value {
    json!({
        "measure": finding.measure.name(),
        "kqd": median(&finding.kqd),
        "kafka": median(&finding.kafka),
        "ratio": finding.ratio(),
        "target": finding.goal.map(goal_json),
        "verdict": finding.verdict().to_string(),
        "kqd_runs": finding.kqd,
        "kafka_runs": finding.kafka,
    })
}

/// The complete results as JSON.
pub fn document(outcomes: &[Outcome], seconds: f64, rounds: u32, notes: &[String]) -> Value {
    let limit = |limit: &Limit| json!({"about": limit.about, "measure": limit.measure.name(), "value": limit.value});
    let row = |outcome: &Outcome| {
        json!({
            "name": outcome.row.name,
            "about": outcome.row.about,
            "measures": outcome.findings.iter().map(finding_json).collect::<Vec<Value>>(),
            "limit": outcome.limit.as_ref().map(limit),
            "notes": outcome.notes,
        })
    };
    let rows: Vec<Value> = outcomes.iter().map(row).collect();
    json!({ "rows": rows, "seconds": seconds, "rounds": rounds, "notes": notes })
}

/// A Markdown table of each row's main metrics.
pub fn markdown(outcomes: &[Outcome]) -> String {
    let mut text = "| measure | kqd | Kafka | ratio | target | |\n|---|---|---|---|---|---|\n".to_string();
    let mut last = "";
    for ReportLine { outcome, finding } in lines(outcomes, false) {
        let about = if last == outcome.row.name { "" } else { outcome.row.about };
        last = outcome.row.name;
        let what = finding.measure.label_and_unit().0;
        let what = if about.is_empty() { format!("… {what}") } else { format!("{about}: {what}") };
        let _ = writeln!(
            text,
            "| {what} | {} | {} | {} | {} | {} |",
            shown(finding.measure, median(&finding.kqd)),
            shown(finding.measure, median(&finding.kafka)),
            times(finding.ratio()),
            goal(finding),
            finding.verdict(),
        );
    }
    text
}

/// Notes on results that were measured under other conditions than intended.
pub fn caveats(findings: &[Finding]) -> Vec<String> {
    let mut notes = Vec::new();
    for finding in findings {
        if finding.measure == Measure::Compiling
            && let Some(percent) = median(&finding.kafka).filter(|percent| *percent >= COMPILING_MAX)
        {
            notes.push(format!("Kafka was not fully warm: JIT compilation took {percent:.0} % of its CPU time"));
        }
        if finding.measure == Measure::DiskRead && finding.kqd.iter().chain(&finding.kafka).any(|rate| *rate <= 0.0) {
            notes.push("a run read nothing from a disk; set --data-dir to a directory that is not in memory".into());
        }
    }
    notes
}

/// The notes printed below the table: the hardware baseline of each row that missed a target, and each row's own notes.
pub fn remarks(outcomes: &[Outcome]) -> Vec<String> {
    let mut remarks = Vec::new();
    for outcome in outcomes {
        let missed = outcome.findings.iter().any(|finding| finding.verdict() == Verdict::Missed);
        if let Some(limit) = outcome.limit.as_ref().filter(|_| missed) {
            let kqd = outcome.findings.iter().find(|finding| finding.measure == limit.measure);
            let part = kqd.and_then(|finding| median(&finding.kqd)).map(|kqd| 100.0 * kqd / limit.value.max(1e-9));
            let part = part.map_or(String::new(), |part| format!("; kqd is at {part:.0} % of that"));
            let most = limit.measure.show(limit.value);
            remarks.push(format!("{}: {}: {most}{part}", outcome.row.name, limit.about));
        }
        remarks.extend(outcome.notes.iter().map(|note| format!("{}: {note}", outcome.row.name)));
    }
    remarks
}

#[cfg(test)]
pub(crate) mod tests;
