//! Decodes the keys and values of records to JSON, and encodes JSON, with the schemas of a registry or of files.

use super::{Registry, optional};
use kq_base::record::Record;
use kq_cli_base::failure::{Failure, INVALID_SCHEMA, REGISTRY_AUTHORIZATION_FAILED, ROUTE_NOT_FOUND};
use kq_cli_base::report::Reporter;
use kq_registry::frame::{Framed, KEY_HEADER, SchemaId, VALUE_HEADER};
use kq_registry::{Omission, Parsed, PlainMessage, SchemaType};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::mem::{Discriminant, discriminant};
use std::str::FromStr;
use std::time::{Duration, Instant};

/// The number of cached schemas at which the cache is emptied.
const SCHEMAS_MAX: usize = 1000;
/// How long an ID that cannot be used is not asked for again.
const MISS_TIME: Duration = Duration::from_secs(30);
/// The most warnings about records that stay undecoded. Other binary data can look like an ID.
const WARNINGS_MAX: usize = 10;

/// The key or the value of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Part {
    Key,
    Value,
}

impl Part {
    pub fn name(self) -> &'static str {
        if self == Part::Key { "key" } else { "value" }
    }

    /// The header that may name the part's schema.
    pub fn header(self) -> &'static [u8] {
        (if self == Part::Key { KEY_HEADER } else { VALUE_HEADER }).as_bytes()
    }

    /// The value of that header in a record.
    pub(crate) fn header_of<'a>(self, record: &Record<'a>) -> Option<&'a [u8]> {
        record.headers.clone().filter(|(name, _)| *name == self.header()).last().and_then(|(_, value)| value)
    }

    /// The part's subject by the usual naming strategy.
    pub fn subject(self, topic: &str) -> String {
        format!("{topic}-{}", self.name())
    }
}

/// A key or value that names a schema.
pub struct Reading {
    pub id: SchemaId,
    /// The decoded value, or why there is none.
    pub json: Result<String, String>,
    /// The format, if the schema was found.
    pub schema_type: Option<SchemaType>,
    /// The Protobuf message, if the schema has a choice.
    pub message: Option<String>,
}

/// A record's key and value as JSON text. A part is `None` if it is not decoded.
#[derive(Default)]
pub struct Decoded {
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    /// The [`Reading::message`] of the key and of the value.
    pub messages: [Option<String>; 2],
}

impl Decoded {
    /// The record with the decoded parts in place of their bytes.
    pub fn apply<'a>(&'a self, record: &Record<'a>) -> Record<'a> {
        Record {
            key: self.key.as_deref().or(record.key),
            value: self.value.as_deref().or(record.value),
            ..record.clone()
        }
    }
}

/// Decodes records, and caches their schemas.
pub struct Decoder {
    /// Without one, nothing is decoded.
    registry: Option<Registry>,
    /// The parts that [`Decoder::decode`] decodes.
    parts: Vec<Part>,
    schemas: BTreeMap<(String, SchemaId), Result<Parsed, (String, Instant)>>,
    warned: BTreeSet<(Part, SchemaId)>,
    /// The parts that are Protobuf without a schema ID.
    plain: Vec<(Part, PlainMessage)>,
    plain_failures: usize,
    /// The kinds of omission that have had their warning.
    omitted: HashSet<(Part, Discriminant<Omission>)>,
}

impl Decoder {
    pub fn new(registry: Option<Registry>, parts: &[Part]) -> Decoder {
        Decoder {
            registry,
            parts: parts.to_vec(),
            schemas: BTreeMap::new(),
            warned: BTreeSet::new(),
            plain: Vec::new(),
            plain_failures: 0,
            omitted: HashSet::new(),
        }
    }

    pub fn with_plain(self, plain: Vec<(Part, PlainMessage)>) -> Decoder {
        Decoder { plain, ..self }
    }

    /// `None` if the part is null or is not that message.
    fn decode_plain(
        &mut self,
        reporter: &dyn Reporter,
        topic: &str,
        record: &Record<'_>,
        part: Part,
    ) -> Option<Vec<u8>> {
        let (_, message) = self.plain.iter().find(|(other, _)| *other == part)?;
        let bytes = if part == Part::Key { record.key } else { record.value }?;
        let what = || format!("{topic} at offset {}: the {}", record.offset, part.name());
        match message.decode_with_omissions(bytes) {
            Ok((json, omissions)) => {
                for omission in omissions.iter().filter(|omission| self.omitted.insert((part, discriminant(*omission))))
                {
                    reporter.warn(&format!("{} {}", what(), describe_omission(omission)));
                }
                Some(json.into_bytes())
            }
            Err(why) => {
                self.plain_failures += 1;
                if self.plain_failures <= WARNINGS_MAX {
                    let why = Framed::parse(bytes, None).map_or(why, |framed| {
                        format!("it begins with the header of schema ID {} (hint: leave out --proto, so that the registry decodes it)", framed.id)
                    });
                    reporter.warn(&format!("{} is not decoded as {}: {why}", what(), message.name()));
                }
                None
            }
        }
    }

