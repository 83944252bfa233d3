//! Per-host results and the final summary.

use crate::output::{Column, Ui};
use kq_cli_base::failure::{Failure, Kind};
use kq_fleet::xcall::state::{Call, End};
use serde_json::json;
use std::time::Duration;

pub(crate) const COLUMNS: &[Column<Call>] = &[
    Column::new("host", "string: ssh host name", |c| json!(c.host)),
    Column::new("result", "string: ok, exit N, timed out, unreachable, interrupted", |c| json!(c.status())),
    Column::new("exit_code", "integer or null: exit code of the command", |c| match c.end {
        Some(End::Code(code)) => json!(code),
        _ => json!(null),
    }),
    Column::new("seconds", "number: run time of the command", |c| json!((c.took.as_secs_f64() * 1e3).round() / 1e3)),
    Column::new("stdout", "string", |c| json!(String::from_utf8_lossy(&c.output.out))),
    Column::new("stderr", "string", |c| json!(String::from_utf8_lossy(&c.output.err))),
];

/// Prints the summary and a retry command for the failed hosts. The most severe failure determines the exit code.
pub(crate) fn tally(ui: &Ui, calls: &[Call], took: Duration, again: &dyn Fn(&str) -> String) -> Result<(), Failure> {
    let hosts = |chosen: &dyn Fn(&Call) -> bool| calls.iter().filter(|call| chosen(call)).collect::<Vec<_>>();
    let ok = hosts(&|call| matches!(call.end, Some(End::Code(0))));
    let failed = hosts(&|call| matches!(call.end, Some(End::Code(code)) if code != 0));
    let lost = hosts(&|call| matches!(call.end, Some(End::Lost(_))));
    let late = hosts(&|call| matches!(call.end, Some(End::TimedOut)));
    let stopped = hosts(&|call| matches!(call.end, Some(End::Interrupted) | None));
    let mut parts = vec![format!("{} ok", ok.len())];
    if !failed.is_empty() {
        let each: Vec<String> = failed.iter().map(|call| format!("{}: {}", call.host, call.status())).collect();
        parts.push(format!("{} failed ({})", failed.len(), each.join(", ")));
    }
    for (calls, word) in [(&lost, "unreachable"), (&late, "timed out"), (&stopped, "interrupted")] {
        if !calls.is_empty() {
            parts.push(format!("{} {word} ({})", calls.len(), names(calls)));
        }
    }
    let sum = format!("xcall: {} in {:.1}s", parts.join(", "), took.as_secs_f64());
    if ok.len() == calls.len() {
        ui.note(sum);
        return Ok(());
    }
    let bad = hosts(&|call| !matches!(call.end, Some(End::Code(0))));
    eprintln!("{sum}   retry: {}", again(&names(&bad)));
    let not_reached = lost.iter().find_map(|call| match &call.end {
        Some(End::Lost(failure)) => Some(failure.kind),
        _ => None,
    });
    let kind = match (not_reached, stopped.is_empty()) {
        (_, false) => Kind::Interrupted,
        (Some(kind), _) => kind,
        _ if !failed.is_empty() => Kind::Remote,
        _ => Kind::TimedOut,
    };
    Err(Failure::already_reported(kind, sum))
}

fn names(calls: &[&Call]) -> String {
    calls.iter().map(|call| call.host.as_str()).collect::<Vec<_>>().join(",")
}
