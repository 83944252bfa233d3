//! AlterUserScramCredentials (51), v0. Sets and deletes SCRAM credentials (KIP-554).
//!
//! The request brings the salted password, which is enough to log in. Only the keys derived from it are stored.

use super::security_changes::{self, error_fields};
use super::{Api, Context, ServedBy};
use crate::broker::{Broker, ReplyTo};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::{Bytes, Str};
use kq_config::security::Mechanism;
use kq_meta::{Image, Refusal, SCRAM_MECHANISMS, SCRAM_USER_BYTES_MAX, SECURITY_CHANGES_MAX, SecurityChange};
use kq_security::sasl::scram::{ITERATIONS_MAX, ITERATIONS_MIN, ScramCredential};
use kq_step::Effect;
use std::collections::BTreeMap;

pub enum AlterUserScramCredentials {}

impl Api for AlterUserScramCredentials {
    const KEY: i16 = 51;
    const NAME: &'static str = "AlterUserScramCredentials";
    const SERVED: (i16, i16) = (0, 0);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = AlterUserScramCredentialsRequest<'a>;
    type Response<'a> = AlterUserScramCredentialsResponse<'a>;
}

message! {
    AlterUserScramCredentialsRequest<'a>: key 51, versions 0..=0, flexible 0;
    struct AlterUserScramCredentialsRequest<'a> {
        deletions: Vec<ScramCredentialDeletion<'a>> [0..],
        upsertions: Vec<ScramCredentialUpsertion<'a>> [0..],
    }
    struct ScramCredentialDeletion<'a> {
        name: Str<'a> [0..],
        mechanism: i8 [0..],
    }
    struct ScramCredentialUpsertion<'a> {
        name: Str<'a> [0..],
        mechanism: i8 [0..],
        iterations: i32 [0..],
        salt: Bytes<'a> [0..],
        salted_password: Bytes<'a> [0..],
    }
}

message! {
    AlterUserScramCredentialsResponse<'a>: key 51, versions 0..=0, flexible 0;
    struct AlterUserScramCredentialsResponse<'a> {
        throttle_time_ms: i32 [0..],
        results: Vec<AlterUserScramCredentialsResult<'a>> [0..],
    }
    struct AlterUserScramCredentialsResult<'a> {
        user: Str<'a> [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
    }
}

/// The longest salt, and the longest salted password.
const SALT_BYTES_MAX: usize = 256;

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: AlterUserScramCredentialsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let mut changes = Vec::new();
    let checked = check(security_changes::latest_image(broker, out), &request).into_iter();
    let checked: Vec<_> = checked.map(|(user, result)| (user, result.map(|change| changes.push(change)))).collect();
    let send = move |outcome: Result<(), Refusal>, out: &mut Vec<Effect<'_>>| send_response(to, checked, outcome, out);
    security_changes::submit(broker, changes, send, out);
}

fn send_response(
    to: ReplyTo,
    checked: Vec<(String, Result<(), Refusal>)>,
    outcome: Result<(), Refusal>,
    out: &mut Vec<Effect<'_>>,
) {
    let results = checked.into_iter().map(|(user, result)| {
        let (error_code, error_message) = error_fields(result.and_then(|()| outcome.clone()));
        AlterUserScramCredentialsResult { user: user.into(), error_code, error_message }
    });
    to.reply(&AlterUserScramCredentialsResponse { results: results.collect(), ..Default::default() }, out);
}

/// The change of each user. As in Kafka, a user's first error stands, and a user cannot be named twice even with
/// different mechanisms.
fn check(
    image: &Image,
    request: &AlterUserScramCredentialsRequest<'_>,
) -> BTreeMap<String, Result<SecurityChange, Refusal>> {
    let deletions = request.deletions.iter().map(|deletion| (&*deletion.name, delete(image, deletion)));
    // Checked here as well as by the controller, so that no keys are derived for a request that will be refused.
    let is_too_large = request.upsertions.len() > SECURITY_CHANGES_MAX;
    let upsertions = request.upsertions.iter().map(|upsertion| {
        let too_large = || format!("A request can set at most {SECURITY_CHANGES_MAX} credentials.");
        let result =
            if is_too_large { Err(Refusal::new(ErrorCode::PolicyViolation, too_large())) } else { upsert(upsertion) };
        (&*upsertion.name, result)
    });
    let mut results: BTreeMap<String, Result<SecurityChange, Refusal>> = BTreeMap::new();
    for (user, result) in deletions.chain(upsertions) {
        let result = match results.get(user) {
            None => result,
            Some(Ok(_)) => {
                let message = "A user credential cannot be altered twice in the same request";
                Err(Refusal::new(ErrorCode::DuplicateResource, message))
            }
            Some(Err(_)) => continue,
        };
        results.insert(user.to_owned(), result);
    }
    results
}

