//! Joins a JSON schema and its references into one document, in which every `$ref` is a local pointer.
//!
//! A target is looked up only among these documents, so no URL or file is ever opened.

use super::draft_of;
use crate::error::excerpt;
use crate::format::{Dependency, Origin, in_reference, parse_json};
use jsonschema::Draft;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde_json::{Map, Value, json};
use std::collections::HashMap;
use url::Url;

/// Relative names are resolved against this URL.
const BASE: &str = "schema:///";
/// Longer identifiers and pointers cannot be targets, because each `$ref` would copy them.
const TARGET_BYTES_MAX: usize = 2048;
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'~');
/// Keywords whose values are data and not schemas.
const DATA: [&str; 4] = ["const", "default", "enum", "examples"];
/// Keywords that map names to schemas.
const NAMED: [&str; 6] =
    ["$defs", "definitions", "dependencies", "dependentSchemas", "patternProperties", "properties"];
/// Dynamic references are resolved like `$ref`.
const REFERENCES: [&str; 3] = ["$ref", "$dynamicRef", "$recursiveRef"];

type Object = Map<String, Value>;

/// The pointer into the bundle for each name, `$id` and anchor.
#[derive(Default)]
struct Targets(HashMap<String, String>);

/// Tracks the base URL during a walk: the pointer and URL of each enclosing schema that has an `$id`.
struct Scopes(Vec<(String, String)>);

pub(super) fn build(document: &Value, dependencies: &[Dependency], origin: Origin) -> Result<Value, String> {
    let mut documents = vec![("", document.clone())];
    for Dependency { name, schema } in dependencies {
        documents.push((name.as_str(), parse_json(&schema.text).map_err(|why| in_reference(name, &why))?));
    }
    let mut targets = Targets::default();
    for (index, (name, document)) in documents.iter_mut().enumerate() {
        targets.collect(index, name, document);
    }
    let definitions = documents.iter().enumerate().map(|(index, (_, document))| (index.to_string(), document.clone()));
    let original = json!({ "definitions": definitions.collect::<Object>() });
    let mut definitions = Object::new();
    for (index, (name, mut document)) in documents.into_iter().enumerate() {
        if let Some(missing) = targets.rewrite(name, &mut document, &original)
            && index == 0
            && origin == Origin::New
        {
            return Err(format!(
                "$ref {} is neither in the schema nor in its references (hint: the registry opens no URL or file; \
                 register the target and add a reference with this name)",
                excerpt(missing)
            ));
        }
        definitions.insert(index.to_string(), document);
    }
    Ok(json!({ "allOf": [{ "$ref": "#/definitions/0" }], "definitions": definitions }))
}

/// The schema that a `$ref` of a bundle points to.
pub(super) fn target<'a>(bundle: &'a Value, reference: &str) -> Option<&'a Value> {
    bundle.pointer(&percent_decode_str(reference.strip_prefix('#')?).decode_utf8_lossy())
}

/// Visits each object in the position of a schema, outermost first, with its pointer.
pub(super) fn for_each_schema(document: &mut Value, visit: &mut dyn FnMut(&mut Object, &str)) {
    walk(document, false, &mut String::new(), visit);
}

fn walk(value: &mut Value, is_name_map: bool, pointer: &mut String, visit: &mut dyn FnMut(&mut Object, &str)) {
    let length = pointer.len();
    match value {
        Value::Array(items) => {
            for (index, item) in items.iter_mut().enumerate() {
                pointer.push_str(&format!("/{index}"));
                walk(item, false, pointer, visit);
                pointer.truncate(length);
            }
        }
        Value::Object(object) => {
            if !is_name_map {
                visit(object, pointer);
            }
            for (key, child) in object.iter_mut().filter(|(key, _)| is_name_map || !DATA.contains(&key.as_str())) {
                pointer.push('/');
                pointer.push_str(&key.replace('~', "~0").replace('/', "~1"));
                walk(child, !is_name_map && NAMED.contains(&key.as_str()), pointer, visit);
                pointer.truncate(length);
            }
        }
        _ => {}
    }
}

impl Targets {
    fn collect(&mut self, index: usize, name: &str, document: &mut Value) {
        let root = format!("/definitions/{index}");
        self.add(name.trim_end_matches('#').to_owned(), root.clone());
        self.add(join(BASE, name.trim_end_matches('#')), root.clone());
        let mut scopes = Scopes::new(name);
        let draft = draft_of(document);
        for_each_schema(document, &mut |schema, pointer| {
            if pointer.len() > TARGET_BYTES_MAX {
                return;
            }
            let id = id_of(schema, draft);
            let base = scopes.enter(pointer, id);
            let (url, fragment) = split(id.unwrap_or_default());
            if !url.is_empty() {
                self.add(base.to_owned(), format!("{root}{pointer}"));
            }
            let anchors = ["$anchor", "$dynamicAnchor"].into_iter().filter_map(|keyword| schema.get(keyword)?.as_str());
            for anchor in anchors.chain([fragment]).filter(|anchor| !anchor.is_empty()) {
                self.add(format!("{base}#{anchor}"), format!("{root}{pointer}"));
            }
        });
    }

