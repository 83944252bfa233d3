//! Finds the data of a message that its definition does not explain, and that its JSON therefore omits or leaves encoded.

use super::codec::{DEPTH_MAX, Form};
use super::to_json::unpack;
use crate::error::excerpt;
use prost_reflect::{DynamicMessage, ReflectMessage, Value};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Omission {
    /// The definition of this message lacks the field with this number.
    Field { message: String, number: u32 },
    /// No file defines the type that an `Any` names with this URL.
    AnyType(String),
}

/// The first omission of each kind.
pub(super) fn find(message: &DynamicMessage) -> Vec<Omission> {
    let mut found = Vec::new();
    visit_message(message, 0, &mut found);
    found
}

fn visit_message(message: &DynamicMessage, depth: usize, found: &mut Vec<Omission>) {
    let descriptor = message.descriptor();
    if let Some(field) = message.unknown_fields().next() {
        add(Omission::Field { message: descriptor.full_name().to_owned(), number: field.number() }, found);
    }
    if matches!(Form::of(&descriptor), Form::Any) && depth < DEPTH_MAX {
        let url = message.get_field_by_number(1).and_then(|url| url.as_str().map(excerpt)).unwrap_or_default();
        match unpack(message) {
            Some((_, content)) => visit_message(&content, depth + 1, found),
            None if url.is_empty() => {}
            None => add(Omission::AnyType(url), found),
        }
    }
    message.fields().for_each(|(_, value)| visit_value(value, depth, found));
}

fn visit_value(value: &Value, depth: usize, found: &mut Vec<Omission>) {
    match value {
        Value::Message(message) => visit_message(message, depth + 1, found),
        Value::List(items) => items.iter().for_each(|item| visit_value(item, depth, found)),
        Value::Map(map) => map.values().for_each(|item| visit_value(item, depth, found)),
        _ => {}
    }
}

fn add(omission: Omission, found: &mut Vec<Omission>) {
    if !found.iter().any(|known| std::mem::discriminant(known) == std::mem::discriminant(&omission)) {
        found.push(omission);
    }
}