    /// Decodes one part of a record, or returns `None` if it names no schema.
    ///
    /// # Errors
    /// The registry cannot be reached, or refuses the login.
    pub fn read(&mut self, topic: &str, record: &Record<'_>, part: Part) -> Result<Option<Reading>, Failure> {
        let Some(registry) = &self.registry else { return Ok(None) };
        let header = part.header_of(record);
        let bytes = if part == Part::Key { record.key } else { record.value };
        let Some(framed) = bytes.and_then(|bytes| Framed::parse(bytes, header)) else { return Ok(None) };
        let key = (part.subject(topic), framed.id);
        if self.schemas.get(&key).is_none_or(|known| known.as_ref().is_err_and(|(_, at)| at.elapsed() > MISS_TIME)) {
            let schema = load(registry, &key.0, framed.id)?;
            if self.schemas.len() >= SCHEMAS_MAX {
                self.schemas.clear();
            }
            self.schemas.insert(key.clone(), schema.map_err(|why| (why, Instant::now())));
        }
        let json =
            self.schemas[&key].as_ref().map_err(|(why, _)| why.clone()).and_then(|schema| schema.decode_text(&framed));
        let schema_type = self.schemas[&key].as_ref().ok().map(Parsed::schema_type);
        let message = self.schemas[&key].as_ref().ok().and_then(|schema| schema.message_of(&framed));
        Ok(Some(Reading { id: framed.id, json, schema_type, message }))
    }

    /// Decodes a record for output. A part that names a schema and cannot be decoded is left as it is, with a warning.
    ///
    /// # Errors
    /// See [`Decoder::read`].
    pub fn decode(&mut self, reporter: &dyn Reporter, topic: &str, record: &Record<'_>) -> Result<Decoded, Failure> {
        let mut decoded = Decoded::default();
        for (part, text) in [(Part::Key, &mut decoded.key), (Part::Value, &mut decoded.value)] {
            if !self.parts.contains(&part) {
                continue;
            }
            if self.plain.iter().any(|(other, _)| *other == part) {
                *text = self.decode_plain(reporter, topic, record, part);
                continue;
            }
            match self.read(topic, record, part)? {
                Some(Reading { json: Ok(json), message, .. }) => {
                    *text = Some(json.into_bytes());
                    decoded.messages[part as usize] = message;
                }
                Some(Reading { id, json: Err(why), .. })
                    if self.warned.len() < WARNINGS_MAX && self.warned.insert((part, id)) =>
                {
                    let part = part.name();
                    let offset = record.offset;
                    reporter.warn(&format!(
                        "{topic} at offset {offset}: the {part} is not decoded with schema {id}: {why}"
                    ));
                }
                _ => {}
            }
        }
        Ok(decoded)
    }
}

fn describe_omission(omission: &Omission) -> String {
    match omission {
        Omission::Field { message, number } => format!(
            "has field {number} in {message}, which --proto lacks; such fields are not shown (hint: use the producer's version of the file)"
        ),
        Omission::AnyType(url) => format!(
            "has an Any of {url}, which stays encoded (hint: import the file that defines it in the file of --proto)"
        ),
    }
}

/// Fetches and parses a schema. The inner error concerns only this schema.
fn load(registry: &Registry, subject: &str, id: SchemaId) -> Result<Result<Parsed, String>, Failure> {
    // Some registries find an ID only under a subject that has it, and others only in the subject's context.
    let schema = match registry.schema(id, Some(subject)) {
        Err(failure) if failure.is_not_found() => registry.schema(id, None),
        schema => schema,
    };
    match schema.and_then(|schema| registry.parse(&schema)) {
        Ok(parsed) => Ok(Ok(parsed)),
        Err(failure) if failure.is_not_found() && failure.code != ROUTE_NOT_FOUND => Ok(Err(failure.message)),
        Err(failure) if matches!(failure.code.as_str(), INVALID_SCHEMA | REGISTRY_AUTHORIZATION_FAILED) => {
            Ok(Err(failure.message))
        }
        Err(failure) => Err(failure),
    }
}

/// `SUBJECT` for its latest version, or `SUBJECT@VERSION`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaChoice {
    pub subject: String,
    pub version: Option<i32>,
}

