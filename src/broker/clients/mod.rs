//! [`Clients`]: who is connected, which topics each connection writes and reads, and who was refused.
//!
//! A Produce or Fetch request costs two lookups here. Everything else happens at a connection's first request, after an
//! error, or once a second for each of its topics.

mod rates;
mod refusals;
mod usage;

pub(crate) use rates::Measure;
pub(crate) use refusals::Refusal;
pub use usage::UsageGap;
pub(crate) use usage::{NOTE_INTERVAL_MS, UsageReporter};

use super::security::Sessions;
use kq_base::event::CloseKind;
use kq_base::monitoring::log_message::shorten;
use kq_base::types::{ConnId, ErrorCode, Millis, TopicId, Uuid};
use kq_base::wire::Reader;
use kq_base::wire::header::RequestHeader;
use kq_step::Effect;
use rates::Rates;
use refusals::Refusals;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The client id with which a mirror reads its source.
pub const MIRROR_CLIENT_ID: &str = "kqd-mirror";

/// A connection counts as a topic's writer or reader for this long after its last request for it.
const ACTIVE_MS: Millis = 300_000;
/// The topics that are remembered for the writes or the reads of one connection, and for all connections.
const CONNECTION_TOPICS_MAX: usize = 10_000;
const TOPICS_MAX: usize = 500_000;
/// A client's text is cut to this length, because it is kept before the client has logged in.
const TEXT_CHARS_MAX: usize = 128;
const REASON_CHARS_MAX: usize = 300;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Writer,
    Reader,
}

#[derive(Debug)]
pub(crate) struct Client {
    pub ip: IpAddr,
    /// The index of the listener that accepted it.
    pub listener: usize,
    pub opened_at: Millis,
    /// Of the first request. `None` until that arrives.
    pub client_id: Option<Box<str>>,
    /// The library's name and version, if ApiVersions has named them.
    pub software: Box<str>,
    /// The time, the API and the error's name.
    pub last_error: Option<(Millis, &'static str, &'static str)>,
    /// When a topic was last left out because of a limit.
    truncated_at: Option<Millis>,
    rates: Rates,
    /// By [`Role`], when each topic was last used. An id as a number is compared without a call.
    topics: [BTreeMap<u128, Millis>; 2],
}

impl Client {
    /// Indexed by [`Measure`].
    pub(crate) fn rates(&self, now: Millis) -> [u64; 3] {
        self.rates.per_second(now, self.opened_at)
    }

    pub(crate) fn topics(&self, now: Millis, role: Role) -> impl Iterator<Item = TopicId> {
        let active = self.topics[role as usize].iter().filter(move |(_, at)| now - **at < ACTIVE_MS);
        active.map(|(id, _)| Uuid(id.to_be_bytes()))
    }

    /// A mirror reads every topic that it copies, whether or not an application needs it.
    #[cold]
    fn counts_as_use(&self, role: Role) -> bool {
        role == Role::Writer || self.client_id.as_deref() != Some(MIRROR_CLIENT_ID)
    }

    pub(crate) fn topic_count(&self) -> usize {
        self.topics.iter().map(BTreeMap::len).sum()
    }

