//! Merges of two registries that have diverged.

use super::{Entry, merge};
use crate::api::tests::{Server, record};
use crate::store::Record;
use serde_json::{Value, json};

/// The active and the old registry, which share version 1 of subject `a`.
fn after_failover(skipped_ids: i32) -> (Server, Server) {
    let mut active = Server::default();
    let mut old = Server::default();
    assert_eq!(active.register("a", record("x")), old.register("a", record("x")));
    let jump = active.registry.skip_ids(skipped_ids);
    active.append(jump).unwrap();
    (active, old)
}

fn entries(server: &Server) -> Vec<Entry> {
    server.log.iter().map(|it| (it.key.clone(), it.value.clone())).collect()
}

/// Returns the warnings, and checks that a repetition changes nothing.
fn fail_back(active: &mut Server, old: &Server) -> Vec<String> {
    let merged = merge(&entries(active), &entries(old));
    for (key, value) in merged.records {
        active.append(Record { key, value }).unwrap();
    }
    let again = merge(&entries(active), &entries(old));
    assert!(again.records.is_empty());
    assert_eq!(again.warnings, merged.warnings);
    merged.warnings
}

fn referring(subject: &str, version: i32) -> Value {
    json!({ "schema": r#"["null","R"]"#, "references": [{ "name": "R", "subject": subject, "version": version }] })
}

#[test]
fn next_versions_keep_their_places_and_deleted_ids_stay_used() {
    let (mut active, mut old) = after_failover(0);
    old.register("a", record("x y?"));
    old.register("a", record("x y? z?"));
    assert_eq!(old.register("b", record("b")), 4);
    old.ask("DELETE /subjects/b");
    old.ask("DELETE /subjects/b?permanent=true");
    assert!(fail_back(&mut active, &old).is_empty());
    assert_eq!(active.ask("GET /subjects/a/versions"), json!([1, 2, 3]));
    assert_eq!(active.register("c", record("c")), 5);
}

#[test]
fn references_follow_a_version_whose_place_or_id_is_taken() {
    for (skipped_ids, warnings) in [(10_000, 0), (0, 1)] {
        let (mut active, mut old) = after_failover(skipped_ids);
        active.register("a", record("x z?"));
        old.register("a", record("x y?"));
        assert_eq!(old.register("b", referring("a", 2)), 3);
        assert_eq!(fail_back(&mut active, &old).len(), warnings);
        assert_eq!(active.ask("GET /schemas/ids/3"), referring("a.unreplicated", 1));
        assert_eq!(active.ask("GET /subjects/a.unreplicated/versions/1")["schema"], record("x y?")["schema"]);
    }
}

#[test]
fn a_deleted_subject_stays_deleted() {
    for (is_permanent, is_compacted) in [(false, false), (true, false), (true, true)] {
        let (mut active, mut old) = after_failover(10_000);
        old.register("a", record("x y?"));
        active.ask("DELETE /subjects/a");
        if is_permanent {
            active.ask("DELETE /subjects/a?permanent=true");
        }
        if is_compacted {
            active.log.remove(0);
        }
        assert!(fail_back(&mut active, &old).is_empty());
        assert_eq!(active.ask("GET /subjects"), json!(["a.unreplicated"]));
        assert_eq!(active.ask("GET /schemas").as_array().unwrap().len(), 1);
        assert_eq!(active.ask("GET /schemas/ids/2"), record("x y?"));
    }
}
