//! SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802, RFC 7677): stored credentials, and both sides of the exchange.
//!
//! As in Kafka, passwords are UTF-8 without SASLprep, and there is no channel binding. The functions here treat any
//! mechanism other than SCRAM-SHA-512 as SCRAM-SHA-256.

use super::{Failure, Users, gs2};
use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kq_config::security::{Mechanism, Secret};
use std::fmt;
use std::num::NonZeroU32;
use subtle::ConstantTimeEq;

/// The lowest iteration count of a credential, and the default of Kafka's tools.
pub const ITERATIONS_MIN: i32 = 4096;
/// The highest iteration count of a credential.
pub const ITERATIONS_MAX: i32 = 16_384;
/// The highest iteration count that a client accepts. Older Kafka versions stored more than [`ITERATIONS_MAX`].
const CLIENT_ITERATIONS_MAX: i32 = 100_000;
/// Size limit of a client's first message, which the server keeps until the final one arrives.
const FIRST_MESSAGE_BYTES_MAX: usize = 16 * 1024;
/// The GS2 header `n,,` in base64.
const DEFAULT_BINDING: &str = "biws";
/// The extension, and JAAS option, whose value `true` makes the user name a delegation token's id (KIP-48).
const TOKEN_EXTENSION: &str = "tokenauth";

/// The stored form of a password. `Debug` shows only the iteration count.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    pub salt: Vec<u8>,
    pub iterations: i32,
    /// Verifies the client's proof.
    pub stored_key: Vec<u8>,
    /// Signs the server's final message.
    pub server_key: Vec<u8>,
}

impl ScramCredential {
    /// Derives the keys from the result of [`salted_password`], which must not be stored: it suffices to log in.
    pub fn from_salted_password(mechanism: Mechanism, salt: Vec<u8>, iterations: i32, salted: &[u8]) -> Self {
        let stored_key = hash(mechanism, &sign(mechanism, salted, "Client Key"));
        ScramCredential { salt, iterations, stored_key, server_key: sign(mechanism, salted, "Server Key") }
    }
}

impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScramCredential").field("iterations", &self.iterations).finish_non_exhaustive()
    }
}

/// RFC 5802's `SaltedPassword`, which AlterUserScramCredentials carries. An iteration count below 1 counts as 1.
pub fn salted_password(mechanism: Mechanism, password: &str, salt: &[u8], iterations: i32) -> Vec<u8> {
    let derivation = match mechanism {
        Mechanism::ScramSha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        _ => pbkdf2::PBKDF2_HMAC_SHA256,
    };
    let iterations = u32::try_from(iterations).ok().and_then(NonZeroU32::new).unwrap_or(NonZeroU32::MIN);
    let mut salted = vec![0; algorithm(mechanism).digest_algorithm().output_len()];
    pbkdf2::derive(derivation, iterations, salt, password.as_bytes(), &mut salted);
    salted
}

/// Makes a salt from at least 17 random bytes, in the form that Kafka's Java tools use: 130 bits in base 36. The salt
/// of an unknown user has this form too, so a client cannot recognize it.
pub fn salt(random: &[u8]) -> Vec<u8> {
    const DIGITS: &[u8; 36] = b"0123456789abcdefghijklmnopqrstuvwxyz";
    let mut number: Vec<u8> = random.iter().copied().take(17).collect();
    if let Some(first) = number.first_mut() {
        *first &= 0b11;
    }
    let mut digits = Vec::new();
    while number.iter().any(|byte| *byte != 0) {
        let mut remainder = 0;
        for byte in &mut number {
            let value = remainder * 256 + usize::from(*byte);
            *byte = (value / 36) as u8;
            remainder = value % 36;
        }
        digits.push(DIGITS[remainder]);
    }
    digits.reverse();
    digits
}

/// The extensions with which a client logs in with a delegation token.
pub fn token_extensions() -> Vec<(String, String)> {
    vec![(TOKEN_EXTENSION.to_owned(), "true".to_owned())]
}

/// A server that has sent its first message.
#[derive(Debug)]
pub(super) struct ServerExchange {
    user: String,
    /// `user` is the id of a delegation token.
    pub(super) is_token: bool,
    /// The client's GS2 header in base64.
    binding: String,
    client_nonce_bytes: usize,
    /// The client's nonce, followed by the server's.
    nonce: String,
    /// The first two parts of RFC 5802's `AuthMessage`.
    transcript: String,
}

