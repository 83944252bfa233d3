//! Typed keys of broker settings. A setting is declared once, by its row in the [`table`](super::table). A key is looked
//! up there during the build, which fails if the name is unknown or the row's type does not suit the key's.

use super::broker::BrokerSettings;
use super::setting::{Kind, Rule, Setting, parse_bool};
use super::table;
use std::marker::PhantomData;

pub(crate) const DISK_PERCENT: Key<u64> = Key::new("self.healing.disk.percent");

/// The value of a broker setting, as the type that the context expects: `setting!(broker, "self.healing.enable")`.
macro_rules! setting {
    ($broker:expr, $name:expr) => {
        const { $crate::config::key::Key::new($name) }.get($broker)
    };
}
pub(crate) use setting;

/// What a row must declare for its values to fit a type.
pub(crate) enum Shape {
    Text,
    Flag,
    /// An integer with a default, and with at least this minimum.
    Integer(i64),
    OptionalInteger,
}

pub(crate) trait Value<'a>: Sized {
    const SHAPE: Shape;

    /// `text` is empty for a setting without a value.
    fn parse(text: &'a str) -> Option<Self>;
}

macro_rules! value {
    ($type:ty, $shape:expr, $parse:expr) => {
        impl<'a> Value<'a> for $type {
            const SHAPE: Shape = $shape;

            fn parse(text: &'a str) -> Option<Self> {
                $parse(text)
            }
        }
    };
}

value!(&'a str, Shape::Text, Some);
value!(bool, Shape::Flag, parse_bool);
value!(i64, Shape::Integer(i64::MIN), |text: &str| text.parse().ok());
value!(u64, Shape::Integer(0), |text: &str| text.parse().ok());
value!(Option<i64>, Shape::OptionalInteger, |text: &str| Some(text.parse().ok()));

pub(crate) struct Key<T> {
    row: &'static Setting,
    value: PhantomData<T>,
}

impl<'a, T: Value<'a>> Key<T> {
    pub const fn new(name: &str) -> Key<T> {
        let row = table::declared(name);
        let is_integer = matches!(row.kind, Kind::Short | Kind::Int | Kind::Long);
        let lowest = if let Rule::AtLeast(min) | Rule::Between(min, _) = row.rule { min } else { i64::MIN };
        let suits = match T::SHAPE {
            Shape::Text => matches!(row.kind, Kind::String | Kind::List | Kind::Class | Kind::Password),
            Shape::Flag => matches!(row.kind, Kind::Boolean) && row.default.is_some(),
            Shape::Integer(min) => is_integer && row.default.is_some() && lowest >= min,
            Shape::OptionalInteger => is_integer,
        };
        assert!(suits, "the setting is declared with another type");
        Key { row, value: PhantomData }
    }

    pub const fn name(&self) -> &'static str {
        self.row.name
    }

    pub fn get(&self, broker: &'a BrokerSettings) -> T {
        let configured = broker.layers().into_iter().find_map(|layer| layer.get(self.row.name));
        configured.and_then(|text| T::parse(text.trim())).unwrap_or_else(|| self.default_value())
    }

    pub fn default_value(&self) -> T {
        T::parse(self.row.default.unwrap_or_default()).expect("a default obeys its row")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "no broker setting has this name")]
    fn a_mistyped_name_is_refused() {
        Key::<i64>::new("self.healing.delay");
    }

    #[test]
    #[should_panic(expected = "declared with another type")]
    fn a_setting_that_may_be_negative_is_not_unsigned() {
        Key::<u64>::new("log.dir.reserve.bytes");
    }
}
