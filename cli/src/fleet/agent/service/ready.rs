//! Waits until kqd is ready, or until its probes report that it is safe to stop or has caught up.

use super::http::{self, local};
use super::state::{kqd, supervisor_pid};
use super::{Deployment, ServiceStatus, unit};
use crate::agent::{AgentRequest, Link};
use kq_base::collections::CollectSet;
use kq_cli_base::failure::{Failure, Kind, PROBE_FAILED, TIMED_OUT};
use kq_cli_base::wait::Wait;
use kq_placement::redundancy::WAITING_DOES_NOT_HELP;
use reqwest::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, Instant};

/// Interval between readiness checks.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long kqd may be missing before it counts as exited. A process briefly has no command line during `exec`.
const EXIT_GRACE: Duration = Duration::from_millis(300);
/// Interval between probe requests.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of topics that the failure of a probe names.
const LISTED_TOPICS_MAX: usize = 5;

/// Request: wait until kqd is serving clients.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Ready {
    pub place: Deployment,
    /// Maximum time to wait.
    pub within: Duration,
}

impl AgentRequest for Ready {
    const NAME: &'static str = "ready";
    type Response = ServiceStatus;

    fn idle_timeout(&self) -> Duration {
        self.within + http::TIMEOUT
    }

    fn handle(self, link: &mut Link) -> Result<ServiceStatus, Failure> {
        let Ready { place: deployment, within } = self;
        let settings = http::settings(&deployment)?;
        let pages = http::listener_address(&deployment, &settings);
        let wait = Wait::every(POLL_INTERVAL).within(within);
        let mut seen = Instant::now();
        loop {
            let pid = kqd(&deployment);
            let ready = match &pages {
                // An isolated node has started, and may be waiting for the nodes that this plan starts next.
                Some(address) => http::get(address, "/readyz").is_some_and(|(status, text)| {
                    status == StatusCode::OK || text.starts_with(kq_base::monitoring::health::OUT_OF_SERVICE)
                }),
                None => settings.listeners.iter().all(|l| http::connect(local(&l.host), l.port).is_some()),
            };
            if ready && pid.is_some() && kqd(&deployment) == pid {
                return Ok(super::state::service_status(&deployment));
            }
            let words = last_stderr_line(&deployment);
            if pid.is_some() || (!deployment.systemd && supervisor_pid(&deployment).is_some()) {
                seen = Instant::now();
            }
            if pid.is_none() && words.is_some() {
                return Err(startup_failure(&deployment, words));
            }
            if seen.elapsed() > EXIT_GRACE {
                match deployment.systemd.then(unit::failure_reason) {
                    // The unit is waiting for a dependency, such as the network.
                    Some(None) => seen = Instant::now(),
                    reason => return Err(startup_failure(&deployment, reason.flatten())),
                }
            }
            if wait.is_expired() {
                let message = format!("kqd is not ready after {within:?}");
                let failure = Failure { kind: Kind::TimedOut, ..Failure::new(TIMED_OUT, message) };
                return Err(failure.because(why_not_ready(pages.as_ref())).hint(
                    "`kq logs` shows its progress, and `kq cluster check` tests the network; raise --wait to wait longer",
                ));
            }
            link.explain_wait(|| format!("kqd is not ready: {}", why_not_ready(pages.as_ref())));
            wait.pause();
        }
    }
}

/// The first problem that `/healthz` lists below its verdict, or else what a start usually waits for.
fn why_not_ready(address: Option<&(String, u16)>) -> String {
    let page = address.and_then(|address| http::get(address, "/healthz"));
    let problem = page.and_then(|(_, text)| text.lines().nth(1).map(str::to_owned));
    problem.unwrap_or_else(|| "it is opening its logs, or has no contact with an active controller".to_owned())
}

fn startup_failure(deployment: &Deployment, words: Option<String>) -> Failure {
    let failure = Failure { kind: Kind::Remote, ..Failure::new("KQD", "kqd exited during startup") };
    let hint = hint_for(words.as_deref().unwrap_or_default());
    let log = deployment.log_dir.join("server.log");
    let why = words.unwrap_or_else(|| format!("it printed no error message; see {}", log.display()));
    failure.because(why).hint(hint)
}

fn hint_for(words: &str) -> &'static str {
    // "in use" alone could also refer to a log directory.
    if words.contains("cannot listen") && words.contains("in use") {
        "stop the process that uses the port, or choose another port in the topology"
    } else if words.contains("No space left") {
        "free some disk space on the host"
    } else if words.contains("ZooKeeper") {
        "`kq cluster check` tests each host's access to ZooKeeper, and which cluster it holds"
    } else {
        "see `kq logs` for details"
    }
}

