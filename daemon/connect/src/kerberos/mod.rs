//! Kerberos 5 (RFC 4120) and its GSS-API mechanism (RFC 4121), for kqd and the CLI, without a system library.
//!
//! `picky-krb` has the messages and the AES-SHA1 ciphers. An error is one line, which may end in `(hint: ...)`.

mod acceptor;
mod aes_sha2;
mod context;
mod dns;
#[cfg(test)]
mod fuzz;
mod initiator;
mod kcm;
mod kdc;
mod key;
mod keyring;
mod keytab;
mod krb5_conf;
mod messages;
mod principal;
#[cfg(test)]
mod tests;
mod ticket_cache;
mod zookeeper;

pub use acceptor::Acceptor;
pub use initiator::{client_principal, inline_options, poll_login, start_login};
pub use zookeeper::{has_zookeeper_login, set_zookeeper_login, zookeeper_failure};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kq_base::types::Millis;
use kq_config::excerpt;
use kq_config::security::KerberosFile;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Maximum size of a keytab, a ticket cache or a configuration file.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Reads a file, and returns its description for messages with the content. `default` is the name of the default file.
fn read_file(kind: &str, file: &KerberosFile, default: &str) -> Result<(String, Vec<u8>), String> {
    let name = match file {
        KerberosFile::Inline(data) => {
            let bytes = STANDARD.decode(data.expose()).map_err(|_| format!("the stored {kind} is not base64"))?;
            return Ok((format!("the stored {kind}"), bytes));
        }
        KerberosFile::Path(path) => path.as_str(),
        _ => default,
    };
    let description = format!("the {kind} {}", excerpt(name));
    let path = match name.split_once(':') {
        Some(("FILE" | "WRFILE" | "file", path)) => path,
        Some(("API" | "DIR" | "KCM" | "KEYRING" | "MEMORY", _)) => {
            return Err(format!("cannot read {description}: its type is not supported"));
        }
        _ => name,
    };
    match crate::input::read_bytes(Path::new(path), FILE_BYTES_MAX) {
        Ok(bytes) => Ok((description, bytes)),
        Err(error) => Err(format!("cannot read {description}: {error}")),
    }
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn wall_clock() -> Millis {
    crate::clock::wall_us() / 1000
}

/// Explains that the client's clock is `ahead_ms` ahead of that of `other`.
fn clock_skew(ahead_ms: Millis, other: &str) -> String {
    format!(
        "clock skew: the client's clock is {} s {} {other}'s (hint: synchronize the clocks with NTP)",
        ahead_ms.abs() / 1000,
        if ahead_ms < 0 { "behind" } else { "ahead of" }
    )
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
