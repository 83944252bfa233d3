//! ACLs, SCRAM credentials, quotas and group settings in one form, and the rules by which they follow a source.

use super::MirroredAcls;
use crate::codec::fields::Text;
use crate::record::ConfigRecord;
use crate::{Image, ResourceType, SecurityChange};
use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kq_config::excerpt;
use std::collections::{BTreeMap, BTreeSet};

/// A longer key does not fit into the name of a row's field.
const KEY_BYTES_MAX: usize = 32_000;

/// The discriminant is the resource type of the kind's stored records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(i8)]
pub enum EntryKind {
    Acl = -1,
    Quota = -2,
    User = -3,
    Group = 32,
}

impl EntryKind {
    pub const ALL: [EntryKind; 4] = [EntryKind::Acl, EntryKind::User, EntryKind::Quota, EntryKind::Group];

    fn from_code(code: i8) -> Option<EntryKind> {
        EntryKind::ALL.into_iter().find(|kind| *kind as i8 == code)
    }

    pub fn is_copied(self, settings: &super::MirrorSettings) -> bool {
        match self {
            EntryKind::Acl => settings.copies_acls,
            EntryKind::Quota => settings.copies_quotas,
            EntryKind::User => settings.copies_users,
            EntryKind::Group => !settings.groups.is_empty(),
        }
    }

    pub fn plural(self) -> &'static str {
        match self {
            EntryKind::Acl => "ACLs",
            EntryKind::Quota => "quotas",
            EntryKind::User => "users",
            EntryKind::Group => "group settings",
        }
    }

    /// What a mirror remembers of a value. Its row is not secret, so it has only a digest of a credential.
    pub fn fingerprint(self, value: &str) -> String {
        if self == EntryKind::User { STANDARD.encode(digest(&SHA256, value.as_bytes())) } else { value.to_owned() }
    }
}

/// The names of an entry's stored record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryKey {
    pub kind: EntryKind,
    pub resource: String,
    pub name: String,
}

impl EntryKey {
    pub fn of_group(group: &str, name: &str) -> EntryKey {
        EntryKey { kind: EntryKind::Group, resource: group.to_owned(), name: name.to_owned() }
    }

    pub fn bytes(&self) -> usize {
        self.resource.len() + self.name.len()
    }

    pub fn to_text(&self) -> String {
        self.to_stored()
    }

    pub fn parse(text: &str) -> Option<EntryKey> {
        EntryKey::from_stored(text).filter(EntryKey::is_storable)
    }

    pub fn is_storable(&self) -> bool {
        self.bytes() <= KEY_BYTES_MAX
    }

    /// Names the entry for an operator.
    pub fn label(&self) -> String {
        match self.security_change(None) {
            Some(SecurityChange::RemoveAcl(acl)) => format!("ACL {}", excerpt(&acl.to_string())),
            Some(SecurityChange::Credential { user, .. }) => format!("user {} ({})", excerpt(&user), self.name),
            Some(SecurityChange::Quota { entity, kind, .. }) => {
                let components = entity.components().into_iter();
                let names: Vec<String> =
                    components.map(|(part, name)| format!("{part} {}", excerpt(name.unwrap_or("<default>")))).collect();
                format!("quota {} of {}", kind.name(), names.join(" and "))
            }
            _ => format!("{} of group {}", excerpt(&self.name), excerpt(&self.resource)),
        }
    }

    /// The change that sets or deletes the entry. `None` for a group setting.
    pub(crate) fn security_change(&self, value: Option<&str>) -> Option<SecurityChange> {
        SecurityChange::decode(&ConfigRecord {
            resource_type: self.kind as i8,
            resource_name: self.resource.as_str().into(),
            name: self.name.as_str().into(),
            value: value.map(Into::into),
        })
    }
}

impl Text for EntryKey {
    const EXPECTED: &'static str = "the key of a mirrored entry";

    fn to_stored(&self) -> String {
        format!("{} {} {} {}", self.kind as i8, self.resource.len(), self.resource, self.name)
    }

    fn from_stored(text: &str) -> Option<EntryKey> {
        let mut words = text.splitn(3, ' ');
        let kind = EntryKind::from_code(words.next()?.parse().ok()?)?;
        let length = words.next()?.parse().ok()?;
        let (resource, rest) = words.next()?.split_at_checked(length)?;
        Some(EntryKey { kind, resource: resource.to_owned(), name: rest.strip_prefix(' ')?.to_owned() })
    }
}

/// Entries with their stored values, which for credentials are secret.
pub type Entries = BTreeMap<EntryKey, String>;

/// The entry that a change sets.
pub fn entry_of(change: SecurityChange) -> Option<(EntryKey, String)> {
    let record = change.encode();
    let kind = EntryKind::from_code(record.resource_type)?;
    let key = EntryKey { kind, resource: record.resource_name.to_string(), name: record.name.to_string() };
    Some((key, record.value?.to_string()))
}

/// A source's entries of one kind.
#[derive(Debug, Default)]
pub struct Listing {
    pub entries: Entries,
    /// The resources whose entries are unknown, and so stay as they are.
    pub unread: BTreeSet<String>,
    /// The users that each cluster has created for itself, such as its administrator.
    pub separate: BTreeSet<String>,
    /// Why something is left out.
    pub warning: Option<String>,
    /// A sentence for each entry that stays different in this cluster.
    pub differences: Vec<String>,
}

/// What the source last had for a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Base {
    pub fingerprint: String,
    /// The mirror has created or adopted the entry here.
    pub is_copy: bool,
}

/// One key in three places. `here` and `source` are fingerprints.
pub(crate) struct Versions<'a> {
    pub base: Option<&'a Base>,
    pub here: Option<String>,
    pub source: Option<String>,
}

