//! The subjects of the schema registry, their versions, and the differences between versions.

use super::matches_search;
use super::payload::{Field, Payload, Style};
use crate::output::printable;
use crate::web::clients::registry;
use crate::web::paging::table;
use crate::web::request::Request;
use crate::web::route::Reply;
use kq_cli_base::failure::Failure;
use kq_client::connection::Kafka;
use kq_client::records::registry::{Registry, difference};
use kq_config::excerpt;
use kq_registry::api::Level;
use kq_registry::frame::SchemaId;
use kq_registry::{Guid, SCHEMA_BYTES_MAX, Schema};
use minijinja::{Value, context};

/// Versions that the page of an ID lists.
const USES_SHOWN_MAX: usize = 100;
const DIFF_LINES_MAX: usize = 10_000;

pub(crate) fn list(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let Some(registry) = registry(kafka)? else { return Ok(Reply::page("schemas.html", context! {})) };
    let mut latest = registry.latest_versions("", request.get("deleted").is_some())?;
    latest.retain(|found| matches_search(request, &found.subject));
    let (rows, pager) = table(request, latest, |found| {
        context! {
            subject => found.subject,
            label => printable(&found.subject),
            format => found.schema.schema_type.name(),
            version => found.version,
            id => found.id,
            references => found.schema.references.len(),
        }
    })?;
    Ok(Reply::page("schemas.html", context! { rows, pager, has_registry => true }))
}

/// Shows a version of a subject, or the schema with the ID that a record names.
pub(crate) fn show(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let registry = required_registry(kafka)?;
    if let Some(id) = request.get("id") {
        return show_id(&registry, id);
    }
    let subject = Subject::load(&registry, request)?;
    let found = registry.version(subject.name, Some(request.number("version")?.unwrap_or(subject.latest)), true)?;
    // The right to read a subject does not include its settings or those of the registry.
    let config = registry.config(Some(subject.name)).ok().map(|config| {
        context! { compatibility => config.compatibility, is_inherited => config.is_inherited, mode => config.mode }
    });
    let page = context! {
        config,
        levels => Level::ALL.map(Level::name),
        subject => subject.describe(),
        version => found.version,
        previous => subject.before(found.version),
        is_deleted => !subject.is_live(found.version),
        id => found.id,
        schema => describe(&found.schema),
    };
    Ok(Reply::page("schema.html", page))
}

fn show_id(registry: &Registry, text: &str) -> Result<Reply, Failure> {
    let id = Guid::parse(text).map(SchemaId::Guid).or_else(|| text.trim().parse().ok().map(SchemaId::Id));
    let id = id.ok_or_else(|| Failure::usage(format!("id: {} is neither a number nor a GUID", excerpt(text))))?;
    let schema = registry.schema(id, None)?;
    // Not every registry can list them.
    let uses = if let SchemaId::Id(id) = id { registry.uses(id).unwrap_or_default() } else { Vec::new() };
    let shown: Vec<Value> = uses.iter().take(USES_SHOWN_MAX).map(|(name, version)| link(name, *version)).collect();
    let page = context! { id => id.to_string(), schema => describe(&schema), uses => shown, use_count => uses.len() };
    Ok(Reply::page("schema.html", page))
}

pub(crate) fn compare(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let registry = required_registry(kafka)?;
    let subject = Subject::load(&registry, request)?;
    let newer = request.number("to")?.unwrap_or(subject.latest);
    let older = request.number("from")?.or(subject.before(newer)).unwrap_or(newer);
    let old = registry.version(subject.name, Some(older), true)?.schema;
    let new = registry.version(subject.name, Some(newer), true)?.schema;
    let diff = difference(("old", &old), ("new", &new)).unwrap_or_default();
    // The first two lines are the names.
    let mut all = diff.split_terminator('\n').skip(2);
    let lines: Vec<String> = all.by_ref().take(DIFF_LINES_MAX).map(printable).collect();
    let omitted = all.count();
    Ok(Reply::page("schema_diff.html", context! { older, newer, lines, omitted, subject => subject.describe() }))
}

pub(crate) fn required_registry(kafka: &Kafka) -> Result<Registry, Failure> {
    registry(kafka)?.ok_or_else(|| {
        Failure::new("REGISTRY_NOT_FOUND", "no schema registry is known").hint("start kq ui with --registry URL")
    })
}

/// The subject of a request. Its versions are in ascending order.
struct Subject<'a> {
    name: &'a str,
    /// Includes the soft-deleted versions, with which records may have been written.
    versions: Vec<i32>,
    live: Vec<i32>,
    /// The latest version, which is soft-deleted only if all are.
    latest: i32,
}

impl<'a> Subject<'a> {
    fn load(registry: &Registry, request: &'a Request) -> Result<Subject<'a>, Failure> {
        let name = request.require("subject")?;
        let mut versions = registry.versions(name, true)?;
        let mut live = match registry.versions(name, false) {
            Err(failure) if failure.is_not_found() => Vec::new(),
            live => live?,
        };
        versions.sort_unstable();
        live.sort_unstable();
        let latest = live.last().or(versions.last()).copied().unwrap_or(1);
        Ok(Subject { name, versions, live, latest })
    }

    fn is_live(&self, version: i32) -> bool {
        self.live.binary_search(&version).is_ok()
    }

    /// The latest earlier version that is not deleted.
    fn before(&self, version: i32) -> Option<i32> {
        self.live.iter().copied().rfind(|earlier| *earlier < version)
    }

    /// The name, and the versions as options of the `select` macro.
    fn describe(&self) -> Value {
        let option = |&version: &i32| {
            (version, if self.is_live(version) { version.to_string() } else { format!("{version} (deleted)") })
        };
        let versions: Vec<(i32, String)> = self.versions.iter().rev().map(option).collect();
        context! { name => self.name, label => printable(self.name), versions }
    }
}

/// The argument of the `version_link` macro.
fn link(subject: &str, version: i32) -> Value {
    context! { subject, version, label => printable(subject) }
}

fn describe(schema: &Schema) -> Value {
    let payload = |text: &str| {
        let mut budget = SCHEMA_BYTES_MAX;
        Payload::new(&Field::copy(text.as_bytes(), &mut budget), Style::Text)
    };
    let references = schema.references.iter().map(|it| (printable(&it.name), link(&it.subject, it.version)));
    context! {
        format => schema.schema_type.name(),
        text => payload(&schema.text),
        references => references.collect::<Vec<_>>(),
        metadata => schema.metadata.as_ref().map(|json| payload(&json.to_string())),
        rules => schema.rule_set.as_ref().map(|json| payload(&json.to_string())),
    }
}
