//! Checks that a reader's JSON schema accepts all that a writer's accepts. It refuses what it cannot prove.
//!
//! As in Confluent's registry, a newly required property needs only a default, `oneOf` counts as `anyOf`, and `format`
//! is ignored.

use super::keywords::{self, ANY, ARRAY, OBJECT, STRING, Types, list};
use super::{JsonSchema, bundle};
use crate::format::{COMPARISON_STEPS_MAX, Incompatibility};
use regex::{Regex, RegexBuilder};
use serde_json::Value;
use std::collections::{HashMap, HashSet};

/// The most comparisons in progress. Each `$ref`, property and combination adds one.
const DEPTH_MAX: usize = 200;
/// The size limit of a compiled pattern, and the steps that compiling it counts as.
const PATTERN_BYTES_MAX: usize = 1 << 18;
const PATTERN_STEPS: usize = 5_000;
/// The most cached outcomes. Further pairs are compared again each time.
const OUTCOMES_MAX: usize = 50_000;

static EVERYTHING: Value = Value::Bool(true);

type Outcome = Result<(), Incompatibility>;
/// A reader's and a writer's schema by address, and the types in question.
type Pair = (*const Value, *const Value, Types);

struct Comparison<'a> {
    reader: &'a Value,
    writer: &'a Value,
    /// A pair in progress is assumed to be compatible, which ends the recursion of recursive schemas.
    outcomes: HashMap<Pair, Outcome>,
    /// The pairs that are compatible or in progress, in order. A failure withdraws those that may have relied on it.
    assumed: Vec<Pair>,
    patterns: HashMap<&'a str, Option<Regex>>,
    /// For each list of branches, by address, the branch of each `const` and `$ref`.
    indexes: HashMap<*const Value, HashMap<&'a Value, &'a Value>>,
    depth: usize,
    steps: usize,
}

impl JsonSchema {
    pub(in crate::format) fn check_reads(&self, writer: &JsonSchema) -> Vec<Incompatibility> {
        if self.bundle == writer.bundle {
            return Vec::new();
        }
        let reader = &self.bundle;
        let writer = &writer.bundle;
        let outcomes = HashMap::new();
        let patterns = HashMap::new();
        let mut comparison = Comparison {
            reader,
            writer,
            outcomes,
            assumed: Vec::new(),
            patterns,
            indexes: HashMap::new(),
            depth: 0,
            steps: 0,
        };
        let outcome = comparison.compare(&reader["definitions"]["0"], &writer["definitions"]["0"], ANY);
        match outcome {
            Err(_) if comparison.steps > COMPARISON_STEPS_MAX => vec![Incompatibility::too_complex()],
            _ => outcome.err().into_iter().collect(),
        }
    }
}

impl<'a> Comparison<'a> {
    /// Checks that the reader accepts those values of the writer that have one of `types`.
    fn compare(&mut self, reader: &'a Value, writer: &'a Value, types: Types) -> Outcome {
        if self.depth >= DEPTH_MAX {
            self.steps += COMPARISON_STEPS_MAX;
        }
        self.spend(1)?;
        let pair = (std::ptr::from_ref(reader), std::ptr::from_ref(writer), types);
        if let Some(outcome) = self.outcomes.get(&pair) {
            return outcome.clone();
        }
        let earlier = self.assumed.len();
        self.assumed.push(pair);
        self.outcomes.insert(pair, Ok(()));
        self.depth += 1;
        let outcome = match (follow(self.reader, reader), follow(self.writer, writer)) {
            (None, None) => self.compare_combined(reader, writer, types),
            (read, written) => self.compare(read.unwrap_or(reader), written.unwrap_or(writer), types),
        };
        self.depth -= 1;
        let is_full = self.outcomes.len() > OUTCOMES_MAX;
        if outcome.is_err() || is_full {
            for withdrawn in self.assumed.split_off(earlier) {
                self.outcomes.remove(&withdrawn);
            }
            if !is_full {
                self.outcomes.insert(pair, outcome.clone());
            }
        }
        outcome
    }

    /// Compares with the roles of the two documents exchanged.
    fn compare_reversed(&mut self, reader: &'a Value, writer: &'a Value) -> Outcome {
        std::mem::swap(&mut self.reader, &mut self.writer);
        let outcome = self.compare(writer, reader, ANY);
        std::mem::swap(&mut self.reader, &mut self.writer);
        outcome
    }

    fn spend(&mut self, steps: usize) -> Outcome {
        self.steps += steps;
        if self.steps > COMPARISON_STEPS_MAX { Err(Incompatibility::too_complex()) } else { Ok(()) }
    }

