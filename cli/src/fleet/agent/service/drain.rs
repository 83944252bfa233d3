//! Has kqd commit its `acks=1` records before it stops together with its followers.

use super::state::{kqd, proc};
use super::{Deployment, http};
use crate::agent::{AgentRequest, Link, daemons};
use kq_cli_base::failure::Failure;
use kq_cli_base::wait::Wait;
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

/// The wait lasts while the followers gain, but ends well before the drain of a faster host does.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// Longer than the controller takes to drop a dead follower from the ISR.
const PATIENCE: Duration = Duration::from_secs(12);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Request: drain the running kqd, for at most `within`. It can be repeated.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Drain {
    pub place: Deployment,
    pub within: Duration,
}

#[derive(Deserialize)]
struct Progress {
    undrained_records: u64,
}

impl AgentRequest for Drain {
    const NAME: &'static str = "drain";
    /// The records that are still not committed. `None` if kqd cannot drain.
    type Response = Option<u64>;

    fn idle_timeout(&self) -> Duration {
        WAIT_MAX + 2 * http::TIMEOUT
    }

    fn handle(self, _: &mut Link) -> Result<Option<u64>, Failure> {
        let Some(address) = own_address(&self.place) else { return Ok(None) };
        let wait = Wait::every(POLL_INTERVAL).within(self.within.min(WAIT_MAX));
        let mut fewest = u64::MAX;
        let mut gained_at = Instant::now();
        loop {
            let progress =
                http::post(&address, "/drain").and_then(|(_, body)| serde_json::from_str::<Progress>(&body).ok());
            let Some(Progress { undrained_records }) = progress else { return Ok(None) };
            if undrained_records < fewest {
                fewest = undrained_records;
                gained_at = Instant::now();
            }
            if undrained_records == 0 || gained_at.elapsed() > PATIENCE || !wait.next_attempt() {
                return Ok(Some(undrained_records));
            }
        }
    }
}

/// The HTTP port in the file may belong to another kqd on this host. No ports are listed without permission.
fn own_address(deployment: &Deployment) -> Option<(String, u16)> {
    let ports = daemons::ports(&proc(kqd(deployment)?));
    let address = http::listener_address(deployment, &http::settings(deployment).ok()?)?;
    (ports.is_empty() || ports.contains(&address.1)).then_some(address)
}
