//! `Trust`: validates a peer's certificate against a trust store, with the verdicts of Java.
//!
//! AWS-LC validates paths, but it tries only one, which it chooses by names and key identifiers. A renewed CA can have
//! two certificates that only their signatures tell apart, so the search for paths is here.

use super::aws_lc::{self, X509};
use super::der::{self, BIT_STRING, CONTEXT_0, INTEGER, OCTET_STRING, OID, SEQUENCE};
use super::error::refusal;
use super::rules::{self, Parsed, Role};
use aws_lc_sys::{NID_authority_key_identifier, NID_basic_constraints, NID_subject_key_identifier};
use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, UnixTime};
use std::cell::Cell;
use x509_parser::certificate::X509Certificate;
use x509_parser::oid_registry::OID_X509_EXT_NAME_CONSTRAINTS;

/// The most certificates in a path, without the trusted one. Java has the same limit.
const PATH_LENGTH_MAX: usize = 10;
/// The most signatures that are checked for one peer, which chooses how many candidates there are.
const SIGNATURES_MAX: usize = 100;

/// The last numbers of the OIDs of extensions, after 2.5.29.
const SUBJECT_KEY_IDENTIFIER: u8 = 14;
const BASIC_CONSTRAINTS: u8 = 19;
const NAME_CONSTRAINTS: u8 = 30;
const AUTHORITY_KEY_IDENTIFIER: u8 = 35;

/// The certificates of a trust store, each with the hash of its subject.
#[derive(Debug)]
pub(super) struct Trust(Vec<(u32, CertificateDer<'static>)>);

/// A depth-first search for a valid path. A path is a list of indexes into `chain`.
struct Search<'a> {
    trust: &'a Trust,
    /// The peer's certificate, followed by the others that it sent.
    chain: Vec<Parsed<'a>>,
    now: UnixTime,
    signatures_left: Cell<usize>,
}

impl Trust {
    pub(crate) fn new(certificates: Vec<CertificateDer<'static>>) -> Trust {
        Trust(certificates.into_iter().filter_map(|der| Some((X509::parse(&der)?.subject_hash(), der))).collect())
    }

    pub(crate) fn certificates(&self) -> impl Iterator<Item = &CertificateDer<'static>> {
        self.0.iter().map(|(_, der)| der)
    }

    /// A certificate that is itself in the trust store only has to be valid at `now`.
    pub(crate) fn verify(
        &self,
        end_entity: &[u8],
        intermediates: &[CertificateDer<'_>],
        role: Role,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        let leaf = Parsed::new(end_entity).ok_or(CertificateError::BadEncoding)?;
        rules::check_key(&leaf)?;
        rules::check_validity(&leaf.fields, now)?;
        if self.certificates().any(|trusted| trusted[..] == *end_entity) {
            return Ok(());
        }
        let mut chain = vec![leaf];
        chain.extend(intermediates.iter().filter_map(|der| Parsed::new(der)));
        let search = Search { trust: self, chain, now, signatures_left: Cell::new(SIGNATURES_MAX) };
        search.complete(&[0])?;
        rules::check_usage(&search.chain[0].fields, role)
    }
}

impl Search<'_> {
    /// Tries every continuation of `path`. If none is valid, the error is the first that says more than "unknown".
    fn complete(&self, path: &[usize]) -> Result<(), CertificateError> {
        let last = &self.chain[path[path.len() - 1]];
        let issuer_hash = last.x509.issuer_hash();
        let trusted = self.trust.0.iter().filter(|(hash, _)| *hash == issuer_hash);
        let ending = trusted
            .filter_map(|(_, der)| Parsed::new(der))
            .map(|anchor| self.check_signature(last, &anchor).and_then(|()| self.validate(path, &anchor)));
        let unused = (1..self.chain.len()).filter(|next| path.len() < PATH_LENGTH_MAX && !path.contains(next));
        let continuing = unused.map(|next| {
            self.check_signature(last, &self.chain[next])?;
            self.complete(&[path, [next].as_slice()].concat())
        });
        let mut first_error = CertificateError::UnknownIssuer;
        for result in ending.chain(continuing) {
            let Err(error) = result else { return Ok(()) };
            if matches!(first_error, CertificateError::UnknownIssuer) {
                first_error = error;
            }
        }
        Err(first_error)
    }

    fn check_signature(&self, signed: &Parsed<'_>, issuer: &Parsed<'_>) -> Result<(), CertificateError> {
        if !signed.x509.names_issuer(&issuer.x509) {
            return Err(CertificateError::UnknownIssuer);
        }
        self.spend(1)?;
        rules::check_digest(signed)?;
        rules::check_key(issuer)?;
        if signed.x509.is_signed_by(&issuer.x509) { Ok(()) } else { Err(CertificateError::UnknownIssuer) }
    }

    fn validate(&self, path: &[usize], anchor: &Parsed<'_>) -> Result<(), CertificateError> {
        self.spend(path.len())?;
        rules::check_anchor(&anchor.fields)?;
        let mut linked = Vec::new();
        for (depth, index) in path.iter().enumerate() {
            let certificate = &self.chain[*index];
            rules::check_critical_extensions(&certificate.fields)?;
            if depth > 0 {
                rules::check_intermediate(&certificate.fields)?;
                rules::check_validity(&certificate.fields, self.now)?;
                rules::check_common_name(&self.chain[0].fields, &certificate.fields)?;
            }
            linked.push(link(certificate.der, depth)?);
        }
        let anchor = link(&bare_anchor(&anchor.fields)?, path.len())?;
        let now = i64::try_from(self.now.as_secs()).unwrap_or(i64::MAX);
        aws_lc::verify(&linked[0], &linked[1..], &anchor, now).map_err(|why| {
            refusal(format!("fails path validation: {why} (hint: check its extensions and its CAs' constraints)"))
        })
    }

    fn spend(&self, signatures: usize) -> Result<(), CertificateError> {
        let too_many = || refusal("comes with too many possible issuers (hint: remove unused ones from the key store)");
        self.signatures_left.set(self.signatures_left.get().checked_sub(signatures).ok_or_else(too_many)?);
        Ok(())
    }
}

