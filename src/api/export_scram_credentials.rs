//! ExportScramCredentials (16006, kq only), v0. Returns the stored SCRAM credentials, for a mirror to copy.
//!
//! The keys allow guessing passwords offline, so reading them needs the same right as replacing them.

use super::{Api, Context};
use crate::broker::{Access, Broker};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::{Bytes, Str};
use kq_config::excerpt;
use kq_config::security::Mechanism;
use kq_meta::mirror::entries::EntryKind;
use kq_meta::{Image, SCRAM_MECHANISMS, SCRAM_USER_BYTES_MAX, SecurityChange};
use kq_security::sasl::scram::{ITERATIONS_MAX, ITERATIONS_MIN, ScramCredential};
use kq_step::Effect;
use std::collections::{BTreeMap, BTreeSet};

pub enum ExportScramCredentials {}

impl Api for ExportScramCredentials {
    const KEY: i16 = 16006;
    const NAME: &'static str = "ExportScramCredentials";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = ExportScramCredentialsRequest;
    type Response<'a> = ExportScramCredentialsResponse<'a>;
}

message! {
    ExportScramCredentialsRequest: key 16006, versions 0..=0, flexible 0;
    struct ExportScramCredentialsRequest {
    }
}

message! {
    ExportScramCredentialsResponse<'a>: key 16006, versions 0..=0, flexible 0;
    struct ExportScramCredentialsResponse<'a> {
        error_code: i16 [0..],
        credentials: Vec<ExportedCredential<'a>> [0..],
    }
    struct ExportedCredential<'a> {
        user: Str<'a> [0..],
        mechanism: i8 [0..],
        iterations: i32 [0..],
        salt: Bytes<'a> [0..],
        stored_key: Bytes<'a> [0..],
        server_key: Bytes<'a> [0..],
        /// The mirrors whose source has another user of this name. Reversing one must not replace that user.
        separate_in: Vec<Str<'a>> [0..],
    }
}

/// As in AlterUserScramCredentials.
const SALT_BYTES_MAX: usize = 256;

impl ExportScramCredentialsResponse<'_> {
    /// The changes that set every credential. Fails rather than return a part, because a missing user would be deleted.
    pub(crate) fn changes(&self) -> Result<Vec<SecurityChange>, String> {
        if self.error_code != 0 {
            return Err(format!("the source refuses to export them with {}", ErrorCode::from_code(self.error_code)));
        }
        let invalid = |user: &str| format!("a credential of user {} is invalid here", excerpt(user));
        self.credentials.iter().map(|exported| exported.change().ok_or_else(|| invalid(&exported.user))).collect()
    }
}

impl ExportedCredential<'_> {
    fn change(&self) -> Option<SecurityChange> {
        let (_, mechanism) = SCRAM_MECHANISMS.into_iter().find(|(code, _)| *code == self.mechanism)?;
        let key_bytes = if mechanism == Mechanism::ScramSha512 { 64 } else { 32 };
        let is_valid = (1..=SCRAM_USER_BYTES_MAX).contains(&self.user.len())
            && (ITERATIONS_MIN..=ITERATIONS_MAX).contains(&self.iterations)
            && self.salt.len() <= SALT_BYTES_MAX
            && self.stored_key.len() == key_bytes
            && self.server_key.len() == key_bytes;
        is_valid.then(|| SecurityChange::Credential {
            user: self.user.to_string(),
            mechanism,
            credential: Some(ScramCredential {
                salt: self.salt.to_vec(),
                iterations: self.iterations,
                stored_key: self.stored_key.to_vec(),
                server_key: self.server_key.to_vec(),
            }),
        })
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    _: ExportScramCredentialsRequest,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let refusal = |code: ErrorCode| ExportScramCredentialsResponse { error_code: code.code(), credentials: Vec::new() };
    // The keys would outlast the token.
    if broker.security.sessions.uses_delegation_token(to.conn) {
        return to.reply(&refusal(ErrorCode::DelegationTokenRequestNotAllowed), out);
    }
    if !has_caught_up(broker) {
        return to.reply(&refusal(ErrorCode::BrokerNotAvailable), out);
    }
    let credentials = export(&broker.state.image);
    if broker.security.is_enabled() {
        let caller = broker.security.caller(to.conn, to.slot, cx.peer);
        let access = Access::new(&broker.state, &caller).for_request(ExportScramCredentials::NAME, cx.peer.listener);
        access.record_change(&format!("credentials={}", credentials.len()));
    }
    to.reply(&ExportScramCredentialsResponse { error_code: 0, credentials }, out);
}

/// Old metadata would make a mirror delete new users and bring back revoked passwords.
fn has_caught_up(broker: &Broker) -> bool {
    let status = broker.status();
    let is_unfenced = broker.state.image.broker(broker.state.node).is_some_and(|own| !own.fenced);
    status.is_ready() && (status.is_controller || (status.controller.is_some() && is_unfenced))
}

fn export(image: &Image) -> Vec<ExportedCredential<'static>> {
    let users: BTreeSet<&str> = image.scram_users().collect();
    let mut separate: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (mirror, row) in image.tables().mirrored_acls.iter() {
        for key in row.seen.keys().filter(|key| key.kind == EntryKind::User) {
            separate.entry(&key.resource).or_default().insert(mirror);
        }
    }
    let wanted = users.into_iter().flat_map(|user| SCRAM_MECHANISMS.map(|mechanism| (user, mechanism)));
    let exported = wanted.filter_map(|(user, (code, mechanism))| {
        let credential = image.scram_credential(user, mechanism)?;
        Some(ExportedCredential {
            user: user.to_owned().into(),
            mechanism: code,
            separate_in: separate.get(user).into_iter().flatten().map(|mirror| mirror.to_string().into()).collect(),
            iterations: credential.iterations,
            salt: credential.salt.clone().into(),
            stored_key: credential.stored_key.clone().into(),
            server_key: credential.server_key.clone().into(),
        })
    });
    exported.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_meta::MetadataRecord;

    #[test]
    fn an_export_gives_all_credentials_or_an_error() {
        let mut image = Image::default();
        let stored = SCRAM_MECHANISMS.map(|(_, mechanism)| {
            let credential = Some(ScramCredential::from_salted_password(mechanism, vec![1], 5000, &[2; 32]));
            SecurityChange::Credential { user: "a".to_owned(), mechanism, credential }
        });
        for change in &stored {
            image.apply(&MetadataRecord::Security(change.clone()));
        }
        let mut response = ExportScramCredentialsResponse { error_code: 0, credentials: export(&image) };
        assert_eq!(response.changes().unwrap(), stored);
        response.credentials[1].stored_key = vec![0; 3].into();
        assert!(response.changes().is_err());
        assert!(ExportScramCredentialsResponse { error_code: 31, credentials: Vec::new() }.changes().is_err());
    }
}
