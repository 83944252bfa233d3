//! Adds resource attributes to OTLP `MetricsData`, which has the same encoding as a collector's
//! `ExportMetricsServiceRequest`. Only the outer messages are read, and the metrics are copied as they are.

use kq_base::wire::{Reader, Writer};

/// `MetricsData.resource_metrics`.
const RESOURCE_METRICS: u32 = 1;
/// The fields of `ResourceMetrics`.
const RESOURCE: u32 = 1;
const SCOPE_METRICS: u32 = 2;
const SCHEMA_URL: u32 = 3;
/// `Resource.attributes`.
const ATTRIBUTES: u32 = 1;
/// The fields of `KeyValue`.
const KEY: u32 = 1;
const VALUE: u32 = 2;
/// `AnyValue.string_value`.
const STRING_VALUE: u32 = 1;
/// `ExportMetricsServiceResponse.partial_success` and its fields.
const PARTIAL_SUCCESS: u32 = 1;
const REJECTED_DATA_POINTS: u32 = 1;
const ERROR_MESSAGE: u32 = 2;

/// Protobuf's wire types.
const VARINT: u32 = 0;
const FIXED_64: u32 = 1;
const DELIMITED: u32 = 2;
const FIXED_32: u32 = 5;

/// Gives each resource the `attributes`, in place of any that the client has sent under their names.
///
/// The Java client repeats its resource for every metric, so neighbours with the same resource are merged.
pub(crate) fn with_attributes(
    metrics: &[u8],
    attributes: &[(&str, String)],
    max_bytes: usize,
) -> Result<Vec<u8>, String> {
    let added: Vec<u8> = attributes.iter().flat_map(|(name, value)| attribute(name, value)).collect();
    let mut merged: Vec<Vec<u8>> = Vec::new();
    let mut previous = None;
    let mut bytes = 0;
    for entry in fields(metrics, RESOURCE_METRICS) {
        let entry = entry?;
        let resource = last_field(entry, RESOURCE)?;
        let schema_url = last_field(entry, SCHEMA_URL)?;
        let mut part = Vec::new();
        if previous.replace((resource, schema_url)) != Some((resource, schema_url)) {
            let mut kept = attributes_except(resource, attributes)?;
            kept.extend_from_slice(&added);
            part.extend(field(RESOURCE, &kept));
            part.extend(field(SCHEMA_URL, schema_url));
            merged.push(Vec::new());
        }
        for scope in fields(entry, SCOPE_METRICS) {
            part.extend(field(SCOPE_METRICS, scope?));
        }
        bytes += part.len();
        if bytes > max_bytes {
            return Err(format!("the metrics and their attributes exceed {max_bytes} bytes"));
        }
        merged.last_mut().expect("the first entry has no predecessor, so it was added").extend(part);
    }
    Ok(merged.into_iter().flat_map(|entry| field(RESOURCE_METRICS, &entry)).collect())
}

/// The number of rejected data points and the message in a collector's response, if it has either.
pub(crate) fn partial_success(response: &[u8]) -> Option<(u32, String)> {
    let partial = last_field(response, PARTIAL_SUCCESS).ok()?;
    let message = String::from_utf8_lossy(last_field(partial, ERROR_MESSAGE).ok()?).into_owned();
    let mut reader = Reader::new(partial);
    let mut rejected = 0;
    while let Ok(tag) = reader.uvarint() {
        if (tag >> 3, tag & 7) == (REJECTED_DATA_POINTS, VARINT) {
            rejected = reader.uvarint().ok()?;
        } else {
            read_content(&mut reader, tag)?;
        }
    }
    (rejected > 0 || !message.is_empty()).then_some((rejected, message))
}

fn attributes_except(resource: &[u8], reserved: &[(&str, String)]) -> Result<Vec<u8>, String> {
    let mut kept = Vec::new();
    for pair in fields(resource, ATTRIBUTES) {
        let pair = pair?;
        let key = last_field(pair, KEY)?;
        if reserved.iter().all(|(name, _)| name.as_bytes() != key) {
            kept.extend(field(ATTRIBUTES, pair));
        }
    }
    Ok(kept)
}

