//! The regular expressions of kq's own options, such as `--grep`. They have the syntax of the `regex` crate, but `\d`,
//! `\s`, `\w`, `\b` and case folding are ASCII. Kafka's scripts use `kq_config::java_regex` instead.

use regex::Captures;
pub use regex::Regex;
use std::sync::LazyLock;

/// Matches a group's name, an escape, a character class or a character that is not ASCII.
static ELEMENT: LazyLock<Regex> = LazyLock::new(|| {
    let class = r"\[\^?\]?(?:\[:\^?[a-z]+:\]|\\.|[^\]])*\]";
    Regex::new(&format!(r"(?s)\(\?P?<[^>]+>|\\b\{{[a-z-]+\}}|\\.|{class}|[^\x00-\x7f]")).expect("a valid pattern")
});

/// Compiles a pattern that may match anywhere.
///
/// # Errors
/// Returns the reason if the pattern is malformed or too large.
pub fn compile(pattern: &str) -> Result<Regex, String> {
    // The earlier lines of the error quote the translated pattern, which the user has never seen.
    Regex::new(&translate(pattern)).map_err(|error| {
        error.to_string().lines().next_back().unwrap_or_default().trim_start_matches("error: ").to_owned()
    })
}

fn translate(pattern: &str) -> String {
    let replace = |found: &Captures<'_>| match &found[0] {
        r"\d" => "[0-9]".to_owned(),
        r"\D" => "[^0-9]".to_owned(),
        r"\s" => "[[:space:]]".to_owned(),
        r"\S" => "[[:^space:]]".to_owned(),
        r"\w" => "[[:word:]]".to_owned(),
        r"\W" => "[[:^word:]]".to_owned(),
        boundary if boundary.starts_with(r"\b") || matches!(boundary, r"\B" | r"\<" | r"\>") => {
            format!("(?-u:{boundary})")
        }
        class if class.starts_with('[') => translate_class(class),
        other if other.starts_with(['(', '\\']) => other.to_owned(),
        character => format!("(?-i:{character})"),
    };
    ELEMENT.replace_all(pattern, replace).into_owned()
}

fn translate_class(class: &str) -> String {
    let mut translated = String::new();
    let mut chars = class.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => translated.push_str(&translate(&format!("\\{}", chars.next().unwrap_or_default()))),
            _ => translated.push(c),
        }
    }
    if class.is_ascii() {
        return translated;
    }
    format!("(?:[{translated}&&[:ascii:]]|(?-i:[{translated}--[:ascii:]]))")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classes_boundaries_and_case_folding_are_ascii() {
        for (pattern, matching, other) in [
            (r"^\d+$", "12", "١٢"),
            (r"^\D$", "١", "1"),
            (r"^\w+$", "a_1", "订单"),
            (r"^[\w.-]+$", "a.b-c", "é"),
            (r"^[^\W\d]+$", "ab", "a1"),
            (r"^\S\s$", "\u{3000}\t", "a\u{3000}"),
            (r"\berror\b", "订单error了", "errors"),
            (r"\<id\b{end}", "éidé", "aid"),
            (r"^\\d[\\w]$", r"\dw", r"\1a"),
            (r"(?i)^café+$", "CAFéé", "CAFÉ"),
            (r"(?i)^[aé]+$", "Aé", "É"),
            (r"^[^é]+$", "aÉ", "é"),
            (r"^(?P<name>[[:alpha:]é]).$", "a\r", "1a"),
            (r"^.$", "单", "\n"),
        ] {
            let regex = compile(pattern).unwrap();
            assert!(regex.is_match(matching) && !regex.is_match(other), "{pattern}");
        }
    }

    #[test]
    fn an_error_gives_only_the_reason() {
        assert_eq!(compile(r"(\w").unwrap_err(), "unclosed group");
        assert_eq!(compile(r"[\d").unwrap_err(), "unclosed character class");
    }
}
