//! The text of schemas for people: its file and type, a readable layout, and the difference between two.

use kq_cli_base::diff::unified;
use kq_cli_base::failure::Failure;
use kq_config::text::Legacy;
use kq_registry::api::Level;
use kq_registry::{SCHEMA_BYTES_MAX, Schema, SchemaType};
use serde_json::Value;
use std::path::Path;

/// Reads a file, or standard input for `-`.
pub fn read_schema(file: &Path, schema_type: Option<SchemaType>) -> Result<Schema, Failure> {
    let path = if file == Path::new("-") { Path::new("/dev/stdin") } else { file };
    // UTF-16 takes twice the bytes, and other registries have other limits.
    let text = kq_connect::input::read_text(path, 8 * SCHEMA_BYTES_MAX as u64, Legacy::Refuse)
        .map_err(|error| Failure::usage(format!("cannot read {}", file.display())).because(error))?;
    if text.trim().is_empty() {
        return Err(Failure::usage(format!("{} is empty", file.display())));
    }
    Ok(Schema::new(schema_type.unwrap_or_else(|| guess_type(file, &text)), text))
}

pub fn parse_type(text: &str) -> Result<SchemaType, String> {
    SchemaType::from_name(text).ok_or_else(|| "expected avro, json or protobuf".to_owned())
}

pub fn parse_level(text: &str) -> Result<Level, String> {
    let names = || Level::ALL.map(Level::name).join(", ").to_lowercase();
    Level::from_name(&text.replace('-', "_")).ok_or_else(|| format!("expected one of {}", names()))
}

/// The type of a schema, from its file's extension or else from its text.
pub(crate) fn guess_type(path: &Path, text: &str) -> SchemaType {
    match path.extension().and_then(|extension| extension.to_str()).map(str::to_ascii_lowercase).as_deref() {
        Some("avsc" | "avro") => SchemaType::Avro,
        Some("proto") => SchemaType::Protobuf,
        extension => match serde_json::from_str::<Value>(text) {
            Ok(json) if json.is_string() || json.is_array() => SchemaType::Avro,
            Ok(json) if matches!(json["type"].as_str(), Some("record" | "enum" | "fixed" | "map")) => SchemaType::Avro,
            Err(_) if extension != Some("json") && !text.trim_start().starts_with('{') => SchemaType::Protobuf,
            _ => SchemaType::Json,
        },
    }
}

/// The text with one attribute or field per line.
pub fn readable(schema: &Schema) -> String {
    let json = serde_json::from_str::<Value>(&schema.text).ok().filter(|_| schema.schema_type != SchemaType::Protobuf);
    json.map_or_else(|| format!("{}\n", schema.text.trim_end()), |json| format!("{json:#}\n"))
}

/// A unified diff of two named schemas and their references, or `None` if they are equal.
pub fn difference((old_name, old): (&str, &Schema), (new_name, new): (&str, &Schema)) -> Option<String> {
    let text = |schema: &Schema| {
        let references =
            schema.references.iter().map(|it| format!("reference {}={}@{}\n", it.name, it.subject, it.version));
        references.chain([readable(schema)]).collect::<String>()
    };
    unified([old_name, new_name], &text(old), &text(new))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_type_follows_from_the_extension_or_the_text() {
        for (name, text, expected) in [
            ("a.avsc", r#"{"type":"string"}"#, SchemaType::Avro),
            ("a.json", r#"{"type":"string"}"#, SchemaType::Json),
            ("a.json", r#"{"type":"record"}"#, SchemaType::Avro),
            ("-", "\"int\"", SchemaType::Avro),
            ("-", "syntax = \"proto3\";", SchemaType::Protobuf),
            ("A.AVSC", "// note\n\"int\"", SchemaType::Avro),
            ("-", "{ broken", SchemaType::Json),
        ] {
            assert_eq!(guess_type(Path::new(name), text), expected, "{name} {text}");
        }
    }
}
