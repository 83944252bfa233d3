//! Tests of Protobuf's two input forms, printer, compatibility rules and codec.

use super::builtin::FILES;
use crate::format::{Origin, Parsed, parse_with, summary};
use crate::frame::Framed;
use crate::schema::{Schema, SchemaType};
use serde_json::json;

fn parse(text: &str) -> Parsed {
    parse_with(SchemaType::Protobuf, text, &[]).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn proto3(body: &str) -> Parsed {
    parse(&format!("syntax = \"proto3\"; {body}"))
}

const PROTO3: &str = r#"syntax = "proto3";
package shop;

import "google/protobuf/timestamp.proto";
import "confluent/meta.proto";

option java_multiple_files = true;
option java_package = "com.\"shop\"";

message Order {
  reserved 9, 20 to max;
  reserved "old";

  optional string note = 2 [json_name = "n", deprecated = true];
  google.protobuf.Timestamp at = 1;

  message Line {
    bytes price = 1 [(confluent.field_meta) = { params: { key: "a", value: "1" }, params: { key: "b", value: "2" } }];
  }

  message Last {}

  map<string, Line> lines = 3;

  oneof payer {
    string name = 4;
    Status status = 5;
  }
}

enum Status {
  NEW = 0;
  LOST = -1;
}

service Orders {
  rpc Watch (Order.Last) returns (stream Order);
}
"#;

const PROTO2: &str = r#"syntax = "proto2";

message A {
  required string s = 1 [default = "é\n"];
  optional double d = 2 [default = -inf];
  optional bytes b = 3 [default = "\377"];

  repeated group Item = 4 {
    optional .B outer = 1;
  }

  extensions 100 to 199;

  message B {}
}

message B {}

extend A {
  repeated int32 more = 100 [packed = true];
}
"#;

#[test]
fn text_and_descriptor_give_the_same_reprint() {
    for text in [PROTO3, PROTO2] {
        let parsed = parse(&text.replace(";\n", " ; // a comment\n\n"));
        assert_eq!(parsed.reprint(false), text);
        assert_eq!(parse(&parsed.serialized().unwrap()).reprint(false), text);
    }
}

#[test]
fn full_names_and_explicit_map_entries_do_not_count() {
    let plain = proto3("package p; message A { map<string, B> m = 1; B b = 2; } message B {}");
    let from_java = proto3(
        "package p; message A { repeated .p.A.MEntry m = 1; .p.B b = 2;
           message MEntry { option map_entry = true; string key = 1; .p.B value = 2; } } message B {}",
    );
    assert_eq!(from_java.reprint(false), plain.reprint(false));
}

#[test]
fn normalizing_sorts_imports_and_fields_but_not_messages() {
    let text = |imports: [&str; 2], fields: [&str; 2]| {
        let imports = imports.map(|name| format!("import \"google/type/{name}.proto\";")).concat();
        proto3(&format!("{imports} message Z {{ {} }} message A {{}}", fields.concat()))
    };
    let sorted = text(["date", "money"], ["int32 a = 1;", "int32 b = 2;"]);
    let other = text(["money", "date"], ["int32 b = 2;", "int32 a = 1;"]);
    assert_ne!(other.reprint(false), sorted.reprint(false));
    assert_eq!(other.reprint(true), sorted.reprint(false));
}

#[test]
fn every_built_in_file_can_be_imported() {
    let imports = FILES.map(|(name, _)| format!("import \"{name}\";")).concat();
    proto3(&format!("{imports} message A {{ google.type.Money a = 1; confluent.type.Decimal b = 2; }}"));
}

#[test]
fn an_invalid_file_is_explained() {
    let deep_option = format!("option (a) = {}{};", "{a:".repeat(17), "}".repeat(17));
    let long_package = format!("package {};", "p".repeat(1025));
    for (body, expected) in [
        ("\nmessage A { int32 a = ; }", "line 2: expected"),
        ("\n\nmessage A { B b = 1; }", "line 3: name 'B' is not defined"),
        ("import \"../other.proto\";", "import"),
        ("import \"other.proto\";", "no reference supplies the import other.proto"),
        ("message A { option map_entry = true; }", "the map entry A must have only a key and a value"),
        (deep_option.as_str(), "an option is nested more than 16 levels deep"),
        (long_package.as_str(), "a full name is longer than 1024 bytes"),
    ] {
        let refusal = parse_with(SchemaType::Protobuf, &format!("syntax = \"proto3\"; {body}"), &[]).err().unwrap();
        assert!(refusal.message.contains(expected), "{refusal}");
    }
}

