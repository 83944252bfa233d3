//! JAAS entries, JAAS files and principal mapping rules. Parsed JAAS text survives a round trip, and the first rule
//! that matches decides.
//!
//! The input has two parts: a text, which every parser gets, and a certificate's subject.

use super::split;
use kq_config::jaas::{LoginModule, parse_entry, parse_file};
use kq_config::security::PrincipalRules;

pub fn check(input: &[u8]) -> bool {
    let parts = split(input);
    let text = String::from_utf8_lossy(parts[0]);
    let subject = String::from_utf8_lossy(parts.get(1).copied().unwrap_or_default());
    [check_entry(&text), check_file(&text), check_rules(&text, &subject)].contains(&true)
}

fn check_entry(text: &str) -> bool {
    let Ok(module) = parse_entry(text) else { return false };
    assert_eq!(parse_entry(&write_module(&module)), Ok(module));
    true
}

fn check_file(text: &str) -> bool {
    let Ok(sections) = parse_file(text) else { return false };
    let mut written = String::new();
    for (name, modules) in &sections {
        written += &format!("{} {{\n{}}};\n", quote(name), modules.iter().map(write_module).collect::<String>());
    }
    assert_eq!(parse_file(&written), Ok(sections));
    true
}

fn check_rules(text: &str, subject: &str) -> bool {
    let Ok(rules) = PrincipalRules::parse(text) else { return false };
    let with_default = PrincipalRules::parse(&format!("{text},DEFAULT")).expect("a rule may follow any other");
    assert_eq!(with_default.apply(subject), Some(rules.apply(subject).unwrap_or_else(|| subject.to_owned())));
    true
}

fn write_module(module: &LoginModule) -> String {
    let mut text = format!("{} required", quote(&module.class));
    for (name, value) in &module.options {
        text += &format!(" {}={}", quote(name), quote(value.expose()));
    }
    text + ";\n"
}

fn quote(text: &str) -> String {
    let escape = |c: char| match c {
        '\n' => r"\n".to_owned(),
        '\r' => r"\r".to_owned(),
        _ if matches!(c, '\\' | '"') || !c.is_ascii() => format!("\\{c}"),
        _ => c.to_string(),
    };
    format!("\"{}\"", text.chars().map(escape).collect::<String>())
}