impl ServerExchange {
    /// Answers the client's first message. An unknown user gets a plausible salt, and fails at the same step as a wrong
    /// password.
    pub(super) fn start(
        mechanism: Mechanism,
        message: &str,
        server_nonce: &str,
        users: &dyn Users,
    ) -> Result<(ServerExchange, Vec<u8>), Failure> {
        let malformed = || Failure::disclosed(None, "invalid SCRAM client-first-message");
        if message.len() > FIRST_MESSAGE_BYTES_MAX {
            return Err(malformed());
        }
        let (authorization_id, bare) = gs2::split_header(message).ok_or_else(malformed)?;
        let mut attributes = bare.split(',');
        let user = attribute(&mut attributes, "n=").and_then(gs2::decode_name).ok_or_else(malformed)?;
        let client_nonce = attribute(&mut attributes, "r=").filter(|nonce| is_nonce(nonce)).ok_or_else(malformed)?;
        let mut is_token = false;
        for extension in attributes {
            let (key, value) = extension.split_once('=').ok_or_else(malformed)?;
            is_token |= is_token_extension(key, value);
        }
        Failure::check_authorization_id(&authorization_id, &user)?;
        let (credential, _) = credential_or_decoy(mechanism, &user, is_token, users);
        let nonce = format!("{client_nonce}{server_nonce}");
        let challenge = format!("r={nonce},s={},i={}", STANDARD.encode(&credential.salt), credential.iterations);
        let exchange = ServerExchange {
            user,
            is_token,
            binding: STANDARD.encode(&message[..message.len() - bare.len()]),
            client_nonce_bytes: client_nonce.len(),
            nonce,
            transcript: format!("{bare},{challenge}"),
        };
        Ok((exchange, challenge.into_bytes()))
    }

    /// Checks the client's final message. Returns the user name and the server's final message.
    pub(super) fn finish(
        self,
        mechanism: Mechanism,
        message: &str,
        users: &dyn Users,
    ) -> Result<(String, Vec<u8>), Failure> {
        let refuse = |reason: &str| Failure::disclosed(Some(&self.user), reason);
        let malformed = || refuse("invalid SCRAM client-final-message");
        let (without_proof, proof) = message.rsplit_once(",p=").ok_or_else(malformed)?;
        let proof = STANDARD.decode(proof).map_err(|_| malformed())?;
        let mut attributes = without_proof.split(',');
        let binding = attribute(&mut attributes, "c=").ok_or_else(malformed)?;
        let nonce = attribute(&mut attributes, "r=").ok_or_else(malformed)?;
        // Kafka accepts the default after any header. That is safe, because the header cannot name another user.
        if binding != self.binding && binding != DEFAULT_BINDING {
            return Err(refuse("the SCRAM channel binding does not match the first message"));
        }
        // librdkafka before 2.6.1 puts its own nonce in front once more.
        let client_nonce = &self.nonce[..self.client_nonce_bytes];
        if nonce != self.nonce && nonce.strip_prefix(client_nonce) != Some(self.nonce.as_str()) {
            return Err(refuse("the SCRAM nonce does not match the server's"));
        }
        // A second lookup makes a password change or a deletion apply to exchanges that have already begun.
        let (credential, is_known) = credential_or_decoy(mechanism, &self.user, self.is_token, users);
        let transcript = format!("{},{without_proof}", self.transcript);
        let signature = sign(mechanism, &credential.stored_key, &transcript);
        let stored_key = hash(mechanism, &xor(&proof, &signature));
        let is_valid = bool::from(stored_key.as_slice().ct_eq(credential.stored_key.as_slice()));
        if !is_valid || !is_known || proof.len() != signature.len() {
            let message = format!(
                "Authentication failed during authentication due to invalid credentials with SASL mechanism {}",
                mechanism.name()
            );
            let mut failure = Failure::bad_credentials(&self.user, is_known, message);
            if self.is_token && !is_known {
                failure.reason = "unknown or expired delegation token".to_owned();
            }
            return Err(failure);
        }
        let verifier = STANDARD.encode(sign(mechanism, &credential.server_key, &transcript));
        Ok((self.user, format!("v={verifier}").into_bytes()))
    }
}

/// The user's credential and true, or a substitute and false. The substitute is always computed, so that both cases
/// take about the same time.
fn credential_or_decoy(mechanism: Mechanism, user: &str, is_token: bool, users: &dyn Users) -> (ScramCredential, bool) {
    let decoys = users.decoys();
    let decoy = if is_token { decoys.for_token(user, mechanism) } else { decoys.for_user(user, mechanism) };
    let stored = match is_token {
        true => users.delegation_token_credential(user, mechanism, &decoy.salt),
        false => users.scram_credential(user, mechanism),
    };
    match stored {
        Some(credential) => (credential, true),
        None => (decoy, false),
    }
}

/// A client that has sent its first message.
pub(super) struct ClientExchange {
    mechanism: Mechanism,
    password: Secret,
    nonce: String,
    /// RFC 5802's `client-first-message-bare`.
    bare: String,
}

