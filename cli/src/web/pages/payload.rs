//! Presents a key, a value or a header as JSON, as text or as a hex dump.

use crate::output::{printable, printable_lines};
use kq_client::records::consumer::output::hex_line;
use serde::Serialize;
use serde::de::IgnoredAny;
use std::borrow::Cow;

/// Characters of text, or three times the bytes of binary data, in a one-line preview.
const PREVIEW_CHARS_MAX: usize = 240;
/// Deeper JSON is not indented further.
const INDENT_LEVELS_MAX: usize = 16;
/// Indentation and colours may add this many bytes to a page, plus this multiple of the JSON's size. JSON that would
/// need more loses its colours, and then its indentation.
const LAYOUT_BYTES_FREE: usize = 2 << 10;
const LAYOUT_FACTOR_MAX: usize = 5;
/// The markup that colours one token.
const COLOUR_BYTES: usize = r#"<span class="json-string"></span>"#.len();

/// The beginning of a key, a value or a part of a header.
pub(crate) struct Field {
    bytes: Vec<u8>,
    /// The complete size in bytes.
    size: usize,
}

impl Field {
    /// Copies as many bytes as `budget` allows, and subtracts them from it.
    pub(crate) fn copy(bytes: &[u8], budget: &mut usize) -> Field {
        let kept = bytes.len().min(*budget);
        *budget -= kept;
        Field { bytes: bytes[..kept].to_vec(), size: bytes.len() }
    }
}

/// How bytes are presented.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Style {
    /// As JSON, text or a hex dump, whichever fits.
    #[default]
    Detect,
    /// As text or a hex dump. This is for headers, of which a record has many.
    Unindented,
    /// As JSON or text, whatever the bytes are.
    Text,
    Hex,
}

/// The argument of the `payload` macro.
#[derive(Serialize)]
pub(crate) struct Payload {
    /// `JSON`, `text` or `binary`.
    format: &'static str,
    size: usize,
    /// The number of bytes shown.
    shown: usize,
    preview: String,
    /// The text or the hex dump. For JSON with colours, the punctuation after the last token.
    text: String,
    tokens: Vec<Token>,
}

