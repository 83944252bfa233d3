//! Prints the batches and records of `.log` and `.checkpoint` files.

use crate::output::text::escape_json;
use crate::output::{Ui, printable};
use kq_base::record::batch::add_sequence;
use kq_base::record::{BatchHeader, Record, check, decode};
use kq_cli_base::failure::Failure;
use kq_client::log_files::segment::{Batches, control_fields, is_in_metadata_log};
use kq_client::log_files::{BATCH_BYTES_MAX, base_offset, metadata, share_state, transaction_state};
use kq_client::records::console::decoder::Decoder;
use std::io::{IsTerminal, Write};
use std::path::Path;

/// Options for printing a log segment.
pub(crate) struct DumpOptions {
    /// Print each record.
    pub records: bool,
    /// Print keys and values.
    pub contents: bool,
    /// Print each record's offset, timestamp and sizes.
    pub metadata: bool,
    pub key: Decoder,
    pub value: Decoder,
    /// Decode values as cluster metadata records.
    pub cluster: bool,
    /// Decode keys and values as `__transaction_state` records.
    pub transactions: bool,
    /// Decode keys and values as `__share_group_state` records.
    pub share_state: bool,
    /// Maximum number of bytes to read from each file.
    pub max_bytes: u64,
}

/// Prints a log file.
pub(crate) fn dump(ui: &mut Ui, path: &Path, depth: &DumpOptions, problems: &mut Vec<String>) -> Result<(), Failure> {
    // The metadata log is never printed undecoded, because it may contain SCRAM keys.
    let depth = &DumpOptions { cluster: depth.cluster || is_in_metadata_log(path), ..*depth };
    let is_snapshot = path.extension().is_some_and(|extension| extension == "checkpoint");
    if is_snapshot && path.file_stem().is_some_and(|stem| stem == "bootstrap") {
        ui.text("KRaft bootstrap snapshot\n")?;
    } else if is_snapshot {
        let stem = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
        let epoch = stem.split('-').nth(1).and_then(|epoch| epoch.parse::<i32>().ok()).unwrap_or(-1);
        ui.text(&format!("Snapshot end offset: {}, epoch: {epoch}\n", base_offset(path)?))?;
    } else {
        ui.text(&format!("Log starting offset: {}\n", base_offset(path)?))?;
    }
    let mut batches = Batches::open(path, depth.max_bytes)?;
    let mut last_offset = -1;
    let mut gaps: Vec<(i64, i64)> = Vec::new();
    let mut out: Vec<u8> = Vec::new();
    let is_terminal = std::io::stdout().is_terminal();
    while let Some((position, header, bytes)) = batches.next_batch() {
        let valid = check(&bytes).is_ok();
        batch_line(&header, position, valid, &mut out);
        if depth.records && valid {
            match decode(&bytes, BATCH_BYTES_MAX) {
                Ok(decoded) => {
                    for record in &decoded {
                        let Ok(record) = record else {
                            problems.push(format!(
                                "{}: invalid record in the batch at position {position}",
                                path.display()
                            ));
                            break;
                        };
                        if last_offset >= 0 && record.offset != last_offset + 1 {
                            gaps.push((last_offset, record.offset));
                        }
                        last_offset = record.offset;
                        let start = out.len();
                        record_line(&header, &record, depth, &mut out);
                        // A pipe gets keys and values as they are, but a terminal would act on them.
                        if is_terminal {
                            let line = printable(&String::from_utf8_lossy(&out[start..]));
                            out.truncate(start);
                            out.extend_from_slice(line.as_bytes());
                        }
                        out.push(b'\n');
                    }
                }
                Err(error) => {
                    problems.push(format!("{}: invalid batch at position {position}: {error}", path.display()))
                }
            }
        }
        ui.bytes(&out)?;
        out.clear();
    }
    if batches.left() > 0 && depth.max_bytes == u64::MAX {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        ui.text(&format!("Found {} invalid bytes at the end of {name}\n", batches.left()))?;
    }
    if !gaps.is_empty() {
        ui.flush()?;
        ui.note(format!("Non-consecutive offsets in {}", path.display()));
        gaps.iter().for_each(|(before, after)| ui.note(format!("  {before} is followed by {after}")));
    }
    Ok(())
}

/// Writing to a `Vec` cannot fail.
fn put(out: &mut Vec<u8>, what: std::fmt::Arguments<'_>) {
    let _ = out.write_fmt(what);
}

fn batch_line(h: &BatchHeader, position: u64, valid: bool, out: &mut Vec<u8>) {
    let base = h.base_offset;
    let last = h.last_offset();
    put(out, format_args!("baseOffset: {base} lastOffset: {last} count: {} ", h.count));
    put(out, format_args!("baseSequence: {} lastSequence: {} ", h.base_sequence, h.last_sequence()));
    put(out, format_args!("producerId: {} producerEpoch: {} ", h.producer_id, h.producer_epoch));
    put(out, format_args!("partitionLeaderEpoch: {} ", h.leader_epoch));
    put(out, format_args!("isTransactional: {} isControl: {} ", h.is_transactional(), h.is_control()));
    put(out, format_args!("deleteHorizonMs: {} ", optional_long(h.delete_horizon())));
    put(out, format_args!("position: {position} {}: {} ", h.timestamp_type().name(), h.max_timestamp));
    let codec = h.codec().map_or("unknown", |codec| codec.name());
    put(
        out,
        format_args!("size: {} magic: {} compresscodec: {codec} crc: {} isvalid: {valid}\n", h.size(), h.magic, h.crc),
    );
}

