//! JSON responses of the rolling restart probes: 200 if the restart may proceed, or 503 with the reasons to wait.

use crate::http::HttpResponse;
use kq::broker::{AfterRestart, BeforeRestart, PartitionSample};
use serde_json::{Value, json};

/// `/probe/pre-restart`: whether this broker can be stopped safely.
pub(crate) fn pre_restart(found: &BeforeRestart) -> HttpResponse {
    let details = [
        ("leaders", json!(found.leaders)),
        ("unavailable", partitions_json(&found.unavailable)),
        ("under_min_isr", partitions_json(&found.under_min_isr)),
        ("single_replica", partitions_json(&found.single_replica)),
    ];
    probe_response(found.broker, &found.reasons, &details)
}

/// `/probe/post-restart`: whether this broker has caught up, so that the next one can be stopped.
pub(crate) fn post_restart(found: &AfterRestart) -> HttpResponse {
    let details = [
        ("replicas", json!(found.replicas)),
        ("in_sync", json!(found.replicas - found.out_of_sync.count)),
        ("out_of_sync", partitions_json(&found.out_of_sync)),
    ];
    probe_response(found.broker, &found.reasons, &details)
}

/// `POST /drain`: the number of acknowledged records that are not committed yet.
pub(crate) fn drain(undrained_records: i64) -> HttpResponse {
    ("200 OK", "application/json", format!("{}\n", json!({ "undrained_records": undrained_records })))
}

fn probe_response(broker: i32, reasons: &[String], details: &[(&str, Value)]) -> HttpResponse {
    let ok = reasons.is_empty();
    let mut body = json!({ "broker": broker, "ok": ok, "reasons": reasons });
    details.iter().for_each(|(name, value)| body[name] = value.clone());
    (if ok { "200 OK" } else { "503 Service Unavailable" }, "application/json", format!("{body}\n"))
}

fn partitions_json(sample: &PartitionSample) -> Value {
    json!({ "count": sample.count, "partitions": sample.names })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_that_may_stop() {
        let found = BeforeRestart { broker: 2, leaders: 7, ..BeforeRestart::default() };
        let none = r#"{"count":0,"partitions":[]}"#;
        let body = format!(
            "{{\"broker\":2,\"ok\":true,\"reasons\":[],\"leaders\":7,\"unavailable\":{none},\"under_min_isr\":{none},\
             \"single_replica\":{none}}}\n"
        );
        assert_eq!(pre_restart(&found), ("200 OK", "application/json", body));
    }

    #[test]
    fn a_broker_that_has_to_catch_up() {
        let out_of_sync = PartitionSample { count: 1, names: vec!["t-0".into()] };
        let found = AfterRestart { broker: 1, replicas: 3, out_of_sync, reasons: vec!["a \"b\"\n".into()] };
        let body = r#"{"broker":1,"ok":false,"reasons":["a \"b\"\n"],"replicas":3,"in_sync":2,"out_of_sync":{"count":1,"partitions":["t-0"]}}"#;
        assert_eq!(post_restart(&found), ("503 Service Unavailable", "application/json", format!("{body}\n")));
    }
}