/// A JSON token: the punctuation and whitespace before it, its class in the style sheet, and its text.
type Token = (String, &'static str, String);

impl Payload {
    pub(crate) fn new(field: &Field, style: Style) -> Payload {
        let size = field.size;
        let shown = field.bytes.len();
        let text = match style {
            Style::Detect | Style::Unindented => as_text(field).map(Cow::Borrowed),
            Style::Text => Some(String::from_utf8_lossy(&field.bytes)),
            Style::Hex => None,
        };
        let Some(text) = text.as_deref() else {
            let mut dump = Vec::new();
            field.bytes.chunks(16).enumerate().for_each(|(line, chunk)| hex_line(line, chunk, &mut dump));
            let start = field.bytes.iter().take(PREVIEW_CHARS_MAX / 3);
            let preview = start.map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(" ");
            let text = String::from_utf8_lossy(&dump).into_owned();
            return Payload { format: "binary", size, shown, preview, text, tokens: Vec::new() };
        };
        let start = text.chars().take(PREVIEW_CHARS_MAX);
        let preview = printable(&start.map(|c| if c.is_ascii_whitespace() { ' ' } else { c }).collect::<String>());
        let may_be_json = style != Style::Unindented && text.trim_start().starts_with(['{', '[']);
        if may_be_json && serde_json::from_str::<IgnoredAny>(text).is_ok() {
            let (tokens, text) = lay_out_json(text);
            return Payload { format: "JSON", size, shown, preview, text, tokens };
        }
        let text = printable_lines(text);
        Payload { format: "text", size, shown, preview, text, tokens: Vec::new() }
    }
}

/// Returns the bytes as text if they are UTF-8 without NUL and with few control characters: one, or up to a tenth.
/// Whitespace and the escape character of coloured log lines do not count.
fn as_text(field: &Field) -> Option<&str> {
    let valid = match std::str::from_utf8(&field.bytes) {
        Ok(_) => field.bytes.len(),
        // Truncation may have split the last character.
        Err(error) if error.error_len().is_none() && field.bytes.len() < field.size => error.valid_up_to(),
        Err(_) => return None,
    };
    let text = std::str::from_utf8(&field.bytes[..valid]).ok()?;
    let controls = text.chars().filter(|&c| c.is_control() && !matches!(c, '\n' | '\r' | '\t' | '\x1b')).count();
    let controls_max = (text.len() / 10).max(usize::from(text.len() > 1));
    (controls <= controls_max && !text.contains('\0')).then_some(text)
}

/// Indents and colours valid JSON, as far as the page then stays in proportion to it.
fn lay_out_json(json: &str) -> (Vec<Token>, String) {
    let budget = LAYOUT_BYTES_FREE + LAYOUT_FACTOR_MAX * json.len();
    let (tokens, end) = indent_json(json);
    let gaps = tokens.iter().map(|(gap, _, _)| gap.len()).sum::<usize>() + end.len();
    if gaps > budget {
        (Vec::new(), printable_lines(json))
    } else if gaps + COLOUR_BYTES * tokens.len() > budget {
        (Vec::new(), tokens.into_iter().flat_map(|(gap, _, text)| [gap, text]).chain([end]).collect())
    } else {
        (tokens, end)
    }
}

/// Indents valid JSON. The tokens are copied, because parsing would round large numbers and drop repeated keys.
fn indent_json(json: &str) -> (Vec<Token>, String) {
    let mut tokens = Vec::new();
    let mut gap = String::new();
    let mut depth = 0_usize;
    let line_break = |depth: usize| format!("\n{}", "  ".repeat(depth.min(INDENT_LEVELS_MAX)));
    let mut rest = json.trim_start();
    while let Some(first) = rest.chars().next() {
        let mut length = 1;
        match first {
            '{' | '[' if rest[1..].trim_start().starts_with(['}', ']']) => {
                gap.push_str(if first == '{' { "{}" } else { "[]" });
                length = rest.len() - rest[1..].trim_start().len() + 1;
            }
            '{' | '[' => {
                depth += 1;
                gap.push(first);
                gap.push_str(&line_break(depth));
            }
            '}' | ']' => {
                depth = depth.saturating_sub(1);
                gap.push_str(&line_break(depth));
                gap.push(first);
            }
            ',' => {
                gap.push(',');
                gap.push_str(&line_break(depth));
            }
            ':' => gap.push_str(": "),
            _ => {
                length = token_length(rest);
                let class = match first {
                    '"' if rest[length..].trim_start().starts_with(':') => "json-key",
                    '"' => "json-string",
                    't' | 'f' | 'n' => "json-literal",
                    _ => "json-number",
                };
                tokens.push((std::mem::take(&mut gap), class, printable(&rest[..length])));
            }
        }
        rest = rest[length..].trim_start();
    }
    (tokens, gap)
}

/// The length in bytes of the string, number or literal at the start of `json`.
fn token_length(json: &str) -> usize {
    if !json.starts_with('"') {
        return json.find([',', '}', ']', ' ', '\t', '\r', '\n']).unwrap_or(json.len());
    }
    let mut is_escaped = false;
    for (at, byte) in json.bytes().enumerate().skip(1) {
        if byte == b'"' && !is_escaped {
            return at + 1;
        }
        is_escaped = byte == b'\\' && !is_escaped;
    }
    json.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(bytes: &[u8], missing: usize, format: &str, expected: &str) {
        let payload = Payload::new(&Field { bytes: bytes.to_vec(), size: bytes.len() + missing }, Style::Detect);
        let tokens: Vec<String> = payload.tokens.iter().map(|(gap, _, text)| format!("{gap}{text}")).collect();
        let shown = [tokens.concat(), payload.text].concat();
        assert_eq!((payload.format, shown.as_str()), (format, expected));
    }

    #[test]
    fn json_keeps_its_numbers_and_repeated_keys() {
        let json = br#" {"a":12345678901234567890123, "a":[1.10,{ },"\\",null],"b\":":[]}"#;
        let expected = "{\n  \"a\": 12345678901234567890123,\n  \"a\": [\n    1.10,\n    {},\n    \"\\\\\",\n    \
                        null\n  ],\n  \"b\\\":\": []\n}";
        check(json, 0, "JSON", expected);
    }

    #[test]
    fn other_bytes_are_text_or_a_hex_dump() {
        check(b"{\"cut\":", 9, "text", "{\"cut\":");
        check("a\u{202e}\r\nb".as_bytes(), 0, "text", "a\\u{202e}\\r\nb");
        check(b"caf\xc3", 1, "text", "caf");
        check(b"caf\xc3", 0, "binary", &format!("00000000  63 61 66 c3{:36}  caf.\n", ""));
        check(b"\0", 0, "binary", &format!("00000000  00{:45}  .\n", ""));
        check(b"\x08\x01", 0, "binary", &format!("00000000  08 01{:42}  ..\n", ""));
    }

    #[test]
    fn control_characters_in_text_are_escaped() {
        check(b"\x1b[1ma\x1b[0m", 0, "text", r"\u{1b}[1ma\u{1b}[0m");
        check(b"a\x07", 0, "text", r"a\u{7}");
        for control in "\u{61c}\u{200e}\u{200f}\u{202a}\u{202e}\u{2066}\u{2069}".chars() {
            let escaped = control.escape_unicode();
            check(format!("a{control}").as_bytes(), 0, "text", &format!("a{escaped}"));
            check(format!("[\"{control}\"]").as_bytes(), 0, "JSON", &format!("[\n  \"{escaped}\"\n]"));
        }
    }

    #[test]
    fn dense_json_loses_its_colours_and_then_its_indentation() {
        let numbers = ["1"; 2000].join(",");
        let (tokens, text) = lay_out_json(&format!("[{numbers}]"));
        assert!(tokens.is_empty() && text.starts_with("[\n  1,\n  1,") && text.ends_with("1\n]"));
        let deep = format!("{}{numbers}{}", "[".repeat(20), "]".repeat(20));
        assert_eq!(lay_out_json(&deep), (Vec::new(), deep));
        assert_eq!(lay_out_json(r#"{"a":[1,2]}"#).0.len(), 3);
    }
}
