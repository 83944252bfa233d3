//! The settings of transactions, typed.

use super::error::ConfigError;
use super::key::read;
use kq_base::types::Millis;

/// Settings of the transaction coordinator and of transactional writes.
#[derive(Clone, Debug, PartialEq)]
pub struct TransactionSettings {
    /// `transaction.max.timeout.ms`: the longest timeout that a producer may request.
    pub max_timeout_ms: Millis,
    /// `transactional.id.expiration.ms`: how long an id without an open transaction is kept.
    pub id_expiration_ms: Millis,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`.
    pub expiration_check_interval_ms: Millis,
    /// `producer.id.expiration.check.interval.ms`.
    pub producer_id_check_interval_ms: Millis,
    /// `add.partitions.to.txn.retry.backoff.max.ms`: how long adding a partition waits for the previous transaction.
    pub add_partitions_wait_ms: Millis,
    /// `transaction.partition.verification.enable`.
    pub partition_verification: bool,
    /// `transaction.state.log.load.buffer.size`: the read size when a coordinator loads a partition.
    pub load_buffer_bytes: i32,
    /// `transaction.state.log.num.partitions`, used when `__transaction_state` is created.
    pub state_log_num_partitions: i32,
    /// `transaction.state.log.replication.factor`, used when the topic is created.
    pub state_log_replication_factor: i16,
    /// `transaction.state.log.min.isr`, used when the topic is created.
    pub state_log_min_isr: i32,
    /// `transaction.state.log.segment.bytes`, used when the topic is created.
    pub state_log_segment_bytes: i32,
    /// `unstable.api.versions.enable`: accept InitProducerId v6.
    pub unstable_api_versions: bool,
}

impl TransactionSettings {
    /// Reads the settings. `raw` returns the text of a setting.
    ///
    /// # Errors
    /// Fails on a value of the wrong type.
    pub fn read<'v>(raw: impl Fn(&str) -> &'v str) -> Result<TransactionSettings, ConfigError> {
        Ok(TransactionSettings {
            max_timeout_ms: read!(raw, Broker, "transaction.max.timeout.ms", i32)?.into(),
            id_expiration_ms: read!(raw, Broker, "transactional.id.expiration.ms", i32)?.into(),
            expiration_check_interval_ms: read!(
                raw,
                Broker,
                "transaction.remove.expired.transaction.cleanup.interval.ms",
                i32
            )?
            .into(),
            producer_id_check_interval_ms: read!(raw, Broker, "producer.id.expiration.check.interval.ms", i32)?.into(),
            add_partitions_wait_ms: read!(raw, Broker, "add.partitions.to.txn.retry.backoff.max.ms", i32)?.into(),
            partition_verification: read!(raw, Broker, "transaction.partition.verification.enable")?,
            load_buffer_bytes: read!(raw, Broker, "transaction.state.log.load.buffer.size")?,
            state_log_num_partitions: read!(raw, Broker, "transaction.state.log.num.partitions")?,
            state_log_replication_factor: read!(raw, Broker, "transaction.state.log.replication.factor")?,
            state_log_min_isr: read!(raw, Broker, "transaction.state.log.min.isr")?,
            state_log_segment_bytes: read!(raw, Broker, "transaction.state.log.segment.bytes")?,
            unstable_api_versions: read!(raw, Broker, "unstable.api.versions.enable")?,
        })
    }
}
