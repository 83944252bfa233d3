//! Decodes the keys and values of a page's records: with the schema registry, or as the type that the user chose.

use super::payload::Style;
use kq_base::record::Record;
use kq_cli_base::failure::Failure;
use kq_client::records::console::decoder::Decoder as Deserializer;
use kq_client::records::registry::{Decoder, Part, Registry};
use kq_config::excerpt;
use kq_registry::frame::SchemaId;
use kq_registry::{Guid, SchemaType};
use std::collections::BTreeSet;

/// After this many different IDs that do not work, a page stops decoding the keys or the values. Numbers can look like
/// IDs, and each costs requests to the registry.
const UNUSABLE_IDS_MAX: usize = 20;

#[derive(Clone, Copy)]
enum Choice {
    Automatic,
    Undecoded(Style),
    Fixed(Deserializer),
    /// 16 bytes, or the text that Kafka's serializer writes.
    Uuid,
}

/// Each decoder's value in the query and its label. The first is the default.
const DECODERS: [(&str, &str, Choice); 9] = [
    ("auto", "Automatic", Choice::Automatic),
    ("text", "Text", Choice::Undecoded(Style::Text)),
    ("hex", "Hex", Choice::Undecoded(Style::Hex)),
    ("int16", "Int16", Choice::Fixed(Deserializer::Short)),
    ("int32", "Int32", Choice::Fixed(Deserializer::Integer)),
    ("int64", "Int64", Choice::Fixed(Deserializer::Long)),
    ("float", "Float", Choice::Fixed(Deserializer::Float)),
    ("double", "Double", Choice::Fixed(Deserializer::Double)),
    ("uuid", "UUID", Choice::Uuid),
];

/// The options of the `select` macro.
pub(crate) fn decoder_options() -> Vec<[&'static str; 2]> {
    DECODERS.iter().map(|&(name, label, _)| [name, label]).collect()
}

/// The result for one key or value.
#[derive(Default)]
pub(crate) struct Reading {
    /// The text that replaces the bytes.
    pub text: Option<Vec<u8>>,
    /// Whether that text is JSON.
    pub is_json: bool,
    pub style: Style,
    /// The label of the chosen type or of the schema's format, if the bytes fit it.
    pub decoder: Option<&'static str>,
    pub schema: Option<SchemaId>,
    /// The Protobuf message, if the schema has a choice.
    pub message: Option<String>,
    /// Why the bytes are not decoded.
    pub problem: Option<String>,
}

impl Reading {
    fn of(result: Result<Vec<u8>, String>) -> Reading {
        match result {
            Ok(text) => Reading { text: Some(text), style: Style::Text, ..Reading::default() },
            Err(why) => Reading { problem: Some(why), ..Reading::default() },
        }
    }

    pub(crate) fn without_text(&self) -> Reading {
        Reading { text: None, message: None, problem: self.problem.clone(), ..*self }
    }
}

