//! Prepares the produce workload: its plan from the client settings, and its connections.

use super::{Plan, ProducerConnection};
use crate::frame::FixedFields;
use crate::payload::Values;
use crate::targets::ConnectionTarget;
use kq::api::init_producer_id::{InitProducerId, InitProducerIdRequest};
use kq::api::produce::Produce;
use kq_base::record::{Builder, Codec, HEADER_BYTES};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_client::connection::{Kafka, Link, PRODUCE_VERSION_MAX, Settings, Stream};
use std::time::Duration;

/// Maximum size of a request, far above the limits that brokers use.
const REQUEST_BYTES_MAX: u64 = 512 << 20;

/// The streams for the engine, with their addresses, and the workload's state for each.
type Connections = (Vec<(Stream, String)>, Vec<ProducerConnection>);

impl Plan {
    /// Reads Kafka's producer settings, which `codec` and `acks` override. The plan has no records yet.
    ///
    /// # Errors
    /// Returns a usage error for an invalid value.
    pub fn new(topic: &str, settings: &Settings, codec: Option<&str>, acks: Option<&str>) -> Result<Plan, Failure> {
        let codec = codec.or(settings.get(kq_config::declared!(Client, "compression.type"))).unwrap_or("none");
        let codec = Codec::from_name(codec)
            .ok_or_else(|| Failure::usage(format!("compression {codec}: expected none, gzip, snappy, lz4 or zstd")))?;
        let acks = match acks.or(settings.get(kq_config::declared!(Client, "acks"))).unwrap_or("all") {
            "all" | "-1" => -1,
            "1" => 1,
            "0" => 0,
            other => return Err(Failure::usage(format!("acks={other}: expected all, 1 or 0"))),
        };
        let in_flight = settings
            .number(kq_config::declared!(Client, "max.in.flight.requests.per.connection"))?
            .unwrap_or(5)
            .clamp(1, 1_024);
        Ok(Plan {
            fixed: FixedFields {
                topic: topic.into(),
                client_id: settings.client_id().into(),
                acks,
                timeout_ms: i32::try_from(settings.request_timeout.as_millis()).unwrap_or(i32::MAX),
                version: PRODUCE_VERSION_MAX,
            },
            codec,
            records: 0,
            records_per_batch: 1,
            warmup_records: 0,
            rate: None,
            duration: None,
            in_flight: usize::try_from(in_flight).unwrap_or(5),
            request_timeout: settings.request_timeout + Duration::from_secs(1),
        })
    }

    /// Sets the number of records and their rate. A negative `throughput` means unthrottled.
    ///
    /// # Errors
    /// Returns a usage error if no record would be measured.
    pub fn set_load(&mut self, records: u64, warmup_records: u64, throughput: f64) -> Result<(), Failure> {
        if throughput == 0.0 || throughput.is_nan() {
            return Err(Failure::usage("--throughput 0 would send nothing; use -1 for unthrottled"));
        }
        if warmup_records >= records {
            return Err(Failure::usage("--warmup-records must be less than --num-records"));
        }
        self.records = records;
        self.warmup_records = warmup_records;
        self.rate = (throughput > 0.0).then_some(throughput);
        Ok(())
    }

    /// Sets the size of a batch: `records`, or else as many as fit in `bytes`, or else in `batch.size`.
    ///
    /// # Errors
    /// Returns a usage error if a request would be too large.
    pub fn set_batch(
        &mut self,
        settings: &Settings,
        values: &Values,
        bytes: Option<usize>,
        records: Option<u64>,
    ) -> Result<(), Failure> {
        let longest = vec![0; values.longest()];
        let record_bytes = exact_size(&longest);
        let batch_size = match bytes {
            Some(bytes) => bytes as u64,
            None => settings.number(kq_config::declared!(Client, "batch.size"))?.unwrap_or(16_384),
        };
        let room = batch_size.saturating_sub(HEADER_BYTES as u64);
        let records = records.unwrap_or((room / record_bytes).max(1));
        if records.saturating_mul(record_bytes) > REQUEST_BYTES_MAX {
            return Err(Failure::usage(format!(
                "{records} records of {record_bytes} bytes are too many for one request"
            )));
        }
        self.records_per_batch = records;
        Ok(())
    }

    /// Opens a connection for each target, and selects a Produce version that all of them support.
    ///
    /// # Errors
    /// Fails if a leader cannot be reached or refuses a producer ID.
    pub fn connect(
        &mut self,
        kafka: &mut Kafka,
        targets: &[ConnectionTarget],
        idempotent: bool,
    ) -> Result<Connections, Failure> {
        let mut streams = Vec::new();
        let mut states = Vec::new();
        for target in targets {
            kafka.reset_deadline();
            let mut link = kafka.open(target.leader)?;
            self.fixed.version = self.fixed.version.min(link.connection().version_of::<Produce>()?);
            let producer = if idempotent { Some(producer_id(&mut link, kafka)?) } else { None };
            let first = target.index * target.partitions.len() / target.count.max(1);
            states.push(ProducerConnection::new(target.partitions.clone(), first, producer));
            streams.push(link.into_stream());
        }
        Ok((streams, states))
    }
}

fn producer_id(link: &mut Link, kafka: &Kafka) -> Result<(i64, i16), Failure> {
    let request = InitProducerIdRequest {
        transactional_id: None,
        transaction_timeout_ms: i32::MAX,
        producer_id: -1,
        producer_epoch: -1,
        ..Default::default()
    };
    let mut retry = kafka.retry();
    loop {
        let answer = link.call::<InitProducerId>(&request, kafka.deadline())?;
        let response = answer.read()?;
        let code = ErrorCode::from_code(response.error_code);
        if code.is_none() {
            return Ok((response.producer_id, response.producer_epoch));
        }
        if !code.is_retriable() || !retry.after_error(code, "cannot get a producer id") {
            return Err(Failure::from_error_code(code, "cannot get a producer id", None));
        }
    }
}

/// Encoded size of a record in a batch. Later records in the batch may need two more bytes.
fn exact_size(value: &[u8]) -> u64 {
    let mut builder = Builder::new(Codec::None, None);
    let before = builder.size();
    builder.push(0, None, Some(value), &[]);
    (builder.size() - before + 1) as u64
}
