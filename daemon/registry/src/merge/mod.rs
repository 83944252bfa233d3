//! Carries the schema IDs that only a fenced cluster has assigned over to the active one, for a fail-back.

#[cfg(test)]
mod tests;

use crate::api::version_record;
use crate::error::excerpt;
use crate::schema::{Guid, Reference, Schema};
use crate::store::{Change, Content, Entry as Version, Key, Record, Registry, State, context_of, parse};
use std::collections::{BTreeMap, BTreeSet};

/// The IDs left free below a new one, because the active registry goes on assigning IDs during the merge.
const CONCURRENT_IDS_MAX: i32 = 1000;

/// The key and the value of a record of `_schemas`.
pub type Entry = (Vec<u8>, Option<Vec<u8>>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Merged {
    /// To be appended to the active cluster's topic, in this order.
    pub records: Vec<Entry>,
    pub warnings: Vec<String>,
}

/// A subject and a version number.
type Place = (String, i32);

/// What the active cluster's log shows of its versions, including permanently deleted ones.
#[derive(Default)]
struct History {
    /// By context and ID.
    meanings: BTreeMap<(String, i32), Vec<(Guid, Schema)>>,
    /// For each place, whether the log has more than tombstones for it.
    places: BTreeMap<Place, bool>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Meaning {
    Unknown,
    Same,
    Other,
}

impl History {
    fn read(log: &[Entry]) -> History {
        let mut history = History::default();
        for change in log.iter().filter_map(|(key, value)| parse(key, value.as_deref()).ok().flatten()) {
            let Change { key: Key::Schema { subject, version }, value, .. } = change else { continue };
            let context = context_of(&subject).to_owned();
            *history.places.entry((subject, version)).or_default() |= value.is_some();
            if let Some(Content::Version(value)) = value {
                history.meanings.entry((context, value.id)).or_default().push((value.guid, value.schema));
            }
        }
        history
    }

    /// What the ID of one of the old cluster's versions stands for here.
    fn meaning(&self, version: &Version) -> Meaning {
        match self.meanings.get(&(context_of(&version.subject).to_owned(), version.id)) {
            None => Meaning::Unknown,
            Some(all) if all.iter().any(|(guid, schema)| has_schema(version, *guid, schema)) => Meaning::Same,
            Some(_) => Meaning::Other,
        }
    }
}

/// A version of the old cluster as the active one gets it.
struct Transfer<'a> {
    original: &'a Version,
    place: Place,
    id: i32,
    is_deleted: bool,
}

struct Clusters<'a> {
    active: &'a State,
    old: &'a State,
    history: History,
}

/// Compares all records of both clusters' topics. Once the result is appended, another call returns no records.
pub fn merge(active: &[Entry], old: &[Entry]) -> Merged {
    let registries = (replay(active), replay(old));
    let states = (registries.0.read(), registries.1.read());
    let clusters = Clusters { active: &states.0, old: &states.1, history: History::read(active) };
    let mut warnings = clusters.conflicts();
    let transfers = clusters.plan(&mut warnings);
    let mut records = Vec::new();
    if clusters.old.highest_id() > clusters.active.highest_id() {
        records.push(Record::highest_id(clusters.old.highest_id()));
    }
    // A schema's references have lower IDs, so an interrupted append leaves none missing.
    let mut ordered: Vec<&Transfer<'_>> = transfers.values().collect();
    ordered.sort_by_key(|transfer| transfer.original.id);
    records.extend(ordered.into_iter().map(|transfer| clusters.record(transfer, &transfers)));
    Merged { records: records.into_iter().map(|record| (record.key, record.value)).collect(), warnings }
}

