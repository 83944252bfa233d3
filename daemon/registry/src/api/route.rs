//! Maps a request's method, path and body to an action, and reads its query.

use super::{Action, IdView, Request, SubjectAction, Version, refuse_fields};
use crate::error::{Error, excerpt};
use crate::schema::{Guid, Schema, SchemaType, read_int};
use crate::store::Setting;
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value, json};

const SUBJECT_BYTES_MAX: usize = 1024;
/// The most JSON values in a body. Parsed, a value of two bytes takes dozens. A schema's text counts as one.
const BODY_VALUES_MAX: usize = 20_000;
const CONTENT_TYPES: [&str; 4] = [
    "application/vnd.schemaregistry.v1+json",
    "application/vnd.schemaregistry+json",
    "application/json",
    "application/octet-stream",
];

pub(super) fn action(request: &Request<'_>, query: &mut Query) -> Result<Action, Error> {
    let decode = |segment: &str| percent_decode_str(segment).decode_utf8().map(String::from);
    let segments: Result<Vec<String>, _> = request.path.split('/').filter(|it| !it.is_empty()).map(decode).collect();
    let segments = segments.map_err(|_| Error::new(400, "The path is not UTF-8."))?;
    let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
    let method = if request.method == "HEAD" { "GET" } else { request.method };
    let (context, segments) = match segments.as_slice() {
        ["contexts", context, rest @ ..] if !rest.is_empty() => (Some(*context), rest),
        all => (None, all),
    };
    if let Some(mut action) = find(method, segments, request, context)? {
        if let Some(context) = context {
            enter_context(context, &mut action, query)?;
        }
        return Ok(action);
    }
    let is_known = |method| !matches!(find(method, segments, &Request::default(), None), Ok(None));
    Err(match ["GET", "POST", "PUT", "DELETE"].into_iter().any(is_known) {
        true => Error::new(405, "HTTP 405 Method Not Allowed"),
        false => Error::new(404, "HTTP 404 Not Found"),
    })
}

/// A subject under `/contexts/CONTEXT`. One that names its own context keeps it.
fn qualified(context: Option<&str>, subject: &str) -> String {
    match context.filter(|_| !subject.starts_with(":.")).map(|it| it.trim_matches(':')) {
        Some(context) => format!(":.{}:{subject}", context.strip_prefix('.').unwrap_or(context)),
        None => subject.to_owned(),
    }
}

/// Confines a request without a subject in its path to the context of its URL.
fn enter_context(context: &str, action: &mut Action, query: &mut Query) -> Result<(), Error> {
    for name in ["subject", "subjectPrefix"] {
        let value = qualified(Some(context), query.get(name).unwrap_or_default().trim_start_matches(":*:"));
        query.0.insert(0, (name.to_owned(), value));
    }
    let whole = subject_name(&qualified(Some(context), ""))?;
    if let Action::GetSetting(_, scope) | Action::PutSetting(_, scope, _) | Action::DeleteSetting(_, scope) = action
        && scope.is_none()
        && whole != ":.:"
    {
        *scope = Some(whole);
        query.0.push(("defaultToGlobal".to_owned(), "true".to_owned()));
    }
    Ok(())
}

fn find(method: &str, path: &[&str], request: &Request<'_>, context: Option<&str>) -> Result<Option<Action>, Error> {
    let full_name = |subject: &str| subject_name(&qualified(context, subject));
    let schema = || Schema::take_from(&mut body(request)?);
    let on = |subject: &str, action: SubjectAction| full_name(subject).map(|it| Action::OnSubject(it, action));
    Ok(Some(match (method, path) {
        ("GET", []) => Action::Constant(json!({})),
        ("GET", ["schemas", "types"]) => Action::Constant(SchemaType::ALL.into_iter().map(SchemaType::name).collect()),
        ("GET", ["contexts"]) => Action::ListContexts,
        ("GET", ["subjects"]) => Action::ListSubjects,
        ("GET", ["schemas"]) => Action::ListSchemas,
        ("GET", ["schemas", "ids", id]) => Action::ById(schema_id(id)?, IdView::Schema),
        ("GET", ["schemas", "ids", id, "schema"]) => Action::ById(schema_id(id)?, IdView::Text),
        ("GET", ["schemas", "ids", id, "subjects"]) => Action::ById(schema_id(id)?, IdView::Subjects),
        ("GET", ["schemas", "ids", id, "versions"]) => Action::ById(schema_id(id)?, IdView::Versions),
        ("GET", ["schemas", "guids", guid]) => Action::ByGuid(Guid::parse(guid).ok_or_else(|| no_schema(guid))?),
        ("POST", ["subjects", subject]) => on(subject, SubjectAction::LookUp(schema()?))?,
        ("DELETE", ["subjects", subject]) => on(subject, SubjectAction::Delete(None))?,
        ("GET", ["subjects", subject, "metadata"]) => on(subject, SubjectAction::FindByMetadata)?,
        ("GET", ["subjects", subject, "versions"]) => on(subject, SubjectAction::ListVersions)?,
        ("POST", ["subjects", subject, "versions"]) => on(subject, registration(body(request)?)?)?,
        ("GET", ["subjects", subject, "versions", at]) => on(subject, SubjectAction::Get(version(at)?))?,
        ("DELETE", ["subjects", subject, "versions", at]) => on(subject, SubjectAction::Delete(Some(version(at)?)))?,
        ("GET", ["subjects", subject, "versions", at, "schema"]) => on(subject, SubjectAction::GetText(version(at)?))?,
        ("GET", ["subjects", subject, "versions", at, "referencedby"]) => {
            on(subject, SubjectAction::GetReferrers(version(at)?))?
        }
        ("POST", ["compatibility", "subjects", subject, "versions", at @ ..]) if at.len() <= 1 => {
            on(subject, SubjectAction::Check(schema()?, at.first().copied().map(version).transpose()?))?
        }
        (_, [name @ ("config" | "mode"), subject @ ..]) if subject.len() <= 1 => {
            let setting = if *name == "config" { Setting::Config } else { Setting::Mode };
            let subject = subject.first().copied().map(full_name).transpose()?;
            match method {
                "GET" => Action::GetSetting(setting, subject),
                "PUT" => Action::PutSetting(setting, subject, body(request)?),
                "DELETE" => Action::DeleteSetting(setting, subject),
                _ => return Ok(None),
            }
        }
        _ => return Ok(None),
    }))
}

