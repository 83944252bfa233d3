//! Reads the certificates of a PKCS#7 bundle (RFC 2315), which CAs hand out as `.p7b` files.

use super::der;
use rustls::pki_types::CertificateDer;

/// The content type 1.2.840.113549.1.7.2.
const SIGNED_DATA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x07, 0x02];

pub(super) fn is_bundle(bytes: &[u8]) -> bool {
    der::field(bytes, 0) == Some(SIGNED_DATA)
}

/// All certificates, in order.
pub(super) fn certificates(bytes: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let damaged = "the PKCS#7 bundle is damaged or is not DER (hint: convert it with openssl pkcs7 -print_certs)";
    let signed_data = der::field(bytes, 1).filter(|_| is_bundle(bytes)).ok_or(damaged)?;
    // The certificates follow the version, the digest algorithms and the content.
    let mut rest = der::field(signed_data, 3).ok_or(damaged)?;
    let mut certificates = Vec::new();
    while !rest.is_empty() {
        let (_, after) = der::split(rest).ok_or(damaged)?;
        certificates.push(CertificateDer::from(rest[..rest.len() - after.len()].to_vec()));
        rest = after;
    }
    Ok(certificates)
}
