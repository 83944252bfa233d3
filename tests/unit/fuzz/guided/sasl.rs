//! SASL messages. No client logs in without the secret, and no broker completes SCRAM without the user's credential.
//!
//! The input is a byte of options, and parts that are a client's tokens or a broker's response frames.

use super::{contains, split};
use kq::client::{Login, LoginStep};
use kq_config::security::Mechanism;
use kq_security::sasl::scram::{ITERATIONS_MIN, ScramCredential};
use kq_security::sasl::{CredentialForms, Decoys, Entropy, Server, Step, Users, ValidToken};

/// The parts go to a [`Login`] instead of a [`Server`]. The lowest two bits select the mechanism.
const CLIENT: u8 = 0x80;
const USER: &str = "alice";
/// The user's PLAIN password and OAuth token.
const SECRET: &str = "alice-secret";

struct OneUser;

static NO_FORMS: CredentialForms = CredentialForms::new();

impl Users for OneUser {
    fn plain_password(&self, user: &str) -> Option<&str> {
        (user == USER).then_some(SECRET)
    }

    /// The credential has no known password, so every proof is wrong.
    fn scram_credential(&self, user: &str, mechanism: Mechanism) -> Option<ScramCredential> {
        (user == USER).then(|| ScramCredential::from_salted_password(mechanism, vec![1; 16], ITERATIONS_MIN, &[2; 32]))
    }

    fn decoys(&self) -> Decoys<'_> {
        Decoys { key: Entropy::new(b"decoys").decoy_key(), forms: &NO_FORMS }
    }

    fn validate_token(&self, token: &str) -> Result<ValidToken, String> {
        let valid = ValidToken { subject: USER.to_owned(), expires_at: 1 };
        if token == SECRET { Ok(valid) } else { Err("bad signature".to_owned()) }
    }
}

pub fn check(input: &[u8]) -> bool {
    let Some((&options, messages)) = input.split_first() else { return false };
    let mechanism = Mechanism::ALL[usize::from(options & 3)];
    let messages = split(messages);
    if options & CLIENT != 0 { check_client(mechanism, &messages) } else { check_server(mechanism, &messages) }
}

fn check_server(mechanism: Mechanism, tokens: &[&[u8]]) -> bool {
    let mut entropy = Entropy::new(b"fuzz");
    let mut server = Server::new(mechanism, &mut entropy);
    for token in tokens {
        match server.step(token, &OneUser) {
            Ok(Step::Challenge(next, _)) => server = next,
            Ok(Step::Done { user, .. }) => {
                assert_eq!(user, USER);
                assert!(!mechanism.is_scram() && contains(token, SECRET), "a login without the secret");
                return true;
            }
            Err(failure) => {
                assert!(!failure.message.contains(SECRET) && !failure.reason.contains(SECRET), "{failure:?}");
                break;
            }
        }
    }
    false
}

fn check_client(mechanism: Mechanism, frames: &[&[u8]]) -> bool {
    let mut login = Login::new(mechanism, USER, SECRET, &[], [0; 24], "fuzz");
    for frame in frames {
        match login.on_response(frame) {
            Ok(LoginStep::Send(_)) => {}
            Ok(LoginStep::Done { .. }) => {
                assert!(!mechanism.is_scram(), "a broker without the credential completed SCRAM");
                return true;
            }
            Err(error) => {
                assert!(!error.to_string().contains(char::is_control), "{error:?}");
                break;
            }
        }
    }
    false
}
