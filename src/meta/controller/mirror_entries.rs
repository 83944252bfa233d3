//! Makes ACLs, SCRAM credentials, quotas and group settings follow a mirror's source, or merges them with it.

use super::mirror_sync::{accepted, checked};
use super::{ConfigChange, Controller};
use crate::collections::CollectMap;
use crate::config::mirror::MirrorSettings;
use crate::config::security::Credentials;
use crate::config::{excerpt, group_config};
use crate::meta::mirror::entries::{Base, EntryKey, EntryKind, Listing, Versions};
use crate::meta::mirror::{Mirror, MirroredAcls, State};
use crate::meta::{MetadataRecord, Overrides, Refusal, ResourceType, SecurityChange};
use crate::security::acl::Permission;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of entries that one decision changes, and their size.
const UPDATES_MAX: usize = 2_000;
const UPDATE_BYTES_MAX: usize = 512 << 10;

/// A change to an entry, to its base, or to both.
struct Update {
    key: EntryKey,
    /// The entry gets the source's `value`.
    is_written: bool,
    value: Option<String>,
    base: Option<Base>,
}

impl Update {
    fn widens_access(&self) -> bool {
        match self.key.security_change(self.value.as_deref()) {
            Some(SecurityChange::AddAcl(acl)) => acl.permission == Permission::Allow,
            Some(SecurityChange::RemoveAcl(acl)) => acl.permission == Permission::Deny,
            _ => false,
        }
    }
}

impl Controller {
    /// The records that take over a source's entries, and whether nothing is left for another decision. What this
    /// cluster cannot accept is noted in the listing's warning.
    pub(crate) fn decide_mirrored_entries(
        &mut self,
        name: &str,
        kind: EntryKind,
        is_merge: bool,
        listing: &mut Listing,
    ) -> Result<(Vec<MetadataRecord>, bool), Refusal> {
        let is_due = |mirror: &Mirror| if is_merge { mirror.is_merging() } else { mirror.state == State::Mirroring };
        let mirror = self.state.mirror(name).filter(is_due);
        let settings = mirror.and_then(|mirror| MirrorSettings::read(&mirror.settings).ok());
        let Some(settings) = settings.filter(|settings| kind.is_copied(settings)) else {
            return Ok((Vec::new(), false));
        };
        let mut updates = self.entry_updates(name, kind, is_merge, listing);
        updates.retain(|update| self.is_mirrored_entry(&settings, &update.key));
        if kind == EntryKind::Group {
            listing.warning = self.drop_invalid_groups(&mut updates).or(listing.warning.take());
        }
        if updates.is_empty() {
            return Ok((Vec::new(), true));
        }
        // If the changes take several decisions, no user has a right in between that they have neither before nor after.
        updates.sort_by_cached_key(Update::widens_access);
        let mut row = self.state.tables().mirrored_acls.get_or_default(name).clone();
        let (mut security, mut configs, mut bytes, mut is_done) = (Vec::new(), Vec::new(), 0, true);
        for (count, Update { key, is_written, value, base }) in updates.into_iter().enumerate() {
            if count == UPDATES_MAX || bytes > UPDATE_BYTES_MAX {
                is_done = false;
                break;
            }
            bytes += key.bytes() + value.as_deref().map_or(0, str::len);
            row.set_base(&key, base);
            if is_written && kind == EntryKind::Group {
                let values = vec![(key.name, value)];
                configs.push(ConfigChange { resource: ResourceType::Group, name: key.resource, values });
            } else if is_written {
                security.extend(key.security_change(value.as_deref()));
            }
        }
        let mut records = match kind {
            EntryKind::Group => accepted(self.decide_configs(self.now, configs))?,
            _ => self.decide_security(security)?,
        };
        records.extend(self.state.tables().mirrored_acls.replace(name, &row));
        Ok((checked(records), is_done))
    }