fn delete(image: &Image, deletion: &ScramCredentialDeletion<'_>) -> Result<SecurityChange, Refusal> {
    let mechanism = check_user(&deletion.name, deletion.mechanism)?;
    if image.scram_credential(&deletion.name, mechanism).is_none() {
        return Err(Refusal::new(
            ErrorCode::ResourceNotFound,
            "Attempt to delete a user credential that does not exist",
        ));
    }
    Ok(SecurityChange::Credential { user: deletion.name.to_string(), mechanism, credential: None })
}

fn upsert(upsertion: &ScramCredentialUpsertion<'_>) -> Result<SecurityChange, Refusal> {
    let ScramCredentialUpsertion { name, iterations, salt, salted_password, .. } = upsertion;
    let mechanism = check_user(name, upsertion.mechanism)?;
    if *iterations < ITERATIONS_MIN {
        return Err(unacceptable("Too few iterations"));
    }
    if *iterations > ITERATIONS_MAX {
        return Err(unacceptable("Too many iterations"));
    }
    if salted_password.is_empty() || salt.len().max(salted_password.len()) > SALT_BYTES_MAX {
        return Err(unacceptable(format!(
            "The salted password must not be empty, and neither it nor the salt may exceed {SALT_BYTES_MAX} bytes"
        )));
    }
    let credential = ScramCredential::from_salted_password(mechanism, salt.to_vec(), *iterations, salted_password);
    Ok(SecurityChange::Credential { user: name.to_string(), mechanism, credential: Some(credential) })
}

/// Validates a user's name, and converts the wire value of a mechanism.
fn check_user(name: &str, code: i8) -> Result<Mechanism, Refusal> {
    if name.is_empty() {
        return Err(unacceptable("Username must not be empty"));
    }
    if name.len() > SCRAM_USER_BYTES_MAX {
        return Err(unacceptable(format!("Username must not exceed {SCRAM_USER_BYTES_MAX} bytes")));
    }
    let mechanism = SCRAM_MECHANISMS.into_iter().find_map(|(known, mechanism)| (known == code).then_some(mechanism));
    mechanism.ok_or_else(|| Refusal::new(ErrorCode::UnsupportedSaslMechanism, "Unknown SCRAM mechanism"))
}

fn unacceptable(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::UnacceptableCredential, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn upsertion(name: &'static str, mechanism: i8, iterations: i32) -> ScramCredentialUpsertion<'static> {
        let salt = vec![1; 16].into();
        let salted_password = vec![2; 32].into();
        ScramCredentialUpsertion { name: name.into(), mechanism, iterations, salt, salted_password }
    }

    #[test]
    fn each_user_has_one_result() {
        let mut image = Image::default();
        image.apply(&kq_meta::MetadataRecord::Security(upsert(&upsertion("old", 1, 4096)).unwrap()));
        let stored = image.scram_credential("old", Mechanism::ScramSha256).unwrap();
        assert!(stored.stored_key != [2; 32] && stored.server_key != [2; 32]);
        let request = AlterUserScramCredentialsRequest {
            deletions: ["absent", "old"].map(|name| ScramCredentialDeletion { name: name.into(), mechanism: 1 }).into(),
            upsertions: vec![
                upsertion("", 1, 4096),
                upsertion("few", 1, 4095),
                upsertion("many", 2, 16_385),
                upsertion("new", 2, 16_384),
                upsertion("twice", 1, 4096),
                upsertion("twice", 2, 4096),
                upsertion("unknown", 3, 4096),
            ],
        };
        let codes: Vec<i16> =
            check(&image, &request).into_values().map(|result| error_fields(result.map(drop)).0).collect();
        assert_eq!(codes, [93, 91, 93, 93, 0, 0, 92, 33]);
    }
}
