//! Plans the changes to users, ACLs and quotas.

use super::lockout::{self, Caller};
use super::{Options, Plan};
use crate::client::Kafka;
use crate::client::acls::explain::Policy;
use crate::client::users::Credential;
use crate::failure::Failure;
use crate::resources::Kind;
use crate::resources::change::{Action, Change, Field, Phase, Step};
use crate::resources::declared::{Declared, Limits, Location, User};
use crate::resources::snapshot::{self, Credentials, client_entity};
use kq::config::security::{self, Mechanism};
use kq::meta::SCRAM_MECHANISMS;
use kq::security::acl::{Acl, Operation, Permission, ResourceKind};
use kq::security::sasl::scram::ITERATIONS_MIN;
use std::collections::{BTreeMap, BTreeSet};

pub fn plan(kafka: &mut Kafka, declared: &Declared, options: &Options, plan: &mut Plan) -> Result<(), Failure> {
    kafka.reset_deadline();
    let policy = Policy::read(kafka)?;
    let caller = Caller::find(kafka, &policy, options.principal.as_deref())?;
    let replicators = lockout::holders(&policy, Operation::ClusterAction);
    let why_kept = |principal: &str| match principal {
        _ if caller.principal.as_deref() == Some(principal) => Some("it is the caller's"),
        _ if policy.is_super_user(principal) == Some(true) => Some("it is a super user's"),
        _ if replicators.contains(principal) => Some("the principal has ClusterAction, as brokers do"),
        _ => None,
    };
    if options.kinds.contains(&Kind::Acl) {
        plan_acls(kafka, &policy, declared, options, &why_kept, plan)?;
        lockout::check(&policy, &caller, declared, plan);
    }
    let has_credentials = declared.users.values().any(|(user, _)| user.mechanisms.is_some() || user.password.is_some());
    if !options.kinds.contains(&Kind::User)
        || !(has_credentials || options.prunes_kind(Kind::User) || !options.reset_passwords.is_empty())
    {
        return Ok(());
    }
    let existing = snapshot::users(kafka)?;
    let login = kafka.settings().security.config().sasl.clone();
    for (name, (user, at)) in &declared.users {
        let is_caller = matches!(&login, Some(security::Credentials::Password { username, .. }) if username == name);
        let phase = if is_caller { Phase::OwnPassword } else { Phase::Users };
        let actual = existing.get(name).cloned().unwrap_or_default();
        let extra = actual.keys().find(|it| user.mechanisms.as_ref().is_some_and(|own| !own.contains(it)));
        if let Some(extra) = extra.filter(|_| !options.prunes(Kind::User, name)) {
            plan.warnings.push(format!("{at}: the user also has {}, which only --prune users removes", extra.name()));
        }
        plan.changes.extend(set_credentials(phase, name, user, at, &actual, options.reset_passwords.contains(name)));
    }
    if options.prunes_kind(Kind::User) {
        let mechanism = snapshot::broker_setting(kafka, "sasl.mechanism.inter.broker.protocol")?;
        let brokers_use_scram = mechanism.is_some_and(|name| name.starts_with("SCRAM"));
        let with_acls: BTreeSet<&str> = policy.acls().map(|acl| acl.principal.as_str()).collect();
        let needs_no_acls = !policy.has_authorizer() || policy.is_open() != Some(false);
        let why_kept = |principal: &str| {
            why_kept(principal).or(match with_acls.contains(principal) {
                false if policy.is_super_user(principal).is_none() => {
                    Some("it may be a super user's, which the broker hides")
                }
                false if brokers_use_scram && needs_no_acls => Some("the brokers may log in with it"),
                _ => None,
            })
        };
        prune_users(declared, options, &existing, &why_kept, plan);
    }
    Ok(())
}

/// Returns the reason why a principal's credentials and ACLs are never pruned.
type Guard<'a> = dyn Fn(&str) -> Option<&'static str> + 'a;

/// A password cannot be compared, so it is set only for a credential that is missing or differs, or on request.
fn set_credentials(
    phase: Phase,
    name: &str,
    user: &User,
    at: &Location,
    actual: &Credentials,
    is_reset: bool,
) -> Option<Change> {
    let mut wanted = user.mechanisms.clone().unwrap_or_default();
    if user.mechanisms.is_none() && user.password.is_some() {
        // Both, so that the next run finishes an interrupted creation.
        wanted.extend(SCRAM_MECHANISMS.map(|(_, mechanism)| mechanism));
    }
    if is_reset {
        // Otherwise the old password would still work with another mechanism.
        wanted.extend(actual.keys());
    }
    let (mut credentials, mut fields) = (Vec::new(), Vec::new());
    for mechanism in wanted {
        let before = actual.get(&mechanism).copied();
        let iterations = user.iterations.or(before).unwrap_or(ITERATIONS_MIN);
        if before != Some(iterations) {
            fields.push(credential_field(mechanism, before, Some(iterations)));
        } else if !is_reset {
            continue;
        }
        credentials.push(Credential { user: name.to_owned(), mechanism, iterations });
    }
    let names: Vec<&str> = credentials.iter().map(|credential| credential.mechanism.name()).collect();
    let action = if actual.is_empty() { Action::Create } else { Action::Update };
    let mut change = Change::new(phase, Step::SetCredentials(credentials), action, Kind::User, name, Some(at));
    change.notes.extend((action == Action::Update).then(|| format!("the password is set for {}", names.join(" and "))));
    (!names.is_empty()).then(|| change.with(fields))
}

