//! Reads PKCS12 stores, and keys that are encrypted with the password schemes of PKCS12.

use super::der::{self, CONTEXT_0, INTEGER, OCTET_STRING, OID, SEQUENCE};
use super::rules::Parsed;
use super::store::{Entries, WRONG_PASSWORD};
use p12_keystore::error::Error;
use p12_keystore::{CertificateBag, Pkcs12Archive};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// 1.2.840.113549.1.7.1
const DATA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7, 1];
/// 1.2.840.113549.1.12.10.1.2
const SHROUDED_KEY_BAG: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 12, 10, 1, 2];

/// Reads the first key with its chain, and the trusted certificates.
pub(super) fn read(bytes: &[u8], password: Option<&str>) -> Result<Entries, String> {
    let archive = Pkcs12Archive::from_pkcs12(bytes, password.unwrap_or_default()).map_err(|error| match error {
        Error::MacError(_) if password.is_none() => {
            "the PKCS12 file needs a password (hint: set ssl.keystore.password or ssl.truststore.password)".to_owned()
        }
        Error::MacError(_) => WRONG_PASSWORD.to_owned(),
        other => format!(
            "the PKCS12 file cannot be decoded: {other} (hint: check it with keytool -list, and copy it as binary)"
        ),
    })?;
    let bags = &archive.certs;
    // Java trusts marked certificates and those of keys, but not the rest of a chain. OpenSSL marks none.
    let is_trusted = |bag: &&CertificateBag| bag.trusted || bag.local_key_id.is_some() || archive.keys.is_empty();
    let mut entries = Entries { trusted: bags.iter().filter(is_trusted).map(to_der).collect(), ..Entries::default() };
    let Some(key) = archive.keys.first() else { return Ok(entries) };
    entries.key = Some(PrivateKeyDer::Pkcs8(key.key.as_der().to_vec().into()));
    let key_id = key.local_key_id.as_ref().map(|id| &id.0);
    if let Some(leaf) = bags.iter().find(|bag| bag.local_key_id.as_ref() == key_id).or(bags.first()) {
        entries.chain = chain(leaf, bags);
    }
    Ok(entries)
}

/// The certificate and its issuers. A renewed CA leaves several certificates with one subject, so the signature
/// decides, and among those that match, one that is valid now comes first.
fn chain(leaf: &CertificateBag, bags: &[CertificateBag]) -> Vec<CertificateDer<'static>> {
    let mut unused: Vec<Parsed<'_>> = bags.iter().filter_map(|bag| Parsed::new(bag.cert.as_der())).collect();
    let mut chain = vec![to_der(leaf)];
    let mut next = Parsed::new(leaf.cert.as_der());
    while let Some(last) = next.take().filter(|last| !has_issued(last, last)) {
        unused.retain(|other| other.der != last.der);
        let issuers = (0..unused.len()).filter(|index| has_issued(&unused[*index], &last));
        if let Some(index) = issuers.min_by_key(|index| !unused[*index].fields.validity().is_valid()) {
            chain.push(unused[index].der.to_vec().into());
            next = Some(unused.remove(index));
        }
    }
    chain
}

/// The name has to suffice for an issuer whose key AWS-LC cannot use, because a peer may still support it.
fn has_issued(issuer: &Parsed<'_>, signed: &Parsed<'_>) -> bool {
    let issuer = &issuer.x509;
    let signed = &signed.x509;
    signed.names_issuer(issuer) && (issuer.key_type().is_none() || signed.is_signed_by(issuer))
}

/// Decrypts a PKCS#8 key by wrapping it in a store. The library offers PBE-SHA1-3DES only for stores, and that scheme
/// is common in Kafka's PEM keys, because Kafka could not read PBES2 for a long time.
pub(super) fn decrypt_key(encrypted: &[u8], password: &str) -> Option<Vec<u8>> {
    let typed = |oid: &[u8], value: &[u8]| {
        der::encode(SEQUENCE, &[&der::encode(OID, &[oid]), &der::encode(CONTEXT_0, &[value])])
    };
    let data = |item: &[u8]| typed(DATA, &der::encode(OCTET_STRING, &[&der::encode(SEQUENCE, &[item])]));
    let contents = data(&data(&typed(SHROUDED_KEY_BAG, encrypted)));
    let store = der::encode(SEQUENCE, &[&[INTEGER, 1, 3], &contents]);
    let archive = Pkcs12Archive::from_pkcs12(&store, password).ok()?;
    archive.keys.first().map(|bag| bag.key.as_der().to_vec())
}

fn to_der(bag: &CertificateBag) -> CertificateDer<'static> {
    bag.cert.as_der().to_vec().into()
}
