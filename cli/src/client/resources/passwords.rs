//! Reads the passwords that a plan needs before its first change, and compares them with the stored credentials.

use super::change::Step;
use super::declared::{Declared, Password};
use super::plan::Plan;
use super::snapshot::Credentials;
use crate::admin::users::users_with_other_password;
use crate::connection::Kafka;
use kq_cli_base::failure::Failure;
use kq_cli_base::password;
use kq_cli_base::report::Reporter;
use kq_config::excerpt;
use kq_config::security::Secret;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// By user name.
pub type Passwords = BTreeMap<String, Secret>;

/// `directory` has a file for each user whose declaration supplies no password.
///
/// # Errors
/// A usage failure for each password that is missing or invalid.
pub fn read(
    reporter: &dyn Reporter,
    declared: &Declared,
    plan: &Plan,
    directory: Option<&Path>,
) -> Result<Passwords, Vec<Failure>> {
    let mut passwords = Passwords::new();
    let mut failures = Vec::new();
    for change in plan.changes.iter().filter(|change| matches!(change.step, Step::SetCredentials(_))) {
        let (user, at) = &declared.users[&change.name];
        match read_one(&change.name, user.password.as_ref(), directory) {
            Ok(secret) => {
                password::warn_about_spaces(reporter, &format!("the password of {}", change.name), &secret);
                passwords.insert(change.name.clone(), secret);
            }
            Err(failure) => failures.push(at.locate(failure)),
        }
    }
    if failures.is_empty() { Ok(passwords) } else { Err(failures) }
}

/// The existing users whose stored password is not that of the files. Those that cannot be compared get a warning.
pub(crate) fn find_changed(
    kafka: &mut Kafka,
    declared: &Declared,
    existing: &BTreeMap<String, Credentials>,
    directory: Option<&Path>,
    warnings: &mut Vec<String>,
) -> BTreeSet<String> {
    let mut passwords = Passwords::new();
    let mut unread = Vec::new();
    for (name, (user, _)) in declared.users.iter().filter(|(name, _)| existing.contains_key(*name)) {
        let has_login = user.mechanisms.as_ref().is_some_and(|mechanisms| !mechanisms.is_empty());
        if user.password.is_some() || (has_login && directory.is_some_and(|directory| directory.join(name).exists())) {
            match read_one(name, user.password.as_ref(), directory) {
                Ok(secret) => drop(passwords.insert(name.clone(), secret)),
                Err(_) => unread.push(name.as_str()),
            }
        }
    }
    if !unread.is_empty() {
        warnings.push(format!("passwords that cannot be read are not compared: {}", excerpt(&unread.join(", "))));
    }
    if passwords.is_empty() {
        return BTreeSet::new();
    }
    kafka.reset_deadline();
    users_with_other_password(kafka, &passwords).unwrap_or_else(|failure| {
        let names = excerpt(&Vec::from_iter(passwords.into_keys()).join(", "));
        warnings.push(format!(
            "the passwords of {names} are not compared, so a changed one needs --reset-password: {failure}"
        ));
        BTreeSet::new()
    })
}

fn read_one(user: &str, source: Option<&Password>, directory: Option<&Path>) -> Result<Secret, Failure> {
    let missing = |why: &str| Failure::usage(format!("user {} needs a password{why}", excerpt(user)));
    let in_directory = "pass --password-dir with a file that is named after the user";
    match (source, directory.filter(|_| !user.contains('/'))) {
        (Some(Password::File(path)), _) => password::from_file(path),
        (Some(Password::Variable(name)), _) => match std::env::var_os(name) {
            Some(value) => password::read(value.as_encoded_bytes(), &format!("the variable {name}")),
            // The name is not quoted, because it may be the password itself.
            None => Err(missing(", but the variable that password_env names is not set")),
        },
        // Applications read the same Secret, so a line break that kq would remove is part of their password.
        (Some(Password::Secret(what, Some(secret))), _) => match password::read(secret.expose().as_bytes(), what)? {
            password if password == *secret => Ok(password),
            _ => Err(Failure::usage(format!("the password from {what} has a line break"))
                .hint("encode it with `printf %s PASSWORD | base64`")),
        },
        (_, Some(directory)) => password::from_file(&directory.join(user)),
        (Some(Password::Secret(what, None)), None) => Err(missing(&format!(", but {what} is missing or encrypted"))
            .hint(format!("add the Secret to the files, or {in_directory}"))),
        (None, None) => {
            Err(missing("").hint(format!("{in_directory}; in TOML, password_file and password_env work too")))
        }
    }
}
