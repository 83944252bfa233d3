//! Encodes JSON in Avro's binary encoding. It accepts the decoder's output, and unions with or without a branch name.

#![allow(clippy::little_endian_bytes, reason = "Avro's floating-point numbers are little-endian")]

use super::logical::{Binary, Temporal};
use super::text::{Digits, collect_digits};
use super::{Avro, Body, Field, Kind, Mismatch, Primitive, Properties, Type, VALUE_DEPTH_MAX, is_tagged, split_name};
use crate::error::excerpt;
use crate::frame::write_zigzag;
use serde_json::Value;

/// The most values that one call tries. Nested unions without branch names can take exponential time.
const STEPS_MAX: usize = 10_000_000;

struct Encoder<'a> {
    avro: &'a Avro,
    out: &'a mut Vec<u8>,
    steps: usize,
    digits: Digits<'a>,
    /// The value is a field's default, in which a decimal is written as its bytes.
    is_default: bool,
}

impl Avro {
    pub(in crate::format) fn encode(&self, value: &Value, out: &mut Vec<u8>) -> Result<(), String> {
        self.encode_with(value, Digits::new(), out)
    }

    pub(in crate::format) fn encode_text(&self, text: &str, out: &mut Vec<u8>) -> Result<(), String> {
        let value = crate::format::parse_json(text)?;
        let mut digits = Digits::new();
        collect_digits(&value, text, &mut digits).map_err(|error| format!("invalid JSON: {error}"))?;
        self.encode_with(&value, digits, out)
    }

    /// Whether a field has a default that fits its type. Adds the work to `steps`.
    pub(super) fn has_usable_default(&self, field: &Field, steps: &mut usize) -> bool {
        let mut out = Vec::new();
        let mut encoder = Encoder { avro: self, out: &mut out, digits: Digits::new(), steps: *steps, is_default: true };
        let fits = field.default.as_ref().is_some_and(|default| encoder.value(&field.field_type, default, 0).is_ok());
        *steps = encoder.steps;
        fits
    }

    fn encode_with(&self, value: &Value, digits: Digits<'_>, out: &mut Vec<u8>) -> Result<(), String> {
        let mut encoder = Encoder { avro: self, out, digits, steps: 0, is_default: false };
        let result = match self.root.kind {
            // Confluent's deserializers expect no length if the bytes are the whole schema.
            Kind::Primitive(Primitive::Bytes) => {
                encoder.binary(&self.root.properties, None, value).map(|bytes| encoder.out.extend(bytes))
            }
            _ => encoder.value(&self.root, value, 0),
        };
        result.map_err(Mismatch::describe)
    }
}

