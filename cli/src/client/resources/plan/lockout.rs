//! Runs the authorizer on the ACLs before and after a plan, to find lost rights and access that no ALLOW shows.

use super::Plan;
use crate::admin::acls::explain::{Policy, Request};
use crate::admin::acls::grant::parse_host;
use crate::admin::caller::own_principal;
use crate::connection::{Kafka, To};
use crate::resources::change::Step;
use crate::resources::declared::Declared;
use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_config::excerpt;
use kq_security::acl::Operation::{self, All, Alter, AlterConfigs, ClusterAction, Describe, DescribeConfigs};
use kq_security::acl::{Acl, CLUSTER_NAME, Permission, ResourceKind, WILDCARD, WILDCARD_PRINCIPAL};
use std::collections::BTreeSet;

pub(crate) struct Caller {
    /// `None` if the brokers' mapping rules decide.
    pub principal: Option<String>,
    host: Option<String>,
}

impl Caller {
    pub(crate) fn find(kafka: &mut Kafka, policy: &Policy, given: Option<&str>) -> Result<Caller, Failure> {
        let host = kafka.link(To::Any)?.local_ip().and_then(|ip| parse_host(&ip.to_string()).ok());
        let principal = own_principal(kafka, policy);
        if let Some((own, given)) = principal.as_deref().zip(given).filter(|(own, given)| own != given) {
            return Err(Failure::usage(format!("--principal {given}: this login is {own}")).hint("omit the flag"));
        }
        Ok(Caller { principal: principal.or(given.map(str::to_owned)), host })
    }
}

/// The principals with an ALLOW for this operation on the cluster.
pub(crate) fn holders(policy: &Policy, operation: Operation) -> BTreeSet<&str> {
    let grants = cluster_acls(policy).filter(|acl| acl.permission == Permission::Allow);
    grants.filter(|acl| [operation, All].contains(&acl.operation)).map(|acl| acl.principal.as_str()).collect_set()
}

fn cluster_acls(policy: &Policy) -> impl Iterator<Item = &Acl> {
    policy.acls().filter(|acl| acl.kind == ResourceKind::Cluster)
}

fn on_cluster<'a>(principal: &'a str, host: Option<&'a str>, operation: Operation) -> Request<'a> {
    Request { principal, host, operation, kind: ResourceKind::Cluster, name: CLUSTER_NAME }
}

pub(crate) fn check(policy: &Policy, caller: &Caller, declared: &Declared, plan: &mut Plan) {
    let mut added = Vec::new();
    let mut removed = Vec::new();
    for change in &plan.changes {
        match &change.step {
            Step::AddAcl(acl) => added.push(acl),
            Step::RemoveAcl(acl) => removed.push(acl),
            _ => {}
        }
    }
    if !policy.has_authorizer() || (added.is_empty() && removed.is_empty()) {
        return;
    }
    // If the broker hides whether resources without ACLs are open, the caller may rely on it now, but must not later.
    let before = policy.changed(&[], &[], true);
    let is_cluster_untouched = added.iter().chain(&removed).all(|acl| acl.kind != ResourceKind::Cluster);
    let after = policy.changed(&added, &removed, is_cluster_untouched);
    plan.refusals.extend(lockout(&before, &after, caller, declared));
    let mut brokers: BTreeSet<(&str, &str)> =
        cluster_acls(policy).map(|acl| (&*acl.principal, &*acl.host)).collect_set();
    brokers.extend((policy.is_open() != Some(false)).then_some((WILDCARD_PRINCIPAL, WILDCARD)));
    for (principal, host) in brokers {
        let request = on_cluster(principal, Some(host), ClusterAction);
        if before.allows(request) && !after.allows(request) {
            let who =
                if principal == WILDCARD_PRINCIPAL { "a principal without an ACL".into() } else { excerpt(principal) };
            plan.warnings.push(format!("{who} loses ClusterAction, which brokers need unless they are super users"));
        }
    }
    for change in &mut plan.changes {
        let (Step::AddAcl(acl) | Step::RemoveAcl(acl)) = &change.step else { continue };
        let anyone = Request { kind: acl.kind, name: &acl.name, ..on_cluster(WILDCARD_PRINCIPAL, None, All) };
        let note = match (policy.is_open() == Some(true), before.allows(anyone), after.allows(anyone)) {
            (true, true, false) => "the resource is no longer open to everyone",
            (true, false, true) => "the resource becomes open to everyone",
            _ if matches!(change.step, Step::RemoveAcl(_)) && acl.permission == Permission::Deny => {
                "the ALLOW rules that it overrides take effect"
            }
            _ => continue,
        };
        change.notes.push(note.to_owned());
    }
}