    fn add(&mut self, url: String, pointer: String) {
        self.0.entry(url).or_insert(pointer);
    }

    /// Replaces the references and removes the identifiers. A reference without a target is removed and returned.
    fn rewrite(&self, name: &str, document: &mut Value, original: &Value) -> Option<String> {
        let mut scopes = Scopes::new(name);
        let draft = draft_of(document);
        let mut missing = None;
        for_each_schema(document, &mut |schema, pointer| {
            let base = scopes.enter(pointer, id_of(schema, draft));
            let mut take = |keyword: &str| match schema.get(keyword) {
                Some(Value::String(_)) => schema.shift_remove(keyword)?.as_str().map(str::to_owned),
                _ => None,
            };
            for keyword in ["$id", "id", "$schema", "$anchor", "$dynamicAnchor"] {
                take(keyword);
            }
            // Without annotations, schemas that differ only in them have equal bundles.
            for keyword in ["description", "title", "$comment"] {
                take(keyword);
            }
            let references: Vec<String> = REFERENCES.into_iter().filter_map(take).collect();
            for reference in references {
                match self.find(base, &reference).filter(|pointer| original.pointer(pointer).is_some()) {
                    Some(pointer) => {
                        let local = format!("#{}", utf8_percent_encode(&pointer, ESCAPED));
                        schema.insert("$ref".into(), local.into());
                    }
                    // A meta-schema is treated as if it accepted everything.
                    None if reference.contains("://json-schema.org/") => {}
                    None => missing = missing.take().or(Some(reference)),
                }
            }
        });
        if draft >= Draft::Draft201909 {
            for_each_schema(document, &mut move_reference_to_all_of);
        }
        missing
    }

    fn find(&self, base: &str, reference: &str) -> Option<String> {
        let (url, fragment) = split(reference);
        let fragment = percent_decode_str(fragment).decode_utf8_lossy();
        let candidates =
            if url.is_empty() { vec![base.to_owned()] } else { vec![join(base, url), url.to_owned(), join(BASE, url)] };
        candidates.iter().find_map(|url| match fragment.chars().next() {
            None | Some('/') => self.0.get(url).map(|pointer| format!("{pointer}{fragment}")),
            Some(_) => self.0.get(&format!("{url}#{fragment}")).cloned(),
        })
    }
}

impl Scopes {
    fn new(name: &str) -> Scopes {
        Scopes(vec![(String::new(), join(BASE, name.trim_end_matches('#')))])
    }

    /// Moves to the schema at `pointer`, and returns its base URL.
    fn enter(&mut self, pointer: &str, id: Option<&str>) -> &str {
        let encloses =
            |outer: &str| pointer.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
        self.0.retain(|(outer, _)| encloses(outer));
        let url = split(id.unwrap_or_default()).0;
        if !url.is_empty() && pointer.len() <= TARGET_BYTES_MAX {
            let base = join(self.0.last().map_or(BASE, |(_, base)| base.as_str()), url);
            self.0.extend((base.len() <= TARGET_BYTES_MAX).then(|| (pointer.to_owned(), base)));
        }
        self.0.last().map_or(BASE, |(_, base)| base.as_str())
    }
}

/// Since draft 2019-09, the keywords beside a `$ref` apply too. In a bundle they never do.
fn move_reference_to_all_of(schema: &mut Object, _: &str) {
    if schema.len() > 1
        && schema.get("$ref").is_some_and(Value::is_string)
        && let Some(reference) = schema.shift_remove("$ref")
        && let Value::Array(members) = schema.entry("allOf").or_insert_with(|| json!([]))
    {
        members.push(json!({ "$ref": reference }));
    }
}

fn id_of(schema: &Object, draft: Draft) -> Option<&str> {
    schema.get(if draft == Draft::Draft4 { "id" } else { "$id" })?.as_str()
}

/// The URL and the fragment.
fn split(reference: &str) -> (&str, &str) {
    reference.split_once('#').unwrap_or((reference, ""))
}

fn join(base: &str, relative: &str) -> String {
    Url::parse(base).and_then(|base| base.join(relative)).map_or_else(|_| relative.to_owned(), String::from)
}
