//! Drives [`kq::client`] over blocking sockets, with one lazily opened connection per broker.

pub mod api_keys;
pub mod client_file;
pub mod coordinator;
mod each_broker;
mod link;
pub(crate) mod probe;
pub mod profile;
mod retry;
mod security;
mod settings;
mod stream;
pub mod transient;
pub mod zookeeper;

pub use link::Link;
pub(crate) use retry::Retry;
pub(crate) use settings::{BOOTSTRAP_DEFAULT, Origin};
pub use settings::{
    SettingSources, Settings, URL_SETTING, check_name, key_value, known_settings, parse_seeds, read_client_config,
};
pub use stream::Stream;

use kq::api::metadata::{Metadata, MetadataRequest, MetadataRequestTopic};
use kq::api::{Api, ServedBy};
use kq::client::{Cluster, Partition, Response, Topic, Verdict, verdict};
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::time::now_ms;
use kq_config::security::ClientSecurity;
use kq_connect::client::prefetch;
use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

/// A topic name and a partition index.
pub type TopicPartition = (String, i32);

/// The result of each item of a batch, in the order of the items.
pub type Outcomes = Vec<Result<(), Failure>>;

/// The destination of a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum To {
    /// The connected bootstrap broker, or the first one that is reachable.
    Any,
    /// The controller.
    Controller,
    /// A specific broker.
    Broker(NodeId),
}

/// Number of brokers from the metadata to try after the bootstrap servers.
const FALLBACK_BROKERS_MAX: usize = 3;
/// Number of brokers whose names are looked up together, so that a slow name server delays a command only once.
const PREFETCHED_BROKERS_MAX: usize = 100;

/// Last Produce version that uses topic names. Later versions use topic ids.
pub const PRODUCE_VERSION_MAX: i16 = 12;
/// Last Fetch version that uses topic names.
pub const FETCH_VERSION_MAX: i16 = 12;
/// Last OffsetCommit version that uses topic names.
pub const OFFSET_COMMIT_VERSION_MAX: i16 = 9;
/// Last OffsetFetch version that uses topic names.
pub const OFFSET_FETCH_VERSION_MAX: i16 = 9;

/// Failure code for a connection that cannot be established.
pub const UNREACHABLE: &str = "UNREACHABLE";
/// Failure code for a lost connection.
pub const DISCONNECTED: &str = "DISCONNECTED";
/// Hint for a controller request without a response. A broker that cannot forward a request holds it and then
/// disconnects.
const NO_CONTROLLER_HINT: &str = "the cluster may have no active controller, which needs a majority of the quorum \
    voters or of the ZooKeeper servers; see `kq cluster health`";

const ADVERTISED: &str = "this is the address that the broker advertises (advertised.listeners)";

/// A blocking Kafka client for the duration of one command.
pub struct Kafka {
    settings: Settings,
    deadline: Instant,
    /// Set inside [`Kafka::with_timeout`], whose limit a quota does not extend.
    is_deadline_fixed: bool,
    /// The total time by which the first lookups of hostnames have extended the deadline.
    lookup_time: Duration,
    seed: Option<Link>,
    links: BTreeMap<NodeId, Link>,
    /// Cached cluster metadata.
    pub cluster: Cluster,
}

impl Kafka {
    /// Creates a client without connecting.
    pub fn new(settings: Settings) -> Kafka {
        let deadline = Instant::now() + settings.timeout;
        Kafka {
            settings,
            deadline,
            is_deadline_fixed: false,
            lookup_time: Duration::ZERO,
            seed: None,
            links: BTreeMap::new(),
            cluster: Cluster::default(),
        }
    }

    /// Creates a client for these bootstrap servers that ignores profiles, as an agent needs it.
    ///
    /// # Errors
    /// The servers are not a valid list.
    pub fn with_bootstrap(bootstrap: &str, timeout: Duration) -> Result<Kafka, Failure> {
        let args = SettingSources { bootstrap_server: Some(bootstrap.to_owned()), ..SettingSources::default() };
        Settings::resolve(&args, Some(timeout), &profile::Profiles::default()).map(Kafka::new)
    }

