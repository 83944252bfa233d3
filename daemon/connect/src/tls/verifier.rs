//! The certificate verifiers for rustls: the path, the hostname, and the signature of the handshake.
//!
//! The helpers of rustls parse the peer's certificate with webpki, which refuses X.509 v1 and critical policies. Only
//! the public key is therefore passed to them.

use super::rules::Role;
use super::store::{Stores, system_certificates};
use super::trust::Trust;
use super::{TlsError, certificate};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, PeerMisbehaved, RootCertStore, SignatureScheme,
};
use webpki::RawPublicKeyEntity;

/// Verifies the certificates of servers.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    trust: Trust,
    algorithms: WebPkiSupportedAlgorithms,
    verify_hostname: bool,
    /// Public CAs always write alternative names, so only a private trust store gets the fallback.
    accepts_common_name: bool,
    /// If set, webpki must accept the certificate as well.
    webpki_roots: Option<RootCertStore>,
}

/// Verifies the certificates of clients.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    trust: Trust,
    algorithms: WebPkiSupportedAlgorithms,
    /// Java clients send only a certificate whose chain has one of these issuers.
    issuers: Vec<DistinguishedName>,
    required: bool,
}

/// Checks a server's certificate as kqd and kq do at the time `now`. Each of `names` must be an alternative name.
///
/// # Errors
/// Fails if no certificate in `trusted` vouches for it, or if it is not valid for that time or those names.
pub fn verify_server_certificate(
    certificate_der: &[u8],
    trusted: Vec<CertificateDer<'static>>,
    names: &[ServerName<'_>],
    now: UnixTime,
) -> Result<(), Error> {
    Trust::new(trusted).verify(certificate_der, &[], Role::Server, now)?;
    for name in names {
        certificate::check_hostname(certificate_der, name, false)?;
    }
    Ok(())
}

impl ServerVerifier {
    pub(crate) fn new(
        stores: &Stores,
        provider: &CryptoProvider,
        verify_hostname: bool,
    ) -> Result<ServerVerifier, TlsError> {
        Ok(ServerVerifier {
            trust: trust(stores)?,
            algorithms: provider.signature_verification_algorithms,
            verify_hostname,
            accepts_common_name: stores.trusted.is_some(),
            webpki_roots: None,
        })
    }

    /// Also refuses the certificates that webpki refuses.
    pub(crate) fn with_webpki(self) -> ServerVerifier {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(self.trust.certificates().cloned());
        ServerVerifier { webpki_roots: Some(roots), ..self }
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.trust.verify(end_entity, intermediates, Role::Server, now)?;
        if self.verify_hostname {
            certificate::check_hostname(end_entity, server_name, self.accepts_common_name)?;
        }
        if let Some(roots) = &self.webpki_roots {
            let parsed = ParsedCertificate::try_from(end_entity)?;
            verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, self.algorithms.all)?;
            if self.verify_hostname {
                verify_server_name(&parsed, server_name)?;
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature_with_raw_key(message, &public_key(cert)?, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(message, &public_key(cert)?, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ClientVerifier {
    pub(crate) fn new(stores: &Stores, provider: &CryptoProvider, required: bool) -> Result<ClientVerifier, TlsError> {
        let trust = trust(stores)?;
        let parsed = trust.certificates().filter_map(|der| certificate::parse(der));
        let issuers = parsed.map(|parsed| DistinguishedName::from(parsed.subject().as_raw().to_vec())).collect();
        Ok(ClientVerifier { trust, algorithms: provider.signature_verification_algorithms, issuers, required })
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.issuers
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.trust.verify(end_entity, intermediates, Role::Client, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature_with_raw_key(message, &public_key(cert)?, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(message, &public_key(cert)?, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn trust(stores: &Stores) -> Result<Trust, TlsError> {
    stores.trusted.clone().map_or_else(system_certificates, Ok).map(Trust::new)
}

fn public_key(certificate_der: &[u8]) -> Result<SubjectPublicKeyInfoDer<'static>, CertificateError> {
    let parsed = certificate::parse(certificate_der).ok_or(CertificateError::BadEncoding)?;
    Ok(SubjectPublicKeyInfoDer::from(parsed.public_key().raw.to_vec()))
}

/// In TLS 1.2 a scheme does not fix the curve, so it can stand for several algorithms.
fn verify_tls12_signature_with_raw_key(
    message: &[u8],
    key: &SubjectPublicKeyInfoDer<'_>,
    signature: &DigitallySignedStruct,
    supported: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let key = RawPublicKeyEntity::try_from(key).map_err(|_| CertificateError::BadEncoding)?;
    let mapping = supported.mapping.iter().find(|(scheme, _)| *scheme == signature.scheme);
    let (_, algorithms) = mapping.ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
    if algorithms.iter().any(|algorithm| key.verify_signature(*algorithm, message, signature.signature()).is_ok()) {
        return Ok(HandshakeSignatureValid::assertion());
    }
    Err(CertificateError::BadSignature.into())
}
