//! Subjects, versions and settings, with indexes by ID, by GUID and by reference. No schema is parsed during replay.

use super::record::{Change, Content, Key, Record, Setting, Settings, VersionValue};
use crate::error::excerpt;
use crate::schema::{Guid, Schema, read_int};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::{Arc, OnceLock};

/// The context of a subject that names none.
const DEFAULT_CONTEXT: &str = ".";

/// A schema that the registry has accepted. The versions that share its ID share it.
pub(crate) struct Stored {
    pub schema: Arc<Schema>,
    pub guid: Guid,
    /// The digest of its meaning, once a lookup has needed it.
    pub meaning: OnceLock<Guid>,
}

/// A version of a subject.
#[derive(Clone)]
pub(crate) struct Entry {
    pub subject: Arc<str>,
    pub version: i32,
    pub id: i32,
    pub is_deleted: bool,
    pub stored: Arc<Stored>,
    /// Fields of the record that other registries have written.
    pub other_fields: Option<Arc<Settings>>,
}

/// A subject and a version.
type Position = (Arc<str>, i32);

#[derive(Default)]
pub(crate) struct State {
    versions: BTreeMap<Position, Entry>,
    by_id: BTreeSet<(i32, Position)>,
    by_guid: BTreeSet<(Guid, Position)>,
    /// A referenced version, and a version that references it.
    referrers: BTreeSet<(Position, Position)>,
    settings: BTreeMap<(Setting, Option<String>), Settings>,
    /// The spellings in the log that differ from kq's. Compaction compares bytes, so each needs its own tombstone.
    spellings: BTreeMap<Key, BTreeSet<Vec<u8>>>,
    highest_id: i32,
    /// The highest `seq` among Redpanda's keys.
    last_seq: Option<i64>,
}

/// The context of a subject such as `:.sales:orders`. Each context has its own IDs in Confluent's registry.
pub(crate) fn context_of(subject: &str) -> &str {
    let context = subject.strip_prefix(':').filter(|rest| rest.starts_with('.'));
    context.map_or(DEFAULT_CONTEXT, |rest| rest.split(':').next().unwrap_or(rest))
}

fn first_position() -> Position {
    (Arc::from(""), i32::MIN)
}

impl Entry {
    fn position(&self) -> Position {
        (Arc::clone(&self.subject), self.version)
    }

    fn guids(&self) -> impl Iterator<Item = Guid> {
        std::iter::once(self.stored.guid).chain(self.stored.schema.former_guid())
    }

    /// The schema for a reader in the context of `subject`. Its references name their context if that is another.
    pub(crate) fn schema_for(&self, subject: &str) -> Arc<Schema> {
        let mut schema = Arc::clone(&self.stored.schema);
        let context = context_of(&self.subject);
        if context != context_of(subject) && !schema.references.is_empty() {
            Arc::make_mut(&mut schema).qualify_references(&format!(":{context}:"));
        }
        schema
    }

    fn referenced(&self) -> impl Iterator<Item = Position> {
        let references = self.stored.schema.references.iter();
        references.map(|reference| (State::qualify(&reference.subject, &self.subject).into(), reference.version))
    }
}

