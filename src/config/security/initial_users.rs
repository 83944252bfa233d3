//! Parses `sasl.scram.initial.users`: values of `kafka-storage format --add-scram`, separated by semicolons.

use super::{InitialUser, Mechanism, Secret};
use crate::config::text::{find_invisible, is_typographic_quote};
use std::collections::BTreeMap;

/// Kafka's limits for SCRAM. The minimum is also the default.
const ITERATIONS_MIN: i32 = 4096;
const ITERATIONS_MAX: i32 = 16384;

/// Parses the setting. An error never quotes the text, because it contains passwords.
pub(super) fn parse(text: &str) -> Result<Vec<InitialUser>, String> {
    let is_separator = |c: char| c == ';' || c.is_whitespace();
    let mut users: Vec<InitialUser> = Vec::new();
    let mut rest = text.trim_start_matches(is_separator);
    while !rest.is_empty() {
        let number = users.len() + 1;
        let (user, after) = parse_user(rest).map_err(|why| format!("Entry {number} {why}"))?;
        for value in [user.name.as_str(), user.password.expose()] {
            if value.starts_with(is_typographic_quote) && value.ends_with(is_typographic_quote) {
                return Err(format!("Entry {number} has a name or password in typographic quotes"));
            }
            if let Some(name) = find_invisible(value) {
                return Err(format!("Entry {number} has {name} in its name or password"));
            }
        }
        if users.iter().any(|other| other.mechanism == user.mechanism && other.name == user.name) {
            return Err(format!("Entry {number} repeats an earlier user and mechanism"));
        }
        users.push(user);
        rest = after.trim_start_matches(is_separator);
    }
    Ok(users)
}

fn parse_user(text: &str) -> Result<(InitialUser, &str), &'static str> {
    const MALFORMED: &str = "does not have the form MECHANISM=[name=...,password=...]";
    let (mechanism, text) = text.split_once("=[").ok_or(MALFORMED)?;
    let mechanism = Mechanism::from_name(mechanism.trim()).filter(|mechanism| mechanism.is_scram());
    let mechanism = mechanism.ok_or("has a mechanism other than SCRAM-SHA-256 and SCRAM-SHA-512")?;
    let (mut fields, rest) = parse_fields(text).ok_or(MALFORMED)?;
    let mut take = |field: &str| fields.remove(field).filter(|value| !value.is_empty());
    let (name, password, iterations) = (take("name"), take("password"), take("iterations"));
    if !fields.is_empty() {
        return Err("has a field other than name, password and iterations");
    }
    let iterations = iterations.map_or(Some(ITERATIONS_MIN), |count| count.trim().parse::<i32>().ok());
    let user = InitialUser {
        mechanism,
        name: name.ok_or("has no name")?.to_owned(),
        password: Secret::new(password.ok_or("has no password")?),
        iterations: iterations
            .filter(|count| (ITERATIONS_MIN..=ITERATIONS_MAX).contains(count))
            .ok_or("has an iteration count outside 4096 to 16384")?,
    };
    Ok((user, rest))
}

/// Parses `key=value,key="value"]`, and returns the text after the bracket.
fn parse_fields(mut rest: &str) -> Option<(BTreeMap<&str, &str>, &str)> {
    let mut fields = BTreeMap::new();
    loop {
        let (key, after) = rest.split_once('=')?;
        let (value, after) = match after.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"')?,
            None => after.split_at(after.find([',', ']'])?),
        };
        fields.insert(key.trim(), value);
        match after.strip_prefix(',') {
            Some(more) => rest = more,
            None => return Some((fields, after.strip_prefix(']')?)),
        }
    }
}
