//! Kerberos keys, for the AES ciphers of RFC 3962.

use super::messages::{decode, encode, integer, number};
use aws_lc_rs::constant_time::verify_slices_are_equal;
use picky_asn1::wrapper::{OctetStringAsn1, Optional};
use picky_krb::crypto::CipherSuite;
use picky_krb::data_types::{Checksum, EncryptedData, EncryptionKey};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;

const AES128: u32 = 17;
const AES256: u32 = 18;
/// The supported encryption types, in order of preference.
pub const ENCRYPTION_TYPES: [u32; 2] = [AES256, AES128];
pub const ENCRYPTION_HINT: &str = "hint: use aes256-cts-hmac-sha1-96 or aes128-cts-hmac-sha1-96";

#[derive(Clone, PartialEq, Eq)]
pub struct Key {
    suite: CipherSuite,
    bytes: Vec<u8>,
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

impl Key {
    pub fn new(encryption_type: u32, bytes: &[u8]) -> Result<Key, String> {
        let suite = suite(encryption_type)?;
        if bytes.len() != suite.cipher().key_size() {
            return Err("a Kerberos key has the wrong length".to_owned());
        }
        Ok(Key { suite, bytes: bytes.to_vec() })
    }

    pub fn from_field(key: &EncryptionKey) -> Result<Key, String> {
        Key::new(number(&key.key_type), &key.key_value)
    }

    pub fn to_field(&self) -> EncryptionKey {
        let key_value = OctetStringAsn1(self.bytes.clone()).into();
        EncryptionKey { key_type: integer(self.encryption_type()).into(), key_value }
    }

    /// A random key of the same type.
    pub fn subkey(&self) -> Result<Key, String> {
        Key::new(self.encryption_type(), &random::<32>()?[..self.bytes.len()])
    }

    pub fn encryption_type(&self) -> u32 {
        u32::from(&self.suite)
    }

    pub fn encrypt(&self, usage: i32, message: &impl Serialize) -> Result<EncryptedData, String> {
        let cipher = self.suite.cipher().encrypt(&self.bytes, usage, &encode(message));
        let cipher = OctetStringAsn1(cipher.map_err(|error| format!("cannot encrypt: {error}"))?).into();
        Ok(EncryptedData { etype: integer(self.encryption_type()).into(), kvno: Optional(None), cipher })
    }

    /// `None` if the data was altered or encrypted with another key. Unlike the library's `decrypt`, it compares the
    /// checksums in constant time.
    pub fn decrypt_bytes(&self, usage: i32, data: &[u8]) -> Option<Vec<u8>> {
        let cipher = self.suite.cipher();
        let parts = cipher.decrypt_no_checksum(&self.bytes, usage, data).ok()?;
        let covered = [parts.confounder.as_slice(), parts.plaintext.as_slice()].concat();
        let expected = cipher.encryption_checksum(&self.bytes, usage, &covered).ok()?;
        verify_slices_are_equal(&expected, &parts.checksum).ok()?;
        Some(parts.plaintext)
    }

    pub fn decrypt<T: DeserializeOwned>(&self, usage: i32, data: &EncryptedData) -> Option<T> {
        decode(&self.decrypt_bytes(usage, &data.cipher)?)
    }

    pub fn checksum(&self, usage: i32, data: &[u8]) -> Result<Checksum, String> {
        let suite = self.suite.cipher().checksum_type();
        let checksum = suite.hasher().checksum(&self.bytes, usage, data);
        let checksum = OctetStringAsn1(checksum.map_err(|error| format!("cannot compute a checksum: {error}"))?).into();
        Ok(Checksum { cksumtype: integer(u32::from(suite)).into(), checksum })
    }
}

/// The cipher of an encryption type, if it is supported.
pub fn suite(encryption_type: u32) -> Result<CipherSuite, String> {
    let name = match encryption_type {
        AES128 => return Ok(CipherSuite::Aes128CtsHmacSha196),
        AES256 => return Ok(CipherSuite::Aes256CtsHmacSha196),
        16 => "des3-cbc-sha1".to_owned(),
        19 => "aes128-cts-hmac-sha256-128".to_owned(),
        20 => "aes256-cts-hmac-sha384-192".to_owned(),
        23 => "rc4-hmac".to_owned(),
        other => other.to_string(),
    };
    Err(format!("the encryption type {name} is not supported ({ENCRYPTION_HINT})"))
}

/// A nonce or a first sequence number. It has 30 bits, because some implementations read it as signed.
pub fn nonce() -> Result<u32, String> {
    Ok(u32::from_be_bytes(random()?) >> 2)
}

/// Needs no file descriptor, of which a busy listener may have none left.
fn random<const N: usize>() -> Result<[u8; N], String> {
    let mut bytes = [0; N];
    aws_lc_rs::rand::fill(&mut bytes).map_err(|_| "the operating system provides no random numbers")?;
    Ok(bytes)
}
