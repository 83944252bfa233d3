//! A parsed TOML or YAML document. Values keep their text and their line, so a name such as `007` is never a number.

use crate::resources::declared::Location;
use kq_base::collections::SharedSort;
use kq_cli_base::failure::Failure;
use kq_config::excerpt;
use kq_config::nearest::nearest;
use kq_config::text::LineIndex;
use std::fmt::Display;
use std::path::Path;
use std::rc::Rc;
use toml::de::{DeTable, DeValue};

/// The deepest nesting of tables and lists. Strimzi's own resource definitions have about 30 levels.
pub(crate) const DEPTH_MAX: usize = 64;

/// Cheap to clone, so that YAML aliases share their content.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub value: Value,
    pub at: Location,
}

#[derive(Clone, Debug)]
pub(crate) enum Value {
    /// A YAML key without a value.
    Null,
    Text(Rc<str>),
    List(Rc<[Node]>),
    Table(Rc<[Entry]>),
}

pub(crate) type Entry = (Rc<str>, Node);

/// Every fallible method returns a mistake with the file and the line.
impl Node {
    pub(crate) fn from_toml(file: &Rc<Path>, text: &str) -> Result<Node, Failure> {
        let lines = LineIndex::new(text);
        let locate = |position: usize| Location { file: file.clone(), line: lines.line_of(position) };
        let table = DeTable::parse(text).map_err(|error| {
            let at = locate(error.span().map_or(0, |span| span.start));
            syntax_error("TOML", error.message(), &at).hint(match error.message().contains("duplicate") {
                true => "merge the two, or remove one",
                false => "write NAME = VALUE, with quotes around text and units: \"retention.ms\" = \"7d\"",
            })
        })?;
        convert(&DeValue::Table(table.into_inner()), locate(0), &locate, 0)
    }

    pub(crate) fn text(&self) -> Result<&str, Failure> {
        if let Value::Text(text) = &self.value { Ok(text) } else { Err(self.mismatch("a single value")) }
    }

    /// Parses a single value. The parser's error says what it expected.
    pub(crate) fn parse<T, E: Display>(&self, parser: impl Fn(&str) -> Result<T, E>) -> Result<T, Failure> {
        let text = self.text()?;
        parser(text).map_err(|why| self.at.mistake(format!("\"{}\": {why}", excerpt(text))))
    }

    /// The items of a list. Anything else is a list of one.
    pub(crate) fn items(&self) -> &[Node] {
        if let Value::List(items) = &self.value { items } else { std::slice::from_ref(self) }
    }

    pub(crate) fn entries(&self) -> Result<&[Entry], Failure> {
        if let Value::Table(entries) = &self.value { Ok(entries) } else { Err(self.mismatch("a table")) }
    }

    /// Checks that this is a table with no other fields than these.
    pub(crate) fn expect_fields(&self, known: &[&'static str]) -> Result<(), Failure> {
        let Some((name, node)) = self.entries()?.iter().find(|(name, _)| !known.contains(&&**name)) else {
            return Ok(());
        };
        let message = format!("unknown field \"{}\"", excerpt(name));
        Err(node.at.mistake(message).hint(match nearest(name, known.iter().copied()) {
            Some(near) => format!("did you mean {near}?"),
            None => format!("the fields here are {}", known.join(", ")),
        }))
    }

    /// A field that has a value.
    pub(crate) fn get(&self, name: &str) -> Option<&Node> {
        let Value::Table(entries) = &self.value else { return None };
        entries.iter().find(|(key, node)| **key == *name && !matches!(node.value, Value::Null)).map(|(_, node)| node)
    }

    pub(crate) fn require(&self, name: &str) -> Result<&Node, Failure> {
        self.get(name).ok_or_else(|| self.at.mistake(format!("the field {name} is missing")))
    }

    /// The text at the end of a chain of fields.
    pub(crate) fn text_at(&self, path: &[&str]) -> Option<&str> {
        path.iter().try_fold(self, |node, name| node.get(name))?.text().ok()
    }

    /// Parses an optional field.
    pub(crate) fn field<T, E: Display>(
        &self,
        name: &str,
        parser: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Option<T>, Failure> {
        self.get(name).map(|node| node.parse(parser)).transpose()
    }

    /// Parses each item of an optional field.
    pub(crate) fn list<T, E: Display>(
        &self,
        name: &str,
        parser: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Vec<T>, Failure> {
        self.get(name).into_iter().flat_map(Node::items).map(|item| item.parse(&parser)).collect()
    }

    /// Whether an optional field is true.
    pub(crate) fn flag(&self, name: &str) -> Result<bool, Failure> {
        Ok(self.field(name, super::values::boolean)? == Some(true))
    }

    fn mismatch(&self, expected: &str) -> Failure {
        let found = match self.value {
            Value::Null => "no value",
            Value::Text(_) => "a single value",
            Value::List(_) => "a list",
            Value::Table(_) => "a table",
        };
        self.at.mistake(format!("expected {expected}, but found {found}"))
    }
}

/// The line is not quoted, because it may hold a password.
pub(crate) fn syntax_error(format: &str, message: &str, at: &Location) -> Failure {
    at.mistake(format!("invalid {format}: {}", excerpt(message)))
}

pub(crate) fn too_deep(at: &Location) -> Failure {
    at.mistake(format!("values are nested deeper than the limit of {DEPTH_MAX} levels"))
}

fn convert(
    value: &DeValue<'_>,
    at: Location,
    locate: &dyn Fn(usize) -> Location,
    depth: usize,
) -> Result<Node, Failure> {
    if depth > DEPTH_MAX {
        return Err(too_deep(&at));
    }
    let child = |value, position| convert(value, locate(position), locate, depth + 1);
    let value = match value {
        DeValue::String(text) => Value::Text(Rc::from(&**text)),
        DeValue::Boolean(is_on) => Value::Text(is_on.to_string().into()),
        DeValue::Integer(number) => match i64::from_str_radix(number.as_str(), number.radix()) {
            Ok(number) => Value::Text(number.to_string().into()),
            Err(_) => return Err(at.mistake(format!("the number is outside the range of ±{}", i64::MAX))),
        },
        DeValue::Float(number) => Value::Text(number.as_str().into()),
        DeValue::Datetime(_) => return Err(at.mistake("no field takes a date").hint("put text in quotes")),
        DeValue::Array(items) => {
            Value::List(items.iter().map(|item| child(item.get_ref(), item.span().start)).collect::<Result<_, _>>()?)
        }
        DeValue::Table(table) => {
            let mut entries: Vec<Entry> = Vec::new();
            for (key, value) in table {
                entries.push((Rc::from(&**key.get_ref()), child(value.get_ref(), key.span().start)?));
            }
            entries.shared_sort_by_key(|(_, node)| node.at.line);
            Value::Table(entries.into())
        }
    };
    Ok(Node { value, at })
}
