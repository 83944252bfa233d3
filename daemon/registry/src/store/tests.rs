//! The records that kq writes, and the replay of topics that other registries have written.

use super::Record;
use crate::api::tests::{Server, record, with};
use serde_json::{Value, json};

fn text(record: &Record) -> String {
    let value = record.value.as_deref().map_or("null".into(), String::from_utf8_lossy);
    format!("{} {value}", String::from_utf8_lossy(&record.key))
}

fn foreign(key: Value, value: Value) -> Record {
    Record { key: key.to_string().into_bytes(), value: (!value.is_null()).then(|| value.to_string().into_bytes()) }
}

/// A version with the key order and magic of an old release.
fn version(subject: &str, version: i32, id: i32, schema: &str) -> Record {
    let key = json!({ "subject": subject, "version": version, "magic": 0, "keytype": "SCHEMA" });
    foreign(
        key,
        json!({ "subject": subject, "version": version, "id": id, "schema": schema, "deleted": false, "ts": 5 }),
    )
}

fn replay(records: impl IntoIterator<Item = Record>) -> Server {
    let mut server = Server::default();
    records.into_iter().for_each(|record| server.append(record).unwrap());
    server
}

/// Restarts on the log as it is after compaction and the expiry of its tombstones.
fn compacted(server: &Server) -> Server {
    let log = &server.log;
    let is_last = |at: usize| log[at + 1..].iter().all(|later| later.key != log[at].key);
    replay((0..log.len()).filter(|at| is_last(*at) && log[*at].value.is_some()).map(|at| log[at].clone()))
}

#[test]
fn records_have_confluents_format() {
    let mut server = Server::default();
    server.register("s", json!({ "schemaType": "JSON", "schema": "{}" }));
    server.call("PUT /config", json!({ "compatibility": "NONE" }));
    server.call("PUT /mode/t", json!({ "mode": "IMPORT" }));
    server.ask("DELETE /subjects/s");
    server.ask("DELETE /subjects/s?permanent=true");
    let expected = [
        concat!(
            r#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1} "#,
            r#"{"subject":"s","version":1,"id":1,"schemaType":"JSON","schema":"{}","deleted":false}"#
        ),
        r#"{"keytype":"CONFIG","magic":0} {"compatibilityLevel":"NONE"}"#,
        r#"{"keytype":"MODE","subject":"t","magic":0} {"subject":"t","mode":"IMPORT"}"#,
        r#"{"keytype":"DELETE_SUBJECT","subject":"s","magic":0} {"subject":"s","version":1}"#,
        r#"{"keytype":"NOOP","subject":"__kq_highest_id","magic":0} {"id":1}"#,
        r#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1} null"#,
        r#"{"keytype":"DELETE_SUBJECT","subject":"s","magic":0} null"#,
    ];
    assert_eq!(server.log.iter().map(text).collect::<Vec<_>>(), expected);
}

