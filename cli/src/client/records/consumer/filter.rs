//! Record filters, for `--grep` and the web console.

use super::field_test::{FieldTest, between_quotes};
use kq_base::record::Record;
use kq_cli_base::pattern::{Regex, compile};
use kq_config::excerpt;
use std::sync::LazyLock;

/// Maximum number of conditions in a filter.
const CONDITIONS_MAX: usize = 16;

/// Text that hides an operator: an escape, a character class or a quotation.
const HIDING: &str = r#"\\.|\[[^\]]*\]|(?:^|[ :=~<>.])(?:"(?:\\.|[^"\\])*"|'[^']*')"#;

/// Matches a second condition within one, or else [`HIDING`].
static SECOND_CONDITION: LazyLock<Regex> = LazyLock::new(|| {
    let comparison = r"(?: (?:and|AND|or|OR) +|[ ,][kv]\.)[^ =!<>~]+ *(?:!=|[=<>~])";
    Regex::new(&format!("(?s){HIDING}|(?<second>{comparison}| [kvh]:)")).expect("a valid pattern")
});

/// Matches an operator between conditions, or else [`HIDING`].
static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
    let unsupported = r"\|\||(?: (?:and|AND|or|OR) |[ ][&|]) *[kvh][.:]";
    Regex::new(&format!("(?s){HIDING}|(?<and>&&)|(?<unsupported>{unsupported})")).expect("a valid pattern")
});

/// Conditions that are joined with `&&`. A record passes if all hold.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    conditions: Vec<Condition>,
}

#[derive(Clone, Debug)]
enum Condition {
    /// `k:RE`
    Key(Operand<Regex>),
    /// `v:RE`
    Value(Operand<Regex>),
    /// `h:NAME=RE`, or `h:NAME` to match any record that has the header.
    Header(String, Operand<Regex>),
    /// `v.FIELD=TEXT` and the like.
    Field(FieldTest),
    /// Text that the key, the value or a header contains.
    Text(Operand<String>),
}

/// A pattern or a text to search for. Quotes around it are not searched for, except for double quotes in JSON, where
/// `"bob"` finds that whole string.
#[derive(Clone, Debug)]
struct Operand<T> {
    in_json: T,
    in_text: T,
}

impl std::str::FromStr for Filter {
    type Err = String;

    /// Refuses plain text, which is more likely a mistyped condition.
    fn from_str(text: &str) -> Result<Filter, String> {
        let filter = Filter::with_plain_text(text)?;
        for condition in &filter.conditions {
            if let Condition::Text(text) = condition {
                return Err(format!(
                    "`{}` is not a condition: expected k:REGEX, v:REGEX, h:NAME=REGEX, or a test like v.total>100",
                    excerpt(&text.in_json)
                ));
            }
        }
        Ok(filter)
    }
}

impl Filter {
    /// Parses a filter in which anything that is not a condition is text to search for.
    ///
    /// # Errors
    /// Says which condition or operator is invalid.
    pub fn with_plain_text(text: &str) -> Result<Filter, String> {
        let mut terms = Vec::new();
        let mut start = 0;
        for token in TOKEN.captures_iter(text) {
            if token.name("unsupported").is_some() {
                return Err(
                    "only && joins conditions: write alternatives as in v:a|b or v.country~^(DE|FR)$, and put \
                            single quotes around an operand that contains an operator"
                        .to_owned(),
                );
            }
            if let Some(and) = token.name("and") {
                terms.push(&text[start..and.start()]);
                start = and.end();
            }
        }
        terms.push(&text[start..]);
        if terms.len() > CONDITIONS_MAX {
            return Err(format!("it has more than {CONDITIONS_MAX} conditions"));
        }
        let conditions: Result<Vec<Condition>, String> = terms.into_iter().map(Condition::parse).collect();
        Ok(Filter { conditions: conditions? })
    }

    /// Whether the record passes. A null key or value never matches.
    pub fn holds(&self, record: &Record<'_>) -> bool {
        self.conditions.iter().all(|condition| condition.holds(record))
    }
}

impl Condition {
    fn parse(text: &str) -> Result<Condition, String> {
        let text = text.trim();
        let has_second = SECOND_CONDITION.captures_iter(text).any(|token| token.name("second").is_some());
        if has_second && Condition::has_form(text) {
            return Err(format!(
                "`{}` looks like two conditions: join them with &&, or put single quotes around the operand",
                excerpt(text)
            ));
        }
        match text.split_once(':') {
            Some(("k", pattern)) => Ok(Condition::Key(Operand::new(pattern, compile)?)),
            Some(("v", pattern)) => Ok(Condition::Value(Operand::new(pattern, compile)?)),
            Some(("h", rest)) => {
                let (name, pattern) = rest.split_once('=').unwrap_or((rest, ""));
                let pattern = if name.ends_with(' ') { pattern.trim_start() } else { pattern };
                let name = between_quotes(name.trim()).unwrap_or(name.trim());
                Ok(Condition::Header(name.to_owned(), Operand::new(pattern, compile)?))
            }
            _ if FieldTest::has_form(text) => text.parse().map(Condition::Field),
            _ if text.is_empty() => Err("a condition is empty".to_owned()),
            _ if Condition::has_form(text.trim_start_matches(['(', '!', '&', ' '])) => {
                Err(format!("`{}`: a condition must begin with k, v or h, without parentheses or !", excerpt(text)))
            }
            _ => Operand::new(text, |text| Ok(text.to_owned())).map(Condition::Text),
        }
    }

