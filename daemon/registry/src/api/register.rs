//! Registers a schema, or imports one with its ID.

use super::lookup::{Candidate, find_identical};
use super::settings::Mode;
use super::{Call, Outcome, not_permitted};
use crate::error::Error;
use crate::format::Origin;
use crate::schema::{Guid, Schema, SchemaType, is_set};
use crate::store::{Entry, Key, Record, Settings, context_of};
use serde_json::json;

/// The highest new ID in a subject's own IMPORT mode. Later IDs count on from it, so its owner must leave enough.
const SUBJECT_IMPORT_ID_MAX: i32 = 1 << 30;

/// The record of a version.
pub(crate) fn version_record(subject: &str, version: i32, id: i32, schema: &Schema, rest: Settings) -> Record {
    let mut fields = Settings::new();
    fields.insert("subject".into(), subject.into());
    fields.insert("version".into(), version.into());
    fields.insert("id".into(), id.into());
    schema.write_to(&mut fields);
    fields.insert("deleted".into(), false.into());
    fields.extend(rest);
    Key::Schema { subject: subject.to_owned(), version }.record(fields.into())
}

impl Call<'_> {
    pub(super) fn register(
        &self,
        subject: &str,
        schema: &Schema,
        id: Option<i32>,
        version: Option<i32>,
    ) -> Result<Outcome, Error> {
        let mode = self.mode(Some(subject));
        let live = self.live_versions(subject);
        let is_requested =
            |entry: &&Entry| id.is_none_or(|id| id == entry.id) && version.is_none_or(|it| it == entry.version);
        let requested: Vec<Entry> = live.iter().filter(is_requested).cloned().collect();
        if let Some(entry) = find_identical(&requested, schema) {
            return Ok(self.registered(entry.id, entry.version, entry.stored.guid, Vec::new()));
        }
        let candidate =
            self.candidate(subject, schema, if mode == Mode::Import { Origin::Stored } else { Origin::New });
        let same = match &candidate {
            Ok(candidate) => self.find_same(&requested, candidate),
            // Another registry may have accepted it, and serializers go on registering it.
            Err(_) if requested.is_empty() => None,
            Err(_) => {
                self.candidate(subject, schema, Origin::Stored).ok().and_then(|it| self.find_same(&requested, &it))
            }
        };
        if let Some(entry) = same {
            return Ok(self.registered(entry.id, entry.version, entry.stored.guid, Vec::new()));
        }
        let mut candidate = candidate?;
        self.require_writable(Some(subject))?;
        let next = || {
            let last = self.registry.read().versions(subject).next_back().map_or(0, |entry| entry.version);
            last.checked_add(1).ok_or_else(|| not_permitted(format!("Subject '{subject}' has no version number left.")))
        };
        let (id, version) = match (mode, id) {
            (Mode::Import, Some(id)) => {
                let version = version.map_or_else(next, Ok)?;
                self.prepare_import(subject, schema, &mut candidate, id, version)?;
                (id, version)
            }
            (Mode::Import, None) => {
                return Err(not_permitted(format!("Subject '{subject}' is in IMPORT mode, which needs an id.")));
            }
            (_, Some(_)) => {
                return Err(not_permitted(format!("Subject '{subject}' is not in IMPORT mode, so it takes no id.")));
            }
            (_, None) => {
                let next = next()?;
                if version.is_some_and(|version| version != next) {
                    return Err(Error::invalid_schema(format!("the next version of subject '{subject}' is {next}")));
                }
                (self.admit(subject, &live, &mut candidate)?, next)
            }
        };
        let record = version_record(subject, version, id, &candidate.schema, Settings::new());
        Ok(self.registered(id, version, candidate.schema.guid(), vec![record]))
    }

    fn registered(&self, id: i32, version: i32, guid: Guid, records: Vec<Record>) -> Outcome {
        let body = match self.accepts_new_fields {
            true => json!({ "id": id, "version": version, "guid": guid.to_string() }),
            false => json!({ "id": id }),
        };
        Outcome { body: body.to_string(), records }
    }

    /// Checks a new version's compatibility, and returns its ID.
    fn admit(&self, subject: &str, live: &[Entry], candidate: &mut Candidate) -> Result<i32, Error> {
        self.require_supported_config(subject)?;
        let level = self.level(Some(subject));
        let conflicts = self.conflicts(level, live, &candidate.parsed);
        if !conflicts.is_empty() {
            let level = level.name();
            let conflicts = conflicts.join("; ");
            let message = format!("The schema is incompatible with subject '{subject}' at level {level}: {conflicts}");
            return Err(Error::new(Error::INCOMPATIBLE, message));
        }
        let schema = &mut candidate.schema;
        if !is_set(schema.metadata.as_deref()) {
            schema.metadata = None;
        }
        // Rules may encrypt fields, so a serializer that registers a version must not drop them.
        if let Some(latest) = live.last().map(|entry| &entry.stored.schema) {
            schema.metadata = schema.metadata.take().or_else(|| latest.metadata.clone());
            schema.rule_set = schema.rule_set.take().or_else(|| latest.rule_set.clone());
        }
        let guid = schema.guid();
        let state = self.registry.read();
        let in_context = |entry: &&Entry| context_of(&entry.subject) == context_of(subject);
        // In a topic from elsewhere, an ID may already stand for another schema as well.
        let resolves_to_it =
            |id: &i32| state.with_id(*id).find(in_context).is_some_and(|it| *it.stored.schema == *schema);
        let shared = state.with_guid(guid).filter(in_context).map(|entry| entry.id).find(resolves_to_it);
        shared.or(state.highest_id().checked_add(1)).ok_or_else(|| not_permitted("No schema ID is left.".to_owned()))
    }

    /// Checks that an import replaces nothing, and chooses the text to store.
    fn prepare_import(
        &self,
        subject: &str,
        original: &Schema,
        candidate: &mut Candidate,
        id: i32,
        version: i32,
    ) -> Result<(), Error> {
        let highest = self.registry.highest_id();
        let context = format!(":{}:", context_of(subject));
        if id > SUBJECT_IMPORT_ID_MAX.max(highest) && self.mode(Some(&context)) != Mode::Import {
            return Err(not_permitted(format!(
                "An ID above {SUBJECT_IMPORT_ID_MAX} needs IMPORT mode for the whole registry or context."
            )));
        }
        let (same_id, same_version) = {
            let state = self.registry.read();
            let same_id = state.with_id(id).find(|entry| context_of(&entry.subject) == context_of(subject)).cloned();
            (same_id, state.version(subject, version).map(|entry| entry.id))
        };
        if let Some(other) = same_version.filter(|other| *other != id) {
            return Err(not_permitted(format!("Version {version} of subject '{subject}' already has ID {other}.")));
        }
        // A descriptor is stored as text. Any other text is kept, because the GUID depends on it.
        let is_descriptor = original.schema_type == SchemaType::Protobuf && !original.text.contains([';', '{']);
        match same_id {
            Some(entry) if self.find_same(std::slice::from_ref(&entry), candidate).is_some() => {
                candidate.schema = Schema::clone(&entry.stored.schema);
            }
            Some(_) => return Err(not_permitted(format!("ID {id} already belongs to another schema."))),
            None if is_descriptor || self.normalizes(subject) => {
                self.parse(subject, &candidate.schema, Origin::Stored)?;
            }
            None => candidate.schema.text.clone_from(&original.text),
        }
        Ok(())
    }
}
