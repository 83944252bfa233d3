//! Prints options and literals. A descriptor does not keep the order of options, so they are always sorted.

use prost_reflect::{DynamicMessage, Kind, Value};

/// The options of an element as `name = value`. `extension_name` gives the name that resolves to a custom option.
pub(super) fn list(options: &DynamicMessage, extension_name: impl Fn(&str) -> String) -> Vec<String> {
    let mut entries = entries(options, &|name| format!("({})", extension_name(name)));
    entries.sort_by(|one, other| one.0.cmp(&other.0));
    entries.into_iter().map(|(name, value)| format!("{name} = {value}")).collect()
}

/// The name and value of each field that is set. A list or map has an entry for each item.
fn entries(message: &DynamicMessage, extension_name: &dyn Fn(&str) -> String) -> Vec<(String, String)> {
    let fields = message.fields().map(|(field, value)| {
        let kind = field.kind();
        let name = kind.as_message().filter(|_| field.is_group()).map_or(field.name(), |group| group.name()).to_owned();
        (name, kind, value)
    });
    let extensions =
        message.extensions().map(|(field, value)| (extension_name(field.full_name()), field.kind(), value));
    let mut entries = Vec::new();
    for (name, kind, value) in fields.chain(extensions) {
        entries.extend(items(value, &kind).into_iter().map(|item| (name.clone(), item)));
    }
    entries
}

fn items(value: &Value, kind: &Kind) -> Vec<String> {
    let text = match value {
        Value::Bool(value) => value.to_string(),
        Value::I32(value) => value.to_string(),
        Value::I64(value) => value.to_string(),
        Value::U32(value) => value.to_string(),
        Value::U64(value) => value.to_string(),
        Value::F32(value) => format!("{value:?}").to_ascii_lowercase(),
        Value::F64(value) => format!("{value:?}").to_ascii_lowercase(),
        Value::String(text) => quote(text),
        Value::Bytes(bytes) => quote_bytes(bytes),
        Value::EnumNumber(number) => {
            let known = kind.as_enum().and_then(|values| values.get_value(*number));
            known.map_or_else(|| number.to_string(), |value| value.name().to_owned())
        }
        Value::Message(message) => braces(&entries(message, &|name| format!("[{name}]"))),
        Value::List(list) => return list.iter().flat_map(|item| items(item, kind)).collect(),
        Value::Map(map) => {
            let value_kind = kind.as_message().and_then(|entry| entry.get_field(2)).map_or(Kind::Bool, |it| it.kind());
            let entry = |(key, value): (&prost_reflect::MapKey, &Value)| {
                let key = items(&key.clone().into(), kind).concat();
                let value = items(value, &value_kind).concat();
                braces(&[("key".to_owned(), key), ("value".to_owned(), value)])
            };
            let mut entries: Vec<String> = map.iter().map(entry).collect();
            entries.sort();
            return entries;
        }
    };
    vec![text]
}

fn braces(entries: &[(String, String)]) -> String {
    let entries: Vec<String> = entries.iter().map(|(name, value)| format!("{name}: {value}")).collect();
    if entries.is_empty() { "{}".to_owned() } else { format!("{{ {} }}", entries.join(", ")) }
}

/// A string literal.
pub(super) fn quote(text: &str) -> String {
    let mut literal = String::from('"');
    for c in text.chars() {
        match u8::try_from(c) {
            Ok(byte) if byte.is_ascii() => push_escaped(byte, &mut literal),
            _ => literal.push(c),
        }
    }
    literal + "\""
}

pub(super) fn quote_bytes(bytes: &[u8]) -> String {
    let mut literal = String::from('"');
    bytes.iter().for_each(|byte| push_escaped(*byte, &mut literal));
    literal + "\""
}

fn push_escaped(byte: u8, literal: &mut String) {
    match byte {
        b'"' | b'\\' => literal.extend(['\\', char::from(byte)]),
        b'\n' => literal.push_str("\\n"),
        b' '..=b'~' => literal.push(char::from(byte)),
        _ => literal.push_str(&format!("\\{byte:03o}")),
    }
}
