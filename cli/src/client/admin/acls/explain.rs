//! Explains a broker's access decisions, by running kqd's authorizer on the ACLs and settings that the cluster lists.

use super::list_acls;
use crate::admin::configs::{Documented, Entity, Setting, describe_configs};
use crate::connection::{Kafka, To};
use kq_base::collections::CollectSet;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_config::security::AuthorizerSettings;
use kq_security::acl::{Acl, AclFilter, CLUSTER_NAME, Operation, ResourceKind, WILDCARD};
use kq_security::authorizer::{Acls, Decision};
use std::collections::BTreeSet;

const SUPER_USERS: &str = kq_config::declared!(Broker, "super.users");
const ALLOW_IF_NO_ACL: &str = kq_config::declared!(Broker, "allow.everyone.if.no.acl.found");
/// The authorizers of Apache Kafka, which all decide as kqd's does.
const KNOWN_AUTHORIZERS: [&str; 3] = [
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "kafka.security.authorizer.AclAuthorizer",
    "kafka.security.auth.SimpleAclAuthorizer",
];

/// An access to decide on.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    pub principal: &'a str,
    /// The client's address, if it is known.
    pub host: Option<&'a str>,
    pub operation: Operation,
    pub kind: ResourceKind,
    pub name: &'a str,
}

/// A decision and its reason.
#[derive(Clone, Debug)]
pub struct Explanation {
    pub is_allowed: bool,
    pub reason: String,
    /// The unknown facts that could reverse the decision.
    pub caveats: Vec<String>,
}

/// What is known about a cluster's access control.
#[derive(Clone, Debug, Default)]
pub struct Policy {
    /// `None` if the cluster has no authorizer.
    acls: Option<Acls>,
    /// An unreadable setting has its default.
    settings: AuthorizerSettings,
    unreadable: Vec<&'static str>,
    /// Why those settings are unreadable.
    obstacle: String,
    custom_authorizer: Option<String>,
}

impl Policy {
    /// Reads the ACLs, and the settings of the broker with the lowest id.
    ///
    /// # Errors
    /// The ACLs cannot be listed.
    pub fn read(kafka: &mut Kafka) -> Result<Policy, Failure> {
        match list_acls(kafka, To::Any, &AclFilter::default()) {
            Ok(acls) => Ok(Policy::new(acls.into_iter().collect(), broker_settings(kafka))),
            Err(failure) if failure.is(ErrorCode::SecurityDisabled) => Ok(Policy::default()),
            Err(failure) => Err(failure),
        }
    }

    pub fn new(acls: Acls, listed: Result<Vec<Setting>, Failure>) -> Policy {
        // Apache Kafka lists its authorizer's settings only if they are set, and then hides their values.
        let value = |name: &str| match listed.as_ref().ok()?.iter().find(|setting| setting.name == name) {
            Some(setting) if setting.sensitive => None,
            found => Some(found.and_then(|setting| setting.value.clone()).unwrap_or_default()),
        };
        let super_users = value(SUPER_USERS).unwrap_or_default();
        let super_users = super_users.split(';').map(str::trim).filter(|user| !user.is_empty()).map(str::to_owned);
        let allow_if_no_acl = value(ALLOW_IF_NO_ACL).is_some_and(|text| text.trim().eq_ignore_ascii_case("true"));
        Policy {
            acls: Some(acls),
            settings: AuthorizerSettings { super_users: super_users.collect_set(), allow_if_no_acl },
            unreadable: [SUPER_USERS, ALLOW_IF_NO_ACL].into_iter().filter(|name| value(name).is_none()).collect(),
            obstacle: listed.as_ref().err().map_or_else(|| "the broker hides it".to_owned(), ToString::to_string),
            custom_authorizer: value(kq_config::declared!(Broker, "authorizer.class.name"))
                .filter(|class| !class.is_empty() && !KNOWN_AUTHORIZERS.contains(&class.as_str())),
        }
    }

    pub fn has_authorizer(&self) -> bool {
        self.acls.is_some()
    }

    /// All ACLs, sorted.
    pub fn acls(&self) -> impl Iterator<Item = &Acl> {
        self.acls.iter().flat_map(Acls::iter)
    }

    /// `None` if the super users are unknown.
    pub(crate) fn is_super_user(&self, principal: &str) -> Option<bool> {
        (!self.unreadable.contains(&SUPER_USERS)).then(|| self.settings.super_users.contains(principal))
    }

    /// Whether everyone may use a resource without ACLs. `None` if that is unknown.
    pub fn is_open(&self) -> Option<bool> {
        (!self.unreadable.contains(&ALLOW_IF_NO_ACL)).then_some(self.settings.allow_if_no_acl)
    }

    /// Whether the principal is a super user or has an ACL.
    pub fn names(&self, principal: &str) -> bool {
        self.is_super_user(principal) == Some(true) || self.acls().any(|acl| acl.principal == principal)
    }

    /// The policy after these changes. Resources without ACLs count as open if that is unknown and `assume_open`.
    pub fn changed(&self, added: &[&Acl], removed: &[&Acl], assume_open: bool) -> Policy {
        let mut policy = self.clone();
        policy.settings.allow_if_no_acl = self.is_open().unwrap_or(assume_open);
        if let Some(acls) = &mut policy.acls {
            added.iter().for_each(|acl| acls.insert((*acl).clone()));
            removed.iter().for_each(|acl| acls.remove(acl));
        }
        policy
    }

