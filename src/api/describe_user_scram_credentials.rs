//! DescribeUserScramCredentials (50), v0. Lists the mechanisms and iteration counts of SCRAM users (KIP-554).

use super::security_changes::error_fields;
use super::{Api, Context};
use crate::broker::Broker;
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_meta::{Image, Refusal, SCRAM_MECHANISMS};
use kq_step::Effect;
use std::collections::BTreeMap;

pub enum DescribeUserScramCredentials {}

impl Api for DescribeUserScramCredentials {
    const KEY: i16 = 50;
    const NAME: &'static str = "DescribeUserScramCredentials";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = DescribeUserScramCredentialsRequest<'a>;
    type Response<'a> = DescribeUserScramCredentialsResponse<'a>;
}

message! {
    DescribeUserScramCredentialsRequest<'a>: key 50, versions 0..=0, flexible 0;
    struct DescribeUserScramCredentialsRequest<'a> {
        users: Option<Vec<UserName<'a>>> [0.., null 0.., default Some(Vec::new())],
    }
    struct UserName<'a> {
        name: Str<'a> [0..],
    }
}

message! {
    DescribeUserScramCredentialsResponse<'a>: key 50, versions 0..=0, flexible 0;
    struct DescribeUserScramCredentialsResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        results: Vec<DescribeUserScramCredentialsResult<'a>> [0..],
    }
    struct DescribeUserScramCredentialsResult<'a> {
        user: Str<'a> [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        credential_infos: Vec<CredentialInfo> [0..],
    }
    struct CredentialInfo {
        mechanism: i8 [0..],
        iterations: i32 [0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: DescribeUserScramCredentialsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let results = describe(&broker.state.image, request.users.as_deref().unwrap_or_default());
    cx.to.reply(&DescribeUserScramCredentialsResponse { results, ..Default::default() }, out);
}

/// One result for each distinct name in `users`, or for every user if there is none.
fn describe<'a>(image: &'a Image, users: &'a [UserName<'_>]) -> Vec<DescribeUserScramCredentialsResult<'a>> {
    let mut counts: BTreeMap<&'a str, usize> = BTreeMap::new();
    for user in users {
        *counts.entry(&user.name).or_default() += 1;
    }
    if users.is_empty() {
        counts.extend(image.scram_users().map(|user| (user, 1)));
    }
    let mut results = Vec::new();
    for (user, count) in counts {
        let infos = SCRAM_MECHANISMS.into_iter().filter(|_| count == 1).filter_map(|(code, mechanism)| {
            Some(CredentialInfo { mechanism: code, iterations: image.scram_credential(user, mechanism)?.iterations })
        });
        let credential_infos: Vec<_> = infos.collect();
        let (error_code, error_message) = error_fields(if count > 1 {
            let message =
                format!("Cannot describe SCRAM credentials for the same user twice in a single request: {user}");
            Err(Refusal::new(ErrorCode::DuplicateResource, message))
        } else if credential_infos.is_empty() {
            let message = format!("Attempt to describe a user credential that does not exist: {user}");
            Err(Refusal::new(ErrorCode::ResourceNotFound, message))
        } else {
            Ok(())
        });
        results.push(DescribeUserScramCredentialsResult {
            user: user.into(),
            error_code,
            error_message,
            credential_infos,
        });
    }
    results
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_config::security::Mechanism;
    use kq_meta::SecurityChange;
    use kq_security::sasl::scram::ScramCredential;

    #[test]
    fn each_user_has_one_result() {
        let mut image = Image::default();
        let mechanism = Mechanism::ScramSha512;
        for user in ["a", "b"] {
            let credential = Some(ScramCredential::from_salted_password(mechanism, vec![1], 5000, &[2; 64]));
            image.apply(&kq_meta::MetadataRecord::Security(SecurityChange::Credential {
                user: user.to_owned(),
                mechanism,
                credential,
            }));
        }
        assert_eq!(describe(&image, &[]).len(), 2);
        let users = ["a", "b", "b", "c"].map(|name| UserName { name: name.into() });
        let results: Vec<_> =
            describe(&image, &users).into_iter().map(|result| (result.error_code, result.credential_infos)).collect();
        assert_eq!(results, [(0, vec![CredentialInfo { mechanism: 2, iterations: 5000 }]), (92, vec![]), (91, vec![])]);
    }
}
