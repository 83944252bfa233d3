//! Lists and changes the SCRAM credentials of users (KIP-554).

use super::configs::Bootstrap;
use super::security_changes::{await_all_nodes, missing_result, with_controller};
use crate::connection::{self, Kafka, To, check};
use kq::api::alter_user_scram_credentials::{
    AlterUserScramCredentials, AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kq::api::describe_user_scram_credentials::{
    DescribeUserScramCredentials, DescribeUserScramCredentialsRequest, UserName,
};
use kq::api::export_scram_credentials::{ExportScramCredentials, ExportScramCredentialsRequest};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::password::random_bytes;
use kq_config::security::{Mechanism, Secret};
use kq_meta::SCRAM_MECHANISMS;
use kq_security::sasl::scram::{self, ITERATIONS_MAX, ITERATIONS_MIN};
use std::collections::{BTreeMap, BTreeSet};

/// What a broker reveals about one credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credential {
    pub user: String,
    pub mechanism: Mechanism,
    pub iterations: i32,
}

/// Returns the credentials of one user or of all users, in the broker's order. An unknown user has none.
///
/// # Errors
/// Those of [`Kafka::call`], or the broker's error.
pub fn list_credentials(kafka: &mut Kafka, to: To, user: Option<&str>) -> Result<Vec<Credential>, Failure> {
    // An empty list means all users. So does null, but Apache Kafka sends no response if it denies that request.
    let users = Some(Vec::from_iter(user.map(|name| UserName { name: name.into() })));
    let answer = kafka.call::<DescribeUserScramCredentials>(to, &DescribeUserScramCredentialsRequest { users })?;
    let response = answer.read()?;
    check(response.error_code, "cannot list users", response.error_message.as_deref())?;
    let mut credentials = Vec::new();
    for result in
        response.results.iter().filter(|result| ErrorCode::from_code(result.error_code) != ErrorCode::ResourceNotFound)
    {
        let subject = format!("user {}", result.user);
        check(result.error_code, &subject, result.error_message.as_deref())?;
        for info in &result.credential_infos {
            let Some((_, mechanism)) = SCRAM_MECHANISMS.into_iter().find(|(code, _)| *code == info.mechanism) else {
                return Err(Failure::new("BAD_ANSWER", format!("{subject}: unknown mechanism {}", info.mechanism)));
            };
            credentials.push(Credential { user: result.user.to_string(), mechanism, iterations: info.iterations });
        }
    }
    Ok(credentials)
}

/// Creates or replaces credentials, and waits briefly until the nodes list them. Nodes do not reveal whether they
/// have a new password for a credential that they listed before.
///
/// # Errors
/// Those of [`Kafka::call`], or a change is rejected. Earlier ones are kept.
pub fn set_credentials(
    kafka: &mut Kafka,
    bootstrap: Bootstrap,
    credentials: &[Credential],
    password: &Secret,
) -> Result<(), Failure> {
    // A request can name a user only once. The controller is looked up only before the first, because a caller that
    // changes its own password cannot open new connections afterwards.
    with_controller(kafka, bootstrap, |kafka| {
        for Credential { user, mechanism, iterations } in credentials {
            let salt = scram::salt(&random_bytes()?);
            let salted_password = scram::salted_password(*mechanism, password.expose(), &salt, *iterations);
            let upsertions = vec![ScramCredentialUpsertion {
                name: user.as_str().into(),
                mechanism: mechanism_code(*mechanism),
                iterations: *iterations,
                salt: salt.into(),
                salted_password: salted_password.into(),
            }];
            let request = AlterUserScramCredentialsRequest { deletions: Vec::new(), upsertions };
            alter_credential(kafka, user, *mechanism, &request)?;
        }
        Ok(())
    })?;
    if let Some(last) = credentials.last() {
        await_all_nodes(kafka, |kafka, node| Ok(list_credentials(kafka, node, Some(&last.user))?.contains(last)));
    }
    Ok(())
}

