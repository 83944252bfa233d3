//! Input records, and their parsing from lines and templates.

use crate::records::console::template::{Field, Piece};
use crate::records::console::{Properties, Template};
use kq_base::record::builder::HeaderRef;
use kq_cli_base::time::parse_date;
use kq_config::excerpt;
use kq_config::java_regex::{self, Regex};
use memchr::memchr;
use std::borrow::Cow;

/// Maximum number of headers per record.
pub(crate) const HEADERS_MAX: usize = 100_000;

/// Nullable bytes, borrowed from the input if possible.
pub type Text<'a> = Option<Cow<'a, [u8]>>;

/// A record to send. Its fields are borrowed from the input if possible.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Message<'a> {
    pub key: Text<'a>,
    /// `None` is a tombstone.
    pub value: Text<'a>,
    pub headers: Vec<(Cow<'a, [u8]>, Text<'a>)>,
    /// The partition specified in the input.
    pub partition: Option<i32>,
    /// The timestamp specified in the input, in milliseconds since the Unix epoch.
    pub timestamp: Option<i64>,
    /// The Protobuf messages of the key and of the value, if the input names them.
    pub protobuf_messages: [Option<String>; 2],
}

impl<'a> Message<'a> {
    /// Adds a header.
    ///
    /// # Errors
    /// Fails if the record already has [`HEADERS_MAX`] headers.
    pub fn push_header(&mut self, key: Cow<'a, [u8]>, value: Text<'a>) -> Result<(), String> {
        if self.headers.len() >= HEADERS_MAX {
            return Err(format!("more than {HEADERS_MAX} headers"));
        }
        self.headers.push((key, value));
        Ok(())
    }

    pub fn header_refs(&self) -> Vec<HeaderRef<'_>> {
        self.headers.iter().map(|(key, value)| (&key[..], value.as_deref())).collect()
    }
}

/// The bytes before and after a separator, or `None` if it was not found.
type Split<'a> = Option<(&'a [u8], &'a [u8])>;

/// The equivalent of Kafka's `LineMessageReader`.
#[derive(Clone, Debug)]
pub struct LineReader {
    parse_key: bool,
    parse_headers: bool,
    ignore_error: bool,
    key_separator: Vec<u8>,
    headers_delimiter: Vec<u8>,
    headers_separator: Vec<u8>,
    /// Replaces `headers_separator`, which Kafka treats as a regular expression.
    headers_pattern: Option<Regex>,
    headers_key_separator: Vec<u8>,
    null_marker: Option<Vec<u8>>,
}

impl LineReader {
    /// Builds the reader from its properties.
    pub fn new(properties: &Properties) -> LineReader {
        LineReader {
            parse_key: properties.flag("parse.key", "false"),
            parse_headers: properties.flag("parse.headers", "false"),
            ignore_error: properties.flag("ignore.error", "false"),
            key_separator: properties.bytes("key.separator", "\t"),
            headers_delimiter: properties.bytes("headers.delimiter", "\t"),
            headers_separator: properties.bytes("headers.separator", ","),
            headers_pattern: None,
            headers_key_separator: properties.bytes("headers.key.separator", ":"),
            null_marker: properties.get("null.marker").map(|_| properties.bytes("null.marker", "")),
        }
    }

    /// Builds a reader with the rules of `kafka-console-producer.sh`.
    ///
    /// # Errors
    /// Fails if two separators or markers are equal, or `headers.separator` is not a regular expression.
    pub fn exact(properties: &Properties) -> Result<LineReader, String> {
        let reader = LineReader::new(properties);
        let separators = [
            ("headers.delimiter", &reader.headers_delimiter),
            ("headers.separator", &reader.headers_separator),
            ("headers.key.separator", &reader.headers_key_separator),
        ];
        for (index, (name, separator)) in separators.iter().enumerate() {
            if let Some((other, _)) = separators[index + 1..].iter().find(|(_, other)| other == separator) {
                return Err(format!("{name} and {other} must differ"));
            }
        }
        for (name, separator) in separators.into_iter().chain([("key.separator", &reader.key_separator)]) {
            if reader.is_null(separator) {
                return Err(format!("null.marker and {name} must differ"));
            }
        }
        let pattern = properties.get("headers.separator").unwrap_or(",");
        let pattern = java_regex::compile(pattern).map_err(|error| format!("headers.separator={pattern}: {error}"))?;
        Ok(LineReader { headers_pattern: Some(pattern), ..reader })
    }

    /// Whether each line is a value and nothing else.
    pub fn has_only_values(&self) -> bool {
        !self.parse_key && !self.parse_headers && self.null_marker.is_none()
    }