impl FromStr for SchemaChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<SchemaChoice, String> {
        let numbered =
            text.rsplit_once('@').and_then(|(subject, version)| Some((subject, Some(version.parse().ok()?))));
        let (subject, version) = numbered.unwrap_or((text, None));
        if subject.is_empty() || version.is_some_and(|version: i32| version < 1) {
            return Err("expected SUBJECT or SUBJECT@VERSION".to_owned());
        }
        Ok(SchemaChoice { subject: subject.to_owned(), version })
    }
}

enum Encoding {
    Registered { schema: Parsed, id: i32 },
    Plain(PlainMessage),
}

/// Encodes one part of records with one schema.
pub struct Encoder {
    encoding: Encoding,
    allows_bare_strings: bool,
    message: Option<String>,
    pub part: Part,
    /// The subject and version, for messages.
    pub name: String,
}

impl Encoder {
    /// The encoder for the chosen schema, or else for the latest of the topic's subject if that exists.
    ///
    /// # Errors
    /// The registry fails, or the chosen schema or message does not exist.
    pub fn new(
        registry: &Registry,
        topic: &str,
        part: Part,
        choice: Option<&SchemaChoice>,
        message: Option<&str>,
    ) -> Result<Option<Encoder>, Failure> {
        let found = match choice {
            Some(choice) => Some(registry.version(&choice.subject, choice.version, false)?),
            None if message.is_some() => Some(registry.version(&part.subject(topic), None, false)?),
            None => match registry.version(&part.subject(topic), None, false) {
                Err(failure) if failure.code == ROUTE_NOT_FOUND => return Err(failure),
                found => optional(found)?,
            },
        };
        let Some(found) = found else { return Ok(None) };
        found.check_rules()?;
        let schema = registry.parse(&found.schema)?;
        let name = format!("{}@{}", found.subject, found.version);
        schema.check_message(message).map_err(|why| Failure::usage(format!("{name}: {why}")))?;
        let allows_bare_strings = allows_bare_strings(&schema);
        let encoding = Encoding::Registered { schema, id: found.id };
        Ok(Some(Encoder { encoding, allows_bare_strings, message: message.map(str::to_owned), part, name }))
    }

    /// The encoder for Protobuf without a schema ID.
    pub fn plain(part: Part, message: PlainMessage) -> Encoder {
        let name = message.name().to_owned();
        Encoder { encoding: Encoding::Plain(message), allows_bare_strings: false, message: None, part, name }
    }

    /// JSON often fits several Protobuf messages, so a guess could store a record as the wrong type.
    ///
    /// # Errors
    /// The schema has several messages, and none is chosen.
    pub fn require_message(&self) -> Result<(), Failure> {
        let (Encoding::Registered { schema, .. }, None) = (&self.encoding, &self.message) else { return Ok(()) };
        let messages = schema.messages();
        if messages.len() < 2 {
            return Ok(());
        }
        let names = kq_config::excerpt(&messages.join(", "));
        Err(Failure::usage(format!("{} has several messages: {names}", self.name))
            .hint(format!("choose one with --{}-message", self.part.name())))
    }

    /// Encodes JSON text. If the schema describes a string, the quotes are optional.
    ///
    /// # Errors
    /// Says where the text does not fit the schema.
    pub fn encode(&self, text: &[u8]) -> Result<Vec<u8>, String> {
        self.encode_as(None, text)
    }

    /// Like [`Encoder::encode`], as this Protobuf message unless the encoder has a chosen one.
    ///
    /// # Errors
    /// Also fails if the schema has no such message.
    pub fn encode_as(&self, message: Option<&str>, text: &[u8]) -> Result<Vec<u8>, String> {
        let encode = |text: &str| match &self.encoding {
            Encoding::Registered { schema, id } => schema.encode_text(*id, self.message.as_deref().or(message), text),
            Encoding::Plain(plain) => plain.encode(text),
        };
        let text = std::str::from_utf8(text).map_err(|error| format!("invalid JSON: {error}"))?;
        match encode(text.trim_start_matches('\u{feff}')) {
            Err(why) if self.allows_bare_strings && serde_json::from_str::<String>(text).is_err() => {
                encode(&Value::from(text).to_string()).map_err(|_| why)
            }
            result => result,
        }
    }
}

/// Whether text without quotes can only be meant as a string. Otherwise it may be a mistyped value of another type.
fn allows_bare_strings(schema: &Parsed) -> bool {
    let Ok(root) = serde_json::from_str::<Value>(&schema.reprint(false)) else { return false };
    let has_one_type =
        |types: &Value| types.as_array().is_none_or(|all| all.iter().filter(|it| *it != "null").count() == 1);
    match schema.schema_type() {
        SchemaType::Json => root.get("type").is_some_and(has_one_type) || root.get("enum").is_some(),
        _ => has_one_type(&root),
    }
}
