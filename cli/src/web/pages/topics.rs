//! The list of topics, a topic's partitions, and the creation and deletion of topics.

use super::messages::Messages;
use super::topic_settings::{accepts_loss, ask_about};
use super::{DETAILS_TIMEOUT, SORTING_TIMEOUT, matches_search};
use crate::web::paging::{is_sorted_by, paginate, sort};
use crate::web::request::Request;
use crate::web::route::Reply;
use kq::client::Topic;
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::{Loss, LossKind};
use kq_client::admin::backup::back_up_before_deletion;
use kq_client::admin::configs::{Entity, ineffective_settings};
use kq_client::admin::guard_rails::broker_values;
use kq_client::admin::moves::{moves_if_under_replicated, under_replicated};
use kq_client::admin::propagation::await_partition_counts;
use kq_client::admin::remote_logs::{RemoteLog, describe_remote_logs};
use kq_client::admin::share::wait_settings::ordering_warnings;
use kq_client::admin::topics::create::{self, NewTopics};
use kq_client::admin::topics::{alter, delete, describe};
use kq_client::connection::{Kafka, TopicPartition};
use kq_client::procedures::topics::split_keys::loss_of_more_partitions;
use kq_client::records::offsets::start_offsets_once;
use kq_config::excerpt;
use minijinja::{Value, context};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Maximum number of partitions whose offsets and sizes one page looks up, unless it is sorted by them.
const MEASURED_PARTITIONS_MAX: usize = 2_000;
const MEASURED_COLUMNS: &[&str] = &["start", "end", "records", "bytes", "remote_bytes"];

/// The offsets and the local and remote sizes of some partitions. A lookup that fails leaves its values out.
#[derive(Default)]
struct Measurements {
    offsets: BTreeMap<TopicPartition, (i64, i64)>,
    bytes: BTreeMap<TopicPartition, i64>,
    remote: BTreeMap<TopicPartition, RemoteLog>,
    warning: Option<String>,
    /// The leaders that did not answer.
    silent: BTreeSet<NodeId>,
}

impl Measurements {
    fn fetch(kafka: &mut Kafka, mut keys: Vec<TopicPartition>, timeout: Duration) -> Measurements {
        keys.retain(|key| kafka.cluster.leader(&key.0, key.1).is_ok());
        let mut found = Measurements::default();
        if !keys.is_empty() {
            let result = kafka.with_timeout(timeout, |kafka| found.look_up(kafka, &keys));
            found.warning = result.err().map(|failure| failure.message);
        }
        if found.warning.is_some() {
            kafka.reset_deadline();
            found.silent = start_offsets_once(kafka, &keys, DETAILS_TIMEOUT).silent;
        }
        found
    }

    /// Whether the metadata counts on a broker that did not answer. Without a quorum, it keeps listing dead brokers.
    fn doubts(&self, isr: &[NodeId]) -> bool {
        isr.iter().any(|id| self.silent.contains(id))
    }

    fn doubts_topic(&self, topic: &Topic) -> bool {
        topic.partitions.iter().any(|partition| self.doubts(&partition.isr))
    }

    fn look_up(&mut self, kafka: &mut Kafka, keys: &[TopicPartition]) -> Result<(), Failure> {
        let mut failures = Vec::new();
        let offsets = describe::offsets(kafka, keys, keys, &mut failures)?;
        self.offsets.extend(offsets.into_iter().filter_map(|row| Some((row.key, (row.start?, row.end?)))));
        for size in describe::sizes(kafka, keys)? {
            if kafka.cluster.leader(&size.key.0, size.key.1).is_ok_and(|leader| leader.id == size.broker) {
                self.bytes.insert(size.key, size.bytes);
            }
        }
        let mut topics: Vec<String> = keys.iter().map(|key| key.0.clone()).collect();
        topics.dedup();
        let (remote, unanswered) = describe_remote_logs(kafka, &topics)?;
        self.remote = remote;
        failures.into_iter().chain(unanswered).next().map_or(Ok(()), Err)
    }

    fn records(&self, key: &TopicPartition) -> Option<i64> {
        self.offsets.get(key).map(|(start, end)| end.saturating_sub(*start))
    }

    /// The records and bytes of a topic. Each is known only if it is known for every partition.
    fn totals(&self, topic: &Topic) -> (Option<i64>, Option<i64>) {
        let records = keys(topic).try_fold(0_i64, |sum, key| Some(sum.saturating_add(self.records(&key)?)));
        let bytes = keys(topic).try_fold(0_i64, |sum, key| Some(sum.saturating_add(*self.bytes.get(&key)?)));
        (records, bytes)
    }

    fn remote_bytes(&self, key: &TopicPartition) -> Option<i64> {
        self.remote.get(key).filter(|log| log.remote_end.is_some()).map(|log| log.remote_bytes)
    }

    fn remote_total(&self, topic: &Topic) -> Option<i64> {
        keys(topic).try_fold(0_i64, |sum, key| Some(sum.saturating_add(self.remote_bytes(&key)?)))
    }
}

