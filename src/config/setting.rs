//! The definition of a setting: its Kafka name, type, default, validation rule, update mode and documentation.
//!
//! The tables behind [`super::broker`] and [`super::topic`] consist of these definitions. Parsing, validation,
//! DescribeConfigs and the sample files all use them.

use super::duration::by_duration_ms;
use super::error::{ConfigError, excerpt};
use kq_base::collections::CollectSet;
use std::collections::BTreeSet;

/// The type of a value. The discriminants are the DescribeConfigs type codes (KIP-569).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `true` or `false`, case-insensitive.
    Boolean = 1,
    /// Text.
    String = 2,
    /// A 32-bit integer.
    Int = 3,
    /// A 16-bit integer.
    Short = 4,
    /// A 64-bit integer.
    Long = 5,
    /// A floating point number.
    Double = 6,
    /// A comma-separated list.
    List = 7,
    /// A Java class name, stored as text.
    Class = 8,
    /// Text that is never shown.
    Password = 9,
}

impl Kind {
    /// The spelling in which Kafka returns a value of this type. Text that is no such value is only trimmed.
    pub fn normalize(self, text: &str) -> String {
        let text = text.trim();
        let normalized = match self {
            Kind::Boolean => parse_bool(text).map(|value| value.to_string()),
            Kind::Short | Kind::Int | Kind::Long => text.parse::<i64>().ok().map(|value| value.to_string()),
            Kind::Double => text.parse::<f64>().ok().filter(|value| value.is_finite()).map(java_double),
            Kind::List => {
                let mut seen = BTreeSet::new();
                Some(list(text).filter(|item| seen.insert(*item)).collect::<Vec<_>>().join(","))
            }
            Kind::String | Kind::Class | Kind::Password => None,
        };
        normalized.unwrap_or_else(|| text.to_owned())
    }

    /// Whether two texts are the same value of this type. The order of a list does not count.
    pub fn is_same_value(self, a: &str, b: &str) -> bool {
        match self {
            Kind::List => list(a).collect_set() == list(b).collect_set(),
            _ => self.normalize(a) == self.normalize(b),
        }
    }
}

/// A constraint on a value in addition to its type.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Rule {
    /// Any value of the type.
    Any,
    /// An integer with this minimum.
    AtLeast(i64),
    /// An integer in this inclusive range.
    Between(i64, i64),
    /// An integer in the inclusive range of the first two values, or equal to the third.
    BetweenOr(i64, i64, i64),
    /// A floating point number in this inclusive range.
    Fraction(f64, f64),
    /// One of these words, case-sensitive. For a list, this applies to each item.
    OneOf(&'static [&'static str]),
    /// One of these words, case-insensitive.
    OneOfAnyCase(&'static [&'static str]),
    /// A non-empty string or list.
    NotEmpty,
    /// `partition:broker` pairs separated by commas, or `*`.
    ThrottledReplicas,
    /// `earliest`, `latest` or `by_duration:<duration>`: the start position of a share group (KIP-932).
    OffsetReset,
}

/// The dynamic update mode of a setting (KIP-226).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dynamic {
    /// Can be set only in the configuration file.
    ReadOnly,
    /// Can be updated dynamically for one broker.
    PerBroker,
    /// Can be updated dynamically for one broker or for the whole cluster.
    ClusterWide,
}

/// Whether kq acts on the setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Use {
    /// The value affects behavior.
    Effective,
    /// The value is accepted but ignored, for the given reason.
    Accepted(&'static str),
}

/// The definition of one setting.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// The Kafka config name.
    pub name: &'static str,
    /// The type of its value.
    pub kind: Kind,
    /// The default, as text; `None` when there is none.
    pub default: Option<&'static str>,
    /// The validation rule.
    pub rule: Rule,
    /// A one-line description.
    pub doc: &'static str,
    /// The dynamic update mode.
    pub dynamic: Dynamic,
    /// Whether the value is hidden in responses and logs.
    pub sensitive: bool,
    /// Whether kq acts on it.
    pub usage: Use,
    /// The topic config that overrides it.
    pub topic: Option<&'static str>,
    /// Whether DescribeConfigs lists it even if it is not set.
    pub listed: bool,
}

