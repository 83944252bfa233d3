//! `--validate-regex`: compiles a pattern as the broker does, and words errors as Kafka's RE2 library does.

use super::stdout::print;
use kq_group::consumer::compile_regex;

const REPEAT_COUNT_MAX: u32 = 1000;
const INVALID_ESCAPE: &str = "invalid escape sequence";
const INVALID_NAME: &str = "invalid named capture";
const INVALID_RANGE: &str = "invalid character class range";
const INVALID_REPEAT: &str = "invalid repeat count";
const UNSUPPORTED: &str = "invalid or unsupported Perl syntax";

/// A part of the broker's error message, and RE2's description of the same mistake. The first match applies.
const DESCRIPTIONS: [(&str, &str); 14] = [
    ("unclosed character class", "missing closing ]"),
    ("unclosed group", "missing closing )"),
    ("unopened group", "regexp/syntax: internal error"),
    ("repetition operator missing", "missing argument to repetition operator"),
    ("repetition count", INVALID_REPEAT),
    ("duplicate capture group", "duplicate capture group name"),
    ("capture group", INVALID_NAME),
    ("escape sequence", INVALID_ESCAPE),
    ("backreferences", INVALID_ESCAPE),
    ("hexadecimal", INVALID_ESCAPE),
    ("range", INVALID_RANGE),
    ("Unicode property", INVALID_RANGE),
    ("look-around", UNSUPPORTED),
    ("flag", UNSUPPORTED),
];

/// Matches one element of a pattern: quoted text, an escape, a class, `(?`, a repetition (captured) or a character.
const ELEMENT: &str = concat!(
    r"(?s)\\Q.*?(?:\\E|$)|\\[pPx]\{[^}]*\}|\\.|\[\^?\]?(?:\[:\^?\w*:\]|\\.|[^\]])*\]|\(\?",
    r"|((?:[*+?]|\{\d+(?:,\d*)?\})\??)|."
);

pub(crate) fn run(pattern: &str) {
    let verdict = mistake(pattern).map_or_else(|| "valid".to_string(), |mistake| format!("invalid: {mistake}"));
    print(&[format!("The regular expression `{pattern}` is {verdict}.")]);
}

fn mistake(pattern: &str) -> Option<String> {
    let Err(refusal) = compile_regex(pattern) else { return repetition_mistake(pattern).map(str::to_string) };
    let message = refusal.message.unwrap_or_default();
    // The reason follows the quoted pattern.
    let reason = message.rsplit("regular expression: ").next().unwrap_or_default().trim_end_matches('.');
    let description = if reason.starts_with("incomplete escape") && pattern.ends_with('\\') {
        Some("trailing backslash at end of expression")
    } else if reason.starts_with("look-around") && (pattern.contains("(?<=") || pattern.contains("(?<!")) {
        Some(INVALID_NAME)
    } else {
        DESCRIPTIONS.into_iter().find(|(part, _)| reason.contains(*part)).map(|(_, description)| description)
    };
    Some(description.or_else(|| repetition_mistake(pattern)).unwrap_or(reason).to_string())
}

/// Finds the repetitions that RE2 rejects and the broker's engine accepts, such as `a++` and `a{1001}`.
fn repetition_mistake(pattern: &str) -> Option<&'static str> {
    let elements = kq_cli_base::pattern::compile(ELEMENT).ok()?;
    let mut follows_repetition = false;
    for element in elements.captures_iter(pattern) {
        let repetition = element.get(1).map(|found| found.as_str());
        let counts = repetition.unwrap_or_default().split(|c: char| !c.is_ascii_digit());
        let is_allowed = |count: &str| count.parse::<u32>().is_ok_and(|count| count <= REPEAT_COUNT_MAX);
        if !counts.filter(|count| !count.is_empty()).all(is_allowed) {
            return Some(INVALID_REPEAT);
        }
        if follows_repetition && repetition.is_some() {
            return Some("invalid nested repetition operator");
        }
        follows_repetition = repetition.is_some();
    }
    None
}
