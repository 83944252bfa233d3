//! A mirror's connections to the brokers of its source. Each has one request in flight, and belongs to one kind of
//! work, so that a long poll delays nothing else.

use super::{Cx, ResponseCheck, SourceEvent, SourceId, SourceRequest, SourceSecurity};
use crate::api::Api;
use crate::api::describe_clients::MIRROR_CLIENT_ID;
use crate::api::metadata::{Metadata, MetadataRequest, MetadataRequestTopic};
use crate::client::{Cluster, Connection, Handshake, Response};
use kq_base::collections::CollectMap;
use kq_base::types::{Millis, NodeId};
use kq_config::excerpt;
use kq_config::mirror::MirrorSettings;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The time allowed for connecting and logging in.
const CONNECT_MS_MAX: Millis = 10_000;
/// The time allowed for a response. A source may have to read from its bucket.
const RESPONSE_MS_MAX: Millis = 30_000;
/// An unused connection is closed after this time.
const IDLE_MS_MAX: Millis = 60_000;
/// Stands for whichever broker answers a purpose's Metadata requests.
const ANY_BROKER: NodeId = -1;
/// Before this version, a Metadata request may create the topics that it names.
const METADATA_VERSION_MIN: i16 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Purpose {
    Fetch,
    /// A copier's lookups of leaders and of log start offsets.
    Lookup,
    Groups,
    /// The controller's reads of topics, settings, ACLs, users and quotas.
    Topics,
    /// The controller's reads of end offsets.
    Ends,
    /// The controller's reads of group offsets, which show whether a trim is routine.
    Trims,
}

/// The result of a call, or `None` while it is in progress. An error says which broker has failed, and how.
pub(super) type Polled<T> = Option<Result<T, String>>;

/// A response that has not been decoded.
pub(crate) struct Reply<A> {
    response: Response<A>,
    pub version: i16,
}

impl<A: Api> Reply<A> {
    pub(crate) fn read(&self) -> Result<A::Response<'_>, String> {
        self.response.read().map_err(|error| format!("the source's response is invalid: {error}"))
    }
}

/// A response on [`Purpose::Fetch`], whose batches are appended without a copy.
pub(super) struct Fetched<'a> {
    pub node: NodeId,
    pub version: i16,
    pub frame: &'a [u8],
    pub check: ResponseCheck,
}

#[derive(Debug)]
enum Phase {
    Negotiating,
    Idle,
    Waiting { correlation_id: [u8; 4], version: i16 },
    Answered { frame: Vec<u8>, version: i16 },
    Failed(String),
}

#[derive(Debug)]
struct Link {
    id: SourceId,
    address: String,
    connection: Connection,
    phase: Phase,
    /// When the phase times out.
    until: Millis,
    /// The source has asked for a pause (KIP-219).
    throttled_until: Millis,
}

impl Link {
    fn fail(&mut self, cx: &mut Cx<'_, '_>, why: &str) {
        cx.request(SourceRequest::Close { id: self.id });
        self.phase = Phase::Failed(format!("{}: {why}", self.address));
        self.until = cx.now + IDLE_MS_MAX;
        cx.wake_at(cx.now);
    }

    fn negotiate(&mut self, cx: &mut Cx<'_, '_>, frame: &[u8]) {
        match self.connection.negotiated(frame.to_vec()) {
            Ok(Handshake::Ready) => {
                self.phase = Phase::Idle;
                self.until = cx.now + IDLE_MS_MAX;
            }
            Ok(Handshake::Resend(frame)) => cx.request(SourceRequest::Send { id: self.id, frame }),
            Err(error) => self.fail(cx, &error.to_string()),
        }
    }
}

#[derive(Debug)]
pub(super) struct Source {
    pub settings: MirrorSettings,
    /// The cluster that the mirror is pinned to, once the controller has reached it.
    pub cluster_id: Option<String>,
    security: Arc<SourceSecurity>,
    brokers: BTreeMap<NodeId, (String, u16)>,
    links: BTreeMap<(Purpose, NodeId), Link>,
    /// Selects the broker for a purpose's next connection to [`ANY_BROKER`].
    turns: BTreeMap<Purpose, usize>,
}

impl Source {
    pub(crate) fn new(settings: MirrorSettings, security: SourceSecurity) -> Source {
        let (brokers, links, turns) = Default::default();
        Source { settings, cluster_id: None, security: Arc::new(security), brokers, links, turns }
    }

    pub(crate) fn check_invariants(&self) {
        for ((purpose, node), link) in self.links.iter().filter(|((purpose, _), _)| *purpose == Purpose::Fetch) {
            let is_kept = matches!(link.phase, Phase::Answered { .. });
            assert!(!is_kept, "the response of {purpose:?} from {node} is appended at once, without a copy");
        }
    }

