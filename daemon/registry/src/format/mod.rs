//! A parsed schema of any format, with the schemas that it references.

mod avro;
#[cfg(test)]
mod fuzz;
mod json;
mod protobuf;

use crate::error::{Error, excerpt};
use crate::frame::{self, Framed};
use crate::schema::{Reference, Schema, SchemaType};
use avro::Avro;
use json::JsonSchema;
use protobuf::Protobuf;
pub use protobuf::omission::Omission;
pub use protobuf::plain::{PlainMessage, ProtoFiles};
use serde_json::Value;
use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

/// The size limit of a new schema's text.
pub const SCHEMA_BYTES_MAX: usize = 1 << 20;
/// The size limit of a schema together with all that it references.
const TOTAL_BYTES_MAX: usize = 16 << 20;
/// The most schemas that one references, directly or not.
pub(crate) const REFERENCES_MAX: usize = 1000;
const REFERENCE_DEPTH_MAX: usize = 64;
/// The size limit of a full name. Each member of a namespace or package holds a copy of its name.
const NAME_BYTES_MAX: usize = 1024;
/// The most steps of one comparison. Equal schemas of the largest size need far fewer.
const COMPARISON_STEPS_MAX: usize = 5_000_000;
/// The most incompatibilities that one comparison reports.
const INCOMPATIBILITIES_MAX: usize = 20;
const TOO_LARGE: &str = "the decoded value is too large for its bytes";

/// How strictly a schema is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// It is being registered.
    New,
    /// A registry has accepted it, and records may depend on it. Faults are tolerated if its meaning is clear.
    Stored,
}

/// A reason why a reader's schema cannot read all data of a writer's schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incompatibility {
    /// The name of the rule, such as `TYPE_MISMATCH`.
    pub rule: &'static str,
    /// The field or type. Empty for the schema as a whole.
    pub path: String,
    pub detail: String,
}

impl Incompatibility {
    fn new(rule: &'static str, path: &str, detail: impl fmt::Display) -> Incompatibility {
        Incompatibility { rule, path: excerpt(path), detail: excerpt(detail) }
    }

    fn too_complex() -> Incompatibility {
        Incompatibility::new("TOO_COMPLEX", "", "the schemas are too complex to compare")
    }
}

impl fmt::Display for Incompatibility {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.path.is_empty() { "" } else { ": " };
        write!(f, "{}{separator}{} ({})", self.path, self.detail, self.rule)
    }
}

/// A referenced schema, under the name that its referrer uses.
struct Dependency {
    name: String,
    schema: Arc<Schema>,
}

/// Looks up a referenced schema.
type Fetch<'a> = dyn FnMut(&Reference) -> Result<Arc<Schema>, Error> + 'a;

/// A schema that can be compared, reprinted, and used to decode and encode records.
pub struct Parsed(Format);

enum Format {
    Avro(Avro),
    Json(JsonSchema),
    Protobuf(Protobuf),
}

impl Parsed {
    /// Parses a schema. `fetch` supplies the schemas that it references, directly or not; nothing else is loaded.
    ///
    /// # Errors
    /// Returns the first error of `fetch`, or [`Error::INVALID_SCHEMA`].
    pub fn new(
        schema: &Schema,
        origin: Origin,
        mut fetch: impl FnMut(&Reference) -> Result<Arc<Schema>, Error>,
    ) -> Result<Parsed, Error> {
        let text = schema.text.as_str();
        let limit = if origin == Origin::New { SCHEMA_BYTES_MAX } else { TOTAL_BYTES_MAX };
        if text.len() > limit {
            return Err(Error::invalid_schema(format!("it has {} bytes, and the limit is {limit}", text.len())));
        }
        if text.trim().is_empty() {
            return Err(Error::invalid_schema("it is empty"));
        }
        let mut resolver = Resolver { fetch: &mut fetch, seen: HashSet::new(), found: Vec::new(), bytes: text.len() };
        resolver.visit(schema, 0)?;
        let dependencies = resolver.found;
        let format = match schema.schema_type {
            SchemaType::Avro => Avro::parse(text, &dependencies, origin).map(Format::Avro),
            SchemaType::Json => JsonSchema::parse(text, &dependencies, origin).map(Format::Json),
            SchemaType::Protobuf => Protobuf::parse(text, &dependencies, origin).map(Format::Protobuf),
        };
        format.map(Parsed).map_err(Error::invalid_schema)
    }

