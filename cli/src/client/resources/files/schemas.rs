//! The tables `[schemas.SUBJECT]` and `[registry]` of kq's format.

use super::node::Node;
use super::{Reader, values};
use crate::records::registry::{guess_type, parse_level, parse_type, read_schema};
use crate::resources::declared::{LATEST, Subject, Version, declare};
use kq_cli_base::failure::Failure;
use kq_registry::{Reference, Schema};
use std::path::Path;

pub(crate) const SETTING_FIELDS: &[&str] = &["compatibility", "normalize"];
pub(crate) const VERSION_FIELDS: &[&str] = &["file", "schema", "type", "references", "version", "metadata", "rule_set"];

pub(crate) fn read(reader: &mut Reader, name: Option<String>, node: &Node) -> Result<(), Failure> {
    let mut versions: Vec<Version> = Vec::new();
    for item in node.get("versions").into_iter().flat_map(Node::items) {
        item.expect_fields(VERSION_FIELDS)?;
        versions.push(version(reader, item)?);
    }
    if VERSION_FIELDS.iter().any(|field| node.get(field).is_some()) {
        if !versions.is_empty() {
            return Err(node.at.mistake("the subject has both a schema and versions").hint("move it into versions"));
        }
        versions.push(version(reader, node)?);
    }
    let labelled: Vec<&Version> = versions.iter().filter(|version| version.label.is_some()).collect();
    if let Some(pair) = labelled.windows(2).find(|pair| pair[0].label >= pair[1].label) {
        return Err(pair[1].at.mistake("the version numbers do not rise").hint("list the oldest version first"));
    }
    let subject = Subject {
        compatibility: node.field("compatibility", parse_level)?,
        normalize: node.field("normalize", values::boolean)?,
        versions,
    };
    let what = name.as_ref().map_or_else(|| "the registry".to_owned(), |name| format!("subject {name}"));
    declare(&mut reader.declared.subjects, &what, name, subject, &node.at)
}

fn version(reader: &mut Reader, node: &Node) -> Result<Version, Failure> {
    let schema_type = node.field("type", parse_type)?;
    let mut schema = match (node.get("file"), node.get("schema")) {
        (Some(file), None) => {
            let path = node.at.resolve(file.text()?);
            let schema = read_schema(&path, schema_type).map_err(|failure| file.at.locate(failure))?;
            reader.count(&path, &schema.text)?;
            schema
        }
        (None, Some(text)) => {
            let text = text.text()?;
            Schema::new(schema_type.unwrap_or_else(|| guess_type(Path::new(""), text)), text)
        }
        _ => return Err(node.at.mistake("a version needs either file or schema")),
    };
    for item in node.get("references").into_iter().flat_map(Node::items) {
        item.expect_fields(&["name", "subject", "version"])?;
        schema.references.push(Reference {
            name: item.require("name")?.parse(values::name)?,
            subject: item.require("subject")?.parse(values::name)?,
            version: item.field("version", values::count(i32::MAX))?.unwrap_or(LATEST),
        });
    }
    let json = |text: &str| serde_json::from_str(text).map_err(|_| "expected JSON");
    schema.metadata = node.field("metadata", json)?;
    schema.rule_set = node.field("rule_set", json)?;
    Ok(Version { label: node.field("version", values::count(i32::MAX))?, schema, at: node.at.clone() })
}
