//! The connections of all brokers, grouped by application, and the clients that the brokers have refused.

use crate::connection::{Kafka, To, check, unknown_broker};
use kq::api::describe_clients::{
    ClientConnection, DescribeClients, DescribeClientsRequest, MIRROR_CLIENT_ID, RefusedClient,
};
use kq_base::collections::{CollectMap, SharedSort};
use kq_base::types::{ErrorCode, NodeId, TopicId};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::format_age;
use kq_config::excerpt;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long a silent broker may delay a listing.
const BROKER_TIMEOUT: Duration = Duration::from_secs(10);
/// The same for a command that only mentions the clients.
const MENTION_TIMEOUT: Duration = Duration::from_secs(3);
/// The clients that one sentence names.
const NAMED_MAX: usize = 3;

/// The failure code for a broker that does not list its clients.
pub const NOT_SUPPORTED: &str = "NOT_SUPPORTED";

/// What the connections of one application have in common.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Identity {
    pub address: String,
    pub principal: String,
    pub client_id: String,
    /// The library's name and version.
    pub software: String,
}

#[derive(Clone, Debug, Default)]
pub struct Application {
    pub identity: Identity,
    pub brokers: BTreeSet<NodeId>,
    /// The names of the listeners that it is connected to. A broker of an earlier release reports none.
    pub listeners: BTreeSet<String>,
    /// The security protocols of those listeners.
    pub protocols: BTreeSet<String>,
    pub connections: usize,
    /// Of its oldest connection.
    pub age_ms: i64,
    pub writes: BTreeSet<String>,
    pub reads: BTreeSet<String>,
    pub has_more_topics: bool,
    pub bytes_in_per_second: i64,
    pub bytes_out_per_second: i64,
    /// The share of the time for which its most throttled connection waits.
    pub throttled_percent: i64,
    /// The time since the error, and the error.
    pub last_error: Option<(i64, String)>,
}

#[derive(Clone, Debug, Default)]
pub struct Refused {
    pub identity: Identity,
    pub reason: String,
    pub brokers: BTreeSet<NodeId>,
    pub count: i64,
    pub ms_ago: i64,
}

#[derive(Debug, Default)]
pub struct Clients {
    /// The busiest first.
    pub applications: Vec<Application>,
    /// The latest first.
    pub refused: Vec<Refused>,
    /// Why brokers' clients are missing.
    pub failures: Vec<Failure>,
}

/// The part of the clients to list.
#[derive(Clone, Copy, Debug, Default)]
pub struct Selection<'a> {
    /// Only the connections that write or read one of these topics, which must be in the cached metadata.
    pub topics: Option<&'a [String]>,
    /// A principal, with or without `User:`.
    pub user: Option<&'a str>,
    pub broker: Option<NodeId>,
}

impl Identity {
    fn of(fields: [&str; 4]) -> Identity {
        let [address, principal, client_id, software] = fields.map(str::to_owned);
        Identity { address, principal, client_id, software }
    }
}

impl Application {
    /// `writer`, `reader` or both, if it uses the topic.
    pub fn role(&self, topic: &str) -> Option<&'static str> {
        match (self.writes.contains(topic), self.reads.contains(topic)) {
            (true, true) => Some("writer and reader"),
            (true, false) => Some("writer"),
            (false, true) => Some("reader"),
            (false, false) => None,
        }
    }

    pub fn last_error_text(&self) -> Option<String> {
        self.last_error.as_ref().map(|(ms_ago, error)| format!("{error}, {} ago", format_age(*ms_ago)))
    }

    fn add(&mut self, broker: NodeId, connection: &ClientConnection<'_>) {
        self.brokers.insert(broker);
        if !connection.listener.is_empty() {
            self.listeners.insert(connection.listener.to_string());
            self.protocols.insert(connection.security_protocol.to_string());
        }
        self.connections += 1;
        self.age_ms = self.age_ms.max(connection.age_ms);
        self.writes.extend(connection.writes.iter().map(|topic| topic.to_string()));
        self.reads.extend(connection.reads.iter().map(|topic| topic.to_string()));
        self.has_more_topics |= connection.has_more_topics;
        self.bytes_in_per_second += connection.bytes_in_per_second;
        self.bytes_out_per_second += connection.bytes_out_per_second;
        self.throttled_percent = self.throttled_percent.max(((connection.throttled_ms_per_second + 9) / 10).min(100));
        let error = (!connection.last_error.is_empty())
            .then(|| (connection.last_error_ms_ago, connection.last_error.to_string()));
        self.last_error = self.last_error.take().into_iter().chain(error).min();
    }
}

