//! Plans the changes to ACLs and quotas, and has those to users planned.

use super::lockout::{self, Caller};
use super::owners::acl_item;
use super::{Options, Plan, users};
use crate::admin::acls::check_principal;
use crate::admin::acls::explain::Policy;
use crate::connection::Kafka;
use kq_base::collections::CollectSet;
use kq_config::excerpt;
use kq_security::quota_config::QuotaEntity;

use crate::resources::Kind;
use crate::resources::change::{Action, Change, Field, Phase, Step};
use crate::resources::declared::{Declared, Limits};
use crate::resources::snapshot::{self, client_entity};
use kq_cli_base::failure::Failure;

use kq_security::acl::{Acl, Operation, Permission, ResourceKind};

use std::collections::{BTreeMap, BTreeSet};

pub(crate) fn plan(kafka: &mut Kafka, declared: &Declared, options: &Options, plan: &mut Plan) -> Result<(), Failure> {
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
    if options.kinds.contains(&Kind::User) {
        users::plan(kafka, &policy, declared, options, &why_kept, plan)?;
    }
    Ok(())
}

/// Returns the reason why a principal's credentials and ACLs are never pruned.
pub(crate) type Guard<'a> = dyn Fn(&str) -> Option<&'static str> + 'a;

fn plan_acls(
    kafka: &mut Kafka,
    policy: &Policy,
    declared: &Declared,
    options: &Options,
    why_kept: &Guard<'_>,
    plan: &mut Plan,
) -> Result<(), Failure> {
    let existing: BTreeSet<&Acl> = policy.acls().collect_set();
    for (principal, (acls, list_at)) in &declared.acls {
        let mut missing = acls.iter().filter(|(acl, _)| !existing.contains(acl)).peekable();
        if missing.peek().is_some() {
            plan.warnings.extend(check_principal(kafka, principal).map_err(|failure| list_at.locate(failure))?);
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
    let mut unmanaged = BTreeMap::new();
    for acl in existing {
        let list = declared.acls.get(&acl.principal);
        let name = acl.principal.strip_prefix("User:").unwrap_or(&acl.principal);
        let in_strimzi = declared.strimzi_principals.get(&acl.principal).map(|((), at)| at);
        // These files had the ACL, and still have its user.
        let is_dropped = || {
            (in_strimzi.is_some() || declared.users.contains_key(name))
                && plan.owners.is_own(Kind::Acl, &acl.principal, &acl_item(acl))
        };
        if list.map_or(declared.paused_users.contains(name), |(acls, _)| acls.contains_key(acl)) {
            continue;
        }
        let removes_all = in_strimzi.is_some() || options.prunes(Kind::Acl, name);
        match (list, why_kept(&acl.principal)) {
            (None, _) if !options.prunes(Kind::Acl, name) && !is_dropped() => {
                unmanaged.extend(in_strimzi.map(|at| (&acl.principal, at)));
            }
            (None, Some(why)) => drop(kept.insert(&acl.principal, why)),
            _ if plan.owners.spares(Kind::Acl, &acl.principal, &acl_item(acl)) => {}
            _ if !removes_all && plan.keeps_unowned(Kind::Acl, &acl.principal, &acl_item(acl)) => {}
            _ => {
                let phase =
                    if acl.permission == Permission::Deny { Phase::DenialRemovals } else { Phase::GrantRemovals };
                let at = list.map(|(_, at)| at);
                plan.changes.push(Change::new(phase, Step::RemoveAcl(acl.clone()), Action::Delete, Kind::Acl, acl, at));
            }
        }
    }
    for (principal, at) in unmanaged {
        let principal = excerpt(principal);
        plan.warnings.push(format!(
            "{at}: {principal} has ACLs that its resource lacks; unlike Strimzi, kq removes them only with --prune acls"
        ));
    }
    kept.into_iter().for_each(|(principal, why)| plan.keep(&format!("the ACL list of {principal}"), why));
    Ok(())
}

pub(crate) fn plan_quotas(
    kafka: &mut Kafka,
    declared: &Declared,
    options: &Options,
    plan: &mut Plan,
) -> Result<(), Failure> {
    let existing = snapshot::quotas(kafka)?;
    let none = Limits::new();
    for key in existing.keys().chain(declared.quotas.keys()).collect_set() {
        let shown = client_entity(key);
        let wanted = declared.quotas.get(key);
        // The scope applies to the user, or else to the client id or the address.
        let owner = &shown.0[0].1;
        let name = shown.to_string();
        let is_pruned = options.prunes(Kind::Quota, owner);
        // These files had the quota, and still have its user.
        let is_dropped = matches!(key, QuotaEntity::User(user) if declared.users.contains_key(user))
            && plan.owners.has_own(Kind::Quota, &name);
        if wanted.is_none() && (!(is_pruned || is_dropped) || declared.paused_users.contains(owner)) {
            continue;
        }
        let (entity, before) = existing.get(key).map_or((&shown, &none), |(entity, limits)| (entity, limits));
        let after = wanted.map_or(&none, |(limits, _)| limits);
        let names: BTreeSet<&String> =
            before.keys().chain(after.keys()).filter(|it| before.get(*it) != after.get(*it)).collect_set();
        let at = wanted.map(|(_, at)| at);
        let fields = names.into_iter().map(|name| Field::new(name, before.get(name), after.get(name)));
        let is_managed =
            |field: &Field| wanted.is_some() || is_pruned || plan.owners.is_own(Kind::Quota, &name, &field.name);
        let fields = fields.filter(is_managed).collect();
        let fields = plan.without_foreign(Kind::Quota, &name, at, fields);
        let in_strimzi =
            matches!(key, QuotaEntity::User(user) if declared.strimzi_principals.contains_key(&format!("User:{user}")));
        let fields = plan.without_unowned(Kind::Quota, &name, is_pruned || in_strimzi, fields);
        let (phase, action) = match (before.is_empty(), after.is_empty()) {
            _ if fields.is_empty() => continue,
            (true, _) => (Phase::Quotas, Action::Create),
            (_, true) => (Phase::QuotaRemovals, Action::Delete),
            _ => (Phase::Quotas, Action::Update),
        };
        let limits = fields.iter().map(|field| (field.name.clone(), after.get(&field.name).copied()));
        let step = Step::AlterQuotas(entity.clone(), limits.collect());
        plan.changes.push(Change::new(phase, step, action, Kind::Quota, &shown, at).with(fields));
    }
    Ok(())
}
