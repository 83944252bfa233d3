//! Writes a message in the standard JSON mapping. A well-known type that the mapping cannot express, such as an `Any`
//! of an unknown type, is written with its fields like any other message.

use super::codec::{DEPTH_MAX, Form, any_type, is_null};
use crate::format::TOO_LARGE;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::prost::Message;
use prost_reflect::{DynamicMessage, Kind, MapKey, ReflectMessage, Value};
use serde_json::json;

struct Writer {
    text: String,
    bytes_max: usize,
    with_defaults: bool,
}

pub(super) fn write(message: &DynamicMessage, with_defaults: bool, bytes_max: usize) -> Result<String, String> {
    let mut writer = Writer { text: String::new(), bytes_max, with_defaults };
    writer.message(message, 0)?;
    Ok(writer.text)
}

impl Writer {
    fn push(&mut self, text: &str) -> Result<(), String> {
        self.text.push_str(text);
        if self.text.len() > self.bytes_max { Err(TOO_LARGE.to_owned()) } else { Ok(()) }
    }

    fn string(&mut self, text: &str) -> Result<(), String> {
        self.push(&json!(text).to_string())
    }

    fn separate(&mut self) {
        if !self.text.ends_with(['{', '[']) {
            self.text.push(',');
        }
    }

    fn key(&mut self, name: &str) -> Result<(), String> {
        self.separate();
        self.string(name)?;
        self.push(":")
    }

    fn message(&mut self, message: &DynamicMessage, depth: usize) -> Result<(), String> {
        match Form::of(&message.descriptor()) {
            Form::Wrapper(field) => return self.value(&message.get_field(&field), &field.kind(), depth),
            Form::Json => {
                let Some((field, value)) = message.fields().next() else { return self.push("null") };
                return self.value(value, &field.kind(), depth);
            }
            Form::Text => {
                if let Some(text) = exact_text(message) {
                    return self.push(&text);
                }
            }
            Form::Any if depth < DEPTH_MAX => {
                if let Some((url, content)) = unpack(message) {
                    self.push("{\"@type\":")?;
                    self.string(&url)?;
                    if matches!(Form::of(&content.descriptor()), Form::Fields) {
                        self.fields(&content, depth)?;
                    } else {
                        self.key("value")?;
                        self.message(&content, depth + 1)?;
                    }
                    return self.push("}");
                }
            }
            Form::Any | Form::Fields => {}
        }
        self.push("{")?;
        self.fields(message, depth)?;
        self.push("}")
    }

    fn fields(&mut self, message: &DynamicMessage, depth: usize) -> Result<(), String> {
        let descriptor = message.descriptor();
        let shown: Vec<_> = match self.with_defaults {
            true => descriptor.fields().filter(|it| !it.supports_presence() || message.has_field(it)).collect(),
            false => message.fields().map(|(field, _)| field).collect(),
        };
        for field in shown {
            self.key(field.name())?;
            self.value(&message.get_field(&field), &field.kind(), depth)?;
        }
        for (extension, value) in message.extensions() {
            self.key(extension.json_name())?;
            self.value(value, &extension.kind(), depth)?;
        }
        Ok(())
    }

    fn value(&mut self, value: &Value, kind: &Kind, depth: usize) -> Result<(), String> {
        match value {
            Value::Bool(value) => self.push(&value.to_string()),
            Value::I32(value) => self.push(&value.to_string()),
            Value::U32(value) => self.push(&value.to_string()),
            Value::I64(value) => self.string(&value.to_string()),
            Value::U64(value) => self.string(&value.to_string()),
            Value::F32(value) if value.is_finite() => self.push(&serde_json::to_string(value).unwrap_or_default()),
            Value::F64(value) if value.is_finite() => self.push(&json!(value).to_string()),
            Value::F32(value) => self.string(&value.to_string().replace("inf", "Infinity")),
            Value::F64(value) => self.string(&value.to_string().replace("inf", "Infinity")),
            Value::String(text) => self.string(text),
            Value::Bytes(bytes) => self.string(&STANDARD.encode(bytes)),
            Value::EnumNumber(0) if is_null(kind) => self.push("null"),
            Value::EnumNumber(number) => match kind.as_enum().and_then(|values| values.get_value(*number)) {
                Some(known) => self.string(known.name()),
                None => self.push(&number.to_string()),
            },
            Value::Message(message) => self.message(message, depth + 1),
            Value::List(items) => {
                self.push("[")?;
                for item in items {
                    self.separate();
                    self.value(item, kind, depth)?;
                }
                self.push("]")
            }
            Value::Map(map) => {
                let kind = kind.as_message().expect("a map has an entry type").map_entry_value_field().kind();
                let mut entries: Vec<_> = map.iter().collect();
                entries.sort_by_key(|entry| entry.0);
                self.push("{")?;
                for (key, value) in entries {
                    self.key(&key_text(key))?;
                    self.value(value, &kind, depth)?;
                }
                self.push("}")
            }
        }
    }
}

fn key_text(key: &MapKey) -> String {
    match key {
        MapKey::Bool(key) => key.to_string(),
        MapKey::I32(key) => key.to_string(),
        MapKey::I64(key) => key.to_string(),
        MapKey::U32(key) => key.to_string(),
        MapKey::U64(key) => key.to_string(),
        MapKey::String(key) => key.clone(),
    }
}

/// The standard JSON of a message, if it reads back as the same message.
fn exact_text(message: &DynamicMessage) -> Option<String> {
    let json = serde_json::to_value(message).ok()?;
    let again = DynamicMessage::deserialize(message.descriptor(), &json).ok()?;
    (again.encode_to_vec() == message.encode_to_vec()).then(|| json.to_string())
}

/// The type URL and content of an `Any`.
pub(super) fn unpack(any: &DynamicMessage) -> Option<(String, DynamicMessage)> {
    let url = any.get_field_by_number(1)?.as_str()?.to_owned();
    let bytes = any.get_field_by_number(2)?.as_bytes()?.clone();
    let content = DynamicMessage::decode(any_type(&any.descriptor(), &url)?, bytes).ok()?;
    Some((url, content))
}
