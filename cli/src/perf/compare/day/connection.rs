//! A connection to a partition's leader. It only copies records, so that even an unoptimized kq can fill a link.

use crate::client::connection::{DISCONNECTED, FETCH_VERSION_MAX, Kafka, PRODUCE_VERSION_MAX};
use crate::failure::{Failure, PROTOCOL_ERROR};
use crate::perf::compare::child::{check_interrupt, pause};
use crate::perf::frame::{decode, encode};
use kq::api::fetch::{Fetch, FetchPartition, FetchRequest, FetchTopic};
use kq::api::produce::{PartitionProduceData, Produce, ProduceRequest, TopicProduceData};
use kq::error::ErrorCode;
use kq::record::batches;
use kq::wire::Records;
use std::io::{self, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

/// These four are the defaults of Kafka's Java clients.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const FETCH_WAIT_MS: i32 = 500;
const FETCH_BYTES: i32 = 1 << 20;

const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_BYTES_MAX: usize = 4 << 20;
const CLIENT_ID: &str = "kq-day";
/// One request is in flight at a time, and a failure closes the connection.
const CORRELATION_ID: i32 = 1;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Acks {
    One = 1,
    All = -1,
}

pub(super) struct LeaderConnection {
    metadata: Kafka,
    topic: &'static str,
    partition: i32,
    socket: Option<TcpStream>,
    buffer: Vec<u8>,
}

pub(super) fn metadata_client(bootstrap: &str) -> Kafka {
    Kafka::with_bootstrap(bootstrap, CONNECT_TIMEOUT).expect("the brokers' addresses are valid")
}

/// Repeats `attempt` with a backoff until it succeeds, or until [`RETRY_TIMEOUT`] has passed.
pub(super) fn retry<T>(stop: &AtomicBool, mut attempt: impl FnMut() -> Result<T, Failure>) -> Result<T, Failure> {
    check_interrupt(stop)?;
    let began = Instant::now();
    loop {
        match attempt() {
            Err(_) if began.elapsed() < RETRY_TIMEOUT => pause(RETRY_BACKOFF, stop)?,
            result => return result,
        }
    }
}

pub(super) fn check_code(code: i16, subject: &str) -> Result<(), Failure> {
    let code = ErrorCode::from_code(code);
    if code.is_none() { Ok(()) } else { Err(Failure::from_error_code(code, subject, None)) }
}

impl LeaderConnection {
    /// The leader is looked up for the first request, and again after each failure.
    pub fn new(bootstrap: &str, topic: &'static str, partition: i32) -> LeaderConnection {
        let buffer = vec![0; RESPONSE_BYTES_MAX];
        LeaderConnection { metadata: metadata_client(bootstrap), topic, partition, socket: None, buffer }
    }

    pub fn produce(&mut self, batch: &[u8], acks: Acks) -> Result<(), Failure> {
        let data = PartitionProduceData { index: self.partition, records: Some(Records::Bytes(batch.into())) };
        let topic = TopicProduceData { name: self.topic.into(), partition_data: vec![data], ..Default::default() };
        let request = ProduceRequest {
            acks: acks as i16,
            timeout_ms: REQUEST_TIMEOUT.as_millis() as i32,
            topic_data: vec![topic],
            ..Default::default()
        };
        let frame = encode::<Produce>(&request, PRODUCE_VERSION_MAX, CORRELATION_ID, CLIENT_ID);

        let mut socket = self.take_socket()?;
        let frame = exchange(&mut socket, &frame, &mut self.buffer).map_err(disconnected)?;
        let response = decode::<Produce>(frame, PRODUCE_VERSION_MAX, CORRELATION_ID)?;
        let partition = response.responses.first().and_then(|topic| topic.partition_responses.first());
        check_code(partition.ok_or_else(missing_partition)?.error_code, self.topic)?;
        self.socket = Some(socket);
        Ok(())
    }

    /// Passes the batches at `offset` to `on_batch`, advances `offset`, and returns the high watermark. An offset
    /// that is out of range is reset to 0.
    pub fn fetch(&mut self, offset: &mut i64, mut on_batch: impl FnMut(&[u8])) -> Result<i64, Failure> {
        let wanted = FetchPartition {
            partition: self.partition,
            fetch_offset: *offset,
            partition_max_bytes: FETCH_BYTES,
            ..Default::default()
        };
        let topic = FetchTopic { topic: self.topic.into(), partitions: vec![wanted], ..Default::default() };
        let request =
            FetchRequest { max_wait_ms: FETCH_WAIT_MS, min_bytes: 1, topics: vec![topic], ..Default::default() };
        let frame = encode::<Fetch>(&request, FETCH_VERSION_MAX, CORRELATION_ID, CLIENT_ID);

        let mut socket = self.take_socket()?;
        let frame = exchange(&mut socket, &frame, &mut self.buffer).map_err(disconnected)?;
        let response = decode::<Fetch>(frame, FETCH_VERSION_MAX, CORRELATION_ID)?;
        check_code(response.error_code, self.topic)?;
        let partition = response.responses.first().and_then(|topic| topic.partitions.first());
        let partition = partition.ok_or_else(missing_partition)?;
        if ErrorCode::from_code(partition.error_code) == ErrorCode::OffsetOutOfRange {
            *offset = 0;
        }
        check_code(partition.error_code, self.topic)?;
        self.socket = Some(socket);

        let records = partition.records.as_ref().map(|records| records.bytes()).unwrap_or_default();
        for (header, batch) in batches(records).map_while(Result::ok) {
            on_batch(batch);
            *offset = header.next_offset();
        }
        Ok(partition.high_watermark)
    }

    /// The caller puts the socket back if its request succeeds.
    fn take_socket(&mut self) -> Result<TcpStream, Failure> {
        if let Some(socket) = self.socket.take() {
            return Ok(socket);
        }
        self.metadata.reset_deadline();
        self.metadata.refresh(&[self.topic])?;
        let leader = self.metadata.cluster.leader(self.topic, self.partition);
        let leader = leader.map_err(|code| Failure::from_error_code(code, self.topic, None))?;
        connect(&leader.host, leader.port).map_err(disconnected)
    }
}

fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let address = host.parse::<IpAddr>().map_err(io::Error::other)?;
    let socket = TcpStream::connect_timeout(&SocketAddr::new(address, port), CONNECT_TIMEOUT)?;
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(REQUEST_TIMEOUT))?;
    socket.set_write_timeout(Some(REQUEST_TIMEOUT))?;
    Ok(socket)
}

/// Sends a request and returns the response without its length prefix.
fn exchange<'a>(socket: &mut TcpStream, request: &[u8], buffer: &'a mut [u8]) -> io::Result<&'a [u8]> {
    socket.write_all(request)?;

    let mut prefix = [0; 4];
    socket.read_exact(&mut prefix)?;
    let length = u32::from_be_bytes(prefix) as usize;
    if length > buffer.len() {
        return Err(io::Error::other("the response is too large"));
    }
    socket.read_exact(&mut buffer[..length])?;
    Ok(&buffer[..length])
}

fn disconnected(error: io::Error) -> Failure {
    Failure::new(DISCONNECTED, "no response from the partition's leader").because(error)
}

fn missing_partition() -> Failure {
    Failure::new(PROTOCOL_ERROR, "the response lacks the requested partition")
}
