//! What a standby has for itself. A failback takes none of it to the primary, and leaves it as it is.

use super::entries::{EntryKey, EntryKind};
use super::{Mirror, MirrorSettings, MirroredAcls, State};
use crate::{Image, MetadataRecord};
use kq_base::collections::CollectMap;
use kq_base::types::TopicId;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum size of the names of the entries that are listed. They are part of the decision that stops a mirror.
const ENTRY_BYTES_MAX: usize = 256 << 10;

impl Mirror {
    pub fn is_running(&self) -> bool {
        matches!(self.state, State::Mirroring | State::Paused)
    }
}

impl Image {
    /// The topics that the mirror `name` has not carried, apart from those that were created since it has stopped.
    pub fn standby_topics(&self, name: &str, mirror: &Mirror) -> BTreeMap<String, TopicId> {
        let listed = &self.tables().mirrored_acls.get_or_default(name).standby_topics;
        let settings = MirrorSettings::read(&mirror.settings).ok();
        let is_excluded = |topic: &str| settings.as_ref().is_some_and(|settings| !settings.topics.matches(topic));
        let own = self.topics().filter(|topic| match self.mirrored_row_of(topic.id) {
            Some(row) if row.mirror != name || (row.is_stopped_alone && is_excluded(&topic.name)) => true,
            _ if !mirror.is_running() => listed.get(&topic.name) == Some(&topic.id),
            Some(row) => row.state == State::Stopped && is_excluded(&topic.name),
            None => true,
        });
        own.map(|topic| (topic.name.clone(), topic.id)).collect_map()
    }

    /// The ACLs, users, quotas and group settings that were this cluster's own when the mirror `name` stopped, or that
    /// only another mirror has carried.
    pub fn standby_entries(&self, name: &str) -> BTreeSet<EntryKey> {
        let rows = &self.tables().mirrored_acls;
        let own = rows.get_or_default(name);
        let mut entries = own.standby_entries.clone();
        for (_, other) in rows.iter().filter(|(other, _)| *other != name) {
            for kind in EntryKind::ALL {
                let carried = own.bases(kind);
                entries.extend(other.bases(kind).into_keys().filter(|key| !carried.contains_key(key)));
            }
        }
        entries
    }

    /// The records that list this cluster's own topics and entries, if the change to `next` stops the mirror `name`.
    pub(crate) fn standby_records(&self, name: &str, next: &Mirror) -> Vec<MetadataRecord> {
        let stops = |stored: &&Mirror| stored.is_running() && next.state == State::Stopped && !stored.is_primary;
        let stored = self.tables().mirrors.get(name).filter(stops);
        let Some((stored, Ok(settings))) = stored.map(|stored| (stored, MirrorSettings::read(&stored.settings))) else {
            return Vec::new();
        };
        let mut row = MirroredAcls {
            standby_topics: self.standby_topics(name, stored),
            standby_entries: BTreeSet::new(),
            ..self.tables().mirrored_acls.get_or_default(name).clone()
        };
        let mut bytes = 0;
        for kind in EntryKind::ALL.into_iter().filter(|kind| kind.is_copied(&settings)) {
            let carried = row.bases(kind);
            for key in
                self.entries_of_kind(kind).into_keys().filter(|key| !carried.contains_key(key) && key.is_storable())
            {
                bytes += key.bytes();
                row.standby_entries.extend((bytes <= ENTRY_BYTES_MAX).then_some(key));
            }
        }
        row.has_unlisted_entries = bytes > ENTRY_BYTES_MAX;
        self.tables().mirrored_acls.replace(name, &row)
    }
}
