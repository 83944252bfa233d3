//! Regular expression subscriptions: RE2 syntax, matched against whole topic names on the broker (KIP-848).
//!
//! The engine is the `regex` crate, which like RE2 runs in linear time. Compiled size is limited. Patterns are
//! translated first, because the crate's classes are Unicode and it treats some RE2 literals as operators.

use crate::{Refusal, Topics};
use kq_base::types::ErrorCode;
use regex::{Regex, RegexBuilder};
use std::collections::BTreeSet;

/// Maximum size of a compiled pattern. This also bounds the time to match one name.
const PROGRAM_BYTES_MAX: usize = 2 << 20;
/// Maximum size of the lazy DFA's state cache.
const CACHE_BYTES_MAX: usize = 1 << 20;
/// Maximum nesting depth of a pattern.
const NESTING_MAX: u32 = 200;
/// Topic names are ASCII. Intersected with this, a class compiles to one state instead of hundreds.
const ASCII: &str = r"[\x00-\x7f]";
const UNICODE: &str = r"[\x00-\x{10ffff}]";

/// Compiles a pattern so that it matches whole names.
///
/// # Errors
/// `INVALID_REGULAR_EXPRESSION` if the pattern is malformed or too large.
pub fn compile(pattern: &str) -> Result<Regex, Refusal> {
    compile_with_alphabet(pattern, ASCII)
}

/// Like [`compile`], for names that may have any character, such as transactional ids.
pub fn compile_unicode(pattern: &str) -> Result<Regex, Refusal> {
    compile_with_alphabet(pattern, UNICODE)
}

/// `alphabet` is the class of all characters that a name can have.
fn compile_with_alphabet(pattern: &str, alphabet: &str) -> Result<Regex, Refusal> {
    let refuse = |reason: &str| {
        let text =
            format!("SubscribedTopicRegex `{}` is not a valid regular expression: {reason}.", shortened(pattern));
        Refusal::new(ErrorCode::InvalidRegularExpression, text)
    };
    let build = |text: &str| {
        RegexBuilder::new(text)
            .size_limit(PROGRAM_BYTES_MAX)
            .dfa_size_limit(CACHE_BYTES_MAX)
            .nest_limit(NESTING_MAX)
            .build()
            .map_err(|error| refuse(&explain(&error)))
    };
    let pattern = translate(pattern, alphabet);
    // Compile the bare pattern first, so that wrapping it cannot make `)|(` valid.
    build(&pattern)?;
    // With (?x), a trailing comment would swallow the parenthesis. A newline ends it and has no other effect.
    build(&format!("^(?:{pattern})$")).or_else(|_| build(&format!("^(?:{pattern}\n)$")))
}

/// Returns the names of the matching topics.
pub(crate) fn resolve(regex: &Regex, topics: &dyn Topics) -> BTreeSet<String> {
    topics.names().filter(|name| regex.is_match(name)).map(str::to_owned).collect()
}

fn shortened(pattern: &str) -> String {
    const SHOWN_CHARS_MAX: usize = 100;
    match pattern.char_indices().nth(SHOWN_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &pattern[..end]),
        None => pattern.to_owned(),
    }
}

/// Returns the last line of the engine's error. The earlier lines only point into the pattern.
fn explain(error: &regex::Error) -> String {
    match error {
        regex::Error::CompiledTooBig(limit) => format!("the compiled pattern exceeds {limit} bytes"),
        other => {
            let text = other.to_string();
            let line = text.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or_default();
            line.trim().trim_start_matches("error: ").to_owned()
        }
    }
}

/// Translates an RE2 pattern to `regex` crate syntax. Malformed input stays malformed, for the engine to report.
fn translate(pattern: &str, alphabet: &str) -> String {
    let mut out = String::with_capacity(pattern.len());
    let mut rest = pattern;
    while let Some(c) = take_char(&mut rest) {
        match c {
            '\\' if rest.starts_with('Q') => {
                let (quoted, after) = rest[1..].split_once("\\E").unwrap_or((&rest[1..], ""));
                out.push_str(&regex::escape(quoted));
                rest = after;
            }
            '\\' => out.push_str(&escape(&mut rest, alphabet)),
            '[' => out.push_str(&class(&mut rest, alphabet)),
            '.' => out.push_str(alphabet),
            '{' if !starts_repetition(rest) => out.push_str(r"\{"),
            other => out.push(other),
        }
    }
    out
}

fn take_char(rest: &mut &str) -> Option<char> {
    let c = rest.chars().next()?;
    *rest = &rest[c.len_utf8()..];
    Some(c)
}

/// Whether the text after a `{` is `n}`, `n,}` or `n,m}`. Otherwise RE2 takes the brace as a literal.
fn starts_repetition(rest: &str) -> bool {
    let digits = |c: char| c.is_ascii_digit();
    let after = rest.trim_start_matches(digits);
    after.len() < rest.len() && after.strip_prefix(',').unwrap_or(after).trim_start_matches(digits).starts_with('}')
}

