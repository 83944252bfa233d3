//! A client for any schema registry with Confluent's REST API, and the decoding and encoding of records with it.

mod codec;
mod http;
mod text;

pub use codec::{Decoded, Decoder, Encoder, Part, SchemaChoice};
pub use http::Registry;
pub(crate) use text::guess_type;
pub use text::{difference, parse_level, parse_type, read_schema, readable};

use kq_base::collections::CollectMap;
use kq_cli_base::failure::{Failure, INVALID_SCHEMA, NOT_SOFT_DELETED, UNSUPPORTED_RULE};
use kq_registry::frame::SchemaId;
use kq_registry::{Error, Origin, Parsed, Schema};
use reqwest::Method;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The mode of a subject or a registry that accepts new schemas.
pub const READWRITE: &str = "READWRITE";
/// The mode that accepts no changes.
pub const READONLY: &str = "READONLY";
/// Like [`READONLY`]. As the registry's mode, it also applies to subjects that have their own.
pub const READONLY_OVERRIDE: &str = "READONLY_OVERRIDE";
/// The mode in which schemas are registered with their IDs.
pub const IMPORT: &str = "IMPORT";

/// A version of a subject.
#[derive(Clone, Debug)]
pub struct SubjectVersion {
    pub subject: String,
    pub version: i32,
    pub id: i32,
    pub schema: Schema,
}

impl SubjectVersion {
    /// Checks that records can be written without running a rule, such as field encryption.
    ///
    /// # Errors
    /// The schema has an enabled rule that applies on write.
    pub(crate) fn check_rules(&self) -> Result<(), Failure> {
        let applies = |rule: &&Value| {
            rule["disabled"] != true
                && !matches!(rule["mode"].as_str(), Some("READ" | "UPGRADE" | "DOWNGRADE" | "UPDOWN"))
        };
        let Some(rule) = self.schema.rules().find(applies) else { return Ok(()) };
        let message = format!("{}@{} has a rule that kq does not apply", self.subject, self.version);
        let why = format!("the rule {} of type {} must run on write", rule["name"], rule["type"]);
        Err(Failure::new(UNSUPPORTED_RULE, message)
            .because(kq_config::excerpt(&why))
            .hint("produce with a serializer that runs the rule"))
    }
}

/// The settings in effect for a subject or for the registry.
pub struct Config {
    pub compatibility: String,
    pub normalize: bool,
    /// `None` if the registry has no modes.
    pub mode: Option<String>,
    /// Whether the compatibility level is the registry's, because the subject has no config.
    pub is_inherited: bool,
}

/// Turns "not found" into `None`.
pub(crate) fn optional<T>(result: Result<T, Failure>) -> Result<Option<T>, Failure> {
    result.map(Some).or_else(|failure| if failure.is_not_found() { Ok(None) } else { Err(failure) })
}

fn bad_answer(why: impl std::fmt::Display) -> Failure {
    Failure::new("BAD_ANSWER", "cannot decode the schema registry's response")
        .because(kq_config::excerpt(&why.to_string()))
}

fn typed<T: DeserializeOwned>(value: Value) -> Result<T, Failure> {
    serde_json::from_value(value).map_err(bad_answer)
}

/// The schema in the response about the subject `asked`. Its references get the context in which they are meant.
fn take_schema(fields: &mut Map<String, Value>, asked: &str) -> Result<Schema, Failure> {
    let mut schema = Schema::take_from(fields).map_err(bad_answer)?;
    schema.qualify_references(fields.get("subject").and_then(Value::as_str).unwrap_or_default());
    schema.qualify_references(asked);
    Ok(schema)
}

/// `orders` for `:.sales:orders`.
fn without_context(subject: &str) -> &str {
    subject.strip_prefix(":.").and_then(|rest| rest.split_once(':')).map_or(subject, |(_, name)| name)
}

fn subject_version(value: Value, asked: &str) -> Result<SubjectVersion, Failure> {
    let mut fields: Map<String, Value> = typed(value)?;
    let schema = take_schema(&mut fields, asked)?;
    let mut take = |name: &str| fields.shift_remove(name).unwrap_or_default();
    Ok(SubjectVersion {
        subject: typed(take("subject"))?,
        version: typed(take("version"))?,
        id: typed(take("id"))?,
        schema,
    })
}

fn body_of(schema: &Schema) -> Value {
    let mut fields = Map::new();
    schema.write_to(&mut fields);
    fields.into()
}

/// The query that turns a flag on, or none.
fn flag(name: &'static str, is_on: bool) -> Vec<(&'static str, &'static str)> {
    Vec::from_iter(is_on.then_some((name, "true")))
}

fn version_name(version: Option<i32>) -> String {
    version.map_or_else(|| "latest".to_owned(), |number| number.to_string())
}

/// The path of a config or mode.
fn scope<'a>(setting: &'a str, subject: Option<&'a str>) -> Vec<&'a str> {
    std::iter::once(setting).chain(subject).collect()
}

