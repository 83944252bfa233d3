//! Lists and changes client quotas (KIP-546).

use super::configs::Bootstrap;
use super::security_changes::{await_all_nodes, batch_with_controller, missing_result};
use crate::connection::{Kafka, Outcomes, To, check};
use kq::api::alter_client_quotas::{AlterClientQuotas, AlterClientQuotasRequest, EntityData, EntryData, OpData};
use kq::api::describe_client_quotas::{
    ComponentData, DescribeClientQuotas, DescribeClientQuotasRequest, MATCH_ANY, MATCH_DEFAULT, MATCH_EXACT,
};
use kq_cli_base::failure::Failure;
use kq_security::quota_config::{IP, QuotaKind};
use std::fmt;

/// The clients that a quota applies to: entity types and names. The empty name is the default entity of its type.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entity(pub Vec<(String, String)>);

impl Entity {
    /// The name for one entity type.
    pub fn name(&self, entity_type: &str) -> Option<&str> {
        self.0.iter().find(|(own, _)| own == entity_type).map(|(_, name)| name.as_str())
    }

    /// The filter that selects these names.
    pub fn filter(&self) -> Vec<(&str, Option<&str>)> {
        self.0.iter().map(|(entity_type, name)| (entity_type.as_str(), Some(name.as_str()))).collect()
    }

    /// Parses the name of a quota that this entity can have.
    ///
    /// # Errors
    /// A usage failure that lists the valid names.
    pub fn quota_kind(&self, name: &str) -> Result<QuotaKind, Failure> {
        let is_ip = self.name(IP).is_some();
        let applies = |kind: &QuotaKind| (*kind == QuotaKind::ConnectionCreationRate) == is_ip;
        QuotaKind::from_name(name).filter(applies).ok_or_else(|| {
            let names: Vec<&str> = QuotaKind::VALUES.iter().copied().filter(applies).map(QuotaKind::name).collect();
            Failure::usage(format!("{self} cannot have the quota {name}")).hint(format!("use {}", names.join(", ")))
        })
    }
}

impl fmt::Display for Entity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (entity_type, name)) in self.0.iter().enumerate() {
            let separator = if index == 0 { "" } else { " with " };
            match name.as_str() {
                "" => write!(f, "{separator}the default {entity_type}")?,
                name => write!(f, "{separator}{entity_type} {name}")?,
            }
        }
        Ok(())
    }
}

/// The name and limit of each quota of one entity.
pub type Limits = Vec<(String, f64)>;

/// Quotas to set, or to delete if the limit is `None`.
pub(crate) type LimitChanges<'a> = Vec<(&'a str, Option<f64>)>;

/// Whether a filter also selects entities that have further entity types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Matching {
    Contains,
    Strict,
}

/// Returns the quotas of the entities that match, in the broker's order. In the filter, `None` is any name.
///
/// # Errors
/// Those of [`Kafka::call`], or the broker's error.
pub fn list_quotas(
    kafka: &mut Kafka,
    to: To,
    filter: &[(&str, Option<&str>)],
    matching: Matching,
) -> Result<Vec<(Entity, Limits)>, Failure> {
    let components = filter.iter().map(|&(entity_type, name)| {
        let (match_type, name) = match name {
            None => (MATCH_ANY, None),
            Some("") => (MATCH_DEFAULT, None),
            Some(name) => (MATCH_EXACT, Some(name.into())),
        };
        ComponentData { entity_type: entity_type.into(), match_type, r#match: name }
    });
    let request =
        DescribeClientQuotasRequest { components: components.collect(), strict: matching == Matching::Strict };
    let answer = kafka.call::<DescribeClientQuotas>(to, &request)?;
    let response = answer.read()?;
    check(response.error_code, "cannot list quotas", response.error_message.as_deref())?;
    let mut listed: Vec<(Entity, Limits)> = Vec::new();
    for entry in response.entries.iter().flatten() {
        let names = entry
            .entity
            .iter()
            .map(|part| (part.entity_type.to_string(), part.entity_name.as_deref().unwrap_or_default().to_owned()));
        let limits = entry.values.iter().map(|quota| (quota.key.to_string(), quota.value));
        listed.push((Entity(names.collect()), limits.collect()));
    }
    Ok(listed)
}

/// Returns the quotas that are set on exactly this entity.
///
/// # Errors
/// See [`list_quotas`].
pub fn quotas_of(kafka: &mut Kafka, to: To, entity: &Entity) -> Result<Limits, Failure> {
    let listed = list_quotas(kafka, to, &entity.filter(), Matching::Strict)?;
    Ok(listed.into_iter().flat_map(|(_, limits)| limits).collect())
}

/// Sets quotas, or deletes those whose limit is `None`, and waits briefly until the nodes show the change.
///
/// # Errors
/// Those of [`Kafka::call`], or the change is rejected.
pub fn alter_quotas(
    kafka: &mut Kafka,
    bootstrap: Bootstrap,
    entity: &Entity,
    changes: &[(&str, Option<f64>)],
    validate_only: bool,
) -> Result<(), Failure> {
    alter_many_quotas(kafka, bootstrap, &[(entity, changes.to_vec())], validate_only)?.remove(0)
}

/// Like [`alter_quotas`], for several entities with one request.
///
/// # Errors
/// Those of [`Kafka::call`].
pub(crate) fn alter_many_quotas(
    kafka: &mut Kafka,
    bootstrap: Bootstrap,
    batch: &[(&Entity, LimitChanges<'_>)],
    validate_only: bool,
) -> Result<Outcomes, Failure> {
    let entries = batch.iter().map(|(entity, changes)| {
        let names = entity.0.iter().map(|(entity_type, name)| EntityData {
            entity_type: entity_type.as_str().into(),
            entity_name: (!name.is_empty()).then_some(name.as_str().into()),
        });
        let ops = changes.iter().map(|&(key, limit)| OpData {
            key: key.into(),
            value: limit.unwrap_or_default(),
            remove: limit.is_none(),
        });
        EntryData { entity: names.collect(), ops: ops.collect() }
    });
    let request = AlterClientQuotasRequest { entries: entries.collect(), validate_only };
    let outcomes = batch_with_controller(kafka, bootstrap, |kafka| {
        let answer = kafka.call::<AlterClientQuotas>(To::Controller, &request)?;
        let results = answer.read()?.entries;
        let outcomes = batch.iter().map(|(entity, _)| {
            let result = results.iter().find(|result| {
                let mut names = result.entity.iter().map(|part| (&part.entity_type, part.entity_name.as_deref()));
                names.len() == entity.0.len()
                    && names.all(|(entity_type, name)| entity.name(entity_type) == Some(name.unwrap_or_default()))
            });
            let result = result.ok_or_else(|| missing_result(&entity.to_string()))?;
            check(result.error_code, entity, result.error_message.as_deref())
        });
        Ok(outcomes.collect())
    })?;
    if let Some(last) = outcomes.iter().rposition(Result::is_ok).filter(|_| !validate_only) {
        let (entity, changes) = &batch[last];
        await_all_nodes(kafka, |kafka, node| {
            let limits = quotas_of(kafka, node, entity)?;
            Ok(changes.iter().all(|&(key, limit)| limit_of(&limits, key) == limit))
        });
    }
    Ok(outcomes)
}

/// The limit of one quota.
pub fn limit_of(limits: &[(String, f64)], key: &str) -> Option<f64> {
    limits.iter().find(|(name, _)| name == key).map(|(_, limit)| *limit)
}
