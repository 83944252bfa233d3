//! Confluent's REST API. An [`Operation`] is parsed from a request and executed against a [`Registry`].
//!
//! Executing never changes the state. A change returns records, which the caller appends before it sends the response.

mod compatibility;
mod delete;
mod lookup;
mod read;
mod register;
mod route;
mod settings;
#[cfg(test)]
pub(crate) mod tests;

pub use compatibility::Level;
pub(crate) use register::version_record;

use crate::error::{Error, excerpt};
use crate::schema::{Guid, Schema, is_set};
use crate::store::{Record, Registry, Setting};
use route::Query;
use serde_json::{Map, Value};
use std::cell::Cell;
use std::sync::Arc;

/// The parts of an HTTP request that the registry uses.
#[derive(Clone, Copy, Debug, Default)]
pub struct Request<'a> {
    pub method: &'a str,
    /// Not yet percent-decoded.
    pub path: &'a str,
    pub query: &'a str,
    pub content_type: Option<&'a str>,
    /// The client has sent `Confluent-Accept-Unknown-Properties`. Others may fail on fields such as `guid`.
    pub accepts_new_fields: bool,
    pub body: &'a [u8],
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The response's body.
    pub body: String,
    /// The records to append, in one batch, before the response is sent.
    pub records: Vec<Record>,
}

impl From<Value> for Outcome {
    fn from(body: Value) -> Outcome {
        Outcome { body: body.to_string(), records: Vec::new() }
    }
}

/// A right on a subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    Read,
    Register,
    Delete,
    /// Change the config or mode.
    Configure,
}

/// The rights of a request's sender. No lock is held during a call, so it may block.
pub trait Access {
    /// Whether the sender has a right on a subject, or without one on the registry as a whole.
    ///
    /// # Errors
    /// Fails if the rights cannot be determined.
    fn allows(&self, right: Right, subject: Option<&str>) -> Result<bool, Error>;

    /// For each subject, whether the sender may read it. Unlike in [`Access::allows`], a "no" is not a refusal.
    ///
    /// # Errors
    /// Fails if the rights cannot be determined.
    fn readable(&self, subjects: &[Arc<str>]) -> Result<Vec<bool>, Error>;
}

/// The rights on a registry without an authorizer.
pub struct Unrestricted;

impl Access for Unrestricted {
    fn allows(&self, _: Right, _: Option<&str>) -> Result<bool, Error> {
        Ok(true)
    }

    fn readable(&self, subjects: &[Arc<str>]) -> Result<Vec<bool>, Error> {
        Ok(vec![true; subjects.len()])
    }
}

/// A valid request.
pub struct Operation {
    action: Action,
    query: Query,
    accepts_new_fields: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Version {
    Latest,
    Number(i32),
}

enum Action {
    Constant(Value),
    ListContexts,
    ListSubjects,
    ListSchemas,
    ById(i32, IdView),
    ByGuid(Guid),
    OnSubject(String, SubjectAction),
    GetSetting(Setting, Option<String>),
    PutSetting(Setting, Option<String>, Map<String, Value>),
    DeleteSetting(Setting, Option<String>),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum IdView {
    Schema,
    Text,
    Subjects,
    Versions,
}

enum SubjectAction {
    ListVersions,
    Get(Version),
    GetText(Version),
    GetReferrers(Version),
    FindByMetadata,
    LookUp(Schema),
    Register { schema: Schema, id: Option<i32>, version: Option<i32> },
    Check(Schema, Option<Version>),
    Delete(Option<Version>),
}

/// One execution of an operation.
struct Call<'a> {
    registry: &'a Registry,
    access: &'a dyn Access,
    query: &'a Query,
    is_late: &'a dyn Fn() -> bool,
    /// Whether work was left out for lack of time, so that the result cannot be trusted.
    has_timed_out: Cell<bool>,
    accepts_new_fields: bool,
}

impl Operation {
    /// # Errors
    /// Fails on an unknown route or a malformed body.
    pub fn parse(request: &Request<'_>) -> Result<Operation, Error> {
        let mut query = Query::parse(request.query);
        let action = route::action(request, &mut query)?;
        Ok(Operation { action, query, accepts_new_fields: request.accepts_new_fields })
    }

    /// Whether the operation may return records.
    pub fn is_change(&self) -> bool {
        matches!(
            self.action,
            Action::PutSetting(..)
                | Action::DeleteSetting(..)
                | Action::OnSubject(_, SubjectAction::Register { .. } | SubjectAction::Delete(_))
        )
    }