    /// Replaces the security settings of a client that has not connected yet.
    ///
    /// # Errors
    /// A keystore or truststore cannot be used.
    pub fn with_security(mut self, config: ClientSecurity) -> Result<Kafka, Failure> {
        self.settings.security = security::Security::new(config)?;
        Ok(self)
    }

    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Returns the command's deadline.
    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Replaces the deadline. Long-running commands set one per step.
    pub fn set_deadline(&mut self, deadline: Instant) {
        self.deadline = deadline;
    }

    /// Restarts the timeout, so that time spent at a prompt does not count.
    pub fn reset_deadline(&mut self) {
        self.deadline = Instant::now() + self.settings.timeout;
    }

    /// Returns the remaining time for a request's timeout field, capped at `request.timeout.ms`.
    pub fn timeout_ms(&self) -> i32 {
        let left = self.deadline.saturating_duration_since(Instant::now()).min(self.settings.request_timeout);
        i32::try_from(left.as_millis()).unwrap_or(i32::MAX).max(1)
    }

    /// Returns a retry schedule that ends at the command's deadline.
    pub fn retry(&self) -> Retry {
        Retry::within(self.deadline.saturating_duration_since(Instant::now()))
    }

    /// Runs `ask` with the deadline temporarily shortened to at most `most` from now.
    pub fn with_timeout<T>(&mut self, most: Duration, ask: impl FnOnce(&mut Kafka) -> T) -> T {
        let whole = self.deadline;
        let earlier_lookups = self.lookup_time;
        let was_fixed = std::mem::replace(&mut self.is_deadline_fixed, true);
        self.deadline = whole.min(Instant::now() + most);

        let answer = ask(self);

        self.deadline = whole + self.lookup_time.saturating_sub(earlier_lookups);
        self.is_deadline_fixed = was_fixed;
        answer
    }

    /// Sends one request and waits for its response. If a reused connection is dead, reconnects once. The time for
    /// which a quota delays the request is added to the deadline.
    ///
    /// # Errors
    /// If no broker is reachable, or no response arrives.
    pub fn call<A: Api>(&mut self, to: To, request: &A::Request<'_>) -> Result<Response<A>, Failure> {
        self.call_up_to::<A>(to, request, i16::MAX)
    }

    /// Like [`Kafka::call`], but uses at most version `version_max`.
    ///
    /// # Errors
    /// See [`Kafka::call`].
    pub fn call_up_to<A: Api>(
        &mut self,
        to: To,
        request: &A::Request<'_>,
        version_max: i16,
    ) -> Result<Response<A>, Failure> {
        let is_fixed = self.is_deadline_fixed;
        let mut reused = self.is_connected(to);
        loop {
            // Connecting may extend the deadline.
            self.link_with_fallback(to)?;
            let deadline = self.deadline;
            let link = self.link(to)?;
            let throttle_time = link.throttle_time();
            if is_fixed && !throttle_time.is_zero() && Instant::now() + throttle_time >= deadline {
                return Err(Failure::timed_out(format!("{} is throttling this client", link.address())));
            }
            let failure = match link.call_up_to::<A>(request, version_max, deadline) {
                Err(failure) if is_no_response(&failure) || failure.kind == Kind::Interrupted => failure,
                answer => {
                    self.deadline += if is_fixed { Duration::ZERO } else { throttle_time };
                    return answer;
                }
            };
            let unconfirmed = link.unconfirmed_endpoint().filter(|_| failure.code == DISCONNECTED);
            // Drop the connection, so that a late response is not matched to the next request.
            self.drop_link(to);
            if let Some((host, port)) = unconfirmed
                && let Some(mismatch) = probe::missing_sasl(&host, port, &self.settings, deadline)
            {
                return Err(mismatch);
            }
            if failure.code == DISCONNECTED && std::mem::take(&mut reused) {
                continue;
            }
            let may_lack_controller = A::AT == ServedBy::Controller && is_no_response(&failure);
            return Err(if may_lack_controller { failure.hint(NO_CONTROLLER_HINT) } else { failure });
        }
    }

    /// Whether a destination has a version of `A` from `version_min` on.
    pub(crate) fn supports<A: Api>(&mut self, to: To, version_min: i16) -> Result<bool, Failure> {
        Ok(self.link_with_fallback(to)?.connection().version_of::<A>().is_ok_and(|version| version >= version_min))
    }