/// Parses a certificate of a path, with depths as key identifiers, so that AWS-LC follows exactly that path. It would
/// otherwise also take a certificate that has its CA's subject for a self-signed one.
fn link(encoded: &[u8], depth: usize) -> Result<X509, CertificateError> {
    let mut x509 = X509::parse(encoded).ok_or(CertificateError::BadEncoding)?;
    x509.remove_extension(NID_subject_key_identifier);
    x509.remove_extension(NID_authority_key_identifier);
    x509.add_extension(&extension(SUBJECT_KEY_IDENTIFIER, &[OCTET_STRING, 1, depth as u8]));
    x509.add_extension(&extension(AUTHORITY_KEY_IDENTIFIER, &[SEQUENCE, 3, 0x80, 1, depth as u8 + 1]));
    if depth == 0 {
        // Java ignores them, and AWS-LC refuses a path length next to CA:FALSE.
        x509.remove_extension(NID_basic_constraints);
    }
    Ok(x509)
}

/// An unsigned CA certificate with only the subject, key and name constraints of `trusted`. Java ignores the dates,
/// path length and other extensions of a trusted certificate, and AWS-LC does not check its signature.
fn bare_anchor(trusted: &X509Certificate<'_>) -> Result<Vec<u8>, CertificateError> {
    const VERSION_3: &[u8] = &[CONTEXT_0, 3, INTEGER, 1, 2];
    const SERIAL_NUMBER: &[u8] = &[INTEGER, 1, 1];
    const ED25519: &[u8] = &[SEQUENCE, 5, OID, 3, 0x2b, 0x65, 0x70];
    const ALWAYS_VALID: &[u8] = b"\x30\x20\x17\x0d700101000000Z\x18\x0f99991231235959Z";
    const IS_CA: &[u8] = &[SEQUENCE, 3, 0x01, 1, 0xff];
    const EXTENSIONS_TAG: u8 = 0xa3;

    let mut extensions = extension(BASIC_CONSTRAINTS, IS_CA);
    let constraints = trusted.get_extension_unique(&OID_X509_EXT_NAME_CONSTRAINTS);
    if let Some(constraints) = constraints.map_err(|_| CertificateError::BadEncoding)? {
        extensions.extend(extension(NAME_CONSTRAINTS, constraints.value));
    }
    let extensions = der::encode(EXTENSIONS_TAG, &[&der::encode(SEQUENCE, &[&extensions])]);
    let name = trusted.subject().as_raw();
    let key = trusted.public_key().raw;
    let body = der::encode(SEQUENCE, &[VERSION_3, SERIAL_NUMBER, ED25519, name, ALWAYS_VALID, name, key, &extensions]);
    Ok(der::encode(SEQUENCE, &[&body, ED25519, &[BIT_STRING, 1, 0]]))
}

fn extension(number: u8, value: &[u8]) -> Vec<u8> {
    der::encode(SEQUENCE, &[&[OID, 3, 0x55, 0x1d, number], &der::encode(OCTET_STRING, &[value])])
}
