//! The records that brokers have set aside: lists, reads and discards them.

pub mod copy;
pub mod erase;
pub mod erased;

use crate::admin::brokers;
use crate::connection::{Kafka, To};
use kq::api::manage_set_aside::{DISCARD, LIST, ManageSetAside, ManageSetAsideRequest, ManageSetAsideResponse, READ};
use kq_base::record::crc::crc32c;
use kq_base::types::{ErrorCode, NodeId, TopicId};
use kq_cli_base::failure::Failure;
use kq_cli_base::wait::{self, Wait};
use std::ops::Range;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const DISCARD_WAIT: Duration = Duration::from_secs(30);

/// The records of one partition that a broker has set aside at one time.
#[derive(Clone, Debug)]
pub struct Entry {
    pub broker: NodeId,
    pub path: String,
    pub topic: String,
    pub topic_id: TopicId,
    pub partition: i32,
    pub cause: String,
    pub offsets: Range<i64>,
    pub bytes: i64,
    pub set_aside_at: Option<i64>,
    pub expires_at: Option<i64>,
}

impl Entry {
    /// Other records that later take the same path have another ID.
    pub fn id(&self) -> String {
        let content = format!("{} {:?} {:?}", self.topic_id, self.offsets, self.set_aside_at);
        format!("{}-{:08x}{:04x}", self.broker, crc32c(self.path.as_bytes()), crc32c(content.as_bytes()) & 0xffff)
    }

    fn request(&self, action: i8) -> ManageSetAsideRequest<'_> {
        ManageSetAsideRequest {
            action,
            topic: self.topic.as_str().into(),
            path: self.path.as_str().into(),
            ..Default::default()
        }
    }
}

/// The IDs of all registered brokers, also of those that are down.
fn registered(kafka: &mut Kafka) -> Result<Vec<NodeId>, Failure> {
    Ok(brokers::rows(kafka)?.iter().map(|row| row.broker.id).collect())
}

fn check_broker(kafka: &mut Kafka, id: NodeId) -> Result<(), Failure> {
    if !kafka.cluster.brokers.contains_key(&id) {
        let failure = Failure::new("BROKER_NOT_AVAILABLE", format!("broker {id} is down, and may hold such records"));
        return Err(failure.hint("repeat the command when it is back, or decommission it"));
    }
    if kafka.link(To::Broker(id))?.connection().version_of::<ManageSetAside>().is_err() {
        return Err(Failure::new(
            "UNSUPPORTED_VERSION",
            format!("broker {id} is Apache Kafka, or a kqd before release 0.5.0"),
        ));
    }
    Ok(())
}

fn call<T>(
    kafka: &mut Kafka,
    id: NodeId,
    request: &ManageSetAsideRequest<'_>,
    read: impl FnOnce(&ManageSetAsideResponse<'_>) -> T,
) -> Result<T, Failure> {
    kafka.reset_deadline();
    let answer = kafka.call::<ManageSetAside>(To::Broker(id), request)?;
    let response = answer.read()?;
    let subject = if request.topic.is_empty() { format!("broker {id}") } else { format!("topic {}", &*request.topic) };
    match ErrorCode::from_code(response.error_code) {
        ErrorCode::None => Ok(read(&response)),
        code => Err(Failure::from_error_code(code, subject, response.error_message.as_deref())),
    }
}

/// A broker's entries, and whether it has listed all of its log directories.
fn list_of(kafka: &mut Kafka, broker: NodeId) -> Result<(Vec<Entry>, bool), Failure> {
    check_broker(kafka, broker)?;
    call(kafka, broker, &ManageSetAsideRequest { action: LIST, ..Default::default() }, |response| {
        let entries = response.entries.iter().map(|entry| Entry {
            broker,
            path: entry.path.to_string(),
            topic: entry.topic.to_string(),
            topic_id: entry.topic_id,
            partition: entry.partition_index,
            cause: entry.cause.to_string(),
            offsets: entry.start_offset..entry.end_offset,
            bytes: entry.size_bytes,
            set_aside_at: Some(entry.set_aside_at).filter(|at| *at >= 0),
            expires_at: Some(entry.expires_at).filter(|at| *at >= 0),
        });
        (entries.collect(), response.is_complete)
    })
}

/// All entries, and a failure for each broker that may have more.
pub fn list(kafka: &mut Kafka) -> Result<(Vec<Entry>, Vec<Failure>), Failure> {
    let mut entries = Vec::new();
    let mut failures = Vec::new();
    for id in registered(kafka)? {
        let mut result = list_of(kafka, id);
        // A broker lists its directories just after it has started.
        if matches!(result, Ok((_, false))) {
            wait::pause(5 * POLL_INTERVAL);
            result = list_of(kafka, id);
        }
        match result {
            Ok((found, is_complete)) => {
                entries.extend(found);
                let message = format!("broker {id} has a log directory that is offline or not listed yet");
                failures.extend((!is_complete).then(|| Failure::new("KAFKA_STORAGE_ERROR", message)));
            }
            Err(failure) => failures.push(failure),
        }
    }
    Ok((entries, failures))
}

/// The entries with these IDs.
pub fn find(kafka: &mut Kafka, ids: &[String]) -> Result<Vec<Entry>, Failure> {
    kafka.refresh_all()?;
    let mut listed = std::collections::BTreeMap::new();
    let find = |id: &String| {
        let unknown = || {
            Failure::new("RESOURCE_NOT_FOUND", format!("nothing is set aside as {id}")).hint("see `kq set-aside list`")
        };
        let broker = id.split_once('-').and_then(|(broker, _)| broker.parse().ok()).ok_or_else(unknown)?;
        if let std::collections::btree_map::Entry::Vacant(slot) = listed.entry(broker) {
            slot.insert(list_of(kafka, broker)?.0);
        }
        listed[&broker].iter().find(|entry| entry.id() == *id).cloned().ok_or_else(unknown)
    };
    ids.iter().map(find).collect()
}

/// Returns once the entries are gone.
pub fn discard(kafka: &mut Kafka, entries: &[Entry]) -> Result<(), Failure> {
    entries.iter().try_for_each(|entry| call(kafka, entry.broker, &entry.request(DISCARD), |_| ()))?;
    let mut left = entries.to_vec();
    let mut wait = Wait::every(POLL_INTERVAL).within(DISCARD_WAIT);
    while let Some(first) = left.first().cloned() {
        let paths: Vec<String> = list_of(kafka, first.broker)?.0.into_iter().map(|it| it.path).collect();
        let count = left.len();
        left.retain(|entry| entry.broker != first.broker || paths.contains(&entry.path));
        if left.len() < count {
            wait.restart();
        } else if !wait.next_attempt() {
            let failure = Failure::timed_out(format!("broker {} has not removed {}", first.broker, first.path));
            return Err(failure.hint("`kq logs --level warn` shows why"));
        }
    }
    Ok(())
}

/// Passes the intact batches to `visit`, some at a time. Returns the number of damaged bytes.
fn read(
    kafka: &mut Kafka,
    entry: &Entry,
    mut visit: impl FnMut(&mut Kafka, &[u8]) -> Result<(), Failure>,
) -> Result<i64, Failure> {
    let mut request = entry.request(READ);
    let mut damaged_bytes = 0;
    while request.segment >= 0 {
        let (batches, next) = call(kafka, entry.broker, &request, |response| {
            damaged_bytes += response.damaged_bytes;
            (response.batches.to_vec(), (response.next_segment, response.next_position))
        })?;
        visit(kafka, &batches)?;
        (request.segment, request.position) = next;
    }
    Ok(damaged_bytes)
}
