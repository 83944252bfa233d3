//! Folds a run's output for a terminal, so that hosts with equal results share a line.

use kq_base::collections::SharedSort;
use kq_fleet::plan::journal::{Outcome, StepResult};
use kq_fleet::topology::{group_hosts, host_ranges};
use std::ops::Range;

/// A step's title and hosts.
type Outline = (String, Vec<String>);

/// A title without its position in a rolling restart, such as `(3/40)`.
pub(crate) fn without_position(title: &str) -> &str {
    let is_position = |text: &str| text.contains('/') && text.chars().all(|c| c.is_ascii_digit() || c == '/');
    let parts = title.strip_suffix(')').and_then(|rest| rest.rsplit_once(" ("));
    parts.filter(|(_, position)| is_position(position)).map_or(title, |(name, _)| name)
}

/// Steps that are repeated for one host after another.
pub(crate) struct Series {
    pub steps: Range<usize>,
    /// The number of steps for each host.
    period: usize,
}

/// Splits a plan into series. A step that is not repeated is a series of its own.
pub(crate) fn series(steps: &[Outline]) -> Vec<Series> {
    let mut all = Vec::new();
    let mut start = 0;
    while start < steps.len() {
        let hosts = &steps[start].1;
        let period = steps[start..].iter().take_while(|(_, others)| hosts.len() == 1 && others == hosts).count();
        let first = &steps[start..start + period];
        let repeats = |turn: &&[Outline]| {
            let is_alike = |(a, b): (&Outline, &Outline)| without_position(&a.0) == without_position(&b.0);
            turn.iter().all(|step| step.1.len() == 1 && step.1 == turn[0].1) && turn.iter().zip(first).all(is_alike)
        };
        let turns = if period == 0 { 0 } else { steps[start..].chunks_exact(period).take_while(repeats).count() };
        let next = match turns {
            0 | 1 => Series { steps: start..start + 1, period: 1 },
            _ => Series { steps: start..start + turns * period, period },
        };
        start = next.steps.end;
        all.push(next);
    }
    all
}

impl Series {
    /// The step numbers, the titles and the hosts.
    pub(crate) fn describe(&self, plan: &[Outline]) -> [String; 3] {
        let steps = &plan[self.steps.clone()];
        let hosts: Vec<&str> = steps.iter().step_by(self.period).flat_map(|step| &step.1).map(String::as_str).collect();
        if let [(title, _)] = steps {
            return [self.steps.end.to_string(), title.clone(), host_ranges(&hosts)];
        }
        let titles: Vec<&str> = steps[..self.period].iter().map(|(title, _)| without_position(title)).collect();
        let numbers = format!("{}-{}", self.steps.start + 1, self.steps.end);
        [numbers, format!("{}, one host at a time", titles.join("; ")), host_ranges(&hosts)]
    }
}

/// Folds the outcomes of one step, in the order of `hosts`. The first outcome of a group stands for all, with the longest
/// time and without what names a single process.
pub(crate) fn fold_outcomes(mut outcomes: Vec<Outcome>, hosts: &[String]) -> Vec<Outcome> {
    outcomes.shared_sort_by_key(|outcome| hosts.iter().position(|host| *host == outcome.host));
    let key = |outcome: &Outcome| -> (StepResult, String) { (outcome.result, without_pid(&outcome.detail)) };
    let groups = group_hosts(outcomes.iter().map(|outcome| (outcome.host.as_str(), key(outcome))));
    let fold = |(hosts, (_, detail)): (Vec<&str>, (StepResult, String))| {
        let members = || outcomes.iter().filter(|outcome| hosts.contains(&outcome.host.as_str()));
        let first = members().next().expect("a group has a host").clone();
        let took_ms = members().map(|outcome| outcome.took_ms).max().unwrap_or(0);
        if hosts.len() == 1 { first } else { Outcome { host: host_ranges(&hosts), detail, took_ms, ..first } }
    };
    groups.into_iter().map(fold).collect()
}

fn without_pid(detail: &str) -> String {
    let Some((before, rest)) = detail.split_once("pid ") else { return detail.to_owned() };
    let after = rest.trim_start_matches(|c: char| c.is_ascii_digit());
    match (before.strip_suffix(" ("), after.strip_prefix(')')) {
        _ if after.len() == rest.len() => detail.to_owned(),
        (Some(before), Some(after)) => format!("{before}{after}"),
        _ if before.is_empty() && after.is_empty() => String::new(),
        _ => detail.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_for_one_host_after_another_share_a_line() {
        let step = |title: &str, ids: &[i32]| (title.to_owned(), ids.iter().map(|id| format!("kq{id}")).collect());
        let mut plan = vec![step("Prepare", &[1, 2, 3])];
        for (number, id) in [(1, 2), (2, 3), (3, 1)] {
            plan.extend([step("Update", &[id]), step(&format!("Restart ({number}/3)"), &[id])]);
        }
        plan.push(step("Elect", &[1]));

        let lines: Vec<String> = series(&plan).iter().map(|series| series.describe(&plan).join("|")).collect();
        assert_eq!(lines, ["1|Prepare|kq[1-3]", "2-7|Update; Restart, one host at a time|kq[2-3,1]", "8|Elect|kq1"]);
    }

    #[test]
    fn only_equal_outcomes_are_folded() {
        let hosts = ["kq1", "kq2", "kq3", "kq4"].map(str::to_owned);
        let outcome = |(index, result, detail): (usize, StepResult, &str)| Outcome {
            step: String::new(),
            host: hosts[index].clone(),
            result,
            detail: detail.to_owned(),
            took_ms: 0,
        };
        let outcomes = [
            (3, StepResult::Already, "running (pid 7)"),
            (0, StepResult::Already, "running (pid 12)"),
            (1, StepResult::Done, "pid 8"),
            (2, StepResult::Failed, "running"),
        ];
        let folded = fold_outcomes(outcomes.map(outcome).into(), &hosts);
        let lines: Vec<String> = folded.iter().map(|it| format!("{} {}", it.host, it.detail)).collect();
        assert_eq!(lines, ["kq[1,4] running", "kq2 pid 8", "kq3 running"]);
    }
}
