//! Column definitions, declared once for all output formats.

use serde_json::{Map, Value};

/// A column for rows of type `T`.
pub(crate) struct Column<T> {
    /// The JSON field name. The table heading is its upper-case form, with `-` for `_`.
    pub name: &'static str,
    /// The description shown by `-o schema`.
    pub about: &'static str,
    /// Shown in tables only with `-o wide`.
    pub wide: bool,
    /// Extracts the value from a row.
    pub value: fn(&T) -> Value,
}

impl<T> Column<T> {
    /// A column shown in every format.
    pub(crate) const fn new(name: &'static str, about: &'static str, value: fn(&T) -> Value) -> Self {
        Column { name, about, wide: false, value }
    }

    /// A column that tables only show with `-o wide`.
    pub(crate) const fn wide(name: &'static str, about: &'static str, value: fn(&T) -> Value) -> Self {
        Column { name, about, wide: true, value }
    }
}

/// Drops the last column, which is the result of a change, for a command that only lists.
pub(crate) fn without_result<T>(columns: &[Column<T>]) -> &[Column<T>] {
    &columns[..columns.len() - 1]
}

/// A named, type-erased set of rows.
#[derive(Clone, Debug)]
pub(crate) struct Section {
    pub name: String,
    /// The name, description and `wide` flag of each column.
    pub columns: Vec<(&'static str, &'static str, bool)>,
    /// One value per column in each row.
    pub rows: Vec<Vec<Value>>,
}

/// Builds a section from typed rows.
pub(crate) fn section<T>(name: &str, columns: &[Column<T>], rows: &[T]) -> Section {
    Section {
        name: name.into(),
        columns: columns.iter().map(|column| (column.name, column.about, column.wide)).collect(),
        rows: rows.iter().map(|row| columns.iter().map(|column| (column.value)(row)).collect()).collect(),
    }
}

impl Section {
    /// An array of objects.
    pub(crate) fn to_json(&self) -> Value {
        let object = |row: &Vec<Value>| -> Value {
            Value::Object(
                self.columns
                    .iter()
                    .zip(row)
                    .map(|(column, value)| (column.0.to_string(), value.clone()))
                    .collect::<Map<_, _>>(),
            )
        };
        Value::Array(self.rows.iter().map(object).collect())
    }
}
