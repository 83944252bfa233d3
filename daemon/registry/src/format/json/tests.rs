//! Tests of JSON Schema's references, reprint, compatibility rules and validation.

use crate::format::{Parsed, parse_with, summary};
use crate::schema::SchemaType;
use serde_json::{Value, json};

fn parse(schema: &Value) -> Parsed {
    parse_with(SchemaType::Json, &schema.to_string(), &[]).unwrap()
}

fn refusal(schema: Value) -> String {
    parse_with(SchemaType::Json, &schema.to_string(), &[]).err().unwrap().message
}

#[test]
fn only_normalizing_sorts_keys() {
    let parsed = parse_with(SchemaType::Json, r#"{ "type": "string", "maxLength": 3 }"#, &[]).unwrap();
    assert_eq!(parsed.reprint(false), r#"{"type":"string","maxLength":3}"#);
    assert_eq!(parsed.reprint(true), r#"{"maxLength":3,"type":"string"}"#);
}

#[test]
fn a_keyword_must_fit_its_draft_which_is_7_by_default() {
    assert!(refusal(json!({ "properties": { "a": { "type": "text" } } })).contains("/properties/a/type"));
    assert!(refusal(json!({ "minimum": 1, "exclusiveMinimum": true })).contains("/exclusiveMinimum"));
    parse(&json!({ "$schema": "http://json-schema.org/draft-04/schema#", "minimum": 1, "exclusiveMinimum": true }));
    parse(&json!({ "items": [{ "pattern": "(?i)\\p{Alpha}" }] }));
}

#[test]
fn a_ref_is_never_loaded_from_a_url_or_file() {
    for target in ["http://127.0.0.1:1/a.json", "file:///no/such/a.json", "a.json", "#/definitions/a", "#a"] {
        let message = refusal(json!({ "properties": { "a": { "$ref": target } } }));
        assert!(
            message.contains(&format!("$ref {target} is neither in the schema nor in its references")),
            "{message}"
        );
    }
    parse(&json!({ "const": { "$ref": "a.json" }, "properties": { "$ref": { "type": "string" } } }));
}

#[test]
fn refs_resolve_by_name_id_pointer_and_anchor() {
    let other = json!({
        "$id": "https://example.com/other.json",
        "type": "integer",
        "definitions": { "a b": { "$ref": "#" }, "c": { "$id": "#c", "type": "integer" } },
    });
    for target in ["name.json", "./name.json", "other.json", "name.json#/definitions/a%20b", "other.json#c"] {
        let schema = json!({ "$id": "https://example.com/root.json", "properties": { "a": { "$ref": target } } });
        let parsed =
            parse_with(SchemaType::Json, &schema.to_string(), &[("name.json", other.to_string().as_str())]).unwrap();
        assert_eq!(parsed.encode(7, None, &json!({ "a": 1 })).unwrap(), b"\0\0\0\0\x07{\"a\":1}", "{target}");
        assert_eq!(parsed.encode(7, None, &json!({ "a": "x" })).unwrap_err(), "/a: \"x\" is not of type \"integer\"");
    }
}

#[test]
fn a_reader_may_only_loosen() {
    let of = |name: Value| json!({ "type": name });
    for (loose, strict, rule) in [
        (of(json!("number")), of(json!("integer")), "TYPE_NARROWED"),
        (of(json!(["string", "null"])), of(json!("string")), "TYPE_NARROWED"),
        (json!({ "maxLength": 4 }), json!({ "maxLength": 3 }), "MAX_LENGTH_DECREASED"),
        (json!({}), json!({ "minItems": 1 }), "MIN_ITEMS_INCREASED"),
        (json!({ "maximum": 3 }), json!({ "exclusiveMaximum": 3 }), "MAXIMUM_DECREASED"),
        (json!({ "minimum": -1 }), json!({ "minimum": 0 }), "MINIMUM_INCREASED"),
        (json!({ "multipleOf": 0.1 }), json!({ "multipleOf": 0.3 }), "MULTIPLE_OF_CHANGED"),
        (json!({}), json!({ "pattern": "a" }), "PATTERN_CHANGED"),
        (json!({}), json!({ "uniqueItems": true }), "UNIQUE_ITEMS_ADDED"),
        (json!({ "enum": [1, 2] }), json!({ "const": 1 }), "ENUM_ARRAY_NARROWED"),
        (of(json!("string")), json!({ "enum": ["a"] }), "ENUM_ADDED"),
        (json!({}), json!({ "required": ["a"] }), "REQUIRED_ATTRIBUTE_ADDED a"),
        (json!({}), json!({ "additionalProperties": false }), "ADDITIONAL_PROPERTIES_NARROWED"),
        (json!({}), json!({ "dependencies": { "a": ["b"] } }), "DEPENDENCY_ARRAY_EXTENDED a"),
        (json!({ "items": of(json!("number")) }), json!({ "items": of(json!("integer")) }), "TYPE_NARROWED []"),
        (json!({ "items": [{}] }), json!({ "items": [{}, of(json!("null"))] }), "TYPE_NARROWED [1]"),
        (json!({ "not": of(json!("integer")) }), json!({ "not": of(json!("number")) }), "NOT_TYPE_EXTENDED"),
        (json!({ "oneOf": [of(json!("null")), of(json!("string"))] }), of(json!("string")), "TYPE_CHANGED"),
        (of(json!(["null", "string"])), json!({ "anyOf": [of(json!("string"))] }), "SUM_TYPE_NARROWED"),
        (json!({ "allOf": [{}] }), json!({ "allOf": [{}, { "minLength": 1 }] }), "MIN_LENGTH_INCREASED"),
    ] {
        assert_eq!(summary(&parse(&loose), &parse(&strict)), "", "{loose} reads {strict}");
        assert_eq!(summary(&parse(&strict), &parse(&loose)), rule, "{strict} reads {loose}");
    }
}

#[test]
fn an_open_object_may_lose_a_property_and_a_closed_one_may_gain_one() {
    let object = |is_open: bool, properties: Value, required: Value| {
        parse(
            &json!({ "type": "object", "properties": properties, "required": required, "additionalProperties": is_open }),
        )
    };
    let none = |is_open| object(is_open, json!({}), json!([]));
    let one = |is_open, required| object(is_open, json!({ "a": { "type": "string" } }), required);
    assert_eq!(summary(&none(true), &one(true, json!([]))), "");
    assert_eq!(summary(&one(true, json!([])), &none(true)), "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL a");
    assert_eq!(summary(&one(false, json!([])), &none(false)), "");
    assert_eq!(summary(&one(false, json!(["a"])), &none(false)), "REQUIRED_ATTRIBUTE_ADDED a");
    assert_eq!(summary(&object(false, json!({ "a": { "default": 1 } }), json!(["a"])), &none(false)), "");
    assert_eq!(summary(&none(false), &one(false, json!([]))), "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL a");
}

#[test]
fn a_change_is_found_behind_refs_unions_and_recursion() {
    let tree = |leaf: &str| {
        let node =
            json!({ "type": "object", "properties": { "more": { "items": { "$ref": "#" } }, "n": { "type": leaf } } });
        let root = json!({ "properties": { "root": { "oneOf": [{ "type": "null" }, { "$ref": "node.json" }] } } });
        parse_with(SchemaType::Json, &root.to_string(), &[("node.json", node.to_string().as_str())]).unwrap()
    };
    assert_eq!(summary(&tree("number"), &tree("integer")), "");
    // The search is depth-first, so it reaches the field through the recursion.
    assert_eq!(summary(&tree("integer"), &tree("number")), "TYPE_NARROWED root.more[].n");
}

#[test]
fn keywords_beside_a_ref_count_since_2019() {
    let schema = |draft: &str, length: u8| {
        let a = json!({ "$ref": "#/definitions/text", "maxLength": length });
        parse(&json!({ "$schema": draft, "properties": { "a": a }, "definitions": { "text": { "type": "string" } } }))
    };
    let old = "http://json-schema.org/draft-07/schema#";
    let new = "https://json-schema.org/draft/2020-12/schema";
    assert_eq!(summary(&schema(old, 1), &schema(old, 2)), "");
    assert_eq!(summary(&schema(new, 2), &schema(new, 1)), "");
    assert!(!summary(&schema(new, 1), &schema(new, 2)).is_empty());
}

#[test]
fn a_long_chain_of_refs_is_refused_and_does_not_overflow_the_stack() {
    let chain = |leaf: &str| {
        let link = |n: u32| (n.to_string(), json!({ "items": { "$ref": format!("#/definitions/{}", n + 1) } }));
        let mut definitions: serde_json::Map<String, Value> = (0..2000).map(link).collect();
        definitions.insert("2000".into(), json!({ "type": leaf }));
        parse(&json!({ "$ref": "#/definitions/0", "definitions": definitions }))
    };
    assert_eq!(summary(&chain("number"), &chain("integer")), "TOO_COMPLEX");
}

#[test]
fn text_keeps_digits_and_refuses_duplicate_keys() {
    let parsed = parse(&json!({ "type": "object" }));
    let bytes = parsed.encode_text(1, None, r#"{ "a\" b": 0.12345678901234567890 }"#).unwrap();
    assert!(bytes.ends_with(br#"{"a\" b":0.12345678901234567890}"#));
    for text in [r#"{"a":{},"\u0061":2}"#, "1", "{"] {
        assert!(parsed.encode_text(1, None, text).is_err(), "{text}");
    }
}

#[test]
fn a_long_list_of_constants_can_grow() {
    let codes =
        |count: u32| parse(&json!({ "oneOf": (0..count).map(|it| json!({ "const": it })).collect::<Vec<_>>() }));
    let old = codes(30_000);
    let new = codes(30_001);
    assert_eq!(summary(&new, &old), "");
    assert_eq!(summary(&old, &new), "ENUM_ARRAY_NARROWED");
}

#[test]
fn a_default_of_the_wrong_type_does_not_count() {
    let object = |required: Value| {
        parse(&json!({ "properties": { "a": { "type": "string", "default": 1 } }, "required": required }))
    };
    assert_eq!(summary(&object(json!(["a"])), &object(json!([]))), "REQUIRED_ATTRIBUTE_ADDED a");
}

#[test]
fn min_contains_may_only_decrease() {
    let least = |count: u32| parse(&json!({ "contains": { "type": "null" }, "minContains": count }));
    assert_eq!(summary(&least(2), &least(3)), "");
    assert_eq!(summary(&least(3), &least(2)), "CONTAINS_NARROWED");
}

#[test]
fn a_description_may_always_change() {
    let patterns = json!({ "a{99999}": { "type": "null" } });
    let with =
        |text: &str| parse(&json!({ "description": text, "properties": { "b": {} }, "patternProperties": patterns }));
    assert_eq!(summary(&with("new"), &with("old")), "");
}

#[test]
fn a_sample_encodes_and_decodes() {
    let properties =
        json!({ "n": { "type": "integer", "minimum": 3 }, "e": { "enum": ["x"] }, "next": { "$ref": "#" } });
    let parsed = parse(&json!({ "type": "object", "properties": properties, "required": ["n", "e"] }));
    let text = parsed.sample(None).unwrap().to_string();
    let bytes = parsed.encode_text(1, None, &text).unwrap();
    assert_eq!(parsed.decode_text(&crate::frame::Framed::parse(&bytes, None).unwrap()), Ok(text));
}