    fn compare_combined(&mut self, reader: &'a Value, writer: &'a Value, types: Types) -> Outcome {
        self.spend(width(reader) + width(writer))?;
        let types = types & keywords::types(writer);
        if types == 0 || reader == &EVERYTHING {
            return Ok(());
        }
        // The writer's values match every member of `allOf`, and one branch of `anyOf` and of `oneOf`.
        let members = list(writer, "allOf").iter().map(std::slice::from_ref);
        let mut first_failure = None;
        for branches in members.chain([list(writer, "anyOf"), list(writer, "oneOf")]).filter(|it| !it.is_empty()) {
            match branches.iter().try_for_each(|branch| self.compare(reader, branch, types)) {
                Ok(()) => return Ok(()),
                Err(failure) => first_failure = first_failure.or(Some(failure)),
            }
        }
        // A writer that only combines other schemas is explained best by their failure.
        let is_only_combined = !["properties", "items", "required"].into_iter().any(|it| writer.get(it).is_some());
        let outcome = self.compare_parts(reader, writer, types);
        outcome.map_err(|failure| first_failure.filter(|_| is_only_combined).unwrap_or(failure))
    }

    fn compare_parts(&mut self, reader: &'a Value, writer: &'a Value, types: Types) -> Outcome {
        list(reader, "allOf").iter().try_for_each(|member| self.compare(member, writer, types))?;
        for keyword in ["anyOf", "oneOf"].into_iter().filter(|keyword| reader[*keyword].is_array()) {
            let accepted = list(reader, keyword);
            let mut choices = ["anyOf", "oneOf"].into_iter().map(|it| list(writer, it)).filter(|it| !it.is_empty());
            if !choices.any(|branches| branches.iter().all(|branch| self.find_branch(accepted, branch, types).is_ok()))
            {
                self.find_branch(accepted, writer, types)?;
            }
        }
        let outcome = self.compare_own(reader, writer, types);
        let bundle = self.writer;
        let mut members = list(writer, "allOf").iter().map(|member| follow(bundle, member).unwrap_or(member));
        if outcome.is_err() && members.any(|member| self.compare_own(reader, member, types).is_ok()) {
            return Ok(());
        }
        outcome
    }

