//! Lists of subjects and versions, and schemas by version, ID and GUID.

use super::route::no_schema;
use super::{Call, IdView, Outcome, Right, Version, not_permitted, subject_not_found};
use crate::error::Error;
use crate::format::Origin;
use crate::schema::{Guid, SchemaType};
use crate::store::{Entry, State, context_of};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The size limit of a listing. Versions share their schema in memory, so a listing can be far larger than the state.
const LISTING_BYTES_MAX: usize = 32 << 20;

/// The versions of a subject, with or without the soft-deleted ones.
pub(super) fn versions_of(state: &State, subject: &str, with_deleted: bool) -> Result<Vec<Entry>, Error> {
    let versions: Vec<Entry> = state.versions(subject).filter(|it| with_deleted || !it.is_deleted).cloned().collect();
    if versions.is_empty() { Err(subject_not_found(subject)) } else { Ok(versions) }
}

pub(super) fn find_version(state: &State, subject: &str, version: Version, with_deleted: bool) -> Result<Entry, Error> {
    let is_visible = |entry: &&Entry| with_deleted || !entry.is_deleted;
    let latest = state.versions(subject).rfind(is_visible).ok_or_else(|| subject_not_found(subject))?;
    let Version::Number(number) = version else { return Ok(latest.clone()) };
    let entry = state.version(subject, number).filter(is_visible).cloned();
    entry.ok_or_else(|| Error::new(Error::VERSION_NOT_FOUND, format!("Version {number} not found.")))
}