    /// Parses one line.
    ///
    /// # Errors
    /// Fails if a required separator is missing or a header is invalid.
    pub fn parse<'a>(&self, line: &'a [u8]) -> Result<Message<'a>, String> {
        let mut message = Message::default();
        let mut rest = line;
        if self.parse_headers
            && let Some((headers, tail)) = self.cut(rest, &self.headers_delimiter, "headers delimiter")?
        {
            rest = tail;
            if !self.is_null(headers) {
                self.headers(headers, &mut message)?;
            }
        }
        if self.parse_key
            && let Some((key, tail)) = self.cut(rest, &self.key_separator, "key separator")?
        {
            rest = tail;
            message.key = self.nullable(key);
        }
        message.value = self.nullable(rest);
        Ok(message)
    }

    fn cut<'a>(&self, text: &'a [u8], at: &[u8], what: &str) -> Result<Split<'a>, String> {
        match split_once(text, at) {
            None if !self.ignore_error => Err(format!("no {what} found: '{}'", quoted(text))),
            found => Ok(found),
        }
    }

    fn headers<'a>(&self, text: &'a [u8], message: &mut Message<'a>) -> Result<(), String> {
        if let Some(pattern) = &self.headers_pattern {
            let text = std::str::from_utf8(text).map_err(|_| format!("headers are not UTF-8: '{}'", quoted(text)))?;
            let mut pairs: Vec<&str> = pattern.split(text).take(HEADERS_MAX + 1).collect();
            // Java's `split` drops trailing empty strings, unless the whole text is empty.
            while !text.is_empty() && pairs.len() <= HEADERS_MAX && pairs.last().is_some_and(|pair| pair.is_empty()) {
                pairs.pop();
            }
            return pairs.into_iter().try_for_each(|pair| self.header(pair.as_bytes(), message));
        }
        let mut rest = text;
        while let Some((pair, tail)) = split_once(rest, &self.headers_separator) {
            self.header(pair, message)?;
            rest = tail;
        }
        self.header(rest, message)
    }

    fn header<'a>(&self, pair: &'a [u8], message: &mut Message<'a>) -> Result<(), String> {
        match split_once(pair, &self.headers_key_separator) {
            Some((key, _)) if self.is_null(key) => Err(format!("a header's key cannot be null: '{}'", quoted(pair))),
            Some((key, value)) => message.push_header(key.into(), self.nullable(value)),
            None if self.ignore_error => message.push_header(pair.into(), None),
            None => Err(format!("no header key separator found in pair '{}'", quoted(pair))),
        }
    }

    fn is_null(&self, bytes: &[u8]) -> bool {
        self.null_marker.as_deref() == Some(bytes)
    }

    fn nullable<'a>(&self, bytes: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        (!self.is_null(bytes)).then_some(Cow::Borrowed(bytes))
    }
}

/// Parses a record with a template from which the terminator has been removed.
///
/// # Errors
/// Fails if the record does not match the template.
pub fn by_template<'a>(pieces: &[Piece], record: &'a [u8]) -> Result<Message<'a>, String> {
    let mut message = Message::default();
    let mut rest = record;
    for (index, piece) in pieces.iter().enumerate() {
        match piece {
            Piece::Bytes(bytes) => {
                rest = rest.strip_prefix(&bytes[..]).ok_or_else(|| {
                    let wanted = String::from_utf8_lossy(bytes);
                    let record = quoted(record);
                    format!("'{wanted}' is missing: '{record}'")
                })?;
            }
            Piece::Field(field) => {
                let text = match pieces.get(index + 1) {
                    Some(Piece::Bytes(end)) => {
                        let at = find(rest, end).ok_or_else(|| {
                            let wanted = String::from_utf8_lossy(end);
                            let record = quoted(record);
                            format!("'{wanted}' is missing: '{record}'")
                        })?;
                        let (text, tail) = rest.split_at(at);
                        rest = tail;
                        text
                    }
                    _ => std::mem::take(&mut rest),
                };
                set(&mut message, *field, text)?;
            }
        }
    }
    if !rest.is_empty() {
        return Err(format!("unexpected trailing text '{}'", quoted(rest)));
    }
    Ok(message)
}

fn set<'a>(message: &mut Message<'a>, field: Field, text: &'a [u8]) -> Result<(), String> {
    match field {
        Field::Key => message.key = Some(text.into()),
        Field::Value => message.value = Some(text.into()),
        Field::Timestamp => message.timestamp = Some(timestamp(text)?),
        Field::Partition => message.partition = Some(partition(text)?),
        Field::Headers => {
            for pair in text.split(|&b| b == b',').filter(|pair| !pair.is_empty()) {
                let (key, value) =
                    split_once(pair, b"=").ok_or_else(|| format!("missing = in header '{}'", quoted(pair)))?;
                message.push_header(key.into(), Some(value.into()))?;
            }
        }
        Field::Topic | Field::Offset | Field::KeyLength | Field::ValueLength => {}
    }
    Ok(())
}

/// Splits a template into its pieces and the record terminator, which is the trailing literal or else a newline.
pub fn split_end(template: &Template) -> (Vec<Piece>, Vec<u8>) {
    let mut pieces = template.pieces.clone();
    match pieces.pop() {
        Some(Piece::Bytes(end)) => (pieces, end),
        last => {
            pieces.extend(last);
            (pieces, b"\n".to_vec())
        }
    }
}