    /// Checks that one of the reader's branches accepts each type of the writer's values.
    fn find_branch(&mut self, branches: &'a [Value], writer: &'a Value, types: Types) -> Outcome {
        let written = keywords::types(follow(self.writer, writer).unwrap_or(writer));
        // Trying the likely branch first keeps the comparison of long lists linear.
        let key = |schema: &'a Value| schema.get("const").or_else(|| schema.get("$ref"));
        let index = self
            .indexes
            .entry(branches.as_ptr())
            .or_insert_with(|| branches.iter().filter_map(|branch| key(branch).map(|it| (it, branch))).collect());
        let likely = key(writer).and_then(|it| index.get(it).copied());
        'types: for one in keywords::each_type(types & written) {
            let mut nearest = None;
            for branch in likely.into_iter().chain(branches) {
                self.spend(0)?;
                match self.compare(branch, writer, one) {
                    Ok(()) => continue 'types,
                    Err(failure) if failure.rule == "TYPE_CHANGED" && failure.path.is_empty() => {}
                    Err(failure) => nearest = nearest.or(Some(failure)),
                }
            }
            return Err(nearest.unwrap_or_else(|| {
                let detail = format!("no branch of the reader accepts the writer's type {}", keywords::describe(one));
                Incompatibility::new("SUM_TYPE_NARROWED", "", detail)
            }));
        }
        Ok(())
    }

    /// Compares the keywords other than `allOf`, `anyOf` and `oneOf`.
    fn compare_own(&mut self, reader: &'a Value, writer: &'a Value, types: Types) -> Outcome {
        self.spend(width(reader) + width(writer))?;
        keywords::compare(reader, writer, types).map_err(|(rule, detail)| Incompatibility::new(rule, "", detail))?;
        if types & OBJECT != 0 {
            self.compare_properties(reader, writer)?;
            self.compare_required(reader, writer)?;
            self.compare_dependencies(reader, writer)?;
        }
        if types & ARRAY != 0 {
            self.compare_items(reader, writer)?;
        }
        if let Some(excluded) = reader.get("not")
            && writer.get("not").is_none_or(|other| self.compare_reversed(excluded, other).is_err())
        {
            return Err(Incompatibility::new("NOT_TYPE_EXTENDED", "", "the reader's `not` excludes more values"));
        }
        let Some(condition) = reader.get("if") else { return Ok(()) };
        let is_same = writer.get("if").is_some_and(|other| {
            self.compare(condition, other, ANY).is_ok() && self.compare_reversed(condition, other).is_ok()
        });
        for keyword in ["then", "else"] {
            let consequence = reader.get(keyword).unwrap_or(&EVERYTHING);
            if !writer.get(keyword).is_some_and(|other| is_same && self.compare(consequence, other, types).is_ok()) {
                self.compare(consequence, writer, types)?;
            }
        }
        Ok(())
    }

    fn compare_properties(&mut self, reader: &'a Value, writer: &'a Value) -> Outcome {
        let additional = |schema: &'a Value| {
            schema.get("additionalProperties").or_else(|| schema.get("unevaluatedProperties")).unwrap_or(&EVERYTHING)
        };
        let is_new = |(name, _): &(&String, &Value)| reader["properties"].get(name.as_str()).is_none();
        for (name, _) in entries(reader, "properties").chain(entries(writer, "properties").filter(is_new)) {
            let accepted = self.schemas_of(reader, name, true)?;
            let written = self.schemas_of(writer, name, false)?;
            let is_removed = accepted.is_empty();
            let is_added = written.is_empty();
            let accepted = if is_removed { vec![additional(reader)] } else { accepted };
            let written = if is_added { vec![additional(writer)] } else { written };
            for schema in accepted {
                let Err(failure) = self.compare(schema, written[0], ANY) else { continue };
                if written[1..].iter().any(|other| self.compare(schema, other, ANY).is_ok()) {
                    continue;
                }
                return Err(if is_removed && schema == &Value::Bool(false) {
                    let detail = "the writer has this property, and the reader allows no additional properties";
                    Incompatibility::new("PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL", name, detail)
                } else if is_added && written[0] == &EVERYTHING {
                    let detail = "the reader restricts this property, and the writer allows any value in it, because \
                                  additionalProperties is not false";
                    Incompatibility::new("PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", name, detail)
                } else {
                    within(name, failure)
                });
            }
        }
        for (pattern, _) in entries(reader, "patternProperties").chain(entries(writer, "patternProperties")) {
            let of = |schema: &'a Value| schema["patternProperties"].get(pattern).unwrap_or_else(|| additional(schema));
            self.compare(of(reader), of(writer), ANY).map_err(|failure| within(pattern, failure))?;
        }
        self.compare(additional(reader), additional(writer), ANY).map_err(|_| {
            let detail = "the writer allows additional properties that the reader does not";
            Incompatibility::new("ADDITIONAL_PROPERTIES_NARROWED", "", detail)
        })?;
        let names = |schema: &'a Value| schema.get("propertyNames").unwrap_or(&EVERYTHING);
        let outcome = self.compare(names(reader), names(writer), STRING);
        if outcome.is_err() && self.accepts_listed_names(names(reader), writer)? {
            return Ok(());
        }
        outcome.map_err(|failure| within("propertyNames", failure))
    }

    /// Whether the writer is closed, and the reader's `propertyNames` is only a pattern that all its properties match.
    fn accepts_listed_names(&mut self, names: &'a Value, writer: &'a Value) -> Result<bool, Incompatibility> {
        let Some(pattern) = names["pattern"].as_str() else { return Ok(false) };
        let known = 1 + usize::from(names["type"] == "string");
        let is_closed =
            writer["additionalProperties"] == Value::Bool(false) && writer.get("patternProperties").is_none();
        if !is_closed || names.as_object().is_none_or(|all| all.len() != known) {
            return Ok(false);
        }
        for (name, _) in entries(writer, "properties") {
            if self.is_match(pattern, name)? != Some(true) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns `None` if the pattern cannot be compiled.
    fn is_match(&mut self, pattern: &'a str, name: &str) -> Result<Option<bool>, Incompatibility> {
        self.spend(name.len() + if self.patterns.contains_key(pattern) { 1 } else { PATTERN_STEPS })?;
        let compile = || RegexBuilder::new(pattern).size_limit(PATTERN_BYTES_MAX).build().ok();
        Ok(self.patterns.entry(pattern).or_insert_with(compile).as_ref().map(|regex| regex.is_match(name)))
    }

    /// The schemas that an object has for a property. `if_unknown` is the result of a pattern that cannot be compiled.
    fn schemas_of(
        &mut self,
        object: &'a Value,
        name: &str,
        if_unknown: bool,
    ) -> Result<Vec<&'a Value>, Incompatibility> {
        let mut schemas = Vec::from_iter(object["properties"].get(name));
        for (pattern, schema) in entries(object, "patternProperties") {
            if self.is_match(pattern, name)?.unwrap_or(if_unknown) {
                schemas.push(schema);
            }
        }
        Ok(schemas)
    }

    fn compare_required(&self, reader: &'a Value, writer: &'a Value) -> Outcome {
        let written: HashSet<&Value> = list(writer, "required").iter().collect();
        for name in list(reader, "required").iter().filter(|name| !written.contains(name)).filter_map(Value::as_str) {
            let property = &reader["properties"][name];
            let target = follow(self.reader, property).unwrap_or(property);
            if ![property, target]
                .into_iter()
                .any(|it| it.get("default").is_some_and(|value| keywords::allows(target, value)))
            {
                let detail =
                    "the reader requires this property and has no valid default for it, but the writer may omit it";
                return Err(Incompatibility::new("REQUIRED_ATTRIBUTE_ADDED", name, detail));
            }
        }
        Ok(())
    }

    fn compare_dependencies(&mut self, reader: &'a Value, writer: &'a Value) -> Outcome {
        for keyword in ["dependencies", "dependentRequired", "dependentSchemas"] {
            for (name, needed) in entries(reader, keyword) {
                let given = writer[keyword].get(name).unwrap_or(&EVERYTHING);
                let is_met = match (needed.as_array(), given.as_array()) {
                    (Some(needed), given) => {
                        let given: HashSet<&Value> = given.into_iter().flatten().collect();
                        self.spend(needed.len() + given.len())?;
                        needed.iter().all(|other| given.contains(other))
                    }
                    (None, _) => self.compare(needed, given, OBJECT).is_ok(),
                };
                if !is_met {
                    let detail = format!("the reader's `{keyword}` demands more than the writer's");
                    return Err(Incompatibility::new("DEPENDENCY_ARRAY_EXTENDED", name, detail));
                }
            }
        }
        Ok(())
    }

    fn compare_items(&mut self, reader: &'a Value, writer: &'a Value) -> Outcome {
        let (accepted, other_accepted) = items(reader);
        let (written, other_written) = items(writer);
        for index in 0..accepted.len().max(written.len()) {
            let read = accepted.get(index).unwrap_or(other_accepted);
            let written = written.get(index).unwrap_or(other_written);
            self.compare(read, written, ANY).map_err(|failure| within(&format!("[{index}]"), failure))?;
        }
        self.compare(other_accepted, other_written, ANY).map_err(|failure| within("[]", failure))?;
        let Some(contained) = reader.get("contains") else { return Ok(()) };
        let least = |schema: &Value| schema["minContains"].as_f64().unwrap_or(1.0);
        let most = |schema: &Value| schema["maxContains"].as_f64().unwrap_or(f64::INFINITY);
        // A wider `contains` matches more items, which may exceed the maximum.
        let counts_fit = least(reader) <= least(writer)
            && most(reader) >= most(writer)
            && (most(reader).is_infinite()
                || writer.get("contains").is_some_and(|other| self.compare_reversed(contained, other).is_ok()));
        if writer.get("contains").is_some_and(|other| counts_fit && self.compare(contained, other, ANY).is_ok()) {
            return Ok(());
        }
        Err(Incompatibility::new("CONTAINS_NARROWED", "", "the reader's `contains` demands more than the writer's"))
    }
}

