//! The made-up SCRAM credentials of unknown users.
//!
//! A server shows a user's salt and iteration count before the client has proved anything. An unknown user must therefore
//! get values that behave like stored ones. They come from a key that the whole cluster shares, so they are the same on every
//! broker and after a restart. They also have the form of the stored credentials, which depends on the tool that made them.

use super::scram::{ITERATIONS_MIN, ScramCredential, salt};
use aws_lc_rs::hmac;
use kq_config::security::Mechanism;
use std::collections::BTreeMap;

/// The most digits that a salt of [`salt`] has.
const BASE_36_DIGITS_MAX: usize = 26;

/// The parts of a credential that a client can see, apart from the bytes of its salt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Form {
    iterations: i32,
    salt: SaltForm,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SaltForm {
    /// As kq and Kafka's Java tools make it.
    Base36,
    /// This many random bytes, as librdkafka and others make it.
    Bytes(usize),
}

impl Form {
    const DEFAULT: Form = Form { iterations: ITERATIONS_MIN, salt: SaltForm::Base36 };

    fn of(credential: &ScramCredential) -> Form {
        let is_digit = |byte: &u8| byte.is_ascii_digit() || byte.is_ascii_lowercase();
        let is_base_36 = credential.salt.len() <= BASE_36_DIGITS_MAX && credential.salt.iter().all(is_digit);
        let salt = if is_base_36 { SaltForm::Base36 } else { SaltForm::Bytes(credential.salt.len()) };
        Form { iterations: credential.iterations, salt }
    }
}

/// How many stored credentials have each form.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CredentialForms(BTreeMap<(Mechanism, Form), u64>);

impl CredentialForms {
    pub const fn new() -> CredentialForms {
        CredentialForms(BTreeMap::new())
    }

    pub fn add(&mut self, mechanism: Mechanism, credential: &ScramCredential) {
        *self.0.entry((mechanism, Form::of(credential))).or_default() += 1;
    }

    pub fn remove(&mut self, mechanism: Mechanism, credential: &ScramCredential) {
        let key = (mechanism, Form::of(credential));
        let count = self.0.get_mut(&key).expect("the credential was added");
        *count -= 1;
        if *count == 0 {
            self.0.remove(&key);
        }
    }

    /// The form at this fraction of the sorted credentials. A new credential changes it for few fractions.
    fn at(&self, mechanism: Mechanism, fraction: u32) -> Form {
        let forms = self.0.iter().filter(|((of, _), _)| *of == mechanism);
        let total: u64 = forms.clone().map(|(_, count)| count).sum();
        let mut rank = (total * u64::from(fraction)) >> u32::BITS;
        for ((_, form), count) in forms {
            if rank < *count {
                return *form;
            }
            rank -= count;
        }
        Form::DEFAULT
    }
}

/// Makes up credentials that no password matches.
pub struct Decoys<'a> {
    pub key: hmac::Key,
    pub forms: &'a CredentialForms,
}

impl Decoys<'_> {
    pub(super) fn for_user(&self, user: &str, mechanism: Mechanism) -> ScramCredential {
        // The fraction does not depend on the mechanism, because a user's credentials usually have one form.
        let tag = self.sign(&format!("form {user}"));
        let fraction = u32::from_be_bytes(*tag.as_ref().first_chunk().expect("a tag is longer"));
        self.derive(&format!("user {user}"), mechanism, self.forms.at(mechanism, fraction))
    }

    /// The salt differs from that of a user with this name, or else comparing the two would show whether the user exists.
    pub(super) fn for_token(&self, id: &str, mechanism: Mechanism) -> ScramCredential {
        self.derive(&format!("token {id}"), mechanism, Form::DEFAULT)
    }

    /// The salt depends on the iteration count, because a stored count never changes without its salt.
    fn derive(&self, subject: &str, mechanism: Mechanism, form: Form) -> ScramCredential {
        let block =
            |index: usize| self.sign(&format!("salt {index} {} {} {subject}", mechanism.name(), form.iterations));
        let salt = match form.salt {
            SaltForm::Base36 => salt(block(0).as_ref()),
            SaltForm::Bytes(length) => (0..).flat_map(|index| block(index).as_ref().to_vec()).take(length).collect(),
        };
        let secret = self.sign(&format!("password {subject}"));
        ScramCredential::from_salted_password(mechanism, salt, form.iterations, secret.as_ref())
    }

    fn sign(&self, text: &str) -> hmac::Tag {
        hmac::sign(&self.key, text.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Mechanism::{ScramSha256, ScramSha512};

    fn stored(salt: &[u8], iterations: i32) -> ScramCredential {
        ScramCredential::from_salted_password(ScramSha256, salt.to_vec(), iterations, b"salted")
    }

    #[test]
    fn unknown_users_have_the_forms_of_the_stored_credentials_in_their_proportions() {
        let mut forms = CredentialForms::default();
        let from_java = stored(&salt(&[7; 32]), 8192);
        let from_librdkafka = stored(&[200; 64], 16384);
        for credential in [&from_java, &from_java, &from_java, &from_librdkafka] {
            forms.add(ScramSha256, credential);
        }
        let key = hmac::Key::new(hmac::HMAC_SHA256, b"key");
        let decoys = Decoys { key, forms: &forms };

        let made_up: Vec<Form> = (0..1000).map(|n| Form::of(&decoys.for_user(&n.to_string(), ScramSha256))).collect();
        let count = |like: &ScramCredential| made_up.iter().filter(|form| **form == Form::of(like)).count();
        assert_eq!(count(&from_java) + count(&from_librdkafka), 1000);
        assert!((200..300).contains(&count(&from_librdkafka)));
        assert_eq!(Form::of(&decoys.for_user("a", ScramSha512)), Form::DEFAULT);
    }

    #[test]
    fn a_removed_credential_leaves_no_form() {
        let mut forms = CredentialForms::default();
        forms.add(ScramSha256, &stored(b"a", 5000));
        forms.remove(ScramSha256, &stored(b"a", 5000));
        assert_eq!(forms, CredentialForms::default());
    }
}
