//! Writes a record as a JSON object. It avoids `std::fmt`, which costs more than fetching and decoding the record.

use super::output::OutputRecord;
use crate::records::console::base64;
use crate::records::registry::Decoded;
use kq_base::record::Record;
use serde_json::value::RawValue;

/// The whitespace of an object.
#[derive(Clone, Copy)]
pub(super) enum Layout {
    /// One line for each record.
    Compact,
    /// One line for each field.
    Pretty,
}

impl Layout {
    fn put(self, compact: &str, pretty: &str, out: &mut Vec<u8>) {
        let text = match self {
            Layout::Compact => compact,
            Layout::Pretty => pretty,
        };
        out.extend_from_slice(text.as_bytes());
    }
}

/// Appends one object and a line end.
pub(super) fn write(shown: &OutputRecord<'_>, decoded: &Decoded, layout: Layout, out: &mut Vec<u8>) {
    // The text between two values is joined at compile time, so that it takes one copy.
    macro_rules! field {
        ($name:literal) => {
            layout.put(concat!(",\"", $name, "\":"), concat!(",\n  \"", $name, "\": "), out)
        };
    }

    let record = shown.record;
    layout.put("{\"topic\":", "{\n  \"topic\": ", out);
    write_text(shown.topic, out);
    field!("partition");
    write_number(i64::from(shown.partition), out);
    field!("offset");
    write_number(record.offset, out);
    field!("timestamp");
    write_number(record.timestamp, out);
    field!("timestamp_type");
    write_text(shown.timestamp_type.name(), out);
    field!("leader_epoch");
    write_number(i64::from(shown.leader_epoch), out);

    field!("headers");
    out.push(b'[');
    for (index, (key, value)) in record.headers.clone().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        layout.put("{\"key\":", "{\"key\": ", out);
        write_bytes(Some(key), out);
        layout.put(",\"value\":", ",\"value\": ", out);
        write_bytes(value, out);
        out.push(b'}');
    }
    out.push(b']');

    field!("key");
    write_part(record.key, decoded.key.as_deref(), out);
    field!("value");
    write_part(record.value, decoded.value.as_deref(), out);

    let [key_message, value_message] = &decoded.messages;
    if let Some(message) = key_message {
        field!("key_message");
        write_text(message, out);
    }
    if let Some(message) = value_message {
        field!("value_message");
        write_text(message, out);
    }
    layout.put("}\n", "\n}\n", out);
}

/// Takes each part of the record that is a JSON object or array as decoded, so that it is not written as a string.
pub fn embed(record: &Record<'_>, decoded: &mut Decoded) {
    for (bytes, json) in [(record.key, &mut decoded.key), (record.value, &mut decoded.value)] {
        if json.is_none() {
            *json = bytes.and_then(compact_document);
        }
    }
}

/// Removes the white space between the tokens. Numbers keep their digits.
fn compact_document(bytes: &[u8]) -> Option<Vec<u8>> {
    let text = serde_json::from_slice::<&RawValue>(bytes).ok()?.get();
    if !text.starts_with(['{', '[']) {
        return None;
    }
    let mut compact = Vec::with_capacity(text.len());
    let mut is_in_string = false;
    let mut is_escaped = false;
    for byte in text.bytes() {
        is_in_string ^= byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        if is_in_string || !byte.is_ascii_whitespace() {
            compact.push(byte);
        }
    }
    Some(compact)
}

/// Writes a key or a value: its JSON if it was decoded with a schema, and otherwise its bytes.
fn write_part(bytes: Option<&[u8]>, json: Option<&[u8]>, out: &mut Vec<u8>) {
    match json {
        Some(json) => out.extend_from_slice(json),
        None => write_bytes(bytes, out),
    }
}

/// Writes UTF-8 as a string, other bytes as `{"base64":"…"}`, and `None` as null.
fn write_bytes(bytes: Option<&[u8]>, out: &mut Vec<u8>) {
    match bytes.map(std::str::from_utf8) {
        None => out.extend_from_slice(b"null"),
        Some(Ok(text)) => write_text(text, out),
        Some(Err(_)) => {
            out.extend_from_slice(b"{\"base64\":\"");
            base64::encode(bytes.unwrap_or_default(), out);
            out.extend_from_slice(b"\"}");
        }
    }
}

fn write_text(text: &str, out: &mut Vec<u8>) {
    let _ = serde_json::to_writer(out, text);
}

fn write_number(number: i64, out: &mut Vec<u8>) {
    let _ = serde_json::to_writer(out, &number);
}
