//! Produces one record: from a form, which may start with a sample of the topic's schemas, or as a copy of another.

use super::dead_letters;
use super::record_decoding::Decoding;
use super::records::Selection;
use super::schemas::required_registry;
use crate::web::clients::registry;
use crate::web::request::Request;
use crate::web::route::Reply;
use kq_cli_base::failure::{Failure, UNSUPPORTED_RULE};
use kq_client::connection::Kafka;
use kq_client::records::producer::message::{Message, Text};
use kq_client::records::producer::single::produce_one;
use kq_client::records::registry::{Encoder, Part, Registry};
use kq_config::excerpt;
use minijinja::{Value, context};
use std::borrow::Cow;

pub(crate) fn produce(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    let mut message = parse_message(request)?;
    let mut schemas = String::new();
    if request.get("encoding") == Some("schema")
        && let Some(registry) = registry(kafka)?
    {
        schemas = encode(request, &registry, name, &mut message).map_err(|failure| {
            match failure.code == UNSUPPORTED_RULE {
                true => failure,
                false => failure.and_hint("nothing was produced; choose Text under Records to send it as it is"),
            }
        })?;
        kafka.reset_deadline();
    }
    let (partition, offset) = produce_one(kafka, name, &message)?;
    let notice = format!("Produced a record to partition {partition} at offset {offset}.{schemas}");
    Ok(Reply::redirect("records", &[("name", name)], &notice))
}

/// Appends a record's key, value and headers to its partition again. The bytes never pass through the browser.
pub(crate) fn resend(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let mut selection = Selection::new(request, kafka)?;
    selection.decoding = Decoding::new(None, [None; 2])?;
    let (message, dead_letter) = selection.read_one(request, kafka, |found| {
        let record = found.fetched.record;
        let copy = Message {
            key: record.key.map(owned),
            value: record.value.map(owned),
            headers: record.headers.clone().map(|(name, value)| (owned(name), value.map(owned))).collect(),
            partition: Some(found.fetched.partition),
            // With the original time, retention could delete the copy at once.
            timestamp: None,
            ..Message::default()
        };
        ((copy, dead_letters::preview_of(found.fetched)), 0)
    })?;
    if let Some(preview) = dead_letter {
        return Ok(preview);
    }
    kafka.reset_deadline();
    let (partition, offset) = produce_one(kafka, selection.name, &message)?;
    let notice = format!("Sent the record again, to partition {partition} at offset {offset}.");
    Ok(Reply::redirect("records", &[("name", selection.name)], &notice))
}

pub(crate) fn sample_form(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    let registry = required_registry(kafka)?;
    let samples = vec![sample(request, &registry, name, Part::Key)?, sample(request, &registry, name, Part::Value)?];
    Ok(Reply::page("record_sample.html", context! { name, samples }))
}

/// A sample of the latest schema of the key or the value, with the Protobuf messages to choose from.
fn sample(request: &Request, registry: &Registry, topic: &str, part: Part) -> Result<Value, Failure> {
    let found = match registry.version(&format!("{topic}-{}", part.name()), None, false) {
        Err(failure) if failure.is_not_found() => return Ok(context! { part => part.name() }),
        found => found?,
    };
    let parsed = registry.parse(&found.schema)?;
    let messages = parsed.messages();
    let message = chosen_message(request, part).or(messages.first().map(String::as_str));
    parsed.check_message(message).map_err(|why| Failure::usage(format!("{}: {why}", found.subject)))?;
    // The key's field has one line.
    let text =
        parsed.sample(message).map(|json| if part == Part::Key { json.to_string() } else { format!("{json:#}") });
    Ok(context! {
        message,
        messages,
        part => part.name(),
        schema => format!("{}@{}", found.subject, found.version),
        text => text.as_ref().ok(),
        problem => text.as_ref().err(),
    })
}

fn chosen_message(request: &Request, part: Part) -> Option<&str> {
    request.get(if part == Part::Key { "key_message" } else { "value_message" })
}

fn owned(bytes: &[u8]) -> Cow<'static, [u8]> {
    Cow::Owned(bytes.to_vec())
}

/// Encodes the key and the value if the topic has subjects for them. Returns a sentence about each schema used.
fn encode(request: &Request, registry: &Registry, topic: &str, message: &mut Message<'_>) -> Result<String, Failure> {
    let mut sentences = Vec::new();
    for (part, text) in [(Part::Key, &mut message.key), (Part::Value, &mut message.value)] {
        let Some(text) = text else { continue };
        let Some(encoder) = Encoder::new(registry, topic, part, None, chosen_message(request, part))? else { continue };
        let part = part.name();
        let schema = &encoder.name;
        let unfit = |why: String| Failure::usage(format!("the {part} does not fit {schema}: {why}"));
        *text = encoder.encode(text).map_err(unfit)?.into();
        sentences.push(format!(" Its {part} is encoded with {schema}."));
    }
    Ok(sentences.concat())
}

/// An empty key is null. An empty value is null only if the tombstone box is checked.
fn parse_message(request: &Request) -> Result<Message<'_>, Failure> {
    let value = match (request.get("tombstone"), parse_bytes(request, "value")?) {
        (None, value) => Some(value.unwrap_or_default()),
        (Some(_), None) => None,
        (Some(_), Some(_)) => return Err(Failure::usage("a tombstone has no value").hint("clear one of the two")),
    };
    let key = parse_bytes(request, "key")?;
    let partition = request.number("partition")?;
    let mut message = Message { key, value, partition, ..Message::default() };
    for line in request.get("headers").unwrap_or_default().lines().filter(|line| !line.trim().is_empty()) {
        let Some((name, value)) = line.split_once('=') else {
            return Err(Failure::usage(format!("headers: `{}` is not in the form NAME=VALUE", excerpt(line))));
        };
        message.push_header(name.as_bytes().into(), Some(value.as_bytes().into())).map_err(Failure::usage)?;
    }
    Ok(message)
}

fn parse_bytes(request: &Request, field: &str) -> Result<Text<'static>, Failure> {
    let Some(text) = request.get(field) else { return Ok(None) };
    if request.get("encoding") != Some("hex") {
        // Browsers send every line break of a text area as CRLF.
        return Ok(Some(text.replace("\r\n", "\n").into_bytes().into()));
    }
    let digits: Option<Vec<u32>> = text.chars().filter(|c| !c.is_whitespace()).map(|c| c.to_digit(16)).collect();
    let Some(digits) = digits.filter(|digits| digits.len().is_multiple_of(2)) else {
        return Err(Failure::usage(format!("{field}: expected pairs of hexadecimal digits, such as 00 ff")));
    };
    let bytes: Vec<u8> = digits.chunks(2).map(|pair| (pair[0] * 16 + pair[1]) as u8).collect();
    Ok(Some(bytes.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_text_hex_or_null() {
        let value = |params: &[(&str, &str)]| {
            let request = Request::with_params(params);
            parse_message(&request).ok().map(|message| message.value.map(|value| value.to_vec()))
        };
        assert_eq!(value(&[("value", "a\r\nb")]), Some(Some(b"a\nb".to_vec())));
        assert_eq!(value(&[("value", "00 fF"), ("encoding", "hex")]), Some(Some(vec![0, 255])));
        assert_eq!(value(&[]), Some(Some(Vec::new())));
        assert_eq!(value(&[("tombstone", "on")]), Some(None));
        assert_eq!(value(&[("tombstone", "on"), ("value", "a")]), None);
        assert_eq!(value(&[("value", "abc"), ("encoding", "hex")]), None);
        assert_eq!(value(&[("headers", "no separator")]), None);
    }
}