impl Call<'_> {
    pub(super) fn find(&self, subject: &str, version: Version) -> Result<Entry, Error> {
        find_version(&self.registry.read(), subject, version, self.query.flag("deleted"))
    }

    /// Keeps the items whose subject the sender may read.
    fn readable<T>(&self, items: Vec<T>, subject: impl Fn(&T) -> &Arc<str>) -> Result<Vec<T>, Error> {
        let subjects: Vec<Arc<str>> = items.iter().map(|item| Arc::clone(subject(item))).collect();
        let allowed = self.access.readable(&subjects)?;
        Ok(items.into_iter().zip(allowed).filter_map(|(item, is_allowed)| is_allowed.then_some(item)).collect())
    }

    /// `subjectPrefix`, without the context that stands for all.
    fn prefix(&self) -> &str {
        let prefix = self.query.get("subjectPrefix").unwrap_or_default();
        prefix.strip_prefix(":*:").or_else(|| prefix.strip_prefix(":.:")).unwrap_or(prefix)
    }

    /// Whether `subjectPrefix` selects a subject.
    fn has_prefix(&self, subject: &str) -> bool {
        let is_default_only = self.query.get("subjectPrefix").is_some_and(|prefix| prefix.starts_with(":.:"));
        subject.starts_with(self.prefix()) && !(is_default_only && subject.starts_with(":."))
    }

    pub(super) fn list_contexts(&self) -> Result<Outcome, Error> {
        let subjects: Vec<Arc<str>> = self.registry.read().subjects(":.").cloned().collect();
        let subjects = self.readable(subjects, |subject| subject)?;
        let contexts: BTreeSet<&str> = subjects.iter().map(|it| context_of(it)).chain([context_of("")]).collect();
        Ok(Value::from(self.query.page(contexts)).into())
    }

    pub(super) fn list_subjects(&self) -> Result<Outcome, Error> {
        let subjects: Vec<Arc<str>> = {
            let state = self.registry.read();
            let is_selected = |subject: &&Arc<str>| self.query.selects(state.versions(subject).all(|it| it.is_deleted));
            state.subjects(self.prefix()).filter(|it| self.has_prefix(it)).filter(is_selected).cloned().collect()
        };
        let subjects = self.query.page(self.readable(subjects, |subject| subject)?);
        self.listing(subjects.iter().map(|subject| Ok(Value::from(&**subject))))
    }

    pub(super) fn list_schemas(&self) -> Result<Outcome, Error> {
        let latest_only = self.query.flag("latestOnly");
        let is_selected = |entry: &&Entry| self.has_prefix(&entry.subject) && self.query.selects(entry.is_deleted);
        let mut entries: Vec<Entry> = self.registry.read().all().filter(is_selected).cloned().collect();
        if latest_only {
            entries = entries
                .chunk_by(|one, next| one.subject == next.subject)
                .filter_map(<[Entry]>::last)
                .cloned()
                .collect();
        }
        let entries = self.query.page(self.readable(entries, |entry| &entry.subject)?);
        self.listing(entries.iter().map(|entry| self.describe(entry)))
    }

    /// Prints each item at once, because a tree of all of them takes several times the memory.
    fn listing(&self, items: impl Iterator<Item = Result<Value, Error>>) -> Result<Outcome, Error> {
        let mut body = String::from("[");
        for item in items {
            self.check_time()?;
            let item = item?.to_string();
            if body.len() + item.len() > LISTING_BYTES_MAX {
                let hint = "use subjectPrefix, or offset and limit";
                return Err(not_permitted(format!("The list exceeds {LISTING_BYTES_MAX} bytes (hint: {hint}).")));
            }
            if body.len() > 1 {
                body.push(',');
            }
            body.push_str(&item);
        }
        body.push(']');
        Ok(Outcome { body, records: Vec::new() })
    }

    pub(super) fn list_versions(&self, subject: &str) -> Result<Outcome, Error> {
        let versions = versions_of(&self.registry.read(), subject, self.query.selects(true))?;
        let numbers = versions.iter().filter(|entry| self.query.selects(entry.is_deleted)).map(|entry| entry.version);
        Ok(Value::from(self.query.page(numbers)).into())
    }

    pub(super) fn by_id(&self, id: i32, view: IdView) -> Result<Outcome, Error> {
        let subject = self.query.get("subject").unwrap_or_default();
        let first = self.registry.read().resolve_id(id, subject).cloned().ok_or_else(|| no_schema(id))?;
        let owner = Arc::clone(&first.subject);
        let schema = Arc::clone(&first.stored.schema);
        let is_same = |it: &&Entry| context_of(&it.subject) == context_of(&owner) && it.stored.schema == schema;
        // One ID can have many subjects, so they are listed only if the sender may not read the first.
        let all = || self.registry.read().with_id(id).filter(is_same).cloned().collect::<Vec<Entry>>();
        if matches!(view, IdView::Schema | IdView::Text) {
            let entry = self.choose_readable(first, all)?;
            return if view == IdView::Text {
                self.text(&entry)
            } else {
                self.schema(&entry, subject).map(|it| Value::from(it).into())
            };
        }
        self.choose_readable(first, all)?;
        let mut entries = self.readable(all(), |entry| &entry.subject)?;
        entries.retain(|entry| self.query.selects(entry.is_deleted));
        if view == IdView::Subjects {
            entries.dedup_by(|one, other| one.subject == other.subject);
        }
        let item = |entry: &Entry| match view {
            IdView::Subjects => Value::from(&*entry.subject),
            _ => json!({ "subject": &*entry.subject, "version": entry.version }),
        };
        self.listing(self.query.page(&entries).into_iter().map(item).map(Ok))
    }

    pub(super) fn by_guid(&self, guid: Guid) -> Result<Outcome, Error> {
        let subject = self.query.get("subject").unwrap_or_default();
        let first = {
            let state = self.registry.read();
            // The same references stand for other schemas in another context.
            let own = state.versions(subject).find(|it| it.stored.guid == guid);
            let near = own.or_else(|| state.with_guid(guid).find(|it| context_of(&it.subject) == context_of(subject)));
            near.or_else(|| state.with_guid(guid).next()).cloned().ok_or_else(|| no_schema(guid))?
        };
        let entry = self.choose_readable(first, || self.registry.read().with_guid(guid).cloned().collect())?;
        Ok(Value::from(self.schema(&entry, subject)?).into())
    }

    /// A version with the same schema as `first`, in a subject that the sender may read.
    fn choose_readable(&self, first: Entry, all: impl Fn() -> Vec<Entry>) -> Result<Entry, Error> {
        if self.access.readable(std::slice::from_ref(&first.subject))? == [true] {
            return Ok(first);
        }
        if let Some(entry) = self.readable(all(), |entry| &entry.subject)?.into_iter().next() {
            return Ok(entry);
        }
        // This check records the refusal. The response must not reveal the subject.
        let refusal = || Error::new(Error::SUBJECT_FORBIDDEN, "Not authorized to read a subject with this schema.");
        self.access.allows(Right::Read, Some(&first.subject))?.then_some(first).ok_or_else(refusal)
    }

    pub(super) fn referrers(&self, subject: &str, version: Version) -> Result<Outcome, Error> {
        let entry = find_version(&self.registry.read(), subject, version, true)?;
        let referrers =
            self.registry.read().referrers(&entry).into_iter().filter(|it| !it.is_deleted).cloned().collect();
        let ids: BTreeSet<i32> = self.readable(referrers, |it: &Entry| &it.subject)?.iter().map(|it| it.id).collect();
        Ok(Value::from(self.query.page(ids)).into())
    }

    /// The latest version whose metadata has every property that the query names with `key` and `value`.
    pub(super) fn find_by_metadata(&self, subject: &str) -> Result<Outcome, Error> {
        let versions = versions_of(&self.registry.read(), subject, self.query.flag("deleted"))?;
        let has_all = |metadata: &Value| {
            self.query.all("key").zip(self.query.all("value")).all(|(key, value)| metadata["properties"][key] == value)
        };
        let found = versions.iter().rfind(|entry| entry.stored.schema.metadata.as_deref().is_some_and(has_all));
        let missing = || Error::new(Error::SCHEMA_NOT_FOUND, "Schema not found");
        self.describe(found.ok_or_else(missing)?).map(Outcome::from)
    }

    /// The response for a version.
    pub(super) fn describe(&self, entry: &Entry) -> Result<Value, Error> {
        let mut fields = Map::new();
        fields.insert("subject".into(), Value::from(&*entry.subject));
        fields.insert("version".into(), entry.version.into());
        fields.insert("id".into(), entry.id.into());
        fields.extend(self.schema(entry, &entry.subject)?);
        if self.accepts_new_fields {
            fields.insert("deleted".into(), entry.is_deleted.into());
        }
        Ok(fields.into())
    }

    /// The fields of a schema, for a request in the context of `subject`.
    fn schema(&self, entry: &Entry, subject: &str) -> Result<Map<String, Value>, Error> {
        let mut fields = Map::new();
        if self.accepts_new_fields {
            fields.insert("guid".into(), entry.stored.guid.to_string().into());
            fields.insert("schemaType".into(), entry.stored.schema.schema_type.name().into());
        }
        entry.schema_for(subject).write_to(&mut fields);
        if let Some(serialized) = self.serialized(entry)? {
            fields.insert("schema".into(), serialized.into());
        }
        Ok(fields)
    }

    pub(super) fn text(&self, entry: &Entry) -> Result<Outcome, Error> {
        let body = self.serialized(entry)?.unwrap_or_else(|| entry.stored.schema.text.clone());
        Ok(Outcome { body, records: Vec::new() })
    }

    /// The descriptor of a Protobuf schema, if the query asks for it.
    fn serialized(&self, entry: &Entry) -> Result<Option<String>, Error> {
        if !self.query.is_serialized() || entry.stored.schema.schema_type != SchemaType::Protobuf {
            return Ok(None);
        }
        Ok(self.parse(&entry.subject, &entry.stored.schema, Origin::Stored)?.serialized())
    }
}