#[test]
fn reserved_ranges_cannot_take_quadratic_time() {
    let values: Vec<String> = (0..200).map(|n| format!("V{n} = {n}; reserved 1000 to 2000;")).collect();
    let text = format!("enum E {{ {} }}", values.concat());
    let schema = Schema::new(SchemaType::Protobuf, text.as_str());
    assert!(Parsed::new(&schema, Origin::New, |_| unreachable!()).err().unwrap().message.contains("too many reserved"));
    assert!(Parsed::new(&schema, Origin::Stored, |_| unreachable!()).is_ok());
}

#[test]
fn editions_are_refused_by_name() {
    let refusal = parse_with(SchemaType::Protobuf, "edition = '2023';", &[]).err().unwrap();
    assert!(refusal.message.contains("editions are not supported"), "{refusal}");
}

#[test]
fn a_stored_schema_may_have_options_that_nothing_defines() {
    let text = "syntax = \"proto3\"; import \"lost.proto\"; message A { int32 a = 1 [(lost.rule) = 1]; }";
    let schema = Schema::new(SchemaType::Protobuf, text);
    assert!(Parsed::new(&schema, Origin::New, |_| unreachable!()).is_err());
    let stored = Parsed::new(&schema, Origin::Stored, |_| unreachable!()).unwrap();
    assert_eq!(stored.encode(1, None, &json!({ "a": 1 })).unwrap(), [0, 0, 0, 0, 1, 0, 8, 1]);
}

#[test]
fn fields_are_compared_by_number() {
    let oneof = "oneof o { int32 a = 1; int32 b = 2; }";
    for (reader, writer, expected) in [
        ("int32 a = 1; int32 b = 2;", "int32 renamed = 1; int32 removed = 3;", ""),
        ("bool a = 1; E b = 2; enum E { X = 0; }", "uint64 a = 1; int32 b = 2;", ""),
        ("E a = 1; enum E { X = 0; }", "E a = 1; enum E { Y = 0; Z = 1; }", ""),
        ("sint32 a = 1; bytes b = 2; fixed32 c = 3;", "sint64 a = 1; repeated string b = 2; sfixed32 c = 3;", ""),
        ("map<string, int32> a = 1;", "map<string, int64> b = 1;", ""),
        ("message New {}", "", ""),
        ("optional int32 a = 1;", "int32 a = 1;", ""),
        ("oneof o { int32 a = 1; int32 new = 3; }", "int32 a = 1; int32 b = 2;", ""),
        ("", oneof, ""),
        ("oneof o { int32 a = 1; } int32 b = 2;", oneof, ""),
        ("oneof o { int32 a = 1; } oneof other { int32 b = 2; }", oneof, ""),
        ("oneof renamed { int32 a = 1; }", oneof, "ONEOF_FIELD_REMOVED M.b"),
        ("sint32 a = 1;", "int32 a = 1;", "FIELD_SCALAR_KIND_CHANGED M.a"),
        ("fixed64 a = 1;", "fixed32 a = 1;", "FIELD_SCALAR_KIND_CHANGED M.a"),
        ("map<string, int32> a = 1;", "map<string, string> a = 1;", "FIELD_SCALAR_KIND_CHANGED M.AEntry.value"),
        ("M a = 1;", "bytes a = 1;", "FIELD_KIND_CHANGED M.a"),
        ("M a = 1; message N {}", "N a = 1; message N {}", "FIELD_NAMED_TYPE_CHANGED M.a"),
        ("int32 a = 1;", "repeated int32 a = 1;", "FIELD_NUMERIC_LABEL_CHANGED M.a"),
        ("", "message N {}", "MESSAGE_REMOVED M.N"),
        ("oneof o { int32 a = 1; }", oneof, "ONEOF_FIELD_REMOVED M.b"),
        (oneof, "int32 a = 1; int32 b = 2;", "MULTIPLE_FIELDS_MOVED_TO_ONEOF M.b"),
        (oneof, "oneof o { int32 a = 1; } int32 b = 2;", "MULTIPLE_FIELDS_MOVED_TO_ONEOF M.b"),
    ] {
        let [read, written] = [reader, writer].map(|body| proto3(&format!("package p; message M {{ {body} }}")));
        assert_eq!(summary(&read, &written), expected, "{reader} reads {writer}");
    }
    assert_eq!(summary(&proto3("package p;"), &proto3("package q;")), "PACKAGE_CHANGED");
    let without = parse("message M {}");
    let with = parse("message M { required int32 a = 1; }");
    assert_eq!(summary(&with, &without), "REQUIRED_FIELD_ADDED M.a");
    assert_eq!(summary(&without, &with), "REQUIRED_FIELD_REMOVED M.a");
}

