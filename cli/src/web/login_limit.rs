//! Limits failed logins by client address, so that guessing is slow and does not lock out other addresses.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::{Duration, Instant};

/// Failures after which a client is refused for the rest of the window that its first failure began.
const FAILURES_MAX: u32 = 10;
const WINDOW: Duration = Duration::from_secs(60);
/// Further clients share one count.
const CLIENTS_MAX: usize = 10_000;

#[derive(Default)]
pub(crate) struct LoginLimit {
    /// The end of each client's window, and its failures. `None` is the shared count.
    windows: BTreeMap<Option<IpAddr>, (Instant, u32)>,
}

impl LoginLimit {
    /// The time until the client may log in again, if it has reached the limit.
    pub(crate) fn wait(&self, address: IpAddr, now: Instant) -> Option<Duration> {
        let &(end, failures) = self.windows.get(&self.key(address))?;
        (failures >= FAILURES_MAX && now < end).then(|| end - now)
    }

    pub(crate) fn record_failure(&mut self, address: IpAddr, now: Instant) {
        self.windows.retain(|_, window| now < window.0);
        let key = self.key(address);
        self.windows.entry(key).or_insert((now + WINDOW, 0)).1 += 1;
    }

    fn key(&self, address: IpAddr) -> Option<IpAddr> {
        let client = match address.to_canonical() {
            // One host can use any address of its /64 network.
            IpAddr::V6(address) => IpAddr::V6(Ipv6Addr::from(u128::from(address) & (u128::MAX << 64))),
            address => address,
        };
        (self.windows.len() < CLIENTS_MAX || self.windows.contains_key(&Some(client))).then_some(client)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_failing_client_waits_and_only_for_its_window() {
        for addresses in
            [["192.0.2.1", "::ffff:192.0.2.1", "::ffff:192.0.2.2"], ["2001:db8::1", "2001:db8::2", "2001:db8:0:1::1"]]
        {
            let [client, same, other] = addresses.map(|text| text.parse::<IpAddr>().unwrap());
            let mut limit = LoginLimit::default();
            let start = Instant::now();
            for now in [start, start + WINDOW] {
                for _ in 0..FAILURES_MAX {
                    assert_eq!(limit.wait(client, now), None);
                    limit.record_failure(client, now);
                }
                assert_eq!((limit.wait(same, now), limit.wait(other, now)), (Some(WINDOW), None));
            }
        }
    }
}
