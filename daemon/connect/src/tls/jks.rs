//! Reads Java's JKS stores.
//!
//! A store is the magic number, a version, a count, the entries, and a SHA-1 digest that is keyed with the password.
//! An entry is a tag, an alias and a timestamp, followed by a protected key and its chain, or by one certificate.

use super::der;
use super::store::{Entries, WRONG_PASSWORD};
use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN, digest};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

pub(super) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const PRIVATE_KEY: usize = 1;
const TRUSTED_CERTIFICATE: usize = 2;
const TIMESTAMP_BYTES: usize = 8;
/// A constant of the format that is hashed between the password and the store.
const DIGEST_PHRASE: &[u8] = b"Mighty Aphrodite";
const DAMAGED: &str = "the JKS file is truncated or damaged (hint: check it with keytool -list, and copy it as binary)";

/// Reads a store. As in Java, its digest is checked only if there is a `password`. The first key is decrypted if there
/// is a `key_password`.
pub(super) fn read(bytes: &[u8], password: Option<&str>, key_password: Option<&str>) -> Result<Entries, String> {
    let mut reader = Reader(bytes);
    let (mut entries, protected_key) = reader.entries().ok_or(DAMAGED)?;
    // Java ignores whatever follows the digest, such as a line break that a script has added.
    let body = &bytes[..bytes.len() - reader.0.len()];
    let stored_digest = reader.0.first_chunk::<SHA1_OUTPUT_LEN>().ok_or(DAMAGED)?;
    if password.is_some_and(|password| sha1(password, &[DIGEST_PHRASE, body]) != *stored_digest) {
        return Err(WRONG_PASSWORD.into());
    }
    if let (Some(protected), Some(password)) = (protected_key, key_password) {
        let key =
            recover_key(protected, password).ok_or("the key's password is wrong (hint: check ssl.key.password)")?;
        entries.key = Some(PrivateKeyDer::Pkcs8(key.into()));
    }
    Ok(entries)
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    /// The certificates, and the first key in its protected form.
    fn entries(&mut self) -> Option<(Entries, Option<&'a [u8]>)> {
        self.take(MAGIC.len())?;
        let version = self.number(4).filter(|version| (1..=2).contains(version))?;
        let mut entries = Entries::default();
        let mut first_key = None;
        for _ in 0..self.number(4)? {
            let tag = self.number(4)?;
            let _alias = self.sized(2)?;
            self.take(TIMESTAMP_BYTES)?;
            match tag {
                PRIVATE_KEY => {
                    let key = self.sized(4)?;
                    let length = self.number(4)?;
                    let chain = (0..length).map(|_| self.certificate(version)).collect::<Option<Vec<_>>>()?;
                    entries.trusted.extend(chain.first().cloned());
                    if first_key.is_none() {
                        first_key = Some(key);
                        entries.chain = chain;
                    }
                }
                TRUSTED_CERTIFICATE => entries.trusted.push(self.certificate(version)?),
                _ => return None,
            }
        }
        Some((entries, first_key))
    }

    fn certificate(&mut self, version: usize) -> Option<CertificateDer<'static>> {
        if version == 2 {
            let _type = self.sized(2)?;
        }
        Some(self.sized(4)?.to_vec().into())
    }

    /// Bytes that follow a length of `width` bytes.
    fn sized(&mut self, width: usize) -> Option<&'a [u8]> {
        let length = self.number(width)?;
        self.take(length)
    }

    fn number(&mut self, width: usize) -> Option<usize> {
        Some(self.take(width)?.iter().fold(0usize, |sum, byte| sum * 256 + usize::from(*byte)))
    }

    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }
}

/// The protected form is a salt, the key XORed with a chain of digests that starts at the salt, and the key's digest.
fn recover_key(protected: &[u8], password: &str) -> Option<Vec<u8>> {
    let (salt, rest) = der::field(protected, 1)?.split_first_chunk::<SHA1_OUTPUT_LEN>()?;
    let (encrypted, key_digest) = rest.split_last_chunk::<SHA1_OUTPUT_LEN>()?;
    let mut key = Vec::new();
    let mut mask = *salt;
    for block in encrypted.chunks(SHA1_OUTPUT_LEN) {
        mask = sha1(password, &[mask.as_slice()]);
        key.extend(block.iter().zip(mask).map(|(byte, mask)| *byte ^ mask));
    }
    (sha1(password, &[key.as_slice()]) == *key_digest).then_some(key)
}

/// The digest of the password in UTF-16, followed by `parts`.
fn sha1(password: &str, parts: &[&[u8]]) -> [u8; SHA1_OUTPUT_LEN] {
    let mut input: Vec<u8> = password.encode_utf16().flat_map(u16::to_be_bytes).collect();
    input.extend(parts.concat());
    let mut output = [0; SHA1_OUTPUT_LEN];
    output.copy_from_slice(digest(&SHA1_FOR_LEGACY_USE_ONLY, &input).as_ref());
    output
}
