//! The two formats of a line in `server.log`. `kq logs` expects the timestamp and the level at fixed positions in both.

use kq_base::event::Level;
use kq_base::monitoring::log_message;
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
    /// The line with its line break. In text, control characters in the message become spaces. JSON escapes them.
    pub(crate) fn format(self, is_json: bool) -> String {
        let timestamp = timestamp(self.time_ms);
        let level = level_name(self.level);
        if !is_json {
            return format!("{timestamp} {level:5} {}\n", printable(self.message));
        }
        let object_of = |message: &str| -> Map<String, Value> {
            let members = [("timestamp", timestamp.as_str()), ("level", level), ("message", message)];
            members.into_iter().map(|(key, text)| (key.to_owned(), Value::from(text))).collect()
        };
        let (text, fields) = log_message::split(self.message);
        let mut object = object_of(text);
        for (key, value) in fields {
            let number = value.as_integer().filter(|_| !NAME_FIELDS.contains(&key));
            let value = number.map_or_else(|| Value::from(value.as_str()), Value::from);
            // Free text from a client may look like fields. It must not replace the level or another field.
            if object.insert(key.to_owned(), value).is_some() {
                object = object_of(self.message);
                break;
            }
        }
        format!("{}\n", escape_controls(&Value::Object(object).to_string()))
    }

    /// Like [`Line::format`], with the message truncated so that the line has at most `bytes_max` bytes.
    pub(crate) fn format_within(mut self, is_json: bool, bytes_max: usize) -> String {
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

/// Escapes the control characters that JSON allows in a string: DEL and the C1 range, which terminals interpret.
fn escape_controls(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for c in json.chars() {
        match c.is_control() {
            true => escaped.push_str(&format!("\\u{:04x}", u32::from(c))),
            false => escaped.push(c),
        }
    }
    escaped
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
            ("a \"b\"\n\u{9b}c", r#""a \"b\"\n\u009bc""#),
            (r#"led topic=7 partition=3 reason="a\u{1b}b""#, r#""led","topic":"7","partition":3,"reason":"a\u001bb""#),
            ("bad name level=DEBUG", r#""bad name level=DEBUG""#),
        ] {
            let start = r#"{"timestamp":"1970-01-01T00:00:00.000Z","level":"WARN","message":"#;
            let line = Line { time_ms: 0, level: Level::Warn, message };
            assert_eq!(line.format(true), format!("{start}{expected}}}\n"));
        }
    }

    #[test]
    fn json_keeps_a_name_as_it_is() {
        for name in ["a b", "a\nb", "a\\nb", "a\tb", "a\0b", "a\u{7f}b", "a\u{85}b", "a\u{2028}b", "7"] {
            let message = log_message::LogMessage::new("setting changed").field("name", name).finish();
            let line = Line { time_ms: 0, level: Level::Info, message: &message }.format(true);
            assert!(!line.trim_end().contains(char::is_control), "{line:?}");
            assert_eq!(serde_json::from_str::<Value>(&line).unwrap()["name"], name);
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