    pub fn schema_type(&self) -> SchemaType {
        match &self.0 {
            Format::Avro(_) => SchemaType::Avro,
            Format::Json(_) => SchemaType::Json,
            Format::Protobuf(_) => SchemaType::Protobuf,
        }
    }

    /// The text without white space and comments. `normalize` also sorts the parts whose order has no meaning.
    pub fn reprint(&self, normalize: bool) -> String {
        match &self.0 {
            Format::Avro(avro) => avro.reprint(normalize),
            Format::Json(json) => json.reprint(normalize),
            Format::Protobuf(protobuf) => protobuf.reprint(normalize),
        }
    }

    /// A Protobuf schema as a FileDescriptorProto in base64.
    pub(crate) fn serialized(&self) -> Option<String> {
        if let Format::Protobuf(protobuf) = &self.0 { Some(protobuf.serialized()) } else { None }
    }

    /// The reasons why this schema cannot read the data of `writer`. Empty if it can.
    pub fn check_reads(&self, writer: &Parsed) -> Vec<Incompatibility> {
        match (&self.0, &writer.0) {
            (Format::Avro(reader), Format::Avro(writer)) => reader.check_reads(writer),
            (Format::Json(reader), Format::Json(writer)) => reader.check_reads(writer),
            (Format::Protobuf(reader), Format::Protobuf(writer)) => reader.check_reads(writer),
            _ => {
                let reader = self.schema_type().name();
                let writer = writer.schema_type().name();
                let detail = format!("the reader is {reader} and the writer is {writer}");
                vec![Incompatibility::new("SCHEMA_TYPE_CHANGED", "", detail)]
            }
        }
    }

    /// Decodes a key or value that was written with this schema.
    ///
    /// # Errors
    /// Says where the bytes do not fit the schema.
    pub fn decode(&self, framed: &Framed<'_>) -> Result<Value, String> {
        match &self.0 {
            Format::Avro(avro) => avro.decode(framed.payload),
            Format::Json(_) => serde_json::from_slice(framed.payload).map_err(|error| format!("invalid JSON: {error}")),
            Format::Protobuf(protobuf) => protobuf.decode(framed),
        }
    }

    /// Encodes a key or value, with `id` in front. `message` names a Protobuf message other than the file's first.
    ///
    /// # Errors
    /// Says where the value does not fit the schema.
    pub fn encode(&self, id: i32, message: Option<&str>, value: &Value) -> Result<Vec<u8>, String> {
        let mut out = frame::prefix(id);
        match &self.0 {
            Format::Avro(avro) => avro.encode(value, &mut out),
            Format::Json(json) => json.encode(value, &mut out),
            Format::Protobuf(protobuf) => protobuf.encode(message, value, &mut out),
        }?;
        Ok(out)
    }

    /// Like [`Parsed::decode`], as compact JSON text in which numbers keep their digits.
    pub fn decode_text(&self, framed: &Framed<'_>) -> Result<String, String> {
        match &self.0 {
            Format::Avro(avro) => avro.decode(framed.payload).map(|value| value.to_string()),
            Format::Json(json) => json.decode_text(framed.payload),
            Format::Protobuf(protobuf) => protobuf.decode_text(framed),
        }
    }

    /// Like [`Parsed::encode`], from JSON text.
    pub fn encode_text(&self, id: i32, message: Option<&str>, text: &str) -> Result<Vec<u8>, String> {
        let mut out = frame::prefix(id);
        match &self.0 {
            Format::Avro(avro) => avro.encode_text(text, &mut out).and_then(|()| json::text::check_keys(text)),
            Format::Json(json) => json.encode_text(text, &mut out),
            Format::Protobuf(protobuf) => {
                protobuf.encode_text(message, text, &mut out).and_then(|()| json::text::check_keys(text))
            }
        }?;
        Ok(out)
    }

    /// A small value of this schema.
    pub fn sample(&self, message: Option<&str>) -> Result<Value, String> {
        match &self.0 {
            Format::Avro(avro) => avro.sample(),
            Format::Json(json) => Ok(json.sample()),
            Format::Protobuf(protobuf) => protobuf.sample(message),
        }
    }