/// The last line that kqd wrote to stderr since it was started.
fn last_stderr_line(deployment: &Deployment) -> Option<String> {
    let stderr = fs::read_to_string(deployment.stderr_file()).ok()?;
    let line =
        stderr.lines().rfind(|line| !line.trim().is_empty() && !line.starts_with(crate::supervisor::LINE_PREFIX))?;
    Some(line.trim().trim_start_matches("kqd: ").to_owned())
}

/// Request: wait until a probe succeeds.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Probe {
    place: Deployment,
    page: String,
    within: Duration,
}

impl Probe {
    /// The pre-restart probe: whether the broker can be stopped safely.
    pub(crate) fn before(deployment: &Deployment, within: Duration) -> Probe {
        Probe { place: deployment.clone(), page: "/probe/pre-restart".into(), within }
    }

    /// The post-restart probe: whether the broker has caught up.
    pub(crate) fn after(deployment: &Deployment, within: Duration) -> Probe {
        Probe { place: deployment.clone(), page: "/probe/post-restart".into(), within }
    }
}

impl AgentRequest for Probe {
    const NAME: &'static str = "probe";
    /// The body of the successful probe response.
    type Response = Value;

    fn idle_timeout(&self) -> Duration {
        self.within + http::TIMEOUT
    }

    fn handle(self, link: &mut Link) -> Result<Value, Failure> {
        let settings = http::settings(&self.place)?;
        let Some(address) = http::listener_address(&self.place, &settings) else {
            return Err(Failure::new(
                PROBE_FAILED,
                "cannot probe kqd: http.listener is empty, or was empty when kqd started",
            )
            .hint("set http.listener to 127.0.0.1:9644; until then, apply or upgrade with --skip-probe, or restart without --rolling"));
        };
        let wait = Wait::every(PROBE_INTERVAL).within(self.within);
        loop {
            let answer = http::get(&address, &self.page);
            let report = answer.as_ref().and_then(|(_, body)| serde_json::from_str::<Value>(body).ok());
            if let (Some((200, _)), Some(report)) = (&answer, &report) {
                return Ok(report.clone());
            }
            let reasons = report.as_ref().and_then(|report| report["reasons"].as_array()).cloned().unwrap_or_default();
            let reasons: Vec<&str> = reasons.iter().filter_map(Value::as_str).collect();
            let why = if reasons.is_empty() { "kqd does not respond".to_owned() } else { reasons.join("; ") };
            if wait.is_expired() {
                let message = format!("kqd's {} still fails after {:?}", self.page, self.within);
                let failure = Failure { kind: Kind::TimedOut, ..Failure::new(PROBE_FAILED, message) };
                return Err(failure.because(why).hint(probe_hint(&report.unwrap_or_default())));
            }
            link.explain_wait(|| why);
            wait.pause();
        }
    }
}

/// Names the topics that block a restart. A reason names a topic only if waiting does not help, and otherwise counts
/// partitions.
fn probe_hint(report: &Value) -> String {
    let mut reasons = report["reasons"].as_array().into_iter().flatten().filter_map(Value::as_str);
    if let Some((_, fix)) = reasons.find_map(|reason| reason.split_once(WAITING_DOES_NOT_HELP)) {
        return fix.to_owned();
    }

    let lists = ["unavailable", "under_min_isr"].into_iter().filter_map(|key| report[key]["partitions"].as_array());
    let topics: BTreeSet<&str> =
        lists.flatten().filter_map(|name| Some(name.as_str()?.rsplit_once('-')?.0)).collect_set();
    if topics.is_empty() {
        return "raise --wait to wait longer; `kq cluster health` shows the state of the cluster".to_owned();
    }

    let names: Vec<&str> = topics.into_iter().take(LISTED_TOPICS_MAX).collect();
    format!(
        "see `kq topic describe {}`: start brokers that are down, raise --wait for replicas that are catching up, or add \
         replicas with `kq topic alter TOPIC --replication-factor N`",
        names.join(" ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blocked_restart_names_its_topics() {
        let report = serde_json::json!({ "under_min_isr": { "partitions": ["a-b-0", "a-b-1", "c-0"] } });
        assert!(probe_hint(&report).contains("`kq topic describe a-b c`"));
        assert!(probe_hint(&Value::Null).starts_with("raise --wait"));
    }

    #[test]
    fn a_topic_without_a_spare_replica_gets_no_advice_to_wait() {
        let reason = format!("topic a cannot spare one of its 2 replicas{WAITING_DOES_NOT_HELP}run `kq topic alter a`");
        let report = serde_json::json!({ "under_min_isr": { "partitions": ["a-0"] }, "reasons": [reason] });
        assert_eq!(probe_hint(&report), "run `kq topic alter a`");
    }

    #[test]
    fn only_port_conflicts_get_the_port_hint() {
        let port = "cannot listen on 127.0.0.1:9092: port 9092 is in use by pid 7 (java)";
        assert!(hint_for(port).contains("port"));
        let dir = "the log directory /srv/kq is in use by another process (pid 7)";
        assert!(!hint_for(dir).contains("port"));
    }
}