    pub(crate) fn owns(&self, id: SourceId) -> bool {
        self.links.values().any(|link| link.id == id)
    }

    /// Closes the connections of some purposes, which abandons their calls.
    pub(crate) fn close(&mut self, cx: &mut Cx<'_, '_>, is_closed: impl Fn(Purpose) -> bool) {
        self.close_where(cx, |(purpose, _), _| is_closed(purpose));
    }

    fn close_where(&mut self, cx: &mut Cx<'_, '_>, is_closed: impl Fn((Purpose, NodeId), &Link) -> bool) {
        self.links.retain(|key, link| {
            let is_closed = is_closed(*key, link);
            if is_closed && !matches!(link.phase, Phase::Failed(_)) {
                cx.request(SourceRequest::Close { id: link.id });
            }
            !is_closed
        });
    }

    /// Abandons the call to one broker.
    pub(crate) fn disconnect(&mut self, cx: &mut Cx<'_, '_>, purpose: Purpose, node: NodeId) {
        self.close_where(cx, |key, _| key == (purpose, node));
    }

    /// Takes a purpose's metadata from another broker, because this one's may be outdated.
    pub(crate) fn switch_broker(&mut self, cx: &mut Cx<'_, '_>, purpose: Purpose) {
        self.disconnect(cx, purpose, ANY_BROKER);
    }

    /// Fails the calls that have timed out, and closes unused connections.
    pub(crate) fn expire(&mut self, cx: &mut Cx<'_, '_>) {
        for link in self.links.values_mut() {
            if cx.is_due(link.until) && matches!(link.phase, Phase::Negotiating | Phase::Waiting { .. }) {
                link.fail(cx, "no response arrived in time");
            }
        }
        let now = cx.now;
        self.close_where(cx, |_, link| link.until <= now);
    }