impl Clients {
    /// For each topic that is in use, a phrase that names its first few clients. A mirror's reading does not count.
    pub(crate) fn mentions(&self) -> BTreeMap<&str, String> {
        let mut by_topic: BTreeMap<&str, Vec<&Application>> = BTreeMap::new();
        for application in &self.applications {
            let is_mirror = application.identity.client_id == MIRROR_CLIENT_ID;
            let topics = application.writes.union(&application.reads);
            for topic in topics.filter(|topic| !is_mirror || application.writes.contains(*topic)) {
                by_topic.entry(topic).or_default().push(application);
            }
        }
        let mention = |topic: &str, all: Vec<&Application>| {
            let named = all.iter().take(NAMED_MAX).map(|application| {
                let Identity { address, principal, client_id, .. } = &application.identity;
                let role = application.role(topic).unwrap_or_default();
                format!("the {role} {} ({} at {address})", excerpt(client_id), excerpt(principal))
            });
            let more = (all.len() > NAMED_MAX).then(|| format!("and {} more", all.len() - NAMED_MAX));
            named.chain(more).collect::<Vec<_>>().join(", ")
        };
        by_topic.into_iter().map(|(topic, all)| (topic, mention(topic, all))).collect_map()
    }
}

/// Lists the clients of the brokers in the cached metadata.
///
/// # Errors
/// No broker lists its clients.
pub fn list_clients(kafka: &mut Kafka, selection: Selection<'_>) -> Result<Clients, Failure> {
    let id_of = |name: &String| kafka.topic(name).ok().map(|topic| topic.id);
    let topics: Option<Vec<TopicId>> = selection.topics.map(|names| names.iter().filter_map(id_of).collect());
    if let Some(id) = selection.broker.filter(|id| !kafka.cluster.brokers.contains_key(id)) {
        return Err(unknown_broker(id));
    }
    let answers = kafka.ask_each_broker(BROKER_TIMEOUT, |kafka, to| {
        selection.broker.is_none_or(|id| to == To::Broker(id)).then(|| pages(kafka, to, &topics))
    });

    let is_wanted = |principal: &str| {
        selection.user.is_none_or(|user| principal == user || principal.strip_prefix("User:") == Some(user))
    };
    let mut applications: BTreeMap<Identity, Application> = BTreeMap::new();
    let mut refused: BTreeMap<(Identity, String), Refused> = BTreeMap::new();
    let mut failures = Vec::new();
    let mut has_answer = false;
    for (broker, answer) in answers.into_iter().filter_map(|(broker, answer)| Some((broker, answer?))) {
        has_answer |= answer.is_ok();
        for page in answer.map_err(|failure| failures.push(failure)).unwrap_or_default() {
            let page = page.read()?;
            for it in page.connections.iter().filter(|it| is_wanted(&it.principal)) {
                let identity = Identity::of([&it.address, &it.principal, &it.client_id, &it.software]);
                let new = Application { identity: identity.clone(), ..Application::default() };
                applications.entry(identity).or_insert(new).add(broker, it);
            }
            for it in page.refusals.iter().filter(|it| is_wanted(&it.principal)) {
                let RefusedClient { address, principal, client_id, software, reason, count, ms_ago } = it;
                let identity = Identity::of([address, principal, client_id, software]);
                let reason = reason.to_string();
                let key = (identity.clone(), reason.clone());
                let all =
                    refused.entry(key).or_insert(Refused { identity, reason, ms_ago: *ms_ago, ..Refused::default() });
                all.brokers.insert(broker);
                all.count += count;
                all.ms_ago = all.ms_ago.min(*ms_ago);
            }
        }
    }
    if !has_answer && !failures.is_empty() {
        return Err(failures.remove(0));
    }
    let mut applications = Vec::from_iter(applications.into_values());
    let mut refused = Vec::from_iter(refused.into_values());
    applications.shared_sort_by_key(|it| Reverse(it.bytes_in_per_second + it.bytes_out_per_second));
    refused.shared_sort_by_key(|it| it.ms_ago);
    Ok(Clients { applications, refused, failures })
}

/// The clients of some topics, for a command that works without them too. A cluster that lists none, or not to this
/// principal, gives `None`.
pub fn clients_of(kafka: &mut Kafka, topics: &[String]) -> Option<Clients> {
    let selection = Selection { topics: Some(topics), ..Selection::default() };
    if topics.is_empty() || !kafka.is_kqd() {
        return None;
    }
    match kafka.with_timeout(MENTION_TIMEOUT, |kafka| list_clients(kafka, selection)) {
        Err(failure) if failure.code == NOT_SUPPORTED || failure.is(ErrorCode::ClusterAuthorizationFailed) => None,
        Err(failure) => Some(Clients { failures: vec![failure], ..Clients::default() }),
        Ok(clients) => Some(clients),
    }
}

type Page = kq::client::Response<DescribeClients>;

fn pages(kafka: &mut Kafka, to: To, topics: &Option<Vec<TopicId>>) -> Result<Vec<Page>, Failure> {
    let link = kafka.link(to)?;
    if link.connection().version_of::<DescribeClients>().is_err() {
        let failure =
            Failure::new(NOT_SUPPORTED, format!("the broker at {} does not list its clients", link.address()));
        return Err(failure.hint("this needs kqd 0.5.0 or later"));
    }
    let mut request = DescribeClientsRequest { cursor: 0, topics: topics.clone() };
    let mut pages = Vec::new();
    loop {
        let page = kafka.call::<DescribeClients>(to, &request)?;
        let (error_code, next) = page.read().map(|response| (response.error_code, response.next_cursor))?;
        check(error_code, "cannot list the clients", None)?;
        pages.push(page);
        if next == 0 {
            return Ok(pages);
        }
        request.cursor = next;
    }
}