    fn entry_updates(&self, name: &str, kind: EntryKind, is_merge: bool, listing: &Listing) -> Vec<Update> {
        let row = self.state.tables().mirrored_acls.get_or_default(name);
        let (bases, here) = (row.bases(kind), self.state.entries_of_kind(kind));
        let is_primary = self.state.tables().mirrors.get_or_default(name).is_primary;
        let is_left = |key: &EntryKey| is_primary && row.standby_entries.contains(key) && !here.contains_key(key);
        let keys: BTreeSet<&EntryKey> = bases.keys().chain(here.keys()).chain(listing.entries.keys()).collect();
        let versions_of = |key: &EntryKey| Versions {
            base: bases.get(key),
            here: here.get(key).map(|value| kind.fingerprint(value)),
            source: listing.entries.get(key).map(|value| kind.fingerprint(value)),
        };
        let own = keys.iter().filter(|key| kind == EntryKind::User && versions_of(key).is_own());
        let own_users: BTreeSet<String> = own.map(|key| key.resource.clone()).collect();
        let local_users: BTreeSet<&str> = self.state.scram_users().collect();
        let mut updates = Vec::new();
        for key in keys.into_iter().filter(|key| !listing.unread.contains(&key.resource) && !is_left(key)) {
            let versions = versions_of(key);
            // Another mechanism would give one of this cluster's users a second password.
            let is_barred = versions.here.is_none() && own_users.contains(&key.resource);
            let is_separate = listing.separate.contains(&key.resource) && local_users.contains(key.resource.as_str());
            // Settings that agree follow from here on, which is how a reversed mirror takes them over.
            let agrees = matches!(kind, EntryKind::Quota | EntryKind::Group)
                && versions.base.is_none()
                && versions.here == versions.source;
            let takes_source = agrees || (!is_barred && !is_separate && versions.takes_source(kind, is_merge));
            let is_written = takes_source && versions.here != versions.source;
            let base = match is_separate {
                true => versions.source.clone().map(|fingerprint| Base { fingerprint, is_copy: false }),
                false => versions.next_base(takes_source),
            };
            if is_written || base.as_ref() != versions.base {
                updates.push(Update { key: key.clone(), is_written, value: listing.entries.get(key).cloned(), base });
            }
        }
        updates
    }

    /// Drops the updates of the groups whose settings would be invalid, and returns the reason for one of them.
    fn drop_invalid_groups(&self, updates: &mut Vec<Update>) -> Option<String> {
        let mut groups: BTreeMap<String, Overrides> = BTreeMap::new();
        for Update { key, value, .. } in updates.iter().filter(|update| update.is_written) {
            let stored = self.state.overrides(ResourceType::Group, &key.resource);
            let settings = groups.entry(key.resource.clone()).or_insert_with(|| stored.clone());
            match value {
                Some(value) => settings.insert(key.name.clone(), value.clone()),
                None => settings.remove(&key.name),
            };
        }
        let invalid: BTreeMap<String, _> = groups
            .into_iter()
            .filter_map(|(group, settings)| Some((group, group_config::check(&self.settings, &settings).err()?)))
            .collect_map();
        updates.retain(|update| !invalid.contains_key(&update.key.resource));
        let (group, why) = invalid.first_key_value()?;
        Some(format!("those of group {} are invalid here: {why}", excerpt(group)))
    }

    fn is_mirrored_entry(&self, settings: &MirrorSettings, key: &EntryKey) -> bool {
        match key.kind {
            EntryKind::Acl => true,
            _ if !key.is_storable() => false,
            EntryKind::Quota => true,
            EntryKind::Group => settings.groups.matches(&key.resource),
            EntryKind::User => {
                let security = &self.settings.security;
                let mut logins = security.inter_broker.sasl.iter().chain(&security.controller.sasl);
                !logins
                    .any(|login| matches!(login, Credentials::Password { username, .. } if *username == key.resource))
            }
        }
    }

    /// Makes this cluster's ACLs and users the mirror's copies, so that its next rounds make them equal to the source's.
    /// A standby keeps its own.
    pub(super) fn adopt_local_entries(&self, name: &str, mirror: &Mirror) -> Vec<MetadataRecord> {
        let Ok(settings) = MirrorSettings::read(&mirror.settings) else { return Vec::new() };
        let stored = self.state.tables().mirrored_acls.get_or_default(name).clone();
        let (acls, copied, seen) = Default::default();
        let mut row = MirroredAcls { acls, copied, seen, ..stored };
        let own = if mirror.is_primary { BTreeSet::new() } else { self.state.standby_entries(name) };
        for kind in [EntryKind::Acl, EntryKind::User].into_iter().filter(|kind| kind.is_copied(&settings)) {
            for (key, value) in self.state.entries_of_kind(kind) {
                if self.is_mirrored_entry(&settings, &key) && !own.contains(&key) {
                    row.set_base(&key, Some(Base { fingerprint: kind.fingerprint(&value), is_copy: true }));
                }
            }
        }
        self.state.tables().mirrored_acls.replace(name, &row)
    }
}
