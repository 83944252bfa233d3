//! Random schemas for the compatibility checks and the printers. `KQ_SOAK` multiplies the cases, `KQ_FUZZ_SECONDS`
//! makes each test run that long, and `KQ_FUZZ_SEED` replays one case.

use super::{Parsed, parse_with, summary};
use crate::frame::Framed;
use crate::schema::SchemaType;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::panic::catch_unwind;
use std::time::{Duration, Instant};

/// SplitMix64. A variant of a schema comes from the same seed, with about one choice in `noise` changed.
struct Random {
    state: u64,
    noise: Option<(Box<Random>, u64)>,
}

impl Random {
    fn new(seed: u64) -> Random {
        Random { state: seed, noise: None }
    }

    fn variant(seed: u64) -> Random {
        Random { state: seed, noise: Some((Box::new(Random::new(!seed)), 12)) }
    }

    fn below(&mut self, end: u64) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        let changed = self.noise.as_mut().and_then(|(noise, rate)| (noise.below(*rate) == 0).then(|| noise.below(end)));
        changed.unwrap_or((mixed ^ (mixed >> 31)) % end)
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize].clone()
    }

    fn bytes(&mut self) -> Vec<u8> {
        let payload = (0..self.below(12)).map(|_| self.pick(&[0, 0, 1, 2, 2, 4, 8, 10, 97, 255]));
        [0, 0, 0, 0, 1].into_iter().chain(payload).collect()
    }
}

/// Runs `case`, which returns whether its input was valid, and requires that many were.
fn run(gate_cases: u64, case: fn(u64) -> bool) {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    if let Some(seed) = number("KQ_FUZZ_SEED") {
        case(seed);
        return;
    }
    let end = Instant::now() + Duration::from_secs(number("KQ_FUZZ_SECONDS").unwrap_or(0));
    let cases_min = if std::env::var_os("KQ_SOAK").is_some() { 50 * gate_cases } else { gate_cases };
    let mut cases = 0;
    let mut valid = 0;
    while cases < cases_min || Instant::now() < end {
        valid += u64::from(catch_unwind(|| case(cases)).unwrap_or_else(|_| panic!("replay: KQ_FUZZ_SEED={cases}")));
        cases += 1;
    }
    println!("{cases} cases, {valid} of them valid");
    assert!(valid * 5 >= cases, "only {valid} of {cases} cases were valid");
}

/// Parses a text, and checks that its reprints are stable and mean the same.
fn parse_and_reprint(schema_type: SchemaType, text: &str) -> Option<Parsed> {
    let parsed = match parse_with(schema_type, text, &[]) {
        Ok(parsed) => parsed,
        Err(error) => {
            assert!(!error.message.contains("cannot be written"), "{error}\n{text}");
            return None;
        }
    };
    for normalize in [false, true] {
        let reprint = parsed.reprint(normalize);
        let again = parse_with(schema_type, &reprint, &[]).unwrap_or_else(|error| panic!("{error}\n{text}\n{reprint}"));
        assert_eq!(again.reprint(normalize), reprint, "{text}");
        assert_eq!(summary(&again, &parsed) + &summary(&parsed, &again), "", "{text}");
    }
    Some(parsed)
}