/// The target of a schema's `$ref`.
fn follow<'a>(bundle: &'a Value, schema: &Value) -> Option<&'a Value> {
    bundle::target(bundle, schema["$ref"].as_str()?)
}

fn entries<'a>(schema: &'a Value, keyword: &'static str) -> impl Iterator<Item = (&'a String, &'a Value)> {
    schema[keyword].as_object().into_iter().flatten()
}

/// The schemas of an array's leading items, and that of the others.
fn items(schema: &Value) -> (&[Value], &Value) {
    let (leading, others) = match schema["items"].as_array() {
        Some(leading) => (leading.as_slice(), "additionalItems"),
        None => (list(schema, "prefixItems"), "items"),
    };
    (leading, schema.get(others).or_else(|| schema.get("unevaluatedItems")).unwrap_or(&EVERYTHING))
}

/// The work of reading a schema's lists.
fn width(schema: &Value) -> usize {
    ["enum", "required", "type"].into_iter().map(|keyword| list(schema, keyword).len()).sum()
}

/// Moves a failure of a property or item to the enclosing schema.
fn within(step: &str, failure: Incompatibility) -> Incompatibility {
    let separator = if failure.path.is_empty() || failure.path.starts_with('[') { "" } else { "." };
    Incompatibility::new(failure.rule, &format!("{step}{separator}{}", failure.path), failure.detail)
}