    /// The full names of a Protobuf schema's messages.
    pub fn messages(&self) -> Vec<String> {
        if let Format::Protobuf(protobuf) = &self.0 { protobuf.messages() } else { Vec::new() }
    }

    /// The full name of a record's Protobuf message, unless that is the schema's only one at the top level.
    pub fn message_of(&self, framed: &Framed<'_>) -> Option<String> {
        if let Format::Protobuf(protobuf) = &self.0 { protobuf.message_of(framed) } else { None }
    }

    /// A text that is equal for equivalent schemas.
    pub fn meaning(&self) -> String {
        if let Format::Avro(avro) = &self.0 { avro.meaning() } else { self.reprint(true) }
    }

    /// Checks that [`Parsed::encode`] can use `message`.
    ///
    /// # Errors
    /// Fails if a Protobuf schema has no such message, or if another kind of schema is given one.
    pub fn check_message(&self, message: Option<&str>) -> Result<(), String> {
        match (&self.0, message) {
            (Format::Protobuf(protobuf), _) => protobuf.find_message(message).map(drop),
            (_, Some(_)) => Err("only a Protobuf schema has messages".to_owned()),
            (_, None) => Ok(()),
        }
    }
}

/// Collects the referenced schemas, each after those that it references. The first schema of a name counts.
struct Resolver<'a, 'f> {
    fetch: &'a mut Fetch<'f>,
    seen: HashSet<String>,
    found: Vec<Dependency>,
    bytes: usize,
}

impl Resolver<'_, '_> {
    fn visit(&mut self, referrer: &Schema, depth: usize) -> Result<(), Error> {
        let exceeded = |limit: String| Err(Error::invalid_schema(format!("its references exceed {limit}")));
        for reference in &referrer.references {
            if !self.seen.insert(reference.name.clone()) {
                continue;
            }
            if self.seen.len() > REFERENCES_MAX {
                return exceeded(format!("{REFERENCES_MAX} schemas"));
            }
            if depth >= REFERENCE_DEPTH_MAX {
                return exceeded(format!("a depth of {REFERENCE_DEPTH_MAX}"));
            }
            let schema = (self.fetch)(reference)?;
            if schema.schema_type != referrer.schema_type {
                let name = excerpt(&reference.name);
                let found = schema.schema_type.name();
                return Err(Error::invalid_schema(format!("the reference {name} is of type {found}")));
            }
            self.bytes += schema.text.len();
            if self.bytes > TOTAL_BYTES_MAX {
                return exceeded(format!("{TOTAL_BYTES_MAX} bytes"));
            }
            self.visit(&schema, depth + 1)?;
            self.found.push(Dependency { name: reference.name.clone(), schema });
        }
        Ok(())
    }
}

/// The size limit of a decoded value. Without one, a few bytes could stand for any number of nulls or defaults.
fn decoded_bytes_max(encoded: &[u8]) -> usize {
    (1 << 18) + 256 * encoded.len()
}

/// Parses the JSON of a schema. The parser limits its depth to 128.
fn parse_json(text: &str) -> Result<Value, String> {
    serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))
}

/// Adds the name of a reference to its error.
fn in_reference(name: &str, why: &str) -> String {
    format!("in the reference {}: {why}", excerpt(name))
}

/// Parses a schema whose references are given as names and texts.
#[cfg(test)]
fn parse_with(schema_type: SchemaType, text: &str, references: &[(&str, &str)]) -> Result<Parsed, Error> {
    let reference =
        |(name, text): &(&str, &str)| Reference { name: (*name).into(), subject: (*text).into(), version: 1 };
    let schema = Schema { references: references.iter().map(reference).collect(), ..Schema::new(schema_type, text) };
    Parsed::new(&schema, Origin::New, |reference| Ok(Arc::new(Schema::new(schema_type, reference.subject.as_str()))))
}

/// The rule and path of each incompatibility, as one line.
#[cfg(test)]
fn summary(reader: &Parsed, writer: &Parsed) -> String {
    let found = reader.check_reads(writer).into_iter().map(|it| format!("{} {}", it.rule, it.path).trim().to_owned());
    found.collect::<Vec<_>>().join(", ")
}
