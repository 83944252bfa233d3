//! `ssl.principal.mapping.rules`: maps the subject of a client certificate to a user name (KIP-371).

use crate::java_regex::{compile, compile_whole};
use regex::{Captures, Regex};

/// The rules of one listener. The default keeps the subject as it is.
#[derive(Clone, Debug)]
pub struct PrincipalRules {
    /// The setting's value, by which rules are compared.
    text: String,
    rules: Vec<MappingRule>,
}

#[derive(Clone, Debug)]
enum MappingRule {
    Default,
    Replace { full_match: Regex, pattern: Regex, replacement: Vec<ReplacementPart>, case: Case },
}

/// A part of a replacement.
#[derive(Clone, Debug)]
pub(super) enum ReplacementPart {
    Literal(char),
    Group(usize),
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Case {
    Keep,
    Lower,
    Upper,
}

impl Case {
    pub(super) fn from_flag(flag: &str) -> Option<Case> {
        match flag {
            "" => Some(Case::Keep),
            "L" => Some(Case::Lower),
            "U" => Some(Case::Upper),
            _ => None,
        }
    }

    pub(super) fn apply(self, name: String) -> String {
        match self {
            Case::Keep => name,
            Case::Lower => name.to_lowercase(),
            Case::Upper => name.to_uppercase(),
        }
    }
}

impl Default for PrincipalRules {
    fn default() -> PrincipalRules {
        PrincipalRules { text: "DEFAULT".to_owned(), rules: vec![MappingRule::Default] }
    }
}

impl PartialEq for PrincipalRules {
    fn eq(&self, other: &PrincipalRules) -> bool {
        self.text == other.text
    }
}

impl Eq for PrincipalRules {}

impl PrincipalRules {
    /// Parses a comma-separated list of `DEFAULT` and `RULE:pattern/replacement/[L|U]`.
    ///
    /// # Errors
    /// Returns the reason if a rule is malformed or uses a feature of Java's patterns that kq lacks.
    pub fn parse(text: &str) -> Result<PrincipalRules, String> {
        let is_separator = |c: char| c == ',' || c.is_whitespace();
        let mut rules = Vec::new();
        let mut rest = text.trim_start_matches(is_separator);
        while !rest.is_empty() {
            let number = rules.len() + 1;
            let (rule, after) = parse_rule(rest).map_err(|why| format!("Rule {number} {why}"))?;
            rules.push(rule);
            rest = after.trim_start_matches(is_separator);
        }
        Ok(PrincipalRules { text: text.trim().to_owned(), rules })
    }

    /// Returns the user name for a subject in RFC 2253 form, or `None` if no rule matches.
    pub fn apply(&self, subject: &str) -> Option<String> {
        self.rules.iter().find_map(|rule| match rule {
            MappingRule::Default => Some(subject.to_owned()),
            MappingRule::Replace { full_match, pattern, replacement, case } => {
                full_match.is_match(subject).then(|| case.apply(replace_all(pattern, subject, replacement)))
            }
        })
    }
}

/// Parses the rule at the start of `text`, and returns the text after its comma.
fn parse_rule(text: &str) -> Result<(MappingRule, &str), String> {
    let malformed = || "is neither DEFAULT nor RULE:pattern/replacement/[L|U]".to_owned();
    let Some(text) = text.strip_prefix("RULE:") else {
        let (word, rest) = text.split_once(',').unwrap_or((text, ""));
        return if word.trim() == "DEFAULT" { Ok((MappingRule::Default, rest)) } else { Err(malformed()) };
    };
    let (pattern, text) = split_at_slash(text).ok_or_else(malformed)?;
    let (replacement, text) = split_at_slash(text).ok_or_else(malformed)?;
    let (flag, rest) = text.split_once(',').unwrap_or((text, ""));
    let case = Case::from_flag(flag.trim_end()).ok_or_else(malformed)?;
    let unusable = |why: String| format!("has a pattern that kq cannot use ({why})");
    let compiled = compile(pattern).map_err(unusable)?;
    let full_match = compile_whole(pattern).map_err(unusable)?;
    let replacement = parse_replacement(replacement, &compiled).ok_or("has a $ that refers to no group")?;
    Ok((MappingRule::Replace { full_match, pattern: compiled, replacement, case }, rest))
}

/// Splits at the first slash that is not escaped by a backslash.
fn split_at_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    let (at, _) = text.char_indices().find(|(_, c)| {
        let is_end = !is_escaped && *c == '/';
        is_escaped = !is_escaped && *c == '\\';
        is_end
    })?;
    Some((&text[..at], &text[at + 1..]))
}

