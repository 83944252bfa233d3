//! The compaction benchmark: writes every key twice, enables compaction, and waits until the older records are gone.
//!
//! Padding records with one key follow the others, so that those are all in closed segments. A cleaner works in offset
//! order, so it has passed every key when the first padding record is gone.

use super::bench::Bench;
use super::broker::Kind;
use super::child::check_interrupt;
use super::load::{LoadTarget, measure_cpu};
use super::measure::Measure::{Compacted, Compiling};
use super::readiness::{Acks, client, delete_topic, end_offsets, temporary_topic_name, write_batch};
use super::shared::SharedBroker;
use super::target::Sample;
use super::throughput::prepare_page_cache;
use kq::api::create_topics::{CreatableTopic, CreatableTopicConfig};
use kq_base::record::{Builder, Codec};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::time::now_ms;
use kq_cli_base::wait::Wait;
use kq_client::admin::configs::{Change, Entity, ValidateOnly, alter_configs};
use kq_client::admin::topics::create::create_topic;
use kq_client::connection::Kafka;
use kq_client::records::consumer::fetcher::{Fetched, Fetcher, Next};
use kq_client::records::consumer::limits::{Limits, OutOfRange};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

const SEGMENT_BYTES: usize = 64 << 20;
const RECORDS_PER_BATCH: u32 = 4_000;
const VALUE: [u8; 16] = *b"0123456789abcdef";
/// Upper bound on the size of a record in the log.
const RECORD_BYTES: u64 = 40;
/// Differs from the other keys by its length.
const PADDING_KEY: &[u8] = b"padding";
const PADDING_BYTES: usize = 128 << 10;
/// Enough to close the segment of the second padding record, which supersedes the first.
const PADDING_RECORDS: usize = SEGMENT_BYTES / PADDING_BYTES + 3;
/// The warm-up compacts the row's number of keys divided by this.
const WARM_UP_DIVISOR: u32 = 5;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(600);

/// Runs the row once.
///
/// # Errors
/// Fails if the broker fails, does not finish in time, or removes the first of the records that it must keep.
pub(crate) fn sample(
    reporter: &dyn Reporter,
    bench: &Bench<'_>,
    broker: &SharedBroker,
    keys: u32,
) -> Result<Sample, Failure> {
    if broker.kind() == Kind::Kafka && broker.previous.is_none() && bench.warm_seconds(Kind::Kafka) > 0.0 {
        compact(reporter, bench, broker, keys / WARM_UP_DIVISOR)?;
        broker.settle(bench)?;
    }
    compact(reporter, bench, broker, keys)
}

fn compact(reporter: &dyn Reporter, bench: &Bench<'_>, broker: &SharedBroker, keys: u32) -> Result<Sample, Failure> {
    let mut kafka = client(broker.bootstrap())?;
    let topic = temporary_topic_name();
    let kind = broker.kind();
    create(&mut kafka, &topic)?;
    fill(bench, &mut kafka, &topic, keys)?;
    prepare_page_cache(bench, 4 * u64::from(keys) * RECORD_BYTES)?;
    let first_kept = i64::from(keys);
    let first_padding = 2 * i64::from(keys);
    let (elapsed, cpu) = measure_cpu(broker, || {
        let policy =
            (Change::Set, kq_config::declared!(Topic, "cleanup.policy").to_owned(), Some("compact".to_owned()));
        let wait = Wait::every(POLL_INTERVAL).within(COMPACTION_TIMEOUT).stop_on(&bench.stop);
        kafka.reset_deadline();
        alter_configs(&mut kafka, &Entity::Topic(topic.clone()), &[policy], ValidateOnly::No)?;
        while first_offset_from(reporter, &mut kafka, &topic, first_padding)? == first_padding {
            if wait.is_expired() {
                let message = format!("{kind} did not compact {keys} keys within {COMPACTION_TIMEOUT:?}");
                return Err(Failure::timed_out(message));
            }
            wait.pause();
            check_interrupt(&bench.stop)?;
        }
        Ok(wait.elapsed())
    })?;
    let first = first_offset_from(reporter, &mut kafka, &topic, 0)?;
    if first != first_kept {
        let message =
            format!("after compaction on {kind}, the first record has offset {first} instead of {first_kept}");
        return Err(Failure::new("LOAD", message));
    }
    delete_topic(&mut kafka, &topic)?;
    let mut sample = Sample::from([(Compacted, elapsed.as_secs_f64() * 1e3)]);
    sample.extend(cpu.compiling_percent.map(|percent| (Compiling, percent)));
    Ok(sample)
}

/// Creates the topic without compaction. With a dirty ratio of 0, a cleaner that needs several passes makes them all.
fn create(kafka: &mut Kafka, name: &str) -> Result<(), Failure> {
    let segment_bytes = SEGMENT_BYTES.to_string();
    let configs = [
        (kq_config::declared!(Topic, "segment.bytes"), segment_bytes.as_str()),
        (kq_config::declared!(Topic, "min.cleanable.dirty.ratio"), "0"),
    ]
    .map(|(name, value)| CreatableTopicConfig { name: name.into(), value: Some(value.into()) });
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: 1,
        replication_factor: -1,
        configs: configs.to_vec(),
        ..Default::default()
    };
    if let Some(error) = create_topic(kafka, &topic)? {
        return Err(Failure::from_error_code(error.code, format!("topic {name}"), Some(error.message.as_str())));
    }
    end_offsets(kafka, name).map(drop)
}

fn fill(bench: &Bench<'_>, kafka: &mut Kafka, topic: &str, keys: u32) -> Result<(), Failure> {
    let mut write = |batch: &[u8]| {
        check_interrupt(&bench.stop)?;
        kafka.reset_deadline();
        write_batch(kafka, topic, 0, batch, Acks::All)
    };
    for _ in 0..2 {
        for first in (0..keys).step_by(RECORDS_PER_BATCH as usize) {
            write(&keyed_batch(first..keys.min(first + RECORDS_PER_BATCH)))?;
        }
    }
    let mut padding = Builder::new(Codec::None, None);
    let value = vec![0; PADDING_BYTES];
    padding.push(now_ms(), Some(PADDING_KEY), Some(value.as_slice()), &[]);
    let padding = padding.finish();
    (0..PADDING_RECORDS).try_for_each(|_| write(&padding))
}

fn keyed_batch(keys: Range<u32>) -> Vec<u8> {
    let mut batch = Builder::new(Codec::None, None);
    let now = now_ms();
    for key in keys {
        batch.push(now, Some(u64::from(key).to_be_bytes().as_slice()), Some(VALUE.as_slice()), &[]);
    }
    batch.finish()
}

/// The offset of the first record at or after `offset`.
fn first_offset_from(reporter: &dyn Reporter, kafka: &mut Kafka, topic: &str, offset: i64) -> Result<i64, Failure> {
    let limits = Limits { out_of_range: OutOfRange::Nearest, ..Limits::from_settings(kafka.settings(), None)? };
    let mut fetcher = Fetcher::at(BTreeMap::from([((topic.to_owned(), 0), offset)]), None, limits);
    let deadline = Instant::now() + kafka.settings().timeout;
    while Instant::now() < deadline {
        let mut found = None;
        let mut take_first = |fetched: Fetched<'_>| -> Result<Next, Failure> {
            found = Some(fetched.record.offset);
            Ok(Next::Done)
        };
        fetcher.poll(kafka, reporter, &mut take_first)?;
        if let Some(found) = found {
            return Ok(found);
        }
    }
    Err(Failure::timed_out(format!("topic {topic} returned no record at or after offset {offset}")))
}
