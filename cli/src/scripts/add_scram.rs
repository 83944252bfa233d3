//! Parses the values of `kafka-storage.sh format --add-scram`. No error quotes a value, because it contains a secret.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kq_cli_base::password::random_bytes;
use kq_config::security::{ScramEntry, ScramEntryError};
use kq_meta::InitialCredential;
use kq_security::sasl::scram::{self, ITERATIONS_MAX, ITERATIONS_MIN, ScramCredential};
use std::collections::BTreeMap;

const FORM: &str =
    "expected MECHANISM=[name=NAME,password=PASSWORD], optionally with iterations, salt or saltedpassword";
const INVALID_NAME: &str = "the name is missing or has a control character";

/// Derives the stored keys of each value. The last value for a user and mechanism applies, as in Kafka.
///
/// # Errors
/// A message that gives the position of the invalid value.
pub(crate) fn parse_all(values: &[String]) -> Result<Vec<InitialCredential>, String> {
    let mut users = BTreeMap::new();
    for (index, value) in values.iter().enumerate() {
        let initial = parse(value.trim()).map_err(|why| format!("--add-scram, value {}: {why}", index + 1))?;
        users.insert((initial.user.clone(), initial.mechanism), initial);
    }
    Ok(users.into_values().collect())
}

fn parse(value: &str) -> Result<InitialCredential, String> {
    let entry = ScramEntry::parse(value).map_err(|error| match error {
        ScramEntryError::Mechanism => "the mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512".to_owned(),
        ScramEntryError::Name => INVALID_NAME.to_owned(),
        ScramEntryError::Iterations => format!("iterations must be from {ITERATIONS_MIN} to {ITERATIONS_MAX}"),
        _ => FORM.to_owned(),
    })?;
    let ScramEntry { mechanism, name, iterations, password, salt, salted_password: salted, .. } = entry;
    if [password, salt, salted].contains(&Some("")) {
        return Err(FORM.to_owned());
    }
    if name.contains(char::is_control) {
        return Err(INVALID_NAME.to_owned());
    }
    let decode = |text: &str| STANDARD.decode(text).map_err(|_| "salt and saltedpassword must be base64");
    let salt_bytes = match salt {
        Some(text) => decode(text)?,
        None => scram::salt(&random_bytes().map_err(|failure| failure.message)?),
    };
    let salted = match (password, salted) {
        (Some(password), _) => scram::salted_password(mechanism, password, &salt_bytes, iterations),
        (None, Some(text)) if salt.is_some() => decode(text)?,
        (None, _) => return Err("give a password, or a salt and a saltedpassword".to_owned()),
    };
    let credential = ScramCredential::from_salted_password(mechanism, salt_bytes, iterations, &salted);
    Ok(InitialCredential { user: name.to_owned(), mechanism, credential })
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_config::security::Mechanism;

    #[test]
    fn a_salted_password_gives_the_same_keys_as_the_password() {
        let salted = STANDARD.encode(scram::salted_password(Mechanism::ScramSha256, "p]=", b"7q", 4096));
        let plain = parse("SCRAM-SHA-256=[name=a,password=p]=,salt=\"N3E=\"]").unwrap();
        let derived = parse(&format!("SCRAM-SHA-256=[name=\"a\",salt=N3E=,saltedpassword={salted}]")).unwrap();
        assert_eq!(plain, derived);
    }

    #[test]
    fn errors_do_not_quote_the_value() {
        for fields in ["name=a,password=x,hidden", "password=hidden", "name=a,saltedpassword=hidden", "name=a,hidden=1"]
        {
            let error = parse_all(&[format!("SCRAM-SHA-512=[{fields}]")]).unwrap_err();
            assert!(error.starts_with("--add-scram, value 1: ") && !error.contains("hidden"), "{error}");
        }
    }
}
