//! Runs [`kq::mirror::failback`] over two clients.

use crate::admin::groups::list_groups;
use crate::admin::mirror::POLL_INTERVAL;
use crate::admin::mirror::state::Mirror;
use crate::connection::{Kafka, Origin, To};
use kq::api::Api;
use kq::api::describe_cluster::{DescribeCluster, DescribeClusterRequest};
use kq::api::find_coordinator::{FindCoordinator, FindCoordinatorRequest};
use kq::api::metadata::{Metadata, MetadataRequest, MetadataRequestTopic};
use kq::api::produce::{CONDITIONAL_CLIENT, Produce, ProduceRequest};
use kq::client::Response;
use kq::mirror::failback::{
    Clusters, Entry, Error, Failback, Plan, Side, Step, lacks_right, retain_copied_groups, saved_topic,
};
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::{ProgressFn, Reporter};
use kq_cli_base::wait::Wait;
use kq_security::acl::Operation;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A step that differs from the last one only in its numbers is reported this often.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

pub struct Pair<'a> {
    standby: &'a mut Kafka,
    primary: &'a mut Kafka,
    reporter: &'a dyn Reporter,
    /// For how long nothing may change.
    progress_timeout: Duration,
    /// The records saved and not reported yet, by topic.
    saved: BTreeMap<String, u64>,
    progress: Option<ProgressFn>,
}

impl<'a> Pair<'a> {
    pub fn new(
        standby: &'a mut Kafka,
        primary: &'a mut Kafka,
        reporter: &'a dyn Reporter,
        progress_timeout: Duration,
    ) -> Self {
        Pair { standby, primary, reporter, progress_timeout, saved: BTreeMap::new(), progress: None }
    }

    /// # Errors
    /// The clusters cannot be compared, or their mirrors do not fit together.
    pub fn plan(&mut self, failback: &mut Failback) -> Result<Plan, Failure> {
        let wait = Wait::every(POLL_INTERVAL).within(self.standby.settings().timeout);
        loop {
            match failback.plan(self) {
                Ok(plan) => return Ok(plan),
                Err(Error::Refused(why)) => return Err(refusal(&why)),
                Err(Error::Retry(why)) if wait.is_expired() => return Err(Failure::timed_out(why)),
                Err(Error::Retry(_)) => wait.pause(),
            }
        }
    }

    /// Advances until the failback is done, or ready to switch.
    ///
    /// # Errors
    /// A step is refused, or makes no progress.
    pub fn run(&mut self, failback: &mut Failback) -> Result<Step, Failure> {
        // When each text first appeared. A stuck step may alternate between several.
        let mut seen = BTreeMap::<String, Instant>::new();
        let mut shown = BTreeMap::<String, Instant>::new();
        let mut wait = Wait::every(POLL_INTERVAL).within(self.progress_timeout);
        loop {
            let step = failback.advance(self);
            self.progress = None;
            for (topic, count) in std::mem::take(&mut self.saved) {
                self.reporter.note(&format!("saved {count} records of {topic} to {}", saved_topic(&topic)));
                wait.restart();
            }
            let (text, is_retry) = match step {
                Ok(Step::Working(text)) => (text, false),
                Ok(step) => return Ok(step),
                Err(Error::Refused(why)) => return Err(refusal(&why)),
                Err(Error::Retry(why)) => (format!("waiting: {why}"), true),
            };
            let kind = text.replace(|c: char| c.is_ascii_digit(), "");
            let first_seen = *seen.entry(if is_retry { &kind } else { &text }.clone()).or_insert_with(Instant::now);
            if first_seen > wait.began() {
                wait.restart();
            }
            if wait.is_expired() {
                let failure =
                    Failure::timed_out(format!("no progress for {} s while {text}", self.progress_timeout.as_secs()));
                return Err(failure.hint(
                    "fix the cause, and repeat the command; --standby and --standby-config correct the way back",
                ));
            }
            let is_news = shown.get(&kind).is_none_or(|at| at.elapsed() >= REPORT_INTERVAL && first_seen > *at);
            if is_news && (!is_retry || first_seen.elapsed() >= Duration::from_secs(1)) {
                self.reporter.note(&text);
                shown.insert(kind, Instant::now());
            }
            wait.pause();
        }
    }
}

impl Clusters for Pair<'_> {
    fn call<A: Api>(
        &mut self,
        side: Side,
        broker: Option<NodeId>,
        request: &A::Request<'_>,
    ) -> Result<Response<A>, Error> {
        let kafka = if side == Side::Primary { &mut *self.primary } else { &mut *self.standby };
        call::<A>(kafka, side, broker, request)
    }

    fn serves<A: Api>(&mut self, side: Side) -> Result<bool, Error> {
        let kafka = if side == Side::Primary { &mut *self.primary } else { &mut *self.standby };
        kafka.reset_deadline();
        let link = kafka.link(To::Any).map_err(|failure| error_of(side, &failure))?;
        Ok(link.connection().version_of::<A>().is_ok())
    }

    fn call_as_registry(
        &mut self,
        side: Side,
        broker: NodeId,
        request: &ProduceRequest<'_>,
    ) -> Result<Response<Produce>, Error> {
        let mut settings =
            if side == Side::Primary { self.primary.settings() } else { self.standby.settings() }.clone();
        settings.all.insert(
            kq_config::declared!(Client, "client.id").to_owned(),
            Origin { value: CONDITIONAL_CLIENT.to_owned(), from: "default".to_owned() },
        );
        call::<Produce>(&mut Kafka::new(settings), side, Some(broker), request)
    }

    fn on_saved(&mut self, topic: &str, records: usize) {
        *self.saved.entry(topic.to_owned()).or_default() += records as u64;
        self.progress.get_or_insert_with(|| self.reporter.progress("Saving records", 0))(self.saved.values().sum());
    }

    fn merge_schemas(&mut self, active: &[Entry], old: &[Entry]) -> Vec<Entry> {
        let merged = kq_registry::merge::merge(active, old);
        merged.warnings.iter().for_each(|warning| self.reporter.warn(warning));
        merged.records
    }
}

