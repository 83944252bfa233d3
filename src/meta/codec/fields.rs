//! The stored form of a table's rows: each field is a name and a text. [`row!`] declares both forms at once.
//!
//! The type of a row's member decides how it is stored, and what a record that changes it holds:
//!
//! | Member | Stored as | Change |
//! |---|---|---|
//! | `T`, which is [`Text`] | A required field | `Option<T>`. `None` is part of the row's deletion |
//! | `Option<T>` | An optional field | `Option<T>` |
//! | `bool` | A flag: a field with an empty value | `bool` |
//! | `Vec<String>` | A comma-separated list, unless it is empty | `Vec<String>` |
//! | `BTreeMap<K, T>` | A field for each entry, with the key after the name | `(K, Option<T>)` |
//! | `BTreeSet<K>` | A flag for each entry, with the key after the name | `(K, bool)` |
//!
//! A row is hidden while it lacks a required field, so a member that is added to a released row must not be required.

use kq_base::types::{Offset, Uuid};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// A parsed value, or a description of the text that was expected.
pub(crate) type Parsed<T> = Result<T, &'static str>;

/// A value or a key that is stored as text.
pub trait Text: Clone {
    /// Describes a valid text in an error message.
    const EXPECTED: &'static str;

    fn to_stored(&self) -> String;
    fn from_stored(text: &str) -> Option<Self>;
}

/// The type of a row's member.
pub trait Member {
    /// Sets or removes one stored field.
    type Change;

    fn apply(&mut self, change: &Self::Change);
    /// The changes that set all of the member's fields.
    fn changes(&self) -> Vec<Self::Change>;
    /// The suffix that follows the member's name, and the value.
    fn encode(change: &Self::Change) -> (String, Option<String>);
    /// `None` if the member has no field with this suffix.
    fn decode(suffix: &str, value: Option<&str>) -> Option<Parsed<Self::Change>>;

    /// For a required member, whether the change sets it.
    fn sets_required(_change: &Self::Change) -> Option<bool> {
        None
    }
}

/// A struct that [`row!`] has declared.
pub trait Row: Default + PartialEq {
    /// Sets or removes one stored field.
    type Field: PartialEq;

