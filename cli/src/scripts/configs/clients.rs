//! `kafka-configs.sh` for users, clients and ips, whose configs are quotas and SCRAM credentials.

use super::Session;
use crate::scripts::admin::print;
use crate::scripts::java_library::{double_to_string, sort_as_hash_map, sort_by_bucket, string_hash};
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::ConfigChanges;
use kq_client::admin::quotas::{self, Entity, Matching, limit_of, list_quotas, quotas_of};
use kq_client::admin::users::{Credential, delete_credentials, list_credentials, set_credentials};
use kq_client::connection::To;
use kq_config::security::{Mechanism, Secret};
use kq_security::quota_config::{CLIENT_ID, IP, USER};
use kq_security::sasl::scram::{ITERATIONS_MAX, ITERATIONS_MIN};

/// An entity type of the quota APIs, and its name if one is given. The empty name is the default entity.
pub(crate) type Component<'a> = (&'a str, Option<&'a str>);

impl Session<'_> {
    pub(super) fn describe_clients(&mut self, filter: &[Component<'_>]) -> Result<(), Failure> {
        let mut listed = list_quotas(&mut self.kafka, To::Any, filter, Matching::Strict)?;
        let capacity = listed.len();
        sort_by_bucket(&mut listed, capacity, |(entity, _)| entity_hash(entity));
        for (entity, mut limits) in listed {
            let capacity = limits.len();
            sort_as_hash_map(&mut limits, capacity, |(name, _)| name.as_str());
            let limits: Vec<String> =
                limits.iter().map(|(name, limit)| format!("{name}={}", double_to_string(*limit))).collect();
            print(self.ui, &format!("Quota configs for {} are {}", entity_text(&entity), limits.join(", ")))?;
        }
        let user = match *filter {
            [(USER, user)] if user != Some("") => user,
            _ => return Ok(()),
        };
        let credentials = list_credentials(&mut self.kafka, To::Any, user)?;
        for own in credentials.chunk_by(|a, b| a.user == b.user) {
            let text = |one: &Credential| format!("{}=iterations={}", one.mechanism.name(), one.iterations);
            let user = &own[0].user;
            let list = own.iter().map(text).collect::<Vec<_>>().join(", ");
            print(self.ui, &format!("SCRAM credential configs for user-principal '{user}' are {list}"))?;
        }
        Ok(())
    }

    /// Every component has a name.
    pub(super) fn alter_clients(
        &mut self,
        components: &[Component<'_>],
        changes: &ConfigChanges,
    ) -> Result<(), Failure> {
        let names: Vec<&String> = changes.set.keys().chain(&changes.delete).collect();
        let mechanism = names.iter().find_map(|name| Mechanism::from_name(name).filter(|known| known.is_scram()));
        match (mechanism, components) {
            (None, _) => self.alter_quotas(components, changes)?,
            (Some(mechanism), &[(USER, Some(user))]) if !user.is_empty() && names.len() == 1 => {
                self.alter_credential(user, mechanism, changes)?;
            }
            (Some(_), _) => {
                return Err(Failure::usage("a SCRAM credential must be the only change, and belong to one named user")
                    .hint("run one command for each mechanism, and another for quotas"));
            }
        }
        let Some(&(entity_type, name)) = components.first() else { return Ok(()) };
        let noun = if entity_type == CLIENT_ID { "client" } else { entity_type };
        match name.unwrap_or_default() {
            "" => print(self.ui, &format!("Completed updating default config for {noun}s in the cluster.")),
            name => print(self.ui, &format!("Completed updating config for {noun} {name}.")),
        }
    }

    fn alter_quotas(&mut self, components: &[Component<'_>], changes: &ConfigChanges) -> Result<(), Failure> {
        let owned =
            |&(entity_type, name): &Component<'_>| (entity_type.to_owned(), name.unwrap_or_default().to_owned());
        let entity = Entity(components.iter().map(owned).collect());
        let current = quotas_of(&mut self.kafka, To::Any, &entity)?;
        let mut quotas = Vec::new();
        for (name, value) in &changes.set {
            entity.quota_kind(name)?;
            let limit = value.parse::<f64>().map_err(|_| Failure::usage(format!("{name}: expected a number")))?;
            quotas.push((name.as_str(), Some(limit)));
        }
        for name in &changes.delete {
            if limit_of(&current, name).is_none() {
                return Err(
                    Failure::usage(format!("Invalid config(s): {name}")).hint("only a set quota can be deleted")
                );
            }
            quotas.push((name.as_str(), None));
        }
        quotas::alter_quotas(&mut self.kafka, self.bootstrap, &entity, &quotas, false)
    }

    fn alter_credential(&mut self, user: &str, mechanism: Mechanism, changes: &ConfigChanges) -> Result<(), Failure> {
        let Some(value) = changes.set.get(mechanism.name()) else {
            return delete_credentials(&mut self.kafka, self.bootstrap, user, &[mechanism]);
        };
        // The message does not quote the value, which contains the password.
        let (iterations, password) = parse_credential(value).ok_or_else(|| {
            let range = format!("{ITERATIONS_MIN} to {ITERATIONS_MAX}");
            Failure::usage(format!("{}: invalid credential", mechanism.name()))
                .hint(format!("write [password=PASSWORD] or [iterations=N,password=PASSWORD], with N from {range}"))
        })?;
        let credential = Credential { user: user.to_owned(), mechanism, iterations };
        set_credentials(&mut self.kafka, self.bootstrap, &[credential], &password)
    }
}

/// Parses `iterations=N,password=P`. The count is optional, and -1 is the default. The password extends to the end.
fn parse_credential(text: &str) -> Option<(i32, Secret)> {
    let (count, rest) = match text.strip_prefix("iterations=") {
        Some(rest) => rest.split_once(',')?,
        None => ("-1", text),
    };
    let iterations = if count == "-1" { ITERATIONS_MIN } else { count.parse::<i32>().ok()? };
    let password = rest.strip_prefix("password=").filter(|password| !password.is_empty())?;
    (ITERATIONS_MIN..=ITERATIONS_MAX).contains(&iterations).then(|| (iterations, Secret::new(password)))
}

fn entity_text(entity: &Entity) -> String {
    let labels = [(USER, "user-principal"), (CLIENT_ID, "client-id"), (IP, "ip")];
    let parts = labels.into_iter().filter_map(|(entity_type, label)| {
        let name = entity.name(entity_type)?;
        Some(if name.is_empty() { format!("the default {label}") } else { format!("{label} '{name}'") })
    });
    parts.collect::<Vec<_>>().join(", ")
}

/// `ClientQuotaEntity.hashCode`. The default entity's null name has the same hash code as the empty one.
fn entity_hash(entity: &Entity) -> u32 {
    let entries = entity.0.iter().map(|(entity_type, name)| string_hash(entity_type) ^ string_hash(name));
    entries.fold(31, u32::wrapping_add)
}
