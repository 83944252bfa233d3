//! The SCRAM credentials of delegation tokens.
//!
//! Deriving one takes 4096 rounds of PBKDF2 on the event loop. It is therefore done only for a valid token, and once
//! for each mechanism, however many logins are attempted.

use crate::broker::NodeState;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kq_config::security::Mechanism;
use kq_meta::delegation_token::{DelegationToken, TOKENS_MAX, Tokens, hmac_of};
use kq_security::sasl::scram::{ITERATIONS_MIN, ScramCredential, salted_password};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

/// The size at which the credentials of deleted tokens are dropped. A token has at most two, so a third or more go.
const CREDENTIALS_MAX: usize = 3 * TOKENS_MAX;

/// The credentials that logins have needed, by token id.
#[derive(Debug, Default)]
pub(super) struct TokenCredentials(RefCell<BTreeMap<(String, Mechanism), ScramCredential>>);

impl TokenCredentials {
    /// `None` unless the token is valid. `salt` is used if the credential has to be derived.
    pub(crate) fn get(
        &self,
        state: &NodeState,
        id: &str,
        mechanism: Mechanism,
        salt: &[u8],
    ) -> Option<ScramCredential> {
        let token = valid_token(state, id)?;
        let settings = state.settings.tokens.as_ref()?;
        let mut credentials = self.0.borrow_mut();
        if credentials.len() >= CREDENTIALS_MAX {
            let stored: BTreeSet<String> = DelegationToken::all(&state.image).map(|token| token.id).collect();
            credentials.retain(|(id, _), _| stored.contains(id));
        }
        let credential = credentials.entry((token.id, mechanism)).or_insert_with(|| {
            let salted = salted_password(mechanism, &STANDARD.encode(hmac_of(settings, id)), salt, ITERATIONS_MIN);
            ScramCredential::from_salted_password(mechanism, salt.to_vec(), ITERATIONS_MIN, &salted)
        });
        Some(credential.clone())
    }
}

/// The token with this id, if a client can log in with it now.
pub(super) fn valid_token(state: &NodeState, id: &str) -> Option<DelegationToken> {
    let settings = state.settings.tokens.as_ref()?;
    Tokens { image: &state.image, settings, now: state.wall_time() }.valid(id)
}
