//! DescribeClientQuotas (48), v0–v1. Lists the quotas of the entities that match a filter (KIP-546).

use super::security_changes::invalid;
use super::{Api, Context};
use crate::broker::Broker;
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_meta::Refusal;
use kq_security::quota_config::{CLIENT_ID, IP, QuotaConfigs, USER, canonical_ip};
use kq_step::Effect;
use std::collections::BTreeMap;

pub enum DescribeClientQuotas {}

impl Api for DescribeClientQuotas {
    const KEY: i16 = 48;
    const NAME: &'static str = "DescribeClientQuotas";
    const SERVED: (i16, i16) = (0, 1);
    type Request<'a> = DescribeClientQuotasRequest<'a>;
    type Response<'a> = DescribeClientQuotasResponse<'a>;
}

message! {
    DescribeClientQuotasRequest<'a>: key 48, versions 0..=1, flexible 1;
    struct DescribeClientQuotasRequest<'a> {
        components: Vec<ComponentData<'a>> [0..],
        strict: bool [0..],
    }
    struct ComponentData<'a> {
        entity_type: Str<'a> [0..],
        match_type: i8 [0..],
        r#match: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
    }
}

message! {
    DescribeClientQuotasResponse<'a>: key 48, versions 0..=1, flexible 1;
    struct DescribeClientQuotasResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        entries: Option<Vec<EntryData<'a>>> [0.., null 0.., default Some(Vec::new())],
    }
    struct EntryData<'a> {
        entity: Vec<EntityData<'a>> [0..],
        values: Vec<ValueData<'a>> [0..],
    }
    struct EntityData<'a> {
        entity_type: Str<'a> [0..],
        entity_name: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
    }
    struct ValueData<'a> {
        key: Str<'a> [0..],
        value: f64 [0..],
    }
}

/// The `match_type` that selects the entity named in `match`.
pub const MATCH_EXACT: i8 = 0;
/// The `match_type` that selects the default entity.
pub const MATCH_DEFAULT: i8 = 1;
/// The `match_type` that selects every entity of the type, including the default.
pub const MATCH_ANY: i8 = 2;

/// The names that one component of a filter accepts.
enum NameFilter {
    Any,
    /// `None` is the default entity.
    Exact(Option<String>),
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: DescribeClientQuotasRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let response = match describe(broker.state.image.quotas(), &request) {
        Ok(entries) => DescribeClientQuotasResponse { entries: Some(entries), ..Default::default() },
        Err(refusal) => DescribeClientQuotasResponse {
            throttle_time_ms: 0,
            error_code: refusal.code.code(),
            error_message: Some(refusal.message.into()),
            entries: None,
        },
    };
    cx.to.reply(&response, out);
}

fn describe(
    quotas: &QuotaConfigs,
    request: &DescribeClientQuotasRequest<'_>,
) -> Result<Vec<EntryData<'static>>, Refusal> {
    let filters = parse(&request.components)?;
    let mut entries = Vec::new();
    for (entity, limits) in quotas.entries() {
        let components = entity.components();
        let matched = components.iter().filter(|(kind, name)| match filters.get(*kind) {
            Some(NameFilter::Any) => true,
            Some(NameFilter::Exact(wanted)) => wanted.as_deref() == *name,
            None => false,
        });
        if matched.count() < filters.len() || (request.strict && components.len() > filters.len()) {
            continue;
        }
        let entity = components.into_iter().map(|(kind, name)| EntityData {
            entity_type: kind.into(),
            entity_name: name.map(|name| name.to_owned().into()),
        });
        let values = limits.into_iter().map(|(kind, value)| ValueData { key: kind.name().into(), value });
        entries.push(EntryData { entity: entity.collect(), values: values.collect() });
    }
    Ok(entries)
}

/// The filter of each entity type.
fn parse<'r>(components: &'r [ComponentData<'_>]) -> Result<BTreeMap<&'r str, NameFilter>, Refusal> {
    let mut filters = BTreeMap::new();
    for component in components {
        let kind: &str = &component.entity_type;
        if kind.is_empty() {
            return Err(invalid("Invalid empty entity type."));
        }
        if ![USER, CLIENT_ID, IP].contains(&kind) {
            return Err(Refusal::new(ErrorCode::UnsupportedVersion, format!("Unsupported entity type {kind}")));
        }
        let filter = match (component.match_type, component.r#match.as_deref()) {
            (MATCH_EXACT, Some(name)) => {
                let address = canonical_ip(name).filter(|_| kind == IP);
                NameFilter::Exact(Some(address.unwrap_or_else(|| name.to_owned())))
            }
            (MATCH_DEFAULT, None) => NameFilter::Exact(None),
            (MATCH_ANY, None) => NameFilter::Any,
            (MATCH_EXACT | MATCH_DEFAULT | MATCH_ANY, _) => {
                return Err(invalid("An exact match needs a name, and the other match types take none."));
            }
            (other, _) => return Err(invalid(format!("Unknown match type {other}"))),
        };
        if filters.insert(kind, filter).is_some() {
            return Err(invalid(format!("Entity type {kind} cannot appear more than once in the filter.")));
        }
    }
    if filters.contains_key(IP) && filters.len() > 1 {
        return Err(invalid("Invalid entity filter component combination: ip cannot be combined with other types."));
    }
    Ok(filters)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_security::quota_config::{QuotaEntity, QuotaKind};

    #[test]
    fn a_strict_filter_excludes_entities_with_other_types() {
        let mut quotas = QuotaConfigs::default();
        for entity in [
            QuotaEntity::User("u".to_owned()),
            QuotaEntity::User(String::new()),
            QuotaEntity::UserClient("u".to_owned(), "c".to_owned()),
            QuotaEntity::Client("c".to_owned()),
        ] {
            quotas.set(&entity, QuotaKind::ProducerByteRate, Some(1.0));
        }
        let component = |kind: &'static str, match_type: i8, name: Option<&'static str>| ComponentData {
            entity_type: kind.into(),
            match_type,
            r#match: name.map(Into::into),
        };
        for (components, expected) in [
            (vec![], Ok((4, 0))),
            (vec![component(USER, MATCH_ANY, None)], Ok((3, 2))),
            (vec![component(USER, MATCH_DEFAULT, None)], Ok((1, 1))),
            (vec![component(USER, MATCH_EXACT, Some("u"))], Ok((2, 1))),
            (vec![component(USER, MATCH_ANY, None), component(CLIENT_ID, MATCH_EXACT, Some("c"))], Ok((1, 1))),
            (vec![component(USER, MATCH_EXACT, None)], Err(ErrorCode::InvalidRequest)),
            (vec![component(USER, MATCH_ANY, None), component(IP, MATCH_ANY, None)], Err(ErrorCode::InvalidRequest)),
            (vec![component("group", MATCH_ANY, None)], Err(ErrorCode::UnsupportedVersion)),
        ] {
            let count = |strict: bool| {
                let request = DescribeClientQuotasRequest { components: components.clone(), strict };
                describe(&quotas, &request).map(|entries| entries.len()).map_err(|refusal| refusal.code)
            };
            assert_eq!(count(false).and_then(|all| Ok((all, count(true)?))), expected, "{components:?}");
        }
    }
}