/// The decoders of one page. They outlast a registry that fails, so that the page still shows the bytes.
pub(crate) struct Decoding {
    decoder: Option<Decoder>,
    /// The label and the choice for keys and for values.
    choices: [(&'static str, Choice); 2],
    unusable_ids: [BTreeSet<SchemaId>; 2],
    /// Why the registry was given up.
    pub failure: Option<Failure>,
}

impl Decoding {
    /// `names` are those of the decoders for keys and for values.
    pub(crate) fn new(registry: Option<Registry>, names: [Option<&str>; 2]) -> Result<Decoding, Failure> {
        let [key, value] = names.map(|name| {
            let name = name.unwrap_or(DECODERS[0].0);
            let found = DECODERS.iter().find(|known| known.0 == name).map(|&(_, label, choice)| (label, choice));
            found.ok_or_else(|| {
                Failure::usage(format!("`{}` is not a decoder", excerpt(name)))
                    .hint(format!("the decoders are {}", DECODERS.map(|known| known.0).join(", ")))
            })
        });
        let decoder = registry.map(|registry| Decoder::new(Some(registry), &[]));
        Ok(Decoding { decoder, choices: [key?, value?], unusable_ids: Default::default(), failure: None })
    }

    pub(crate) fn has_registry(&self) -> bool {
        self.decoder.is_some()
    }

    /// Decodes the key and the value.
    pub(crate) fn read(&mut self, topic: &str, record: &Record<'_>) -> [Reading; 2] {
        [(0, Part::Key, record.key), (1, Part::Value, record.value)].map(|(index, part, bytes)| {
            match (self.choices[index], bytes) {
                (_, None) => Reading::default(),
                ((_, Choice::Automatic), _) => self.read_with_schema(topic, record, index, part),
                ((_, Choice::Undecoded(style)), _) => Reading { style, ..Reading::default() },
                ((label, Choice::Fixed(deserializer)), Some(bytes)) => read_as(label, deserializer, bytes),
                ((label, Choice::Uuid), Some(bytes)) => match <[u8; 16]>::try_from(bytes) {
                    Ok(binary) => read_as(label, Deserializer::Uuid, Guid(binary).to_string().as_bytes()),
                    Err(_) => read_as(label, Deserializer::Uuid, bytes),
                },
            }
        })
    }

    fn read_with_schema(&mut self, topic: &str, record: &Record<'_>, index: usize, part: Part) -> Reading {
        let Some(decoder) = &mut self.decoder else { return Reading::default() };
        let failure = match decoder.read(topic, record, part) {
            Ok(None) => return Reading::default(),
            Ok(Some(found)) => {
                if found.json.is_err() {
                    self.unusable_ids[index].insert(found.id);
                }
                if self.unusable_ids[index].len() <= UNUSABLE_IDS_MAX {
                    let text = found.json.map(String::into_bytes);
                    let decoder = found.schema_type.filter(|_| text.is_ok()).map(format_label);
                    let message = found.message.filter(|_| text.is_ok());
                    return Reading { decoder, schema: Some(found.id), message, is_json: true, ..Reading::of(text) };
                }
                let part = part.name();
                let message = format!("the {part}s name more than {UNUSABLE_IDS_MAX} schemas that cannot decode them");
                Failure::new("DESERIALIZATION", message).hint(format!("choose another decoder for the {part}"))
            }
            Err(failure) => failure,
        };
        self.choices[index].1 = Choice::Undecoded(Style::Detect);
        self.failure = Some(failure);
        Reading::default()
    }
}

fn format_label(schema_type: SchemaType) -> &'static str {
    match schema_type {
        SchemaType::Avro => "Avro",
        SchemaType::Json => "JSON Schema",
        SchemaType::Protobuf => "Protobuf",
    }
}

fn read_as(label: &'static str, deserializer: Deserializer, bytes: &[u8]) -> Reading {
    let mut text = Vec::new();
    if deserializer.write(bytes, &mut text).is_err() {
        return Reading::of(Err(format!("the bytes are not a valid {label}")));
    }
    // A UUID, NaN and infinity are not JSON.
    let is_json = serde_json::from_slice::<serde::de::IgnoredAny>(&text).is_ok();
    Reading { decoder: Some(label), is_json, ..Reading::of(Ok(text)) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::record::{Builder, Codec, decode};

    /// The decoded value or the problem, and whether it is JSON.
    fn read(decoder: &str, bytes: &[u8]) -> (String, bool) {
        let mut builder = Builder::new(Codec::None, None);
        builder.push(0, None, Some(bytes), &[]);
        let batch = builder.finish();
        let decoded = decode(&batch, 1000).unwrap();
        let record = decoded.iter().next().unwrap().unwrap();
        let [key, value] = Decoding::new(None, [Some(decoder); 2]).unwrap().read("t", &record);
        assert!(key.text.is_none() && key.problem.is_none());
        let text = value.text.map(|text| String::from_utf8(text).unwrap());
        (text.or(value.problem).unwrap_or_default(), value.is_json)
    }

    #[test]
    fn numbers_and_uuids_are_decoded_on_request() {
        let uuid = "abababab-abab-abab-abab-abababababab";
        assert_eq!(read("int16", &[255, 254]), ("-2".into(), true));
        assert_eq!(read("int32", &[0, 0, 1, 0]), ("256".into(), true));
        assert_eq!(read("int64", &i64::MAX.to_be_bytes()), ("9223372036854775807".into(), true));
        assert_eq!(read("float", &1.5_f32.to_be_bytes()), ("1.5".into(), true));
        assert_eq!(read("double", &f64::NAN.to_be_bytes()), ("NaN".into(), false));
        assert_eq!(read("uuid", &[0xab; 16]), (uuid.into(), false));
        assert_eq!(read("uuid", uuid.to_uppercase().as_bytes()), (uuid.into(), false));
        assert_eq!(read("int64", b"abc"), ("the bytes are not a valid Int64".into(), false));
        assert_eq!(read("auto", &[0, 0, 0, 0, 1, 2]), (String::new(), false));
        assert!(Decoding::new(None, [None, Some("xml")]).is_err());
    }
}