#[test]
fn a_foreign_topic_is_taken_over_with_its_ids() {
    let empty = Record { value: Some(Vec::new()), ..version("gone", 1, 0, "") };
    let mut server = replay([
        foreign(json!({ "keytype": "NOOP", "magic": 0 }), Value::Null),
        foreign(json!({ "keytype": "CONTEXT", "magic": 0 }), json!("anything")),
        foreign(json!({ "keytype": "CONFIG", "subject": null, "magic": 0 }), json!({ "compatibilityLevel": "FULL" })),
        version("s", 1, 10, r#"{ "type": "string" }"#),
        version("unparsable", 1, 11, "{"),
        version("gone", 1, 12, "\"int\""),
        empty,
        version("cleared", 1, 5, "\"long\""),
        foreign(json!({ "keytype": "DELETE_SUBJECT", "subject": "cleared", "magic": 0 }), json!({ "version": 1 })),
        foreign(json!({ "keytype": "CLEAR_SUBJECT", "subject": "cleared", "magic": 0 }), json!({})),
        // Compaction leaves deletes without their registrations.
        foreign(json!({ "keytype": "DELETE_SUBJECT", "subject": "old", "magic": 0 }), json!({ "version": 3 })),
        Record { value: None, ..version("old", 3, 0, "") },
    ]);
    assert_eq!(server.ask("GET /subjects?deleted=true"), json!(["s", "unparsable"]));
    assert_eq!(server.ask("GET /config"), json!({ "compatibilityLevel": "FULL" }));
    assert_eq!(server.ask("GET /schemas/ids/11"), json!({ "schema": "{" }));
    assert_eq!(server.register("s", json!({ "schema": "\"string\"" })), 10);
    assert_eq!(server.register("new", record("x")), 13);
    server.ask("DELETE /subjects/s/versions/1");
    assert!(text(server.log.last().unwrap()).ends_with(r#""deleted":true,"ts":5}"#), "unknown fields are kept");
}

#[test]
fn a_damaged_record_is_skipped_with_a_warning_and_its_id_is_not_reused() {
    let mut server = Server::default();
    let key = json!({ "keytype": "SCHEMA", "subject": "s", "version": 1, "magic": 1 });
    for (record, warning) in [
        (Record { key: b"junk".to_vec(), value: None }, "skipped a record whose key is not JSON, with key junk"),
        (foreign(key.clone(), json!([1])), "skipped a record whose value is not a JSON object"),
        (foreign(key, json!({ "id": 8, "schemaType": "XML", "schema": "<a/>" })), "skipped version 1 of subject s"),
    ] {
        assert!(server.append(record).unwrap_err().starts_with(warning), "{warning}");
    }
    assert_eq!(server.register("t", record("x")), 9);
}

#[test]
fn a_deleted_schema_does_not_come_back_under_an_old_spelling() {
    let config =
        foreign(json!({ "subject": "s", "magic": 0, "keytype": "CONFIG" }), json!({ "compatibilityLevel": "NONE" }));
    let mut server = replay([version("s", 1, 1, "\"int\""), config]);
    server.ask("DELETE /subjects/s/versions/1");
    server.ask("DELETE /subjects/s/versions/1?permanent=true");
    let mut server = compacted(&server);
    assert_eq!(server.ask("GET /subjects?deleted=true"), json!([]));
    server.refuses("GET /config/s", Value::Null, 40408);
}

#[test]
fn the_highest_id_survives_deletes_and_compaction() {
    let mut server = Server::default();
    server.register("s", record("x"));
    server.register("t", record("y"));
    server.ask("DELETE /subjects/t");
    server.ask("DELETE /subjects/t?permanent=true");
    assert_eq!(compacted(&server).register("u", record("z")), 3);
}

#[test]
fn skipped_ids_are_left_for_an_import() {
    let mut server = replay([version("s", 1, 7, "\"int\"")]);
    server.append(server.registry.skip_ids(100)).unwrap();
    let mut server = compacted(&server);
    server.call("PUT /mode/lost", json!({ "mode": "IMPORT" }));
    assert_eq!(server.register("lost", with(record("x"), "id", json!(8))), 8);
    assert_eq!(server.register("new", record("y")), 108);
}

#[test]
fn compaction_revives_no_soft_deleted_version() {
    let mut server = Server::default();
    server.call("PUT /mode/s", json!({ "mode": "IMPORT" }));
    for number in [5, 2] {
        server.register("s", with(with(record("x"), "id", json!(1)), "version", json!(number)));
        server.ask("DELETE /subjects/s");
    }
    assert_eq!(compacted(&server).ask("GET /subjects"), json!([]));
}

#[test]
fn redpandas_lost_writes_are_ignored_also_in_a_copy_with_other_offsets() {
    let write = |seq: i64, subject: &str, id: i32| {
        let key = json!({ "keytype": "SCHEMA", "subject": subject, "version": 1, "magic": 1, "seq": seq, "node": id });
        foreign(key, json!({ "subject": subject, "version": 1, "id": id, "schema": "\"int\"", "deleted": false }))
    };
    for shift in [0, 100] {
        let mut server = replay([write(shift, "a", 1), write(shift, "lost", 1), write(shift + 2, "b", 2)]);
        assert_eq!(server.ask("GET /subjects"), json!(["a", "b"]));
    }
}

#[test]
fn each_context_has_its_own_ids() {
    let mut server = replay([
        version("s", 1, 1, "\"int\""),
        version(":.eu:s", 1, 1, "\"long\""),
        version(":.eu:t", 1, 2, "\"null\""),
    ]);
    assert_eq!(server.ask("GET /contexts"), json!([".", ".eu"]));
    assert_eq!(server.ask("GET /schemas/ids/1/schema"), "int");
    assert_eq!(server.ask("GET /schemas/ids/1/schema?subject=:.eu:s"), "long");
    assert_eq!(server.ask("GET /schemas/ids/2/schema?subject=t"), "null");
    assert_eq!(server.register("u", json!({ "schema": "\"long\"" })), 3);
}

#[test]
fn an_id_that_already_has_two_schemas_is_reported_and_not_spread() {
    let mut server = replay([version("a", 1, 1, "\"int\"")]);
    let warning = server.append(version("b", 1, 1, "\"long\"")).unwrap_err();
    assert_eq!(warning, "the subjects a and b have different schemas with ID 1");
    assert_eq!(server.register("c", json!({ "schema": "\"long\"" })), 2);
}

#[test]
fn an_id_follows_the_subject_of_the_request() {
    let mut server = replay([version("a", 1, 1, "\"int\""), version(":.eu:c", 1, 1, "\"null\"")]);
    server.append(version("b", 1, 1, "\"long\"")).unwrap_err();
    for (subject, expected) in [("a", "int"), ("b", "long"), ("c", "null"), (":.:c", "int"), (":.eu:", "null")] {
        assert_eq!(server.ask(&format!("GET /schemas/ids/1/schema?subject={subject}")), expected, "{subject}");
    }
}

#[test]
fn confluents_guid_and_the_former_one_are_served() {
    let metadata = json!({ "properties": { "b": "2", "a": "1" } });
    let rules = json!({ "domainRules": [{ "name": "n", "type": "CEL" }] });
    let body = json!({ "schema": "\"int\"", "metadata": metadata, "ruleSet": rules });
    let mut server = Server::default();
    server.register("s", body.clone());
    let former = r#""int"{"properties":{"a":"1","b":"2"}}{"domainRules":[{"name":"n","type":"CEL"}]}"#;
    let lines = ["\"int\"\x01a1b2\x01nTRANSFORMWRITEREADCEL", former]
        .map(|it| format!("GET /schemas/guids/{:x}", md5::compute(it)));
    for line in &lines {
        assert_eq!(server.ask(line), body);
    }
    server.ask("DELETE /subjects/s");
    server.ask("DELETE /subjects/s?permanent=true");
    for line in &lines {
        server.refuses(line, Value::Null, 40403);
    }
}

#[test]
fn rules_and_tags_that_would_be_dropped_are_refused() {
    let config = json!({ "defaultRuleSet": { "domainRules": [{ "type": "ENCRYPT" }] } });
    let key = json!({ "keytype": "CONFIG", "subject": "s", "magic": 0 });
    let mut server = replay([version("s", 1, 1, "\"int\""), foreign(key, config.clone())]);
    assert_eq!(server.register("s", json!({ "schema": "\"int\"" })), 1);
    assert_eq!(server.register("s", json!({ "schema": "\"long\"" })), 42205);
    server.refuses("PUT /config", with(config, "compatibility", json!("NONE")), 42205);
    assert_eq!(server.register("t", with(record("x"), "schemaTagsToAdd", json!([{ "tags": ["PII"] }]))), 42205);
    server.ask("DELETE /config/s");
    assert_eq!(server.register("s", json!({ "schema": "\"long\"" })), 2);
}
