//! Readiness check and topic helpers. A broker is ready when it answers ApiVersions and Metadata and accepts a record.

use super::child::check_interrupt;
use super::load::LoadTarget;
use crate::compare::bench::Bench;
use kq::api::find_coordinator::{FindCoordinator, FindCoordinatorRequest};
use kq::api::produce::{PartitionProduceData, Produce, ProduceRequest, TopicProduceData};
use kq_base::record::{Builder, Codec};
use kq_base::types::ErrorCode;
use kq_base::wire::Records;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_ms;
use kq_cli_base::wait::Wait;
use kq_client::admin::topics::create::ensure_topic;
use kq_client::admin::topics::delete::delete_topics;
use kq_client::connection::profile::Profiles;
use kq_client::connection::{Kafka, PRODUCE_VERSION_MAX, SettingSources, Settings, To};
use kq_client::records::offsets::{LATEST, list_offsets, select_partitions};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::AtomicBool;
use std::time::Duration;

/// Delay between readiness checks while a broker starts.
const ATTEMPT_PAUSE: Duration = Duration::from_millis(1);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for each setup step.
const STEP_TIMEOUT: Duration = Duration::from_secs(120);
/// The prefix of the topics that are deleted after one run.
pub(crate) const TEMPORARY_PREFIX: &str = "load-";

/// The conditions under which a broker counts as ready.
#[derive(Clone, Copy, Debug)]
pub struct ReadinessCheck<'a> {
    /// The topic to write to. If missing, it is created with the broker's default replication factor.
    pub topic: &'a str,
    /// The partition to write to.
    pub partition: i32,
    /// Minimum number of brokers in the Metadata response.
    pub brokers: usize,
}

/// The `acks` of a Produce request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Acks {
    One = 1,
    All = -1,
}

/// Creates a client for the brokers under test, given as `host:port,…`.
///
/// # Errors
/// Does not fail for loopback addresses.
pub(crate) fn client(address: impl ToString) -> Result<Kafka, Failure> {
    let connect = SettingSources { bootstrap_server: Some(address.to_string()), ..Default::default() };
    let settings = Settings::resolve(&connect, Some(STEP_TIMEOUT), &Profiles::default())?;
    Ok(Kafka::new(settings))
}

/// Creates a topic if it does not exist, and waits until it is usable.
///
/// # Errors
/// Fails if the broker rejects the request.
pub(crate) fn make_topic(kafka: &mut Kafka, name: &str, partitions: u32) -> Result<(), Failure> {
    create(kafka, name, partitions)?;
    kafka.await_topics(&[name])
}

/// Like [`make_topic`], but does not wait.
///
/// # Errors
/// Fails if the broker rejects the request.
pub(crate) fn create(kafka: &mut Kafka, name: &str, partitions: u32) -> Result<(), Failure> {
    ensure_topic(kafka, name, i32::try_from(partitions).unwrap_or(i32::MAX), None)
}

/// Waits until every partition of the topic serves requests, and returns their end offsets in order.
///
/// # Errors
/// Fails if a partition does not become available.
pub(crate) fn end_offsets(kafka: &mut Kafka, topic: &str) -> Result<Vec<i64>, Failure> {
    kafka.reset_deadline();
    kafka.await_topics(&[topic])?;
    let partitions = select_partitions(kafka, topic, &[])?;
    let mut ends = Vec::new();
    for ((_, index), result) in list_offsets(kafka, &partitions, LATEST)? {
        let (end, _) = result.map_err(|code| Failure::from_error_code(code, format!("{topic}-{index}"), None))?;
        ends.push(end);
    }
    Ok(ends)
}

pub(crate) fn temporary_topic_name() -> String {
    format!("{TEMPORARY_PREFIX}{}", now_ms())
}

/// Deletes a topic. The broker removes its files later.
///
/// # Errors
/// Fails if the broker rejects the request.
pub(crate) fn delete_topic(kafka: &mut Kafka, name: &str) -> Result<(), Failure> {
    kafka.reset_deadline();
    match delete_topics(kafka, &[name.to_owned()])? {
        Some(error) => Err(Failure::from_error_code(error.code, format!("topic {name}"), Some(error.message.as_str()))),
        None => Ok(()),
    }
}

/// Creates a writable topic, calls `work` with its name, and then deletes it so that long-lived brokers do not fill the
/// disk.
///
/// # Errors
/// Fails if the brokers reject a request or `work` fails.
pub(crate) fn with_new_topic<T>(
    bench: &Bench<'_>,
    brokers: &dyn LoadTarget,
    partitions: u32,
    work: impl FnOnce(&str) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let mut kafka = client(brokers.bootstrap())?;
    let name = temporary_topic_name();
    make_topic(&mut kafka, &name, partitions)?;
    if partitions > 1 {
        end_offsets(&mut kafka, &name)?;
    }
    // The leader may learn of the topic later than the broker that returned the metadata.
    let mut retry = kafka.retry();
    while let Err(failure) = write_one(&mut kafka, &name, 0) {
        check_interrupt(&bench.stop)?;
        if !retry.after(&failure) {
            return Err(failure);
        }
    }
    let done = work(&name)?;
    delete_topic(&mut kafka, &name)?;
    brokers.settle(bench)?;
    Ok(done)
}