/// Formats a value like Java's `OptionalLong`.
pub(crate) fn optional_long(value: Option<i64>) -> String {
    value.map_or("OptionalLong.empty".into(), |value| format!("OptionalLong[{value}]"))
}

fn record_line(batch: &BatchHeader, record: &Record<'_>, depth: &DumpOptions, out: &mut Vec<u8>) {
    let size = |bytes: Option<&[u8]>| bytes.map_or(-1, |bytes| bytes.len() as i64);
    let mut gap = "| ";
    if depth.metadata {
        let key = size(record.key);
        let value = size(record.value);
        let sequence = match batch.base_sequence {
            ..0 => -1,
            base => add_sequence(base, (record.offset - batch.base_offset) as i32),
        };
        let kind = batch.timestamp_type().name();
        put(
            out,
            format_args!("| offset: {} {kind}: {} keySize: {key} valueSize: {value}", record.offset, record.timestamp),
        );
        put(out, format_args!(" sequence: {sequence} headerKeys: ["));
        for (index, (key, _)) in record.headers.clone().enumerate() {
            let key = printable(&String::from_utf8_lossy(key));
            put(out, format_args!("{}{key}", if index > 0 { "," } else { "" }));
        }
        out.push(b']');
        if batch.is_control() {
            control(record, out);
        }
        gap = " ";
    }
    if depth.transactions && !batch.is_control() {
        let text = transaction_state::to_text(record.offset, record.key, record.value);
        put(out, format_args!("{gap}{}", escape_json(&text)));
    } else if depth.share_state && !batch.is_control() {
        let text = share_state::to_text(record.offset, record.key, record.value);
        put(out, format_args!("{gap}{}", escape_json(&text)));
    } else if depth.contents && !batch.is_control() {
        // The metadata decoder includes a Raft log record's key in its own output.
        if let Some(key) = record.key.filter(|_| !depth.cluster) {
            put(out, format_args!("{gap}key: "));
            gap = " ";
            content(depth.key, key, out);
        }
        if let Some(value) = record.value {
            put(out, format_args!("{gap}payload: "));
            match depth.cluster {
                true => put(out, format_args!("{}", escape_json(&metadata::to_json(record.key, value).to_string()))),
                false => content(depth.value, value, out),
            }
        }
    }
}

/// Writes a key or value. Invalid UTF-8 is replaced with U+FFFD, and decoding errors are shown inline.
fn content(decoder: Decoder, bytes: &[u8], out: &mut Vec<u8>) {
    match decoder {
        Decoder::Bytes => out.extend_from_slice(String::from_utf8_lossy(bytes).as_bytes()),
        decoder => decoder.write(bytes, out).unwrap_or_else(|why| put(out, format_args!("<{why}>"))),
    }
}

/// Writes a control record.
fn control(record: &Record<'_>, out: &mut Vec<u8>) {
    match control_fields(record) {
        (Some(kind @ 0..=1), Some(epoch)) => {
            let name = if kind == 0 { "ABORT" } else { "COMMIT" };
            put(out, format_args!(" endTxnMarker: {name} coordinatorEpoch: {epoch}"));
        }
        (Some(kind), _) => {
            let name = match kind {
                2 => "LEADER_CHANGE",
                3 => "SNAPSHOT_HEADER",
                4 => "SNAPSHOT_FOOTER",
                5 => "KRAFT_VERSION",
                6 => "KRAFT_VOTERS",
                _ => "UNKNOWN",
            };
            put(out, format_args!(" controlType: {name}({kind})"));
        }
        (None, _) => put(out, format_args!(" controlType: UNKNOWN(-1)")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::record::{Builder, Codec};

    #[test]
    fn decoded_names_stay_text() {
        let key: &[u8] = &[0, 0, 0, 2, b't', 0x7f];
        let mut builder = Builder::new(Codec::None, None);
        builder.push(0, Some(key), None, &[]);
        let batch = builder.finish();
        let decoded = decode(&batch, BATCH_BYTES_MAX).unwrap();
        let options = DumpOptions {
            records: true,
            contents: true,
            metadata: false,
            key: Decoder::Bytes,
            value: Decoder::Bytes,
            cluster: false,
            transactions: true,
            share_state: false,
            max_bytes: u64::MAX,
        };
        let mut out = Vec::new();
        record_line(&BatchHeader::peek(&batch).unwrap(), &decoded.iter().next().unwrap().unwrap(), &options, &mut out);
        let expected = r#"| key: {"type":"0","data":{"transactionalId":"t\u007f"}} payload: <DELETE>"#;
        assert_eq!(String::from_utf8_lossy(&out), expected);
    }
}