impl State {
    pub(super) fn apply(&mut self, offset: i64, spelling: &[u8], change: Change) -> Result<(), String> {
        let Change { key, seq, value } = change;
        let id = match &value {
            Some(Content::Version(version)) => Some(version.id),
            Some(Content::Fields(fields)) => fields.get("id").and_then(read_int),
            None => None,
        };
        self.reserve_ids(id.unwrap_or(0));
        if spelling != key.bytes() {
            self.note_spelling(&key, spelling, value.is_some());
        }
        if let Some(seq) = seq.filter(|_| value.is_some()) {
            // Redpanda ignores a value whose offset is not its `seq`, because another node wrote first. A copy of the
            // topic may have other offsets, but there too the other node's record has the same `seq` and comes first.
            if seq != offset && self.last_seq.is_some_and(|last| seq <= last) {
                return Ok(());
            }
            self.last_seq = Some(seq);
        }
        match (key, value) {
            (Key::Schema { subject, version }, Some(Content::Version(value))) => {
                return self.insert(&subject, version, *value);
            }
            (Key::Schema { subject, version }, Some(Content::Fields(_))) => {
                let subject = excerpt(subject);
                return Err(format!("skipped version {version} of subject {subject}: it has no ID or no known schema"));
            }
            (Key::Schema { subject, version }, None) => self.remove(&(subject.into(), version)),
            (Key::Setting(setting, subject), Some(Content::Fields(fields))) => {
                self.settings.insert((setting, subject), fields);
            }
            (Key::Setting(setting, subject), None) => _ = self.settings.remove(&(setting, subject)),
            (Key::DeleteSubject(subject), Some(Content::Fields(fields))) => {
                let subject = Arc::<str>::from(subject);
                let last = fields.get("version").and_then(read_int);
                let deleted =
                    self.versions.range_mut((Arc::clone(&subject), i32::MIN)..=(subject, last.unwrap_or(i32::MAX)));
                deleted.for_each(|(_, entry)| entry.is_deleted = true);
            }
            (Key::ClearSubject(subject), Some(_)) => {
                let entries: Vec<&Entry> = match &subject {
                    Some(subject) => self.versions(subject).collect(),
                    None => self.all().collect(),
                };
                let cleared: Vec<Position> =
                    entries.into_iter().filter(|it| it.is_deleted).map(Entry::position).collect();
                cleared.iter().for_each(|position| self.remove(position));
            }
            _ => {}
        }
        Ok(())
    }

    fn note_spelling(&mut self, key: &Key, spelling: &[u8], has_value: bool) {
        let spellings = self.spellings.entry(key.clone()).or_default();
        if has_value {
            spellings.insert(spelling.to_vec());
        } else {
            spellings.remove(spelling);
        }
        if spellings.is_empty() {
            self.spellings.remove(key);
        }
    }

    fn insert(&mut self, subject: &str, version: i32, value: VersionValue) -> Result<(), String> {
        let VersionValue { id, schema, guid, is_deleted, other_fields } = value;
        let subject = self.versions(subject).next().map_or_else(|| subject.into(), |it| Arc::clone(&it.subject));
        self.remove(&(Arc::clone(&subject), version));
        let other = self.with_id(id).find(|other| context_of(&other.subject) == context_of(&subject)).cloned();
        let (same, conflict) = match other {
            Some(other) if *other.stored.schema == schema => {
                ((other.stored.guid == guid).then_some(other.stored), None)
            }
            other => (None, other),
        };
        let stored =
            same.unwrap_or_else(|| Arc::new(Stored { schema: Arc::new(schema), guid, meaning: OnceLock::new() }));
        let other_fields = (!other_fields.is_empty()).then(|| Arc::new(other_fields));
        let entry = Entry { subject, version, id, is_deleted, stored, other_fields };
        let position = entry.position();
        self.by_id.insert((id, position.clone()));
        self.by_guid.extend(entry.guids().map(|guid| (guid, position.clone())));
        self.referrers.extend(entry.referenced().map(|referenced| (referenced, position.clone())));
        let warning = conflict.map(|other| {
            let one = excerpt(&entry.subject);
            let other = excerpt(&other.subject);
            format!("the subjects {other} and {one} have different schemas with ID {id}")
        });
        self.versions.insert(position, entry);
        warning.map_or(Ok(()), Err)
    }

    fn remove(&mut self, position: &Position) {
        let Some(entry) = self.versions.remove(position) else { return };
        self.by_id.remove(&(entry.id, position.clone()));
        for guid in entry.guids() {
            self.by_guid.remove(&(guid, position.clone()));
        }
        for referenced in entry.referenced() {
            self.referrers.remove(&(referenced, position.clone()));
        }
    }

    pub(super) fn reserve_ids(&mut self, id: i32) {
        self.highest_id = self.highest_id.max(id);
    }

    pub(super) fn counts(&self) -> (usize, usize) {
        (self.subjects("").count(), self.versions.len())
    }

    pub(crate) fn highest_id(&self) -> i32 {
        self.highest_id
    }