    /// Whether a successful result is also right on a registry that has not replayed the latest records.
    pub fn is_immutable(&self) -> bool {
        matches!(self.action, Action::Constant(_) | Action::ById(_, IdView::Schema | IdView::Text) | Action::ByGuid(_))
    }

    /// Whether the operation parses no schema and builds no list.
    pub fn is_quick(&self) -> bool {
        self.is_immutable() && !self.query.is_serialized()
    }

    /// # Errors
    /// Returns the error to respond with.
    pub fn execute(&self, registry: &Registry, access: &dyn Access) -> Result<Outcome, Error> {
        self.execute_until(registry, access, &|| false)
    }

    /// Like [`Operation::execute`], but parses no further schema once `is_late` returns true.
    pub fn execute_until(
        &self,
        registry: &Registry,
        access: &dyn Access,
        is_late: &dyn Fn() -> bool,
    ) -> Result<Outcome, Error> {
        let query = &self.query;
        let accepts_new_fields = self.accepts_new_fields;
        let call = Call { registry, access, query, is_late, has_timed_out: Cell::new(false), accepts_new_fields };
        let result = match &self.action {
            Action::Constant(body) => Ok(body.clone().into()),
            Action::ListContexts => call.list_contexts(),
            Action::ListSubjects => call.list_subjects(),
            Action::ListSchemas => call.list_schemas(),
            Action::ById(id, view) => call.by_id(*id, *view),
            Action::ByGuid(guid) => call.by_guid(*guid),
            Action::OnSubject(subject, action) => call.on_subject(subject, action),
            Action::GetSetting(setting, subject) => call.get_setting(*setting, subject.as_deref()),
            Action::PutSetting(setting, subject, fields) => call.put_setting(*setting, subject.as_deref(), fields),
            Action::DeleteSetting(setting, subject) => call.delete_setting(*setting, subject.as_deref()),
        };
        if call.has_timed_out.get() { Err(timed_out()) } else { result }
    }
}

impl Call<'_> {
    fn check_time(&self) -> Result<(), Error> {
        self.has_timed_out.set(self.has_timed_out.get() || (self.is_late)());
        if self.has_timed_out.get() { Err(timed_out()) } else { Ok(()) }
    }

    fn on_subject(&self, subject: &str, action: &SubjectAction) -> Result<Outcome, Error> {
        let right = match action {
            SubjectAction::Register { .. } => Right::Register,
            SubjectAction::Delete(_) => Right::Delete,
            _ => Right::Read,
        };
        self.require(right, Some(subject))?;
        match action {
            SubjectAction::ListVersions => self.list_versions(subject),
            SubjectAction::Get(version) => self.describe(&self.find(subject, *version)?).map(Outcome::from),
            SubjectAction::GetText(version) => self.text(&self.find(subject, *version)?),
            SubjectAction::GetReferrers(version) => self.referrers(subject, *version),
            SubjectAction::FindByMetadata => self.find_by_metadata(subject),
            SubjectAction::LookUp(schema) => self.look_up(subject, schema),
            SubjectAction::Register { schema, id, version } => self.register(subject, schema, *id, *version),
            SubjectAction::Check(schema, version) => self.check(subject, schema, *version),
            SubjectAction::Delete(None) => self.delete_subject(subject),
            SubjectAction::Delete(Some(version)) => self.delete_version(subject, *version),
        }
    }

    fn require(&self, right: Right, subject: Option<&str>) -> Result<(), Error> {
        if self.access.allows(right, subject)? {
            return Ok(());
        }
        let verb = match right {
            Right::Read => "read",
            Right::Register => "register schemas in",
            Right::Delete => "delete from",
            Right::Configure => "configure",
        };
        let object = subject.map_or_else(|| "the registry".to_owned(), |it| format!("subject '{}'", excerpt(it)));
        Err(Error::new(Error::SUBJECT_FORBIDDEN, format!("Not authorized to {verb} {object}.")))
    }
}

fn subject_not_found(subject: &str) -> Error {
    Error::new(Error::SUBJECT_NOT_FOUND, format!("Subject '{subject}' not found."))
}

/// Refuses a request that sets a field which the registry would ignore.
fn refuse_fields(body: &Map<String, Value>, names: &[&str]) -> Result<(), Error> {
    let Some(name) = names.iter().find(|name| is_set(body.get(**name))) else { return Ok(()) };
    Err(not_permitted(format!("This registry does not support `{name}`.")))
}

fn timed_out() -> Error {
    let hint = "list with offset and limit, delete old versions, or use a level that is not transitive";
    Error::new(Error::TIMEOUT, format!("The request takes too long, and has changed nothing (hint: {hint})."))
}

fn not_permitted(message: String) -> Error {
    Error::new(Error::NOT_PERMITTED, message)
}