fn avro_type(random: &mut Random, depth: u32) -> Value {
    let name = format!("{}{}", random.pick(&["", "", "x.", "y."]), random.pick(&["A", "B", "C", "D", "E"]));
    let some = |random: &mut Random| (0..random.below(4)).map(|_| avro_type(random, depth - 1)).collect::<Vec<_>>();
    match random.below(if depth == 0 { 7 } else { 14 }) {
        0..=3 => json!(random.pick(&["null", "boolean", "int", "long", "float", "double", "bytes", "string"])),
        4 => json!({ "type": "enum", "name": name, "symbols": random.pick(&[json!(["P"]), json!(["P", "Q"])]) }),
        5 => {
            json!({ "type": "fixed", "name": name, "size": random.below(3), "logicalType": random.pick(&["decimal", "x"]) })
        }
        6 => json!({ "type": "long", "logicalType": random.pick(&["date", "time-micros", "timestamp-millis"]) }),
        7 => json!({ "type": "array", "items": avro_type(random, depth - 1) }),
        8 => json!({ "type": "map", "values": avro_type(random, depth - 1) }),
        9 => some(random).into(),
        10 => json!(["null", name]),
        _ => {
            let field = |(n, of): (usize, Value)| json!({ "name": format!("f{n}"), "type": of, "z": n, "a": n });
            let fields: Vec<Value> = some(random).into_iter().enumerate().map(field).collect();
            json!({ "type": "record", "name": name, "aliases": [random.pick(&["A", ".B", "x.C"])], "fields": fields })
        }
    }
}

#[test]
fn avro_compatibility() {
    run(200, |seed| {
        let texts = [Random::new(seed), Random::variant(seed)].map(|mut random| avro_type(&mut random, 3).to_string());
        let [Some(writer), Some(reader)] = texts.each_ref().map(|text| parse_and_reprint(SchemaType::Avro, text))
        else {
            return false;
        };
        // A union reads whatever one of its branches reads.
        if let Ok(wider) = parse_with(SchemaType::Avro, &format!("[\"null\",{}]", texts[1]), &[]) {
            assert!(!summary(&reader, &writer).is_empty() || summary(&wider, &writer).is_empty(), "{texts:?}");
        }
        let mut random = Random::new(seed);
        for bytes in std::iter::repeat_with(|| random.bytes()).take(20) {
            let Ok(value) = writer.decode(&Framed::parse(&bytes, None).unwrap()) else { continue };
            // An int that the decoder has read may be out of range.
            let Ok(again) = writer.encode(1, None, &value) else { continue };
            // The limit on a decoded value depends on its bytes, and thousands of nulls may now take fewer.
            if again.len() < bytes.len() && value.to_string().len() > 5_000 {
                continue;
            }
            assert_eq!(writer.decode(&Framed::parse(&again, None).unwrap()), Ok(value), "{texts:?}");
        }
        true
    });
}

fn json_value(random: &mut Random, depth: u32) -> Value {
    match random.below(if depth == 0 { 3 } else { 6 }) {
        0 => random.pick(&[json!(null), json!(true), json!(1.5)]),
        1 => random.below(5).into(),
        2 => random.pick(&["", "a", "ab", "bbb"]).into(),
        3 => (0..random.below(3)).map(|_| json_value(random, depth - 1)).collect(),
        _ => (0..random.below(3)).map(|_| (random.pick(&["a", "b", "c"]), json_value(random, depth - 1))).collect(),
    }
}

/// It has neither `oneOf` nor `default`, for which the check is lenient on purpose.
fn json_schema(random: &mut Random, depth: u32) -> Value {
    let mut schema = json!({});
    for _ in 0..random.below(4) {
        let inner = |random: &mut Random| match random.below(8) {
            0 => json!(false),
            _ => json_schema(random, depth - 1),
        };
        let (keyword, value) = match random.below(if depth == 0 { 7 } else { 15 }) {
            0 | 1 => ("type", random.pick(&["integer", "number", "string", "object", "array", "null"]).into()),
            2 => (random.pick(&["maximum", "minimum", "exclusiveMaximum", "exclusiveMinimum"]), random.below(4).into()),
            3 => (random.pick(&["maxLength", "minLength", "maxItems", "minProperties"]), random.below(3).into()),
            4 => ("enum", json!([json_value(random, 0), "e"])),
            5 => ("required", json!([random.pick(&["a", "b"])])),
            6 => ("multipleOf", (1 + random.below(4)).into()),
            7 | 8 => ("properties", json!({ "a": inner(random), (random.pick(&["b", "c"])): inner(random) })),
            9 => (random.pick(&["additionalProperties", "items", "additionalItems", "contains"]), inner(random)),
            10 | 11 => (random.pick(&["anyOf", "allOf", "items"]), json!([inner(random), inner(random)])),
            12 => (random.pick(&["not", "if", "then", "else", "propertyNames"]), inner(random)),
            13 => ("patternProperties", json!({ (random.pick(&["^a", "^b"])): inner(random) })),
            _ => (random.pick(&["additionalProperties", "items"]), json!({ "$ref": "#" })),
        };
        schema[keyword] = value;
    }
    schema
}

