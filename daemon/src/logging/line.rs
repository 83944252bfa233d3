//! The two formats of a line in `server.log`. `kq logs` expects the timestamp and the level at fixed positions in both.

use kq::event::Level;
use kq::log_message;
use serde_json::{Map, Value};

/// Fields that hold names. They are JSON strings even if a name is a number, because log stores need one type per key.
const NAME_FIELDS: [&str; 7] = ["topic", "group", "user", "name", "member", "client_id", "transactional_id"];

/// A message with its time, in milliseconds since the Unix epoch.
#[derive(Clone, Copy)]
pub(super) struct Line<'a> {
    pub time_ms: i64,
    pub level: Level,
    pub message: &'a str,
}

impl Line<'_> {
    /// The line with its line break. Control characters in the message become spaces.
    pub fn format(self, is_json: bool) -> String {
        let (timestamp, level) = (timestamp(self.time_ms), level_name(self.level));
        if !is_json {
            return format!("{timestamp} {level:5} {}\n", printable(self.message));
        }
        let object_of = |message: &str| -> Map<String, Value> {
            let members = [("timestamp", timestamp.as_str()), ("level", level), ("message", message)];
            members.into_iter().map(|(key, text)| (key.to_owned(), Value::String(printable(text)))).collect()
        };
        let (text, fields) = log_message::split(self.message);
        let mut object = object_of(text);
        for (key, value) in fields {
            let number = value.as_integer().filter(|_| !NAME_FIELDS.contains(&key));
            let value = number.map_or_else(|| Value::String(printable(value.as_str())), Value::from);
            // Free text from a client may look like fields. It must not replace the level or another field.
            if object.insert(key.to_owned(), value).is_some() {
                object = object_of(self.message);
                break;
            }
        }
        format!("{}\n", Value::Object(object))
    }

    /// Like [`Line::format`], with the message truncated so that the line has at most `bytes_max` bytes.
    pub fn format_within(mut self, is_json: bool, bytes_max: usize) -> String {
        loop {
            let line = self.format(is_json);
            if line.len() <= bytes_max || self.message.is_empty() {
                return line;
            }
            let length = self.message.len().min(bytes_max) * 7 / 8;
            self.message = &self.message[..self.message.floor_char_boundary(length)];
        }
    }
}

pub(super) fn level_name(level: Level) -> &'static str {
    match level {
        Level::Debug => "DEBUG",
        Level::Info => "INFO",
        Level::Warn => "WARN",
        Level::Error => "ERROR",
    }
}

/// Formats a time as `2026-01-02T03:04:05.678Z`.
fn timestamp(ms: i64) -> String {
    format!("{:.3}", jiff::Timestamp::from_millisecond(ms).unwrap_or_default())
}

fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps() {
        assert_eq!(timestamp(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(timestamp(951_826_154_321), "2000-02-29T12:09:14.321Z");
        assert_eq!(timestamp(1_767_323_045_678), "2026-01-02T03:04:05.678Z");
        assert_eq!(timestamp(4_102_444_800_000), "2100-01-01T00:00:00.000Z");
    }

    #[test]
    fn fields_become_json_members() {
        for (message, expected) in [
            ("a \"b\"\n\u{9b}c", r#""a \"b\"  c""#),
            (r#"led topic=7 partition=3 reason="a\u{1b}b""#, r#""led","topic":"7","partition":3,"reason":"a b""#),
            ("bad name level=DEBUG", r#""bad name level=DEBUG""#),
        ] {
            let start = r#"{"timestamp":"1970-01-01T00:00:00.000Z","level":"WARN","message":"#;
            let line = Line { time_ms: 0, level: Level::Warn, message };
            assert_eq!(line.format(true), format!("{start}{expected}}}\n"));
        }
    }

    #[test]
    fn a_truncated_line_is_still_valid() {
        let message = "é\"".repeat(5000);
        let line = Line { time_ms: 0, level: Level::Info, message: &message };
        let [text, json] = [false, true].map(|is_json| line.format_within(is_json, 4096));
        assert!(text.len() <= 4096 && text.starts_with("1970-01-01T00:00:00.000Z INFO  é\"") && text.ends_with('\n'));
        assert!(json.len() <= 4096 && serde_json::from_str::<Value>(&json).is_ok(), "{json}");
    }
}
