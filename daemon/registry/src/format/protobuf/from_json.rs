//! Reads a message from JSON text. Each number is parsed from its digits, as the type of its field.

use super::codec::{DEPTH_MAX, Form, any_type, is_null};
use crate::error::excerpt;
use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use prost_reflect::prost::Message;
use prost_reflect::{DynamicMessage, Kind, MessageDescriptor, Syntax, Value};
use serde_json::value::RawValue;
use std::collections::{BTreeMap, HashMap, HashSet};

type Members<'a> = BTreeMap<String, &'a RawValue>;

/// `text` is valid JSON without surrounding white space.
pub(super) fn read(of: &MessageDescriptor, text: &str, depth: usize) -> Result<DynamicMessage, String> {
    if depth >= DEPTH_MAX {
        return Err(format!("the value is nested more than {DEPTH_MAX} levels deep"));
    }
    let field = match Form::of(of) {
        Form::Wrapper(field) => field,
        Form::Json => {
            let name = match text.as_bytes().first() {
                Some(b'n') => "null_value",
                Some(b't' | b'f') => "bool_value",
                Some(b'"') => "string_value",
                Some(b'{') => "struct_value",
                Some(b'[') => "list_value",
                _ => "number_value",
            };
            of.get_field_by_name(name).ok_or_else(|| expected(of.full_name(), text))?
        }
        Form::Text if !text.starts_with('{') => {
            let json: serde_json::Value = serde_json::from_str(text).map_err(excerpt)?;
            return DynamicMessage::deserialize(of.clone(), &json).map_err(excerpt);
        }
        Form::Any => return any(of, object(text)?, depth),
        Form::Text | Form::Fields => return fields(of, object(text)?, depth),
    };
    let mut message = DynamicMessage::new(of.clone());
    let value = field_value(&field.kind(), field.is_list(), field.is_map(), text, depth)?;
    message.try_set_field(&field, value).map_err(excerpt)?;
    Ok(message)
}

fn expected(what: &str, text: &str) -> String {
    format!("expected {what}, found {}", excerpt(text))
}

fn object(text: &str) -> Result<Members<'_>, String> {
    serde_json::from_str(text).map_err(|_| expected("an object", text))
}

fn any(of: &MessageDescriptor, mut members: Members<'_>, depth: usize) -> Result<DynamicMessage, String> {
    let Some(url) = members.remove("@type") else { return fields(of, members, depth) };
    let url: String = serde_json::from_str(url.get()).map_err(|_| expected("a type URL", url.get()))?;
    let inner = any_type(of, &url)
        .ok_or_else(|| format!("the schema has no type {}; import the file that defines it", excerpt(&url)))?;
    // Some libraries give an `Empty` a value, as they do the types that have a notation of their own.
    let is_empty_object = |value: &&RawValue| object(value.get()).is_ok_and(|members| members.is_empty());
    if inner.full_name() == "google.protobuf.Empty" && members.get("value").is_some_and(is_empty_object) {
        members.remove("value");
    }
    let content = match (Form::of(&inner), members.get("value").copied()) {
        (Form::Fields, _) => fields(&inner, members, depth)?,
        (_, Some(value)) if members.len() == 1 => read(&inner, value.get(), depth + 1)?,
        _ => return Err(format!("an Any of {} must have only @type and value", inner.full_name())),
    };
    let mut message = DynamicMessage::new(of.clone());
    message.try_set_field_by_number(1, Value::String(url)).map_err(excerpt)?;
    message.try_set_field_by_number(2, Value::Bytes(content.encode_to_vec().into())).map_err(excerpt)?;
    Ok(message)
}

fn fields(of: &MessageDescriptor, members: Members<'_>, depth: usize) -> Result<DynamicMessage, String> {
    let mut message = DynamicMessage::new(of.clone());
    let mut seen = HashSet::new();
    for (name, raw) in members {
        let parse = |kind: Kind, is_list: bool, is_map: bool| {
            let holds_null = is_null(&kind) || kind.as_message().is_some_and(|it| matches!(Form::of(it), Form::Json));
            let is_set = raw.get() != "null" || (holds_null && !is_list);
            let value = is_set.then(|| field_value(&kind, is_list, is_map, raw.get(), depth));
            value.transpose().map_err(|why| format!("{}: {why}", excerpt(&name)))
        };
        if let Some(field) = of.get_field_by_name(&name).or_else(|| of.get_field_by_json_name(&name)) {
            let Some(value) = parse(field.kind(), field.is_list(), field.is_map())? else { continue };
            let slot = field.containing_oneof().map_or_else(|| field.name().to_owned(), |it| it.name().to_owned());
            if let Some(slot) = seen.replace(slot) {
                return Err(format!("{} has more than one value", excerpt(slot)));
            }
            message.try_set_field(&field, value).map_err(excerpt)?;
        } else if let Some(extension) = of.get_extension_by_json_name(&name) {
            let Some(value) = parse(extension.kind(), extension.is_list(), extension.is_map())? else { continue };
            message.set_extension(&extension, value);
        } else {
            return Err(format!("unrecognized field name '{}'", excerpt(&name)));
        }
    }
    if let Some(missing) = of.fields().find(|field| field.is_required() && !message.has_field(field)) {
        return Err(format!("the required field {} is missing", excerpt(missing.name())));
    }
    Ok(message)
}

