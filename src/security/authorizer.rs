//! Access decisions with the semantics of Kafka's `StandardAuthorizer` (KIP-801): a super user is allowed, then any
//! matching DENY wins, then any matching ALLOW. Everything else is denied.

use super::acl::{
    Acl, AclFilter, Operation, PatternFilter, PatternType, Permission, ResourceKind, WILDCARD, WILDCARD_PRINCIPAL,
};
use kq_config::security::AuthorizerSettings;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Bound;
use std::sync::Arc;

/// A failback saves records of `TOPIC` in `TOPIC.unreplicated`, so reading that needs the right to read both.
pub const SAVED_TOPIC_SUFFIX: &str = ".unreplicated";
/// No topic has a longer name.
const SAVED_NAME_BYTES_MAX: usize = 249;

/// The result of a check, with its reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision<'a> {
    /// Allowed: the principal is in `super.users`.
    SuperUser,
    /// Allowed by this ACL.
    Allowed(&'a Acl),
    /// Allowed: no ACL covers the resource, and `allow.everyone.if.no.acl.found` is set.
    NoAcls,
    /// Denied by this ACL.
    Denied(&'a Acl),
    /// Denied: no ACL allows the operation.
    NoMatch,
}

impl Decision<'_> {
    pub fn is_allowed(&self) -> bool {
        matches!(self, Decision::SuperUser | Decision::Allowed(_) | Decision::NoAcls)
    }
}

/// The ACLs of one resource type and pattern type, by resource name. Each list is sorted and not empty. It holds
/// pointers, so that an insertion into a long list moves little memory.
type ByName = BTreeMap<String, Vec<Arc<Acl>>>;

/// A set of ACLs, indexed by resource and principal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Acls {
    /// Indexed by resource type, then by pattern type.
    index: [[ByName; PatternType::VALUES.len()]; ResourceKind::VALUES.len()],
}

impl Acls {
    /// All ACLs, sorted.
    pub fn iter(&self) -> impl Iterator<Item = &Acl> {
        self.index.iter().flatten().flat_map(BTreeMap::values).flatten().map(|acl| &**acl)
    }

    pub fn contains(&self, acl: &Acl) -> bool {
        self.by_name(acl.kind, acl.pattern).get(&acl.name).is_some_and(|list| position(list, acl).is_ok())
    }

    /// Adds an ACL, unless it is present.
    pub fn insert(&mut self, acl: Acl) {
        let list = self.index[acl.kind as usize][acl.pattern as usize].entry(acl.name.clone()).or_default();
        if let Err(at) = position(list, &acl) {
            list.insert(at, Arc::new(acl));
        }
    }

    /// Removes an ACL, if it is present.
    pub fn remove(&mut self, acl: &Acl) {
        let by_name = &mut self.index[acl.kind as usize][acl.pattern as usize];
        let Some(list) = by_name.get_mut(&acl.name) else { return };
        if let Ok(at) = position(list, acl) {
            list.remove(at);
        }
        if list.is_empty() {
            by_name.remove(&acl.name);
        }
    }

    /// The ACLs that a filter may select, sorted. The index narrows them by resource name and principal.
    pub fn candidates(&self, filter: &AclFilter<'_>) -> Vec<&Acl> {
        let Some(name) = filter.name.filter(|_| filter.pattern != PatternFilter::Match) else {
            return self.iter().collect();
        };
        let lists = self.index.iter().flatten().filter_map(|by_name| by_name.get(name));
        let narrowed = lists.flat_map(|list| match filter.principal {
            Some(principal) => of_principal(list, principal),
            None => list.as_slice(),
        });
        narrowed.map(|acl| &**acl).collect()
    }

