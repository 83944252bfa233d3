//! The REST API against a registry whose log is a vector.

use super::{Access, Operation, Request, Right, Unrestricted};
use crate::error::Error;
use crate::store::{Record, Registry};
use serde_json::{Value, json};
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct Server {
    pub registry: Registry,
    pub log: Vec<Record>,
}

impl Server {
    pub(crate) fn append(&mut self, record: Record) -> Result<(), String> {
        let result = self.registry.replay(self.log.len() as i64, &record.key, record.value.as_deref());
        self.log.push(record);
        result
    }

    /// Sends a request such as `GET /subjects?deleted=true`, and returns the response's body.
    fn send(&mut self, line: &str, body: &Value, template: Request<'_>, access: &dyn Access) -> Value {
        let (method, target) = line.split_once(' ').unwrap();
        let body = body.to_string();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let operation = Operation::parse(&Request { method, path, query, body: body.as_bytes(), ..template });
        let executed = operation.and_then(|it| Ok((it.execute(&self.registry, access)?, it.is_change())));
        let (outcome, is_change) = match executed {
            Ok(executed) => executed,
            Err(error) => return error.to_json(),
        };
        assert!(is_change || outcome.records.is_empty());
        outcome.records.into_iter().for_each(|record| self.append(record).unwrap());
        serde_json::from_str(&outcome.body).unwrap_or(Value::String(outcome.body))
    }

    pub(crate) fn call(&mut self, line: &str, body: Value) -> Value {
        self.send(line, &body, Request::default(), &Unrestricted)
    }

    pub(crate) fn ask(&mut self, line: &str) -> Value {
        self.call(line, Value::Null)
    }

    /// Registers a schema and returns its ID, or else the error code.
    pub(crate) fn register(&mut self, subject: &str, body: Value) -> Value {
        let response = self.call(&format!("POST /subjects/{subject}/versions"), body);
        response.get("id").unwrap_or(&response["error_code"]).clone()
    }

    #[track_caller]
    pub(crate) fn refuses(&mut self, line: &str, body: Value, code: u32) {
        let response = self.call(line, body);
        assert_eq!(response["error_code"], code, "{line}: {response}");
    }
}

/// A request with an Avro record that has these int fields. One that ends in `?` has a default.
pub(crate) fn record(fields: &str) -> Value {
    let field = |name: &str| match name.strip_suffix('?') {
        Some(name) => json!({ "name": name, "type": "int", "default": 0 }),
        None => json!({ "name": name, "type": "int" }),
    };
    let fields: Vec<Value> = fields.split_whitespace().map(field).collect();
    json!({ "schema": json!({ "type": "record", "name": "R", "fields": fields }).to_string() })
}

pub(crate) fn with(mut body: Value, name: &str, value: Value) -> Value {
    body[name] = value;
    body
}

