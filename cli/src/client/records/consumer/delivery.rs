//! Decodes the fetched batches of one partition, and passes their records on.

use super::fetcher::{Fetched, FetchedPartition, Next};
use kq_base::record::aborted::AbortedBatches;
use kq_base::record::{batches, decode};
use kq_cli_base::failure::Failure;

/// Maximum decompressed size of a batch.
const BATCH_BYTES_MAX: usize = 1 << 30;

/// Advances `offset` past the transaction markers that start there, so that they do not count as a group's lag.
pub(super) fn skip_markers(bytes: &[u8], offset: i64) -> i64 {
    batches(bytes).map_while(Result::ok).fold(offset, |offset, (header, _)| {
        if header.is_control() && header.base_offset == offset { header.next_offset() } else { offset }
    })
}

/// Validates one partition's batches and delivers their records, except control records and unwanted aborted ones.
pub(super) fn deliver_records(
    batch: &FetchedPartition,
    end: Option<i64>,
    bytes: &[u8],
    aborted: &[(i64, i64)],
    keep_aborted: bool,
    show: &mut dyn FnMut(Fetched<'_>) -> Result<Next, Failure>,
    unreadable: &mut dyn FnMut(Failure) -> Result<(), Failure>,
) -> Result<Next, Failure> {
    let topic = batch.partition.0.as_str();
    let partition = batch.partition.1;
    let mut aborted = AbortedBatches::new(aborted);
    for found in batches(bytes) {
        let damaged = |offset: i64, error: &dyn std::fmt::Display| {
            Failure::new("CORRUPT_MESSAGE", format!("{topic}-{partition} at offset {offset}")).because(error)
        };
        let (header, bytes) = found.map_err(|error| damaged(batch.from, &error))?;
        let is_aborted = aborted.is_aborted(&header);
        if header.is_control() {
            continue;
        }
        let transactional_producer = header.is_transactional().then_some(header.producer_id);
        if is_aborted && !keep_aborted {
            continue;
        }
        let decoded = match decode(bytes, BATCH_BYTES_MAX) {
            Ok(decoded) => decoded,
            Err(error) => {
                unreadable(damaged(header.base_offset, &error))?;
                continue;
            }
        };
        let leader_epoch = header.leader_epoch;
        let timestamp_type = header.timestamp_type();
        for record in &decoded {
            let record = match record {
                Ok(record) => record,
                Err(error) => {
                    unreadable(damaged(header.base_offset, &error))?;
                    break;
                }
            };
            if record.offset < batch.from {
                continue;
            }
            if end.is_some_and(|end| record.offset >= end) {
                break;
            }
            let record = &record;
            let fetched =
                Fetched { topic, partition, leader_epoch, timestamp_type, record, transactional_producer, is_aborted };
            if show(fetched)? == Next::Done {
                return Ok(Next::Done);
            }
        }
    }
    Ok(Next::More)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::record::{Builder, Codec};

    /// A transactional batch at offset `base`, containing either records or the transaction marker.
    fn batch(base: i64, producer: i64, values: &[&str], marker: bool) -> Vec<u8> {
        let mut builder = Builder::new(Codec::Lz4, None);
        builder.set_position(base, 0);
        builder.set_producer(producer, 0, 0);
        builder.set_transactional();
        if marker {
            builder.set_control();
        }
        values.iter().for_each(|value| builder.push(0, None, Some(value.as_bytes()), &[]));
        builder.finish()
    }

    fn read(bytes: &[u8], from: i64, end: Option<i64>, aborted: &[(i64, i64)]) -> Result<String, Failure> {
        let mut seen = String::new();
        let mut show = |fetched: Fetched<'_>| {
            seen += &String::from_utf8_lossy(fetched.record.value.unwrap_or_default());
            Ok(Next::More)
        };
        deliver_records(
            &FetchedPartition { partition: ("t".into(), 0), from, at: (0, 0, 0) },
            end,
            bytes,
            aborted,
            false,
            &mut show,
            &mut Err,
        )?;
        Ok(seen)
    }

    #[test]
    fn aborted_transactions_and_markers_are_left_out() {
        // Producers 1 and 2 interleave. Producer 1 aborts one transaction and commits another; producer 2 commits.
        let log = [
            batch(0, 1, &["a", "b"], false),
            batch(2, 2, &["c"], false),
            batch(3, 1, &["d"], false),
            batch(4, 1, &["M"], true),
            batch(5, 1, &["e"], false),
            batch(6, 2, &["M"], true),
            batch(7, 1, &["M"], true),
        ]
        .concat();
        assert_eq!(read(&log, 0, None, &[]).unwrap(), "abcde");
        assert_eq!(read(&log, 0, None, &[(0, 1)]).unwrap(), "ce");
        assert_eq!(read(&log, 1, Some(4), &[]).unwrap(), "bcd");
        assert_eq!(read(&log[..log.len() - 3], 0, None, &[]).unwrap(), "abcde");
        assert_eq!([1, 3, 4, 6].map(|offset| skip_markers(&log, offset)), [1, 3, 5, 8]);
    }

    #[test]
    fn corruption_error_names_partition_and_offset() {
        let mut log = [batch(0, 1, &["a"], false), batch(1, 1, &["b"], false)].concat();
        let at = log.len() - 1;
        log[at] ^= 1;
        let failure = read(&log, 0, None, &[]).unwrap_err();
        assert_eq!((failure.code.as_str(), failure.message.as_str()), ("CORRUPT_MESSAGE", "t-0 at offset 1"));
    }
}