    /// Whether it has used more topics than [`Client::topics`] has.
    pub(crate) fn has_more_topics(&self, now: Millis) -> bool {
        self.truncated_at.is_some_and(|at| now - at < ACTIVE_MS)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Clients {
    by_conn: BTreeMap<ConnId, Box<Client>>,
    topic_count: usize,
    refusals: Refusals,
}

impl Clients {
    pub(crate) fn connected(&mut self, now: Millis, conn: ConnId, listener: usize, ip: IpAddr) {
        self.by_conn.entry(conn).or_insert_with(|| {
            Box::new(Client {
                ip,
                listener,
                opened_at: now,
                client_id: None,
                software: Box::default(),
                last_error: None,
                truncated_at: None,
                rates: Rates::new(now),
                topics: Default::default(),
            })
        });
    }

    pub(crate) fn disconnected(&mut self, conn: ConnId) {
        self.topic_count -= self.by_conn.remove(&conn).map_or(0, |client| client.topic_count());
    }

    /// Takes the client id from a connection's first frame, whether or not its version is supported.
    pub(crate) fn identify(&mut self, conn: ConnId, frame: &[u8]) {
        let Some(client) = self.by_conn.get_mut(&conn).filter(|client| client.client_id.is_none()) else { return };
        // Other bytes may be a secret that was sent in another protocol.
        let is_kafka = RequestHeader::peek(frame).is_ok_and(|(key, version, _)| {
            (0..256).contains(&version) && ((0..256).contains(&key) || (16_000..16_256).contains(&key))
        });
        let header = RequestHeader::decode(&mut Reader::new(frame), false).ok().filter(|_| is_kafka);
        client.client_id = Some(kept(&header.and_then(|header| header.client_id).unwrap_or_default()));
    }

    pub(crate) fn set_software(&mut self, conn: ConnId, name: &str, version: &str) {
        if let Some(client) = self.by_conn.get_mut(&conn).filter(|_| !name.is_empty()) {
            client.software = format!("{name:.TEXT_CHARS_MAX$} {version:.TEXT_CHARS_MAX$}").into();
        }
    }

    /// Counts a request for a topic, with the bytes that it writes. Returns whether the [`UsageReporter`] is to know.
    #[inline]
    pub(crate) fn on_use(&mut self, now: Millis, conn: ConnId, role: Role, topic: TopicId, bytes: usize) -> bool {
        let Some(client) = self.by_conn.get_mut(&conn) else { return true };
        if role == Role::Writer {
            client.rates.add(now, Measure::BytesIn, bytes as u64);
        }
        let id = u128::from_be_bytes(topic.0);
        let is_due = client.topics[role as usize].get(&id).is_none_or(|at| now - at >= NOTE_INTERVAL_MS);
        if is_due {
            remember(client, &mut self.topic_count, now, role, id);
        }
        is_due && client.counts_as_use(role)
    }

    #[inline]
    pub(crate) fn count(&mut self, now: Millis, conn: ConnId, measure: Measure, amount: u64) {
        if let Some(client) = self.by_conn.get_mut(&conn) {
            client.rates.add(now, measure, amount);
        }
    }

    pub(crate) fn on_error(&mut self, now: Millis, conn: ConnId, api: &'static str, error: &'static str) {
        if let Some(client) = self.by_conn.get_mut(&conn) {
            client.last_error = Some((now, api, error));
        }
    }

    /// Notes the error or the refusal that an effect stands for.
    pub(crate) fn on_failure(&mut self, now: Millis, sessions: &Sessions, effect: &Effect<'_>) {
        match effect {
            // Both are steps of a normal start.
            Effect::RequestFailed { code: ErrorCode::MemberIdRequired, .. }
            | Effect::RequestFailed { code: ErrorCode::UnsupportedVersion, api: "ApiVersions", .. } => {}
            Effect::RequestFailed { conn, api, code, .. } => self.on_error(now, *conn, api, code.name()),
            Effect::Close { conn, kind: CloseKind::InvalidRequest | CloseKind::FailedProduce, reason } => {
                self.refuse(now, *conn, sessions.principal(*conn).as_str(), reason);
            }
            _ => {}
        }
    }

    pub(crate) fn refuse(&mut self, now: Millis, conn: ConnId, user: &str, reason: &str) {
        let Some(client) = self.by_conn.get(&conn) else { return };
        let client_id = client.client_id.clone().unwrap_or_default();
        let software = client.software.clone();
        let reason = shorten(reason, REASON_CHARS_MAX).into();
        self.refusals.record(now, Refusal { ip: client.ip, user: kept(user), client_id, software, reason });
    }

    /// Notes a connection that was closed as soon as it was accepted.
    pub(crate) fn refuse_address(&mut self, now: Millis, ip: IpAddr, reason: &str) {
        let [user, client_id, software] = Default::default();
        self.refusals.record(now, Refusal { ip, user, client_id, software, reason: reason.into() });
    }

    pub(crate) fn connections_from(&self, first: ConnId) -> impl Iterator<Item = (ConnId, &Client)> {
        self.by_conn.range(first..).map(|(conn, client)| (*conn, &**client))
    }

    /// Each refusal of the last hour, with its count and its last time.
    pub(crate) fn refusals(&self, now: Millis) -> impl Iterator<Item = (&Refusal, u64, Millis)> {
        self.refusals.recent(now)
    }

    pub(crate) fn check_invariants(&self) {
        assert_eq!(self.by_conn.values().map(|client| client.topic_count()).sum::<usize>(), self.topic_count);
    }
}

/// Sets the time of a topic's use. Topics that are not active are dropped whenever their number has doubled.
#[cold]
fn remember(client: &mut Client, total: &mut usize, now: Millis, role: Role, id: u128) {
    let topics = &mut client.topics[role as usize];
    if let Some(at) = topics.get_mut(&id) {
        *at = now;
        return;
    }
    *total -= topics.len();
    let is_below_limits = |count: usize| count < CONNECTION_TOPICS_MAX && *total + count < TOPICS_MAX;
    let is_retry_due = client.truncated_at.is_none_or(|at| now - at >= NOTE_INTERVAL_MS);
    if if is_below_limits(topics.len()) { topics.len().is_power_of_two() } else { is_retry_due } {
        topics.retain(|_, at| now - *at < ACTIVE_MS);
    }
    if is_below_limits(topics.len()) {
        topics.insert(id, now);
    } else if is_retry_due {
        client.truncated_at = Some(now);
    }
    *total += topics.len();
}

fn kept(text: &str) -> Box<str> {
    shorten(text, TEXT_CHARS_MAX).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mirror_is_listed_as_a_reader_but_its_reading_is_no_use() {
        let mut clients = Clients::default();
        let conn = ConnId(7);
        let topic = Uuid([1; 16]);
        clients.connected(0, conn, 0, IpAddr::from([127, 0, 0, 1]));
        clients.by_conn.get_mut(&conn).unwrap().client_id = Some(MIRROR_CLIENT_ID.into());

        assert!(!clients.on_use(0, conn, Role::Reader, topic, 0));
        assert_eq!(clients.by_conn[&conn].topics(0, Role::Reader).count(), 1);
        assert!(clients.on_use(0, conn, Role::Writer, topic, 1));
    }

    #[test]
    fn the_topics_of_a_connection_are_limited_and_expire() {
        let mut clients = Clients::default();
        let conn = ConnId(7);
        let topic = |number: usize| Uuid((number as u128).to_be_bytes());
        clients.connected(0, conn, 0, IpAddr::from([127, 0, 0, 1]));
        for number in 0..2 * CONNECTION_TOPICS_MAX {
            assert!(clients.on_use(0, conn, Role::Reader, topic(number), 0), "every first use is reported");
        }
        assert!(!clients.on_use(NOTE_INTERVAL_MS - 1, conn, Role::Reader, topic(0), 0));
        let client = &clients.by_conn[&conn];
        assert_eq!((client.topics(0, Role::Reader).count(), client.has_more_topics(0)), (CONNECTION_TOPICS_MAX, true));

        clients.on_use(ACTIVE_MS, conn, Role::Reader, topic(usize::MAX), 0);
        assert_eq!((clients.topic_count, clients.by_conn[&conn].has_more_topics(ACTIVE_MS)), (1, false));
        clients.disconnected(conn);
        assert_eq!(clients.topic_count, 0);
    }
}
