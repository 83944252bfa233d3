//! The CAs in a trust store.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kq_base::collections::CollectSet;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::collections::BTreeSet;
use x509_parser::certificate::X509Certificate;

/// A set of certificates in DER format.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trust(BTreeSet<Vec<u8>>);

impl Trust {
    /// Takes the certificates from a PEM file.
    pub fn parse(pem: &str) -> Trust {
        let certificates = CertificateDer::pem_slice_iter(pem.as_bytes()).map_while(Result::ok);
        Trust(certificates.filter(|der| fields(der).is_some()).map(|der| der.to_vec()).collect_set())
    }

    pub(crate) fn to_pem(&self) -> String {
        let block = |der: &Vec<u8>| {
            let lines: Vec<String> = der.chunks(48).map(|line| STANDARD.encode(line)).collect();
            format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
        };
        self.0.iter().map(block).collect()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn includes(&self, other: &Trust) -> bool {
        self.0.is_superset(&other.0)
    }

    pub fn union(&self, other: &Trust) -> Trust {
        Trust(&self.0 | &other.0)
    }

    /// Whether this has a CA that was created after all of `other`.
    pub(crate) fn is_newer_than(&self, other: &Trust) -> bool {
        let created =
            |trust: &Trust| trust.0.iter().filter_map(|der| Some(fields(der)?.validity().not_before.timestamp())).max();
        created(self) > created(other)
    }

    /// The subjects in DER format, as a server names them when it asks for a client's certificate.
    pub(crate) fn subjects(&self) -> BTreeSet<Vec<u8>> {
        self.0.iter().filter_map(|der| Some(fields(der)?.subject().as_raw().to_vec())).collect_set()
    }

    /// Those of the CAs that the certificate in a key store names as its issuer.
    pub(crate) fn issuers_of(&self, key_store: &str) -> Trust {
        let der = CertificateDer::from_pem_slice(key_store.as_bytes()).ok();
        let issued = der.as_deref().and_then(fields);
        self.filter(|authority| {
            issued.as_ref().is_some_and(|issued| issued.issuer().as_raw() == authority.subject().as_raw())
        })
    }

    pub(super) fn with_key(&self, public_key: &[u8]) -> Trust {
        self.filter(|authority| *authority.public_key().subject_public_key.data == *public_key)
    }

    fn filter(&self, wanted: impl Fn(&X509Certificate<'_>) -> bool) -> Trust {
        Trust(self.0.iter().filter(|der| fields(der).is_some_and(|fields| wanted(&fields))).cloned().collect_set())
    }
}

fn fields(der: &[u8]) -> Option<X509Certificate<'_>> {
    x509_parser::parse_x509_certificate(der).ok().map(|(_, certificate)| certificate)
}
