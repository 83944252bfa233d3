//! Tests of Avro's parser, reprint, resolution rules and codec.

use crate::format::{Parsed, parse_with, summary};
use crate::frame::Framed;
use crate::schema::SchemaType;
use serde_json::{Value, json};

fn parse(schema: &Value) -> Parsed {
    parse_with(SchemaType::Avro, &schema.to_string(), &[]).unwrap()
}

fn record(fields: Value) -> Value {
    json!({ "type": "record", "name": "R", "fields": fields })
}

fn with_field(of: Value) -> Value {
    record(json!([{ "name": "a", "type": of }]))
}

fn decode(schema: &Parsed, payload: &[u8]) -> Result<Value, String> {
    schema.decode(&Framed::parse(&[&[0, 0, 0, 0, 1][..], payload].concat(), None).unwrap())
}

#[test]
fn the_reprint_has_javas_form_and_keeps_docs_defaults_and_properties() {
    let text = r#"{ "fields": [
        {"z": 1, "type": {"type": "string"}, "default": "x", "doc": "d", "name": "a", "order": "ascending", "y": 2},
        {"name": "b", "type": {"symbols": ["A"], "type": "enum", "name": "shop.E", "aliases": ["shop.F"]}},
        {"name": "c", "type": ["null", "shop.E", {"logicalType": "date", "type": "int"}]}
      ], "name": "shop.R", "type": "record" }"#;
    let parsed = parse_with(SchemaType::Avro, text, &[]).unwrap();
    let expected = concat!(
        r#"{"type":"record","name":"R","namespace":"shop","fields":["#,
        r#"{"name":"a","type":"string","doc":"d","default":"x","z":1,"y":2},"#,
        r#"{"name":"b","type":{"type":"enum","name":"E","symbols":["A"],"aliases":["F"]}},"#,
        r#"{"name":"c","type":["null","E",{"type":"int","logicalType":"date"}]}]}"#
    );
    assert_eq!(parsed.reprint(false), expected);
    assert_eq!(parsed.reprint(true), expected.replace(r#""z":1,"y":2"#, r#""y":2,"z":1"#));
}

#[test]
fn a_referenced_type_is_printed_by_name() {
    let money = r#"{"type":"fixed","name":"bank.Money","size":8}"#;
    let parsed = parse_with(SchemaType::Avro, r#"[ "null", "bank.Money" ]"#, &[("bank.Money", money)]).unwrap();
    assert_eq!(parsed.reprint(false), r#"["null","bank.Money"]"#);
}

#[test]
fn an_invalid_schema_is_explained() {
    for (schema, expected) in [
        (with_field(json!("Nope")), "R.a: unknown type Nope"),
        (with_field(json!(["int", "int"])), "R.a: duplicate union branch int"),
        (with_field(json!([["int"]])), "R.a: a union cannot contain a union"),
        (with_field(record(json!([]))), "R.a: the type R is defined twice"),
        (record(json!([{ "name": "a-b", "type": "int" }])), "R.a-b: the name \"a-b\" must have only"),
        (record(json!([{ "name": "a" }])), "R.a: the field has no type"),
        (json!({ "type": "enum", "name": "E", "symbols": ["A"], "default": "B" }), "E: the default B is not one"),
        (json!({ "type": "fixed", "name": "F" }), "F: `size` must be"),
        (json!({ "type": "fixed", "name": "F".repeat(1025), "size": 1 }), "is longer than 1024 bytes"),
    ] {
        let message = parse_with(SchemaType::Avro, &schema.to_string(), &[]).err().unwrap().message;
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn resolution_follows_the_specification() {
    let symbols = |symbols: Value| json!({ "type": "enum", "name": "E", "symbols": symbols });
    let fixed = |size: u8| json!({ "type": "fixed", "name": "F", "size": size });
    let decimal = |scale: u8| json!({ "type": "bytes", "logicalType": "decimal", "precision": 9, "scale": scale });
    let list = |item: &str| record(json!([{ "name": "a", "type": item }, { "name": "next", "type": ["null", "R"] }]));
    let empty = || record(json!([]));
    for (reader, writer, expected) in [
        (with_field(json!("int")), empty(), "READER_FIELD_MISSING_DEFAULT_VALUE R.a"),
        (record(json!([{ "name": "a", "type": "null", "default": null }])), empty(), ""),
        (empty(), with_field(json!("int")), ""),
        (record(json!([{ "name": "b", "type": "int", "aliases": ["a"] }])), with_field(json!("int")), ""),
        (json!("long"), json!("int"), ""),
        (json!("float"), json!("long"), ""),
        (json!("double"), json!("float"), ""),
        (json!("bytes"), json!("string"), ""),
        (json!("string"), json!("bytes"), ""),
        (with_field(json!("int")), with_field(json!("long")), "TYPE_MISMATCH R.a"),
        (json!(["null", "long"]), json!("int"), ""),
        (json!("long"), json!(["int", "long"]), ""),
        (json!("int"), json!(["null", "int"]), "TYPE_MISMATCH"),
        (json!(["null", "int"]), json!(["null", "int", "string"]), "MISSING_UNION_BRANCH"),
        (symbols(json!(["A"])), symbols(json!(["A", "B"])), "MISSING_ENUM_SYMBOLS E"),
        (json!({ "type": "enum", "name": "E", "symbols": ["A"], "default": "A" }), symbols(json!(["B"])), ""),
        (fixed(1), fixed(2), "FIXED_SIZE_MISMATCH F"),
        (json!({ "type": "record", "name": "S", "fields": [] }), empty(), "NAME_MISMATCH"),
        (json!({ "type": "record", "name": "S", "aliases": ["R"], "fields": [] }), empty(), ""),
        (json!({ "type": "record", "name": "other.R", "fields": [] }), empty(), ""),
        (json!({ "type": "map", "values": "int" }), json!({ "type": "map", "values": "long" }), "TYPE_MISMATCH"),
        (decimal(1), decimal(2), ""),
        (list("long"), list("int"), ""),
        (list("int"), list("long"), "TYPE_MISMATCH R.a"),
    ] {
        assert_eq!(summary(&parse(&reader), &parse(&writer)), expected, "{reader} reads {writer}");
    }
}

#[test]
fn resolution_follows_references() {
    let with = |of: &str| {
        let inner = with_field(json!(of)).to_string();
        parse_with(SchemaType::Avro, r#"{"type":"array","items":"R"}"#, &[("R", inner.as_str())]).unwrap()
    };
    assert_eq!(summary(&with("long"), &with("int")), "");
    assert_eq!(summary(&with("int"), &with("long")), "TYPE_MISMATCH R.a");
}

#[test]
fn values_have_a_readable_form_that_encodes_to_the_same_bytes() {
    let logical = |of: &str, name: &str| json!({ "type": of, "logicalType": name });
    let money =
        json!({ "type": "fixed", "name": "M", "size": 3, "logicalType": "decimal", "precision": 5, "scale": 2 });
    let cases: [(Value, &[u8], Value); 14] = [
        (json!("long"), &[0x7f], json!(-64)),
        (json!("float"), &[0xcd, 0xcc, 0xcc, 0x3d], json!(0.1)),
        (json!("double"), &[0, 0, 0, 0, 0, 0, 0xf0, 0xff], json!("-Infinity")),
        (json!("bytes"), &[0xff, b'a'], json!("ÿa")),
        (with_field(json!("bytes")), &[2, 0xff], json!({ "a": "ÿ" })),
        (json!(["null", "string"]), &[2, 2, b'x'], json!("x")),
        (json!(["null", "int", "long"]), &[4, 2], json!({ "long": 1 })),
        (json!({ "type": "array", "items": "boolean" }), &[4, 1, 0, 0], json!([true, false])),
        (json!({ "type": "map", "values": "int" }), &[2, 2, b'k', 6, 0], json!({ "k": 3 })),
        (money, &[0xff, 0xff, 0xfb], json!("-0.05")),
        (logical("int", "date"), &[1], json!("1969-12-31")),
        (logical("int", "time-millis"), &[2], json!("00:00:00.001")),
        (logical("long", "timestamp-micros"), &[2], json!("1970-01-01T00:00:00.000001Z")),
        (logical("int", "time-millis"), &[1], json!(-1)),
    ];
    for (schema, bytes, value) in cases {
        let parsed = parse(&schema);
        assert_eq!(decode(&parsed, bytes), Ok(value.clone()), "{schema}");
        assert_eq!(&parsed.encode(1, None, &value).unwrap()[5..], bytes, "{schema}");
    }
}

#[test]
fn the_encoder_takes_defaults_and_both_forms_of_a_union() {
    let schema = parse(&record(json!([
        { "name": "a", "type": ["null", "string"], "default": null },
        { "name": "b", "type": ["int", "string"], "default": 1 },
    ])));
    let encode = |value: Value| schema.encode(1, None, &value).map(|bytes| bytes[5..].to_vec());
    assert_eq!(encode(json!({})), Ok(vec![0, 0, 2]));
    assert_eq!(encode(json!({ "a": { "string": "x" }, "b": "y" })), Ok(vec![2, 2, b'x', 2, 2, b'y']));
    assert_eq!(encode(json!({ "a": 1 })), Err("a: expected string, found 1".to_owned()));
    assert_eq!(encode(json!({ "b": true })), Err("b: expected int or string, found true".to_owned()));
    assert_eq!(encode(json!({ "c": 1 })), Err("c: the schema has no such field".to_owned()));
}

#[test]
fn a_decimal_is_never_rounded() {
    let schema = parse(&with_field(json!({ "type": "bytes", "logicalType": "decimal", "precision": 3, "scale": 1 })));
    for (value, fits) in [(json!(12.5), true), (json!("1.50"), true), (json!("1.25"), false), (json!(100), false)] {
        assert_eq!(schema.encode(1, None, &json!({ "a": value })).is_ok(), fits, "{value}");
    }
}

#[test]
fn damaged_bytes_are_refused_quickly() {
    let nulls = parse(&json!({ "type": "array", "items": "null" }));
    let huge = [0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f];
    assert!(decode(&nulls, &huge).unwrap_err().ends_with("the decoded value is too large for its bytes"));
    assert_eq!(decode(&parse(&with_field(json!("string"))), &huge).unwrap_err(), "a: the bytes end before the value");
    assert!(decode(&parse(&with_field(json!("R"))), &[]).unwrap_err().ends_with("more than 200 levels deep"));
    assert_eq!(decode(&parse(&json!("int")), &[2, 2]).unwrap_err(), "1 bytes are left after the value");
}

#[test]
fn a_default_that_does_not_fit_its_type_is_no_default() {
    let reader = |default: Value| {
        let text = record(json!([{ "name": "a", "type": "int", "default": default }])).to_string();
        Parsed::new(&crate::Schema::new(SchemaType::Avro, text), crate::format::Origin::Stored, |_| unreachable!())
            .unwrap()
    };
    let writer = parse(&record(json!([])));
    assert_eq!(summary(&reader(json!(1)), &writer), "");
    assert!(summary(&reader(json!("1")), &writer).starts_with("READER_FIELD_MISSING_DEFAULT_VALUE"));
}
