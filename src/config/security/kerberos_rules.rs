//! `sasl.kerberos.principal.to.local.rules`: maps a Kerberos principal to a user name.

use super::principal_rules::{Case, ReplacementPart, expand, parse_replacement, replace_all};
use crate::java_regex::{compile, compile_whole};
use crate::setting::list;
use regex::{Captures, Regex};

const MALFORMED: &str = "is neither DEFAULT nor RULE:[n:format](pattern)s/from/to/[g][/L|/U]";

/// The rules of one listener.
#[derive(Clone, Debug)]
pub struct KerberosRules {
    /// The setting's value, by which rules are compared.
    text: String,
    rules: Vec<MappingRule>,
}

#[derive(Clone, Debug)]
enum MappingRule {
    Default,
    Format {
        components: usize,
        /// Group 0 is the realm, and the others are the components.
        format: Vec<ReplacementPart>,
        filter: Option<Regex>,
        substitution: Option<Substitution>,
        case: Case,
    },
}

#[derive(Clone, Debug)]
struct Substitution {
    pattern: Regex,
    replacement: Vec<ReplacementPart>,
    is_global: bool,
}

impl PartialEq for KerberosRules {
    fn eq(&self, other: &KerberosRules) -> bool {
        self.text == other.text
    }
}

impl Eq for KerberosRules {}

impl KerberosRules {
    /// Parses a comma-separated list of rules.
    pub(super) fn parse(text: &str) -> Result<KerberosRules, String> {
        let rules = list(text).filter(|rule| !rule.is_empty()).enumerate();
        let rules = rules.map(|(at, rule)| parse_rule(rule).map_err(|why| format!("Rule {} {why}", at + 1)));
        Ok(KerberosRules { text: text.to_owned(), rules: rules.collect::<Result<_, _>>()? })
    }

    /// The user name from the first rule that matches. `None` if none does, or if that name is empty or has `/` or `@`.
    pub fn apply(&self, components: &[String], realm: &str, default_realm: &str) -> Option<String> {
        let is_simple = |name: &String| !name.is_empty() && !name.contains(['/', '@']);
        // As in Kafka. With a separator inside a component, a principal could match the rule for another realm.
        if !(1..=2).contains(&components.len()) || !components.iter().all(is_simple) {
            return None;
        }
        self.rules.iter().find_map(|rule| rule.apply(components, realm, default_realm)).filter(is_simple)
    }
}

impl MappingRule {
    fn apply(&self, names: &[String], realm: &str, default_realm: &str) -> Option<String> {
        let MappingRule::Format { components, format, filter, substitution, case } = self else {
            return (realm == default_realm).then(|| names[0].clone());
        };
        if names.len() != *components {
            return None;
        }
        let mut name = String::new();
        for part in format {
            match *part {
                ReplacementPart::Literal(c) => name.push(c),
                ReplacementPart::Group(0) => name.push_str(realm),
                ReplacementPart::Group(number) => name.push_str(&names[number - 1]),
            }
        }
        if filter.as_ref().is_some_and(|filter| !filter.is_match(&name)) {
            return None;
        }
        if let Some(substitution) = substitution {
            name = substitution.apply(&name);
        }
        Some(case.apply(name))
    }
}

impl Substitution {
    fn apply(&self, name: &str) -> String {
        if self.is_global {
            return replace_all(&self.pattern, name, &self.replacement);
        }
        let replacement = |groups: &Captures<'_>| {
            let mut text = String::new();
            expand(groups, &self.replacement, &mut text);
            text
        };
        self.pattern.replace(name, replacement).into_owned()
    }
}

