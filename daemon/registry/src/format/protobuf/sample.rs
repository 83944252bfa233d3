//! Builds a small value of a message, as a starting point for a record.

use super::Protobuf;
use super::codec::{DEPTH_MAX, Form};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde_json::{Map, Value, json};

/// Beyond this many visited fields, or this depth, only required fields are filled.
const OPTIONAL_FIELDS_MAX: usize = 500;
const OPTIONAL_DEPTH_MAX: usize = 5;
const FIELDS_MAX: usize = 100_000;

#[derive(Default)]
struct Sampler {
    enclosing: Vec<MessageDescriptor>,
    visited: usize,
}

impl Protobuf {
    pub(in crate::format) fn sample(&self, name: Option<&str>) -> Result<Value, String> {
        let sample = Sampler::default().message(&self.find_message(name)?);
        sample.ok_or_else(|| "the required fields are recursive or too many for a sample".to_owned())
    }
}

impl Sampler {
    fn message(&mut self, of: &MessageDescriptor) -> Option<Value> {
        if self.enclosing.len() >= DEPTH_MAX / 2 || self.enclosing.contains(of) || self.visited > FIELDS_MAX {
            return None;
        }
        self.enclosing.push(of.clone());
        let value = match (Form::of(of), of.name()) {
            (Form::Fields, _) => self.fields(of),
            (Form::Wrapper(field), _) => self.field(&field),
            (Form::Text, "Timestamp") => Some(json!("1970-01-01T00:00:00Z")),
            (Form::Text, "Duration") => Some(json!("0s")),
            _ => Some(json!({})),
        };
        self.enclosing.pop();
        value
    }

    fn fields(&mut self, of: &MessageDescriptor) -> Option<Value> {
        let mut members = Map::new();
        for field in of.fields() {
            self.visited += 1;
            let fits = self.visited <= OPTIONAL_FIELDS_MAX && self.enclosing.len() <= OPTIONAL_DEPTH_MAX;
            let first = field.containing_oneof().and_then(|oneof| oneof.fields().next());
            if field.is_required() {
                members.insert(field.name().to_owned(), self.field(&field)?);
            } else if fits && first.is_none_or(|first| first == field) {
                members.extend(self.field(&field).map(|value| (field.name().to_owned(), value)));
            }
        }
        Some(Value::Object(members))
    }

    fn field(&mut self, field: &FieldDescriptor) -> Option<Value> {
        let value = match field.kind() {
            _ if field.is_map() => Some(json!({})),
            Kind::Message(of) => self.message(&of),
            Kind::Enum(of) => Some(json!(of.default_value().name())),
            Kind::String | Kind::Bytes => Some(json!("")),
            Kind::Bool => Some(json!(false)),
            _ => Some(json!(0)),
        };
        if field.is_list() { Some(Value::Array(value.into_iter().collect())) } else { value }
    }
}
