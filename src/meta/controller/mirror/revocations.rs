//! Which of this cluster's own ACLs and users a mirror deletes when its source does.

use crate::SecurityChange;
use crate::controller::ControllerContext;
use crate::mirror::entries::{Base, EntryKey, EntryKind, Listing};
use kq_config::security::Credentials;
use kq_security::acl::{Acl, Operation, Permission, ResourceKind, WILDCARD_PRINCIPAL};
use std::collections::{BTreeMap, BTreeSet};

/// The ACLs or users that a source had and has deleted.
pub(super) struct Revocations<'a> {
    acls: BTreeSet<&'a EntryKey>,
    /// A user is deleted as a whole, because the clusters may have given it different mechanisms.
    users: BTreeSet<&'a str>,
}

impl<'a> Revocations<'a> {
    pub(crate) fn find(bases: &'a BTreeMap<EntryKey, Base>, listing: &Listing) -> Revocations<'a> {
        let deleted =
            |kind: EntryKind| bases.keys().filter(move |key| key.kind == kind && !listing.entries.contains_key(*key));
        let acls = deleted(EntryKind::Acl).collect();

        let mut users: BTreeSet<&str> = deleted(EntryKind::User).map(|key| key.resource.as_str()).collect();
        for key in listing.entries.keys() {
            users.remove(key.resource.as_str());
        }
        Revocations { acls, users }
    }

    pub(crate) fn contains(&self, key: &EntryKey) -> bool {
        self.acls.contains(key) || self.users.contains(key.resource.as_str())
    }
}

/// The entries that a revocation leaves in place, unless the mirror has created them. Deleting one could grant access,
/// or lock out this cluster's administrators or brokers.
pub(super) struct Exemptions {
    principals: BTreeSet<String>,
    /// The entries that the source of another running mirror has.
    of_other_mirrors: BTreeSet<EntryKey>,
}

impl Exemptions {
    pub(crate) fn contains(&self, key: &EntryKey) -> bool {
        if self.of_other_mirrors.contains(key) {
            return true;
        }

        match key.security_change(None) {
            Some(SecurityChange::RemoveAcl(acl)) => {
                acl.permission == Permission::Deny || controls_cluster(&acl) || self.principals.contains(&acl.principal)
            }
            Some(SecurityChange::Credential { user, .. }) => self.principals.contains(&format!("User:{user}")),
            _ => false,
        }
    }
}

pub(super) fn revocation_exemptions(cx: &ControllerContext, mirror: &str, kind: EntryKind) -> Exemptions {
    let copies = cx.image().mirrored_acls(mirror);
    let grants = cx.image().acls().iter().filter(|acl| controls_cluster(acl) && !copies.contains(*acl));
    let mut principals: BTreeSet<String> = grants.map(|acl| acl.principal.clone()).collect();
    principals.remove(WILDCARD_PRINCIPAL);
    principals.extend(node_users(cx).map(|user| format!("User:{user}")));
    if let Some(authorizer) = &cx.settings().security.authorizer {
        principals.extend(authorizer.super_users.iter().cloned());
    }

    let mut of_other_mirrors = BTreeSet::new();
    for (name, _) in cx.image().mirrors().filter(|(name, other)| *name != mirror && other.is_running()) {
        of_other_mirrors.extend(cx.image().tables().mirrored_acls.get_or_default(name).bases(kind).into_keys());
    }
    Exemptions { principals, of_other_mirrors }
}

/// The users as which this cluster's nodes log in to each other.
pub(super) fn node_users(cx: &ControllerContext) -> impl Iterator<Item = &str> {
    let security = &cx.settings().security;
    security.inter_broker.sasl.iter().chain(&security.controller.sasl).filter_map(|login| match login {
        Credentials::Password { username, .. } => Some(username.as_str()),
        _ => None,
    })
}

/// Whether an ACL makes its principal an administrator or a broker.
fn controls_cluster(acl: &Acl) -> bool {
    acl.permission == Permission::Allow
        && acl.kind == ResourceKind::Cluster
        && matches!(acl.operation, Operation::All | Operation::Alter | Operation::ClusterAction)
}
