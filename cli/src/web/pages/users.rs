//! Lists, creates and deletes SCRAM users, and changes their passwords.

use super::matches_search;
use super::messages::Messages;
use crate::web::paging::table;
use crate::web::request::Request;
use crate::web::route::Reply;
use kq_cli_base::failure::Failure;
use kq_cli_base::password;
use kq_client::admin::configs::Bootstrap;
use kq_client::admin::tokens::tokens_warning;
use kq_client::admin::users::{Credential, delete_credentials, list_credentials, set_credentials, unknown_user};
use kq_client::connection::{Kafka, To};
use kq_config::security::{ClientSecurity, Credentials, Mechanism};
use kq_fleet::addressing;
use kq_meta::SCRAM_MECHANISMS;
use kq_security::sasl::scram::ITERATIONS_MIN;
use minijinja::context;
use std::collections::BTreeMap;

/// A mechanism's name and iteration count.
type Summary = (&'static str, i32);

fn summary(credential: &Credential) -> Summary {
    (credential.mechanism.name(), credential.iterations)
}

fn existing_credentials(kafka: &mut Kafka, name: &str) -> Result<Vec<Credential>, Failure> {
    let credentials = list_credentials(kafka, To::Any, Some(name))?;
    if credentials.is_empty() { Err(unknown_user(name)) } else { Ok(credentials) }
}

fn store(request: &Request, kafka: &mut Kafka, credentials: &[Credential]) -> Result<Messages, Failure> {
    let text = request.require("password")?;
    if request.get("repeated") != Some(text) {
        return Err(Failure::usage("the two passwords differ, so nothing was changed"));
    }
    let password = password::read(text.as_bytes(), "the form")?;
    let messages = Messages::default();
    password::warn_about_spaces(&messages, "the password", &password);
    set_credentials(kafka, Bootstrap::Brokers, credentials, &password)?;
    addressing::save_password(&messages, kafka.settings(), credentials, &password);
    Ok(messages)
}

pub(crate) fn list(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let mut users: BTreeMap<String, Vec<Summary>> = BTreeMap::new();
    for credential in list_credentials(kafka, To::Any, None)? {
        users.entry(credential.user.clone()).or_default().push(summary(&credential));
    }
    let mut users: Vec<(String, Vec<Summary>)> = users.into_iter().collect();
    users.retain(|(name, _)| matches_search(request, name));
    let (rows, pager) = table(request, users, |(name, credentials)| context! { name, credentials })?;
    Ok(Reply::page("users.html", context! { rows, pager }))
}

pub(crate) fn show(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    let credentials: Vec<Summary> = existing_credentials(kafka, name)?.iter().map(summary).collect();
    let tokens = tokens_warning(kafka, name);
    let is_own = logs_in_as(kafka.settings().security.config(), name);
    Ok(Reply::page("user.html", context! { name, credentials, tokens, is_own }))
}

fn logs_in_as(security: &ClientSecurity, user: &str) -> bool {
    matches!(&security.sasl, Some(Credentials::Password { username, .. }) if username == user)
}

pub(crate) fn create(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.new_name("name", |typed| Ok(!list_credentials(kafka, To::Any, Some(typed))?.is_empty()))?;
    if let Some(bare) = name.strip_prefix("User:") {
        return Err(Failure::usage(format!("give the name without the principal type: {bare}")));
    }
    if !list_credentials(kafka, To::Any, Some(name))?.is_empty() {
        return Err(Failure::new("USER_EXISTS", format!("user {name} already exists"))
            .hint("change the password on the user's page"));
    }
    let credentials = SCRAM_MECHANISMS.map(|(_, mechanism)| Credential {
        user: name.to_owned(),
        mechanism,
        iterations: ITERATIONS_MIN,
    });
    let messages = store(request, kafka, &credentials)?;
    Ok(Reply::redirect("user", &[("name", name)], &messages.notice("Created the user.")))
}

pub(crate) fn change_password(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    request.confirm(name)?;
    let credentials = existing_credentials(kafka, name)?;
    let messages = store(request, kafka, &credentials)?;
    Ok(Reply::redirect("user", &[("name", name)], &messages.notice("Changed the password.")))
}

pub(crate) fn delete(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    request.confirm(name)?;
    let mechanisms: Vec<Mechanism> = existing_credentials(kafka, name)?.iter().map(|found| found.mechanism).collect();
    delete_credentials(kafka, Bootstrap::Brokers, name, &mechanisms)?;
    Ok(Reply::redirect("users", &[], &format!("Deleted user {name}.")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_config::security::Secret;

    #[test]
    fn the_console_knows_its_own_user() {
        let password = Secret::new("secret".to_owned());
        let login = Credentials::Password { mechanism: SCRAM_MECHANISMS[0].1, username: "ui".to_owned(), password };
        let security = ClientSecurity { tls: None, sasl: Some(login) };
        assert!(logs_in_as(&security, "ui") && !logs_in_as(&security, "alice"));
    }
}
