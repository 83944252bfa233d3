//! Makes ACLs, SCRAM credentials, quotas and group settings follow a mirror's source, or merges them with it.

use super::revocations::{Revocations, node_users, revocation_exemptions};
use super::sync::{accepted, checked};
use crate::controller::ControllerContext;
use crate::controller::configs::decide_configs;
use crate::controller::security::decide_security;
use crate::mirror::entries::{Base, Entries, EntryKey, EntryKind, Listing, Versions};
use crate::mirror::{Mirror, MirroredAcls, State};
use crate::{ConfigChange, MetadataRecord, Overrides, Refusal, ResourceType, SecurityChange};
use kq_base::collections::CollectMap;
use kq_config::mirror::MirrorSettings;
use kq_config::{excerpt, group_config};
use kq_security::acl::Permission;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of entries that one decision changes, and their size.
const UPDATES_MAX: usize = 2_000;
const UPDATE_BYTES_MAX: usize = 512 << 10;
/// Maximum number of differing entries of one kind that a status names.
const DIFFERENCES_MAX: usize = 1_000;

/// A change to an entry, to its base, or to both.
struct Update {
    key: EntryKey,
    /// The entry gets the source's `value`.
    is_written: bool,
    value: Option<String>,
    base: Option<Base>,
    /// A merge spares the entry, so it must not return to the primary.
    becomes_own: bool,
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

/// The records that take over a source's entries, and whether nothing is left for another decision. What this
/// cluster cannot accept is noted in the listing's warning, and what it keeps in the listing's differences.
pub fn decide_mirrored_entries(
    cx: &mut ControllerContext,
    name: &str,
    kind: EntryKind,
    is_merge: bool,
    listing: &mut Listing,
) -> Result<(Vec<MetadataRecord>, bool), Refusal> {
    let is_due = |mirror: &Mirror| if is_merge { mirror.is_merging() } else { mirror.state == State::Mirroring };
    let mirror = cx.image().mirror(name).filter(is_due);
    let settings = mirror.and_then(|mirror| MirrorSettings::read(&mirror.settings).ok());
    let Some(settings) = settings.filter(|settings| kind.is_copied(settings)) else {
        return Ok((Vec::new(), false));
    };
    let here = cx.image().entries_of_kind(kind);
    let mut updates = entry_updates(cx, name, kind, is_merge, &here, listing);
    updates.retain(|update| is_mirrored_entry(cx, &settings, &update.key));
    if kind == EntryKind::Group {
        listing.warning = drop_invalid_groups(cx, &mut updates).or(listing.warning.take());
    }
    if !is_merge {
        listing.differences = differences(&settings, kind, &here, listing, &updates);
    }
    if updates.is_empty() {
        return Ok((Vec::new(), true));
    }
    // If the changes take several decisions, no user has a right in between that they have neither before nor after.
    updates.sort_by_cached_key(Update::widens_access);
    let mut row = cx.image().tables().mirrored_acls.get_or_default(name).clone();
    let mut security = Vec::new();
    let mut configs = Vec::new();
    let mut bytes = 0;
    let mut is_done = true;
    let mut last_user: Option<String> = None;
    for (count, Update { key, is_written, value, base, becomes_own }) in updates.into_iter().enumerate() {
        // Only one of a user's credentials may have the base that shows a revocation, so they change together.
        let is_same_user = last_user.as_ref() == Some(&key.resource);
        if (count >= UPDATES_MAX || bytes > UPDATE_BYTES_MAX) && !is_same_user {
            is_done = false;
            break;
        }
        last_user = (kind == EntryKind::User).then(|| key.resource.clone());
        bytes += key.bytes() + value.as_deref().map_or(0, str::len);
        row.set_base(&key, base);
        if becomes_own {
            row.standby_entries.insert(key.clone());
        }
        if is_written && kind == EntryKind::Group {
            let values = vec![(key.name, value)];
            configs.push(ConfigChange { resource: ResourceType::Group, name: key.resource, values });
        } else if is_written {
            security.extend(key.security_change(value.as_deref()));
        }
    }
    let mut records = match kind {
        EntryKind::Group => accepted(decide_configs(cx, configs))?,
        _ => decide_security(cx.image(), security)?,
    };
    records.extend(cx.image().tables().mirrored_acls.replace(name, &row));
    Ok((checked(records), is_done))
}

fn entry_updates(
    cx: &ControllerContext,
    name: &str,
    kind: EntryKind,
    is_merge: bool,
    here: &Entries,
    listing: &Listing,
) -> Vec<Update> {
    let row = cx.image().tables().mirrored_acls.get_or_default(name);
    let bases = row.bases(kind);
    let is_primary = cx.image().tables().mirrors.get_or_default(name).is_primary;
    let is_left = |key: &EntryKey| is_primary && row.standby_entries.contains(key) && !here.contains_key(key);
    let keys: BTreeSet<&EntryKey> = bases.keys().chain(here.keys()).chain(listing.entries.keys()).collect();
    let versions_of = |key: &EntryKey| Versions {
        base: bases.get(key),
        here: here.get(key).map(|value| kind.fingerprint(value)),
        source: listing.entries.get(key).map(|value| kind.fingerprint(value)),
    };
    let own = keys.iter().filter(|key| kind == EntryKind::User && versions_of(key).is_own());
    let own_users: BTreeSet<String> = own.map(|key| key.resource.clone()).collect();
    let local_users: BTreeSet<&str> = cx.image().scram_users().collect();
    let revocations = Revocations::find(&bases, listing);
    let exemptions = revocation_exemptions(cx, name, kind);
    let records_own_entries = !is_primary;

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
        let is_revoked = revocations.contains(key);
        let is_spared = is_revoked && exemptions.contains(key) && versions.base.is_none_or(|base| !base.is_copy);
        let becomes_own = is_merge && records_own_entries && is_spared && versions.here.is_some() && key.is_storable();
        let takes_source = agrees
            || (is_revoked && !exemptions.contains(key))
            || (!is_barred && !is_separate && !becomes_own && versions.takes_source(kind, is_merge));
        let is_written = takes_source && versions.here != versions.source;
        let base = match is_separate {
            true => versions.source.clone().map(|fingerprint| Base { fingerprint, is_copy: false }),
            // Without a base, an exempt entry is the standby's own: a switch neither deletes it nor copies it back.
            false if is_revoked && records_own_entries => None,
            false => versions.next_base(takes_source),
        };
        if is_written || base.as_ref() != versions.base {
            let value = listing.entries.get(key).cloned();
            updates.push(Update { key: key.clone(), is_written, value, base, becomes_own });
        }
    }
    updates
}

