//! Kerberos keys, for the AES ciphers of RFC 3962 and RFC 8009.

use super::aes_sha2::AesSha2;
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
const AES128_SHA2: u32 = 19;
const AES256_SHA2: u32 = 20;
/// The supported encryption types, in order of preference. Brokers of release 0.3.0 need an AES-SHA1 session key.
pub(crate) const ENCRYPTION_TYPES: [u32; 4] = [AES256, AES128, AES256_SHA2, AES128_SHA2];
/// The types that KDCs from before RFC 8009 know.
pub(crate) const SHA1_ENCRYPTION_TYPES: [u32; 2] = [AES256, AES128];
pub(crate) const ENCRYPTION_HINT: &str = "hint: use aes256-cts-hmac-sha1-96 or aes256-cts-hmac-sha384-192";

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Key {
    encryption_type: u32,
    bytes: Vec<u8>,
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

impl Key {
    pub(crate) fn new(encryption_type: u32, bytes: &[u8]) -> Result<Key, String> {
        if bytes.len() != key_bytes(encryption_type)? {
            return Err("a Kerberos key has the wrong length".to_owned());
        }
        Ok(Key { encryption_type, bytes: bytes.to_vec() })
    }

    pub(crate) fn from_field(key: &EncryptionKey) -> Result<Key, String> {
        Key::new(number(&key.key_type), &key.key_value)
    }

    pub(crate) fn to_field(&self) -> EncryptionKey {
        let key_value = OctetStringAsn1(self.bytes.clone()).into();
        EncryptionKey { key_type: integer(self.encryption_type()).into(), key_value }
    }

    /// A random key of the same type.
    pub(crate) fn subkey(&self) -> Result<Key, String> {
        Key::new(self.encryption_type(), &random::<32>()?[..self.bytes.len()])
    }

    pub(crate) fn encryption_type(&self) -> u32 {
        self.encryption_type
    }

    pub(crate) fn encrypt(&self, usage: i32, message: &impl Serialize) -> Result<EncryptedData, String> {
        let cipher = match self.sha1_suite() {
            Some(suite) => suite.cipher().encrypt(&self.bytes, usage, &encode(message)).ok(),
            None => self.sha2(usage).encrypt(random()?, &encode(message)),
        };
        let cipher = OctetStringAsn1(cipher.ok_or("cannot encrypt a Kerberos message")?).into();
        Ok(EncryptedData { etype: integer(self.encryption_type()).into(), kvno: Optional(None), cipher })
    }

    /// `None` if the data was altered or encrypted with another key. Unlike the library's `decrypt`, it compares the
    /// checksums in constant time.
    pub(crate) fn decrypt_bytes(&self, usage: i32, data: &[u8]) -> Option<Vec<u8>> {
        let Some(suite) = self.sha1_suite() else { return self.sha2(usage).decrypt(data) };
        let cipher = suite.cipher();
        let parts = cipher.decrypt_no_checksum(&self.bytes, usage, data).ok()?;
        let covered = [parts.confounder.as_slice(), parts.plaintext.as_slice()].concat();
        let expected = cipher.encryption_checksum(&self.bytes, usage, &covered).ok()?;
        verify_slices_are_equal(&expected, &parts.checksum).ok()?;
        Some(parts.plaintext)
    }

    pub(crate) fn decrypt<T: DeserializeOwned>(&self, usage: i32, data: &EncryptedData) -> Option<T> {
        decode(&self.decrypt_bytes(usage, &data.cipher)?)
    }

    pub(crate) fn checksum(&self, usage: i32, data: &[u8]) -> Result<Checksum, String> {
        let Some(suite) = self.sha1_suite() else {
            // These checksum types have the numbers of their encryption types.
            let checksum = OctetStringAsn1(self.sha2(usage).checksum(data)).into();
            return Ok(Checksum { cksumtype: integer(self.encryption_type).into(), checksum });
        };
        let suite = suite.cipher().checksum_type();
        let checksum = suite.hasher().checksum(&self.bytes, usage, data);
        let checksum = OctetStringAsn1(checksum.map_err(|error| format!("cannot compute a checksum: {error}"))?).into();
        Ok(Checksum { cksumtype: integer(u32::from(suite)).into(), checksum })
    }

    fn sha1_suite(&self) -> Option<CipherSuite> {
        match self.encryption_type {
            AES128 => Some(CipherSuite::Aes128CtsHmacSha196),
            AES256 => Some(CipherSuite::Aes256CtsHmacSha196),
            _ => None,
        }
    }

    fn sha2(&self, usage: i32) -> AesSha2<'_> {
        AesSha2 { key: &self.bytes, usage }
    }
}

/// The key size of an encryption type, if it is supported.
pub(crate) fn key_bytes(encryption_type: u32) -> Result<usize, String> {
    let name = match encryption_type {
        AES128 | AES128_SHA2 => return Ok(16),
        AES256 | AES256_SHA2 => return Ok(32),
        16 => "des3-cbc-sha1".to_owned(),
        23 => "rc4-hmac".to_owned(),
        other => other.to_string(),
    };
    Err(format!("the encryption type {name} is not supported ({ENCRYPTION_HINT})"))
}

/// A nonce or a first sequence number. It has 30 bits, because some implementations read it as signed.
pub(crate) fn nonce() -> Result<u32, String> {
    Ok(u32::from_be_bytes(random()?) >> 2)
}

/// Needs no file descriptor, of which a busy listener may have none left.
fn random<const N: usize>() -> Result<[u8; N], String> {
    let mut bytes = [0; N];
    aws_lc_rs::rand::fill(&mut bytes).map_err(|_| "the operating system provides no random numbers")?;
    Ok(bytes)
}