/// Translates the escape after a backslash. A class is returned in brackets, which can nest inside another class.
fn escape(rest: &mut &str, alphabet: &str) -> String {
    let Some(c) = take_char(rest) else { return "\\".into() };
    let mut argument = |unbraced_chars: usize| {
        let end = match rest.starts_with('{') {
            true => rest.find('}').map(|at| at + 1),
            false => rest.char_indices().nth(unbraced_chars).map(|(at, _)| at),
        };
        let (argument, after) = rest.split_at(end.unwrap_or(rest.len()));
        *rest = after;
        argument
    };
    match c {
        'd' => "[0-9]".into(),
        'w' => "[0-9A-Za-z_]".into(),
        's' => r"[\t\n\f\r\x20]".into(),
        'D' => format!("[{alphabet}--[0-9]]"),
        'W' => format!("[{alphabet}--[0-9A-Za-z_]]"),
        'S' => format!(r"[{alphabet}--[\t\n\f\r\x20]]"),
        'p' | 'P' => format!("[\\{c}{}&&{alphabet}]", argument(1)),
        'x' => format!("\\x{}", argument(2)),
        'b' | 'B' => format!("(?-u:\\{c})"),
        '<' | '>' => c.into(),
        other => format!("\\{other}"),
    }
}

/// Translates the class after a `[`. In RE2 `[`, `&&` and `~~` are literals there, and so is a `-` that forms no range.
fn class(rest: &mut &str, alphabet: &str) -> String {
    let is_negated = rest.starts_with('^');
    *rest = &rest[usize::from(is_negated)..];
    let item =
        |c: char, rest: &mut &str| if c == '\\' { escape(rest, alphabet) } else { regex::escape(&c.to_string()) };
    let mut items = String::new();
    while let Some(c) = take_char(rest) {
        if c == ']' && !items.is_empty() {
            return format!("[{alphabet}{}[{items}]]", if is_negated { "--" } else { "&&" });
        }
        if c == '['
            && let Some((name, after)) = rest.strip_prefix(':').and_then(|name| name.split_once(":]"))
        {
            items.push_str(&format!("[:{name}:]"));
            *rest = after;
            continue;
        }
        let low = item(c, rest);
        items.push_str(&low);
        if !low.starts_with('[') && rest.starts_with('-') && !rest.starts_with("-]") {
            *rest = &rest[1..];
            items.push('-');
            items.extend(take_char(rest).map(|high| item(high, rest)));
        }
    }
    format!("[{items}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consumer::tests::TopicTable;
    use kq_base::types::Uuid;

    fn matches(pattern: &str) -> String {
        let mut topics = TopicTable::default();
        for (at, name) in ["orders", "orders.eu", "orders_us", "pay", "Pay-1", "a+b"].into_iter().enumerate() {
            topics.put(name, Uuid([at as u8 + 1; 16]), 1);
        }
        match compile(pattern) {
            Ok(regex) => resolve(&regex, &topics).into_iter().collect::<Vec<_>>().join(" "),
            Err(refused) => format!("{}: {}", refused.code.name(), refused.message.unwrap_or_default()),
        }
    }

    #[test]
    fn a_pattern_must_match_the_entire_name() {
        assert_eq!(matches("orders"), "orders");
        assert_eq!(matches("orders.*"), "orders orders.eu orders_us");
        assert_eq!(matches("ord|pay"), "pay");
        assert_eq!(matches("(?i)pay.*"), "Pay-1 pay");
        assert_eq!(matches("[[:lower:]]+"), "orders pay");
        assert_eq!(matches(r"\w+"), "orders orders_us pay");
        assert_eq!(matches(r"\Qa+b\E|pa\x79"), "a+b pay");
        assert_eq!(matches(r"^pay$"), "pay");
        assert_eq!(matches("(?x) p a y # a comment"), "pay");
        assert_eq!(matches(""), "");
    }

    #[test]
    fn invalid_patterns_are_rejected() {
        let start = "INVALID_REGULAR_EXPRESSION: SubscribedTopicRegex `";
        for pattern in ["(", ")|(", "[a", "a**b(", "*", r"\C", "(?<=a)b", r"(a)\1", "\\"] {
            let error = matches(pattern);
            assert!(error.starts_with(start), "{pattern}: {error}");
        }
        assert_eq!(
            matches("(a"),
            "INVALID_REGULAR_EXPRESSION: SubscribedTopicRegex `(a` is not a valid regular expression: unclosed group."
        );
    }

    #[test]
    fn common_re2_patterns_are_supported() {
        assert!(compile(r"^t\.\w+\.\w+\.\w+").unwrap().is_match("t.a.b_1.c"));
        assert_eq!(matches(r"[\w-.]{7,249}"), "orders.eu orders_us");
        assert_eq!(matches(r"\pL{1,249}"), "orders pay");
        assert_eq!(matches(r"[^\d.+_]+\b"), "orders pay");
        assert_eq!(matches(r"(?i)[^o]\D+-\d"), "Pay-1");
        assert_eq!(matches(r"a[]&&[+]b|${env}|pa[\x{79}-z]"), "a+b pay");
        let names: Vec<String> = (0..1000).map(|n| format!(r"team\.service-{n}\.\w+")).collect();
        assert!(compile(&names.join("|")).unwrap().is_match("team.service-999.events"));
    }

    #[test]
    fn oversized_patterns_are_rejected() {
        let deep = "(".repeat(500) + &")".repeat(500);
        for pattern in ["(a{1000}){1000}", deep.as_str()] {
            let error = matches(pattern);
            assert!(error.starts_with("INVALID_REGULAR_EXPRESSION") && error.len() < 600, "{error}");
        }
    }
}