impl Setting {
    /// Defines a setting that is effective and read-only.
    pub const fn new(
        name: &'static str,
        kind: Kind,
        default: Option<&'static str>,
        rule: Rule,
        doc: &'static str,
    ) -> Setting {
        Setting {
            name,
            kind,
            default,
            rule,
            doc,
            dynamic: Dynamic::ReadOnly,
            sensitive: matches!(kind, Kind::Password),
            usage: Use::Effective,
            topic: None,
            listed: true,
        }
    }

    /// Allows dynamic updates for one broker or the whole cluster.
    pub(crate) const fn cluster_wide(mut self) -> Setting {
        self.dynamic = Dynamic::ClusterWide;
        self
    }

    /// Allows dynamic updates for one broker.
    pub(crate) const fn per_broker(mut self) -> Setting {
        self.dynamic = Dynamic::PerBroker;
        self
    }

    /// Marks the setting as accepted but ignored, for the given reason.
    pub const fn ignored(mut self, why: &'static str) -> Setting {
        self.usage = Use::Accepted(why);
        self
    }

    /// Names the topic config that overrides it.
    pub const fn topic(mut self, name: &'static str) -> Setting {
        self.topic = Some(name);
        self
    }

    /// Omits the setting from DescribeConfigs unless it is set.
    pub const fn unlisted(mut self) -> Setting {
        self.listed = false;
        self
    }

    /// The unit implied by the setting's name. Empty if there is none or the type is not numeric.
    pub fn unit(&self) -> &'static str {
        if !matches!(self.kind, Kind::Int | Kind::Long | Kind::Short | Kind::Double) {
            return "";
        }
        const ENDINGS: [(&str, &str); 15] = [
            ("bytes.per.second", "bytes per second"),
            ("connection.creation.rate", "connections per second"),
            (".rate", "bytes per second"),
            (".ms", "ms"),
            (".millis", "ms"),
            (".seconds", "s"),
            (".secs", "s"),
            (".minutes", "min"),
            (".hours", "h"),
            (".bytes", "bytes"),
            (".bytes.between.snapshots", "bytes"),
            ("buffer.size", "bytes"),
            (".receive.size", "bytes"),
            (".in.bytes", "bytes"),
            (".per.data.dir", "threads per directory"),
        ];
        ENDINGS.iter().find(|(ending, _)| self.name.ends_with(ending)).map_or("", |(_, unit)| unit)
    }

    /// Validates the text of a value, with the same rules and messages as Kafka.
    ///
    /// # Errors
    /// Returns `Invalid value V for configuration NAME: WHY`. The value of a sensitive setting is hidden.
    pub fn check(&self, text: &str) -> Result<(), ConfigError> {
        let value = text.trim();
        self.check_kind(value)
            .and_then(|()| self.check_rule(value))
            .map_err(|why| ConfigError::invalid(self.name, if self.sensitive { "[hidden]" } else { value }, why))
    }

    fn check_kind(&self, value: &str) -> Result<(), String> {
        let number = |ok: bool, kind: &str| if ok { Ok(()) } else { Err(format!("Not a number of type {kind}")) };
        match self.kind {
            Kind::Boolean => {
                parse_bool(value).map(|_| ()).ok_or_else(|| "Expected value to be either true or false".into())
            }
            Kind::Int => number(value.parse::<i32>().is_ok(), "INT"),
            Kind::Short => number(value.parse::<i16>().is_ok(), "SHORT"),
            Kind::Long => number(value.parse::<i64>().is_ok(), "LONG"),
            Kind::Double => number(value.parse::<f64>().is_ok_and(f64::is_finite), "DOUBLE"),
            Kind::String | Kind::List | Kind::Class | Kind::Password => Ok(()),
        }
    }

    fn check_rule(&self, value: &str) -> Result<(), String> {
        let number = || value.parse::<i64>().unwrap_or(i64::MIN);
        match self.rule {
            Rule::Any => Ok(()),
            Rule::AtLeast(min) if number() < min => Err(format!("Value must be at least {min}")),
            Rule::Between(min, _) if number() < min => Err(format!("Value must be at least {min}")),
            Rule::Between(_, max) if number() > max => Err(format!("Value must be no more than {max}")),
            Rule::BetweenOr(min, max, other) if number() != other && !(min..=max).contains(&number()) => {
                Err(format!("Value must be between {min} and {max} or equal to {other}"))
            }
            Rule::Fraction(min, max) => match value.parse::<f64>() {
                Ok(number) if number < min => Err(format!("Value must be at least {min}")),
                Ok(number) if number > max => Err(format!("Value must be no more than {max}")),
                Ok(_) => Ok(()),
                Err(_) => Err("Not a number of type DOUBLE".into()),
            },
            Rule::OneOf(words) => self.check_words(value, words, |word, item| word == item),
            Rule::OneOfAnyCase(words) => self.check_words(value, words, str::eq_ignore_ascii_case),
            Rule::NotEmpty if value.is_empty() => Err("Value must not be empty".into()),
            Rule::ThrottledReplicas if !throttled_replicas(value) => {
                Err("Value must be the literal '*' or a list of partitionId:brokerId pairs".into())
            }
            Rule::OffsetReset if !offset_reset(value) => Err(format!(
                "Invalid value `{}` for configuration {}. The value must be either 'earliest', 'latest' or of the format \
                 'by_duration:<PnDTnHnMn.nS>'.",
                excerpt(value),
                self.name
            )),
            _ => Ok(()),
        }
    }

    fn check_words(&self, value: &str, words: &[&str], same: impl Fn(&str, &str) -> bool) -> Result<(), String> {
        let known = |item: &str| words.iter().any(|word| same(word, item));
        let ok = match self.kind {
            Kind::List => list(value).all(known),
            _ => known(value),
        };
        if ok { Ok(()) } else { Err(format!("String must be one of: {}", words.join(", "))) }
    }
}