fn parse_rule(text: &str) -> Result<MappingRule, String> {
    if text == "DEFAULT" {
        return Ok(MappingRule::Default);
    }
    let unusable = |why: String| format!("has a pattern that kq cannot use ({why})");
    let (head, mut rest) = text.strip_prefix("RULE:[").and_then(|text| text.split_once(']')).ok_or(MALFORMED)?;
    let (components, format) = head.split_once(':').ok_or(MALFORMED)?;
    let components: usize = components.parse().map_err(|_| MALFORMED)?;
    let format = parse_format(format, components).ok_or("has a $ that refers to no component")?;
    let mut filter = None;
    let mut substitution = None;
    if let Some((pattern, after)) = rest.strip_prefix('(').and_then(|text| text.split_once(')')) {
        filter = Some(compile_whole(pattern).map_err(unusable)?);
        rest = after;
    }
    if let Some((pattern, after)) = rest.strip_prefix("s/").and_then(|text| text.split_once('/')) {
        let (replacement, after) = after.split_once('/').ok_or(MALFORMED)?;
        let pattern = compile(pattern).map_err(unusable)?;
        let replacement = parse_replacement(replacement, &pattern).ok_or("has a $ that refers to no group")?;
        substitution = Some(Substitution { pattern, replacement, is_global: after.starts_with('g') });
        rest = after.strip_prefix('g').unwrap_or(after);
    }
    let case = Case::from_flag(rest.strip_prefix('/').unwrap_or(rest)).ok_or(MALFORMED)?;
    Ok(MappingRule::Format { components, format, filter, substitution, case })
}

fn parse_format(text: &str, components: usize) -> Option<Vec<ReplacementPart>> {
    let mut pieces = text.split('$');
    let mut parts: Vec<ReplacementPart> = pieces.next()?.chars().map(ReplacementPart::Literal).collect();
    for piece in pieces {
        let (digits, literal) = piece.split_at(piece.bytes().take_while(u8::is_ascii_digit).count());
        parts.push(ReplacementPart::Group(digits.parse::<usize>().ok().filter(|number| *number <= components)?));
        parts.extend(literal.chars().map(ReplacementPart::Literal));
    }
    Some(parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_matching_rule_gives_the_name() {
        for (rules, principal, expected) in [
            ("DEFAULT", "ann@HOME", Some("ann")),
            ("DEFAULT", "kafka/h1@HOME", Some("kafka")),
            ("DEFAULT", "ann@AWAY", None),
            ("DEFAULT", "a/b/c@HOME", None),
            ("RULE:[1:$1@$0](.*@AWAY)s/@.*//, DEFAULT", "ann@AWAY", Some("ann")),
            ("RULE:[1:$1@$0](.*@AWAY)s/@.*//", "ann@AWAY.ORG", None),
            ("RULE:[1:$1@$0](.*@HOME.*)s/@.*//", "root@HOME@AWAY", None),
            ("RULE:[1:x],RULE:[2:$2-$1]/U,DEFAULT", "kafka/h1@HOME", Some("H1-KAFKA")),
            ("RULE:[1:$1]s/n/m/", "ann@HOME", Some("amn")),
            ("RULE:[1:$1]s/(n)/$1$1/g/L", "Ann@HOME", Some("annnn")),
            ("RULE:[1:$1]s/x//L", "Ann@HOME", Some("ann")),
            ("RULE:[1:$1@$0],DEFAULT", "ann@HOME", None),
            ("RULE:[2:$1/$2],DEFAULT", "kafka/h1@HOME", None),
        ] {
            let (name, realm) = principal.rsplit_once('@').unwrap();
            let components: Vec<String> = name.split('/').map(str::to_owned).collect();
            let user = KerberosRules::parse(rules).unwrap().apply(&components, realm, "HOME");
            assert_eq!(user.as_deref(), expected, "{rules} on {principal}");
        }
    }

    #[test]
    fn a_malformed_rule_is_named() {
        for rule in ["default", "RULE:[:$1]", "RULE:[1:$2]", "RULE:[1:$]", "RULE:[1:$1]s/a/b", "RULE:[1:$1](a)/X"] {
            let error = KerberosRules::parse(&format!("DEFAULT,{rule}")).unwrap_err();
            assert!(error.starts_with("Rule 2 "), "{error}");
        }
    }
}
