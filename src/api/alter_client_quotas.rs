//! AlterClientQuotas (49), v0–v1. Sets and removes quotas (KIP-546). An entity gets all of its changes or none.

use super::security_changes::{self, error_fields, invalid};
use super::{Api, Context, ServedBy};
use crate::broker::{Broker, ReplyTo};
use kq_base::message;
use kq_base::wire::Str;
use kq_meta::{Refusal, SecurityChange};
use kq_security::quota_config::{QuotaEntity, QuotaKind};
use kq_step::Effect;
use std::collections::{BTreeMap, BTreeSet};

pub enum AlterClientQuotas {}

impl Api for AlterClientQuotas {
    const KEY: i16 = 49;
    const NAME: &'static str = "AlterClientQuotas";
    const SERVED: (i16, i16) = (0, 1);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = AlterClientQuotasRequest<'a>;
    type Response<'a> = AlterClientQuotasResponse<'a>;
}

message! {
    AlterClientQuotasRequest<'a>: key 49, versions 0..=1, flexible 1;
    struct AlterClientQuotasRequest<'a> {
        entries: Vec<EntryData<'a>> [0..],
        validate_only: bool [0..],
    }
    struct EntryData<'a> {
        entity: Vec<EntityData<'a>> [0..],
        ops: Vec<OpData<'a>> [0..],
    }
    struct EntityData<'a> {
        entity_type: Str<'a> [0..],
        entity_name: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
    }
    struct OpData<'a> {
        key: Str<'a> [0..],
        value: f64 [0..],
        remove: bool [0..],
    }
}

message! {
    AlterClientQuotasResponse<'a>: key 49, versions 0..=1, flexible 1;
    struct AlterClientQuotasResponse<'a> {
        throttle_time_ms: i32 [0..],
        entries: Vec<EntryResult<'a>> [0..],
    }
    /// Kafka's name for it is `EntryData`, as in the request.
    struct EntryResult<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        entity: Vec<EntityData<'a>> [0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: AlterClientQuotasRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let (mut changes, checked) = check(&request.entries);
    if request.validate_only {
        changes.clear();
    }
    let owned = |component: EntityData<'_>| EntityData {
        entity_type: component.entity_type.into_owned().into(),
        entity_name: component.entity_name.map(|name| name.into_owned().into()),
    };
    let entities: Vec<Vec<EntityData<'static>>> =
        request.entries.into_iter().map(|entry| entry.entity.into_iter().map(owned).collect()).collect();
    let send = move |outcome: Result<(), Refusal>, out: &mut Vec<Effect<'_>>| {
        send_response(to, entities, checked, outcome, out)
    };
    security_changes::submit(broker, changes, send, out);
}

fn send_response(
    to: ReplyTo,
    entities: Vec<Vec<EntityData<'static>>>,
    checked: Vec<Result<(), Refusal>>,
    outcome: Result<(), Refusal>,
    out: &mut Vec<Effect<'_>>,
) {
    let entries = entities.into_iter().zip(checked).map(|(entity, result)| {
        let (error_code, error_message) = error_fields(result.and_then(|()| outcome.clone()));
        EntryResult { error_code, error_message, entity }
    });
    to.reply(&AlterClientQuotasResponse { entries: entries.collect(), ..Default::default() }, out);
}

/// The changes of the valid entries, and a result for each entry.
fn check(entries: &[EntryData<'_>]) -> (Vec<SecurityChange>, Vec<Result<(), Refusal>>) {
    let entities: Vec<_> = entries.iter().map(entity_of).collect();
    let mut counts: BTreeMap<&QuotaEntity, usize> = BTreeMap::new();
    for entity in entities.iter().flatten() {
        *counts.entry(entity).or_default() += 1;
    }
    let mut changes = Vec::new();
    let mut results = Vec::new();
    for (entry, entity) in entries.iter().zip(&entities) {
        results.push(match entity {
            Ok(entity) if counts.get(entity) != Some(&1) => Err(invalid("The entity is named twice in this request.")),
            Ok(entity) => changes_of(entity, &entry.ops).map(|more| changes.extend(more)),
            Err(refusal) => Err(refusal.clone()),
        });
    }
    (changes, results)
}

fn entity_of(entry: &EntryData<'_>) -> Result<QuotaEntity, Refusal> {
    let components = entry.entity.iter().map(|component| (&*component.entity_type, component.entity_name.as_deref()));
    QuotaEntity::from_components(components).map_err(invalid)
}

fn changes_of(entity: &QuotaEntity, ops: &[OpData<'_>]) -> Result<Vec<SecurityChange>, Refusal> {
    let mut changes = Vec::new();
    let mut keys = BTreeSet::new();
    for op in ops {
        let key: &str = &op.key;
        if !keys.insert(key) {
            return Err(invalid(format!("Duplicate quota key {key}")));
        }
        let kind = match QuotaKind::from_name(key).filter(|kind| entity.supports(*kind)) {
            Some(kind) => kind,
            // As in Kafka, removing a quota that is not set succeeds, whatever its key.
            None if op.remove => continue,
            None => return Err(invalid(format!("Invalid configuration key {key}"))),
        };
        if !op.remove {
            kind.check(op.value).map_err(invalid)?;
        }
        changes.push(SecurityChange::Quota { entity: entity.clone(), kind, limit: (!op.remove).then_some(op.value) });
    }
    Ok(changes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_to_an_entity_are_atomic() {
        let entry = |user: &'static str, ops: &[(&'static str, f64)]| EntryData {
            entity: vec![EntityData { entity_type: "user".into(), entity_name: Some(user.into()) }],
            ops: ops.iter().map(|&(key, value)| OpData { key: key.into(), value, remove: false }).collect(),
        };
        let valid = ("producer_byte_rate", 1024.0);
        let (changes, results) = check(&[
            entry("a", &[valid]),
            entry("b", &[valid, ("consumer_byte_rate", 0.5)]),
            entry("c", &[valid, ("connection_creation_rate", 1.0)]),
            entry("d", &[valid, ("unknown", 1.0)]),
            entry("e", &[valid, valid]),
            entry("f", &[valid]),
            entry("f", &[valid]),
        ]);
        let codes: Vec<i16> = results.into_iter().map(|result| error_fields(result).0).collect();
        assert_eq!((changes.len(), codes), (1, vec![0, 42, 42, 42, 42, 42, 42]));
    }
}
