//! The workload of `kq bench consume`. Each connection fetches its partitions and sends the next request as soon as the
//! response arrives. Records are counted from batch headers, and checksums are verified only on request.

use super::engine::Load;
use super::outbox::Outbox;
use super::stats::{Errors, Reporter, Stats};
use kq::api::Api;
use kq::api::fetch::{Fetch, FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData};
use kq::client::ClientError;
use kq_base::record::{batches, check};
use kq_base::types::ErrorCode;
use kq_base::wire::header::{RequestHeader, decode_response};
use kq_base::wire::{Message, Reader, Writer};
use kq_cli_base::failure::Failure;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Whether batch checksums are verified.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verify {
    Checksums,
    Nothing,
}

/// The action to take at the end of a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AtEnd {
    /// Stop reading the partition.
    Stop,
    /// Restart from the beginning.
    Restart,
}

/// Parameters of the consume workload.
pub struct Plan {
    pub topic: String,
    pub client_id: String,
    /// The Fetch API version.
    pub version: i16,
    /// Stop after this many records.
    pub records: u64,
    /// Maximum bytes per partition in a response.
    pub fetch_bytes: i32,
    /// Maximum bytes per response.
    pub response_bytes_max: i32,
    /// Stop after this duration.
    pub duration: Option<Duration>,
    /// Timeout for each request.
    pub request_timeout: Duration,
    pub verify: Verify,
    pub at_end: AtEnd,
}

/// The read position in one partition.
#[derive(Clone, Copy, Debug)]
pub struct PartitionCursor {
    pub partition: i32,
    /// The log start offset.
    pub start: i64,
    /// The next offset to fetch.
    pub next: i64,
    /// The end offset when the benchmark started.
    pub end: i64,
}

/// The state of one connection.
pub struct ConsumerConnection {
    cursors: Vec<PartitionCursor>,
    sent_at: Option<Instant>,
    correlation_id: i32,
    alive: bool,
}

impl ConsumerConnection {
    /// Creates the state of a connection that reads the given partitions.
    pub fn new(cursors: Vec<PartitionCursor>) -> ConsumerConnection {
        ConsumerConnection { cursors, sent_at: None, correlation_id: 0, alive: true }
    }

    fn is_finished(&self) -> bool {
        self.cursors.iter().all(|cursor| cursor.next >= cursor.end)
    }
}

/// The state of a running consume benchmark.
pub struct ConsumeLoad {
    plan: Plan,
    connections: Vec<ConsumerConnection>,
    idle: VecDeque<usize>,
    started: Option<Instant>,
    over: bool,
    reporter: Reporter,
    /// Statistics of everything read. Latencies are per request.
    pub all: Stats,
    /// Number of failed requests, by error.
    pub errors: Errors,
    /// The first failure, for the error message.
    pub first_failure: Option<Failure>,
}

impl ConsumeLoad {
    pub fn new(plan: Plan, connections: Vec<ConsumerConnection>, reporter: Reporter) -> ConsumeLoad {
        ConsumeLoad {
            plan,
            idle: (0..connections.len()).collect(),
            connections,
            started: None,
            over: false,
            reporter,
            all: Stats::default(),
            errors: Errors::new(),
            first_failure: None,
        }
    }

    fn is_over(&self, now: Instant) -> bool {
        let late =
            |limit: Duration| self.started.is_some_and(|started| now.saturating_duration_since(started) >= limit);
        self.all.records >= self.plan.records || self.plan.duration.is_some_and(late)
    }

    fn fail(&mut self, failure: Failure) {
        *self.errors.entry(failure.code.clone()).or_default() += 1;
        self.first_failure.get_or_insert(failure);
    }

    /// Counts the records and bytes fetched from one partition and advances its position.
    fn count(plan: &Plan, cursor: &mut PartitionCursor, data: &PartitionData<'_>) -> Result<(u64, u64), Failure> {
        let what = |offset: i64| format!("topic {}, partition {} at offset {offset}", plan.topic, cursor.partition);
        let code = ErrorCode::from_code(data.error_code);
        if !code.is_none() {
            return Err(Failure::from_error_code(code, what(cursor.next), None));
        }
        let bytes = data.records.as_ref().map_or(&[][..], |records| records.bytes());
        let mut records = 0;
        let mut size = 0;
        let mut next = cursor.next;
        let damaged = |offset: i64, error| Failure::new("CORRUPT_MESSAGE", what(offset)).because(error);
        // The last batch may be truncated, in which case it is fetched again.
        for found in batches(bytes) {
            let (header, batch) = found.map_err(|error| damaged(next, error))?;
            if plan.verify == Verify::Checksums {
                check(batch).map_err(|error| damaged(header.base_offset, error))?;
            }
            if header.last_offset() >= next {
                records += u64::try_from(header.count).unwrap_or(0);
                size += batch.len() as u64;
                next = header.next_offset();
            }
        }
        if next == cursor.next && !bytes.is_empty() {
            return Err(Failure::new(
                "RECORD_TOO_LARGE",
                format!("{}: the next batch is larger than the fetch size", what(next)),
            )
            .hint("raise --fetch-size"));
        }
        cursor.next = next;
        Ok((records, size))
    }

