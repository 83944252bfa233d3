//! The bundle's `metadata.json`: the cluster's state as the Kafka protocol reports it. It contains no records.

use super::settings::shown_value;
use crate::plan::HIDDEN;
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::{Documented, Entity, Setting, Source, describe_configs};
use kq_client::admin::features::fetch_features;
use kq_client::admin::groups::list_groups;
use kq_client::admin::moves::moves_if_supported;
use kq_client::admin::quorum;
use kq_client::connection::Kafka;
use kq_client::procedures::health::fetch_health;
use serde_json::{Map, Value, json};
use std::time::Duration;

/// Time for one broker to report its settings, so that a hung broker leaves time for the others.
const BROKER_TIMEOUT: Duration = Duration::from_secs(2);

type Fetch = fn(&mut Kafka) -> Result<Value, Failure>;

/// The sections that need requests of their own.
pub(crate) const SECTIONS: [(&str, Fetch); 7] = [
    ("broker_settings", broker_settings),
    ("topic_settings", topic_settings),
    ("health", health),
    ("quorum", quorum_state),
    ("features", features),
    ("reassignments", reassignments),
    ("groups", groups),
];

/// Fetches the metadata. Each section has the client's full timeout, and one that fails holds an `error` instead.
///
/// # Errors
/// No broker responds.
pub(crate) fn fetch(kafka: &mut Kafka) -> Result<Value, Failure> {
    kafka.reset_deadline();
    kafka.refresh_all()?;
    let mut metadata = json!({ "cluster_id": kafka.cluster.id, "brokers": brokers(kafka), "topics": topics(kafka) });
    for (name, section) in SECTIONS {
        kafka.reset_deadline();
        metadata[name] = section(kafka).unwrap_or_else(|failure| error(&failure));
    }
    Ok(metadata)
}

fn error(failure: &Failure) -> Value {
    json!({ "error": failure.to_json() })
}

fn brokers(kafka: &Kafka) -> Value {
    let brokers = kafka.cluster.brokers.values();
    brokers.map(|b| json!({ "id": b.id, "host": b.host, "port": b.port, "rack": b.rack })).collect()
}

fn topics(kafka: &Kafka) -> Value {
    let topics = kafka.cluster.topics.values().map(|topic| {
        let partitions = topic.partitions.iter().map(|p| {
            json!({
                "partition": p.index, "leader": p.leader, "leader_epoch": p.leader_epoch,
                "replicas": p.replicas, "isr": p.isr, "offline": p.offline,
            })
        });
        let partitions: Value = partitions.collect();
        json!({ "name": topic.name, "id": topic.id.to_string(), "partitions": partitions })
    });
    topics.collect()
}

fn broker_settings(kafka: &mut Kafka) -> Result<Value, Failure> {
    let ids: Vec<i32> = kafka.cluster.brokers.keys().copied().collect();
    let mut brokers = Map::new();
    for id in ids {
        let entity = [Entity::Broker(id)];
        let described = kafka.with_timeout(BROKER_TIMEOUT, |kafka| describe_configs(kafka, &entity, Documented::No));
        let settings = match described.and_then(|mut results| results.pop().unwrap_or(Ok(Vec::new()))) {
            Ok(settings) => non_default(&settings, shown_value),
            Err(failure) => error(&failure),
        };
        brokers.insert(id.to_string(), settings);
    }
    Ok(Value::Object(brokers))
}

fn topic_settings(kafka: &mut Kafka) -> Result<Value, Failure> {
    let names: Vec<String> = kafka.cluster.topics.keys().cloned().collect();
    let entities: Vec<Entity> = names.iter().cloned().map(Entity::Topic).collect();
    let described = describe_configs(kafka, &entities, Documented::No)?.into_iter().map(|result| match result {
        Ok(settings) => non_default(&settings, |_, value| value),
        Err(failure) => error(&failure),
    });
    Ok(Value::Object(names.into_iter().zip(described).collect()))
}

/// The settings that do not have their built-in default. `shown` maps a name and a value to the value to write.
fn non_default(settings: &[Setting], shown: for<'a> fn(&str, &'a str) -> &'a str) -> Value {
    let entries = settings.iter().filter(|setting| setting.source != Source::DEFAULT).map(|setting| {
        let value = setting.value.as_deref().map(|value| shown(&setting.name, value));
        let value = if setting.sensitive { Some(HIDDEN) } else { value };
        (setting.name.clone(), json!({ "value": value, "source": setting.source.name() }))
    });
    Value::Object(entries.collect())
}

fn health(kafka: &mut Kafka) -> Result<Value, Failure> {
    let health = fetch_health(kafka)?;
    Ok(json!({ "reasons": health.reasons(), "summary": health }))
}

fn quorum_state(kafka: &mut Kafka) -> Result<Value, Failure> {
    let (summaries, members) = quorum::describe_with_short_timeout(kafka)?;
    let members = members.iter().map(|m| json!({ "id": m.id, "role": m.role, "end_offset": m.end, "lag": m.lag }));
    let members: Value = members.collect();
    Ok(summaries.first().map_or(Value::Null, |summary| {
        json!({
            "leader": summary.leader, "epoch": summary.epoch, "high_watermark": summary.high_watermark,
            "zookeeper": summary.zookeeper_message, "members": members,
        })
    }))
}

fn features(kafka: &mut Kafka) -> Result<Value, Failure> {
    Ok(Value::Object(fetch_features(kafka)?.into_iter().map(|row| (row.name, json!(row.level))).collect()))
}

fn reassignments(kafka: &mut Kafka) -> Result<Value, Failure> {
    let reassignments = moves_if_supported(kafka)?.into_iter().map(|((topic, partition), reassignment)| {
        json!({
            "topic": topic, "partition": partition, "replicas": reassignment.replicas,
            "adding": reassignment.adding, "removing": reassignment.removing,
        })
    });
    Ok(reassignments.collect())
}

fn groups(kafka: &mut Kafka) -> Result<Value, Failure> {
    let groups = list_groups(kafka, &[], &[])?.into_iter().map(|listing| {
        json!({
            "group": listing.group, "type": listing.kind, "protocol": listing.protocol,
            "state": listing.state, "coordinator": listing.coordinator,
        })
    });
    Ok(groups.collect())
}