    /// Decides whether `principal`, connected from the IP address `host`, may perform an operation on a resource.
    pub fn decide(
        &self,
        settings: &AuthorizerSettings,
        principal: &str,
        host: &str,
        operation: Operation,
        kind: ResourceKind,
        name: &str,
    ) -> Decision<'_> {
        if settings.super_users.contains(principal) {
            return Decision::SuperUser;
        }
        if (kind, operation) == (ResourceKind::Topic, Operation::Read)
            && let Some(origin) = name.strip_suffix(SAVED_TOPIC_SUFFIX).filter(|_| name.len() <= SAVED_NAME_BYTES_MAX)
            && let refusal @ (Decision::Denied(_) | Decision::NoMatch) =
                self.decide(settings, principal, host, operation, kind, origin)
        {
            return refusal;
        }
        let literal = self.by_name(kind, PatternType::Literal);
        let lists = [name, WILDCARD].into_iter().filter_map(|name| literal.get(name).map(Vec::as_slice));
        let mut has_acls = false;
        let mut allowed = None;
        for list in lists.chain(Prefixes { by_name: self.by_name(kind, PatternType::Prefixed), rest: name }) {
            has_acls = true;
            for acl in applicable(list, principal, host, operation) {
                match acl.permission {
                    Permission::Deny => return Decision::Denied(acl),
                    Permission::Allow => allowed = allowed.or(Some(acl)),
                }
            }
        }
        match allowed {
            Some(acl) => Decision::Allowed(acl),
            None if !has_acls && settings.allow_if_no_acl => Decision::NoAcls,
            None => Decision::NoMatch,
        }
    }

    /// Whether the operation is allowed on at least one resource of a type, existing or not (KIP-679).
    pub fn allows_any(
        &self,
        settings: &AuthorizerSettings,
        principal: &str,
        host: &str,
        operation: Operation,
        kind: ResourceKind,
    ) -> bool {
        if settings.super_users.contains(principal) {
            return true;
        }
        let has = |list: &[Arc<Acl>], permission: Permission| {
            applicable(list, principal, host, operation).any(|acl| acl.permission == permission)
        };
        let literal = self.by_name(kind, PatternType::Literal);
        let prefixed = self.by_name(kind, PatternType::Prefixed);
        match literal.get(WILDCARD) {
            Some(list) if has(list, Permission::Deny) => return false,
            Some(list) if has(list, Permission::Allow) => return true,
            None if settings.allow_if_no_acl => return true,
            _ => {}
        }
        // An ALLOW counts unless a DENY covers every name that it covers.
        literal.iter().chain(prefixed).any(|(name, list)| {
            has(list, Permission::Allow)
                && !has(list, Permission::Deny)
                && !Prefixes { by_name: prefixed, rest: name }.any(|list| has(list, Permission::Deny))
        })
    }

    fn by_name(&self, kind: ResourceKind, pattern: PatternType) -> &ByName {
        &self.index[kind as usize][pattern as usize]
    }
}

impl FromIterator<Acl> for Acls {
    fn from_iter<I: IntoIterator<Item = Acl>>(all: I) -> Self {
        let mut acls = Acls::default();
        all.into_iter().for_each(|acl| acls.insert(acl));
        acls
    }
}

/// Yields the lists whose name is a prefix of `rest`, longest first. Each lookup skips all names that cannot match.
struct Prefixes<'a, 'n> {
    by_name: &'a ByName,
    rest: &'n str,
}

impl<'a> Iterator for Prefixes<'a, '_> {
    type Item = &'a [Arc<Acl>];

    fn next(&mut self) -> Option<Self::Item> {
        while !self.rest.is_empty() {
            let rest = self.rest;
            let (prefix, list) = self.by_name.range::<str, _>((Bound::Unbounded, Bound::Included(rest))).next_back()?;
            let shared = prefix.bytes().zip(rest.bytes()).take_while(|(a, b)| a == b).count();
            let is_match = shared == prefix.len();
            let end = if is_match { shared.saturating_sub(1) } else { shared };
            self.rest = &rest[..rest.floor_char_boundary(end)];
            if is_match {
                return Some(list.as_slice());
            }
        }
        None
    }
}

fn position(list: &[Arc<Acl>], acl: &Acl) -> Result<usize, usize> {
    list.binary_search_by(|other| Acl::cmp(other, acl))
}

fn of_principal<'a>(list: &'a [Arc<Acl>], principal: &str) -> &'a [Arc<Acl>] {
    let from = &list[list.partition_point(|acl| acl.principal.as_str() < principal)..];
    &from[..from.iter().take_while(|acl| acl.principal == principal).count()]
}

/// The ACLs of one resource pattern that allow or deny this request.
fn applicable<'a>(
    list: &'a [Arc<Acl>],
    principal: &str,
    host: &str,
    operation: Operation,
) -> impl Iterator<Item = &'a Acl> {
    let own = of_principal(list, principal).iter().chain(of_principal(list, WILDCARD_PRINCIPAL));
    own.map(|acl| &**acl).filter(move |acl| matches_operation(acl, operation) && matches_host(&acl.host, host))
}

/// Only an ALLOW implies other operations.
fn matches_operation(acl: &Acl, operation: Operation) -> bool {
    use Operation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
    let is_implied = matches!(
        (acl.operation, operation),
        (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs)
    );
    acl.operation == operation || acl.operation == All || (is_implied && acl.permission == Permission::Allow)
}

/// An IPv6 address has several spellings, and an ACL written for Kafka has Java's, which is not the usual one.
fn matches_host(pattern: &str, host: &str) -> bool {
    if pattern == WILDCARD || pattern == host {
        return true;
    }
    let address = |text: &str| text.parse::<IpAddr>().ok().map(|ip| ip.to_canonical());
    (pattern.contains(':') || host.contains(':')) && address(pattern).is_some_and(|ip| address(host) == Some(ip))
}

#[cfg(test)]
mod tests;
