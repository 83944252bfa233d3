//! Turns principals, resources and operations, as users state them, into ACLs.

use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_config::excerpt;
use kq_security::acl::{Acl, Operation, PatternType, Permission, ResourceKind, WILDCARD};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// Operations by name, and by the role of a client.
#[derive(Clone, Debug, Default)]
pub struct Operations {
    pub listed: Vec<Operation>,
    pub producer: bool,
    pub consumer: bool,
}

impl Operations {
    pub fn is_empty(&self) -> bool {
        self.listed.is_empty() && !self.producer && !self.consumer
    }

    /// The listed operations, and those that the roles have on this type of resource, as in `kafka-acls.sh`.
    pub fn on(&self, kind: ResourceKind) -> BTreeSet<Operation> {
        use Operation::{Create, Describe, IdempotentWrite, Read, Write};
        let producer: &[Operation] = match kind {
            ResourceKind::Topic if self.producer => &[Write, Describe, Create],
            ResourceKind::TransactionalId if self.producer => &[Write, Describe],
            ResourceKind::Cluster if self.producer => &[IdempotentWrite],
            _ => &[],
        };
        let consumer: &[Operation] = match kind {
            ResourceKind::Topic if self.consumer => &[Read, Describe],
            ResourceKind::Group if self.consumer => &[Read],
            _ => &[],
        };
        self.listed.iter().chain(producer).chain(consumer).copied().collect_set()
    }

    /// Like [`Operations::on`], but there must be an operation, and each must exist for the type.
    ///
    /// # Errors
    /// A usage failure that lists the type's operations.
    pub fn checked_on(&self, kind: ResourceKind) -> Result<BTreeSet<Operation>, Failure> {
        let operations = self.on(kind);
        let noun = lower_case(kind.name());
        let is_foreign = |operation: &Operation| *operation != Operation::All && !kind.operations().contains(operation);
        let mistake = match operations.iter().copied().find(is_foreign) {
            Some(operation) => format!("a {noun} has no operation {}", lower_case(operation.name())),
            None if operations.is_empty() => format!("no operation is given for the {noun}"),
            None => return Ok(operations),
        };
        let names: Vec<String> = kind.operations().iter().map(|operation| lower_case(operation.name())).collect();
        Err(Failure::usage(mistake).hint(format!("use --operation with {} or all", names.join(", "))))
    }
}

/// The ACLs that one `kq acl add` or `kq acl remove` names.
#[derive(Clone, Debug)]
pub struct Grant {
    pub principals: Vec<String>,
    pub resources: Vec<(ResourceKind, String)>,
    pub prefixed: bool,
    pub operations: Operations,
    /// Results of [`parse_host`].
    pub hosts: Vec<String>,
    pub permission: Permission,
}

impl Grant {
    /// The ACLs to add. Without a host, they apply to all hosts.
    ///
    /// # Errors
    /// A usage failure if the grant is incomplete or an ACL is invalid.
    pub fn acls(&self) -> Result<BTreeSet<Acl>, Failure> {
        require_resource(&self.resources)?;
        let hosts = if self.hosts.is_empty() { vec![WILDCARD.to_owned()] } else { self.hosts.clone() };
        if let Some(host) = hosts.iter().find(|host| !is_client_host(host)) {
            return Err(
                Failure::usage(format!("no client has the address {host}")).hint("omit --host to match all addresses")
            );
        }
        let mut acls = BTreeSet::new();
        for (kind, name) in &self.resources {
            let kind = *kind;
            let pattern = self.pattern(kind);
            let permission = self.permission;
            if name.contains('*') && (name != WILDCARD || pattern == PatternType::Prefixed) {
                return Err(Failure::usage(format!("{name}: * is a wildcard only as a whole name without --prefixed"))
                    .hint("for all names that begin with a text, give that text and --prefixed"));
            }
            if !is_possible_name(kind, name) {
                return Err(Failure::usage(format!("{} matches no topic", excerpt(name)))
                    .hint("a topic's name has only letters, digits, '.', '_' and '-'; repeat --topic for several"));
            }
            for operation in self.operations.checked_on(kind)? {
                for principal in &self.principals {
                    for host in &hosts {
                        let name = name.clone();
                        let principal = principal.clone();
                        let host = host.clone();
                        let acl = Acl { kind, pattern, name, principal, host, operation, permission };
                        acl.check().map_err(Failure::usage)?;
                        acls.insert(acl);
                    }
                }
            }
        }
        Ok(acls)
    }

    /// Whether the grant is for a consumer, but lets it neither join a group nor commit offsets.
    pub fn lacks_group(&self) -> bool {
        self.operations.consumer
            && self.permission == Permission::Allow
            && self.resources.iter().all(|(kind, _)| *kind != ResourceKind::Group)
    }

    /// Whether an ACL is to be removed. Without resources, operations or hosts, the grant selects all of them.
    pub fn selects(&self, acl: &Acl) -> bool {
        let has_resource = if self.resources.is_empty() {
            !self.prefixed || acl.pattern == PatternType::Prefixed
        } else {
            acl.pattern == self.pattern(acl.kind)
                && self.resources.iter().any(|(kind, name)| *kind == acl.kind && *name == acl.name)
        };
        has_resource
            && acl.permission == self.permission
            && self.principals.contains(&acl.principal)
            && (self.operations.is_empty() || self.operations.on(acl.kind).contains(&acl.operation))
            && (self.hosts.is_empty() || parse_host(&acl.host).is_ok_and(|host| self.hosts.contains(&host)))
    }

