//! A schema as requests, responses and the records of `_schemas` carry it: text, type, references, metadata and rules.

use crate::error::{Error, excerpt};
use serde_json::{Map, Value, json};
use std::fmt;

/// The language of a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaType {
    Avro,
    Json,
    Protobuf,
}

impl SchemaType {
    pub const ALL: [SchemaType; 3] = [SchemaType::Json, SchemaType::Protobuf, SchemaType::Avro];

    /// The value of `schemaType`.
    pub fn name(self) -> &'static str {
        match self {
            SchemaType::Avro => "AVRO",
            SchemaType::Json => "JSON",
            SchemaType::Protobuf => "PROTOBUF",
        }
    }

    pub fn from_name(name: &str) -> Option<SchemaType> {
        SchemaType::ALL.into_iter().find(|known| known.name().eq_ignore_ascii_case(name))
    }
}

/// A version of a subject that a schema uses.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reference {
    /// An Avro full name, a Protobuf import path or the target of a `$ref`.
    pub name: String,
    pub subject: String,
    /// In a request, -1 means the latest version.
    pub version: i32,
}

/// Everything that identifies a schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schema {
    pub schema_type: SchemaType,
    pub text: String,
    pub references: Vec<Reference>,
    /// `metadata`, which is stored for clients and not interpreted.
    pub metadata: Option<Box<Value>>,
    /// `ruleSet`, which only clients execute.
    pub rule_set: Option<Box<Value>>,
}

impl Schema {
    /// A schema without references.
    pub fn new(schema_type: SchemaType, text: impl Into<String>) -> Schema {
        Schema { schema_type, text: text.into(), references: Vec::new(), metadata: None, rule_set: None }
    }

    /// Removes the fields of a schema from a JSON object, and leaves the others.
    ///
    /// # Errors
    /// Fails if the text is missing or a field has the wrong type.
    pub fn take_from(fields: &mut Map<String, Value>) -> Result<Schema, Error> {
        let mut take = |name: &str| fields.shift_remove(name).filter(|value| !value.is_null());
        let schema_type = match take("schemaType") {
            None => SchemaType::Avro,
            Some(name) => name.as_str().and_then(SchemaType::from_name).ok_or_else(|| {
                Error::invalid_schema(format!("schemaType is {}, but must be AVRO, JSON or PROTOBUF", excerpt(&name)))
            })?,
        };
        let Some(Value::String(text)) = take("schema") else {
            return Err(Error::invalid_schema("the field `schema` must hold the schema's text as a string"));
        };
        let references = match take("references") {
            None => Some(Vec::new()),
            Some(list) => list.as_array().and_then(|list| list.iter().map(read_reference).collect()),
        };
        let references = references.ok_or_else(|| {
            Error::invalid_schema("`references` must be a list of objects with a name, a subject and a version")
        })?;
        let metadata = take("metadata").map(Box::new);
        let rule_set = take("ruleSet").map(Box::new);
        Ok(Schema { schema_type, text, references, metadata, rule_set })
    }

    /// Adds the fields of this schema to a JSON object. Empty ones are left out, because old clients refuse them.
    pub fn write_to(&self, fields: &mut Map<String, Value>) {
        if self.schema_type != SchemaType::Avro {
            fields.insert("schemaType".into(), self.schema_type.name().into());
        }
        if !self.references.is_empty() {
            let one = |it: &Reference| json!({ "name": it.name, "subject": it.subject, "version": it.version });
            fields.insert("references".into(), self.references.iter().map(one).collect());
        }
        for (name, value) in [("metadata", &self.metadata), ("ruleSet", &self.rule_set)] {
            if let Some(value) = value {
                fields.insert(name.into(), Value::clone(value));
            }
        }
        fields.insert("schema".into(), self.text.as_str().into());
    }

    /// Puts the references that name no context into that of `subject`, if it names one.
    pub fn qualify_references(&mut self, subject: &str) {
        let Some((context, _)) = subject.strip_prefix(":.").and_then(|rest| rest.split_once(':')) else { return };
        for reference in self.references.iter_mut().filter(|it| !it.subject.starts_with(":.")) {
            reference.subject = format!(":.{context}:{}", reference.subject);
        }
    }