impl Encoder<'_> {
    fn value(&mut self, of: &Type, value: &Value, depth: usize) -> Result<(), Mismatch> {
        self.steps += 1;
        if depth > VALUE_DEPTH_MAX || self.steps > STEPS_MAX {
            return Err(Mismatch::new("the value is too deeply nested or too ambiguous"));
        }
        if self.is_default {
            // Nested defaults can repeat a long string any number of times.
            self.steps += value.as_str().map_or(0, str::len);
        }
        let avro = self.avro;
        let wrong = || expected(avro.name_of(of), value);
        match &of.kind {
            Kind::Primitive(primitive) => return self.primitive(*primitive, &of.properties, value),
            Kind::Union(branches) => return self.union(branches, value, depth),
            Kind::Array(items) => {
                let list = value.as_array().ok_or_else(wrong)?;
                self.begin_block(list.len());
                for (index, item) in list.iter().enumerate() {
                    self.value(items, item, depth + 1).map_err(|mismatch| mismatch.within(index))?;
                }
                self.out.push(0);
            }
            Kind::Map(values) => {
                let map = value.as_object().ok_or_else(wrong)?;
                self.begin_block(map.len());
                for (key, item) in map {
                    self.bytes(key.as_bytes());
                    self.value(values, item, depth + 1).map_err(|mismatch| mismatch.within(key))?;
                }
                self.out.push(0);
            }
            Kind::Named(index) => match &avro.named[*index].body {
                Body::Record { fields, .. } => self.record(fields, value.as_object().ok_or_else(wrong)?, depth)?,
                Body::Enum { symbols, .. } => {
                    let index = symbols.iter().position(|symbol| value.as_str() == Some(symbol.as_str()));
                    let unknown = || expected(&format!("one of {}", excerpt(symbols.join(", "))), value);
                    write_zigzag(index.ok_or_else(unknown)? as i64, self.out);
                }
                Body::Fixed(size) => {
                    let bytes = self.binary(&avro.named[*index].properties, Some(*size), value)?;
                    if bytes.len() != *size {
                        return Err(expected(&format!("{size} bytes"), value));
                    }
                    self.out.extend(bytes);
                }
            },
        }
        Ok(())
    }

    fn primitive(&mut self, primitive: Primitive, properties: &Properties, value: &Value) -> Result<(), Mismatch> {
        let wrong = || {
            let logical_type = properties.get("logicalType").and_then(Value::as_str);
            expected(logical_type.unwrap_or(primitive.name()), value)
        };
        let digits = self.digits.get(&std::ptr::from_ref(value)).copied();
        match primitive {
            Primitive::Null => value.as_null().ok_or_else(wrong)?,
            Primitive::Boolean => self.out.push(value.as_bool().ok_or_else(wrong)?.into()),
            Primitive::Int | Primitive::Long => {
                let number = value
                    .as_i64()
                    .or_else(|| Temporal::of(properties).filter(|_| !self.is_default)?.parse(value.as_str()?));
                let fits = |number: &i64| primitive == Primitive::Long || i32::try_from(*number).is_ok();
                write_zigzag(number.filter(fits).ok_or_else(wrong)?, self.out);
            }
            Primitive::Float => {
                let number = float(value).filter(|number| (*number as f32).is_finite() == number.is_finite());
                let number = number.ok_or_else(wrong)? as f32;
                self.out.extend(digits.and_then(|text| text.parse::<f32>().ok()).unwrap_or(number).to_le_bytes());
            }
            Primitive::Double => {
                let number = digits.and_then(|text| text.parse::<f64>().ok()).or_else(|| float(value));
                self.out.extend(number.ok_or_else(wrong)?.to_le_bytes());
            }
            Primitive::Bytes => {
                let bytes = self.binary(properties, None, value)?;
                self.bytes(&bytes);
            }
            Primitive::String => self.bytes(value.as_str().ok_or_else(wrong)?.as_bytes()),
        }
        Ok(())
    }

    fn record(&mut self, fields: &[Field], record: &Properties, depth: usize) -> Result<(), Mismatch> {
        if !self.is_default && fields.iter().filter(|field| record.contains_key(&field.name)).count() < record.len() {
            let unknown = record.keys().find(|key| fields.iter().all(|field| field.name != **key));
            return Err(Mismatch::new("the schema has no such field").within(unknown.map_or("", String::as_str)));
        }
        for field in fields {
            let result = match (record.get(&field.name), &field.default) {
                (Some(value), _) => self.value(&field.field_type, value, depth + 1),
                (None, Some(default)) => {
                    let was_default = std::mem::replace(&mut self.is_default, true);
                    let result = self.value(&field.field_type, default, depth + 1);
                    self.is_default = was_default;
                    result
                }
                (None, None) => Err(Mismatch::new("the field is missing, and has no default")),
            };
            result.map_err(|mismatch| mismatch.within(&field.name))?;
        }
        Ok(())
    }

    /// Writes the first reading of the value that fits a branch. The error is that of the reading that got furthest.
    fn union(&mut self, branches: &[Type], value: &Value, depth: usize) -> Result<(), Mismatch> {
        let avro = self.avro;
        let tag = value
            .as_object()
            .filter(|object| object.len() == 1 && !self.is_default)
            .and_then(|object| object.iter().next());
        let tagged = tag.and_then(|(tag, inner)| {
            let names = || branches.iter().map(|branch| avro.name_of(branch));
            let index = names().position(|name| name == tag);
            Some((index.or_else(|| names().position(|name| split_name(name).1 == tag))?, inner))
        });
        let (first, last) = if is_tagged(branches) { (tagged, None) } else { (None, tagged) };
        let mut plain: Vec<_> = (0..branches.len()).map(|index| (index, value)).collect();
        if value.is_number() && !self.is_default {
            let text =
                self.digits.get(&std::ptr::from_ref(value)).map_or_else(|| value.to_string(), |it| (*it).to_owned());
            plain.sort_by_key(|(index, _)| lost_digits(&branches[*index], &text));
        }
        let start = self.out.len();
        let mut furthest = None::<Mismatch>;
        for (index, value) in first.into_iter().chain(plain).chain(last) {
            if branches[index].is_null() != value.is_null() {
                continue;
            }
            write_zigzag(index as i64, self.out);
            let Err(mismatch) = self.value(&branches[index], value, depth + 1) else { return Ok(()) };
            self.out.truncate(start);
            if furthest.as_ref().is_none_or(|other| mismatch.path.len() > other.path.len()) {
                furthest = Some(mismatch);
            }
        }
        Err(furthest.filter(|mismatch| !mismatch.path.is_empty() || !is_tagged(branches)).unwrap_or_else(|| {
            let names: Vec<&str> = branches.iter().map(|branch| avro.name_of(branch)).collect();
            expected(&excerpt(names.join(" or ")), value)
        }))
    }

    fn binary(&self, properties: &Properties, size: Option<usize>, value: &Value) -> Result<Vec<u8>, Mismatch> {
        let binary = if self.is_default { Binary::Raw } else { Binary::of(properties, size) };
        let digits = self.digits.get(&std::ptr::from_ref(value)).filter(|_| matches!(binary, Binary::Decimal { .. }));
        let exact = digits.map(|text| Value::from(*text));
        let value = exact.as_ref().unwrap_or(value);
        binary.parse(value, size).ok_or_else(|| expected(&binary.describe(), value))
    }

    fn begin_block(&mut self, count: usize) {
        if count > 0 {
            write_zigzag(count as i64, self.out);
        }
    }

    fn bytes(&mut self, bytes: &[u8]) {
        write_zigzag(bytes.len() as i64, self.out);
        self.out.extend_from_slice(bytes);
    }
}

/// How many digits of a number a type may lose.
fn lost_digits(of: &Type, number: &str) -> usize {
    let kept = match of.kind {
        Kind::Primitive(Primitive::Float) => f32::DIGITS,
        Kind::Primitive(Primitive::Double) => f64::DIGITS,
        _ => return 0,
    };
    let mantissa =
        number.trim_start_matches(['-', '0', '.']).bytes().take_while(|byte| !byte.eq_ignore_ascii_case(&b'e'));
    mantissa.filter(u8::is_ascii_digit).count().saturating_sub(kept as usize)
}

fn float(value: &Value) -> Option<f64> {
    match value.as_str() {
        Some("NaN") => Some(f64::NAN),
        Some("Infinity") => Some(f64::INFINITY),
        Some("-Infinity") => Some(f64::NEG_INFINITY),
        _ => value.as_f64(),
    }
}

/// Names a list or object without printing it, because a union creates this error for each branch that it tries.
fn expected(what: &str, value: &Value) -> Mismatch {
    let found = match value {
        Value::Array(_) => "a list".to_owned(),
        Value::Object(_) => "an object".to_owned(),
        _ => excerpt(value),
    };
    Mismatch::new(format!("expected {what}, found {found}"))
}