/// Deletes a user's credentials for these mechanisms, and waits briefly until the nodes no longer list them.
///
/// # Errors
/// As for [`set_credentials`].
pub fn delete_credentials(
    kafka: &mut Kafka,
    bootstrap: Bootstrap,
    user: &str,
    mechanisms: &[Mechanism],
) -> Result<(), Failure> {
    with_controller(kafka, bootstrap, |kafka| {
        mechanisms.iter().try_for_each(|&mechanism| {
            let deletions = vec![ScramCredentialDeletion { name: user.into(), mechanism: mechanism_code(mechanism) }];
            let request = AlterUserScramCredentialsRequest { deletions, upsertions: Vec::new() };
            alter_credential(kafka, user, mechanism, &request)
        })
    })?;
    await_all_nodes(kafka, |kafka, node| {
        Ok(list_credentials(kafka, node, Some(user))?.iter().all(|listed| !mechanisms.contains(&listed.mechanism)))
    });
    Ok(())
}

fn alter_credential(
    kafka: &mut Kafka,
    user: &str,
    mechanism: Mechanism,
    request: &AlterUserScramCredentialsRequest<'_>,
) -> Result<(), Failure> {
    let subject = format!("user {user}, {}", mechanism.name());
    let answer = kafka.call::<AlterUserScramCredentials>(To::Controller, request)?;
    let response = answer.read()?;
    let result = response.results.first().ok_or_else(|| missing_result(&subject))?;
    check(result.error_code, &subject, result.error_message.as_deref())
}

/// The users that have a credential for another password than the given one. It needs `ALTER` on the cluster.
pub(crate) fn users_with_other_password(
    kafka: &mut Kafka,
    passwords: &BTreeMap<String, Secret>,
) -> Result<BTreeSet<String>, Failure> {
    if kafka.link(To::Any)?.connection().version_of::<ExportScramCredentials>().is_err() {
        return Err(Failure::new("UNSUPPORTED_VERSION", "this broker does not reveal its credentials"));
    }
    let answer = kafka.call::<ExportScramCredentials>(To::Any, &ExportScramCredentialsRequest::default())?;
    let response = answer.read()?;
    let mut users = BTreeSet::new();
    connection::check(response.error_code, "reading the stored credentials", None)?;
    for stored in &response.credentials {
        let mechanism = kq_meta::SCRAM_MECHANISMS.into_iter().find(|(code, _)| *code == stored.mechanism);
        let Some(((_, mechanism), password)) = mechanism.zip(passwords.get(&*stored.user)) else { continue };
        let salted = scram::salted_password(mechanism, password.expose(), &stored.salt, stored.iterations);
        let wanted =
            scram::ScramCredential::from_salted_password(mechanism, stored.salt.to_vec(), stored.iterations, &salted);
        users.extend((*wanted.stored_key != *stored.stored_key).then(|| stored.user.to_string()));
    }
    Ok(users)
}

/// The failure for a user without SCRAM credentials.
pub fn unknown_user(name: &str) -> Failure {
    Failure::new(ErrorCode::ResourceNotFound.name(), format!("user {name}: no such SCRAM credential"))
        .hint("run `kq user list` to see the existing users")
}

pub fn parse_mechanism(text: &str) -> Result<Mechanism, String> {
    let mechanism = Mechanism::from_name(&text.to_uppercase()).filter(|mechanism| mechanism.is_scram());
    mechanism.ok_or_else(|| "expected SCRAM-SHA-256 or SCRAM-SHA-512".to_owned())
}

pub fn parse_iterations(text: &str) -> Result<i32, String> {
    let count = text.parse::<i32>().ok().filter(|count| (ITERATIONS_MIN..=ITERATIONS_MAX).contains(count));
    count.ok_or_else(|| format!("expected a number from {ITERATIONS_MIN} to {ITERATIONS_MAX}"))
}

/// The wire value, which is UNKNOWN (0) for a mechanism other than SCRAM.
fn mechanism_code(mechanism: Mechanism) -> i8 {
    SCRAM_MECHANISMS.into_iter().find(|(_, known)| *known == mechanism).map_or(0, |(code, _)| code)
}