/// Writes one record and waits for the acknowledgement.
fn write_one(kafka: &mut Kafka, topic: &str, partition: i32) -> Result<(), Failure> {
    kafka.require_topics(&[topic])?;
    let mut batch = Builder::new(Codec::None, None);
    batch.push(now_ms(), None, Some(b"serving?"), &[]);
    write_batch(kafka, topic, partition, &batch.finish(), Acks::All)
}

/// Writes a batch to a topic that is in the client's metadata, and waits for the acknowledgement.
///
/// # Errors
/// Fails if the broker rejects the batch. It is not sent again.
pub(crate) fn write_batch(
    kafka: &mut Kafka,
    topic: &str,
    partition: i32,
    batch: &[u8],
    acks: Acks,
) -> Result<(), Failure> {
    let leader = kafka.cluster.leader(topic, partition).map_err(|code| Failure::from_error_code(code, topic, None))?.id;
    let deadline = kafka.deadline();
    let data = PartitionProduceData { index: partition, records: Some(Records::Bytes(batch.into())) };
    let request = ProduceRequest {
        acks: acks as i16,
        timeout_ms: kafka.timeout_ms(),
        topic_data: vec![TopicProduceData { name: topic.into(), partition_data: vec![data], ..Default::default() }],
        ..Default::default()
    };
    let link = kafka.link(To::Broker(leader))?;
    link.send_up_to::<Produce>(&request, PRODUCE_VERSION_MAX)?;
    let answer = link.receive::<Produce>(deadline)?;
    let response = answer.read()?;
    let mut parts = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    let code = parts.next().map_or(ErrorCode::UnknownServerError, |part| ErrorCode::from_code(part.error_code));
    if code.is_none() { Ok(()) } else { Err(Failure::from_error_code(code, topic, None)) }
}

fn attempt(
    address: SocketAddr,
    &ReadinessCheck { topic, partition, brokers }: &ReadinessCheck<'_>,
) -> Result<(), Failure> {
    let mut kafka = client(address)?;
    kafka.refresh(&[topic])?;
    if kafka.cluster.brokers.len() < brokers {
        return Err(Failure::new("NOT_READY", "the Metadata response does not list all brokers yet"));
    }
    if kafka.cluster.topics.get(topic).is_none_or(|known| known.error == ErrorCode::UnknownTopicOrPartition) {
        make_topic(&mut kafka, topic, 1)?;
    }
    write_one(&mut kafka, topic, partition)
}

/// Waits until the broker passes the readiness check. `alive` is called between attempts, and an error from it ends the
/// wait.
///
/// # Errors
/// Fails on timeout, with the last attempt's error as the cause, or if the user interrupts.
pub(crate) fn wait(
    address: SocketAddr,
    sign: &ReadinessCheck<'_>,
    timeout: Duration,
    stop: &AtomicBool,
    alive: &mut dyn FnMut() -> Result<(), Failure>,
) -> Result<(), Failure> {
    let wait = Wait::every(ATTEMPT_PAUSE).within(timeout).stop_on(stop);
    loop {
        // A plain connect is a cheap check until the broker is listening.
        let tried = match TcpStream::connect_timeout(&address, CONNECT_TIMEOUT) {
            Ok(_) => attempt(address, sign),
            Err(error) => Err(Failure::new("UNREACHABLE", format!("cannot reach {address}")).because(error)),
        };
        let Err(last) = tried else { return Ok(()) };
        alive()?;
        if !wait.next_attempt() {
            check_interrupt(stop)?;
            let mut failure = Failure::timed_out(format!("{address} did not become ready within {timeout:?}"));
            failure.causes.push(last.message);
            failure.causes.extend(last.causes);
            failure.hint = None;
            return Err(failure);
        }
    }
}

/// Whether the broker supports consumer groups.
///
/// # Errors
/// Fails if the broker does not respond.
pub(crate) fn has_groups(address: SocketAddr) -> Result<bool, Failure> {
    let mut kafka = client(address)?;
    let wait = Wait::every(Duration::from_millis(100)).within(Duration::from_secs(20));
    loop {
        let request = FindCoordinatorRequest {
            key: "compare".into(),
            coordinator_keys: vec!["compare".into()],
            ..Default::default()
        };
        let answer = kafka.call::<FindCoordinator>(To::Any, &request)?;
        let response = answer.read()?;
        let code = response.coordinators.first().map_or(response.error_code, |found| found.error_code);
        let code = ErrorCode::from_code(code);
        if code.is_none() {
            return Ok(true);
        }
        // The first FindCoordinator request triggers the creation of `__consumer_offsets`.
        if !code.is_retriable() || !wait.next_attempt() {
            return Ok(false);
        }
    }
}
