//! Registers schemas, and sets the compatibility level of a subject.

use super::schemas::required_registry;
use crate::web::request::Request;
use crate::web::route::Reply;
use kq_cli_base::failure::Failure;
use kq_client::connection::Kafka;
use kq_client::records::registry::SchemaChoice;
use kq_config::excerpt;
use kq_registry::api::Level;
use kq_registry::{Reference, Schema, SchemaType};
use minijinja::context;

/// With a subject, the form starts from one of its versions.
pub(crate) fn form(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let registry = required_registry(kafka)?;
    let Some(subject) = request.get("subject") else { return Ok(Reply::page("schema_new.html", context! {})) };
    let schema = registry.version(subject, request.number("version")?, true)?.schema;
    let lines: Vec<String> =
        schema.references.iter().map(|it| format!("{}={}@{}", it.name, it.subject, it.version)).collect();
    let page = context! {
        subject,
        schema_type => schema.schema_type.name(),
        text => schema.text,
        references => lines.join("\n"),
    };
    Ok(Reply::page("schema_new.html", page))
}

pub(crate) fn register(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let schema_type = SchemaType::from_name(request.require("format")?)
        .ok_or_else(|| Failure::usage("format: expected AVRO, JSON or PROTOBUF"))?;
    // Browsers send every line break of a text area as CRLF.
    let mut schema = Schema::new(schema_type, request.require("definition")?.replace("\r\n", "\n"));
    let registry = required_registry(kafka)?;
    let subject = request.new_name("subject", |typed| match registry.version(typed, None, false) {
        Err(failure) if failure.is_not_found() => Ok(false),
        found => found.map(|_| true),
    })?;
    for line in request.get("references").unwrap_or_default().lines().filter(|line| !line.trim().is_empty()) {
        let (name, choice) = parse_reference(line).ok_or_else(|| {
            Failure::usage(format!("references: `{}` is not in the form NAME=SUBJECT[@VERSION]", excerpt(line)))
        })?;
        let version = registry.version(&choice.subject, choice.version, false)?.version;
        schema.references.push(Reference { name: name.to_owned(), subject: choice.subject, version });
    }
    let (id, version) = registry.register(subject, &schema, false, (None, None))?;
    let version = version.map(|version| version.to_string()).unwrap_or_default();
    let notice = format!("The schema is registered with ID {id}.");
    Ok(Reply::redirect("schema", &[("subject", subject), ("version", version.as_str())], &notice))
}

pub(crate) fn set_compatibility(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let subject = request.require("subject")?;
    let level = Level::from_name(request.require("level")?)
        .map(Level::name)
        .ok_or_else(|| Failure::usage(format!("level: expected one of {}", Level::ALL.map(Level::name).join(", "))))?;
    request.confirm(subject)?;
    required_registry(kafka)?.set_config(Some(subject), Some(level), None)?;
    Ok(Reply::redirect("schema", &[("subject", subject)], &format!("The compatibility level is now {level}.")))
}

fn parse_reference(line: &str) -> Option<(&str, SchemaChoice)> {
    let (name, choice) = line.trim().split_once('=').filter(|(name, _)| !name.is_empty())?;
    Some((name.trim(), choice.trim().parse().ok()?))
}
