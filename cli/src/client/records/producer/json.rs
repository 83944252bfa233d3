//! `--input json`: one object per line, as written by `kq console-consumer --output json`.

use super::message::{Message, Text, partition, timestamp};
use crate::records::console::base64;
use kq_cli_base::failure::json_error;
use serde::de::{Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// One input line. Fields stay raw JSON, because a parsed tree would round numbers and use much more memory.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct JsonRecord<'a> {
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    /// A missing value is an error, and a null value is a tombstone.
    #[serde(borrow, default, deserialize_with = "present")]
    value: Option<&'a RawValue>,
    #[serde(borrow)]
    headers: Option<&'a RawValue>,
    #[serde(borrow)]
    partition: Option<&'a RawValue>,
    #[serde(borrow)]
    timestamp: Option<&'a RawValue>,
    key_message: Option<String>,
    value_message: Option<String>,
    // The consumer writes these fields. They are accepted and ignored.
    #[serde(default, rename = "topic")]
    _topic: IgnoredAny,
    #[serde(default, rename = "offset")]
    _offset: IgnoredAny,
    #[serde(default, rename = "timestamp_type")]
    _timestamp_type: IgnoredAny,
    #[serde(default, rename = "leader_epoch")]
    _leader_epoch: IgnoredAny,
}

fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

/// Parses one line. A key or value that is not a string, null or `{"base64":…}` is sent as compact JSON.
///
/// # Errors
/// Returns a message that describes the invalid input.
pub fn parse(line: &[u8]) -> Result<Message<'static>, String> {
    const SHAPE: &str = r#"use {"value":…} to send a document, or "value":null for a tombstone"#;
    if !line.trim_ascii_start().starts_with(b"{") {
        return Err(format!("not a JSON object; {SHAPE}"));
    }
    let line: JsonRecord<'_> = serde_json::from_slice(line).map_err(|error| match error.is_data() {
        true => format!("{}; {SHAPE}", json_error(&error)),
        false => format!("invalid JSON: {}", json_error(&error)),
    })?;
    let bytes = |raw: Option<&RawValue>| raw.map_or(Ok(None), bytes_of);
    let mut message = Message {
        key: bytes(line.key)?,
        value: bytes_of(line.value.ok_or_else(|| format!("missing field \"value\"; {SHAPE}"))?)?,
        partition: bytes(line.partition)?.map(|text| partition(&text)).transpose()?,
        timestamp: bytes(line.timestamp)?.map(|text| timestamp(&text)).transpose()?,
        headers: Vec::new(),
        protobuf_messages: [line.key_message, line.value_message],
    };
    if let Some(headers) = line.headers {
        headers.deserialize_any(Headers(&mut message)).map_err(|error| format!("headers: {}", json_error(&error)))?;
    }
    Ok(message)
}

fn bytes_of(raw: &RawValue) -> Result<Text<'static>, String> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Binary<'a> {
        #[serde(borrow)]
        base64: &'a RawValue,
    }
    let text = raw.get();
    let string = |text| serde_json::from_str::<String>(text).map_err(|error| json_error(&error));
    let bytes = match text.as_bytes()[0] {
        b'n' => return Ok(None),
        b'"' => string(text)?.into_bytes(),
        b'{' => match serde_json::from_str::<Binary<'_>>(text) {
            Ok(binary) => {
                let decoded = string(binary.base64.get()).ok().as_deref().and_then(base64::decode);
                decoded.ok_or("the value of \"base64\" is not valid base64")?
            }
            Err(_) => compact(text)?,
        },
        _ => compact(text)?,
    };
    Ok(Some(bytes.into()))
}