    /// Like [`Kafka::link`], but falls back to any broker if the controller is unreachable. Brokers forward controller
    /// requests, and the controller may have changed.
    fn link_with_fallback(&mut self, to: To) -> Result<&mut Link, Failure> {
        if to == To::Controller && !self.is_connected(to) {
            let timeout = self.settings.connect_timeout;
            if let Err(failure) = self.with_timeout(timeout, |kafka| kafka.link(to).map(drop)) {
                if failure.code != UNREACHABLE && !is_no_response(&failure) {
                    return Err(failure);
                }
                self.cluster.controller = None;
            }
        }
        self.link(to)
    }

    /// Returns the connection to a destination, opening it if necessary.
    ///
    /// # Errors
    /// If the connection fails.
    pub fn link(&mut self, to: To) -> Result<&mut Link, Failure> {
        match self.resolve(to)? {
            Some(id) => {
                if !self.links.contains_key(&id) {
                    let link = self.open(id)?;
                    self.allow_for_lookup(&link);
                    self.links.insert(id, link);
                }
                self.links.get_mut(&id).ok_or_else(|| unknown_broker(id))
            }
            None => {
                if self.seed.is_none() {
                    let link = self.open_seed()?;
                    self.allow_for_lookup(&link);
                    self.seed = Some(link);
                }
                self.seed.as_mut().ok_or_else(|| Failure::new(UNREACHABLE, "no broker could be reached"))
            }
        }
    }

    fn allow_for_lookup(&mut self, link: &Link) {
        self.lookup_time += link.lookup_time;
        self.deadline += link.lookup_time;
    }

    /// Opens a dedicated, uncached connection to a broker, for producers, consumers and benchmarks.
    ///
    /// # Errors
    /// If the connection fails.
    pub fn open(&self, id: NodeId) -> Result<Link, Failure> {
        self.open_with(id, &self.settings)
    }

    /// Like [`Kafka::open`], but with other settings, such as a longer `request.timeout.ms` for long-polling requests.
    ///
    /// # Errors
    /// See [`Kafka::open`].
    pub(crate) fn open_with(&self, id: NodeId, settings: &Settings) -> Result<Link, Failure> {
        let broker = self.cluster.brokers.get(&id).ok_or_else(|| unknown_broker(id))?;
        self.cluster.brokers.values().take(PREFETCHED_BROKERS_MAX).for_each(|other| prefetch(&other.host));
        Link::open(&broker.host, broker.port, settings, self.deadline).map_err(|mut failure| {
            failure.message = format!("broker {id}: {}", failure.message);
            match (&failure.hint, failure.code.as_str()) {
                (None, _) => failure.hint(format!("{ADVERTISED}; run `kq doctor` to check connectivity")),
                (Some(_), UNREACHABLE) => failure.and_hint(ADVERTISED),
                (Some(_), _) => failure,
            }
        })
    }

    /// Closes a connection, so that the next call reconnects.
    pub fn drop_link(&mut self, to: To) {
        match self.resolve(to) {
            Ok(Some(id)) => drop(self.links.remove(&id)),
            _ => self.seed = None,
        }
    }

    /// Refreshes the metadata of the brokers, the controller and all topics.
    ///
    /// # Errors
    /// See [`Kafka::call`].
    pub fn refresh_all(&mut self) -> Result<(), Failure> {
        self.refresh_with(&MetadataRequest { topics: None, allow_auto_topic_creation: false, ..Default::default() })
    }

    /// Refreshes the metadata of the brokers, the controller and these topics. Unknown topics are cached with their
    /// error.
    ///
    /// # Errors
    /// See [`Kafka::call`].
    pub fn refresh<S: AsRef<str>>(&mut self, topics: &[S]) -> Result<(), Failure> {
        self.refresh_with(&MetadataRequest {
            topics: Some(request_topics(topics)),
            allow_auto_topic_creation: false,
            ..Default::default()
        })
    }

    /// Like [`Kafka::refresh`], but lets the broker auto-create missing topics if its settings allow it.
    ///
    /// # Errors
    /// See [`Kafka::call`].
    pub fn refresh_creating<S: AsRef<str>>(&mut self, topics: &[S]) -> Result<(), Failure> {
        self.refresh_with(&MetadataRequest {
            topics: Some(request_topics(topics)),
            allow_auto_topic_creation: true,
            ..Default::default()
        })
    }

