//! Whether a broker serves: versions and metadata are answered, and a record is written.

use super::Bench;
use super::child::unless_stopped;
use super::load::Loaded;
use crate::args::ConnectArgs;
use crate::failure::Failure;
use crate::kafka::{Kafka, PRODUCE_VERSION_MAX, Settings, To};
use crate::profile::Profiles;
use crate::time::now_ms;
use crate::ui::Loudness;
use kq::api::delete_topics::{DeleteTopicState, DeleteTopics, DeleteTopicsRequest};
use kq::api::find_coordinator::{FindCoordinator, FindCoordinatorRequest};
use kq::api::produce::{PartitionProduceData, Produce, ProduceRequest, TopicProduceData};
use kq::error::ErrorCode;
use kq::record::{Builder, Codec};
use kq::wire::Records;
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

/// Between two attempts while a broker starts.
const ATTEMPT_PAUSE: Duration = Duration::from_millis(1);
/// How long one connection attempt may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long one step of the preparations may take.
const STEP_TIMEOUT: Duration = Duration::from_secs(120);

/// What a broker that serves can be asked for.
#[derive(Clone, Copy, Debug)]
pub struct Sign<'a> {
    /// The topic that is written to. It is made when it is missing, with as many replicas as the broker's settings say.
    pub topic: &'a str,
    /// The partition that is written to.
    pub partition: i32,
    /// So many brokers are to know each other.
    pub brokers: usize,
}

/// A client of a broker under test, or of several: `host:port,…`.
///
/// # Errors
/// None for addresses of loopback.
pub fn client(address: impl ToString) -> Result<Kafka, Failure> {
    let connect = ConnectArgs { bootstrap_server: Some(address.to_string()), ..Default::default() };
    let settings = Settings::resolve(&connect, Some(STEP_TIMEOUT), &Profiles::default())?;
    Ok(Kafka::new(settings, Loudness::Quiet))
}

/// Makes a topic, unless it is there, and waits until it can be used.
///
/// # Errors
/// When the broker does not want to.
pub fn make_topic(kafka: &mut Kafka, name: &str, partitions: u32) -> Result<(), Failure> {
    create(kafka, name, partitions)?;
    kafka.await_topics(&[name])
}

/// As [`make_topic`], and does not wait.
///
/// # Errors
/// When the broker does not want to.
pub fn create(kafka: &mut Kafka, name: &str, partitions: u32) -> Result<(), Failure> {
    kafka.ensure_topic(name, i32::try_from(partitions).unwrap_or(i32::MAX), None)
}

/// Gives `work` the name of a topic that takes records, and deletes that afterwards: brokers that go on do not fill the disk.
///
/// # Errors
/// When the brokers do not want to, and those of `work`.
pub fn with_new_topic<T>(
    bench: &Bench<'_>,
    brokers: &dyn Loaded,
    partitions: u32,
    work: impl FnOnce(&str) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let (mut kafka, name) = (client(brokers.bootstrap())?, format!("load-{}", now_ms()));
    make_topic(&mut kafka, &name, partitions)?;
    // Its leader may hear of it later than who was asked.
    let mut retry = kafka.retry();
    while let Err(failure) = write_one(&mut kafka, &name, 0) {
        unless_stopped(&bench.stop)?;
        if !kafka.pause(&mut retry) {
            return Err(failure);
        }
    }
    let done = work(&name)?;
    kafka.begin_anew();
    let request = DeleteTopicsRequest {
        topics: vec![DeleteTopicState { name: Some(name.as_str().into()), ..Default::default() }],
        topic_names: vec![name.as_str().into()],
        timeout_ms: kafka.timeout_ms(),
    };
    let answer = kafka.call::<DeleteTopics>(To::Controller, &request)?;
    let code = answer.read()?.responses.first().map_or(ErrorCode::None, |it| ErrorCode::from_code(it.error_code));
    match code {
        // When the controller changes meanwhile, the next one is asked too.
        ErrorCode::None | ErrorCode::UnknownTopicOrPartition => Ok(done),
        code => Err(Failure::answered(code, format!("topic {name}"), None)),
    }
}

/// Writes one record and waits until it counts.
fn write_one(kafka: &mut Kafka, topic: &str, partition: i32) -> Result<(), Failure> {
    kafka.require_topics(&[topic])?;
    let leader = kafka.cluster.leader(topic, partition).map_err(|code| Failure::answered(code, topic, None))?.id;
    let deadline = kafka.deadline();
    let mut batch = Builder::new(Codec::None, None);
    batch.push(now_ms(), None, Some(b"serving?"), &[]);
    let batch = batch.finish();
    let data = PartitionProduceData { index: partition, records: Some(Records::Bytes(batch.as_slice().into())) };
    let request = ProduceRequest {
        acks: -1,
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
    if code.is_none() { Ok(()) } else { Err(Failure::answered(code, topic, None)) }
}

fn attempt(address: SocketAddr, &Sign { topic, partition, brokers }: &Sign<'_>) -> Result<(), Failure> {
    let mut kafka = client(address)?;
    kafka.refresh(&[topic])?;
    if kafka.cluster.brokers.len() < brokers {
        return Err(Failure::new("NOT_READY", "the broker does not list itself, or not all others, yet"));
    }
    if kafka.cluster.topics.get(topic).is_none_or(|known| known.error == ErrorCode::UnknownTopicOrPartition) {
        make_topic(&mut kafka, topic, 1)?;
    }
    write_one(&mut kafka, topic, partition)
}

/// Waits until the broker gives the sign: a record can be written. `alive` is asked between attempts and ends the waiting with its failure.
///
/// # Errors
/// When the time is up, with the last attempt's failure; when the user interrupts.
pub fn wait(
    address: SocketAddr,
    sign: &Sign<'_>,
    patience: Duration,
    stop: &AtomicBool,
    alive: &mut dyn FnMut() -> Result<(), Failure>,
) -> Result<(), Failure> {
    let deadline = Instant::now() + patience;
    loop {
        // Until somebody listens, an attempt costs nothing.
        let tried = match TcpStream::connect_timeout(&address, CONNECT_TIMEOUT) {
            Ok(_) => attempt(address, sign),
            Err(error) => Err(Failure::new("UNREACHABLE", format!("cannot reach {address}")).because(error)),
        };
        let Err(last) = tried else { return Ok(()) };
        alive()?;
        unless_stopped(stop)?;
        if Instant::now() > deadline {
            let mut failure = Failure::timed_out(format!("{address} did not serve within {patience:?}"));
            failure.causes.push(last.message);
            failure.causes.extend(last.causes);
            failure.hint = None;
            return Err(failure);
        }
        std::thread::sleep(ATTEMPT_PAUSE);
    }
}

/// Whether the broker coordinates consumer groups.
///
/// # Errors
/// When it does not answer.
pub fn has_groups(address: SocketAddr) -> Result<bool, Failure> {
    let mut kafka = client(address)?;
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        let request = FindCoordinatorRequest { coordinator_keys: vec!["compare".into()], ..Default::default() };
        let answer = kafka.call::<FindCoordinator>(To::Any, &request)?;
        let response = answer.read()?;
        let code = response.coordinators.first().map_or(response.error_code, |found| found.error_code);
        let code = ErrorCode::from_code(code);
        if code.is_none() {
            return Ok(true);
        }
        // The topic behind groups is made when the first one asks.
        if !code.is_retriable() || Instant::now() > deadline {
            return Ok(false);
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}
