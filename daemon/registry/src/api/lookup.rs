//! Parses a request's schema, and finds the version of a subject that has the same one.

use super::read::{find_version, versions_of};
use super::{Call, Outcome, Right, Version};
use crate::error::{Error, excerpt};
use crate::format::{Origin, Parsed, REFERENCES_MAX};
use crate::schema::{Guid, Reference, Schema, SchemaType, pruned};
use crate::store::{Entry, Setting, State};
use std::collections::BTreeSet;

/// A schema from a request, in the form in which it would be stored.
pub(super) struct Candidate {
    pub schema: Schema,
    pub parsed: Parsed,
    normalize: bool,
}

impl Call<'_> {
    /// Parses a schema of a subject.
    pub(super) fn parse(&self, subject: &str, schema: &Schema, origin: Origin) -> Result<Parsed, Error> {
        self.check_time()?;
        Parsed::new(schema, origin, |reference| {
            self.referenced(subject, reference, true).map(|entry| entry.schema_for(subject))
        })
    }

    fn referenced(&self, from: &str, reference: &Reference, with_deleted: bool) -> Result<Entry, Error> {
        let version = if reference.version == -1 { Version::Latest } else { Version::Number(reference.version) };
        let subject = State::qualify(&reference.subject, from);
        find_version(&self.registry.read(), &subject, version, with_deleted).map_err(|_| {
            let name = excerpt(&reference.name);
            let subject = excerpt(subject);
            let version = reference.version;
            Error::invalid_schema(format!(
                "the reference {name} needs version {version} of subject '{subject}', which does not exist"
            ))
        })
    }

    pub(super) fn normalizes(&self, subject: &str) -> bool {
        self.query.flag("normalize")
            || self.registry.read().inherited(Setting::Config, Some(subject), "normalize").is_some_and(|on| *on == true)
    }

    /// Checks, parses and reprints a request's schema.
    pub(super) fn candidate(&self, subject: &str, schema: &Schema, origin: Origin) -> Result<Candidate, Error> {
        let mut schema = schema.clone();
        let normalize = self.normalizes(subject);
        let subjects: BTreeSet<String> =
            schema.references.iter().map(|it| State::qualify(&it.subject, subject)).collect();
        if schema.references.len() > REFERENCES_MAX {
            return Err(Error::invalid_schema(format!("it has more than {REFERENCES_MAX} references")));
        }
        subjects.iter().try_for_each(|referenced| self.require(Right::Read, Some(referenced)))?;
        for reference in &mut schema.references {
            let with_deleted = reference.version != -1 && (origin == Origin::Stored || self.query.flag("deleted"));
            reference.version = self.referenced(subject, reference, with_deleted)?.version;
        }
        let parsed = self.parse(subject, &schema, origin)?;
        schema.text = parsed.reprint(normalize);
        if normalize {
            schema.references.sort();
        }
        Ok(Candidate { schema, parsed, normalize })
    }

    /// The latest of these versions that has the candidate's schema, however another registry has spelled it.
    pub(super) fn find_same<'e>(&self, versions: &'e [Entry], candidate: &Candidate) -> Option<&'e Entry> {
        let Candidate { schema, parsed, normalize } = candidate;
        let digest = |parsed: &Parsed| Guid(md5::compute(parsed.meaning()).0);
        let wanted = digest(parsed);
        let has_attributes = attribute_filter(schema);
        versions.iter().rfind(|entry| {
            let stored = &entry.stored;
            let mut references = stored.schema.references.clone();
            if *normalize {
                references.sort();
            }
            // A class that is generated from Avro files carries its schema with the referenced types written out.
            let may_be_inlined = schema.schema_type == SchemaType::Avro && !references.is_empty();
            let has_references = references == schema.references || (may_be_inlined && schema.references.is_empty());
            if !has_references || !has_attributes(&stored.schema) {
                return false;
            }
            // The digest saves parsing every version on every request.
            if stored.meaning.get().is_some_and(|known| *known != wanted) {
                return false;
            }
            self.parse(&entry.subject, &stored.schema, Origin::Stored).is_ok_and(|other| {
                *stored.meaning.get_or_init(|| digest(&other)) == wanted
                    && (may_be_inlined || other.reprint(*normalize) == schema.text)
            })
        })
    }

    pub(super) fn look_up(&self, subject: &str, schema: &Schema) -> Result<Outcome, Error> {
        let versions = versions_of(&self.registry.read(), subject, self.query.flag("deleted"))?;
        let found = match find_identical(&versions, schema) {
            Some(entry) => Some(entry),
            None => {
                let candidate = self.candidate(subject, schema, Origin::Stored)?;
                self.find_same(&versions, &candidate).or_else(|| self.find_by_descriptor(&versions, &candidate))
            }
        };
        let missing = || Error::new(Error::SCHEMA_NOT_FOUND, "Schema not found");
        self.describe(found.ok_or_else(missing)?).map(Outcome::from)
    }

    /// A serializer spells out the map entries of a Protobuf file, and must find the version that has `map` fields.
    fn find_by_descriptor<'e>(&self, versions: &'e [Entry], candidate: &Candidate) -> Option<&'e Entry> {
        let Candidate { schema, normalize, .. } = candidate;
        if !schema.text.contains("option map_entry = true;") {
            return None;
        }
        let has_attributes = attribute_filter(schema);
        versions.iter().rfind(|entry| {
            let stored: &Schema = &entry.stored.schema;
            let parse = |schema: &Schema| self.parse(&entry.subject, schema, Origin::Stored).ok();
            has_attributes(stored)
                && BTreeSet::from_iter(&stored.references) == BTreeSet::from_iter(&schema.references)
                && parse(stored)
                    .and_then(|parsed| parse(&Schema { text: parsed.serialized()?, ..stored.clone() }))
                    .is_some_and(|parsed| parsed.reprint(*normalize) == schema.text)
        })
    }
}

/// The latest of these versions that has exactly this text. That needs no parsing.
pub(super) fn find_identical<'e>(versions: &'e [Entry], schema: &Schema) -> Option<&'e Entry> {
    let has_attributes = attribute_filter(schema);
    versions.iter().rfind(|entry| {
        let stored = &entry.stored.schema;
        stored.text == schema.text && stored.references == schema.references && has_attributes(stored)
    })
}

/// Tests whether a stored schema has the type, metadata and rules of a request. A serializer sends no rules and no or
/// empty metadata, and must find the version that has them. An empty rule set asks for a version without rules.
fn attribute_filter(wanted: &Schema) -> impl Fn(&Schema) -> bool {
    let metadata = wanted.metadata.as_deref().and_then(pruned);
    let rules = wanted.rule_set.as_deref().map(pruned);
    move |stored: &Schema| {
        stored.schema_type == wanted.schema_type
            && (metadata.is_none() || metadata == stored.metadata.as_deref().and_then(pruned))
            && rules.as_ref().is_none_or(|rules| *rules == stored.rule_set.as_deref().and_then(pruned))
    }
}
