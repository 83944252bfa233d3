//! Whether the schema IDs in a topic's records mean the same in another cluster.

use super::Side;
use crate::connection::URL_SETTING;
use crate::records::registry::{Part, Registry, optional};
use kq_cli_base::failure::Failure;
use kq_registry::frame::SchemaId;
use std::collections::BTreeSet;

/// `sampled` are the IDs that the records seem to have.
pub(super) fn concern(source: &Side, target: &Side, sampled: BTreeSet<SchemaId>) -> Option<String> {
    let urls = [source, target].map(|side| side.kafka.settings().get(URL_SETTING).filter(|url| !url.is_empty()));
    if source.kafka.cluster.id == target.kafka.cluster.id || (urls[0].is_some() && urls[0] == urls[1]) {
        return None;
    }
    let has_ids = !sampled.is_empty();
    compare(source, target, sampled)
        .unwrap_or_else(|failure| has_ids.then(|| format!("the records' schema IDs cannot be compared: {failure}")))
}

fn compare(source: &Side, target: &Side, mut ids: BTreeSet<SchemaId>) -> Result<Option<String>, Failure> {
    let unknown = |flag: &str| Failure::usage(format!("no registry is known (hint: name it with {flag})"));
    let ours = Registry::from_settings(source.kafka.settings())?.ok_or_else(|| unknown("--registry"))?;
    for subject in [Part::Key, Part::Value].map(|part| part.subject(&source.topic)) {
        for version in optional(ours.versions(&subject, true))?.unwrap_or_default() {
            ids.insert(SchemaId::Id(ours.version(&subject, Some(version), true)?.id));
        }
    }

    let theirs = Registry::from_settings(target.kafka.settings())?;
    for id in ids {
        let Some(schema) = optional(ours.schema(id, None))? else { continue };
        let Some(theirs) = &theirs else {
            return Ok(Some(format!(
                "schema {id} may mean something else at the target (hint: compare it with --to-registry)"
            )));
        };
        let other = optional(theirs.schema(id, None))?.map(|other| theirs.parse(&other)).transpose()?;
        match other.map(|other| other.meaning()) {
            None => {
                return Ok(Some(format!("the target's registry has no schema {id}, so its records cannot be decoded")));
            }
            Some(meaning) if meaning != ours.parse(&schema)?.meaning() => {
                return Ok(Some(format!(
                    "schema {id} is another one in the target's registry, so its records would be misread"
                )));
            }
            Some(_) => {}
        }
    }
    Ok(None)
}
