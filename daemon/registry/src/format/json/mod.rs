//! JSON Schema, drafts 4 to 2020-12. A schema without `$schema` is draft 7.

mod bundle;
mod compat;
mod keywords;
#[cfg(test)]
mod tests;
pub(super) mod text;

use super::{Dependency, Origin, parse_json};
use crate::error::excerpt;
use jsonschema::{Draft, ValidationError, Validator};
use serde_json::Value;
use std::sync::OnceLock;

pub(super) struct JsonSchema {
    document: Value,
    draft: Draft,
    /// The document with its references, in which every `$ref` is a local pointer.
    bundle: Value,
    /// Built on first use, because only encoding needs it.
    validator: OnceLock<Result<Box<Validator>, String>>,
}

impl JsonSchema {
    pub(super) fn parse(text: &str, dependencies: &[Dependency], origin: Origin) -> Result<JsonSchema, String> {
        let document = parse_json(text)?;
        let draft = draft_of(&document);
        if origin == Origin::New {
            check_keywords(document.clone(), draft)?;
        }
        let bundle = bundle::build(&document, dependencies, origin)?;
        Ok(JsonSchema { document, draft, bundle, validator: OnceLock::new() })
    }

    pub(super) fn reprint(&self, normalize: bool) -> String {
        let mut document = self.document.clone();
        if normalize {
            document.sort_all_objects();
        }
        document.to_string()
    }

    pub(super) fn encode(&self, value: &Value, out: &mut Vec<u8>) -> Result<(), String> {
        self.validate(value)?;
        out.extend(value.to_string().into_bytes());
        Ok(())
    }

    fn validate(&self, value: &Value) -> Result<(), String> {
        let validator = self.validator.get_or_init(|| {
            let built = jsonschema::options().with_draft(self.draft).offline().build(&self.bundle);
            built.map(Box::new).map_err(|error| format!("the schema cannot be used for validation: {}", excerpt(error)))
        });
        validator.as_ref().map_err(String::clone)?.validate(value).map_err(|error| describe(&error))
    }
}

fn draft_of(document: &Value) -> Draft {
    let url = document["$schema"].as_str().unwrap_or_default();
    let drafts = [
        ("draft-04", Draft::Draft4),
        ("draft-06", Draft::Draft6),
        ("2019-09", Draft::Draft201909),
        ("2020-12", Draft::Draft202012),
    ];
    drafts.into_iter().find(|(name, _)| url.contains(name)).map_or(Draft::Draft7, |(_, draft)| draft)
}

/// Validates a document against its draft's meta-schema.
fn check_keywords(mut document: Value, draft: Draft) -> Result<(), String> {
    // Java clients write patterns and URIs that the meta-schema's formats do not allow.
    bundle::for_each_schema(&mut document, &mut |schema, _| {
        for keyword in ["pattern", "$ref", "$id", "$schema"] {
            if schema.get(keyword).is_some_and(Value::is_string) {
                schema.shift_remove(keyword);
            }
        }
    });
    let result = match draft {
        Draft::Draft4 => jsonschema::draft4::meta::validate(&document),
        Draft::Draft6 => jsonschema::draft6::meta::validate(&document),
        Draft::Draft201909 => jsonschema::draft201909::meta::validate(&document),
        Draft::Draft202012 => jsonschema::draft202012::meta::validate(&document),
        _ => jsonschema::draft7::meta::validate(&document),
    };
    result.map_err(|error| describe(&error))
}

fn describe(error: &ValidationError<'_>) -> String {
    match error.instance_path().as_str() {
        "" => excerpt(error),
        path => format!("{}: {}", excerpt(path), excerpt(error)),
    }
}