impl<'a> Clusters<'a> {
    fn conflicts(&self) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let mut warnings = Vec::new();
        for version in self.old.all().filter(|it| self.history.meaning(it) == Meaning::Other) {
            if seen.insert((context_of(&version.subject), version.id)) {
                warnings.push(format!(
                    "schema ID {} has two meanings: records written with the old cluster's {} are read with the \
                     active cluster's schema",
                    version.id,
                    describe(&place_of(version))
                ));
            }
        }
        warnings
    }

    /// The versions whose IDs the active cluster lacks, and those of their references that it lacks.
    fn missing(&self) -> BTreeMap<Place, &'a Version> {
        let mut pending: Vec<&'a Version> =
            self.old.all().filter(|it| self.history.meaning(it) == Meaning::Unknown).collect();
        let mut missing = BTreeMap::new();
        while let Some(version) = pending.pop() {
            if missing.insert(place_of(version), version).is_none() {
                let targets = version.stored.schema.references.iter().filter_map(|it| self.target(version, it));
                pending.extend(targets.filter(|target| self.counterpart(target).is_none()));
            }
        }
        missing
    }

    fn target(&self, from: &Version, reference: &Reference) -> Option<&'a Version> {
        self.old.version(&State::qualify(&reference.subject, &from.subject), reference.version)
    }

    /// Where the active cluster has the schema of one of the old cluster's versions.
    fn counterpart(&self, version: &Version) -> Option<Place> {
        let in_place = self.active.version(&version.subject, version.version).filter(|it| it.id == version.id);
        let is_same = |it: &&Version| {
            context_of(&it.subject) == context_of(&version.subject)
                && has_schema(version, it.stored.guid, &it.stored.schema)
        };
        in_place.into_iter().chain(self.active.with_id(version.id)).find(is_same).map(place_of)
    }

    /// The transfers, by their places in the old cluster.
    fn plan(&self, warnings: &mut Vec<String>) -> BTreeMap<Place, Transfer<'a>> {
        let mut highest_shared: BTreeMap<&str, i32> = BTreeMap::new();
        for version in self.old.all().filter(|it| self.history.meaning(it) == Meaning::Same) {
            let highest = highest_shared.entry(context_of(&version.subject)).or_default();
            *highest = version.id.max(*highest);
        }
        let mut spare_id = self.active.highest_id().max(self.old.highest_id()).saturating_add(CONCURRENT_IDS_MAX);
        // The places are in order, so each subject keeps its highest number.
        let mut last_numbers: BTreeMap<String, i32> = self.history.places.keys().cloned().collect();
        let mut transfers: BTreeMap<Place, Transfer<'a>> = BTreeMap::new();
        for (from, original) in self.missing() {
            let meaning = self.history.meaning(original);
            // After compaction, a permanent delete shows only as a tombstone, and later only as a gap among the IDs.
            // Neither is proof, so the ID is kept readable in a soft-deleted version.
            let may_be_erased = meaning == Meaning::Same
                || self.history.places.get(&from) == Some(&false)
                || highest_shared.get(context_of(&from.0)).is_some_and(|highest| original.id < *highest);
            let last = (from.0.clone(), last_numbers.get(&from.0).copied().unwrap_or(0));
            let is_next = last.1.checked_add(1) == Some(from.1)
                && (last.1 == 0 || self.agree_on(&last) || transfers.get(&last).is_some_and(|it| it.place == last));
            let (subject, last_number) = if is_next && meaning == Meaning::Unknown && !may_be_erased {
                last
            } else {
                let subject = format!("{}.unreplicated", from.0);
                let number = last_numbers.get(&subject).copied().unwrap_or(0);
                (subject, number)
            };
            let id = if meaning == Meaning::Other { spare_id.checked_add(1) } else { Some(original.id) };
            let Some((id, number)) = id.zip(last_number.checked_add(1)) else {
                warnings.push(format!("{} is not kept, because no ID or version number is left", describe(&from)));
                continue;
            };
            spare_id = spare_id.max(id);
            last_numbers.insert(subject.clone(), number);
            let is_deleted = original.is_deleted || may_be_erased;
            transfers.insert(from, Transfer { original, place: (subject, number), id, is_deleted });
        }
        transfers
    }

    /// Whether both clusters have the same version at a place, and it is not deleted in the active one alone.
    fn agree_on(&self, (subject, number): &Place) -> bool {
        self.active.version(subject, *number).zip(self.old.version(subject, *number)).is_some_and(|(active, old)| {
            has_schema(old, active.stored.guid, &active.stored.schema) && (old.is_deleted || !active.is_deleted)
        })
    }

    fn record(&self, transfer: &Transfer<'_>, transfers: &BTreeMap<Place, Transfer<'_>>) -> Record {
        let original = transfer.original;
        let mut schema = Schema::clone(&original.stored.schema);
        for reference in &mut schema.references {
            let Some(target) = self.target(original, reference) else { continue };
            let from = place_of(target);
            let to = transfers.get(&from).map(|it| it.place.clone()).or_else(|| self.counterpart(target));
            if let Some((subject, number)) = to.filter(|to| *to != from) {
                // A subject without a context would inherit the referrer's.
                let is_plain = State::qualify(&subject, &original.subject) == subject;
                reference.subject = if is_plain { subject } else { format!(":.:{subject}") };
                reference.version = number;
            }
        }
        let mut rest = original.other_fields.as_deref().cloned().unwrap_or_default();
        rest.insert("deleted".into(), transfer.is_deleted.into());
        if schema != *original.stored.schema {
            // Records may name the schema by its GUID, which depends on the references.
            rest.insert("guid".into(), original.stored.guid.to_string().into());
        }
        version_record(&transfer.place.0, transfer.place.1, transfer.id, &schema, rest)
    }
}

fn replay(log: &[Entry]) -> Registry {
    let registry = Registry::default();
    for (offset, (key, value)) in (0_i64..).zip(log) {
        // The cluster's own registry logs the records that it skips.
        let _ = registry.replay(offset, key, value.as_deref());
    }
    registry
}

fn has_schema(version: &Version, guid: Guid, schema: &Schema) -> bool {
    let own = &version.stored;
    *own.schema == *schema || (own.guid == guid && own.schema.schema_type == schema.schema_type)
}

fn place_of(version: &Version) -> Place {
    (version.subject.to_string(), version.version)
}

fn describe((subject, number): &Place) -> String {
    format!("version {number} of subject '{}'", excerpt(subject))
}