    pub(crate) fn on_event<'a>(
        &mut self,
        cx: &mut Cx<'_, '_>,
        id: SourceId,
        event: SourceEvent<'a>,
    ) -> Option<Fetched<'a>> {
        let (&(purpose, node), link) = self.links.iter_mut().find(|(_, link)| link.id == id)?;
        match (event, &link.phase) {
            (_, Phase::Failed(_)) => {}
            (SourceEvent::Progress, Phase::Waiting { .. }) => link.until = cx.now + RESPONSE_MS_MAX,
            (SourceEvent::Progress, _) => {}
            (SourceEvent::Lost { .. }, Phase::Idle) if purpose != Purpose::Fetch => self.disconnect(cx, purpose, node),
            (SourceEvent::Lost { reason }, _) => link.fail(cx, &reason),
            (SourceEvent::Response { bytes, .. }, Phase::Negotiating) => link.negotiate(cx, bytes),
            (SourceEvent::Response { bytes, check }, &Phase::Waiting { correlation_id, version })
                if bytes.starts_with(&correlation_id) =>
            {
                link.throttled_until = cx.now + Millis::from(link.connection.throttle_time_ms(0, bytes));
                link.until = link.throttled_until + IDLE_MS_MAX;
                if purpose == Purpose::Fetch {
                    link.connection.forget_last();
                    link.phase = Phase::Idle;
                    return Some(Fetched { node, version, frame: bytes, check });
                }
                link.phase = Phase::Answered { frame: bytes.to_vec(), version };
            }
            (SourceEvent::Response { .. }, _) => link.fail(cx, "received a response without a matching request"),
        }
        None
    }

    /// Sends the request that `build` makes for the negotiated version, as soon as the broker can take it, and returns
    /// its response. The caller polls the same call until it has a result, or closes the connection.
    pub(crate) fn call<'r, A: Api>(
        &mut self,
        cx: &mut Cx<'_, '_>,
        (purpose, node): (Purpose, NodeId),
        version_max: i16,
        build: impl FnOnce(&Cx<'_, '_>, i16) -> Option<A::Request<'r>>,
    ) -> Polled<Reply<A>> {
        let Some(link) = self.links.get_mut(&(purpose, node)) else {
            return self.connect(cx, purpose, node).err().map(Err);
        };
        match std::mem::replace(&mut link.phase, Phase::Idle) {
            Phase::Answered { frame, version } => {
                let response = link.connection.answer::<A>(frame).map_err(|error| format!("{}: {error}", link.address));
                return Some(response.map(|response| Reply { response, version }));
            }
            Phase::Failed(why) => {
                self.links.remove(&(purpose, node));
                return Some(Err(why));
            }
            Phase::Idle if cx.is_due(link.throttled_until) => {}
            phase => {
                link.phase = phase;
                return None;
            }
        }
        let sent = link.connection.version_of::<A>().and_then(|version| {
            let version = version.min(version_max);
            let frame = build(cx, version).map(|request| link.connection.request_up_to::<A>(&request, version));
            Ok(frame.transpose()?.map(|frame| (frame, version)))
        });
        match sent {
            Ok(Some((frame, version))) => {
                // It follows the length, the API key and the version.
                let correlation_id = [frame[8], frame[9], frame[10], frame[11]];
                link.phase = Phase::Waiting { correlation_id, version };
                link.until = cx.now + RESPONSE_MS_MAX;
                cx.request(SourceRequest::Send { id: link.id, frame });
            }
            Ok(None) => {}
            Err(error) => link.fail(cx, &error.to_string()),
        }
        None
    }

    fn connect(&mut self, cx: &mut Cx<'_, '_>, purpose: Purpose, node: NodeId) -> Result<(), String> {
        let address = if node == ANY_BROKER {
            let turn = self.turns.entry(purpose).or_default();
            let mut known = self.settings.bootstrap.iter().chain(self.brokers.values());
            *turn = turn.wrapping_add(1);
            known.nth(turn.wrapping_sub(1) % (self.settings.bootstrap.len() + self.brokers.len()))
        } else {
            self.brokers.get(&node)
        };
        let (host, port) = address.cloned().ok_or_else(|| format!("the source's broker {node} is not available"))?;
        let id = SourceId(cx.new_id());
        let address = format!("{}:{port}", excerpt(&host));
        let mut connection = Connection::new(MIRROR_CLIENT_ID, ("kqd", env!("CARGO_PKG_VERSION")));
        cx.request(SourceRequest::Connect { id, host, port, security: Arc::clone(&self.security) });
        cx.request(SourceRequest::Send { id, frame: connection.negotiate() });
        let until = cx.now + CONNECT_MS_MAX;
        self.links.insert(
            (purpose, node),
            Link { id, address, connection, phase: Phase::Negotiating, until, throttled_until: 0 },
        );
        Ok(())
    }

    /// Whether the broker of [`Source::call_any`] is ready for a call, and has no version of `A` from `version_min` on.
    pub(crate) fn lacks<A: Api>(&self, purpose: Purpose, version_min: i16) -> bool {
        let link = self.links.get(&(purpose, ANY_BROKER)).filter(|link| matches!(link.phase, Phase::Idle));
        link.is_some_and(|link| link.connection.version_of::<A>().unwrap_or(-1) < version_min)
    }

    /// A call to the broker that answers the purpose's Metadata requests.
    pub(crate) fn call_any<'r, A: Api>(
        &mut self,
        cx: &mut Cx<'_, '_>,
        purpose: Purpose,
        build: impl FnOnce() -> A::Request<'r>,
    ) -> Polled<Reply<A>> {
        self.call(cx, (purpose, ANY_BROKER), i16::MAX, |_, _| Some(build()))
    }

    /// Reads the brokers, and the topics that `names` returns, or all for `None`. Fails if another cluster answers.
    pub(crate) fn metadata(
        &mut self,
        cx: &mut Cx<'_, '_>,
        purpose: Purpose,
        names: impl FnOnce() -> Option<Vec<String>>,
    ) -> Polled<Cluster> {
        let mut is_too_old = false;
        let reply = self.call::<Metadata>(cx, (purpose, ANY_BROKER), i16::MAX, |_, version| {
            is_too_old = version < METADATA_VERSION_MIN;
            let topic = |name: String| MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
            let topics = names().map(|names| names.into_iter().map(topic).collect());
            (!is_too_old).then(|| MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() })
        });
        let cluster = match reply {
            None if is_too_old => Err("the source is too old: mirroring needs Kafka 0.11 or later".to_owned()),
            None => return None,
            Some(reply) => reply.and_then(|reply| self.read_metadata(cx, &reply)),
        };
        if cluster.is_err() {
            self.switch_broker(cx, purpose);
        }
        Some(cluster)
    }

    fn read_metadata(&mut self, cx: &Cx<'_, '_>, reply: &Reply<Metadata>) -> Result<Cluster, String> {
        let mut cluster = Cluster::default();
        cluster.absorb(&reply.read()?);
        let Some(id) = cluster.id.as_deref().filter(|_| !cluster.brokers.is_empty()) else {
            return Err("the source's broker is still starting".to_owned());
        };
        if id == cx.base.state.shown_cluster_id() {
            return Err("the source is this cluster (hint: check bootstrap.servers)".to_owned());
        }
        if let Some(pinned) = self.cluster_id.as_deref().filter(|pinned| *pinned != id) {
            let id = excerpt(id);
            let pinned = excerpt(pinned);
            return Err(format!(
                "the source is cluster {id}, but the mirror copies {pinned} (hint: check bootstrap.servers)"
            ));
        }
        self.brokers =
            cluster.brokers.values().map(|broker| (broker.id, (broker.host.clone(), broker.port))).collect_map();
        Ok(cluster)
    }
}
