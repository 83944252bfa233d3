//! Reads a ticket cache that MIT's `kinit` has stored in the kernel's keyrings.

use linux_keyutils::{KeyError, KeyRing, KeyRingIdentifier};

const LINKS_MAX: usize = 4096;
/// The key with the name of a collection's default cache, which follows a version and a length.
const PRIMARY: &str = "krb_ccache:primary";
const OWNER: &str = "__krb5_princ__";

/// The owner and the ticket-granting tickets, encoded as in a file. `name` is `[ANCHOR:]COLLECTION[:CACHE]`.
pub(crate) fn read(name: &str) -> Result<Vec<u8>, String> {
    read_cache(name).map_err(|error| match error {
        KeyError::KeyDoesNotExist => "it does not exist".to_owned(),
        error => format!("the kernel reports {error}"),
    })
}

fn read_cache(name: &str) -> Result<Vec<u8>, KeyError> {
    let (anchor, name) = name.split_once(':').unwrap_or(("session", name));
    let (name, cache) = name.split_once(':').unwrap_or((name, ""));
    let collection = match anchor {
        "persistent" if name.is_empty() || name.parse() == Ok(rustix::process::geteuid().as_raw()) => {
            child(KeyRing::get_persistent(KeyRingIdentifier::Thread).or_else(|_| user_keyring())?, "_krb")?
        }
        "user" => child(user_keyring()?, &format!("_krb_{name}"))?,
        "session" => child(KeyRing::from_special_id(KeyRingIdentifier::Session, false)?, &format!("_krb_{name}"))?,
        _ => return Err(KeyError::KeyDoesNotExist),
    };
    let cache = match cache {
        "" => child(
            collection,
            &String::from_utf8_lossy(collection.search(PRIMARY)?.read_to_vec()?.get(8..).unwrap_or_default()),
        )?,
        cache => child(collection, cache)?,
    };
    let mut bytes = cache.search(OWNER)?.read_to_vec()?;
    for key in cache.get_links(LINKS_MAX)?.iter().filter_map(|link| link.as_key()) {
        if key.metadata().is_ok_and(|metadata| metadata.get_description().starts_with("krbtgt/")) {
            bytes.extend(key.read_to_vec()?);
        }
    }
    Ok(bytes)
}

/// A thread may read only the keys that its own keyrings lead to.
fn user_keyring() -> Result<KeyRing, KeyError> {
    KeyRing::from_special_id(KeyRingIdentifier::Thread, true)?.link_keyring_id(KeyRingIdentifier::User)?;
    KeyRing::from_special_id(KeyRingIdentifier::User, false)
}

fn child(parent: KeyRing, name: &str) -> Result<KeyRing, KeyError> {
    let has_name = |ring: &KeyRing| ring.metadata().is_ok_and(|metadata| metadata.get_description() == name);
    parent
        .get_links(LINKS_MAX)?
        .iter()
        .filter_map(|link| link.as_ring())
        .find(has_name)
        .ok_or(KeyError::KeyDoesNotExist)
}