    /// The subject that `subject` stands for in a reference or request of `from`, whose context it inherits.
    pub(crate) fn qualify(subject: &str, from: &str) -> String {
        match (subject.strip_prefix(":.:"), context_of(from)) {
            (Some(plain), _) => plain.to_owned(),
            (None, context) if context == DEFAULT_CONTEXT || subject.starts_with(":.") => subject.to_owned(),
            (None, context) => format!(":{context}:{subject}"),
        }
    }

    /// All versions, by subject and version.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Entry> {
        self.versions.values()
    }

    /// The subjects with this prefix, in order, including soft-deleted ones.
    pub(crate) fn subjects<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a Arc<str>> {
        let after = |position: Position| self.versions.range((Bound::Excluded(position), Bound::Unbounded)).next();
        let first = after((prefix.into(), i32::MIN));
        let firsts = std::iter::successors(first, move |((subject, _), _)| after((Arc::clone(subject), i32::MAX)));
        firsts.map(|((subject, _), _)| subject).take_while(move |subject| subject.starts_with(prefix))
    }

    /// The versions of a subject, oldest first, including soft-deleted ones.
    pub(crate) fn versions<'a>(&'a self, subject: &str) -> impl DoubleEndedIterator<Item = &'a Entry> + use<'a> {
        let subject = Arc::<str>::from(subject);
        self.versions.range((Arc::clone(&subject), i32::MIN)..=(subject, i32::MAX)).map(|(_, entry)| entry)
    }

    pub(crate) fn version(&self, subject: &str, version: i32) -> Option<&Entry> {
        self.versions.get(&(subject.into(), version))
    }

    pub(crate) fn with_id(&self, id: i32) -> impl Iterator<Item = &Entry> {
        let found = self.by_id.range((id, first_position())..).take_while(move |(other, _)| *other == id);
        found.map(|(_, position)| &self.versions[position])
    }

    /// The version that an ID stands for in the records of a subject, which may be empty or only a context.
    pub(crate) fn resolve_id(&self, id: i32, subject: &str) -> Option<&Entry> {
        let own = self.versions(&State::qualify(subject, "")).find(|entry| entry.id == id);
        // A deserializer knows only the topic's subject, which may be in any context.
        let namesake = || {
            let found =
                self.by_id.range((id, (Arc::<str>::from(":."), i32::MIN))..(id, (Arc::<str>::from(":/"), i32::MIN)));
            let mut positions = found.map(|(_, position)| position);
            self.versions.get(positions.find(|it| !subject.is_empty() && it.0.splitn(3, ':').nth(2) == Some(subject))?)
        };
        own.or_else(namesake).or_else(|| self.with_id(id).find(|it| context_of(&it.subject) == context_of(subject)))
    }

    pub(crate) fn with_guid(&self, guid: Guid) -> impl Iterator<Item = &Entry> {
        let found = self.by_guid.range((guid, first_position())..).take_while(move |(other, _)| *other == guid);
        found.map(|(_, position)| &self.versions[position])
    }

    /// The versions that reference this one directly.
    pub(crate) fn referrers(&self, of: &Entry) -> Vec<&Entry> {
        let referenced = of.position();
        let found = self.referrers.range((referenced.clone(), first_position())..);
        found.take_while(|(other, _)| *other == referenced).map(|(_, position)| &self.versions[position]).collect()
    }

    /// The config or mode that is set for exactly this subject, or globally.
    pub(crate) fn settings(&self, setting: Setting, subject: Option<&str>) -> Option<&Settings> {
        self.settings.get(&(setting, subject.map(str::to_owned)))
    }

    /// One field of a subject's config or mode, or else of its context's, or else the global one.
    pub(crate) fn inherited(&self, setting: Setting, subject: Option<&str>, field: &str) -> Option<&Value> {
        let context = subject.map(|subject| format!(":{}:", context_of(subject)));
        let mut scopes = [subject, context.as_deref(), None].into_iter();
        scopes.find_map(|scope| self.settings(setting, scope)?.get(field).filter(|value| !value.is_null()))
    }

    /// The tombstones for every spelling of a key.
    pub(crate) fn tombstones(&self, key: &Key) -> Vec<Record> {
        let others = self.spellings.get(key).into_iter().flatten().cloned();
        others.chain([key.bytes()]).map(|key| Record { key, value: None }).collect()
    }
}