fn attribute(name: &str, value: &str) -> Vec<u8> {
    field(ATTRIBUTES, &[field(KEY, name.as_bytes()), field(VALUE, &field(STRING_VALUE, value.as_bytes()))].concat())
}

/// Encodes a length-delimited field.
fn field(number: u32, content: &[u8]) -> Vec<u8> {
    let mut writer = Writer::new();
    writer.uvarint((number << 3) | DELIMITED);
    writer.uvarint(content.len() as u32);
    writer.put(content);
    writer.into_bytes()
}

/// The contents of a message's length-delimited fields with this number. The caller stops at the first error.
fn fields(message: &[u8], number: u32) -> impl Iterator<Item = Result<&[u8], String>> {
    let mut reader = Reader::new(message);
    std::iter::from_fn(move || {
        while reader.remaining() > 0 {
            match read_field(&mut reader) {
                Some((tag, content)) if tag == (number << 3) | DELIMITED => return Some(Ok(content)),
                Some(_) => {}
                None => return Some(Err("the metrics are not in OTLP's Protobuf encoding".to_owned())),
            }
        }
        None
    })
}

/// The content of a field that is not repeated; empty if it is absent.
fn last_field(message: &[u8], number: u32) -> Result<&[u8], String> {
    fields(message, number).try_fold(&message[..0], |_, content| content)
}

/// Returns a field's tag and content. A varint is skipped, and has no content.
fn read_field<'a>(reader: &mut Reader<'a>) -> Option<(u32, &'a [u8])> {
    let tag = reader.uvarint().ok()?;
    Some((tag, read_content(reader, tag)?))
}

fn read_content<'a>(reader: &mut Reader<'a>, tag: u32) -> Option<&'a [u8]> {
    let length = match tag & 7 {
        VARINT => reader.varlong().map(|_| 0).ok()?,
        FIXED_64 => 8,
        DELIMITED => reader.uvarint().ok()? as usize,
        FIXED_32 => 4,
        _ => return None,
    };
    reader.take(length).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(attributes: &[(&str, &str)], scopes: &[&str]) -> Vec<u8> {
        let resource: Vec<u8> = attributes.iter().flat_map(|(name, value)| attribute(name, value)).collect();
        let scopes: Vec<u8> = scopes.iter().flat_map(|scope| field(SCOPE_METRICS, scope.as_bytes())).collect();
        field(RESOURCE_METRICS, &[field(RESOURCE, &resource), field(SCHEMA_URL, b""), scopes].concat())
    }

    fn label(metrics: &[u8]) -> Result<Vec<u8>, String> {
        with_attributes(metrics, &[("principal", "User:alice".to_owned())], 1000)
    }

    #[test]
    fn attributes_replace_the_clients_and_equal_resources_are_merged() {
        let group = ("group_id", "g");
        let claimed = ("principal", "User:admin");
        let actual = ("principal", "User:alice");
        let unknown_varint = vec![0x48, 0x80, 0x01];
        let pushed = [entry(&[group], &["a"]), unknown_varint, entry(&[group], &["b"]), entry(&[claimed], &["c"])];
        let expected = [entry(&[group, actual], &["a", "b"]), entry(&[actual], &["c"])];
        assert_eq!(label(&pushed.concat()), Ok(expected.concat()));
    }

    #[test]
    fn truncated_and_inflating_input_is_refused() {
        let one = entry(&[("k", "v")], &["a"]);
        for length in 1..one.len() {
            assert!(label(&one[..length]).unwrap_err().contains("Protobuf"), "{length}");
        }
        let alternating = [one, entry(&[], &[])].concat().repeat(30);
        assert!(alternating.len() < 1000);
        assert!(label(&alternating).unwrap_err().contains("exceed 1000 bytes"));
    }

    #[test]
    fn a_partial_success_has_a_count_or_a_message() {
        let read = |content: &[u8]| partial_success(&field(PARTIAL_SUCCESS, content));
        let message = field(ERROR_MESSAGE, b"too old");
        assert_eq!(read(&message), Some((0, "too old".to_owned())));
        assert_eq!(read(&[message, vec![0x08, 0xac, 0x02]].concat()), Some((300, "too old".to_owned())));
        assert_eq!([read(b""), partial_success(b""), partial_success(b"{}")], [None, None, None]);
    }
}