impl Versions<'_> {
    fn is_base(&self, version: Option<&str>) -> bool {
        version == self.base.map(|base| base.fingerprint.as_str())
    }

    /// Whether this cluster has created, changed or deleted the entry itself.
    pub(crate) fn is_own(&self) -> bool {
        !self.is_base(self.here.as_deref()) || self.base.is_some_and(|base| !base.is_copy)
    }

    /// Whether this cluster gets the source's version. A revocation also reaches entries for which this is false.
    pub(crate) fn takes_source(&self, kind: EntryKind, is_merge: bool) -> bool {
        if is_merge {
            !self.is_base(self.source.as_deref()) && (self.source.is_none() || self.is_base(self.here.as_deref()))
        } else {
            // A missing DENY grants access, so a running mirror restores its source's ACLs.
            !self.is_own() || (kind == EntryKind::Acl && self.here.is_none())
        }
    }

    pub(crate) fn next_base(&self, takes_source: bool) -> Option<Base> {
        // A merge has to find the deletions and changes that this cluster's own entry has not followed.
        if !takes_source && self.here.is_some() && (self.source.is_none() || self.is_base(self.here.as_deref())) {
            return self.base.cloned();
        }
        let is_copy = takes_source || self.base.is_some_and(|base| base.is_copy);
        self.source.clone().map(|fingerprint| Base { fingerprint, is_copy })
    }
}

impl MirroredAcls {
    pub fn bases(&self, kind: EntryKind) -> BTreeMap<EntryKey, Base> {
        let mut bases = BTreeMap::new();
        for (entries, is_copy) in [(&self.seen, false), (&self.copied, true)] {
            for (key, fingerprint) in entries.iter().filter(|(key, _)| key.kind == kind) {
                bases.insert(key.clone(), Base { fingerprint: fingerprint.clone(), is_copy });
            }
        }
        if kind == EntryKind::Acl {
            let acls = self.acls.iter().cloned().map(SecurityChange::AddAcl).filter_map(entry_of);
            bases.extend(acls.map(|(key, fingerprint)| (key, Base { fingerprint, is_copy: true })));
        }
        bases
    }

    pub(crate) fn set_base(&mut self, key: &EntryKey, base: Option<Base>) {
        self.seen.remove(key);
        self.copied.remove(key);
        if let Some(SecurityChange::RemoveAcl(acl)) = key.security_change(None) {
            if base.as_ref().is_some_and(|base| base.is_copy) {
                self.acls.insert(acl);
                return;
            }
            self.acls.remove(&acl);
        }
        if let Some(base) = base {
            let entries = if base.is_copy { &mut self.copied } else { &mut self.seen };
            entries.insert(key.clone(), base.fingerprint);
        }
    }
}

impl Image {
    pub(crate) fn entries_of_kind(&self, kind: EntryKind) -> Entries {
        let mut entries = Entries::new();
        match kind {
            EntryKind::Acl => {
                entries.extend(self.acls().iter().cloned().map(SecurityChange::AddAcl).filter_map(entry_of));
            }
            EntryKind::Quota => {
                for (entity, limits) in self.quotas().entries() {
                    for (kind, limit) in limits {
                        entries.extend(entry_of(SecurityChange::Quota {
                            entity: entity.clone(),
                            kind,
                            limit: Some(limit),
                        }));
                    }
                }
            }
            EntryKind::User => {
                for ((user, mechanism), credential) in &self.security().credentials {
                    let user = user.clone();
                    let mechanism = *mechanism;
                    let credential = Some(credential.clone());
                    entries.extend(entry_of(SecurityChange::Credential { user, mechanism, credential }));
                }
            }
            EntryKind::Group => {
                for group in self.configured(ResourceType::Group) {
                    let settings = self.overrides(ResourceType::Group, group).iter();
                    entries.extend(settings.map(|(name, value)| (EntryKey::of_group(group, name), value.clone())));
                }
            }
        }
        entries
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One key's base and its value here. The empty text is no entry.
    struct Standby(Option<Base>, &'static str);

    impl Standby {
        fn round(&mut self, source: &'static str, is_merge: bool) -> &'static str {
            let version = |text: &str| (!text.is_empty()).then(|| text.to_owned());
            let versions = Versions { base: self.0.as_ref(), here: version(self.1), source: version(source) };
            let takes_source = versions.takes_source(EntryKind::User, is_merge);
            *self = Standby(versions.next_base(takes_source), if takes_source { source } else { self.1 });
            self.1
        }
    }

    #[test]
    fn in_a_merge_a_deletion_wins_and_then_this_cluster() {
        for (base, here, source, merged) in [
            ("", "", "a", "a"),
            ("", "a", "", "a"),
            ("a", "a", "b", "b"),
            ("a", "", "a", ""),
            ("a", "", "b", ""),
            ("a", "b", "", ""),
            ("a", "b", "c", "b"),
        ] {
            let mut standby = Standby(None, "");
            assert_eq!(standby.round(base, false), base);
            standby.1 = here;
            assert_eq!([standby.round(source, true), standby.round(source, true)], [merged; 2]);
        }
    }

    #[test]
    fn an_entry_that_existed_here_follows_only_in_a_merge() {
        for later in ["", "b"] {
            let mut standby = Standby(None, "a");
            assert_eq!(["a", later, later].map(|source| standby.round(source, false)), ["a"; 3]);
            assert_eq!(standby.round(later, true), later);
        }
    }

    #[test]
    fn a_key_may_have_spaces_and_an_empty_resource() {
        for key in [EntryKey::of_group("", "a b"), EntryKey::of_group(" 1 é", "c")] {
            assert_eq!(EntryKey::from_stored(&key.to_stored()), Some(key));
        }
    }
}