    /// A field that this release does not know goes into `unknown`.
    fn apply(&mut self, field: &Self::Field, unknown: &mut BTreeMap<String, String>);
    /// The changes that set all fields of the row, and those in `unknown`.
    fn fields(&self, unknown: &BTreeMap<String, String>) -> Vec<Self::Field>;
    /// The name of a required field, and whether the change sets it.
    fn required(field: &Self::Field) -> Option<(&'static str, bool)>;
    fn encode(field: &Self::Field) -> (String, Option<String>);
    fn decode(name: &str, value: Option<&str>) -> Parsed<Self::Field>;
}

/// Declares a row and the enum of its changes. A member is `name: Type => Variant("stored.name")`. One without the
/// arrow is not stored.
macro_rules! row {
    (
        $(#[$row_doc:meta])*
        struct $Row:ident, enum $Field:ident {
            $($(#[$doc:meta])* $member:ident: $Type:ty $(=> $Variant:ident($name:literal))?,)*
        }
    ) => {
        $(#[$row_doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct $Row {
            $($(#[$doc])* pub $member: $Type,)*
        }

        /// Sets or removes one field of a row.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum $Field {
            $($($Variant(<$Type as $crate::codec::fields::Member>::Change),)?)*
            /// The name and the value of a newer release's field.
            Unknown((String, Option<String>)),
        }

        const _: () = {
            use $crate::codec::fields::{Member, Parsed, Row};
            type UnknownFields = ::std::collections::BTreeMap<String, String>;

            impl Row for $Row {
                type Field = $Field;

                fn apply(&mut self, field: &$Field, unknown: &mut UnknownFields) {
                    match field {
                        $($($Field::$Variant(change) => <$Type as Member>::apply(&mut self.$member, change),)?)*
                        $Field::Unknown(change) => <UnknownFields as Member>::apply(unknown, change),
                    }
                }

                fn fields(&self, unknown: &UnknownFields) -> Vec<$Field> {
                    let unknown = <UnknownFields as Member>::changes(unknown);
                    let mut fields: Vec<$Field> = unknown.into_iter().map($Field::Unknown).collect();
                    $($(fields.extend(<$Type as Member>::changes(&self.$member).into_iter().map($Field::$Variant));)?)*
                    fields
                }

                fn required(field: &$Field) -> Option<(&'static str, bool)> {
                    match field {
                        $($($Field::$Variant(change) => Some(($name, <$Type as Member>::sets_required(change)?)),)?)*
                        $Field::Unknown(_) => None,
                    }
                }

                fn encode(field: &$Field) -> (String, Option<String>) {
                    let (name, (suffix, value)) = match field {
                        $($($Field::$Variant(change) => ($name, <$Type as Member>::encode(change)),)?)*
                        $Field::Unknown(change) => return change.clone(),
                    };
                    ([name, suffix.as_str()].concat(), value)
                }

                fn decode(name: &str, value: Option<&str>) -> Parsed<$Field> {
                    $($(
                        let found = name.strip_prefix($name).and_then(|rest| <$Type as Member>::decode(rest, value));
                        if let Some(change) = found {
                            return change.map($Field::$Variant);
                        }
                    )?)*
                    Ok($Field::Unknown((name.to_owned(), value.map(str::to_owned))))
                }
            }
        };
    };
}
pub(crate) use row;

macro_rules! integer_text {
    ($($Type:ty: $expected:literal),*) => {$(
        impl Text for $Type {
            const EXPECTED: &'static str = $expected;

            fn to_stored(&self) -> String {
                self.to_string()
            }

            fn from_stored(text: &str) -> Option<Self> {
                text.parse().ok()
            }
        }
    )*};
}
integer_text!(i16: "a 16-bit integer", i32: "a 32-bit integer", i64: "a 64-bit integer");

impl Text for String {
    const EXPECTED: &'static str = "a text";

    fn to_stored(&self) -> String {
        self.clone()
    }

    fn from_stored(text: &str) -> Option<Self> {
        Some(text.to_owned())
    }
}

impl Text for Uuid {
    const EXPECTED: &'static str = "a UUID";

    fn to_stored(&self) -> String {
        self.to_text()
    }

    fn from_stored(text: &str) -> Option<Self> {
        Uuid::from_text(text)
    }
}

/// The text of `T` must have no space.
impl<T: Text> Text for (T, i64) {
    const EXPECTED: &'static str = "an id and an integer";

    fn to_stored(&self) -> String {
        format!("{} {}", self.0.to_stored(), self.1)
    }

    fn from_stored(text: &str) -> Option<Self> {
        let (id, number) = text.split_once(' ')?;
        Some((T::from_stored(id)?, number.parse().ok()?))
    }
}

impl Text for Range<Offset> {
    const EXPECTED: &'static str = "two offsets";

    fn to_stored(&self) -> String {
        (self.start, self.end).to_stored()
    }

    fn from_stored(text: &str) -> Option<Self> {
        <(Offset, Offset)>::from_stored(text).map(|(start, end)| start..end)
    }
}

impl<T: Text + Default> Member for T {
    type Change = Option<T>;

    fn apply(&mut self, change: &Option<T>) {
        *self = change.clone().unwrap_or_default();
    }

    fn changes(&self) -> Vec<Option<T>> {
        vec![Some(self.clone())]
    }

    fn encode(change: &Option<T>) -> (String, Option<String>) {
        (String::new(), change.as_ref().map(T::to_stored))
    }

    fn decode(suffix: &str, value: Option<&str>) -> Option<Parsed<Option<T>>> {
        suffix.is_empty().then(|| parse_value(value))
    }

    fn sets_required(change: &Option<T>) -> Option<bool> {
        Some(change.is_some())
    }
}

impl<T: Text> Member for Option<T> {
    type Change = Option<T>;

    fn apply(&mut self, change: &Option<T>) {
        self.clone_from(change);
    }

    fn changes(&self) -> Vec<Option<T>> {
        self.iter().cloned().map(Some).collect()
    }

    fn encode(change: &Option<T>) -> (String, Option<String>) {
        (String::new(), change.as_ref().map(T::to_stored))
    }

    fn decode(suffix: &str, value: Option<&str>) -> Option<Parsed<Option<T>>> {
        suffix.is_empty().then(|| parse_value(value))
    }
}

impl Member for bool {
    type Change = bool;

    fn apply(&mut self, change: &bool) {
        *self = *change;
    }

    fn changes(&self) -> Vec<bool> {
        if *self { vec![true] } else { Vec::new() }
    }

    fn encode(change: &bool) -> (String, Option<String>) {
        (String::new(), change.then(String::new))
    }

    fn decode(suffix: &str, value: Option<&str>) -> Option<Parsed<bool>> {
        suffix.is_empty().then(|| parse_flag(value))
    }
}

impl Member for Vec<String> {
    type Change = Vec<String>;

    fn apply(&mut self, change: &Self::Change) {
        self.clone_from(change);
    }

    fn changes(&self) -> Vec<Self::Change> {
        // An item with a comma is split here too, so that the controller's image equals those that read the log.
        if self.is_empty() { Vec::new() } else { vec![parse_list(&self.join(","))] }
    }

    fn encode(change: &Self::Change) -> (String, Option<String>) {
        (String::new(), (!change.is_empty()).then(|| change.join(",")))
    }

    fn decode(suffix: &str, value: Option<&str>) -> Option<Parsed<Self::Change>> {
        suffix.is_empty().then(|| Ok(value.map(parse_list).unwrap_or_default()))
    }
}

impl<K: Text + Ord, T: Text> Member for BTreeMap<K, T> {
    type Change = (K, Option<T>);

    fn apply(&mut self, (key, value): &(K, Option<T>)) {
        match value {
            Some(value) => self.insert(key.clone(), value.clone()),
            None => self.remove(key),
        };
    }

    fn changes(&self) -> Vec<Self::Change> {
        self.iter().map(|(key, value)| (key.clone(), Some(value.clone()))).collect()
    }

    fn encode((key, value): &(K, Option<T>)) -> (String, Option<String>) {
        (key.to_stored(), value.as_ref().map(T::to_stored))
    }

    fn decode(suffix: &str, value: Option<&str>) -> Option<Parsed<Self::Change>> {
        let key = parse_key::<K>(suffix)?;
        Some(parse_value::<T>(value).map(|value| (key, value)))
    }
}

impl<K: Text + Ord> Member for BTreeSet<K> {
    type Change = (K, bool);

    fn apply(&mut self, (key, is_set): &(K, bool)) {
        if *is_set {
            self.insert(key.clone());
        } else {
            self.remove(key);
        }
    }

    fn changes(&self) -> Vec<Self::Change> {
        self.iter().map(|key| (key.clone(), true)).collect()
    }

    fn encode((key, is_set): &(K, bool)) -> (String, Option<String>) {
        (key.to_stored(), is_set.then(String::new))
    }

    fn decode(suffix: &str, value: Option<&str>) -> Option<Parsed<Self::Change>> {
        let key = parse_key::<K>(suffix)?;
        Some(parse_flag(value).map(|is_set| (key, is_set)))
    }
}

/// Accepts only the spelling that is written, so that two stored names never mean the same entry.
pub(crate) fn parse_key<K: Text>(text: &str) -> Option<K> {
    K::from_stored(text).filter(|key| key.to_stored() == text)
}

pub(crate) fn parse_flag(value: Option<&str>) -> Parsed<bool> {
    if value.is_none_or(str::is_empty) { Ok(value.is_some()) } else { Err("an empty value") }
}

fn parse_value<T: Text>(value: Option<&str>) -> Parsed<Option<T>> {
    value.map(|text| T::from_stored(text).ok_or(T::EXPECTED)).transpose()
}

fn parse_list(text: &str) -> Vec<String> {
    text.split(',').map(str::to_owned).collect()
}