    /// The decision without its reason.
    pub(crate) fn allows(&self, request: Request<'_>) -> bool {
        self.acls.as_ref().is_none_or(|acls| decide(acls, &self.settings, request).is_allowed())
    }

    pub fn explain(&self, request: Request<'_>) -> Explanation {
        let Some(acls) = &self.acls else {
            let reason = "the cluster has no authorizer".to_owned();
            return Explanation { is_allowed: true, reason, caveats: Vec::new() };
        };
        let decision = decide(acls, &self.settings, request);
        let reason = match decision {
            Decision::SuperUser => format!("the principal is in {SUPER_USERS}"),
            Decision::Allowed(acl) if ![request.operation, Operation::All].contains(&acl.operation) => {
                format!("implied by {acl}")
            }
            Decision::Allowed(acl) | Decision::Denied(acl) => acl.to_string(),
            Decision::NoAcls => format!("the resource has no ACLs, and {ALLOW_IF_NO_ACL} is true"),
            Decision::NoMatch => "no ACL allows it".to_owned(),
        };
        let is_allowed = decision.is_allowed();
        Explanation { is_allowed, reason, caveats: self.caveats(acls, request, is_allowed) }
    }

    fn caveats(&self, acls: &Acls, request: Request<'_>, is_allowed: bool) -> Vec<String> {
        let mut caveats = Vec::new();
        let obstacle = &self.obstacle;
        if let Some(class) = &self.custom_authorizer {
            caveats.push(format!("the broker's authorizer is {class}, which may decide differently"));
        }
        if !is_allowed && self.unreadable.contains(&SUPER_USERS) {
            let principal = request.principal;
            caveats.push(format!("allowed if {principal} is in {SUPER_USERS}, which is unknown: {obstacle}"));
        }
        let open = AuthorizerSettings { allow_if_no_acl: true, ..self.settings.clone() };
        if !is_allowed && self.unreadable.contains(&ALLOW_IF_NO_ACL) && decide(acls, &open, request).is_allowed() {
            caveats.push(format!("allowed if {ALLOW_IF_NO_ACL} is true, which is unknown: {obstacle}"));
        }
        if request.host.is_none() {
            let hosts: BTreeSet<&str> = acls.iter().map(|acl| acl.host.as_str()).collect_set();
            let differs = |host: &&str| {
                decide(acls, &self.settings, Request { host: Some(*host), ..request }).is_allowed() != is_allowed
            };
            let hosts: Vec<&str> = hosts.into_iter().filter(differs).collect();
            if !hosts.is_empty() {
                let opposite = if is_allowed { "denied" } else { "allowed" };
                caveats.push(format!("{opposite} from {}; give the client's address with --host", hosts.join(", ")));
            }
        }
        caveats
    }
}

fn decide<'a>(acls: &'a Acls, settings: &AuthorizerSettings, request: Request<'_>) -> Decision<'a> {
    let Request { principal, host, operation, kind, name } = request;
    let host = host.unwrap_or(WILDCARD);
    let decision = acls.decide(settings, principal, host, operation, kind, name);
    // The right to create or delete on the cluster covers all topics, even against a topic's DENY.
    if kind == ResourceKind::Topic && matches!(operation, Operation::Create | Operation::Delete) {
        let on_cluster = acls.decide(settings, principal, host, operation, ResourceKind::Cluster, CLUSTER_NAME);
        if !decision.is_allowed() && on_cluster.is_allowed() {
            return on_cluster;
        }
    }
    decision
}

/// The settings of the broker with the lowest id.
pub(crate) fn broker_settings(kafka: &mut Kafka) -> Result<Vec<Setting>, Failure> {
    kafka.refresh::<&str>(&[])?;
    let first = kafka.cluster.brokers.keys().next().copied();
    let id = first.ok_or_else(|| Failure::new("BROKER_NOT_AVAILABLE", "the cluster lists no broker"))?;
    describe_configs(kafka, &[Entity::Broker(id)], Documented::No)?.remove(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_security::acl::{PatternType, Permission};

    #[test]
    fn unreadable_settings_are_named_where_they_could_reverse_the_decision() {
        let acl = Acl {
            kind: ResourceKind::Topic,
            pattern: PatternType::Literal,
            name: "orders".to_owned(),
            principal: "User:a".to_owned(),
            host: WILDCARD.to_owned(),
            operation: Operation::Read,
            permission: Permission::Allow,
        };
        let policy = Policy::new([acl].into_iter().collect(), Err(Failure::new("DENIED", "no rights")));
        let caveats = |operation: Operation, name: &str| {
            let kind = ResourceKind::Topic;
            policy.explain(Request { principal: "User:a", host: None, operation, kind, name }).caveats
        };
        let super_user = "allowed if User:a is in super.users, which is unknown: no rights";
        let no_acls = "allowed if allow.everyone.if.no.acl.found is true, which is unknown: no rights";
        assert!(caveats(Operation::Read, "orders").is_empty());
        assert_eq!(caveats(Operation::Write, "orders"), [super_user]);
        assert_eq!(caveats(Operation::Write, "other"), [super_user, no_acls]);
    }
}
