//! Resolves hostnames, and keeps the last good addresses of each for all connections of the process.
//!
//! Every connection asks the system's resolver again, so that a name that has moved is followed at once. If the lookup
//! fails or is slow, the connection uses the last good addresses (RFC 8767). A name has one lookup at a time, on a thread
//! of its own, because a lookup cannot be cancelled and must not delay those of other names.

use reqwest::dns::{Addrs, Resolve, Resolving};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Connections use the last good addresses once a lookup has run for this long.
const SLOW_LOOKUP: Duration = Duration::from_millis(250);
/// A name loses its addresses when its lookups have failed for this long. The kind of failure does not matter, because
/// some configurations of `nsswitch.conf` report an outage as an unknown name.
const OUTAGE_MAX: Duration = Duration::from_secs(24 * 3600);
const NAMES_MAX: usize = 10_000;

static NAMES: Mutex<BTreeMap<String, Arc<Name>>> = Mutex::new(BTreeMap::new());

#[derive(Debug, Default)]
struct Name {
    state: Mutex<State>,
    lookup_ended: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// The result of the last lookup that succeeded. The ports are 0.
    addresses: Vec<SocketAddr>,
    /// Whether the last connection used IPv6.
    prefers_ipv6: Option<bool>,
    running_since: Option<Instant>,
    ended_lookups: u64,
    /// Set if the last lookup has failed.
    outage: Option<Outage>,
}

#[derive(Debug)]
struct Outage {
    since: Instant,
    last_error: String,
}

/// One connection's view of a lookup, which it may share with others.
#[derive(Debug)]
pub(super) struct Lookup {
    name: Arc<Name>,
    /// The number of lookups of the name before this one.
    number: u64,
    started: Instant,
}

pub(super) struct Addresses {
    /// At least one, in the order in which they are to be tried. The ports are 0.
    pub list: Vec<SocketAddr>,
    /// False if the lookup has not confirmed them.
    pub are_current: bool,
}

/// Gives an HTTP client the shared addresses. The client races the two families itself.
pub struct HttpResolver;

/// The addresses of a host, with port 0. Only a name that has none yet blocks for as long as the system's resolver.
///
/// # Errors
/// The lookup has failed, and no earlier one has succeeded.
pub fn resolve(host: &str) -> io::Result<Vec<SocketAddr>> {
    let lookup = Lookup::start(host);
    loop {
        lookup.wait();
        if let Some(addresses) = lookup.addresses()? {
            return Ok(addresses.list);
        }
    }
}

/// Looks up a name that has no addresses yet in the background, so that a later connection does not depend on DNS.
pub fn prefetch(host: &str) {
    let is_known = lock(&NAMES).get(host).is_some_and(|name| !lock(&name.state).addresses.is_empty());
    if !is_known {
        Lookup::start(host);
    }
}

/// Calls [`prefetch`] for each `host:port`.
pub fn prefetch_servers(servers: &[String]) {
    for (host, _) in servers.iter().filter_map(|server| kq_config::listener::split_host_port(server)) {
        prefetch(&host);
    }
}

pub fn http_resolver() -> Arc<HttpResolver> {
    Arc::new(HttpResolver)
}

impl Resolve for HttpResolver {
    fn resolve(&self, name: reqwest::dns::Name) -> Resolving {
        Box::pin(async move {
            let found = tokio::task::spawn_blocking(move || resolve(name.as_str())).await??;
            let addresses: Addrs = Box::new(found.into_iter());
            Ok(addresses)
        })
    }
}

impl Lookup {
    /// Starts a lookup, or joins the one that is running. An IP address needs none.
    pub(crate) fn start(host: &str) -> Lookup {
        if let Ok(ip) = host.parse::<IpAddr>() {
            let name = Arc::new(Name::default());
            name.finish_lookup(Ok(vec![SocketAddr::new(ip, 0)]), Instant::now());
            return Lookup { name, number: 0, started: Instant::now() };
        }

        let query = (host.to_owned(), 0_u16);
        Lookup::start_with(host, move || query.to_socket_addrs().map(Iterator::collect))
    }

    pub(crate) fn start_with(
        host: &str,
        look_up: impl FnOnce() -> io::Result<Vec<SocketAddr>> + Send + 'static,
    ) -> Lookup {
        let name = shared_name(host);
        let mut state = lock(&name.state);
        let is_running = state.running_since.is_some();
        let started = *state.running_since.get_or_insert_with(Instant::now);
        let number = state.ended_lookups;
        drop(state);

        if !is_running {
            let shared = Arc::clone(&name);
            let thread = std::thread::Builder::new().name("kq-lookup".to_owned());
            if let Err(error) = thread.spawn(move || shared.finish_lookup(look_up(), Instant::now())) {
                name.finish_lookup(Err(error), Instant::now());
            }
        }
        Lookup { name, number, started }
    }