fn referring(subject: &str, version: i32) -> Value {
    json!({ "schema": r#"["null","R"]"#, "references": [{ "name": "R", "subject": subject, "version": version }] })
}

const NULL: Value = Value::Null;

#[test]
fn every_route_answers() {
    let mut server = Server::default();
    assert_eq!(server.call("POST /subjects/a%2Fb/versions", record("x")), json!({ "id": 1 }));
    let text = record("x")["schema"].clone();
    let version = json!({ "subject": "a/b", "version": 1, "id": 1, "schema": text });
    let schema: Value = serde_json::from_str(text.as_str().unwrap()).unwrap();
    for (path, expected) in [
        ("/", json!({})),
        ("/subjects/", json!(["a/b"])),
        ("/subjects?subjectPrefix=b", json!([])),
        ("/subjects?offset=0&limit=-1&deleted=False", json!(["a/b"])),
        ("/subjects/a%2Fb/versions", json!([1])),
        ("/subjects/a%2Fb/versions/1", version.clone()),
        ("/subjects/a%2Fb/versions/latest", version.clone()),
        ("/subjects/a%2Fb/versions/-1/schema", schema.clone()),
        ("/subjects/a%2Fb/versions/1/referencedby", json!([])),
        ("/schemas", json!([version])),
        ("/schemas?offset=1", json!([])),
        ("/schemas/types", json!(["JSON", "PROTOBUF", "AVRO"])),
        ("/schemas/ids/1", json!({ "schema": text })),
        ("/schemas/ids/1/schema", schema),
        ("/schemas/ids/1/subjects", json!(["a/b"])),
        ("/schemas/ids/1/versions", json!([{ "subject": "a/b", "version": 1 }])),
        ("/config", json!({ "compatibilityLevel": "BACKWARD" })),
        ("/mode", json!({ "mode": "READWRITE" })),
        ("/contexts", json!(["."])),
    ] {
        assert_eq!(server.ask(&format!("GET {path}")), expected, "{path}");
    }
    assert_eq!(server.call("POST /subjects/a%2Fb", record("x")), version);
}

#[test]
fn requests_are_read_leniently() {
    let mut server = Server::default();
    let body = with(with(record("x"), "unknown", json!(1)), "references", NULL);
    let mut post = |content_type| {
        let template = Request { content_type: Some(content_type), ..Request::default() };
        server.send("POST /subjects/s/versions/", &body, template, &Unrestricted)
    };
    assert_eq!(post("application/json; charset=utf-8"), json!({ "id": 1 }));
    assert_eq!(post("application/vnd.schemaregistry+json"), json!({ "id": 1 }));
    assert_eq!(post("application/vnd.schemaregistry.v1+json"), json!({ "id": 1 }));
    assert_eq!(post("text/plain")["error_code"], 415);
}

#[test]
fn errors_have_confluents_codes() {
    let mut server = Server::default();
    server.register("s", record("x"));
    for (line, body, code) in [
        ("GET /subjects/t/versions", NULL, 40401),
        ("GET /subjects/t/versions/1", NULL, 40401),
        ("POST /subjects/t", record("x"), 40401),
        ("GET /subjects/s/versions/2", NULL, 40402),
        ("GET /schemas/ids/2", NULL, 40403),
        ("POST /subjects/s", record("y"), 40403),
        ("GET /config/s", NULL, 40408),
        ("GET /mode/s", NULL, 40409),
        ("POST /subjects/s/versions", record("y"), 40901),
        ("POST /subjects/s/versions", json!({ "schema": "{" }), 42201),
        ("POST /subjects/s/versions", json!({}), 42201),
        ("POST /subjects/s/versions", with(record("x"), "schemaType", json!("XML")), 42201),
        ("POST /subjects/s/versions", json!({ "schema": " ".repeat(1 << 20) + "\"int\"" }), 42201),
        ("POST /subjects/s/versions", json!({ "schema": "[".repeat(100_000) }), 42201),
        ("GET /subjects/s/versions/0", NULL, 42202),
        ("PUT /config", json!({ "compatibility": "SOME" }), 42203),
        ("PUT /mode", json!({ "mode": "SOME" }), 42204),
        ("POST /subjects/a%0Ab/versions", record("x"), 42208),
        ("POST /subjects/s/versions", json!([]), 400),
        ("GET /associations/resources/-/orders", NULL, 404),
        ("PUT /subjects/s", NULL, 405),
    ] {
        server.refuses(line, body, code);
    }
    assert_eq!([40401, 42201, 405].map(|code| Error::new(code, "").status()), [404, 422, 405]);
}

#[test]
fn a_refusal_names_the_field_and_the_rule() {
    let mut server = Server::default();
    server.register("s", record("x"));
    assert_eq!(
        server.call("POST /subjects/s/versions", record("x y"))["message"],
        "The schema is incompatible with subject 's' at level BACKWARD: the new schema cannot read data of version 1: \
         R.y: the writer has no such field, and the reader has no default for it (READER_FIELD_MISSING_DEFAULT_VALUE)"
    );
}

#[test]
fn a_subject_inherits_its_config_only_on_request() {
    let mut server = Server::default();
    assert_eq!(server.call("PUT /config", json!({ "compatibility": "full" })), json!({ "compatibility": "FULL" }));
    server.refuses("GET /config/s", NULL, 40408);
    assert_eq!(server.ask("GET /config/s?defaultToGlobal=true"), json!({ "compatibilityLevel": "FULL" }));
    server.call("PUT /config/s", json!({ "compatibility": "NONE" }));
    server.call("PUT /config/s", json!({ "normalize": true }));
    let own = json!({ "compatibilityLevel": "NONE", "normalize": true });
    assert_eq!(server.ask("GET /config/s"), own);
    assert_eq!(server.ask("DELETE /config/s"), own);
    server.refuses("DELETE /config/s", NULL, 40401);
    server.ask("DELETE /config");
    assert_eq!(server.ask("GET /config"), json!({ "compatibilityLevel": "BACKWARD" }));
}

#[test]
fn ids_are_global_and_versions_are_per_subject() {
    let mut server = Server::default();
    assert_eq!(server.register("s", record("x")), 1);
    assert_eq!(server.register("s", record("x y?")), 2);
    assert_eq!(server.register("t", record("x y?")), 2);
    assert_eq!(server.ask("GET /subjects/t/versions"), json!([1]));
    let spaced = json!({ "schema": record("x")["schema"].as_str().unwrap().replace(',', " ,\n") });
    assert_eq!(server.register("s", spaced), 1);
    assert_eq!(server.log.len(), 3, "registering a live version again writes nothing");
    let metadata = json!({ "properties": { "owner": "ann" } });
    assert_eq!(server.register("u", with(record("x"), "metadata", metadata.clone())), 3);
    assert_eq!(server.register("v", with(record("x"), "metadata", metadata)), 3);
    assert_eq!(server.register("w", with(record("x"), "ruleSet", json!({ "domainRules": [] }))), 4);
    assert_eq!(server.ask("GET /subjects/u/metadata?key=owner&value=ann")["id"], 3);
}

#[test]
fn a_new_version_keeps_the_rules_of_the_last() {
    let mut server = Server::default();
    let rules = json!({ "domainRules": [{ "type": "ENCRYPT" }] });
    server.register("s", with(record("x"), "ruleSet", rules.clone()));
    assert_eq!([server.register("s", record("x")), server.register("s", record("x y?"))], [1, 2]);
    assert_eq!(server.ask("GET /schemas/ids/2")["ruleSet"], rules);
}

#[test]
fn normalizing_comes_from_the_query_or_the_config() {
    let mut server = Server::default();
    let schema = |text: &str| json!({ "schemaType": "JSON", "schema": text });
    let one = schema(r#"{"type":"string","title":"t"}"#);
    let other = schema(r#"{"title":"t","type":"string"}"#);
    server.register("s", one.clone());
    server.refuses("POST /subjects/s", other.clone(), 40403);
    assert_eq!(server.call("POST /subjects/s?normalize=true", other.clone())["id"], 1);
    server.call("PUT /config", json!({ "normalize": true }));
    assert_eq!([server.register("t", one), server.register("u", other.clone())], [2, 2]);
    assert_eq!(server.ask("GET /schemas/ids/2"), other);
}

#[test]
fn protobuf_is_served_as_text_or_serialized_also_with_references() {
    let mut server = Server::default();
    let schema = |text: &str| json!({ "schemaType": "PROTOBUF", "schema": text });
    server.register("b", schema("syntax = \"proto3\"; message B {}"));
    let references = json!([{ "name": "b.proto", "subject": "b", "version": 1 }]);
    let text = "syntax = \"proto3\";\n\nimport \"b.proto\";\n\nmessage A {\n  B b = 1;\n}\n";
    assert_eq!(server.register("a", with(schema(text), "references", references)), 2);
    let serialized = server.ask("GET /schemas/ids/2?format=serialized");
    assert_eq!(server.ask("GET /subjects/a/versions/1?format=serialized")["schema"], serialized["schema"]);
    assert_ne!(serialized["schema"], text);
    assert_eq!(server.call("POST /subjects/a", serialized.clone())["schema"], text);
    assert_eq!(server.register("other", serialized), 2);
}

#[test]
fn references_are_resolved_transitively_and_within_limits() {
    let mut server = Server::default();
    server.refuses("POST /subjects/s/versions", referring("r", 1), 42201);
    server.register("r", record("x"));
    assert_eq!(server.register("s", referring("r", -1)), 2);
    assert_eq!(server.ask("GET /schemas/ids/2"), referring("r", 1));
    assert_eq!(server.ask("GET /subjects/r/versions/1/referencedby"), json!([2]));
    let mut last = "r".to_owned();
    for depth in 1..=65 {
        let body = json!({ "schema": "\"R\"", "references": [{ "name": last, "subject": last, "version": 1 }] });
        last = format!("level{depth}");
        assert_eq!(server.register(&last, body), if depth <= 64 { depth + 2 } else { 42201 });
    }
}

#[test]
fn a_soft_delete_hides_a_version_and_keeps_its_id_and_number() {
    let mut server = Server::default();
    server.register("s", record("x"));
    server.register("s", record("x y?"));
    assert_eq!(server.ask("DELETE /subjects/s/versions/latest"), 2);
    server.refuses("DELETE /subjects/s/versions/2", NULL, 40406);
    server.refuses("GET /subjects/s/versions/2", NULL, 40402);
    assert_eq!(server.ask("GET /subjects/s/versions/2?deleted=true")["id"], 2);
    assert_eq!(server.ask("GET /schemas/ids/2"), record("x y?"));
    assert_eq!(server.register("s", record("x y?")), 2);
    assert_eq!(server.ask("GET /subjects/s/versions"), json!([1, 3]));
    assert_eq!(server.ask("DELETE /subjects/s"), json!([1, 3]));
    server.refuses("DELETE /subjects/s", NULL, 40404);
    assert_eq!([server.ask("GET /subjects"), server.ask("GET /subjects?deleted=true")], [json!([]), json!(["s"])]);
    assert_eq!(server.register("s", record("z")), 3);
    assert_eq!(server.ask("GET /subjects/s/versions"), json!([4]));
    assert_eq!(server.ask("GET /subjects/s/versions?deletedOnly=true"), json!([1, 2, 3]));
}

#[test]
fn a_permanent_delete_follows_a_soft_one_and_takes_the_settings_along() {
    let mut server = Server::default();
    server.register("s", record("x"));
    server.register("s", record("x y?"));
    server.call("PUT /config/s", json!({ "compatibility": "NONE" }));
    server.call("PUT /mode/s", json!({ "mode": "READWRITE" }));
    server.refuses("DELETE /subjects/s?permanent=true", NULL, 40405);
    server.refuses("DELETE /subjects/s/versions/1?permanent=true", NULL, 40407);
    server.ask("DELETE /subjects/s");
    assert_eq!(server.ask("DELETE /subjects/s/versions/1?permanent=true"), 1);
    server.refuses("GET /schemas/ids/1", NULL, 40403);
    assert_eq!(server.ask("GET /config/s")["compatibilityLevel"], "NONE");
    assert_eq!(server.ask("DELETE /subjects/s?permanent=true"), json!([2]));
    server.refuses("GET /config/s", NULL, 40408);
    server.refuses("GET /mode/s", NULL, 40409);
    server.refuses("DELETE /subjects/s", NULL, 40401);
}

#[test]
fn a_referenced_version_cannot_be_deleted() {
    let mut server = Server::default();
    server.register("r", record("x"));
    server.register("s", referring("r", 1));
    server.refuses("DELETE /subjects/r", NULL, 42206);
    server.refuses("DELETE /subjects/r/versions/1", NULL, 42206);
    server.ask("DELETE /subjects/s");
    assert_eq!(server.ask("DELETE /subjects/r"), json!([1]));
    server.refuses("POST /subjects/t/versions", referring("r", 1), 42201);
    server.refuses("DELETE /subjects/r?permanent=true", NULL, 42206);
    server.ask("DELETE /subjects/s?permanent=true");
    assert_eq!(server.ask("DELETE /subjects/r?permanent=true"), json!([1]));
}

#[test]
fn read_only_mode_refuses_changes() {
    let mut server = Server::default();
    server.register("s", record("x"));
    assert_eq!(server.call("PUT /mode", json!({ "mode": "READONLY" })), json!({ "mode": "READONLY" }));
    assert_eq!([server.register("s", record("x")), server.register("s", record("x y?"))], [1, 42205]);
    server.refuses("DELETE /subjects/s", NULL, 42205);
    server.refuses("PUT /config/s", json!({ "compatibility": "NONE" }), 42205);
    server.call("PUT /mode/s", json!({ "mode": "READWRITE" }));
    assert_eq!(server.register("s", record("x y?")), 2);
    server.call("PUT /mode", json!({ "mode": "READONLY_OVERRIDE" }));
    assert_eq!(server.register("s", record("x z?")), 42205);
}

#[test]
fn import_mode_takes_ids_and_versions_and_replaces_nothing() {
    let mut server = Server::default();
    let numbered =
        |fields: &str, id: i32, version: i32| with(with(record(fields), "id", id.into()), "version", version.into());
    assert_eq!(server.register("s", numbered("x", 7, 0)), 42205);
    assert_eq!(server.register("s", numbered("x", -1, 0)), 1);
    server.refuses("PUT /mode", json!({ "mode": "IMPORT" }), 42205);
    server.refuses("PUT /mode/s", json!({ "mode": "IMPORT" }), 42205);
    assert_eq!(server.call("PUT /mode/t", json!({ "mode": "IMPORT" }))["mode"], "IMPORT");
    assert_eq!(server.register("t", record("y")), 42205);
    assert_eq!(server.register("t", numbered("y", 50, 3)), 50);
    assert_eq!(server.register("t", numbered("y", 50, 3)), 50);
    assert_eq!(server.register("t", numbered("incompatible", 40, 0)), 40);
    assert_eq!(server.register("t", numbered("z", 1, 9)), 42205);
    assert_eq!(server.register("t", numbered("z", 60, 3)), 42205);
    assert_eq!(server.register("t", numbered("x", 1, 9)), 1);
    assert_eq!(server.ask("GET /subjects/t/versions"), json!([3, 4, 9]));
    assert_eq!(server.register("u", record("new")), 51);
    assert_eq!(server.call("PUT /mode?force=true", json!({ "mode": "IMPORT" }))["mode"], "IMPORT");
}

#[test]
fn each_level_checks_its_versions_and_directions() {
    // Version 1 has `a` without a default, and version 2 has it with one.
    for (level, expected) in [
        ("NONE", [true, true, true, true]),
        ("BACKWARD", [true, false, true, true]),
        ("BACKWARD_TRANSITIVE", [true, false, true, false]),
        ("FORWARD", [true, true, false, true]),
        ("FORWARD_TRANSITIVE", [false, true, false, true]),
        ("FULL", [true, false, false, true]),
        ("FULL_TRANSITIVE", [false, false, false, false]),
    ] {
        let mut server = Server::default();
        server.register("s", record("a k"));
        server.register("s", record("a? k b?"));
        server.call("PUT /config/s", json!({ "compatibility": level }));
        let verdicts = ["k", "a k new", "a", "a k b"].map(|fields| {
            server.call("POST /compatibility/subjects/s/versions", record(fields))["is_compatible"] == true
        });
        assert_eq!(verdicts, expected, "{level}");
    }
}

#[test]
fn a_check_may_name_a_version_and_give_its_reasons() {
    let mut server = Server::default();
    let path = "POST /compatibility/subjects/s/versions";
    assert_eq!(server.call(&format!("{path}/latest"), record("x")), json!({ "is_compatible": true }));
    server.refuses(&format!("{path}/1"), record("x"), 40402);
    server.register("s", record("x"));
    server.register("s", record("x y?"));
    assert_eq!(server.call(&format!("{path}/latest"), record("y"))["is_compatible"], true);
    let refused = server.call(&format!("{path}/1?verbose=true"), record("y"));
    assert!(refused["is_compatible"] == false && refused["messages"][0].as_str().unwrap().contains("R.y"), "{refused}");
    server.ask("DELETE /subjects/s/versions/2");
    assert_eq!(server.register("s", record("y")), 40901, "a deleted version does not count");
}

#[test]
fn only_a_client_that_accepts_new_fields_gets_the_guid() {
    let mut server = Server::default();
    server.register("r", record("x"));
    let template = Request { accepts_new_fields: true, ..Request::default() };
    let registered = server.send("POST /subjects/s/versions", &referring("r", 1), template, &Unrestricted);
    let digest = format!("{:x}", md5::compute(b"[\"null\",\"R\"]Rr\0\0\0\x01"));
    let guid = registered["guid"].as_str().unwrap();
    assert_eq!((guid.replace('-', ""), guid.len()), (digest, 36));
    assert_eq!(server.ask(&format!("GET /schemas/guids/{guid}")), referring("r", 1));
    let by_id = server.send("GET /schemas/ids/2", &NULL, template, &Unrestricted);
    assert_eq!([&by_id["guid"], &by_id["schemaType"]], [&json!(guid), &json!("AVRO")]);
}

/// May read `open` and `own`, and register in `own`.
struct Limited;

impl Access for Limited {
    fn allows(&self, right: Right, subject: Option<&str>) -> Result<bool, Error> {
        Ok(matches!((right, subject), (Right::Read, Some("open" | "own")) | (Right::Register, Some("own"))))
    }

    fn readable(&self, subjects: &[Arc<str>]) -> Result<Vec<bool>, Error> {
        subjects.iter().map(|subject| self.allows(Right::Read, Some(&**subject))).collect()
    }
}

#[test]
fn rights_on_subjects_decide_every_route() {
    let mut server = Server::default();
    server.register("hidden", record("x"));
    server.register("open", record("x"));
    server.register("hidden", record("x secret?"));
    let mut send = |line: &str, body: Value| server.send(line, &body, Request::default(), &Limited);
    assert_eq!(send("GET /subjects", NULL), json!(["open"]));
    assert_eq!(send("GET /schemas", NULL).as_array().unwrap().len(), 1);
    assert_eq!(send("GET /schemas/ids/1", NULL), record("x"));
    assert_eq!(send("GET /schemas/ids/1/subjects", NULL), json!(["open"]));
    assert_eq!(send("POST /subjects/own/versions", referring("open", 1))["id"], 3);
    for (line, body) in [
        ("GET /schemas/ids/2", NULL),
        ("GET /schemas/ids/2/versions", NULL),
        ("GET /subjects/hidden/versions/1", NULL),
        ("GET /subjects/absent/versions", NULL),
        ("GET /config/hidden", NULL),
        ("POST /subjects/hidden", record("x")),
        ("POST /compatibility/subjects/hidden/versions", record("x")),
        ("POST /subjects/open/versions", record("x y?")),
        ("POST /subjects/own/versions", referring("hidden", 2)),
        ("POST /subjects/own/versions", referring("absent", 1)),
        ("DELETE /subjects/own", NULL),
        ("PUT /config/own", json!({ "compatibility": "NONE" })),
        ("PUT /mode", json!({ "mode": "READONLY" })),
    ] {
        assert_eq!(send(line, body)["error_code"], 40301, "{line}");
    }
}

#[test]
fn a_closed_json_object_may_gain_a_pattern_that_its_names_match() {
    let body = |schema: Value| json!({ "schemaType": "JSON", "schema": schema.to_string() });
    for (is_open, names, expected) in [
        (false, json!({ "pattern": "^[a-z]+$" }), 2),
        (false, json!({ "type": "string", "pattern": "^[a-z]+$" }), 2),
        (false, json!({ "pattern": "^x" }), 40901),
        (false, json!({ "pattern": "^[a-z]+$", "maxLength": 2 }), 40901),
        (true, json!({ "pattern": "^[a-z]+$" }), 40901),
    ] {
        let mut server = Server::default();
        let old = json!({ "type": "object", "properties": { "price": {} }, "additionalProperties": is_open });
        assert_eq!(server.register("s", body(old.clone())), 1);
        let new = with(old, "propertyNames", names);
        assert_eq!(server.register("s", body(new.clone())), expected, "{new}");
    }
}

#[test]
fn a_context_in_the_url_holds_subjects_references_and_settings() {
    let mut server = Server::default();
    server.call("POST /contexts/.eu/subjects/r/versions", record("x"));
    assert_eq!(server.call("POST /contexts/eu/subjects/s/versions", referring("r", 1))["id"], 2);
    let outer = json!({ "schema": "\"R\"", "references": [{ "name": "s", "subject": ":.eu:s", "version": 1 }] });
    assert_eq!(server.register("outer", outer), 3);
    server.call("PUT /contexts/.eu/config", json!({ "compatibility": "NONE" }));
    for (path, expected) in [
        ("/contexts/.eu/subjects", json!([":.eu:r", ":.eu:s"])),
        ("/contexts/:.:/subjects", json!(["outer"])),
        ("/contexts/.eu/schemas/ids/2", referring("r", 1)),
        ("/schemas/ids/2?subject=s", referring(":.eu:r", 1)),
        ("/config/:.eu:", json!({ "compatibilityLevel": "NONE" })),
        ("/contexts/.us/config", json!({ "compatibilityLevel": "BACKWARD" })),
    ] {
        assert_eq!(server.ask(&format!("GET {path}")), expected, "{path}");
    }
}

#[test]
fn one_subject_cannot_use_up_the_ids() {
    let mut server = Server::default();
    server.call("PUT /mode/s", json!({ "mode": "IMPORT" }));
    let high = with(record("x"), "id", i32::MAX.into());
    assert_eq!([server.register("s", high.clone()), server.register("t", record("y"))], [42205, 1]);
    server.call("PUT /mode?force=true", json!({ "mode": "IMPORT" }));
    assert_eq!(server.register("s", high), i32::MAX);
}

#[test]
fn a_request_over_its_budget_gets_an_error_and_no_verdict() {
    let mut server = Server::default();
    server.register("s", record("x"));
    server.register("s", record("x y?"));
    server.refuses("POST /subjects/s", with(record("x"), "metadata", vec![0_i32; 20_000].into()), 413);
    let body = record("x z?").to_string();
    for (method, path) in [
        ("GET", "/schemas"),
        ("POST", "/subjects/s"),
        ("POST", "/subjects/s/versions"),
        ("POST", "/compatibility/subjects/s/versions"),
    ] {
        let operation = Operation::parse(&Request { method, path, body: body.as_bytes(), ..Request::default() });
        // There is time for one step.
        let is_late = std::cell::Cell::new(false);
        let result = operation.unwrap().execute_until(&server.registry, &Unrestricted, &|| is_late.replace(true));
        assert_eq!(result.unwrap_err().code, Error::TIMEOUT, "{path}");
    }
}

#[test]
fn inlined_references_and_empty_metadata_find_their_version() {
    let mut server = Server::default();
    server.register("r", record("x"));
    server.register("s", referring("r", 1));
    let inlined = |fields: &str| {
        let text = format!(r#"["null",{}]"#, record(fields)["schema"].as_str().unwrap());
        json!({ "schema": text })
    };
    assert_eq!(server.call("POST /subjects/s", inlined("x"))["id"], 2);
    assert_eq!(server.register("s", inlined("x")), 2);
    server.refuses("POST /subjects/s", inlined("y"), 40403);
    let empty = with(record("x"), "metadata", json!({ "tags": {}, "properties": null, "sensitive": [] }));
    assert_eq!(server.call("POST /subjects/r", empty.clone())["id"], 1);
    assert_eq!(server.register("t", empty), 1);
}
