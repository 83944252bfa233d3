//! JSON text for Avro: the digits of numbers, comments in schemas, and sample values.

use super::logical::{Binary, Temporal};
use super::{Avro, Body, Kind, Primitive, Properties, Type, is_tagged};
use regex::{Captures, Regex};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::sync::LazyLock;

const SAMPLE_DEPTH_MAX: usize = 32;
const SAMPLE_BYTES_MAX: usize = 1 << 18;

/// The input text of each floating-point number, by its address in the parsed value.
pub(super) type Digits<'a> = HashMap<*const Value, &'a str>;

pub(super) fn collect_digits<'a>(value: &Value, text: &'a str, digits: &mut Digits<'a>) -> serde_json::Result<()> {
    match value {
        Value::Number(number) if number.is_f64() => {
            digits.insert(std::ptr::from_ref(value), text.trim());
        }
        Value::Array(items) => {
            for (item, raw) in items.iter().zip(serde_json::from_str::<Vec<&RawValue>>(text)?) {
                collect_digits(item, raw.get(), digits)?;
            }
        }
        Value::Object(_) => {
            for (key, raw) in serde_json::from_str::<HashMap<String, &RawValue>>(text)? {
                collect_digits(&value[&key], raw.get(), digits)?;
            }
        }
        _ => {}
    }
    Ok(())
}

/// Parses the JSON of a schema, which may have comments, as in the Java library.
pub(super) fn parse_json(text: &str) -> Result<Value, String> {
    static TOKEN: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r#"(?s)"(?:[^"\\]|\\.)*"?|//[^\n]*|/\*.*?(?:\*/|$)"#).expect("a valid pattern"));
    crate::format::parse_json(text).or_else(|_| {
        crate::format::parse_json(&TOKEN.replace_all(text, |token: &Captures<'_>| {
            let token = &token[0];
            let is_comment = token.starts_with("//") || (token.starts_with("/*") && token.ends_with("*/"));
            if is_comment { token.replace(|c: char| c != '\n', " ") } else { token.to_owned() }
        }))
    })
}

impl Avro {
    pub(in crate::format) fn sample(&self) -> Result<Value, String> {
        let mut budget = SAMPLE_BYTES_MAX;
        self.sample_of(&self.root, 0, &mut budget).ok_or_else(|| "the schema has no small value".to_owned())
    }

    fn sample_of(&self, of: &Type, depth: usize, budget: &mut usize) -> Option<Value> {
        *budget = budget.checked_sub(self.name_of(of).len()).filter(|_| depth < SAMPLE_DEPTH_MAX)?;
        Some(match &of.kind {
            Kind::Primitive(Primitive::Null) => Value::Null,
            Kind::Primitive(Primitive::Boolean) => false.into(),
            Kind::Primitive(Primitive::String) => "".into(),
            Kind::Primitive(Primitive::Bytes) => Binary::of(&of.properties, None).format(&[]).into(),
            Kind::Primitive(Primitive::Float | Primitive::Double) => json!(0.0),
            Kind::Primitive(_) => {
                Temporal::of(&of.properties).and_then(|it| it.format(0)).map_or(json!(0), Value::String)
            }
            Kind::Array(_) => json!([]),
            Kind::Map(_) => json!({}),
            Kind::Union(branches) if branches.iter().any(Type::is_null) => Value::Null,
            Kind::Union(branches) => branches.iter().find_map(|branch| {
                let name = self.name_of(branch);
                let value = self.sample_of(branch, depth + 1, budget)?;
                Some(if is_tagged(branches) { json!({ name: value }) } else { value })
            })?,
            Kind::Named(index) => match &self.named[*index].body {
                Body::Record { fields, .. } => {
                    let mut record = Properties::new();
                    for field in fields {
                        *budget = budget.checked_sub(field.name.len())?;
                        record.insert(field.name.clone(), self.sample_of(&field.field_type, depth + 1, budget)?);
                    }
                    record.into()
                }
                Body::Enum { symbols, .. } => {
                    *budget = budget.checked_sub(symbols.first()?.len())?;
                    symbols[0].as_str().into()
                }
                Body::Fixed(size) => {
                    *budget = budget.checked_sub(*size)?;
                    Binary::of(&self.named[*index].properties, Some(*size)).format(&vec![0; *size]).into()
                }
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::format::{Framed, SchemaType, parse_with};

    #[test]
    fn values_keep_their_digits() {
        let decimal = r#"/* a */ {"type":"bytes","logicalType":"decimal","precision":38,"scale":8} // b"#;
        for (schema, input, shown) in [
            (r#"["double","long"]"#, "9007199254740993", r#"{"long":9007199254740993}"#),
            (r#"["float","double"]"#, "0.123456789", r#"{"double":0.123456789}"#),
            (decimal, "1e-8", "0.00000001"),
            (decimal, "12345678901234567890.12345678", "12345678901234567890.12345678"),
            (r#"{"type":"int","logicalType":"date"}"#, "\"9999-12-31\"", "9999-12-31"),
        ] {
            let schema = parse_with(SchemaType::Avro, schema, &[]).unwrap();
            let bytes = schema.encode_text(1, None, input).unwrap();
            assert_eq!(schema.decode_text(&Framed::parse(&bytes, None).unwrap()).unwrap().trim_matches('"'), shown);
            schema.encode(1, None, &schema.sample(None).unwrap()).unwrap();
        }
    }
}
