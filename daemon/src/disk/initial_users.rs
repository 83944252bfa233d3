//! The file in a log directory with the users of `kafka-storage.sh format --add-scram`.
//!
//! Each line is `MECHANISM ITERATIONS SALT STORED_KEY SERVER_KEY NAME`, with the binary fields in base64. These fields
//! do not suffice to log in, but they allow password guessing, so only the owner can read the file.

use super::format::replace_file;
use crate::input::{CONFIG_BYTES_MAX, read_bytes};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kq_config::security::Mechanism;
use kq_meta::InitialCredential;
use kq_security::sasl::scram::{ITERATIONS_MAX, ITERATIONS_MIN, ScramCredential};
use std::path::Path;

const FILE_NAME: &str = "initial-scram-users";

/// Replaces the file. Without users, there is no file.
pub(super) fn write(dir: &Path, users: &[InitialCredential]) -> Result<(), String> {
    replace_file(&dir.join(FILE_NAME), &users.iter().map(encode).collect::<String>())
}

/// Reads the users of all log directories. An inaccessible directory is skipped; opening it reports the problem.
///
/// # Errors
/// A file is unreadable or malformed.
pub(crate) fn read_initial_users(log_dirs: &[String]) -> Result<Vec<InitialCredential>, String> {
    let mut users = Vec::new();
    for path in log_dirs.iter().map(|dir| Path::new(dir).join(FILE_NAME)).filter(|path| path.is_file()) {
        let failed = |why: String| {
            format!("cannot read {}: {why} (hint: delete the file if its users have been created)", path.display())
        };
        let bytes = read_bytes(&path, CONFIG_BYTES_MAX).map_err(|error| failed(error.to_string()))?;
        for (index, line) in String::from_utf8_lossy(&bytes).split_inclusive('\n').enumerate() {
            users.push(decode(line).ok_or_else(|| failed(format!("line {} is malformed", index + 1)))?);
        }
    }
    Ok(users)
}

fn encode(initial: &InitialCredential) -> String {
    let ScramCredential { salt, iterations, stored_key, server_key } = &initial.credential;
    let binary = [salt, stored_key, server_key].map(|bytes| STANDARD.encode(bytes)).join(" ");
    format!("{} {iterations} {binary} {}\n", initial.mechanism.name(), initial.user)
}

/// The line must be complete, because a truncated name would be another user's.
fn decode(line: &str) -> Option<InitialCredential> {
    let mut fields = line.strip_suffix('\n')?.splitn(6, ' ');
    let mechanism = Mechanism::from_name(fields.next()?).filter(|mechanism| mechanism.is_scram())?;
    let iterations = fields.next()?.parse::<i32>().ok();
    let credential = ScramCredential {
        iterations: iterations.filter(|count| (ITERATIONS_MIN..=ITERATIONS_MAX).contains(count))?,
        salt: STANDARD.decode(fields.next()?).ok()?,
        stored_key: STANDARD.decode(fields.next()?).ok()?,
        server_key: STANDARD.decode(fields.next()?).ok()?,
    };
    let user = fields.next().filter(|name| !name.is_empty())?.to_owned();
    Some(InitialCredential { user, mechanism, credential })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_read_back_unless_it_is_truncated() {
        let mechanism = Mechanism::ScramSha512;
        let credential = ScramCredential::from_salted_password(mechanism, b"salt".to_vec(), 8192, b"salted");
        let initial = InitialCredential { user: "a b".to_owned(), mechanism, credential };
        let line = encode(&initial);
        assert_eq!(decode(&line), Some(initial));
        assert!((0..line.len()).all(|length| decode(&line[..length]).is_none()));
    }
}
