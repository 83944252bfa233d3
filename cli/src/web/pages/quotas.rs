//! Lists, sets and removes client quotas.

use super::matches_search;
use crate::web::format::readable_setting;
use crate::web::paging::table;
use crate::web::request::{Request, encode};
use crate::web::route::Reply;
use kq_cli_base::failure::Failure;
use kq_cli_base::units::setting_value;
use kq_client::admin::configs::Bootstrap;
use kq_client::admin::quotas::{Entity, Matching, alter_quotas, list_quotas};
use kq_client::connection::{Kafka, To};
use kq_config::excerpt;
use kq_security::quota_config::{CLIENT_ID, IP, QuotaKind, USER};
use minijinja::{Value, context};
use std::collections::BTreeMap;

const ENTITY_TYPES: [&str; 3] = [USER, CLIENT_ID, IP];
/// What the user types for the default entity of a type.
const DEFAULT_NAME: &str = "<default>";

fn row((entity, quota, limit): &(Entity, String, f64)) -> Value {
    let mut query: Vec<(&str, &str)> = entity.0.iter().map(|(kind, name)| (kind.as_str(), name.as_str())).collect();
    query.push(("quota", quota.as_str()));
    let value = limit.to_string();
    context! {
        quota,
        limit,
        value,
        readable => readable_setting(quota, &value),
        user => entity.name(USER),
        client_id => entity.name(CLIENT_ID),
        ip => entity.name(IP),
        query => encode(&query),
    }
}

pub(crate) fn list(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let mut quotas = Vec::new();
    for (entity, limits) in list_quotas(kafka, To::Any, &[], Matching::Contains)? {
        quotas.extend(limits.into_iter().map(|(quota, limit)| (entity.clone(), quota, limit)));
    }
    quotas.retain(|(entity, ..)| entity.0.iter().any(|(_, name)| matches_search(request, name)));
    quotas.sort_by_cached_key(|(entity, quota, _)| {
        ([IP, USER, CLIENT_ID].map(|kind| entity.name(kind).map(str::to_owned)), quota.clone())
    });
    let (rows, pager) = table(request, quotas, row)?;
    let kinds: Vec<&str> = QuotaKind::VALUES.iter().map(|kind| kind.name()).collect();
    Ok(Reply::page("quotas.html", context! { rows, pager, kinds }))
}

/// The entity with the name that `name_of` returns for each type.
fn entity<'a>(name_of: impl Fn(&str) -> Option<&'a str>) -> Result<Entity, Failure> {
    let names = ENTITY_TYPES.into_iter().filter_map(|kind| Some((kind.to_owned(), name_of(kind)?.to_owned())));
    let entity = Entity(names.collect());
    if entity.0.is_empty() { Err(Failure::usage("enter a user, a client ID or an IP address")) } else { Ok(entity) }
}

/// The entity in the form, where an empty field leaves its type out. `exists` looks up a type and a name.
fn entered_entity(
    request: &Request,
    mut exists: impl FnMut(&str, &str) -> Result<bool, Failure>,
) -> Result<Entity, Failure> {
    let mut names = BTreeMap::new();
    for kind in ENTITY_TYPES.into_iter().filter(|kind| request.get(kind).is_some()) {
        names.insert(kind, request.new_name(kind, |typed| exists(kind, typed))?);
    }
    if let Some(user) = names.get(USER).copied().filter(|user| *user == "*" || user.starts_with("User:")) {
        return Err(Failure::usage(format!("user: {} is not a user's name", excerpt(user)))
            .hint(format!("leave out the principal type, and enter {DEFAULT_NAME} for every user")));
    }
    entity(|kind| names.get(kind).copied().map(|name| if name == DEFAULT_NAME { "" } else { name }))
}

/// The entity in the query of a [`row`], where an empty name is the default entity.
fn listed_entity(request: &Request) -> Result<Entity, Failure> {
    entity(|kind| request.params.iter().find(|(key, _)| key == kind).map(|(_, name)| name.as_str()))
}

pub(crate) fn set(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let entity = entered_entity(request, |kind, name| {
        let quotas = list_quotas(kafka, To::Any, &[], Matching::Contains)?;
        Ok(quotas.into_iter().any(|(entity, _)| entity.name(kind) == Some(name)))
    })?;
    let kind = entity.quota_kind(request.require("quota")?)?;
    let text = setting_value(kind.name(), request.require("limit")?.trim())?;
    let limit: f64 = text.parse().map_err(|_| Failure::usage(format!("limit: {} is not a number", excerpt(&text))))?;
    kind.check(limit).map_err(Failure::usage)?;
    alter_quotas(kafka, Bootstrap::Brokers, &entity, &[(kind.name(), Some(limit))], false)?;
    Ok(Reply::redirect("quotas", &[], &format!("Set {} of {entity}.", kind.name())))
}

pub(crate) fn remove(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let entity = listed_entity(request)?;
    let quota = request.require("quota")?;
    alter_quotas(kafka, Bootstrap::Brokers, &entity, &[(quota, None)], false)?;
    Ok(Reply::redirect("quotas", &[], &format!("Removed {quota} of {entity}.")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_default_entity_differs_from_a_missing_one() {
        let request = Request::with_params(&[(USER, DEFAULT_NAME), (CLIENT_ID, "")]);
        assert_eq!(entered_entity(&request, |_, _| Ok(false)).unwrap().to_string(), "the default user");
        assert_eq!(listed_entity(&request).unwrap().to_string(), "user <default> with the default client-id");
        for user in ["", " ", "*", " User:alice"] {
            assert!(entered_entity(&Request::with_params(&[(USER, user)]), |_, _| Ok(false)).is_err(), "{user}");
        }
    }
}