    fn refresh_with(&mut self, request: &MetadataRequest<'_>) -> Result<(), Failure> {
        let answer = self.call::<Metadata>(To::Any, request)?;
        let response = answer.read()?;
        let error = ErrorCode::from_code(response.error_code);
        if !error.is_none() {
            return Err(Failure::from_error_code(error, "cannot fetch cluster metadata", None));
        }
        if request.topics.is_none() {
            self.cluster.topics.clear();
        }
        self.cluster.absorb(&response);
        Ok(())
    }

    /// Returns a topic from the cached metadata.
    ///
    /// # Errors
    /// The topic's metadata error, or `UNKNOWN_TOPIC_OR_PARTITION` if it is not cached.
    pub fn topic(&self, name: &str) -> Result<&Topic, Failure> {
        let found = self.cluster.topics.get(name);
        found.filter(|topic| topic.error.is_none()).ok_or_else(|| {
            let code = found.map_or(ErrorCode::UnknownTopicOrPartition, |topic| topic.error);
            // A link can supply the name, so it must not read as a part of the message.
            let is_invalid = code == ErrorCode::InvalidTopicException || name.contains(char::is_whitespace);
            let what =
                if is_invalid { format!("topic {:?}", kq_config::excerpt(name)) } else { format!("topic {name}") };
            let mut failure = Failure::from_error_code(code, what, None);
            failure.hint.get_or_insert_with(|| "run `kq topic list` to see the existing topics".into());
            failure
        })
    }

    pub fn is_kqd(&mut self) -> bool {
        self.link(To::Any).is_ok_and(|link| link.is_kqd())
    }

    /// Returns a partition from the cached metadata.
    pub fn partition(&self, (topic, index): &TopicPartition) -> Option<&Partition> {
        let partitions = &self.cluster.topics.get(topic)?.partitions;
        partitions.get(partitions.binary_search_by_key(index, |partition| partition.index).ok()?)
    }

    /// Refreshes these topics and waits, up to the command's deadline, until every partition has a leader.
    ///
    /// # Errors
    /// A topic's metadata error, or a timeout that names the partition without a leader.
    pub fn require_topics<S: AsRef<str>>(&mut self, topics: &[S]) -> Result<(), Failure> {
        let mut retry = self.retry();
        loop {
            self.refresh(topics)?;
            let Some((name, partition, code)) = self.first_missing(topics) else { return Ok(()) };
            let what = partition.map_or(format!("topic {name}"), |index| format!("topic {name}, partition {index}"));
            let waits = code != ErrorCode::UnknownTopicOrPartition && verdict(code) != Verdict::Fail;
            if !waits || !retry.after_error(code, &what) {
                let mut failure = Failure::from_error_code(code, what, None);
                if code == ErrorCode::UnknownTopicOrPartition {
                    failure = failure.hint(format!(
                        "create it with `kq topic create {}`, or run `kq topic list` to see the existing topics",
                        kq_cli_base::shell::quoted(&name)
                    ));
                } else if waits {
                    failure.kind = Kind::TimedOut;
                }
                return Err(failure);
            }
        }
    }

    /// Like [`Kafka::require_topics`], but also retries unknown topics, because new topics reach the brokers
    /// asynchronously.
    ///
    /// # Errors
    /// Those of [`Kafka::require_topics`], once the deadline has passed.
    pub fn await_topics<S: AsRef<str>>(&mut self, topics: &[S]) -> Result<(), Failure> {
        let mut retry = self.retry();
        loop {
            match self.require_topics(topics) {
                Err(failure) if failure.is(ErrorCode::UnknownTopicOrPartition) && retry.after(&failure) => {}
                result => return result,
            }
        }
    }

    fn first_missing<S: AsRef<str>>(&self, topics: &[S]) -> Option<(String, Option<i32>, ErrorCode)> {
        for name in topics.iter().map(AsRef::as_ref) {
            let Some(topic) = self.cluster.topics.get(name) else {
                return Some((name.into(), None, ErrorCode::UnknownTopicOrPartition));
            };
            if !topic.error.is_none() {
                return Some((name.into(), None, topic.error));
            }
            for partition in &topic.partitions {
                if let Err(code) = self.cluster.leader(name, partition.index) {
                    return Some((name.into(), Some(partition.index), code));
                }
            }
        }
        None
    }

