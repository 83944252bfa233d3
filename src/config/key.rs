//! Checked names and typed keys of settings.
//!
//! A setting is declared once, by its row in a [`Table`]. Each macro here looks a name up during the build, which fails
//! if the name is unknown or the row's type does not suit the type that is read.

use super::error::ConfigError;
use super::setting::{Kind, Setting, parse_bool};
use super::{client, client_metrics, mirror, table};
use std::cmp::Ordering;
use std::marker::PhantomData;

/// The name of a setting, for maps, requests and messages: `declared!(Topic, "cleanup.policy")`.
#[macro_export]
macro_rules! declared {
    ($table:ident, $name:literal) => {{
        // Unlike an inline constant, an item is always evaluated by `cargo check`.
        const NAME: &str = $crate::key::Table::$table.name($name);
        NAME
    }};
}
pub(crate) use declared;

/// Parses the text that the function `raw` gives for a setting: `read!(raw, Topic, "segment.ms")?`. The type is the one
/// that the context expects, unless it follows the name.
macro_rules! read {
    ($raw:ident, $table:ident, $name:expr $(, $type:ty)?) => {
        const { $crate::key::Key$(::<$type>)?::of($crate::key::Table::$table, $name) }.read(&$raw)
    };
}
pub(super) use read;

/// Where a setting is declared.
#[derive(Clone, Copy, Debug)]
pub enum Table {
    Broker,
    Topic,
    Group,
    Client,
    ClientMetrics,
    Mirror,
    /// The settings of Aiven's tiered storage plugin that are not synonyms of broker settings.
    StorePlugin,
}

impl Table {
    /// Returns `name`.
    ///
    /// # Panics
    /// The table does not declare the name.
    pub const fn name(self, name: &'static str) -> &'static str {
        let mut names: &[&str] = match self {
            Table::Mirror => &mirror::NAMES,
            Table::StorePlugin => &table::remote::AIVEN_ONLY,
            _ => return self.row(name).name,
        };
        while let [first, rest @ ..] = names {
            if compare(first, name).is_eq() {
                return name;
            }
            names = rest;
        }
        panic!("no setting in this table has this name")
    }

    const fn row(self, name: &str) -> &'static Setting {
        let row = match self {
            Table::Broker => search_categories(name),
            Table::Topic => search(table::topic::TOPIC, name),
            Table::Group => search(table::group::GROUP, name),
            Table::Client => search(client::ROWS, name),
            Table::ClientMetrics => search(client_metrics::ROWS, name),
            Table::Mirror | Table::StorePlugin => panic!("this table declares no types"),
        };
        row.expect("no setting in this table has this name")
    }
}

/// A type for `read!`. It may be too narrow for a valid value, which is then an error.
pub(super) trait Parse: Sized {
    /// [`Kind::Long`] stands for integers of any width.
    const KIND: Kind;

    fn from_text(text: &str) -> Result<Self, &'static str>;
}

impl Parse for bool {
    const KIND: Kind = Kind::Boolean;

    fn from_text(text: &str) -> Result<bool, &'static str> {
        parse_bool(text).ok_or("Expected value to be either true or false")
    }
}

macro_rules! numbers {
    ($kind:ident: $($type:ty),+) => {$(
        impl Parse for $type {
            const KIND: Kind = Kind::$kind;

            fn from_text(text: &str) -> Result<Self, &'static str> {
                text.trim().parse().map_err(|_| "Not a number in range")
            }
        }
    )+};
}

numbers!(Long: i8, i16, i32, i64, u8, u32, u64, usize);
numbers!(Double: f64);

/// A setting's row, with the type as which its values are read.
#[derive(Clone, Copy)]
pub(super) struct Key<T> {
    row: &'static Setting,
    value: PhantomData<T>,
}

impl<T: Parse> Key<T> {
    pub(crate) const fn of(table: Table, name: &str) -> Key<T> {
        let row = table.row(name);
        let suits = matches!(
            (T::KIND, row.kind),
            (Kind::Boolean, Kind::Boolean)
                | (Kind::Double, Kind::Double)
                | (Kind::Long, Kind::Short | Kind::Int | Kind::Long)
        );
        assert!(suits, "the setting is declared with another type");
        Key { row, value: PhantomData }
    }

    pub(crate) const fn name(&self) -> &'static str {
        self.row.name
    }

    pub(crate) fn read<S: AsRef<str>>(&self, raw: &dyn Fn(&'static str) -> S) -> Result<T, ConfigError> {
        let text = raw(self.row.name);
        T::from_text(text.as_ref()).map_err(|why| ConfigError::invalid(self.row.name, text.as_ref(), why))
    }
}

const fn search_categories(name: &str) -> Option<&'static Setting> {
    let mut categories: &[_] = &table::CATEGORIES;
    while let [(_, rows), later @ ..] = categories {
        if let Some(row) = search(rows, name) {
            return Some(row);
        }
        categories = later;
    }
    None
}

/// A binary search, because the compiler interprets it for each of several hundred names.
const fn search(rows: &'static [Setting], name: &str) -> Option<&'static Setting> {
    let mut start = 0;
    let mut end = rows.len();
    while start < end {
        let middle = start + (end - start) / 2;
        match compare(rows[middle].name, name) {
            Ordering::Less => start = middle + 1,
            Ordering::Equal => return Some(&rows[middle]),
            Ordering::Greater => end = middle,
        }
    }
    None
}

const fn compare(one: &str, other: &str) -> Ordering {
    let mut rest = (one.as_bytes(), other.as_bytes());
    loop {
        match rest {
            ([a, one @ ..], [b, other @ ..]) if *a == *b => rest = (one, other),
            ([a, ..], [b, ..]) if *a < *b => return Ordering::Less,
            ([], []) => return Ordering::Equal,
            ([], _) => return Ordering::Less,
            _ => return Ordering::Greater,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_row_is_found() {
        let others = [
            (Table::Topic, table::topic::TOPIC),
            (Table::Group, table::group::GROUP),
            (Table::Client, client::ROWS),
            (Table::ClientMetrics, client_metrics::ROWS),
        ];
        for (table, rows) in table::themes().iter().map(|(_, rows)| (Table::Broker, *rows)).chain(others) {
            for row in rows {
                assert_eq!(table.name(row.name), row.name);
            }
        }
    }

    #[test]
    #[should_panic(expected = "no setting in this table has this name")]
    fn a_name_from_another_table_is_refused() {
        Table::Topic.name("log.retention.ms");
    }

    #[test]
    #[should_panic(expected = "declared with another type")]
    fn a_fraction_is_not_an_integer() {
        Key::<i64>::of(Table::Topic, "min.cleanable.dirty.ratio");
    }

    #[test]
    #[should_panic(expected = "no setting in this table has this name")]
    fn a_mistyped_name_is_refused() {
        Key::<i64>::of(Table::Broker, "self.healing.delay");
    }
}
