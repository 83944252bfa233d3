//! Reads the passwords that a plan needs, before its first change.

use super::change::Step;
use super::declared::{Declared, Password};
use super::plan::Plan;
use crate::failure::Failure;
use crate::password;
use crate::report::Reporter;
use kq::config::excerpt;
use kq::config::security::Secret;
use std::collections::BTreeMap;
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
    let (mut passwords, mut failures) = (Passwords::new(), Vec::new());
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