/// The caller must keep the rights that the next `kq apply` needs. A right that no ACL gives it now is a super user's.
fn lockout(before: &Policy, after: &Policy, caller: &Caller, declared: &Declared) -> Option<Failure> {
    let candidates: BTreeSet<&str> = match &caller.principal {
        Some(principal) => [principal.as_str()].into(),
        None => cluster_acls(before)
            .chain(cluster_acls(after))
            .map(|acl| &*acl.principal)
            .chain([WILDCARD_PRINCIPAL])
            .collect_set(),
    };
    let named_hosts: BTreeSet<&str> = cluster_acls(before).map(|acl| acl.host.as_str()).collect_set();
    for principal in candidates {
        let administers = |host: &Option<&str>| before.allows(on_cluster(principal, *host, Alter));
        // If the local address has no rights, a router translates it to one that has.
        let hosts: Vec<Option<&str>> = match caller.host.as_deref() {
            local if administers(&local) => vec![local],
            _ => named_hosts.iter().copied().map(Some).filter(administers).collect(),
        };
        for host in hosts {
            let cluster = [Alter, Describe, DescribeConfigs, AlterConfigs].map(|it| on_cluster(principal, host, it));
            // With Alter on the cluster, a caller can take these back, so only a certain loss is refused.
            let is_certain = caller.principal.is_some() && before.is_open().is_some();
            let topics = declared.topics.keys().filter(|_| is_certain).flat_map(|name| {
                [Describe, DescribeConfigs].map(|it| Request {
                    kind: ResourceKind::Topic,
                    name,
                    ..on_cluster(principal, host, it)
                })
            });
            let Some(lost) = cluster.into_iter().chain(topics).find(|it| before.allows(*it) && !after.allows(*it))
            else {
                continue;
            };
            let right = format!("{} on {} {}", lost.operation.name(), lost.kind.name(), lost.name);
            let (message, hint) = match caller.principal {
                Some(_) => (
                    "the plan locks out the caller",
                    "allow it that in the files, or apply them as another administrator",
                ),
                None => (
                    "the plan may lock out the caller",
                    "this login does not show its principal: name it with --principal",
                ),
            };
            let mut failure = Failure::refusal("LOCKOUT", format!("{message}: {} loses {right}", excerpt(principal)));
            if before.is_super_user(principal).is_none() {
                failure = failure.because("a super user would keep it, but the broker does not show super.users");
            }
            return Some(failure.hint(hint));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resources::Kind;
    use crate::resources::change::{Action, Change, Phase};
    use kq_security::acl::PatternType;

    /// `NAME[@HOST]` has all rights on the cluster, or none after `!`.
    fn acls(text: &str) -> impl Iterator<Item = Acl> {
        text.split_whitespace().map(|word| {
            let permission = if word.starts_with('!') { Permission::Deny } else { Permission::Allow };
            let word = word.trim_start_matches('!');
            let (user, host) = word.split_once('@').unwrap_or((word, WILDCARD));
            let name = CLUSTER_NAME.into();
            let principal = format!("User:{user}");
            let host = host.into();
            Acl {
                kind: ResourceKind::Cluster,
                pattern: PatternType::Literal,
                name,
                principal,
                host,
                operation: All,
                permission,
            }
        })
    }

    #[test]
    fn a_lockout_is_found_although_the_broker_hides_its_settings() {
        for (caller, existing, added, removed, is_refused) in [
            (Some("User:me"), "me", "", "me", true),
            (Some("User:me"), "me", "!*", "", true),
            (Some("User:me"), "me other", "", "other", false),
            (Some("User:me"), "me", "me@192.0.2.1", "me", false),
            (Some("User:me"), "me", "me@192.0.2.9", "me", true),
            (Some("User:me"), "me@192.0.2.9", "", "me@192.0.2.9", true),
            (Some("User:me"), "", "other", "", true),
            (Some("User:me"), "", "other me", "", false),
            (Some("User:super"), "other", "!*", "other", false),
            (None, "me other", "", "other", true),
            (None, "*", "!me", "", true),
            (None, "me", "other", "", false),
        ] {
            let policy = Policy::new(acls(existing).collect(), Err(Failure::new("DENIED", "no rights")));
            let steps = acls(added).map(Step::AddAcl).chain(acls(removed).map(Step::RemoveAcl));
            let changes = steps.map(|step| Change::new(Phase::Grants, step, Action::Update, Kind::Acl, "", None));
            let mut plan = Plan { changes: changes.collect(), ..Plan::default() };
            let login = Caller { principal: caller.map(str::to_owned), host: Some("192.0.2.1".into()) };
            check(&policy, &login, &Declared::default(), &mut plan);
            assert_eq!(!plan.refusals.is_empty(), is_refused, "{caller:?}: {existing} + {added} - {removed}");
        }
    }
}