/// Minifies valid JSON by removing whitespace and unnecessary string escapes. Numbers are preserved byte for byte.
fn compact(mut json: &str) -> Result<Vec<u8>, String> {
    let mut out = Vec::with_capacity(json.len());
    loop {
        let (before, rest) = json.split_at(json.find('"').unwrap_or(json.len()));
        out.extend(before.bytes().filter(|byte| !byte.is_ascii_whitespace()));
        let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
        let Some(string) = strings.next() else { return Ok(out) };
        string.and_then(|string| serde_json::to_writer(&mut out, &string)).map_err(|error| json_error(&error))?;
        json = &rest[strings.byte_offset()..];
    }
}

/// Adds headers to a record, from a list of `{"key":…,"value":…}` or from an object.
struct Headers<'m>(&'m mut Message<'static>);

impl<'de> Visitor<'de> for Headers<'_> {
    type Value = ();

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(r#"a list of {"key":…,"value":…}"#)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Header<'a> {
            #[serde(borrow)]
            key: &'a RawValue,
            #[serde(borrow)]
            value: Option<&'a RawValue>,
        }
        while let Some(Header { key, value }) = list.next_element()? {
            let key = bytes_of(key).map_err(Error::custom)?.ok_or_else(|| Error::custom("a header key is null"))?;
            let value = value.map_or(Ok(None), bytes_of);
            value.and_then(|value| self.0.push_header(key, value)).map_err(Error::custom)?;
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some((key, value)) = map.next_entry::<String, &RawValue>()? {
            bytes_of(value)
                .and_then(|value| self.0.push_header(key.into_bytes().into(), value))
                .map_err(Error::custom)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::message::tests::show;
    use super::*;

    fn read(text: &str) -> Result<String, String> {
        parse(text.as_bytes()).map(|message| show(&message))
    }

    #[test]
    fn keys_values_and_headers() {
        assert_eq!(
            read(r#"{"key":"k","value":{"base64":"Zm9v"},"headers":[{"key":"h","value":null}],"offset":4}"#),
            Ok("k|foo|h=NULL".into())
        );
        assert_eq!(
            read(r#"{"value":{"a": ["\u00e9 \"", 1]},"headers":{"h":"v"}}"#),
            Ok(r#"NULL|{"a":["é \"",1]}|h=v"#.into())
        );
        assert_eq!(read(r#"{"value":null}"#), Ok("NULL|NULL".into()));
    }

    #[test]
    fn numbers_stay_as_written() {
        let value = r#"{"id":123456789012345678901234,"amount":12345678901234567.89,"price":1.10,"far":1E999}"#;
        assert_eq!(read(&format!(r#"{{"key":1.0,"value":{value}}}"#)), Ok(format!("1.0|{value}")));
    }

    #[test]
    fn partition_and_timestamp_in_every_spelling() {
        for fields in [
            r#""partition":1,"timestamp":1700000000000"#,
            r#""partition":"1","timestamp":"1700000000000""#,
            r#""partition":1.0,"timestamp":"2023-11-14T22:13:20Z""#,
        ] {
            let message = parse(format!(r#"{{"value":"x",{fields}}}"#).as_bytes()).unwrap();
            assert_eq!((message.partition, message.timestamp), (Some(1), Some(1_700_000_000_000)), "{fields}");
        }
    }

    #[test]
    fn no_field_is_dropped() {
        let unusable = [r#""partition":1.5"#, r#""partition":4294967296"#, r#""timestamp":"soon""#, r#""partiton":1"#];
        let headers = [r#""headers":[1]"#, r#""headers":1"#, r#""headers":[{"key":"k","valeu":1}]"#, r#""value":2"#];
        for field in unusable.iter().chain(&headers) {
            assert!(read(&format!(r#"{{"value":1,{field}}}"#)).is_err(), "{field}");
        }
        for wrong in ["", "[]", "{", "{}", r#"{"value":{"base64":"*"}}"#, r#"{"id":1,"name":"x"}"#] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
        assert!(read(&format!(r#"{{"{}":1}}"#, "x".repeat(100_000))).unwrap_err().len() < 400);
    }
}
