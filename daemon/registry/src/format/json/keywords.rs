//! Reads the keywords of one JSON schema, and compares those that contain no further schemas.

use serde_json::Value;
use std::collections::HashSet;

/// A set of JSON types, as bits.
pub(super) type Types = u8;

pub(super) const ANY: Types = 0x7f;
pub(super) const OBJECT: Types = 1 << 2;
pub(super) const ARRAY: Types = 1 << 3;
pub(super) const STRING: Types = 1 << 4;
const INTEGER: Types = 1 << 5;
/// Numbers that are not integers.
const FRACTION: Types = 1 << 6;
const NUMBER: Types = INTEGER | FRACTION;
/// By bit.
const TYPE_NAMES: [&str; 7] = ["null", "boolean", "object", "array", "string", "integer", "number"];

/// The bounds on sizes: the keyword, its rule, the type that it applies to, and its sign, which is -1 for a minimum.
const SIZE_BOUNDS: [(&str, &str, Types, f64); 6] = [
    ("maxLength", "MAX_LENGTH_DECREASED", STRING, 1.0),
    ("minLength", "MIN_LENGTH_INCREASED", STRING, -1.0),
    ("maxItems", "MAX_ITEMS_DECREASED", ARRAY, 1.0),
    ("minItems", "MIN_ITEMS_INCREASED", ARRAY, -1.0),
    ("maxProperties", "MAX_PROPERTIES_DECREASED", OBJECT, 1.0),
    ("minProperties", "MIN_PROPERTIES_INCREASED", OBJECT, -1.0),
];

/// A broken rule and its explanation.
pub(super) type Violation = (&'static str, String);

/// The types that a schema's `type`, `enum` and `const` allow.
pub(super) fn types(schema: &Value) -> Types {
    if schema == &Value::Bool(false) {
        return 0;
    }
    let listed = values(schema).map_or(ANY, |values| values.iter().fold(0, |all, value| all | type_of(value)));
    declared_types(schema) & listed
}

/// Whether a value fits a schema's `type`, `enum` and `const`.
pub(super) fn allows(schema: &Value, value: &Value) -> bool {
    types(schema) & type_of(value) != 0 && values(schema).is_none_or(|all| all.contains(value))
}

fn declared_types(schema: &Value) -> Types {
    let named = |name: &Value| match name.as_str() {
        Some("number") => NUMBER,
        name => TYPE_NAMES.iter().position(|known| Some(*known) == name).map_or(ANY, |bit| 1 << bit),
    };
    match &schema["type"] {
        Value::Array(names) => names.iter().fold(0, |all, name| all | named(name)),
        name => named(name),
    }
}

fn type_of(value: &Value) -> Types {
    match value {
        Value::Null => 1,
        Value::Bool(_) => 1 << 1,
        Value::Object(_) => OBJECT,
        Value::Array(_) => ARRAY,
        Value::String(_) => STRING,
        Value::Number(number) if number.as_f64().is_some_and(|number| number.fract() == 0.0) => INTEGER,
        Value::Number(_) => FRACTION,
    }
}

/// Each type of a set, as a set of its own.
pub(super) fn each_type(types: Types) -> impl Iterator<Item = Types> {
    (0..TYPE_NAMES.len()).map(|bit| 1 << bit).filter(move |one: &Types| types & one != 0)
}

pub(super) fn describe(types: Types) -> String {
    let types = if types & FRACTION != 0 { types & !INTEGER } else { types };
    each_type(types).map(|one| TYPE_NAMES[one.trailing_zeros() as usize]).collect::<Vec<_>>().join(", ")
}

/// The values of `const` or `enum`.
pub(super) fn values(schema: &Value) -> Option<&[Value]> {
    schema.get("const").map(std::slice::from_ref).or_else(|| schema["enum"].as_array().map(Vec::as_slice))
}

pub(super) fn list<'a>(schema: &'a Value, keyword: &str) -> &'a [Value] {
    schema[keyword].as_array().map_or(&[], Vec::as_slice)
}