/// Every method fails if the registry cannot be reached or refuses the request.
impl Registry {
    /// The latest version of each subject with this prefix. `deleted` includes soft-deleted ones.
    pub fn latest_versions(&self, prefix: &str, deleted: bool) -> Result<Vec<SubjectVersion>, Failure> {
        let mut query: Vec<(&str, &str)> = flag("deleted", deleted);
        query.extend((!prefix.is_empty()).then_some(("subjectPrefix", prefix)));
        let mut subjects: Vec<String> = typed(self.get(&["subjects"], &query)?)?;
        subjects.retain(|subject| subject.starts_with(prefix) || without_context(subject).starts_with(prefix));
        subjects.sort();
        // Some registries lack this route or limit its result, so it only saves requests.
        query.push(("latestOnly", "true"));
        let listed: Vec<Value> = self.get(&["schemas"], &query).and_then(typed).unwrap_or_default();
        let listed = listed.into_iter().filter_map(|item| subject_version(item, "").ok());
        let mut listed: BTreeMap<String, SubjectVersion> = listed.map(|it| (it.subject.clone(), it)).collect_map();
        let latest = |subject: &String| match listed.remove(subject) {
            Some(version) => Some(Ok(version)),
            None => optional(self.version(subject, None, deleted)).transpose(),
        };
        subjects.iter().filter_map(latest).collect()
    }

    pub fn versions(&self, subject: &str, deleted: bool) -> Result<Vec<i32>, Failure> {
        typed(self.get(&["subjects", subject, "versions"], &flag("deleted", deleted))?)
    }

    /// A version, or else the latest.
    pub fn version(&self, subject: &str, version: Option<i32>, deleted: bool) -> Result<SubjectVersion, Failure> {
        subject_version(
            self.get(&["subjects", subject, "versions", &version_name(version)], &flag("deleted", deleted))?,
            subject,
        )
    }

    /// The schema with an ID. `subject` selects the context in a registry that has several.
    pub fn schema(&self, id: SchemaId, subject: Option<&str>) -> Result<Schema, Failure> {
        let kind = if matches!(id, SchemaId::Id(_)) { "ids" } else { "guids" };
        let query = Vec::from_iter(subject.map(|subject| ("subject", subject)));
        take_schema(&mut typed(self.get(&["schemas", kind, &id.to_string()], &query)?)?, subject.unwrap_or_default())
    }

    /// The subjects and versions that have the schema with an ID.
    pub fn uses(&self, id: i32) -> Result<Vec<(String, i32)>, Failure> {
        let listed: Vec<Value> = typed(self.get(&["schemas", "ids", &id.to_string(), "versions"], &[])?)?;
        listed.iter().map(|it| Ok((typed(it["subject"].clone())?, typed(it["version"].clone())?))).collect()
    }

    /// The other subjects that reference a version of this one.
    pub(crate) fn referrers(&self, subject: &str) -> Result<BTreeSet<String>, Failure> {
        let mut names = BTreeSet::new();
        for version in self.versions(subject, false)? {
            let ids: Vec<i32> =
                typed(self.get(&["subjects", subject, "versions", &version.to_string(), "referencedby"], &[])?)?;
            for id in ids {
                names.extend(self.uses(id)?.into_iter().map(|(name, _)| name).filter(|name| name != subject));
            }
        }
        Ok(names)
    }

    /// Parses a schema of this registry, with its references.
    pub fn parse(&self, schema: &Schema) -> Result<Parsed, Failure> {
        let mut failed = None;
        let parsed = Parsed::new(schema, Origin::Stored, |reference| {
            let found = self.version(&reference.subject, Some(reference.version), true);
            found
                .map(|found| Arc::new(found.schema))
                .map_err(|failure| Error::new(0, failed.insert(failure).to_string()))
        });
        parsed.map_err(|error| failed.unwrap_or_else(|| Failure::new(INVALID_SCHEMA, error.message)))
    }

    /// Registers a schema, unless the subject has it. An import gives its ID and perhaps its version.
    pub fn register(
        &self,
        subject: &str,
        schema: &Schema,
        normalize: bool,
        (id, version): (Option<i32>, Option<i32>),
    ) -> Result<(i32, Option<i32>), Failure> {
        let mut body = body_of(schema);
        let query = flag("normalize", normalize);
        for (name, number) in [("id", id), ("version", version)] {
            number.into_iter().for_each(|number| body[name] = number.into());
        }
        let answer = self.call(Method::POST, &["subjects", subject, "versions"], &query, Some(&body))?;
        let id = typed(answer.get("id").cloned().unwrap_or_default())?;
        // Most registries return only the ID.
        if answer.get("version").is_none() {
            return Ok((id, self.lookup(subject, schema, normalize).unwrap_or_default()));
        }
        Ok((id, answer["version"].as_i64().and_then(|number| i32::try_from(number).ok())))
    }

    /// The version of a subject that has this schema, by the registry's own comparison.
    pub fn lookup(&self, subject: &str, schema: &Schema, normalize: bool) -> Result<Option<i32>, Failure> {
        let answer =
            self.call(Method::POST, &["subjects", subject], &flag("normalize", normalize), Some(&body_of(schema)));
        optional(answer)?.map(|answer| typed(answer["version"].clone())).transpose()
    }