/// Parses `true` or `false` case-insensitively, as Kafka does.
pub fn parse_bool(text: &str) -> Option<bool> {
    let text = text.trim();
    match () {
        () if text.eq_ignore_ascii_case("true") => Some(true),
        () if text.eq_ignore_ascii_case("false") => Some(false),
        () => None,
    }
}

/// Splits a comma-separated list and trims its items. Empty text is the empty list.
pub fn list(text: &str) -> impl Iterator<Item = &str> {
    let text = text.trim();
    text.split(',').map(str::trim).filter(move |_| !text.is_empty())
}

/// Whether `item` is in a comma-separated list, such as the value of `cleanup.policy`.
pub fn list_contains(text: &str, item: &str) -> bool {
    list(text).any(|other| other == item)
}

/// Parses a limit such as `retention.ms`. A negative number means that there is none, and so does other text.
pub fn parse_limit(text: &str) -> Option<u64> {
    let number: i64 = text.trim().parse().ok()?;
    u64::try_from(number).ok()
}

/// Formats a finite number as Java's `Double.toString` does.
fn java_double(value: f64) -> String {
    if value == 0.0 || (1e-3..1e7).contains(&value.abs()) {
        return format!("{value:?}");
    }
    let scientific = format!("{value:E}");
    if scientific.contains('.') { scientific } else { scientific.replace('E', ".0E") }
}

fn offset_reset(value: &str) -> bool {
    matches!(value, "earliest" | "latest") || by_duration_ms(value).is_some()
}

fn throttled_replicas(value: &str) -> bool {
    let number = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    value == "*" || list(value).all(|pair| pair.split_once(':').is_some_and(|(p, b)| number(p) && number(b)))
}

#[cfg(test)]
mod tests {
    use super::{Kind, Rule, Setting, list};

    fn why(kind: Kind, rule: Rule, value: &str) -> String {
        match Setting::new("x", kind, None, rule, "").check(value) {
            Ok(()) => String::new(),
            Err(error) => error.message,
        }
    }