#[test]
fn imported_messages_are_compared_too() {
    let with = |of: &str| {
        let imported = format!("syntax = \"proto3\"; message B {{ {of} b = 1; }}");
        let text = "syntax = \"proto3\"; import \"b.proto\"; message A { B b = 1; }";
        parse_with(SchemaType::Protobuf, text, &[("b.proto", imported.as_str())]).unwrap()
    };
    assert_eq!(summary(&with("int64"), &with("int32")), "");
    assert_eq!(summary(&with("string"), &with("int32")), "FIELD_SCALAR_KIND_CHANGED B.b");
}

#[test]
fn the_index_path_names_the_message() {
    let schema = proto3(
        "package p; message A { int32 a = 1; } message B { map<int32, int32> m = 1; message C { int64 c_c = 1; } }",
    );
    let decode = |bytes: &[u8], header: Option<&[u8]>| schema.decode(&Framed::parse(bytes, header).unwrap()).unwrap();
    assert_eq!(schema.encode(9, None, &json!({ "a": 1 })).unwrap(), [0, 0, 0, 0, 9, 0, 8, 1]);
    let nested = schema.encode(9, Some("B.C"), &json!({ "cC": 1 })).unwrap();
    assert_eq!(nested, [0, 0, 0, 0, 9, 4, 2, 2, 8, 1]);
    assert_eq!(decode(&nested, None), json!({ "c_c": "1" }));
    assert_eq!(decode(&[0, 0, 0, 0, 9, 0], None), json!({ "a": 0 }));
    assert_eq!(decode(&[0, 0, 0, 0, 9, 8, 1], None), json!({ "a": 1 }), "a client that writes no path");
    let header = [&[1u8; 17][..], &[4, 2, 2]].concat();
    assert_eq!(decode(&[8, 1], Some(header.as_slice())), json!({ "c_c": "1" }));
    assert_eq!(schema.check_message(Some("D")).unwrap_err(), "the schema has no message D; it has A, B");
}

#[test]
fn printing_keeps_every_index() {
    let parts = [
        "map<string, int32> m = 4;",
        "repeated XEntry x = 3;
         message XEntry { option map_entry = true; optional string key = 1; optional M value = 2; }",
        "message A {}",
        "oneof o { group G = 2 {} group H = 1 {} }",
    ];
    let paths = |schema: &Parsed| ["M.A", "M.G", "M.H"].map(|name| schema.encode(1, Some(name), &json!({})).unwrap());
    let blocks_before = |text: &str| text.split_once("message A").unwrap().0.matches("message ").count();
    let orders = (0..256usize).map(|n| [n % 4, n / 4 % 4, n / 16 % 4, n / 64]);
    for order in orders.filter(|order| (0..4).all(|part| order.contains(&part))) {
        let text = format!("message M {{ {} }}", order.map(|part| parts[part]).concat());
        let schema = parse(&text);
        for normalize in [false, true] {
            let printed = schema.reprint(normalize);
            assert_eq!(paths(&parse(&printed)), paths(&schema), "{text}");
            assert_eq!(blocks_before(&printed), blocks_before(&text), "{text}");
            assert_eq!(parse(&printed).reprint(normalize), printed);
        }
    }
    let from_text = proto3("message M { map<string, int32> m = 1; message A {} }");
    let from_descriptor = parse(&from_text.serialized().unwrap());
    assert_eq!(blocks_before(&from_descriptor.reprint(false)), 2);
    assert_eq!(summary(&from_descriptor, &from_text), "");
}