    fn has_form(text: &str) -> bool {
        matches!(text.split_once(':'), Some(("k" | "v" | "h", _))) || FieldTest::has_form(text)
    }

    fn holds(&self, record: &Record<'_>) -> bool {
        let matches =
            |regex: &Operand<Regex>, bytes: &[u8]| regex.select(bytes).is_match(&String::from_utf8_lossy(bytes));
        match self {
            Condition::Key(regex) => record.key.is_some_and(|key| matches(regex, key)),
            Condition::Value(regex) => record.value.is_some_and(|value| matches(regex, value)),
            Condition::Header(name, regex) => {
                let mut headers = record.headers.clone().filter(|(key, _)| *key == name.as_bytes());
                headers.any(|(_, value)| matches(regex, value.unwrap_or_default()))
            }
            Condition::Field(test) => test.holds(record),
            Condition::Text(text) => {
                let headers = record.headers.clone().flat_map(|(name, value)| [Some(name), value]);
                let mut fields = [record.key, record.value].into_iter().chain(headers).flatten();
                fields.any(|bytes| String::from_utf8_lossy(bytes).contains(text.select(bytes).as_str()))
            }
        }
    }
}

impl<T> Operand<T> {
    fn new(written: &str, parse: impl Fn(&str) -> Result<T, String>) -> Result<Operand<T>, String> {
        let unquoted = between_quotes(written).unwrap_or(written);
        let in_json = if written.starts_with('"') { written } else { unquoted };
        Ok(Operand { in_json: parse(in_json)?, in_text: parse(unquoted)? })
    }

    /// The form to search for in these bytes.
    fn select(&self, bytes: &[u8]) -> &T {
        let is_json = matches!(bytes.trim_ascii_start().first(), Some(b'{' | b'[' | b'"'));
        if is_json { &self.in_json } else { &self.in_text }
    }
}

/// Compiles a regular expression that must match the entire name.
///
/// # Errors
/// The expression is invalid.
pub fn whole_name(pattern: &str) -> Result<Regex, String> {
    compile(&format!("^(?:{pattern})$"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::record::{Builder, Codec, decode};

    #[test]
    fn conditions() {
        let mut builder = Builder::new(Codec::None, None);
        builder.push(0, Some(b"user-7"), None, &[(b"trace", Some(b"abc"))]);
        let batch = builder.finish();
        let decoded = decode(&batch, 1000).unwrap();
        let record = decoded.iter().next().unwrap().unwrap();
        let holds = |text: &str| text.parse::<Filter>().unwrap().holds(&record);
        assert!(holds("k:^user-") && holds("h:trace=b") && holds("h:trace"));
        assert!(!holds("k:^x") && !holds("v:.*") && !holds("h:trace=x") && !holds("h:other"));
        assert!("x:1".parse::<Filter>().is_err());
        assert!("k:(".parse::<Filter>().is_err());
    }

    #[test]
    fn a_filter_works_or_is_refused() {
        let mut builder = Builder::new(Codec::None, None);
        builder.push(0, Some(b"user-7"), Some(br#"{"a":1,"b":"x && y || z"}"#), &[(b"trace", Some(b"abc"))]);
        let batch = builder.finish();
        let decoded = decode(&batch, 1000).unwrap();
        let record = decoded.iter().next().unwrap().unwrap();
        let holds = |text: &str| Filter::with_plain_text(text).map(|filter| filter.holds(&record));
        for text in [
            " v.a=1 ",
            "v.a=1&&k:user",
            "user&&abc",
            r#"v.b="x && y || z""#,
            "v.b='x && y || z' && v.a='1'",
            r#"v.b~"^x""#,
            r#"k:"user-7""#,
            r#"v:"a":1 && v:"b""#,
            "v:'y || z'",
            r"v:x \&\& y",
            "k:[a-z&&[^x]]",
            "h:trace = 'abc'",
        ] {
            assert_eq!(holds(text), Ok(true), "{text}");
        }
        for text in ["v.a=1&&k:other", "user && other", r#"v:"x""#] {
            assert_eq!(holds(text), Ok(false), "{text}");
        }
        for text in
            ["a || b", "v.a=1||v.a=2", "v.a=1 or v.a=2", "v.a=1 & k:user", "v.a=1 &&", "(v.a=1)", "v.a=>1", "v.b='x"]
        {
            assert!(holds(text).is_err(), "{text}");
        }
        for text in ["v.n=bob or t>1", "v.n=bob v.t>1", "v.n=bob, v.t>1", "k:user v:x"] {
            assert!(holds(text).is_err(), "{text}");
        }
        for text in ["v.n='bob or t>1'", "v.n=this or that"] {
            assert_eq!(holds(text), Ok(false), "{text}");
        }
        assert!("v:a&&b".parse::<Filter>().is_err());
    }
}