/// Drops the updates of the groups whose settings would be invalid, and returns the reason for one of them.
fn drop_invalid_groups(cx: &ControllerContext, updates: &mut Vec<Update>) -> Option<String> {
    let mut groups: BTreeMap<String, Overrides> = BTreeMap::new();
    for Update { key, value, .. } in updates.iter().filter(|update| update.is_written) {
        let stored = cx.image().overrides(ResourceType::Group, &key.resource);
        let settings = groups.entry(key.resource.clone()).or_insert_with(|| stored.clone());
        match value {
            Some(value) => settings.insert(key.name.clone(), value.clone()),
            None => settings.remove(&key.name),
        };
    }
    let invalid: BTreeMap<String, _> = groups
        .into_iter()
        .filter_map(|(group, settings)| Some((group, group_config::check(cx.settings(), &settings).err()?)))
        .collect_map();
    updates.retain(|update| !invalid.contains_key(&update.key.resource));
    let (group, why) = invalid.first_key_value()?;
    Some(format!("those of group {} are invalid here: {why}", excerpt(group)))
}

fn is_mirrored_entry(cx: &ControllerContext, settings: &MirrorSettings, key: &EntryKey) -> bool {
    match key.kind {
        EntryKind::Acl => true,
        _ if !key.is_storable() => false,
        EntryKind::Quota => true,
        EntryKind::Group => settings.groups.matches(&key.resource),
        EntryKind::User => node_users(cx).all(|user| user != key.resource),
    }
}

/// Makes this cluster's ACLs and users the mirror's copies, so that its next rounds make them equal to the source's.
/// A standby keeps its own.
pub(super) fn adopt_local_entries(cx: &ControllerContext, name: &str, mirror: &Mirror) -> Vec<MetadataRecord> {
    let Ok(settings) = MirrorSettings::read(&mirror.settings) else { return Vec::new() };
    let stored = cx.image().tables().mirrored_acls.get_or_default(name);
    let (acls, copied, seen) = Default::default();
    let mut row = MirroredAcls { acls, copied, seen, ..stored.clone() };
    let own = if mirror.is_primary { BTreeSet::new() } else { cx.image().standby_entries(name) };
    for kind in [EntryKind::Acl, EntryKind::User].into_iter().filter(|kind| kind.is_copied(&settings)) {
        let exemptions = revocation_exemptions(cx, name, kind);
        for (key, value) in cx.image().entries_of_kind(kind) {
            if is_mirrored_entry(cx, &settings, &key) && !own.contains(&key) {
                let is_exempt = !mirror.is_primary && stored.seen.contains_key(&key) && exemptions.contains(&key);
                row.set_base(&key, Some(Base { fingerprint: kind.fingerprint(&value), is_copy: !is_exempt }));
            }
        }
    }
    cx.image().tables().mirrored_acls.replace(name, &row)
}

/// Describes the entries that still differ from the source's after `updates`. It shows no values, which need other rights.
fn differences(
    settings: &MirrorSettings,
    kind: EntryKind,
    here: &Entries,
    listing: &Listing,
    updates: &[Update],
) -> Vec<String> {
    let all = here.keys().chain(listing.entries.keys());
    let mut keys: BTreeSet<&EntryKey> = all.filter(|key| here.get(*key) != listing.entries.get(*key)).collect();
    keys.retain(|key| !listing.unread.contains(&key.resource));
    keys.retain(|key| kind != EntryKind::Group || settings.groups.matches(&key.resource));
    for update in updates.iter().filter(|update| update.is_written) {
        keys.remove(&update.key);
    }

    let mut lines = Vec::new();
    for &key in keys.iter().take(DIFFERENCES_MAX) {
        let reason = match (here.get(key), listing.entries.get(key)) {
            (None, _) => "only the source has it",
            (_, None) => "only this cluster has it",
            _ if kind == EntryKind::User => "its password was set in this cluster",
            _ => "it has another value in this cluster",
        };
        lines.push(format!("{} does not follow the source: {reason}", key.label()));
    }
    if keys.len() > DIFFERENCES_MAX {
        lines.push(format!("{} more {} do not follow the source", keys.len() - DIFFERENCES_MAX, kind.plural()));
    }
    lines
}
