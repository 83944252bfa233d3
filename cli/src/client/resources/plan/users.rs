//! Plans the changes to users' SCRAM credentials.

use super::access::Guard;
use super::{Options, Plan};
use crate::admin::acls::explain::Policy;
use crate::admin::users::Credential;
use crate::connection::Kafka;
use crate::resources::change::{Action, Change, Field, Phase, Step};
use crate::resources::declared::{Declared, Location, User};
use crate::resources::snapshot::{self, Credentials};
use crate::resources::{Kind, passwords};
use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_config::excerpt;
use kq_config::security::{self, Mechanism};
use kq_meta::SCRAM_MECHANISMS;
use kq_security::sasl::scram::ITERATIONS_MIN;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) fn plan(
    kafka: &mut Kafka,
    policy: &Policy,
    declared: &Declared,
    options: &Options,
    why_kept: &Guard<'_>,
    plan: &mut Plan,
) -> Result<(), Failure> {
    let has_credentials = declared.users.iter().any(|(name, (user, _))| {
        user.mechanisms.is_some() || user.password.is_some() || plan.owners.has_own(Kind::User, name)
    });
    if !has_credentials
        && declared.tls_users.is_empty()
        && !options.prunes_kind(Kind::User)
        && options.reset_passwords.is_empty()
    {
        return Ok(());
    }
    let existing = snapshot::users(kafka)?;
    let changed =
        passwords::find_changed(kafka, declared, &existing, options.password_dir.as_deref(), &mut plan.warnings);
    let login = kafka.settings().security.config().sasl.clone();
    for (name, (user, at)) in &declared.users {
        let is_caller = matches!(&login, Some(security::Credentials::Password { username, .. }) if username == name);
        let phase = if is_caller { Phase::OwnPassword } else { Phase::Users };
        let actual = existing.get(name).cloned().unwrap_or_default();
        let is_reset = options.reset_passwords.contains(name) || changed.contains(name);
        let Some(mut change) = set_credentials(phase, name, user, at, &actual, is_reset) else { continue };
        change
            .fields
            .extend(changed.contains(name).then(|| Field::new("password", Some("another"), Some("that of the files"))));
        match plan.owners.other_owner(Kind::User, name).filter(|_| !actual.is_empty()) {
            Some(owner) => plan.owner_conflict(
                Kind::User,
                name,
                at,
                Field::new("login", Some("as it is"), Some("that of the files")),
                &owner,
            ),
            None => plan.changes.push(change),
        }
    }
    let brokers_use_scram = options.prunes_kind(Kind::User)
        && snapshot::broker_setting(kafka, kq_config::declared!(Broker, "sasl.mechanism.inter.broker.protocol"))?
            .is_some_and(|name| name.starts_with("SCRAM"));
    let with_acls: BTreeSet<&str> = policy.acls().map(|acl| acl.principal.as_str()).collect_set();
    let needs_no_acls = !policy.has_authorizer() || policy.is_open() != Some(false);

    let why_unpruned = |principal: &str| match with_acls.contains(principal) {
        false if policy.is_super_user(principal).is_none() => Some("it may be a super user's, which the broker hides"),
        false if brokers_use_scram && needs_no_acls => Some("the brokers may log in with it"),
        _ => None,
    };
    remove_credentials(declared, options, &existing, (why_kept, &why_unpruned), plan);
    Ok(())
}

/// Sets the credentials that are missing or differ, or all of them for a reset.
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
    let mut credentials = Vec::new();
    let mut fields = Vec::new();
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

/// Removes the credentials that are pruned, that these files have dropped, or whose user has moved to TLS.
fn remove_credentials(
    declared: &Declared,
    options: &Options,
    existing: &BTreeMap<String, Credentials>,
    (why_kept, why_unpruned): (&Guard<'_>, &Guard<'_>),
    plan: &mut Plan,
) {
    for (name, actual) in existing.iter().filter(|(name, _)| !declared.paused_users.contains(*name)) {
        let user = declared.users.get(name);
        let principal = format!("User:{name}");
        let tls_user = declared.tls_users.get(name).filter(|_| user.is_none()).map(|((), at)| at);
        let mut extra = Vec::new();
        for &mechanism in actual.keys() {
            let is_own = plan.owners.is_own(Kind::User, name, mechanism.name());
            let is_removed = match user {
                None => tls_user.is_some() || options.prunes(Kind::User, name),
                Some((User { mechanisms: None, .. }, _)) => false,
                Some((User { mechanisms: Some(wanted), .. }, _)) if wanted.contains(&mechanism) => false,
                Some(_) if is_own || options.prunes(Kind::User, name) => true,
                Some((_, at)) => {
                    let name = excerpt(name);
                    let mechanism = mechanism.name();
                    plan.warnings
                        .push(format!("{at}: the user {name} also has {mechanism}, which only --prune users removes"));
                    false
                }
            };
            extra.extend((is_removed && !plan.owners.spares(Kind::User, name, mechanism.name())).then_some(mechanism));
        }
        if extra.is_empty() {
            continue;
        }
        let is_undeclared = user.is_none() && tls_user.is_none();
        let grants = match declared.acls.get(&principal).filter(|(acls, _)| !acls.is_empty()) {
            Some(_) => Some("the files give it ACLs".to_owned()),
            None => plan.owners.other_owner(Kind::Acl, &principal).map(|owner| format!("{owner} gives it ACLs")),
        };
        let grants = grants.filter(|_| is_undeclared);
        if let Some(why) = why_kept(&principal)
            .or_else(|| why_unpruned(&principal).filter(|_| options.prunes(Kind::User, name)))
            .or(grants.as_deref())
        {
            plan.keep(&format!("the credential of {name}"), why);
            continue;
        }
        let fields: Vec<Field> = extra.iter().map(|it| credential_field(*it, Some(actual[it]), None)).collect();
        let action = if extra.len() == actual.len() { Action::Delete } else { Action::Update };
        let change =
            Change::new(Phase::UserRemovals, Step::DeleteCredentials(extra), action, Kind::User, name, tls_user);
        plan.changes.push(change.with(fields));
    }
}
