//! Records as JSON text, in which numbers keep their digits, and sample records.

use super::keywords::{self, list};
use super::{JsonSchema, bundle};
use crate::error::excerpt;
use crate::format::parse_json;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use std::collections::HashSet;

const SAMPLE_DEPTH_MAX: usize = 16;
const SAMPLE_VALUES_MAX: usize = 1000;

impl JsonSchema {
    pub(crate) fn decode_text(&self, payload: &[u8]) -> Result<String, String> {
        let raw: &RawValue = serde_json::from_slice(payload).map_err(|error| format!("invalid JSON: {error}"))?;
        Ok(tokens(raw.get()).collect())
    }

    pub(crate) fn encode_text(&self, text: &str, out: &mut Vec<u8>) -> Result<(), String> {
        let value = parse_json(text)?;
        check_keys(text)?;
        self.validate(&value)?;
        out.extend(tokens(text).flat_map(str::bytes));
        Ok(())
    }

    /// A small record to edit. It may miss constraints such as `pattern`.
    pub(crate) fn sample(&self) -> Value {
        self.sample_of(&self.bundle, 0, &mut 0)
    }

    fn sample_of(&self, schema: &Value, depth: usize, count: &mut usize) -> Value {
        *count += 1;
        if depth > SAMPLE_DEPTH_MAX || *count > SAMPLE_VALUES_MAX {
            return Value::Null;
        }
        if let Some(value) = keywords::values(schema).unwrap_or_else(|| list(schema, "examples")).first() {
            *count += value.to_string().len() / 64;
            return value.clone();
        }
        if let Some(properties) = schema["properties"].as_object() {
            let required: HashSet<&str> = list(schema, "required").iter().filter_map(Value::as_str).collect();
            let shown = properties.iter().filter(|(name, _)| depth < 4 || required.contains(name.as_str()));
            return Value::Object(
                shown.map(|(name, it)| (name.clone(), self.sample_of(it, depth + 1, count))).collect(),
            );
        }
        let target = schema["$ref"].as_str().and_then(|it| bundle::target(&self.bundle, it));
        if let Some(inner) =
            target.or_else(|| ["allOf", "oneOf", "anyOf"].into_iter().find_map(|it| list(schema, it).first()))
        {
            return self.sample_of(inner, depth + 1, count);
        }
        match list(schema, "type").first().unwrap_or(&schema["type"]).as_str() {
            Some("string") => json!("a".repeat(schema["minLength"].as_u64().unwrap_or(0).min(256) as usize)),
            Some("integer" | "number") => schema["minimum"].as_number().cloned().map_or(json!(0), Value::Number),
            Some("boolean") => json!(false),
            Some("array") => json!([]),
            Some("object") => json!({}),
            _ => Value::Null,
        }
    }
}

/// Refuses valid JSON with a repeated key, of whose values only the last would be validated or written.
pub(in crate::format) fn check_keys(text: &str) -> Result<(), String> {
    let mut objects = Vec::<HashSet<Value>>::new();
    let mut previous = "";
    for token in tokens(text) {
        if token == "{" {
            objects.push(HashSet::new());
        } else if token == "}" {
            objects.pop();
        } else if token == ":"
            && let Some(keys) = objects.last_mut()
            && !keys.insert(parse_json(previous)?)
        {
            return Err(format!("duplicate key {}", excerpt(previous)));
        }
        previous = token;
    }
    Ok(())
}

/// Splits valid JSON into strings and single characters, without the white space between them.
fn tokens(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        text = text.trim_start();
        let mut end = 1;
        if text.starts_with('"') {
            while *text.as_bytes().get(end)? != b'"' {
                end += 1 + usize::from(text.as_bytes()[end] == b'\\');
            }
            end += 1;
        }
        let (token, rest) = text.split_at_checked(end)?;
        text = rest;
        Some(token)
    })
}