fn credential_field(mechanism: Mechanism, before: Option<i32>, after: Option<i32>) -> Field {
    let [before, after] = [before, after].map(|count| count.map(|count| format!("{count} iterations")));
    Field::new(mechanism.name(), before, after)
}

fn prune_users(
    declared: &Declared,
    options: &Options,
    existing: &BTreeMap<String, Credentials>,
    why_kept: &Guard<'_>,
    plan: &mut Plan,
) {
    for (name, actual) in existing.iter().filter(|(name, _)| options.prunes(Kind::User, name)) {
        let user = declared.users.get(name);
        let is_extra =
            |it: &Mechanism| user.is_none_or(|(user, _)| user.mechanisms.as_ref().is_some_and(|own| !own.contains(it)));
        let extra: Vec<Mechanism> = actual.keys().copied().filter(is_extra).collect();
        if extra.is_empty() {
            continue;
        }
        if let Some(why) = why_kept(&format!("User:{name}")) {
            plan.keep(&format!("the credential of {name}"), why);
            continue;
        }
        let fields: Vec<Field> = extra.iter().map(|it| credential_field(*it, Some(actual[it]), None)).collect();
        let action = if extra.len() == actual.len() { Action::Delete } else { Action::Update };
        let change = Change::new(Phase::UserRemovals, Step::DeleteCredentials(extra), action, Kind::User, name, None);
        plan.changes.push(change.with(fields));
    }
}

fn plan_acls(
    kafka: &mut Kafka,
    policy: &Policy,
    declared: &Declared,
    options: &Options,
    why_kept: &Guard<'_>,
    plan: &mut Plan,
) -> Result<(), Failure> {
    let existing: BTreeSet<&Acl> = policy.acls().collect();
    for (principal, (acls, list_at)) in &declared.acls {
        let mut missing = acls.iter().filter(|(acl, _)| !existing.contains(acl)).peekable();
        if missing.peek().is_some() {
            plan.warnings.extend(kafka.check_principal(principal).map_err(|failure| list_at.locate(failure))?);
        }
        for (acl, at) in missing {
            let phase = match acl.permission {
                _ if acl.kind == ResourceKind::Cluster => Phase::ClusterAcls,
                Permission::Deny => Phase::Denials,
                Permission::Allow => Phase::Grants,
            };
            plan.changes.push(Change::new(phase, Step::AddAcl(acl.clone()), Action::Create, Kind::Acl, acl, Some(at)));
        }
    }
    if !policy.has_authorizer() && plan.changes.iter().any(|change| change.kind == Kind::Acl) {
        let failure = Failure::refusal("SECURITY_DISABLED", "the files have ACLs, but the cluster has no authorizer");
        plan.refusals.push(failure.hint("set authorizer.class.name on all nodes, or name the other kinds with --only"));
    }
    let mut kept = BTreeMap::new();
    for acl in existing {
        let list = declared.acls.get(&acl.principal);
        let name = acl.principal.strip_prefix("User:").unwrap_or(&acl.principal);
        match (list, why_kept(&acl.principal)) {
            (Some((acls, _)), _) if acls.contains_key(acl) => {}
            (None, _) if !options.prunes(Kind::Acl, name) || declared.paused_users.contains(name) => {}
            (None, Some(why)) => drop(kept.insert(&acl.principal, why)),
            _ => {
                let phase =
                    if acl.permission == Permission::Deny { Phase::DenialRemovals } else { Phase::GrantRemovals };
                let at = list.map(|(_, at)| at);
                plan.changes.push(Change::new(phase, Step::RemoveAcl(acl.clone()), Action::Delete, Kind::Acl, acl, at));
            }
        }
    }
    kept.into_iter().for_each(|(principal, why)| plan.keep(&format!("the ACL list of {principal}"), why));
    Ok(())
}

pub fn plan_quotas(kafka: &mut Kafka, declared: &Declared, options: &Options, plan: &mut Plan) -> Result<(), Failure> {
    let (existing, none) = (snapshot::quotas(kafka)?, Limits::new());
    for key in existing.keys().chain(declared.quotas.keys()).collect::<BTreeSet<_>>() {
        let (shown, wanted) = (client_entity(key), declared.quotas.get(key));
        // The scope applies to the user, or else to the client id or the address.
        let owner = &shown.0[0].1;
        if wanted.is_none() && (!options.prunes(Kind::Quota, owner) || declared.paused_users.contains(owner)) {
            continue;
        }
        let (entity, before) = existing.get(key).map_or((&shown, &none), |(entity, limits)| (entity, limits));
        let after = wanted.map_or(&none, |(limits, _)| limits);
        let names: BTreeSet<&String> =
            before.keys().chain(after.keys()).filter(|it| before.get(*it) != after.get(*it)).collect();
        let (phase, action) = match (before.is_empty(), after.is_empty()) {
            _ if names.is_empty() => continue,
            (true, _) => (Phase::Quotas, Action::Create),
            (_, true) => (Phase::QuotaRemovals, Action::Delete),
            _ => (Phase::Quotas, Action::Update),
        };
        let step = Step::AlterQuotas(
            entity.clone(),
            names.iter().map(|&name| (name.clone(), after.get(name).copied())).collect(),
        );
        let change = Change::new(phase, step, action, Kind::Quota, &shown, wanted.map(|(_, at)| at));
        plan.changes
            .push(change.with(names.into_iter().map(|name| Field::new(name, before.get(name), after.get(name)))));
    }
    Ok(())
}