    /// The best addresses so far, or `None` if the caller has to wait for the lookup.
    pub(crate) fn addresses(&self) -> io::Result<Option<Addresses>> {
        let state = lock(&self.name.state);
        let has_ended = state.ended_lookups > self.number;
        if !has_ended && (state.addresses.is_empty() || self.started.elapsed() < SLOW_LOOKUP) {
            return Ok(None);
        }

        match &state.outage {
            Some(outage) if state.addresses.is_empty() => Err(io::Error::other(outage.last_error.clone())),
            outage => Ok(Some(Addresses { list: state.interleaved(), are_current: has_ended && outage.is_none() })),
        }
    }

    /// Blocks until [`Lookup::addresses`] has a result. Returns the time that took if the name had no addresses, and
    /// otherwise zero.
    pub(crate) fn wait(&self) -> Duration {
        let began = Instant::now();
        let is_running = |state: &mut State| state.ended_lookups == self.number;
        let state = lock(&self.name.state);
        if state.addresses.is_empty() {
            drop(self.name.lookup_ended.wait_while(state, is_running));
            return began.elapsed();
        }

        let left = SLOW_LOOKUP.saturating_sub(self.started.elapsed());
        drop(self.name.lookup_ended.wait_timeout_while(state, left, is_running));
        Duration::ZERO
    }

    pub(crate) fn age(&self) -> Duration {
        self.started.elapsed()
    }

    /// Makes later connections begin with the family of this address. Preferring the address itself would defeat
    /// round-robin DNS.
    pub(crate) fn record_success(&self, address: SocketAddr) {
        lock(&self.name.state).prefers_ipv6 = Some(address.is_ipv6());
    }
}

impl Name {
    fn finish_lookup(&self, result: io::Result<Vec<SocketAddr>>, now: Instant) {
        let mut state = lock(&self.state);
        match result {
            Ok(addresses) if addresses.is_empty() => state.record_failure("it has no addresses".to_owned(), now),
            Ok(addresses) => {
                state.addresses = addresses;
                state.outage = None;
            }
            Err(error) => state.record_failure(error.to_string(), now),
        }

        state.running_since = None;
        state.ended_lookups += 1;
        self.lookup_ended.notify_all();
    }
}

impl State {
    fn record_failure(&mut self, last_error: String, now: Instant) {
        let since = self.outage.as_ref().map_or(now, |outage| outage.since);
        self.outage = Some(Outage { since, last_error });
        if now.duration_since(since) >= OUTAGE_MAX {
            self.addresses.clear();
        }
    }

    /// Alternates the families, and keeps the resolver's order within each (RFC 8305, section 4).
    fn interleaved(&self) -> Vec<SocketAddr> {
        let ipv6_first = self.prefers_ipv6.unwrap_or(self.addresses.first().is_some_and(SocketAddr::is_ipv6));
        let mut others = self.addresses.iter().copied().filter(|address| address.is_ipv6() != ipv6_first);
        let mut list = Vec::new();
        for address in self.addresses.iter().filter(|address| address.is_ipv6() == ipv6_first) {
            list.push(*address);
            list.extend(others.next());
        }
        list.extend(others);
        list
    }
}

fn shared_name(host: &str) -> Arc<Name> {
    let mut names = lock(&NAMES);
    if names.len() >= NAMES_MAX && !names.contains_key(host) {
        names.pop_first();
    }
    Arc::clone(names.entry(host.to_owned()).or_default())
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_families_alternate_and_the_one_that_worked_comes_first() {
        let all = ["[::1]:0", "[::2]:0", "[::3]:0", "127.0.0.1:0"].map(|text| text.parse::<SocketAddr>().unwrap());
        let lookup = Lookup::start_with("families.test", move || Ok(all.to_vec()));
        lookup.wait();
        assert_eq!(lookup.addresses().unwrap().unwrap().list, [all[0], all[3], all[1], all[2]]);

        lookup.record_success(all[3]);
        assert_eq!(lookup.addresses().unwrap().unwrap().list, [all[3], all[0], all[1], all[2]]);
    }

    #[test]
    fn addresses_expire_a_day_after_the_first_failed_lookup() {
        let name = Name::default();
        let start = Instant::now();
        name.finish_lookup(Ok(vec![SocketAddr::from(([127, 0, 0, 1], 0))]), start);
        for (days, count) in [(30_u32, 1_usize), (31, 0)] {
            name.finish_lookup(Err(io::Error::other("no answer")), start + OUTAGE_MAX * days);
            assert_eq!(lock(&name.state).addresses.len(), count);
        }
    }
}