#[test]
fn every_value_is_shown_as_it_was_written() {
    let imports =
        ["any", "struct", "timestamp", "wrappers"].map(|it| format!("import 'google/protobuf/{it}.proto';")).concat();
    for (of, values) in [
        ("double", r#"0.30000000000000004,"NaN","-Infinity""#),
        ("float", "0.1"),
        ("uint64", r#""18446744073709551615""#),
        ("bytes", r#""/w==""#),
        ("E", r#""X",7"#),
        ("google.protobuf.DoubleValue", r#""NaN",1.5"#),
        ("google.protobuf.Struct", r#"{"a":[null,1.5,{}],"b":"{"}"#),
        ("google.protobuf.Timestamp", r#""9999-12-31T00:00:00Z",{"seconds":"1700000000000","nanos":0}"#),
        ("google.protobuf.Any", r#"{"@type":"t/M","v":[]},{"type_url":"t/Unknown","value":"CAE="}"#),
    ] {
        let schema = proto3(&format!("{imports} message M {{ repeated {of} v = 1; }} enum E {{ X = 0; }}"));
        let text = format!("{{\"v\":[{values}]}}");
        let bytes = schema.encode_text(1, None, &text).unwrap();
        assert_eq!(schema.decode_text(&Framed::parse(&bytes, None).unwrap()).unwrap(), text);
        schema.encode(1, None, &schema.sample(None).unwrap()).unwrap();
    }
}

#[test]
fn input_that_fails_the_schema_is_refused() {
    let schema = parse(
        "message M { required int64 n = 1; repeated M m = 2; oneof o { float f = 3; E e = 4; } enum E { X = 0; } }",
    );
    let encode = |text: &str| schema.encode_text(1, None, text);
    assert_eq!(encode(r#"{"n":9.007199254740993e15}"#).unwrap(), encode(r#"{"n":"9007199254740993"}"#).unwrap());
    for (text, expected) in [
        (r#"{"n":1,"m":[{"n":null}]}"#, "m: the required field n is missing"),
        (r#"{"n":-9223372036854775809}"#, "n: expected int64"),
        (r#"{"n":1.00000000000000000001}"#, "n: expected int64"),
        (r#"{"n":1,"f":"1e39"}"#, "f: expected float"),
        (r#"{"n":1,"e":7}"#, "e: expected"),
        (r#"{"n":1,"e":0,"f":0}"#, "o has more than one value"),
        (r#"{"n":1} x"#, "invalid JSON"),
        (r#"{"n":1,"n":2}"#, "duplicate key"),
    ] {
        assert!(encode(text).unwrap_err().contains(expected), "{text}");
    }
    assert_eq!(schema.sample(None).unwrap(), json!({ "n": 0, "m": [], "f": 0 }));
    assert!(parse("message M { required M m = 1; }").sample(None).is_err());
    assert_eq!(parse(PROTO3).messages(), ["shop.Order", "shop.Order.Line", "shop.Order.Last"]);
}

#[test]
fn an_imported_type_may_change_its_package() {
    let with = |package: &str, of: &str| {
        let imported = format!("package {package}; message B {{ optional {of} b = 1; }}");
        let text = format!("import 'b.proto'; message A {{ optional {package}.B b = 1; }}");
        parse_with(SchemaType::Protobuf, &text, &[("b.proto", imported.as_str())]).unwrap()
    };
    assert_eq!(summary(&with("v2", "int64"), &with("v1", "int32")), "");
    assert_eq!(summary(&with("v2", "string"), &with("v1", "int32")), "FIELD_SCALAR_KIND_CHANGED B.b");
}

#[test]
fn a_schema_with_too_many_elements_is_refused_before_it_is_compiled() {
    let fields: String = (1..=10_000).map(|n| format!("map<bool, Unknown> f{n} = {n};")).collect();
    let refusal =
        parse_with(SchemaType::Protobuf, &format!("syntax = \"proto3\"; message M {{ {fields} }}"), &[]).err().unwrap();
    assert!(refusal.message.contains("too many messages"), "{}", refusal.message);
}