fn keys(topic: &Topic) -> impl Iterator<Item = TopicPartition> {
    topic.partitions.iter().map(|partition| (topic.name.clone(), partition.index))
}

fn replication_factor(topic: &Topic) -> Option<usize> {
    topic.partitions.first().map(|partition| partition.replicas.len())
}

fn offline_count(topic: &Topic) -> usize {
    topic.partitions.iter().filter(|partition| partition.leader.is_none()).count()
}

/// Counts topics and partitions. Every page keeps the internal ones apart, so that the counts agree.
pub(crate) fn topic_counts<'a>(topics: impl Iterator<Item = &'a Topic>) -> Value {
    let (internal, others): (Vec<&Topic>, Vec<&Topic>) = topics.partition(|topic| topic.internal);
    let partitions = |topics: &[&Topic]| topics.iter().map(|topic| topic.partitions.len()).sum::<usize>();
    context! {
        topics => others.len(),
        partitions => partitions(&others),
        internal_topics => internal.len(),
        internal_partitions => partitions(&internal),
    }
}

pub(crate) fn list(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    kafka.refresh_all()?;
    let matching = kafka.cluster.topics.values().filter(|topic| matches_search(request, &topic.name));
    let counts = topic_counts(matching.clone());
    let with_internal = request.get("internal").is_some();
    let mut topics: Vec<Topic> = matching.filter(|topic| with_internal || !topic.internal).cloned().collect();
    let moves = kafka.with_timeout(DETAILS_TIMEOUT, moves_if_under_replicated);
    let row = |topic: &Topic, found: &Measurements| {
        let (records, bytes) = found.totals(topic);
        let offline = offline_count(topic);
        let under_replicated = under_replicated(topic, &moves);
        context! {
            name => topic.name,
            internal => topic.internal,
            partitions => topic.partitions.len(),
            replication_factor => replication_factor(topic),
            offline,
            under_replicated,
            problems => (offline, under_replicated),
            is_unknown => found.doubts_topic(topic),
            records,
            bytes,
            remote_bytes => found.remote_total(topic),
        }
    };
    let needs_all = is_sorted_by(request, MEASURED_COLUMNS);
    let mut found = Measurements::default();
    if needs_all {
        found = Measurements::fetch(kafka, topics.iter().flat_map(keys).collect(), SORTING_TIMEOUT);
    }
    sort(request, &mut topics, |topic| row(topic, &found));
    let pager = paginate(request, &mut topics)?;
    if !needs_all {
        let mut measured = Vec::new();
        for topic in &topics {
            if measured.len() + topic.partitions.len() <= MEASURED_PARTITIONS_MAX {
                measured.extend(keys(topic));
            }
        }
        found = Measurements::fetch(kafka, measured, DETAILS_TIMEOUT);
    }
    let rows: Vec<Value> = topics.iter().map(|topic| row(topic, &found)).collect();
    let bytes_max = topics.iter().filter_map(|topic| found.totals(topic).1).max();
    let has_remote = !found.remote.is_empty();
    let page = context! { rows, pager, counts, bytes_max, has_remote, warning => found.warning };
    Ok(Reply::page("topics.html", page))
}

fn partition_row(row: &describe::PartitionRow, found: &Measurements) -> Value {
    let key = (row.topic.clone(), row.partition.index);
    let problems = [row.partition.leader.is_none(), row.is_under_min_isr(), row.is_under_replicated()];
    context! {
        index => key.1,
        leader => row.partition.leader,
        replicas => row.partition.replicas,
        isr => row.partition.isr,
        health => if found.doubts(&row.partition.isr) { "unknown" } else { row.health() },
        problems,
        start => found.offsets.get(&key).map(|offsets| offsets.0),
        end => found.offsets.get(&key).map(|offsets| offsets.1),
        records => found.records(&key),
        bytes => found.bytes.get(&key),
        remote_bytes => found.remote_bytes(&key),
        remote_error => found.remote.get(&key).and_then(|log| log.error.as_ref()),
    }
}

pub(crate) fn partitions(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    let described = describe::describe(kafka, &[name.to_owned()], None, false)?;
    let topic = kafka.topic(name)?.clone();
    let moves = kafka.with_timeout(DETAILS_TIMEOUT, moves_if_under_replicated);
    let mut partitions = describe::partition_rows(&described, &BTreeMap::new(), &moves);
    let is_small = topic.partitions.len() <= MEASURED_PARTITIONS_MAX;
    let needs_all = is_small || is_sorted_by(request, MEASURED_COLUMNS);
    let mut found = Measurements::default();
    if needs_all {
        let timeout = if is_small { DETAILS_TIMEOUT } else { SORTING_TIMEOUT };
        found = Measurements::fetch(kafka, keys(&topic).collect(), timeout);
    }
    sort(request, &mut partitions, |row| partition_row(row, &found));
    let pager = paginate(request, &mut partitions)?;
    if !needs_all {
        let shown = partitions.iter().map(|row| (row.topic.clone(), row.partition.index)).collect();
        found = Measurements::fetch(kafka, shown, DETAILS_TIMEOUT);
    }
    let rows: Vec<Value> = partitions.iter().map(|row| partition_row(row, &found)).collect();
    let (records, bytes) = found.totals(&topic);
    let page = context! {
        name,
        rows,
        pager,
        records,
        bytes,
        has_remote => !found.remote.is_empty(),
        remote_bytes => found.remote_total(&topic),
        records_max => found.offsets.keys().filter_map(|key| found.records(key)).max(),
        storage => super::topic_storage::card(kafka, &described),
        partition_count => topic.partitions.len(),
        replication_factor => replication_factor(&topic),
        offline => offline_count(&topic),
        is_unknown => found.doubts_topic(&topic),
        under_replicated => under_replicated(&topic, &moves),
        internal => topic.internal,
        warning => found.warning,
    };
    Ok(Reply::page("topic.html", page))
}