    fn pattern(&self, kind: ResourceKind) -> PatternType {
        if self.prefixed && kind != ResourceKind::Cluster { PatternType::Prefixed } else { PatternType::Literal }
    }
}

/// Checks that the command line names a resource.
///
/// # Errors
/// A usage failure that lists the flags.
pub fn require_resource(resources: &[(ResourceKind, String)]) -> Result<(), Failure> {
    if resources.is_empty() {
        return Err(Failure::usage("no resource is given")
            .hint("use --topic, --group, --transactional-id or --kafka-cluster; the name '*' means all"));
    }
    Ok(())
}

/// Whether a principal has the only type that brokers assign without a plugin.
pub(crate) fn is_user(principal: &str) -> bool {
    principal.starts_with("User:")
}

/// Why kqd applies an ACL to no request, if that is so. Other tools store such ACLs without complaint.
pub fn why_unmatched(acl: &Acl) -> Option<&'static str> {
    if !is_user(&acl.principal) {
        Some("the principal's type is not User")
    } else if !is_client_host(&acl.host) {
        Some("the host is not a client's IP address")
    } else if !is_possible_name(acl.kind, &acl.name) {
        Some("no topic can have this name")
    } else {
        None
    }
}

fn is_client_host(host: &str) -> bool {
    host == WILDCARD || host.parse::<IpAddr>().is_ok_and(|ip| !ip.is_unspecified() && !ip.is_multicast())
}

/// Whether a resource's name or prefix can match. Only the names of topics are restricted.
fn is_possible_name(kind: ResourceKind, name: &str) -> bool {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-');
    kind != ResourceKind::Topic || name == WILDCARD || name.bytes().all(is_legal)
}

/// Parses a principal. A name without a colon is a user's.
///
/// # Errors
/// The name is empty, or the type is a misspelled `User`, which would match no principal.
pub fn parse_principal(text: &str) -> Result<String, String> {
    match text.split_once(':').unwrap_or(("User", text)) {
        ("", _) | (_, "") => Err("expected NAME or TYPE:NAME".to_owned()),
        (kind, name) if kind != "User" && kind.eq_ignore_ascii_case("User") => {
            Err(format!("the type is case-sensitive: use User:{name}"))
        }
        (kind, name) => Ok(format!("{kind}:{name}")),
    }
}

/// Parses an address or the wildcard. Apache Kafka compares hosts as text, so an address gets Java's spelling.
///
/// # Errors
/// The text is something else. An ACL with a hostname or a network would never match.
pub fn parse_host(text: &str) -> Result<String, String> {
    match text.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
        Ok(IpAddr::V4(ip)) => Ok(ip.to_string()),
        Ok(IpAddr::V6(ip)) => Ok(ip.segments().map(|segment| format!("{segment:x}")).join(":")),
        Err(_) if text == WILDCARD => Ok(text.to_owned()),
        Err(_) => Err("expected an IP address or '*': ACLs match neither hostnames nor networks".to_owned()),
    }
}

/// Parses an operation, ignoring case, hyphens and underscores.
///
/// # Errors
/// A message that lists the operations.
pub fn parse_operation(text: &str) -> Result<Operation, String> {
    Operation::from_name(text).ok_or_else(|| {
        let names: Vec<String> = Operation::VALUES.iter().map(|operation| lower_case(operation.name())).collect();
        format!("expected one of {}", names.join(", "))
    })
}

/// One of Kafka's constants as it is written in flags.
pub(crate) fn lower_case(name: &str) -> String {
    name.to_lowercase().replace('_', "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn principals_and_hosts_get_the_spelling_that_brokers_compare() {
        assert_eq!(parse_principal("CN=a,O=b").unwrap(), "User:CN=a,O=b");
        assert_eq!(parse_principal("Group:ops").unwrap(), "Group:ops");
        assert!(["", "User:", ":a", "user:a"].iter().all(|text| parse_principal(text).is_err()));
        assert_eq!(parse_host("::1").unwrap(), "0:0:0:0:0:0:0:1");
        assert_eq!(parse_host("::ffff:192.0.2.1").unwrap(), "192.0.2.1");
        assert!(["localhost", "192.0.2.0/24"].iter().all(|text| parse_host(text).is_err()));
    }

    #[test]
    fn stored_acls_that_match_no_request_are_recognized() {
        for (principal, host, name, is_unmatched) in [
            ("User:a:b", "*", "*", false),
            ("User:*", "0:0:0:0:0:0:0:1", "a.b_c-1", false),
            ("a:b", "*", "t", true),
            ("user:a", "*", "t", true),
            ("User:a", "localhost", "t", true),
            ("User:a", "192.0.2.0/24", "t", true),
            ("User:a", "0.0.0.0", "t", true),
            ("User:a", "*", "t,u", true),
            ("User:a", "*", "t*", true),
        ] {
            let acl = Acl {
                kind: ResourceKind::Topic,
                pattern: PatternType::Literal,
                name: name.to_owned(),
                principal: principal.to_owned(),
                host: host.to_owned(),
                operation: Operation::Read,
                permission: Permission::Deny,
            };
            assert_eq!(why_unmatched(&acl).is_some(), is_unmatched, "{acl}");
        }
    }
}
