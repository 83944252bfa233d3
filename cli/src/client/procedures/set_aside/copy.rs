//! Produces the records that were set aside to a topic.

use super::{Entry, read};
use crate::connection::Kafka;
use crate::records::producer::config::ProducerConfig;
use crate::records::producer::sender::Sender;
use kq_base::record::{Marker, RecordError, batches, decode};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use std::collections::BTreeMap;

const DECODED_BYTES_MAX: usize = 256 << 20;

#[derive(Clone, Copy, Debug, Default)]
pub struct Summary {
    pub copied: u64,
    /// Records of transactions that were aborted, and of those whose marker is not among the records.
    pub aborted: u64,
    pub undecided: u64,
    pub damaged_bytes: i64,
    /// The earliest timestamp of the copied records.
    pub oldest: Option<i64>,
}

/// Keeps keys, values, headers and timestamps. Without a `target`, the records are only counted.
pub fn copy(
    kafka: &mut Kafka,
    reporter: &dyn Reporter,
    entry: &Entry,
    target: Option<&str>,
    includes_undecided: bool,
) -> Result<Summary, Failure> {
    // Whether each marker commits, by its producer and offset.
    let mut markers = BTreeMap::new();
    read(kafka, entry, |_, bytes| {
        for (header, batch) in batches(bytes).map_while(Result::ok).filter(|(header, _)| header.is_control()) {
            markers.extend(Marker::read(batch).map(|marker| ((header.producer_id, header.base_offset), marker.commit)));
        }
        Ok(())
    })?;
    let mut sender = target.map(|topic| Sender::new(kafka, topic, ProducerConfig::for_copies())).transpose()?;
    let count =
        target.and_then(|topic| kafka.cluster.topics.get(topic)).map_or(1, |topic| topic.partitions.len().max(1));
    // Records return to their own partition, and those without a key stay in order.
    let own = entry.partition.max(0) % count as i32;
    let keeps_partition = target == Some(&entry.topic);
    let mut summary = Summary::default();
    let invalid = |error: RecordError| Failure::new("CORRUPT_MESSAGE", format!("{}: {error}", entry.path));
    let damaged_bytes = read(kafka, entry, |kafka, bytes| {
        for (header, batch) in batches(bytes).map_while(Result::ok).filter(|(header, _)| !header.is_control()) {
            let mut later = markers.range((header.producer_id, header.base_offset)..=(header.producer_id, i64::MAX));
            let commits =
                if header.is_transactional() { later.next().map(|(_, commits)| *commits) } else { Some(true) };
            let decoded = decode(batch, DECODED_BYTES_MAX).map_err(invalid)?;
            for record in decoded.iter() {
                let record = record.map_err(invalid)?;
                match commits {
                    _ if record.offset < entry.offsets.start => {}
                    Some(false) => summary.aborted += 1,
                    None if !includes_undecided => summary.undecided += 1,
                    Some(true) | None => {
                        summary.copied += 1;
                        summary.oldest =
                            summary.oldest.into_iter().chain(Some(record.timestamp).filter(|at| *at >= 0)).min();
                        let Some(sender) = &mut sender else { continue };
                        let partition = (keeps_partition || record.key.is_none()).then_some(own);
                        let headers: Vec<_> = record.headers.collect();
                        sender.push(
                            kafka,
                            reporter,
                            partition,
                            record.timestamp,
                            record.key,
                            record.value,
                            &headers,
                        )?;
                    }
                }
            }
        }
        Ok(())
    })?;
    if let Some(sender) = &mut sender {
        sender.flush(kafka, reporter)?;
        if sender.failed > 0 {
            let message = format!("{} of {} record(s) were not copied", sender.failed, summary.copied);
            return Err(Failure::new("PRODUCE_FAILED", message).hint("all of them are still set aside"));
        }
    }
    Ok(Summary { damaged_bytes, ..summary })
}