    fn take(&mut self, connection: usize, frame: &[u8]) -> Result<(u64, u64), Failure> {
        let version = self.plan.version;
        let mut reader = Reader::new(frame);
        decode_response(&mut reader, Fetch::KEY, version >= <FetchResponse<'_> as Message<'_>>::FLEXIBLE_FROM)?;
        let response = FetchResponse::read_prefix(frame.get(reader.position()..).unwrap_or_default(), version)?;
        let code = ErrorCode::from_code(response.error_code);
        if !code.is_none() {
            return Err(Failure::from_error_code(code, format!("topic {}", self.plan.topic), None));
        }
        let mut records = 0;
        let mut bytes = 0;
        let state = &mut self.connections[connection];
        for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
            let cursor = state.cursors.iter_mut().find(|cursor| cursor.partition == data.partition_index);
            let Some(cursor) = cursor else { continue };
            let (more_records, more_bytes) = ConsumeLoad::count(&self.plan, cursor, data)?;
            records += more_records;
            bytes += more_bytes;
            if cursor.next >= cursor.end && self.plan.at_end == AtEnd::Restart {
                cursor.next = cursor.start;
            }
        }
        // Rotate the partitions so that each one gets to be first in the request.
        let turn = usize::from(state.cursors.len() > 1);
        state.cursors.rotate_left(turn);
        Ok((records, bytes))
    }
}

impl Load for ConsumeLoad {
    fn ready(&mut self, now: Instant) -> Option<usize> {
        self.over = self.over || self.is_over(now);
        if self.over {
            return None;
        }
        self.started.get_or_insert(now);
        while let Some(connection) = self.idle.pop_front() {
            if self.connections[connection].alive && !self.connections[connection].is_finished() {
                return Some(connection);
            }
        }
        None
    }

    fn put(&mut self, now: Instant, connection: usize, out: &mut Outbox) {
        let state = &mut self.connections[connection];
        state.sent_at = Some(now);
        state.correlation_id = state.correlation_id.wrapping_add(1);
        let open = state.cursors.iter().filter(|cursor| cursor.next < cursor.end);
        let partitions = open.map(|cursor| FetchPartition {
            partition: cursor.partition,
            fetch_offset: cursor.next,
            partition_max_bytes: self.plan.fetch_bytes,
            ..Default::default()
        });
        let topic = FetchTopic {
            topic: self.plan.topic.as_str().into(),
            partitions: partitions.collect(),
            ..Default::default()
        };
        let request = FetchRequest {
            max_wait_ms: 500,
            min_bytes: 1,
            max_bytes: self.plan.response_bytes_max,
            topics: vec![topic],
            ..Default::default()
        };
        let version = self.plan.version;
        let header = RequestHeader {
            api_key: Fetch::KEY,
            api_version: version,
            correlation_id: state.correlation_id,
            client_id: Some(self.plan.client_id.as_str().into()),
        };
        let mut writer = Writer::with_capacity(128);
        writer.u32(0);
        header.encode(&mut writer, version >= <FetchRequest<'_> as Message<'_>>::FLEXIBLE_FROM);
        request.write(&mut writer, version);
        let length = writer.len() - 4;
        writer.patch_u32(0, u32::try_from(length).unwrap_or(0));
        out.put(writer.as_bytes());
    }

    fn due(&self) -> Option<Instant> {
        None
    }

    fn answered(&mut self, now: Instant, connection: usize, frame: &[u8]) -> Result<(), Failure> {
        let got = frame.first_chunk::<4>().map_or(-1, |bytes| i32::from_be_bytes(*bytes));
        let state = &mut self.connections[connection];
        let expected = state.sent_at.map(|_| state.correlation_id);
        let Some(asked) = state.sent_at.take().filter(|_| expected == Some(got)) else {
            return Err(ClientError::OutOfOrder { expected, got }.into());
        };
        let (records, bytes) = self.take(connection, frame)?;
        self.all.add(asked, now, records, bytes, 1);
        self.reporter.add(asked, now, records, bytes);
        self.idle.push_back(connection);
        Ok(())
    }

    fn lost(&mut self, connection: usize, why: Failure) {
        let state = &mut self.connections[connection];
        state.alive = false;
        state.sent_at = None;
        self.fail(why);
    }

    fn tick(&mut self, now: Instant) -> Option<usize> {
        self.reporter.at(now, self.all.records, "read");
        let timeout = self.plan.request_timeout;
        let late = |connection: &ConsumerConnection| {
            connection.sent_at.is_some_and(|asked| now.saturating_duration_since(asked) > timeout)
        };
        self.connections.iter().position(late)
    }

