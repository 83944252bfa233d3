//! The answers of `/healthz` and `/readyz`: a verdict, and then a line for each problem that is not a warning.

use crate::http::HttpResponse;
use kq::engine::Status;
use kq::health::OUT_OF_SERVICE;

const LINES_MAX: usize = 100;

/// `/healthz`. A restart solves none of the problems, so the status stays 200.
pub fn liveness(node: Status<'_>, is_ready: bool) -> HttpResponse {
    let topics = node.internal_topic_problem().filter(|_| is_ready).map(|problem| format!(", but {problem}"));
    let store = node.remote_error().map(|error| format!("remote store: {error}\n")).unwrap_or_default();
    ("200 OK", "text/plain", format!("alive{}\n{store}{}", topics.unwrap_or_default(), problem_lines(node)))
}

/// `/readyz` of a node that has started.
pub fn readiness(node: Status<'_>, is_container: bool) -> HttpResponse {
    let (status, verdict) = match node.internal_topic_problem() {
        _ if node.is_out_of_service() => ("503 Service Unavailable", OUT_OF_SERVICE.to_owned()),
        Some(problem) if is_container => ("503 Service Unavailable", problem),
        // Scripts that start one host after another wait for each to be ready.
        Some(problem) => ("200 OK", format!("ready, but {problem}")),
        None => ("200 OK", "ready".to_owned()),
    };
    (status, "text/plain", format!("{verdict}\n{}", problem_lines(node)))
}

fn problem_lines(node: Status<'_>) -> String {
    let problems = node.problems().into_iter().filter(|problem| !problem.is_warning).take(LINES_MAX);
    let lines = problems.map(|it| format!("{}: node {}: {} (hint: {})\n", it.kind, it.node, it.cause, it.hint));
    lines.collect::<Vec<_>>().concat()
}
