//! Structured log messages: a fixed text followed by `key=value` fields, as in
//! `leader changed topic=orders partition=3 reason="broker 1 is fenced"`.
//!
//! A value is bare if it is one plain word. Otherwise it is quoted, with the escapes of a Rust string literal, so that
//! a client's text can neither break the line nor add a field.

use aws_lc_rs::digest::{SHA256, digest};
use std::borrow::Cow;
use std::fmt::{Display, Write as _};

/// Longer values are shortened.
const VALUE_CHARS_MAX: usize = 512;
/// The length of the hash that ends a shortened value.
const HASH_BYTES: usize = 8;

/// Builds a message.
#[derive(Debug)]
pub struct LogMessage(String);

impl LogMessage {
    pub fn new(text: &str) -> Self {
        LogMessage(text.to_owned())
    }

    /// Appends a field. `key` consists of lowercase letters and underscores.
    #[must_use]
    pub fn field(self, key: &str, value: impl Display) -> Self {
        self.text_field(key, &value.to_string())
    }

    fn text_field(mut self, key: &str, value: &str) -> Self {
        let value = shorten(value, VALUE_CHARS_MAX);
        let is_bare = !value.is_empty() && value.bytes().all(|b| b.is_ascii_graphic() && !b"\"\\=".contains(&b));
        let _ = if is_bare { write!(self.0, " {key}={value}") } else { write!(self.0, " {key}={value:?}") };
        self
    }

    pub fn finish(self) -> String {
        self.0
    }
}

/// Cuts a text after `chars_max` characters. `...` and a hash of the whole text follow, so that two long names with
/// the same start stay different.
pub fn shorten(text: &str, chars_max: usize) -> Cow<'_, str> {
    let Some((end, _)) = text.char_indices().nth(chars_max) else { return Cow::Borrowed(text) };
    let mut short = format!("{}...", &text[..end]);
    let hash = digest(&SHA256, text.as_bytes());
    for byte in &hash.as_ref()[..HASH_BYTES] {
        let _ = write!(short, "{byte:02x}");
    }
    Cow::Owned(short)
}

/// Formats a list as one value: `1,2,3`.
pub fn list<T: Display>(items: impl IntoIterator<Item = T>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(",")
}

/// The value of a field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value<'a> {
    Bare(&'a str),
    /// The text between the quotes, unescaped.
    Quoted(String),
}

impl Value<'_> {
    pub fn as_str(&self) -> &str {
        match self {
            Value::Bare(text) => text,
            Value::Quoted(text) => text,
        }
    }

    /// The number, if the value is a bare integer without a plus sign or leading zeros.
    pub fn as_integer(&self) -> Option<i64> {
        let Value::Bare(text) = self else { return None };
        text.parse::<i64>().ok().filter(|number| number.to_string() == *text)
    }
}

/// Splits a line into its text and its fields. The fields start at the first ` key=` and must reach the end of the
/// line. Any other line is all text.
pub fn split(line: &str) -> (&str, Vec<(&str, Value<'_>)>) {
    let start = line.match_indices(' ').map(|(at, _)| at).find(|at| take_key(&line[*at..]).is_some());
    start.and_then(|at| Some((&line[..at], parse_fields(&line[at..])?))).unwrap_or((line, Vec::new()))
}

/// Takes ` key=` from the start of `text`.
fn take_key(text: &str) -> Option<(&str, &str)> {
    let text = text.strip_prefix(' ')?;
    let end = text.find(|c: char| !c.is_ascii_lowercase() && c != '_').filter(|end| *end > 0)?;
    Some((&text[..end], text[end..].strip_prefix('=')?))
}

fn parse_fields(mut text: &str) -> Option<Vec<(&str, Value<'_>)>> {
    let mut fields = Vec::new();
    while !text.is_empty() {
        let (key, rest) = take_key(text)?;
        let (value, rest) = match rest.strip_prefix('"') {
            Some(quoted) => take_quoted(quoted).map(|(value, rest)| (Value::Quoted(value), rest))?,
            None => {
                let (bare, rest) = rest.split_at(rest.find(' ').unwrap_or(rest.len()));
                (Value::Bare(bare), rest)
            }
        };
        fields.push((key, value));
        text = rest;
    }
    Some(fields)
}

/// Unescapes `text` up to its closing quote, and returns the remainder too.
fn take_quoted(text: &str) -> Option<(String, &str)> {
    let mut value = String::new();
    let mut chars = text.chars();
    loop {
        match chars.next()? {
            '"' => break,
            '\\' => value.push(match chars.next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                '0' => '\0',
                'u' => {
                    let (hex, rest) = chars.as_str().strip_prefix('{')?.split_once('}')?;
                    chars = rest.chars();
                    char::from_u32(u32::from_str_radix(hex, 16).ok()?)?
                }
                other => other,
            }),
            other => value.push(other),
        }
    }
    // The audit log of earlier releases marks a shortened name after its closing quote.
    match chars.as_str().strip_prefix("...") {
        Some(rest) => Some((value + "...", rest)),
        None => Some((value, chars.as_str())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_value_stays_one_field_on_one_line() {
        for value in ["orders", "", "a b", "x\" admin=\"y", "a\r\n\t\0\u{1b}[2J\\", "é\u{202e}", "k=v"] {
            let line = LogMessage::new("group rebalanced").field("group", value).field("members", 2).finish();
            assert!(!line.contains(char::is_control), "{line:?}");
            let (text, fields) = split(&line);
            let fields: Vec<_> = fields.iter().map(|(key, value)| (*key, value.as_str())).collect();
            assert_eq!((text, fields), ("group rebalanced", vec![("group", value), ("members", "2")]));
        }
    }

    #[test]
    fn long_values_with_the_same_start_stay_different() {
        let [one, other] = [600, 601].map(|length| LogMessage::new("m").field("v", "x".repeat(length)).finish());
        assert_eq!(one, format!("m v={}...5130b33e6b87fbf5", "x".repeat(VALUE_CHARS_MAX)));
        assert_ne!(one, other);
    }

    #[test]
    fn free_text_has_no_fields() {
        for line in ["started", "set a=1 and restart", "bad a=\"open", "bad a=\"\\u{zz}\"", "x = 1", ""] {
            assert_eq!(split(line), (line, Vec::new()));
        }
    }

    #[test]
    fn only_canonical_bare_integers_are_numbers() {
        let numbers: Vec<_> = split("m a=-1 b=007 c=\"3\" d=1,2").1.iter().map(|(_, v)| v.as_integer()).collect();
        assert_eq!(numbers, [Some(-1), None, None, None]);
    }
}