    #[test]
    fn refuses_as_kafka_does() {
        let no = "Invalid value";
        assert_eq!(why(Kind::Int, Rule::Any, "abc"), format!("{no} abc for configuration x: Not a number of type INT"));
        assert_eq!(why(Kind::Int, Rule::Any, " 12 "), "");
        assert_eq!(
            why(Kind::Int, Rule::Any, "2147483648"),
            format!("{no} 2147483648 for configuration x: Not a number of type INT")
        );
        assert_eq!(why(Kind::Long, Rule::Any, "2147483648"), "");
        assert_eq!(
            why(Kind::Long, Rule::AtLeast(-1), "-2"),
            format!("{no} -2 for configuration x: Value must be at least -1")
        );
        assert_eq!(
            why(Kind::Int, Rule::Between(1, 17), "18"),
            format!("{no} 18 for configuration x: Value must be no more than 17")
        );
        assert_eq!(why(Kind::Int, Rule::BetweenOr(1, 9, -1), "-1"), "");
        assert!(why(Kind::Int, Rule::BetweenOr(1, 9, -1), "0").contains("between 1 and 9 or equal to -1"));
        assert!(why(Kind::Boolean, Rule::Any, "yes").contains("either true or false"));
        assert_eq!(why(Kind::Boolean, Rule::Any, "TRUE"), "");
        assert!(why(Kind::Double, Rule::Fraction(0.0, 1.0), "1.5").contains("no more than 1"));
        assert!(why(Kind::Double, Rule::Any, "NaN").contains("DOUBLE"));
        assert_eq!(why(Kind::List, Rule::OneOf(&["compact", "delete"]), "compact, delete"), "");
        assert!(
            why(Kind::List, Rule::OneOf(&["compact", "delete"]), "compact,nope").contains("one of: compact, delete")
        );
        assert_eq!(why(Kind::List, Rule::ThrottledReplicas, "0:1,1:2"), "");
        assert_eq!(why(Kind::List, Rule::ThrottledReplicas, "*"), "");
        assert!(!why(Kind::List, Rule::ThrottledReplicas, "0").is_empty());
    }

    #[test]
    fn a_password_is_not_repeated() {
        let message = why(Kind::Password, Rule::OneOf(&["never"]), "hunter2");
        assert!(!message.contains("hunter2"), "{message}");
        assert!(message.contains("[hidden]"), "{message}");
    }

    #[test]
    fn values_get_kafkas_spelling() {
        for (kind, typed, expected) in [
            (Kind::Boolean, " TRUE ", "true"),
            (Kind::Long, "+007", "7"),
            (Kind::Int, "many ", "many"),
            (Kind::Double, "0", "0.0"),
            (Kind::Double, ".50", "0.5"),
            (Kind::Double, "1e-3", "0.001"),
            (Kind::Double, "0.00010", "1.0E-4"),
            (Kind::Double, "9999999", "9999999.0"),
            (Kind::Double, "10000000", "1.0E7"),
            (Kind::Double, "1.7976931348623157E308", "1.7976931348623157E308"),
            (Kind::List, "delete, compact", "delete,compact"),
            (Kind::List, "compact,compact", "compact"),
            (Kind::List, " ", ""),
            (Kind::String, " 007, TRUE ", "007, TRUE"),
        ] {
            assert_eq!(kind.normalize(typed), expected);
            assert!(kind.is_same_value(typed, expected), "{typed}");
        }
    }

    #[test]
    fn lists_are_trimmed() {
        assert_eq!(list(" a , b").collect::<Vec<_>>(), ["a", "b"]);
        assert_eq!(list("  ").count(), 0);
    }

    #[test]
    fn units_come_from_the_name() {
        let unit = |name, kind| Setting::new(name, kind, None, Rule::Any, "").unit();
        assert_eq!(unit("log.retention.hours", Kind::Int), "h");
        assert_eq!(unit("segment.ms", Kind::Long), "ms");
        assert_eq!(unit("message.max.bytes", Kind::Int), "bytes");
        assert_eq!(unit("log.cleaner.dedupe.buffer.size", Kind::Long), "bytes");
        assert_eq!(unit("num.partitions", Kind::Int), "");
        assert_eq!(unit("advertised.listeners", Kind::List), "");
    }
}
