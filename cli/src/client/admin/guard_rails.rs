//! Reads the guard rails, so that a command can name one before or after a broker refuses.

use super::configs::{Documented, Entity, Setting, describe_configs};
use crate::connection::Kafka;
use kq_base::collections::CollectMap;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_config::guard_rails::{Configs, PROTECTION, is_protected, protection_message};
use std::collections::BTreeMap;

/// The settings that have a value, by name.
pub fn values(settings: &[Setting]) -> Configs {
    settings.iter().filter_map(|setting| Some((setting.name.clone(), setting.value.clone()?))).collect_map()
}

/// The failure for an action that a topic's protection forbids.
pub fn protection_failure(topic: &str, action: &str) -> Failure {
    let message = protection_message(topic, action);
    Failure::from_error_code(ErrorCode::PolicyViolation, format!("topic {topic}"), Some(&message))
        .hint(format!("kq topic alter {topic} --set {PROTECTION}=false"))
}

/// Whether each of the topics is protected, or why its configs cannot be read.
pub fn protections(kafka: &mut Kafka, names: &[String]) -> BTreeMap<String, Result<bool, Failure>> {
    let entities: Vec<Entity> = names.iter().cloned().map(Entity::Topic).collect();
    let protections: Vec<Result<bool, Failure>> = match describe_configs(kafka, &entities, Documented::No) {
        Ok(described) => described.into_iter().map(|settings| Ok(is_protected(&values(&settings?)))).collect(),
        Err(failure) => vec![Err(failure); names.len()],
    };
    names.iter().cloned().zip(protections).collect_map()
}

/// The settings of one broker. There are none if the caller may not read them.
pub fn broker_values(kafka: &mut Kafka) -> Configs {
    let first: Vec<Entity> = kafka.cluster.brokers.keys().take(1).map(|id| Entity::Broker(*id)).collect();
    let described = describe_configs(kafka, &first, Documented::No).unwrap_or_default();
    described.into_iter().flatten().next().map(|settings| values(&settings)).unwrap_or_default()
}