fn body(request: &Request<'_>) -> Result<Map<String, Value>, Error> {
    if let Some(content_type) = request.content_type {
        let essence = content_type.split(';').next().unwrap_or_default().trim();
        if !CONTENT_TYPES.iter().any(|known| known.eq_ignore_ascii_case(essence)) {
            return Err(Error::new(415, format!("HTTP 415 Unsupported Media Type (hint: send {})", CONTENT_TYPES[0])));
        }
    }
    if count_values(request.body) > BODY_VALUES_MAX {
        return Err(Error::new(413, format!("The request body has more than {BODY_VALUES_MAX} JSON values.")));
    }
    serde_json::from_slice(request.body)
        .map_err(|error| Error::new(400, format!("The request body is not a JSON object: {}", excerpt(error))))
}

/// An upper bound on the members of all arrays and objects.
fn count_values(json: &[u8]) -> usize {
    let mut count = 0;
    let mut in_string = false;
    let mut is_escaped = false;
    for byte in json {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => in_string = !in_string,
            b',' | b'[' | b'{' if !in_string => count += 1,
            _ => {}
        }
    }
    count
}

fn registration(mut fields: Map<String, Value>) -> Result<SubjectAction, Error> {
    refuse_fields(&fields, &["schemaTagsToAdd", "schemaTagsToRemove", "propagateSchemaTags"])?;
    let schema = Schema::take_from(&mut fields)?;
    // Clients send 0 or -1 for a number that they leave to the registry.
    let number = |name: &str| match fields.get(name).filter(|value| !value.is_null()).map(read_int) {
        Some(None) => Err(Error::invalid_schema(format!("`{name}` must be a 32-bit integer"))),
        number => Ok(number.flatten().filter(|number| *number > 0)),
    };
    Ok(SubjectAction::Register { schema, id: number("id")?, version: number("version")? })
}

fn subject_name(name: &str) -> Result<String, Error> {
    let name = name.strip_prefix(":.:").filter(|plain| !plain.is_empty()).unwrap_or(name);
    if name.len() > SUBJECT_BYTES_MAX || name.contains(char::is_control) {
        let name = excerpt(name.escape_debug());
        let rule = "bytes and no control character";
        let message = format!("The subject '{name}' is invalid: it may have at most {SUBJECT_BYTES_MAX} {rule}.");
        return Err(Error::new(Error::INVALID_SUBJECT, message));
    }
    Ok(name.to_owned())
}

fn version(text: &str) -> Result<Version, Error> {
    match text.parse::<i32>() {
        Ok(number @ 1..) => Ok(Version::Number(number)),
        Ok(-1) => Ok(Version::Latest),
        _ if text.eq_ignore_ascii_case("latest") => Ok(Version::Latest),
        _ => {
            let message = format!("The version '{}' is neither a positive integer nor 'latest'.", excerpt(text));
            Err(Error::new(Error::INVALID_VERSION, message))
        }
    }
}

fn schema_id(text: &str) -> Result<i32, Error> {
    text.parse().map_err(|_| no_schema(text))
}

pub(super) fn no_schema(id: impl std::fmt::Display) -> Error {
    Error::new(Error::SCHEMA_NOT_FOUND, format!("Schema {} not found", excerpt(id)))
}

/// The parameters of a request. Unknown ones are ignored.
pub(super) struct Query(Vec<(String, String)>);

impl Query {
    pub(super) fn parse(text: &str) -> Query {
        Query(url::form_urlencoded::parse(text.as_bytes()).into_owned().collect())
    }

    pub(super) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(other, _)| other == name).map(|(_, value)| value.as_str())
    }

    pub(super) fn get(&self, name: &'static str) -> Option<&str> {
        self.all(name).next().filter(|value| !value.is_empty())
    }

    /// Python's clients write `True`.
    pub(super) fn flag(&self, name: &'static str) -> bool {
        self.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    pub(super) fn is_serialized(&self) -> bool {
        self.get("format").is_some_and(|format| format.eq_ignore_ascii_case("serialized"))
    }

    /// Whether `deleted` and `deletedOnly` select an item.
    pub(super) fn selects(&self, is_deleted: bool) -> bool {
        if self.flag("deletedOnly") || self.flag("deleted_only") {
            is_deleted
        } else {
            !is_deleted || self.flag("deleted")
        }
    }

    /// The items that `offset` and `limit` select. A negative limit means all.
    pub(super) fn page<T>(&self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        let number = |name| self.get(name).and_then(|value| value.parse::<usize>().ok());
        items.into_iter().skip(number("offset").unwrap_or(0)).take(number("limit").unwrap_or(usize::MAX)).collect()
    }
}