/// A truncated excerpt of the input, for an error message.
pub(crate) fn quoted(bytes: &[u8]) -> String {
    excerpt(&String::from_utf8_lossy(&bytes[..bytes.len().min(1024)]))
}

/// Parses an integer. Also accepts `1.0`, as written by spreadsheets and data frames.
fn integer(text: &[u8]) -> Option<i64> {
    let text = std::str::from_utf8(text).ok()?.trim();
    match text.split_once('.') {
        Some((whole, fraction)) if fraction.bytes().all(|digit| digit == b'0') => whole.parse().ok(),
        _ => text.parse().ok(),
    }
}

/// Parses a partition number.
///
/// # Errors
/// Returns a message that quotes the invalid text.
pub(crate) fn partition(text: &[u8]) -> Result<i32, String> {
    integer(text)
        .and_then(|number| number.try_into().ok())
        .ok_or_else(|| format!("invalid partition '{}'", quoted(text)))
}

/// Parses a timestamp: milliseconds since the Unix epoch, or ISO 8601.
///
/// # Errors
/// Returns a message that quotes the invalid text.
pub(crate) fn timestamp(text: &[u8]) -> Result<i64, String> {
    integer(text).or_else(|| parse_date(std::str::from_utf8(text).ok()?.trim())).ok_or_else(|| {
        format!("invalid timestamp '{}': expected epoch milliseconds or a time like 2026-11-23T01:02:03Z", quoted(text))
    })
}

/// The position of the first occurrence of `what` in `text`.
pub fn find(text: &[u8], what: &[u8]) -> Option<usize> {
    match what {
        [] => Some(0),
        [byte] => memchr(*byte, text),
        [first, ..] => {
            let mut from = 0;
            loop {
                from += memchr(*first, text.get(from..)?)?;
                if text[from..].starts_with(what) {
                    return Some(from);
                }
                from += 1;
            }
        }
    }
}

fn split_once<'a>(text: &'a [u8], at: &[u8]) -> Split<'a> {
    let index = find(text, at)?;
    Some((&text[..index], &text[index + at.len()..]))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    fn lines(flags: &[&str]) -> LineReader {
        let flags: Vec<_> = flags.iter().map(|flag| (*flag).to_string()).collect();
        LineReader::new(&Properties::load(None, "--reader-property", &flags).unwrap())
    }

    /// `key|value|header=value…`, null as NULL.
    pub(crate) fn show(message: &Message<'_>) -> String {
        let text = |bytes: &Option<Cow<'_, [u8]>>| {
            bytes.as_ref().map_or("NULL".to_string(), |bytes| String::from_utf8_lossy(bytes).into_owned())
        };
        let mut shown = format!("{}|{}", text(&message.key), text(&message.value));
        for (key, value) in &message.headers {
            shown += &format!("|{}={}", String::from_utf8_lossy(key), text(value));
        }
        shown
    }

    #[test]
    fn lines_as_kafkas_reader_reads_them() {
        let read = |flags: &[&str], line: &str| lines(flags).parse(line.as_bytes()).map(|m| show(&m));
        assert_eq!(read(&[], "a\tb"), Ok("NULL|a\tb".into()));
        assert_eq!(read(&["parse.key=true"], "a\tb\tc"), Ok("a|b\tc".into()));
        assert_eq!(read(&["parse.key=true", "key.separator=::"], "a:b::c"), Ok("a:b|c".into()));
        assert_eq!(read(&["parse.key=true"], "alone"), Err("no key separator found: 'alone'".into()));
        assert_eq!(read(&["parse.key=true", "ignore.error=true"], "alone"), Ok("NULL|alone".into()));
        let all = ["parse.key=true", "parse.headers=true", "null.marker=NIL"];
        assert_eq!(read(&all, "h1:v1,h2:NIL\tk\tv"), Ok("k|v|h1=v1|h2=NULL".into()));
        assert_eq!(read(&all, "NIL\tNIL\tNIL"), Ok("NULL|NULL".into()));
        assert!(read(&all, "NIL:x\tk\tv").is_err());
        assert!(read(&all, "nothing\tk\tv").is_err());
    }

    #[test]
    fn templates() {
        let read = |template: &str, record: &str| {
            let (pieces, _) = split_end(&template.parse().unwrap());
            by_template(&pieces, record.as_bytes()).map(|m| (show(&m), m.partition, m.timestamp))
        };
        assert_eq!(read(r"%k\t%v\n", "a\tb\tc"), Ok(("a|b\tc".into(), None, None)));
        assert_eq!(read("%p:%T [%h] %k=%v", "2:99 [x=1,y=] k=v=w"), Ok(("k|v=w|x=1|y=".into(), Some(2), Some(99))));
        assert!(read(r"%k\t%v\n", "alone").is_err());
        assert!(read(r"[%k]%v\n", "a]b").is_err());
        assert_eq!(split_end(&"%v".parse().unwrap()).1, b"\n");
        assert_eq!(split_end(&"%v;;".parse().unwrap()).1, b";;");
    }
}
