//! Logs steps of the core that keep all other clients waiting.

use crate::logging::LogLimit;
use kq_base::event::{Level, Peer};
use kq_base::monitoring::log_message::LogMessage;
use kq_base::types::Millis;
use kq_base::wire::Reader;
use kq_base::wire::header::RequestHeader;
use rustix::time::{ClockId, clock_gettime};

const SLOW_MS: Millis = 100;

/// The time after which the remaining requests of clients wait for the next turn.
pub(super) const TURN_MS: Millis = 10;

static SLOW_STEPS: LogLimit = LogLimit::new();

/// Times the steps that run together, and remembers the slowest request among them.
pub(super) struct StepTimer<'a> {
    began_at: Millis,
    lap_at: Millis,
    requests: usize,
    slowest: Option<(Millis, &'a Peer, &'a [u8])>,
}

impl<'a> StepTimer<'a> {
    pub(crate) fn start() -> Self {
        let now = coarse_now();
        StepTimer { began_at: now, lap_at: now, requests: 0, slowest: None }
    }

    pub(crate) fn after_request(&mut self, peer: &'a Peer, frame: &'a [u8]) {
        let now = coarse_now();
        let ms = now - std::mem::replace(&mut self.lap_at, now);
        self.requests += 1;
        if self.slowest.is_none_or(|(longest, ..)| ms > longest) {
            self.slowest = Some((ms, peer, frame));
        }
    }

    pub(crate) fn is_turn_over(&self) -> bool {
        self.lap_at - self.began_at >= TURN_MS
    }

    pub(crate) fn finish(self, input: &str) {
        if let Some(message) = self.message(coarse_now(), input) {
            SLOW_STEPS.log(Level::Info, &message);
        }
    }

    fn message(&self, now: Millis, input: &str) -> Option<String> {
        let ms = Some(now - self.began_at).filter(|ms| *ms > SLOW_MS)?;
        let mut line = LogMessage::new("slow event loop step").field("ms", ms).field("input", input);
        if let Some((ms, peer, frame)) = self.slowest {
            line = line.field("requests", self.requests).field("slowest_ms", ms).field("host", &peer.host);
            // A bare SASL token has no served version, so none of its bytes reach the log.
            if let Ok(header) = RequestHeader::decode(&mut Reader::new(frame), false)
                && let Some(row) = kq::api::find(header.api_key).filter(|row| row.serves(header.api_version))
            {
                line = line.field("api", row.name).field("client_id", header.client_id.unwrap_or_default());
            }
        }
        Some(line.finish())
    }
}

/// This clock has a resolution of a few milliseconds, and is cheap enough to read for every request.
fn coarse_now() -> Millis {
    let time = clock_gettime(ClockId::MonotonicCoarse);
    time.tv_sec * 1_000 + time.tv_nsec / 1_000_000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_step_names_its_request_but_no_token() {
        let peer = Peer { listener: 0, host: "10.0.0.7".into() };
        let message = |frame: &[u8], now| {
            StepTimer { began_at: 0, lap_at: 0, requests: 2, slowest: Some((90, &peer, frame)) }
                .message(now, "requests")
        };
        let metadata = b"\0\x03\0\x01\0\0\0\0\0\x03app";
        let start = "slow event loop step ms=101 input=requests requests=2 slowest_ms=90 host=10.0.0.7";
        assert_eq!(message(metadata, 100), None);
        assert_eq!(message(metadata, 101).unwrap(), format!("{start} api=Metadata client_id=app"));
        assert_eq!(message(b"\0Alice12\0\x02secret", 101).unwrap(), start);
    }
}