#[test]
fn json_compatibility() {
    run(60, |seed| {
        let schemas = [Random::new(seed), Random::variant(seed)].map(|mut random| json_schema(&mut random, 2));
        let parse = |schema: &Value| parse_and_reprint(SchemaType::Json, &schema.to_string()).expect("a valid schema");
        let [writer, reader] = schemas.each_ref().map(parse);
        let mut described = schemas[0].clone();
        described["title"] = json!("an annotation");
        assert_eq!(summary(&parse(&described), &writer), "", "{described}");
        if !summary(&reader, &writer).is_empty() {
            return false;
        }
        // The validator is the oracle: what the writer accepts, a compatible reader must accept.
        let mut random = Random::new(seed);
        for value in std::iter::repeat_with(|| json_value(&mut random, 2)).take(40) {
            let is_lost = writer.encode(1, None, &value).is_ok() && reader.encode(1, None, &value).is_err();
            assert!(!is_lost, "{} does not read {value} of {}", schemas[1], schemas[0]);
        }
        true
    });
}

/// The body of a message. Few names are used, so that they often hide each other.
fn proto_body(random: &mut Random, is_proto3: bool, depth: u32) -> String {
    let mut body = String::new();
    let mut names = vec!["A", "B", "p", "string"];
    for index in 0..random.below(6) {
        let name = format!("f_{index}");
        let number = 1 + (index * 5) % 7;
        let of = random.pick(&["int32", "sint64", "string", "bytes", "double", "A", "B", ".p.q.A", ".p.q.E", "q.B"]);
        let label = random.pick(&[if is_proto3 { "" } else { "required" }, "optional", "repeated"]);
        let option = random.pick(&[
            "",
            "",
            "[deprecated = true]",
            "[(confluent.field_meta).tags = 'é\\001\"', (confluent.field_meta).params = {key: 'k'}]",
        ]);
        body += &match random.below(if depth == 0 { 8 } else { 11 }) {
            0 => format!("map<{}, {of}> {name} = {number} {option};", random.pick(&["string", "int64"])),
            1 => format!("oneof o{index} {{ {of} {name} = {number}; bool g{index} = {}; }}", number + 10),
            2 => format!("reserved {} to {}; reserved 'r{index}';", 90 - index * 2, 91 - index * 2),
            3 if !is_proto3 => {
                let default = random.pick(&["float", "double"]).to_owned() + &format!(" {name} = {number} [default =");
                format!("optional {default} {}];", random.pick(&["1e30", "-0.0", "nan", "-inf", "7"]))
            }
            8 if !is_proto3 => {
                format!("{label} group G{index} = {number} {{ {} }}", proto_body(random, false, depth - 1))
            }
            8.. if !names.is_empty() => {
                let name = names.swap_remove(random.below(names.len() as u64) as usize);
                format!("message {name} {{ {} }}", proto_body(random, is_proto3, depth - 1))
            }
            _ => format!("{label} {of} {name} = {number} {option};"),
        };
    }
    body
}

fn proto_file(random: &mut Random) -> String {
    let is_proto3 = random.below(2) == 0;
    let [b, a] = [2, 1].map(|depth| proto_body(random, is_proto3, depth));
    format!(
        "syntax = 'proto{}'; package p.q; import 'confluent/meta.proto'; message B {{ {b} }}
         enum E {{ X = 0; Z = 2; Y = -1; }} message A {{ {a} }} service S {{ rpc A (.p.q.A) returns (stream B); }}",
        2 + u8::from(is_proto3)
    )
}

