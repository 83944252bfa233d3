//! Decodes and encodes Protobuf records with the standard JSON mapping, and the index path that names their message.

use super::{Protobuf, all_messages, from_json, to_json};
use crate::error::excerpt;
use crate::format::decoded_bytes_max;
use crate::frame::{Framed, read_zigzag, write_zigzag};
use prost_reflect::prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};
use serde_json::Value;
use serde_json::value::RawValue;

const NO_MESSAGE: &str = "the schema has no message";
/// The nesting limit of Protobuf's decoders.
pub(super) const DEPTH_MAX: usize = 100;

/// How the JSON mapping writes a message type.
pub(super) enum Form {
    Fields,
    /// As the value of its only field.
    Wrapper(FieldDescriptor),
    /// As any JSON value.
    Json,
    /// As a fixed notation that the library reads and writes.
    Text,
    Any,
}

impl Form {
    pub(super) fn of(message: &MessageDescriptor) -> Form {
        match message.full_name().strip_prefix("google.protobuf.").unwrap_or_default() {
            "Any" => Form::Any,
            "Value" => Form::Json,
            "Timestamp" | "Duration" | "FieldMask" => Form::Text,
            "Struct" | "ListValue" | "FloatValue" | "DoubleValue" | "Int32Value" | "Int64Value" | "UInt32Value"
            | "UInt64Value" | "BoolValue" | "StringValue" | "BytesValue" => {
                // A schema can define its own type of this name, which may contain itself.
                let field =
                    message.get_field(1).filter(|it| it.is_list() || it.is_map() || it.kind().as_message().is_none());
                field.map_or(Form::Fields, Form::Wrapper)
            }
            _ => Form::Fields,
        }
    }
}

pub(super) fn is_null(kind: &Kind) -> bool {
    kind.as_enum().is_some_and(|it| it.full_name() == "google.protobuf.NullValue")
}

/// The message that the type URL of an `Any` names.
pub(super) fn any_type(any: &MessageDescriptor, url: &str) -> Option<MessageDescriptor> {
    any.parent_pool().get_message_by_name(url.rsplit_once('/')?.1)
}

pub(super) fn to_text(message: MessageDescriptor, payload: &[u8]) -> Result<String, String> {
    print(&DynamicMessage::decode(message, payload).map_err(excerpt)?, payload)
}

pub(super) fn print(decoded: &DynamicMessage, payload: &[u8]) -> Result<String, String> {
    let print = |with_defaults: bool| to_json::write(decoded, with_defaults, decoded_bytes_max(payload));
    // A field at its default is not on the wire, but it has a value. It is shown if the output stays small enough.
    print(true).or_else(|_| print(false))
}

impl Protobuf {
    pub(in crate::format) fn decode(&self, framed: &Framed<'_>) -> Result<Value, String> {
        serde_json::from_str(&self.decode_text(framed)?).map_err(excerpt)
    }

    /// The message that a record names, and the rest of its payload.
    fn split<'a>(&self, framed: &Framed<'a>) -> Option<(MessageDescriptor, &'a [u8])> {
        let mut payload = framed.payload;
        let named = match framed.header {
            Some(mut path) => self.read_path(&mut path),
            None => self.read_path(&mut payload),
        };
        // Some clients write no path. A payload's first tag is then a count that hardly any schema can match.
        let first = || self.file.messages().next().map(|message| (message, framed.payload));
        named.map(|message| (message, payload)).or_else(first)
    }

    pub(in crate::format) fn message_of(&self, framed: &Framed<'_>) -> Option<String> {
        let (message, _) = self.split(framed)?;
        let is_only_one = self.file.messages().len() == 1 && message.parent_message().is_none();
        (!is_only_one).then(|| message.full_name().to_owned())
    }

    pub(in crate::format) fn decode_text(&self, framed: &Framed<'_>) -> Result<String, String> {
        let (message, payload) = self.split(framed).ok_or(NO_MESSAGE)?;
        to_text(message, payload)
    }

    /// A path is a count and that many indexes. A count of 0 stands for the first message.
    fn read_path(&self, bytes: &mut &[u8]) -> Option<MessageDescriptor> {
        let count = usize::try_from(read_zigzag(bytes)?).ok()?;
        let mut next_index = || usize::try_from(read_zigzag(bytes)?).ok();
        let mut message = self.file.messages().nth(if count == 0 { 0 } else { next_index()? })?;
        for _ in 1..count {
            let child = message.child_messages().nth(next_index()?)?;
            message = child;
        }
        Some(message)
    }

    pub(in crate::format) fn encode(&self, name: Option<&str>, value: &Value, out: &mut Vec<u8>) -> Result<(), String> {
        self.encode_text(name, &value.to_string(), out)
    }

    pub(in crate::format) fn encode_text(
        &self,
        name: Option<&str>,
        text: &str,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let message = self.find_message(name)?;
        let json: &RawValue = serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))?;
        let value = from_json::read(&message, json.get(), 0)?;
        // A descriptor's path alternates between field numbers and indexes.
        let path: Vec<i32> = message.path().iter().copied().skip(1).step_by(2).collect();
        if path == [0] {
            out.push(0);
        } else {
            write_zigzag(path.len() as i64, out);
            path.into_iter().for_each(|index| write_zigzag(index.into(), out));
        }
        out.extend(value.encode_to_vec());
        Ok(())
    }

    /// The full names of the messages that a record can have, the default first.
    pub(in crate::format) fn messages(&self) -> Vec<String> {
        all_messages(&self.file).iter().filter(|it| !it.is_map_entry()).map(|it| it.full_name().to_owned()).collect()
    }

    /// The message with this name, with or without its package, or else the first.
    pub(in crate::format) fn find_message(&self, name: Option<&str>) -> Result<MessageDescriptor, String> {
        let Some(name) = name else { return self.file.messages().next().ok_or_else(|| NO_MESSAGE.to_owned()) };
        let names = [format!("{}.{name}", self.file.package_name()), name.to_owned()];
        let mut found = names.iter().filter_map(|name| self.file.parent_pool().get_message_by_name(name));
        found.find(|message| message.parent_file() == self.file).ok_or_else(|| {
            let known: Vec<String> = self.file.messages().map(|message| message.name().to_owned()).collect();
            format!("{NO_MESSAGE} {name}; it has {}", excerpt(known.join(", ")))
        })
    }
}