fn call<A: Api>(
    kafka: &mut Kafka,
    side: Side,
    broker: Option<NodeId>,
    request: &A::Request<'_>,
) -> Result<Response<A>, Error> {
    kafka.reset_deadline();
    let is_known = broker.is_none_or(|id| kafka.cluster.brokers.contains_key(&id));
    let refreshed = if is_known { Ok(()) } else { kafka.refresh::<&str>(&[]) };
    refreshed
        .and_then(|()| kafka.call::<A>(broker.map_or(To::Any, To::Broker), request))
        .map_err(|failure| error_of(side, &failure))
}

fn error_of(side: Side, failure: &Failure) -> Error {
    let why = format!("{}: {failure}", side.name());
    if failure.is_authentication() { Error::Refused(why) } else { Error::Retry(why) }
}

/// Tries the address and the login that the primary will use. Returns a warning if this machine cannot reach the address.
///
/// # Errors
/// The login is refused or lacks rights, or the address leads to another cluster.
pub fn check_way_back(way_back: &mut Kafka, standby: &mut Kafka, mirror: &Mirror) -> Result<Option<String>, Failure> {
    let refuse = |why: String| {
        let failure = Failure::new("FAILBACK_REFUSED", format!("the primary could not copy the standby: {why}"));
        Err(failure.hint("correct --standby or --standby-config; nothing was changed"))
    };
    let topics: Vec<&str> = mirror.topics.iter().map(|topic| topic.name.as_str()).collect();
    match way_back.refresh(&topics) {
        Err(failure) if failure.is_authentication() => return refuse(failure.to_string()),
        Err(failure) => return Ok(Some(format!("this machine cannot check --standby: {failure}"))),
        Ok(()) if way_back.cluster.id != standby.cluster.id => {
            return refuse("the address leads to another cluster".to_owned());
        }
        Ok(()) => {}
    }
    lacking_right(way_back, standby, mirror)?.map_or(Ok(None), |right| refuse(format!("the login lacks {right}")))
}

/// A right that the primary's mirror needs on the standby, and that its login lacks.
fn lacking_right(way_back: &mut Kafka, standby: &mut Kafka, mirror: &Mirror) -> Result<Option<String>, Failure> {
    let topics = mirror
        .topics
        .iter()
        .map(|topic| MetadataRequestTopic { name: Some(topic.name.as_str().into()), ..Default::default() });
    let request = MetadataRequest {
        topics: Some(topics.collect()),
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true,
        ..Default::default()
    };
    let answer = way_back.call::<Metadata>(To::Any, &request)?;
    if let Some((topic, operation)) = lacks_right(&answer.read()?, &[Operation::Read, Operation::DescribeConfigs]) {
        return Ok(Some(format!("{} on topic {topic}", operation.name())));
    }
    let request = DescribeClusterRequest { include_cluster_authorized_operations: true, ..Default::default() };
    let operations = way_back.call::<DescribeCluster>(To::Any, &request)?.read()?.cluster_authorized_operations;
    for (setting, operation) in [
        (kq_config::declared!(Mirror, "acls.enable"), Operation::Describe),
        (kq_config::declared!(Mirror, "users.enable"), Operation::Alter),
    ] {
        let is_copied = mirror.settings.get(setting).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        if is_copied && operations & (1 << operation.code()) == 0 {
            return Ok(Some(format!("{} on the cluster, which {setting} needs", operation.name())));
        }
    }
    // A hidden group would keep its old offsets on the primary.
    let Ok(groups) = list_groups(standby, &[], &[]) else { return Ok(None) };
    let mut groups: Vec<String> = groups.into_iter().map(|listing| listing.group).collect();
    retain_copied_groups(&mirror.settings, &mut groups);
    way_back.reset_deadline();
    let request = FindCoordinatorRequest {
        coordinator_keys: groups.iter().map(|group| group.as_str().into()).collect(),
        ..Default::default()
    };
    let answer = way_back.call::<FindCoordinator>(To::Any, &request)?;
    let hidden = answer
        .read()?
        .coordinators
        .into_iter()
        .find(|found| ErrorCode::from_code(found.error_code) == ErrorCode::GroupAuthorizationFailed);
    Ok(hidden.map(|found| format!("DESCRIBE on group {}", &*found.key)))
}

fn refusal(why: &str) -> Failure {
    let failure = |message| Failure::new("FAILBACK_REFUSED", message);
    match why.strip_suffix(')').and_then(|why| why.rsplit_once(" (hint: ")) {
        Some((message, hint)) => failure(message).hint(hint),
        None => failure(why),
    }
}