impl ClientExchange {
    /// Returns the exchange and the client's first message.
    pub(super) fn start(
        mechanism: Mechanism,
        user: &str,
        password: &str,
        extensions: &[(String, String)],
        nonce: &str,
    ) -> (ClientExchange, Vec<u8>) {
        let is_token = extensions.iter().any(|(key, value)| is_token_extension(key, value));
        let extension = if is_token { format!(",{TOKEN_EXTENSION}=true") } else { String::new() };
        let bare = format!("n={},r={nonce}{extension}", gs2::encode_name(user));
        let message = format!("n,,{bare}").into_bytes();
        (ClientExchange { mechanism, password: Secret::new(password), nonce: nonce.to_owned(), bare }, message)
    }

    /// Answers the server's first message. Returns the signature that the server must send, and the final message.
    pub(super) fn prove(self, challenge: &[u8]) -> Result<(Vec<u8>, Vec<u8>), String> {
        let malformed = || "the broker sent an invalid SCRAM server-first-message".to_owned();
        let challenge = str::from_utf8(challenge).map_err(|_| malformed())?;
        let mut attributes = challenge.split(',');
        let nonce = attribute(&mut attributes, "r=").filter(|nonce| is_nonce(nonce)).ok_or_else(malformed)?;
        let salt = attributes.next().and_then(|salt| STANDARD.decode(salt.strip_prefix("s=")?).ok());
        let salt = salt.ok_or_else(malformed)?;
        let iterations = attribute(&mut attributes, "i=").and_then(|count| count.parse::<i32>().ok());
        let iterations = iterations.ok_or_else(malformed)?;
        if nonce.strip_prefix(self.nonce.as_str()).is_none_or(str::is_empty) {
            return Err("the broker's SCRAM nonce does not extend the client's".to_owned());
        }
        // With fewer iterations, a false broker could guess the password from the proof more cheaply.
        if !(ITERATIONS_MIN..=CLIENT_ITERATIONS_MAX).contains(&iterations) {
            return Err(format!(
                "the broker asks for {iterations} SCRAM iterations; the client accepts {ITERATIONS_MIN} to \
                 {CLIENT_ITERATIONS_MAX}"
            ));
        }
        let mechanism = self.mechanism;
        let salted = salted_password(mechanism, self.password.expose(), &salt, iterations);
        let credential = ScramCredential::from_salted_password(mechanism, salt, iterations, &salted);
        let without_proof = format!("c={DEFAULT_BINDING},r={nonce}");
        let transcript = format!("{},{challenge},{without_proof}", self.bare);
        let proof = xor(&sign(mechanism, &salted, "Client Key"), &sign(mechanism, &credential.stored_key, &transcript));
        let message = format!("{without_proof},p={}", STANDARD.encode(proof));
        Ok((sign(mechanism, &credential.server_key, &transcript), message.into_bytes()))
    }
}

/// Whether the server's final message carries `signature`, which proves that the server has the user's credential.
pub(super) fn has_signature(message: &[u8], signature: &[u8]) -> bool {
    let verifier = str::from_utf8(message).ok().and_then(|message| attribute(&mut message.split(','), "v="));
    let received = verifier.and_then(|verifier| STANDARD.decode(verifier).ok());
    received.is_some_and(|received| received.as_slice().ct_eq(signature).into())
}

/// The value of the next attribute, if that has the given prefix and is not empty.
fn attribute<'a>(attributes: &mut std::str::Split<'a, char>, prefix: &str) -> Option<&'a str> {
    attributes.next()?.strip_prefix(prefix).filter(|value| !value.is_empty())
}

fn is_token_extension(key: &str, value: &str) -> bool {
    key == TOKEN_EXTENSION && value.eq_ignore_ascii_case("true")
}

fn is_nonce(nonce: &str) -> bool {
    nonce.bytes().all(|byte| byte.is_ascii_graphic())
}

fn algorithm(mechanism: Mechanism) -> hmac::Algorithm {
    match mechanism {
        Mechanism::ScramSha512 => hmac::HMAC_SHA512,
        _ => hmac::HMAC_SHA256,
    }
}

fn sign(mechanism: Mechanism, key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(algorithm(mechanism), key), text.as_bytes()).as_ref().to_vec()
}

fn hash(mechanism: Mechanism, bytes: &[u8]) -> Vec<u8> {
    digest::digest(algorithm(mechanism).digest_algorithm(), bytes).as_ref().to_vec()
}

fn xor(left: &[u8], right: &[u8]) -> Vec<u8> {
    left.iter().zip(right).map(|(left, right)| left ^ right).collect()
}