    fn is_done(&self) -> bool {
        let idle = |connection: &ConsumerConnection| {
            connection.sent_at.is_none() && (self.over || !connection.alive || connection.is_finished())
        };
        self.connections.iter().all(idle)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq::api::fetch::FetchableTopicResponse;
    use kq_base::record::{Builder, Codec};
    use kq_base::wire::Records;
    use kq_base::wire::header::encode_response;
    use kq_client::connection::FETCH_VERSION_MAX;

    fn reading(records: u64, verify: Verify, at_end: AtEnd) -> ConsumeLoad {
        let plan = Plan {
            topic: "t".into(),
            client_id: "kq".into(),
            version: FETCH_VERSION_MAX,
            records,
            fetch_bytes: 1 << 20,
            response_bytes_max: 50 << 20,
            duration: None,
            request_timeout: Duration::from_secs(30),
            verify,
            at_end,
        };
        let connection = ConsumerConnection::new(vec![PartitionCursor { partition: 0, start: 0, next: 0, end: 4 }]);
        let reporter = Reporter::new(Duration::from_secs(3_600), |_, _| {});
        ConsumeLoad::new(plan, vec![connection], reporter)
    }

    fn batch(base_offset: i64) -> Vec<u8> {
        let mut builder = Builder::new(Codec::None, None);
        (0..2).for_each(|_| builder.push(1, None, Some(b"value"), &[]));
        builder.set_position(base_offset, 0);
        builder.finish()
    }

    fn answer(correlation_id: i32, error: ErrorCode, records: &[u8]) -> Vec<u8> {
        let data = PartitionData {
            error_code: error.code(),
            records: Some(Records::Bytes(records.into())),
            ..Default::default()
        };
        let topic = FetchableTopicResponse { topic: "t".into(), partitions: vec![data], ..Default::default() };
        let mut writer = Writer::new();
        encode_response(&mut writer, Fetch::KEY, correlation_id, true);
        FetchResponse { responses: vec![topic], ..Default::default() }.write(&mut writer, FETCH_VERSION_MAX);
        writer.into_bytes()
    }

    /// Sends a request if one is ready and responds to it. Returns the requested offset.
    fn round(reading: &mut ConsumeLoad, correlation_id: i32, error: ErrorCode, records: &[u8]) -> Option<i64> {
        let now = Instant::now();
        let connection = reading.ready(now)?;
        let mut out = Outbox::default();
        reading.put(now, connection, &mut out);
        let mut bytes = Vec::new();
        out.write(&mut bytes).unwrap();
        let mut reader = Reader::new(&bytes[4..]);
        RequestHeader::decode(&mut reader, true).unwrap();
        let request = FetchRequest::read(&bytes[4 + reader.position()..], FETCH_VERSION_MAX).unwrap();
        let offset = request.topics[0].partitions[0].fetch_offset;
        if let Err(failure) = reading.answered(now, connection, &answer(correlation_id, error, records)) {
            reading.lost(connection, failure);
        }
        Some(offset)
    }

    #[test]
    fn whole_batches_are_counted_to_the_end() {
        let mut reading = reading(u64::MAX, Verify::Checksums, AtEnd::Stop);
        let one = batch(0);
        let two = batch(2);
        let cut = [one.as_slice(), &two[..two.len() - 1]].concat();
        assert_eq!(round(&mut reading, 1, ErrorCode::None, &cut), Some(0));
        assert_eq!(round(&mut reading, 2, ErrorCode::None, &two), Some(2));
        assert_eq!(round(&mut reading, 3, ErrorCode::None, &two), None);
        assert!(reading.is_done());
        let bytes = (one.len() + two.len()) as u64;
        assert_eq!((reading.all.records, reading.all.requests, reading.all.bytes), (4, 2, bytes));
    }

    #[test]
    fn reading_restarts_until_the_record_count_is_reached() {
        let mut reading = reading(7, Verify::Nothing, AtEnd::Restart);
        let all = [batch(0), batch(2)].concat();
        assert_eq!(round(&mut reading, 1, ErrorCode::None, &all), Some(0));
        assert_eq!(round(&mut reading, 2, ErrorCode::None, &all), Some(0));
        assert_eq!(round(&mut reading, 3, ErrorCode::None, &all), None);
        assert!(reading.is_done() && reading.all.records == 8);
    }

    #[test]
    fn corruption_and_errors_end_the_run() {
        let mut bad = batch(0);
        *bad.last_mut().unwrap() ^= 1;
        for (verify, want) in [(Verify::Checksums, Some("CORRUPT_MESSAGE")), (Verify::Nothing, None)] {
            let mut reading = reading(u64::MAX, verify, AtEnd::Stop);
            round(&mut reading, 1, ErrorCode::None, &bad);
            assert_eq!(reading.first_failure.as_ref().map(|failure| failure.code.as_str()), want);
        }
        let mut reading = reading(u64::MAX, Verify::Nothing, AtEnd::Stop);
        round(&mut reading, 1, ErrorCode::NotLeaderOrFollower, &[]);
        assert!(reading.is_done() && reading.errors["NOT_LEADER_OR_FOLLOWER"] == 1);
        let whole = batch(0);
        let mut stuck = super::tests::reading(u64::MAX, Verify::Nothing, AtEnd::Stop);
        round(&mut stuck, 1, ErrorCode::None, &whole[..whole.len() - 1]);
        assert_eq!(stuck.errors["RECORD_TOO_LARGE"], 1);
    }
}
