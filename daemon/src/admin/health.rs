//! The answers of `/healthz` and `/readyz`: a verdict, and then a line for each problem that is not a warning.

use crate::http::HttpResponse;
use crate::http::calls::Detail;
use kq::engine::Status;
use kq_base::monitoring::health::OUT_OF_SERVICE;

const LINES_MAX: usize = 100;

/// `/healthz`. A restart solves none of the problems, so the status stays 200.
pub(crate) fn liveness(node: Status<'_>, is_ready: bool, detail: Detail) -> HttpResponse {
    let topics = topic_problem(node, detail).filter(|_| is_ready).map(|problem| format!(", but {problem}"));
    let store = node
        .remote_error()
        .map(|error| format!("remote store: {}\n", shown(detail, error, "unavailable")))
        .unwrap_or_default();
    ("200 OK", "text/plain", format!("alive{}\n{store}{}", topics.unwrap_or_default(), problem_lines(node, detail)))
}

/// `/readyz` of a node that has started.
pub(crate) fn readiness(node: Status<'_>, is_container: bool, detail: Detail) -> HttpResponse {
    let (status, verdict) = match topic_problem(node, detail) {
        _ if node.is_out_of_service() => ("503 Service Unavailable", OUT_OF_SERVICE.to_owned()),
        Some(problem) if is_container => ("503 Service Unavailable", problem),
        // Scripts that start one host after another wait for each to be ready.
        Some(problem) => ("200 OK", format!("ready, but {problem}")),
        None => ("200 OK", "ready".to_owned()),
    };
    (status, "text/plain", format!("{verdict}\n{}", problem_lines(node, detail)))
}

fn shown(detail: Detail, cause: String, kind: &str) -> String {
    if detail == Detail::Causes { cause } else { kind.to_owned() }
}

fn topic_problem(node: Status<'_>, detail: Detail) -> Option<String> {
    node.internal_topic_problem().map(|cause| shown(detail, cause, "an internal topic cannot be created"))
}

fn problem_lines(node: Status<'_>, detail: Detail) -> String {
    let problems = node.problems().into_iter().filter(|problem| !problem.is_warning).take(LINES_MAX);
    let lines = problems.map(|it| {
        let cause = shown(detail, format!("{} (hint: {})", it.cause, it.hint), "see `kq cluster health`");
        format!("{}: node {}: {cause}\n", it.kind, it.node)
    });
    lines.collect::<Vec<_>>().concat()
}