    /// The MD5 digest of the text, the references, the metadata and the rules, as Confluent's registry computes it.
    pub(crate) fn guid(&self) -> Guid {
        let mut digest = self.digest_text();
        if let Some(metadata) = self.metadata.as_deref() {
            digest.consume([1_u8]);
            for name in ["tags", "properties", "sensitive"] {
                digest_sorted(&mut digest, &metadata[name]);
            }
        }
        if self.rule_set.is_some() {
            digest.consume([1_u8]);
        }
        for rule in self.rules() {
            for name in ["name", "doc", "kind", "mode", "type", "tags", "params", "expr", "onSuccess", "onFailure"] {
                match (name, &rule[name]) {
                    ("kind", Value::Null) => digest.consume("TRANSFORM"),
                    ("mode", Value::Null) => digest.consume("WRITEREAD"),
                    (_, value) => digest_sorted(&mut digest, value),
                }
            }
            if rule["disabled"] == true {
                digest.consume([1_u8]);
            }
        }
        Guid(digest.compute().0)
    }

    /// The rules of every phase.
    pub fn rules(&self) -> impl Iterator<Item = &Value> {
        let phases = ["migrationRules", "domainRules", "encodingRules"].into_iter();
        phases.filter_map(move |phase| self.rule_set.as_deref()?.get(phase)?.as_array()).flatten()
    }

    fn digest_text(&self) -> md5::Context {
        let mut digest = md5::Context::new();
        digest.consume(&self.text);
        for reference in &self.references {
            digest.consume(&reference.name);
            digest.consume(&reference.subject);
            digest.consume(reference.version.to_be_bytes());
        }
        digest
    }

    /// The GUID that kq 0.3.0 gave a schema with metadata or rules. Records may carry it.
    pub(crate) fn former_guid(&self) -> Option<Guid> {
        self.metadata.as_ref().or(self.rule_set.as_ref())?;
        let mut digest = self.digest_text();
        for value in [&self.metadata, &self.rule_set].into_iter().flatten() {
            let mut value = Value::clone(value);
            value.sort_all_objects();
            digest.consume(value.to_string());
        }
        Some(Guid(digest.compute().0))
    }
}

/// Adds the strings of a value in the order of Java's sorted maps and sets.
fn digest_sorted(digest: &mut md5::Context, value: &Value) {
    match value {
        Value::Null => {}
        Value::String(text) => digest.consume(text),
        Value::Array(items) => {
            let mut items: Vec<&str> = items.iter().filter_map(Value::as_str).collect();
            items.sort_by(|one, other| one.encode_utf16().cmp(other.encode_utf16()));
            items.dedup();
            digest.consume(items.concat());
        }
        Value::Object(fields) => {
            let mut fields: Vec<(&String, &Value)> = fields.iter().collect();
            fields.sort_by(|one, other| one.0.encode_utf16().cmp(other.0.encode_utf16()));
            for (name, value) in fields {
                digest.consume(name);
                digest_sorted(digest, value);
            }
        }
        other => digest.consume(other.to_string()),
    }
}

/// A value without its members that are null, false or empty, which clients add freely. `None` if nothing is left.
pub(crate) fn pruned(value: &Value) -> Option<Value> {
    match value {
        Value::Null | Value::Bool(false) => None,
        Value::Array(items) => {
            let items: Vec<Value> = items.iter().filter_map(pruned).collect();
            (!items.is_empty()).then_some(Value::Array(items))
        }
        Value::Object(fields) => {
            let fields: Map<String, Value> =
                fields.iter().filter_map(|(name, value)| Some((name.clone(), pruned(value)?))).collect();
            (!fields.is_empty()).then_some(Value::Object(fields))
        }
        other => Some(other.clone()),
    }
}

/// Whether a field of a request or config asks for anything.
pub(crate) fn is_set(value: Option<&Value>) -> bool {
    value.and_then(pruned).is_some_and(|value| value.as_str() != Some(""))
}

fn read_reference(value: &Value) -> Option<Reference> {
    Some(Reference {
        name: value["name"].as_str()?.to_owned(),
        subject: value["subject"].as_str()?.to_owned(),
        version: read_int(&value["version"])?,
    })
}

/// A 32-bit integer, which clients also send as a string.
pub(crate) fn read_int(value: &Value) -> Option<i32> {
    value.as_i64().and_then(|number| i32::try_from(number).ok()).or_else(|| value.as_str()?.parse().ok())
}

/// The identifier of a schema that does not depend on the registry. It is written like a UUID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Guid(pub [u8; 16]);

impl Guid {
    pub fn parse(text: &str) -> Option<Guid> {
        let digits = text.replace('-', "");
        let is_valid = digits.len() == 32 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        u128::from_str_radix(&digits, 16).ok().filter(|_| is_valid).map(|number| Guid(number.to_be_bytes()))
    }
}

impl fmt::Display for Guid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hex = format!("{:032x}", u128::from_be_bytes(self.0));
        write!(f, "{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
    }
}