fn field_value(kind: &Kind, is_list: bool, is_map: bool, text: &str, depth: usize) -> Result<Value, String> {
    if is_list {
        let items: Vec<&RawValue> = serde_json::from_str(text).map_err(|_| expected("an array", text))?;
        return items.iter().map(|item| single(kind, item.get(), depth)).collect::<Result<_, _>>().map(Value::List);
    }
    let Some(entry) = kind.as_message().filter(|_| is_map) else { return single(kind, text, depth) };
    let key_kind = entry.map_entry_key_field().kind();
    let value_kind = entry.map_entry_value_field().kind();
    let mut map = HashMap::new();
    for (name, raw) in object(text)? {
        let key = scalar(&key_kind, &name, matches!(key_kind, Kind::String)).and_then(Value::into_map_key);
        let key = key.ok_or_else(|| expected(&format!("a key of type {key_kind:?}"), &name))?;
        // On the wire, an entry is one more level.
        map.insert(key, single(&value_kind, raw.get(), depth + 1)?);
    }
    Ok(Value::Map(map))
}

fn single(kind: &Kind, text: &str, depth: usize) -> Result<Value, String> {
    if let Kind::Message(of) = kind {
        return read(of, text, depth + 1).map(Value::Message);
    }
    let string = if text.starts_with('"') { serde_json::from_str::<String>(text).ok() } else { None };
    scalar(kind, string.as_deref().unwrap_or(text), string.is_some())
        .ok_or_else(|| expected(&format!("{kind:?}"), text))
}

/// `text` is the content of a JSON string, or any other JSON value.
fn scalar(kind: &Kind, text: &str, is_string: bool) -> Option<Value> {
    // A number that overflows must not become infinity.
    let is_word = || !text.bytes().any(|byte| byte.is_ascii_digit());
    Some(match kind {
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(integer(text)?.try_into().ok()?),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(integer(text)?.try_into().ok()?),
        Kind::Uint32 | Kind::Fixed32 => Value::U32(integer(text)?.try_into().ok()?),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(integer(text)?.try_into().ok()?),
        Kind::Float => Value::F32(text.parse::<f32>().ok().filter(|it| it.is_finite() || is_word())?),
        Kind::Double => Value::F64(text.parse::<f64>().ok().filter(|it| it.is_finite() || is_word())?),
        Kind::Bool if !is_string => Value::Bool(text.parse().ok()?),
        Kind::String if is_string => Value::String(text.to_owned()),
        Kind::Bytes if is_string => {
            let standard = text.trim_end_matches('=').replace('-', "+").replace('_', "/");
            Value::Bytes(STANDARD_NO_PAD.decode(standard).ok()?.into())
        }
        Kind::Enum(values) if is_string => Value::EnumNumber(values.get_value_by_name(text)?.number()),
        Kind::Enum(_) if text == "null" && is_null(kind) => Value::EnumNumber(0),
        Kind::Enum(values) => {
            let number = i32::try_from(integer(text)?).ok()?;
            // A proto2 enum is closed: readers treat a field with another number as unset.
            let is_valid = values.parent_file().syntax() == Syntax::Proto3 || values.get_value(number).is_some();
            Value::EnumNumber(is_valid.then_some(number)?)
        }
        _ => return None,
    })
}

/// A whole number, which may be spelled like `1.0` or `1e3`.
fn integer(text: &str) -> Option<i128> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let fraction = fraction.trim_end_matches('0');
    let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
    let shift = exponent.parse::<i32>().ok()?.checked_sub(i32::try_from(fraction.len()).ok()?)?;
    let factor = 10i128.checked_pow(shift.unsigned_abs())?;
    if shift >= 0 { digits.checked_mul(factor) } else { (digits % factor == 0).then_some(digits / factor) }
}
