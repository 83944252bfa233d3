//! The producer's settings.

use super::transaction::TransactionConfig;
use kq_base::record::Codec;
use std::time::Duration;

/// The resolved producer settings.
#[derive(Clone, Debug)]
pub struct ProducerConfig {
    pub compression: Compression,
    /// Whether a record that is too large for the broker is tried again with a codec that makes it smaller.
    pub changes_codec: bool,
    pub acks: i16,
    /// `enable.idempotence`
    pub idempotent: bool,
    /// `batch.size`
    pub batch_bytes: usize,
    /// `linger.ms`
    pub linger: Duration,
    /// Maximum number of retries per batch.
    pub retries: u64,
    /// `retry.backoff.ms`
    pub backoff: Duration,
    /// `delivery.timeout.ms`: a batch fails once it is this old.
    pub delivery_timeout: Duration,
    /// Maximum in-flight requests per connection.
    pub in_flight_max: usize,
    /// `buffer.memory`
    pub memory_bytes: usize,
    /// `max.request.size`, which also limits the batch size.
    pub request_bytes_max: usize,
    /// Set if all records are written in one transaction.
    pub transaction: Option<TransactionConfig>,
}

/// A copy takes any record that a broker may have stored.
const COPY_BYTES_MAX: usize = 256 << 20;

impl ProducerConfig {
    /// For records that are copied from a log: in order, once, and with patience.
    pub(crate) fn for_copies() -> ProducerConfig {
        ProducerConfig {
            compression: Compression { codec: Codec::Lz4, level: None },
            // The original may have fitted into `max.message.bytes` only with its own codec.
            changes_codec: true,
            acks: -1,
            idempotent: true,
            batch_bytes: 256 << 10,
            linger: Duration::from_millis(100),
            retries: u64::MAX,
            backoff: Duration::from_millis(100),
            delivery_timeout: Duration::from_secs(120),
            // A broker that does not know the producer yet would accept a batch after a rejected one.
            in_flight_max: 1,
            memory_bytes: COPY_BYTES_MAX,
            request_bytes_max: COPY_BYTES_MAX,
            transaction: None,
        }
    }
}

/// A compression codec and optional level, written as `CODEC[:LEVEL]`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Compression {
    pub codec: Codec,
    pub level: Option<i32>,
}

impl std::str::FromStr for Compression {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, level) = match text.split_once(':') {
            Some((name, level)) => (name, Some(level.parse().map_err(|_| format!("level {level} is not a number"))?)),
            None => (text, None),
        };
        let codec = Codec::from_name(name).ok_or("expected none, gzip, snappy, lz4 or zstd")?;
        Ok(Compression { codec, level })
    }
}