    fn resolve(&self, to: To) -> Result<Option<NodeId>, Failure> {
        match to {
            To::Any => Ok(None),
            To::Controller => Ok(self.cluster.controller.filter(|id| self.cluster.brokers.contains_key(id))),
            To::Broker(id) if self.cluster.brokers.contains_key(&id) => Ok(Some(id)),
            To::Broker(id) => Err(unknown_broker(id)),
        }
    }

    fn is_connected(&self, to: To) -> bool {
        match self.resolve(to) {
            Ok(Some(id)) => self.links.contains_key(&id),
            _ => self.seed.is_some(),
        }
    }

    /// Connects to a broker whose metadata is current, among a few that a stale one names.
    fn open_other_than(&self, mut stale: Link) -> Option<Link> {
        let until = || {
            Instant::now() + (self.deadline.saturating_duration_since(Instant::now()) / 8).min(Duration::from_secs(1))
        };
        let answer = stale
            .call::<Metadata>(&MetadataRequest { topics: Some(Vec::new()), ..Default::default() }, until())
            .ok()?;
        answer.read().ok()?.brokers.iter().take(FALLBACK_BROKERS_MAX).find_map(|broker| {
            let link = Link::open(&broker.host, u16::try_from(broker.port).ok()?, &self.settings, until()).ok()?;
            (!link.connection().has_stale_metadata()).then_some(link)
        })
    }

    fn open_seed(&self) -> Result<Link, Failure> {
        let mut failures: Vec<Failure> = Vec::new();
        // A long-running command may outlive its bootstrap servers, so also try a few known brokers, different ones
        // each time. All attempts share the remaining time.
        let mut endpoints = self.settings.seeds.clone();
        let known = self.cluster.brokers.values().map(|broker| (broker.host.clone(), broker.port));
        let mut known: Vec<(String, u16)> = known.filter(|endpoint| !endpoints.contains(endpoint)).collect();
        let first = usize::try_from(now_ms()).unwrap_or(0) % known.len().max(1);
        known.rotate_left(first);
        endpoints.extend(known.into_iter().take(FALLBACK_BROKERS_MAX));
        endpoints.iter().skip(1).take(PREFETCHED_BROKERS_MAX).for_each(|(host, _)| prefetch(host));
        for (at, (host, port)) in endpoints.iter().enumerate() {
            // A broker that accepts the connection but never responds must leave time for the remaining candidates.
            let now = Instant::now();
            let behind = (endpoints.len() - at - 1) as u32;
            let share = self.deadline.saturating_duration_since(now) / (behind + 1);
            let until = if behind == 0 { self.deadline } else { now + share.min(self.settings.connect_timeout) };
            match Link::open(host, *port, &self.settings, until) {
                Ok(link) if link.connection().has_stale_metadata() => {
                    return self
                        .open_other_than(link)
                        .map_or_else(|| Link::open(host, *port, &self.settings, self.deadline), Ok);
                }
                Ok(link) => return Ok(link),
                Err(failure) if failure.is_authentication() => return Err(failure),
                Err(failure) => failures.push(failure),
            }
        }
        let mut failure = failures.remove(0);
        for other in failures {
            failure.causes.push(other.message);
            failure.causes.extend(other.causes);
        }
        failure.hint.get_or_insert_with(|| self.settings.unreachable_hint());
        Err(failure)
    }
}

/// `HOST:PORT`, with brackets around an IPv6 address.
pub fn host_port(host: &str, port: impl std::fmt::Display) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Whether the failure is a timeout or a lost connection.
pub fn is_no_response(failure: &Failure) -> bool {
    failure.code == DISCONNECTED || failure.kind == Kind::TimedOut
}

/// Returns the failure for an unknown broker id.
pub fn unknown_broker(id: NodeId) -> Failure {
    Failure::new("BROKER_NOT_AVAILABLE", format!("broker {id} is not part of the cluster")).hint("see `kq broker list`")
}

pub(crate) fn request_topics<S: AsRef<str>>(topics: &[S]) -> Vec<MetadataRequestTopic<'_>> {
    topics.iter().map(|name| MetadataRequestTopic { name: Some(name.as_ref().into()), ..Default::default() }).collect()
}

pub(super) fn check(code: i16, subject: impl fmt::Display, message: Option<&str>) -> Result<(), Failure> {
    match ErrorCode::from_code(code) {
        ErrorCode::None => Ok(()),
        code => Err(Failure::from_error_code(code, subject, message)),
    }
}