fn descriptor(parsed: &Parsed) -> Vec<u8> {
    STANDARD.decode(parsed.serialized().unwrap()).unwrap()
}

/// Each field, and the position of each message that a record can name.
fn facts(messages: &[DescriptorProto], scope: &str, found: &mut BTreeSet<String>) {
    for (index, message) in messages.iter().enumerate() {
        let name = format!("{scope}.{}", message.name());
        if !message.name().ends_with("Entry") {
            found.insert(format!("{name} at {index}"));
        }
        for field in &message.field {
            let oneof = field.oneof_index.map(|index| message.oneof_decl[index as usize].name());
            let default = field.default_value.as_ref().map(|text| text.parse::<f32>().unwrap());
            let label = field.label();
            let of = (field.r#type(), field.type_name());
            found.insert(format!("{name} {label:?} {of:?} {} {} {oneof:?} {default:?}", field.name(), field.number()));
        }
        facts(&message.nested_type, &name, found);
    }
}

#[test]
fn protobuf_printer() {
    run(10, |seed| {
        let mut random = Random::new(seed);
        let text = proto_file(&mut random);
        let Some(parsed) = parse_and_reprint(SchemaType::Protobuf, &text) else { return false };
        let facts_of = |parsed: &Parsed| {
            let mut found = BTreeSet::new();
            facts(&FileDescriptorProto::decode(descriptor(parsed).as_slice()).unwrap().message_type, "", &mut found);
            found
        };
        let parse = |text: &str| parse_with(SchemaType::Protobuf, text, &[]);
        for normalize in [false, true] {
            assert_eq!(facts_of(&parse(&parsed.reprint(normalize)).unwrap()), facts_of(&parsed), "{text}");
        }
        let from_descriptor = parse(&parsed.serialized().unwrap()).unwrap().reprint(false);
        assert_eq!(facts_of(&parse(&from_descriptor).unwrap()), facts_of(&parsed), "{text}");
        // A damaged descriptor is refused, or has a reprint that can be stored.
        let mut damaged = descriptor(&parsed);
        let at = random.below(damaged.len() as u64) as usize;
        damaged[at] = random.below(128) as u8;
        if let Ok(other) = parse(&STANDARD.encode(damaged)) {
            parse(&other.reprint(true)).unwrap();
            other.check_reads(&parsed);
        }
        true
    });
}

#[test]
fn protobuf_compatibility() {
    run(20, |seed| {
        let texts = [Random::new(seed), Random::variant(seed)].map(|mut random| proto_file(&mut random));
        let [Ok(writer), Ok(reader)] = texts.each_ref().map(|text| parse_with(SchemaType::Protobuf, text, &[])) else {
            return false;
        };
        assert_eq!(summary(&writer, &writer), "", "{}", texts[0]);
        let is_compatible = summary(&reader, &writer).is_empty();
        let mut random = Random::new(seed);
        for mut bytes in std::iter::repeat_with(|| random.bytes()).take(40) {
            bytes.insert(5, 0);
            let Ok(value) = writer.decode(&Framed::parse(&bytes, None).unwrap()) else { continue };
            let written = match writer.encode(1, None, &value) {
                // Records without a required field, or outside a closed enum, are shown but not written.
                Err(why) if why.contains("the required field") || why.contains("expected p.q.E") => continue,
                result => result.unwrap_or_else(|why| panic!("{why}: {value} {texts:?}")),
            };
            // The rules allow bytes to become a string, although not all bytes are UTF-8.
            let read = reader.decode(&Framed::parse(&written, None).unwrap());
            assert!(
                !is_compatible || read.as_ref().err().is_none_or(|why| why.contains("UTF-8")),
                "{read:?} {texts:?}"
            );
        }
        true
    });
}