/// Parses a replacement as Java does: a group number takes as many digits as still name a group. As in Kafka, a number
/// that names no group is literal text.
pub(super) fn parse_replacement(text: &str, pattern: &Regex) -> Option<Vec<ReplacementPart>> {
    let groups = pattern.captures_len();
    let mut replacement_parts = Vec::new();
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '\\' => replacement_parts.push(ReplacementPart::Literal(chars.next()?)),
            '$' if chars.next_if_eq(&'{').is_some() => {
                let name: String = chars.by_ref().take_while(|c| *c != '}').collect();
                replacement_parts.push(ReplacementPart::Group(
                    pattern.capture_names().position(|known| known == Some(name.as_str()))?,
                ));
            }
            '$' => {
                let mut group: Option<usize> = None;
                while let Some(digit) = chars.peek().and_then(|c| c.to_digit(10)) {
                    let longer = group.unwrap_or(0) * 10 + digit as usize;
                    if longer >= groups {
                        break;
                    }
                    group = Some(longer);
                    chars.next();
                }
                let is_number = chars.peek().is_some_and(char::is_ascii_digit);
                replacement_parts
                    .push(group.map(ReplacementPart::Group).or(is_number.then_some(ReplacementPart::Literal('$')))?);
            }
            other => replacement_parts.push(ReplacementPart::Literal(other)),
        }
    }
    Some(replacement_parts)
}

/// Java's `String.replaceAll`, which Kafka applies once the whole subject matches. Unlike Rust's, it also replaces an
/// empty match that directly follows another match, and existing ACLs depend on the resulting names.
pub(super) fn replace_all(pattern: &Regex, subject: &str, replacement: &[ReplacementPart]) -> String {
    let mut name = String::new();
    let mut copied = 0;
    let mut from = 0;
    while let Some(groups) = pattern.captures_at(subject, from)
        && let Some(found) = groups.get(0)
    {
        name.push_str(&subject[copied..found.start()]);
        expand(&groups, replacement, &mut name);
        copied = found.end();
        from = copied;
        if found.is_empty() {
            let Some(next) = subject[copied..].chars().next() else { break };
            from += next.len_utf8();
        }
    }
    name + &subject[copied..]
}

pub(super) fn expand(groups: &Captures<'_>, replacement: &[ReplacementPart], name: &mut String) {
    for part in replacement {
        match part {
            ReplacementPart::Literal(c) => name.push(*c),
            ReplacementPart::Group(index) => name.push_str(groups.get(*index).map_or("", |group| group.as_str())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::PrincipalRules;

    /// The expected names are those that Apache Kafka 4.3.1 returns.
    #[test]
    fn subjects_map_as_in_kafka() {
        let list = r"RULE:^CN=(.*?),OU=Service.*$/$1/L, RULE:^CN=(.*?),OU=(.*?),O=.*$/$1@$2/U , ,DEFAULT";
        for (rules, subject, name) in [
            (list, "CN=App,OU=Service,O=x", Some("app")),
            (list, "CN=App,OU=Eng,O=x", Some("APP@ENG")),
            (list, "CN=a", Some("CN=a")),
            ("RULE:CN=a/b/", "CN=a,O=x", None),
            (r"RULE:^CN=(\w+)\/(\d{1,2})$/$1x\/$2/", "CN=a/12", Some("ax/12")),
            (r"RULE:^CN=(\w+)$/$1/", "CN=é", None),
            (r"RULE:^CN=([\w.]+)$/$12$3\$/", "CN=a.b", Some("a.b2$3$")),
            (r"RULE:^\QCN=a.\E(?<host>.*)$/${host}/", "CN=a.b", Some("b")),
            (r"RULE:^CN=(\p{Alpha}+)$/$1/L", "CN=\u{212a}afka", None),
            ("RULE:(?i)^cn=(kafka)$/$1/L", "CN=\u{212a}afka", None),
            ("RULE:(?i)^cn=(kafka)$/$1/L", "CN=Kafka", Some("kafka")),
            ("RULE:.*/x/", "CN=a", Some("xx")),
            ("RULE:CN=(.*?)/$1/", "CN=ab", Some("ab")),
            ("", "CN=a", None),
        ] {
            assert_eq!(PrincipalRules::parse(rules).unwrap().apply(subject).as_deref(), name, "{rules}");
        }
        assert_eq!(PrincipalRules::parse(" DEFAULT"), Ok(PrincipalRules::default()));
    }

    #[test]
    fn malformed_rules_are_refused() {
        for rules in ["default", "RULE:a/b", "RULE:a/b/X", "RULE:(/b/", "RULE:(?!a).*/b/", "RULE:a/$/", "RULE:a/${b}/"]
        {
            assert!(PrincipalRules::parse(&format!("DEFAULT,{rules}")).unwrap_err().starts_with("Rule 2 "), "{rules}");
        }
    }
}