pub(crate) fn creation_form(_: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let values = broker_values(kafka);
    let set = kq_config::guard_rails::LIMITS
        .into_iter()
        .filter_map(|name| Some((name, values.get(name).filter(|value| *value != "0")?)));
    let limits: Vec<String> = set.map(|(name, value)| format!("{name}={value}")).collect();
    Ok(Reply::page("topic_new.html", context! { limits, broker_count => kafka.cluster.brokers.len() }))
}

pub(crate) fn create(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?.trim();
    let mut configs = Vec::new();
    for line in request.get("settings").unwrap_or_default().lines().filter(|line| !line.trim().is_empty()) {
        let Some((setting, value)) = line.split_once('=') else {
            return Err(Failure::usage(format!("settings: `{}` is not in the form NAME=VALUE", excerpt(line))));
        };
        configs.push((setting.trim(), kq_cli_base::units::setting_value(setting.trim(), value.trim())?));
    }
    let configs: Vec<(&str, &str)> = configs.iter().map(|(setting, value)| (*setting, value.as_str())).collect();
    let new = NewTopics {
        names: &[name.to_owned()],
        partitions: request.number("partitions")?,
        replication_factor: request.number("replication_factor")?,
        assignments: &[],
        configs: &configs,
        if_not_exists: false,
        dry_run: false,
    };
    let (rows, mut failures) = create::create(kafka, &new)?;
    if let Some(failure) = failures.pop() {
        // The hint names a flag of `kq topic create`.
        return Err(if failure.is(ErrorCode::TopicAlreadyExists) {
            failure.hint("choose another name")
        } else {
            failure
        });
    }
    let messages = Messages::default();
    let settings = configs.iter().map(|(setting, _)| *setting);
    messages.warn_all(ineffective_settings(kafka, &Entity::Topic(name.to_owned()), settings));
    messages.warn_all(rows.iter().filter_map(|row| row.warning.clone()));
    let notice = messages.notice(&format!("Created topic {name}."));
    Ok(match kafka.await_topics(&[name]) {
        Ok(()) => Reply::redirect("topic", &[("name", name)], &notice),
        Err(_) => Reply::redirect("topics", &[], &notice),
    })
}

pub(crate) fn add_partitions(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    let count = request.number::<i32>("partitions")?.ok_or_else(|| Failure::usage("partitions is required"))?;
    request.confirm(name)?;
    kafka.refresh(&[name])?;
    alter::alter(kafka, name, &[], Some(count), None, true)?;
    if !accepts_loss(request)
        && let Some(loss) = loss_of_growth(kafka, name)
    {
        return Ok(ask_about(request, name, &loss, "topic-grow", &["partitions"]));
    }
    alter::alter(kafka, name, &[], Some(count), None, false)?;
    Ok(Reply::redirect("topic", &[("name", name)], &format!("The topic now has {count} partitions.")))
}

/// Everything that `kq topic alter` asks about before it adds partitions.
fn loss_of_growth(kafka: &mut Kafka, name: &str) -> Option<Loss> {
    let warnings = ordering_warnings(kafka, name);
    let Some(mut loss) = loss_of_more_partitions(kafka, &[name.to_owned()], &[]) else {
        return Loss::of(LossKind::Doubt, "the records of a key may be delivered out of order", warnings);
    };
    loss.details.extend(warnings);
    Some(loss)
}

pub(crate) fn delete(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?.to_owned();
    request.confirm(&name)?;
    let names = std::slice::from_ref(&name);
    kafka.refresh(names)?;
    kafka.topic(&name)?;
    if !accepts_loss(request)
        && let Some(warning) = back_up_before_deletion(kafka, names)
    {
        let loss = Loss { kind: LossKind::Records, summary: warning, details: Vec::new() };
        return Ok(ask_about(request, &name, &loss, "topic-delete", &[]));
    }
    kafka.reset_deadline();
    Failure::of_many(delete::delete(kafka, names, false)?.1, 1)?;
    // The deletion reaches the brokers asynchronously, and the next page should not list the topic.
    await_partition_counts(kafka, names, |count| count == 0);
    Ok(Reply::redirect("topics", &[], &format!("Deleted topic {name}.")))
}
