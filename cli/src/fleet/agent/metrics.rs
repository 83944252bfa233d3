//! Reads counters from kqd's `/metrics` endpoint, which by default is only reachable from its own host.

use super::service::{Deployment, http};
use super::{AgentRequest, Link};
use kq_cli_base::failure::Failure;
use serde::{Deserialize, Serialize};

/// Request: read kqd's counters.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ReadMetrics(pub Deployment);

/// Totals since kqd started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Counts {
    /// Bytes received from clients and other brokers.
    pub bytes_in: f64,
    /// Bytes sent to clients and other brokers.
    pub bytes_out: f64,
    /// Completed requests.
    pub requests: f64,
    /// Currently open client connections.
    pub connections: f64,
}

impl AgentRequest for ReadMetrics {
    const NAME: &'static str = "figures";
    type Response = Counts;

    fn handle(self, _: &mut Link) -> Result<Counts, Failure> {
        Ok(counts(&scrape(http::settings(&self.0)?.http_listener)?))
    }
}

/// Reads the `/metrics` page of an HTTP listener on this host.
pub(super) fn scrape(listener: Option<(String, u16)>) -> Result<String, Failure> {
    match listener.and_then(|(host, port)| http::get(&(http::local(&host).to_owned(), port), "/metrics")) {
        Some((200, text)) => Ok(text),
        _ => {
            Err(Failure::new("METRICS", "cannot read kqd's /metrics endpoint")
                .hint("`kq ps` shows whether kqd is running"))
        }
    }
}

/// Extracts the metrics by name, summing over labels.
fn counts(text: &str) -> Counts {
    let sum = |name: &str| -> f64 {
        let lines = text.lines().filter_map(|line| line.strip_prefix(name));
        let values = lines.filter(|rest| rest.starts_with([' ', '{'])).filter_map(|rest| rest.rsplit(' ').next());
        values.filter_map(|value| value.parse::<f64>().ok()).sum()
    };
    Counts {
        bytes_in: sum("kqd_bytes_in_total"),
        bytes_out: sum("kqd_bytes_out_total"),
        requests: sum("kqd_requests_total"),
        connections: sum("kqd_connections"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_is_read_as_kqd_writes_it() {
        let mut metrics = kqd::metrics::Metrics::default();
        metrics.bytes_in = 7;
        metrics.bytes_out = 8;
        metrics.answered(0, 10);
        metrics.answered(0, 10);
        metrics.answered(1, 10);
        let text = metrics.render(&kqd::metrics::MetricsSnapshot { connections: 3, ..Default::default() });
        assert_eq!(counts(&text), Counts { bytes_in: 7.0, bytes_out: 8.0, requests: 3.0, connections: 3.0 });
    }
}
