//! Parses initial SCRAM users: a value of `kafka-storage.sh format --add-scram`, or `sasl.scram.initial.users`, which
//! lists such values with semicolons between them.

use super::{InitialUser, Mechanism, Secret};
use crate::text::{find_invisible, is_typographic_quote};
use std::collections::BTreeMap;

/// Kafka's limits for SCRAM. The minimum is also the default.
const ITERATIONS_MIN: i32 = 4096;
const ITERATIONS_MAX: i32 = 16384;

/// The fields of `MECHANISM=[name=NAME,password=PASSWORD]`. It has no `Debug`, because they are secret.
pub struct ScramEntry<'a> {
    /// One of the SCRAM mechanisms.
    pub mechanism: Mechanism,
    /// The user name, which is not empty.
    pub name: &'a str,
    /// The iteration count, from 4096 to 16384.
    pub iterations: i32,
    /// The password.
    pub password: Option<&'a str>,
    /// The salt, in base64.
    pub salt: Option<&'a str>,
    /// The salted password, in base64.
    pub salted_password: Option<&'a str>,
}

/// The reason why a [`ScramEntry`] is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScramEntryError {
    /// The text does not have the form of an entry.
    Malformed,
    /// The mechanism is not one of SCRAM's.
    Mechanism,
    /// A field is unknown.
    Field,
    /// The name is missing or empty.
    Name,
    /// The iteration count is not a number within Kafka's limits.
    Iterations,
}

impl<'a> ScramEntry<'a> {
    /// Parses a text that is exactly one entry. Only its last bracket ends it, so a password can contain others.
    ///
    /// # Errors
    /// The first fault found.
    pub fn parse(text: &'a str) -> Result<ScramEntry<'a>, ScramEntryError> {
        ScramEntry::parse_prefix(text, true).map(|(entry, _)| entry)
    }

    /// Returns the first entry, and the text after it.
    fn parse_prefix(text: &'a str, must_consume_all: bool) -> Result<(ScramEntry<'a>, &'a str), ScramEntryError> {
        let (mechanism, text) = text.split_once("=[").ok_or(ScramEntryError::Malformed)?;
        let mechanism = Mechanism::from_name(mechanism.trim()).filter(|mechanism| mechanism.is_scram());
        let mechanism = mechanism.ok_or(ScramEntryError::Mechanism)?;
        let (mut fields, rest) = parse_fields(text, must_consume_all).ok_or(ScramEntryError::Malformed)?;
        let [name, iterations, password, salt, salted_password] =
            ["name", "iterations", "password", "salt", "saltedpassword"].map(|key| fields.remove(key));
        if !fields.is_empty() {
            return Err(ScramEntryError::Field);
        }
        let name = name.filter(|name| !name.is_empty()).ok_or(ScramEntryError::Name)?;
        let iterations = iterations
            .filter(|count| must_consume_all || !count.is_empty())
            .map_or(Some(ITERATIONS_MIN), |count| count.trim().parse::<i32>().ok())
            .filter(|count| (ITERATIONS_MIN..=ITERATIONS_MAX).contains(count))
            .ok_or(ScramEntryError::Iterations)?;
        Ok((ScramEntry { mechanism, name, iterations, password, salt, salted_password }, rest))
    }
}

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
    const OTHER_FIELD: &str = "has a field other than name, password and iterations";
    let (entry, rest) = ScramEntry::parse_prefix(text, false).map_err(|error| match error {
        ScramEntryError::Malformed => "does not have the form MECHANISM=[name=...,password=...]",
        ScramEntryError::Mechanism => "has a mechanism other than SCRAM-SHA-256 and SCRAM-SHA-512",
        ScramEntryError::Field => OTHER_FIELD,
        ScramEntryError::Name => "has no name",
        ScramEntryError::Iterations => "has an iteration count outside 4096 to 16384",
    })?;
    let ScramEntry { mechanism, name, iterations, password, salt: None, salted_password: None } = entry else {
        return Err(OTHER_FIELD);
    };
    let password = Secret::new(password.filter(|password| !password.is_empty()).ok_or("has no password")?);
    Ok((InitialUser { mechanism, name: name.to_owned(), password, iterations }, rest))
}

/// Parses `key=value,key="value"]`, and returns the text after the bracket.
fn parse_fields(mut rest: &str, must_consume_all: bool) -> Option<(BTreeMap<&str, &str>, &str)> {
    let mut fields = BTreeMap::new();
    loop {
        let (key, text) = rest.split_once('=')?;
        let (value, after) = match text.strip_prefix('"') {
            // As in Kafka, only a comma ends a value. The quotes around it are dropped.
            _ if must_consume_all => {
                let (value, after) = text.split_at(text.find(',').or_else(|| text.rfind(']'))?);
                (value.strip_prefix('"').and_then(|inner| inner.strip_suffix('"')).unwrap_or(value), after)
            }
            Some(quoted) => quoted.split_once('"')?,
            None => text.split_at(text.find([',', ']'])?),
        };
        fields.insert(key.trim(), value);
        if let Some(after) = after.trim_start_matches(',').strip_prefix(']') {
            return (!must_consume_all || after.is_empty()).then_some((fields, after));
        }
        rest = after.strip_prefix(',')?;
    }
}