/// Checks that the reader accepts the writer's values of these types, as far as keywords without schemas decide it.
pub(super) fn compare(reader: &Value, writer: &Value, types: Types) -> Result<(), Violation> {
    let allowed = if reader == &Value::Bool(false) { 0 } else { declared_types(reader) };
    if types & !allowed != 0 {
        let rule = if types & allowed == 0 { "TYPE_CHANGED" } else { "TYPE_NARROWED" };
        return Err((rule, format!("the reader does not accept the writer's type {}", describe(types & !allowed))));
    }
    compare_values(reader, writer, types)?;
    for (keyword, rule, applies_to, sign) in SIZE_BOUNDS {
        let unlimited = if sign < 0.0 { 0.0 } else { f64::INFINITY };
        let bound = |schema: &Value| schema[keyword].as_f64().map_or(unlimited, |bound| bound * sign);
        if types & applies_to != 0 && bound(reader) < bound(writer) {
            return Err((rule, stricter(keyword, reader, writer)));
        }
    }
    if types & NUMBER != 0 {
        compare_numbers(reader, writer, types)?;
    }
    if types & STRING != 0 && reader["pattern"].is_string() && reader["pattern"] != writer["pattern"] {
        return Err(("PATTERN_CHANGED", stricter("pattern", reader, writer)));
    }
    if types & ARRAY != 0 && reader["uniqueItems"] == true && writer["uniqueItems"] != true {
        return Err(("UNIQUE_ITEMS_ADDED", stricter("uniqueItems", reader, writer)));
    }
    Ok(())
}

fn compare_values(reader: &Value, writer: &Value, types: Types) -> Result<(), Violation> {
    let Some(accepted) = values(reader) else { return Ok(()) };
    let Some(written) = values(writer) else {
        return Err(("ENUM_ADDED", "the reader accepts only listed values, and the writer has no list".to_owned()));
    };
    let accepted: HashSet<&Value> = accepted.iter().collect();
    match written.iter().find(|value| type_of(value) & types != 0 && !accepted.contains(value)) {
        Some(value) => Err(("ENUM_ARRAY_NARROWED", format!("the reader does not accept the writer's value {value}"))),
        None => Ok(()),
    }
}

fn compare_numbers(reader: &Value, writer: &Value, types: Types) -> Result<(), Violation> {
    for (inclusive, exclusive, rule, sign) in [
        ("maximum", "exclusiveMaximum", "MAXIMUM_DECREASED", 1.0),
        ("minimum", "exclusiveMinimum", "MINIMUM_INCREASED", -1.0),
    ] {
        // The tightest bound as an upper one, and whether the bound itself is allowed. Draft 4 has a flag instead.
        let bound = |schema: &Value| {
            let number = |keyword: &str| schema[keyword].as_f64().map_or(f64::INFINITY, |bound| bound * sign);
            let closed = number(inclusive);
            let open = number(exclusive);
            if open <= closed { (open, false) } else { (closed, schema[exclusive] != true) }
        };
        let accepted = bound(reader);
        let written = bound(writer);
        if accepted < written {
            let keyword = if reader[exclusive].is_number() && !accepted.1 { exclusive } else { inclusive };
            return Err((rule, stricter(keyword, reader, writer)));
        }
    }
    let Some(factor) = reader["multipleOf"].as_f64() else { return Ok(()) };
    let step = writer["multipleOf"].as_f64().or((types & FRACTION == 0).then_some(1.0));
    // Decimal fractions are not exact in binary.
    let divides =
        |step: f64| step == factor || (step > factor && (step / factor - (step / factor).round()).abs() < 1e-9);
    if step.is_some_and(divides) {
        Ok(())
    } else {
        Err(("MULTIPLE_OF_CHANGED", stricter("multipleOf", reader, writer)))
    }
}

fn stricter(keyword: &str, reader: &Value, writer: &Value) -> String {
    let written = writer.get(keyword).map_or_else(|| "none".to_owned(), Value::to_string);
    format!("the reader has {keyword} {}, and the writer has {written}", reader[keyword])
}