    /// The reasons why a schema is incompatible with one version, or with those that a registration would check.
    pub fn check(
        &self,
        subject: &str,
        schema: &Schema,
        normalize: bool,
        version: Option<i32>,
    ) -> Result<Vec<String>, Failure> {
        let body = body_of(schema);
        let query = [flag("verbose", true), flag("normalize", normalize)].concat();
        let name = version_name(version);
        let path = ["compatibility", "subjects", subject, "versions", name.as_str()];
        let post = |path: &[&str]| self.call(Method::POST, path, &query, Some(&body));
        let answer = match version {
            Some(_) => Some(post(&path)?),
            // A registry without the route for all versions checks against the latest. A new subject takes any schema.
            None => match post(&path[..4]) {
                Err(failure) if failure.is_not_found() => optional(post(&path))?,
                answer => Some(answer?),
            },
        };
        let Some(answer) = answer else { return Ok(Vec::new()) };
        if typed(answer["is_compatible"].clone())? {
            return Ok(Vec::new());
        }
        let reasons: Vec<String> = typed(answer["messages"].clone()).unwrap_or_default();
        Ok(if reasons.is_empty() { vec!["the registry gives no reason".to_owned()] } else { reasons })
    }

    /// Deletes a version or a whole subject, and returns the deleted versions.
    pub fn delete(&self, subject: &str, version: Option<i32>, permanent: bool) -> Result<Vec<i32>, Failure> {
        let name = version_name(version);
        let path = ["subjects", subject, "versions", name.as_str()];
        let path = if version.is_some() { &path[..] } else { &path[..2] };
        let delete = |permanent: bool| self.call(Method::DELETE, path, &flag("permanent", permanent), None);
        let answer = match delete(permanent) {
            Err(failure) if failure.code == NOT_SOFT_DELETED => delete(false).and_then(|_| delete(true))?,
            answer => answer?,
        };
        typed(if answer.is_array() { answer } else { json!([answer]) })
    }

    pub fn config(&self, subject: Option<&str>) -> Result<Config, Failure> {
        let own = |setting: &str| optional(self.get(&scope(setting, subject), &[]));
        let global = |setting: &str| optional(self.get(&[setting], &[]));
        let (config, is_inherited) = match own("config")? {
            Some(config) => (config, false),
            None => (global("config")?.unwrap_or_default(), true),
        };
        let mode = own("mode")?.map_or_else(|| global("mode"), |mode| Ok(Some(mode)))?;
        Ok(Config {
            compatibility: config["compatibilityLevel"].as_str().unwrap_or_default().to_owned(),
            normalize: config["normalize"] == true,
            mode: mode.and_then(|mode| mode["mode"].as_str().map(str::to_owned)),
            is_inherited,
        })
    }

    pub fn set_config(
        &self,
        subject: Option<&str>,
        level: Option<&str>,
        normalize: Option<bool>,
    ) -> Result<(), Failure> {
        let fields = [("compatibility", level.map(Value::from)), ("normalize", normalize.map(Value::from))];
        let body: Value = fields.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
        self.call(Method::PUT, &scope("config", subject), &[], Some(&body)).map(drop)
    }

    pub fn set_mode(&self, subject: Option<&str>, mode: &str, force: bool) -> Result<(), Failure> {
        self.call(Method::PUT, &scope("mode", subject), &flag("force", force), Some(&json!({ "mode": mode }))).map(drop)
    }

    /// Removes a subject's own mode and config, or resets the registry's. The mode goes first: it may forbid the rest.
    pub fn reset_config(&self, subject: Option<&str>) -> Result<(), Failure> {
        let delete = |setting: &str| optional(self.call(Method::DELETE, &scope(setting, subject), &[], None)).map(drop);
        match subject {
            Some(_) => delete("mode")?,
            None => optional(self.set_mode(None, "READWRITE", false)).map(drop)?,
        }
        delete("config")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version_with(name: &str, value: Value) -> SubjectVersion {
        let mut body = json!({ "subject": ":.eu:s", "version": 1, "id": 1, "schema": "\"int\"" });
        body[name] = value;
        subject_version(body, "s").unwrap()
    }

    #[test]
    fn only_enabled_rules_on_write_are_refused() {
        for (rules, is_refused) in [
            (json!({ "domainRules": [{ "type": "ENCRYPT" }] }), true),
            (json!({ "encodingRules": [{ "mode": "WRITE" }] }), true),
            (json!({ "domainRules": [{ "mode": "READ" }, { "disabled": true }] }), false),
            (json!({ "migrationRules": [{ "mode": "UPGRADE" }] }), false),
        ] {
            assert_eq!(version_with("ruleSet", rules.clone()).check_rules().is_err(), is_refused, "{rules}");
        }
    }

    #[test]
    fn a_reference_is_in_the_context_of_its_schema() {
        for (subject, expected) in [("r", ":.eu:r"), (":.:r", ":.:r")] {
            let found = version_with("references", json!([{ "name": "R", "subject": subject, "version": 1 }]));
            assert_eq!(found.schema.references[0].subject, expected);
        }
    }
}
