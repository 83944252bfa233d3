//! TLS errors, and explanations of failed handshakes.

use rustls::pki_types::UnixTime;
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, OtherError};
use std::fmt;
use std::sync::Arc;

/// A key store, trust store or TLS setting that cannot be used. The message contains no secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsError(pub(super) String);

impl fmt::Display for TlsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&printable(&self.0))
    }
}

impl std::error::Error for TlsError {}

/// A reason to refuse a certificate for which rustls has no variant. `problem` continues "the peer's certificate".
pub(super) fn refusal(problem: impl Into<String>) -> CertificateError {
    CertificateError::Other(OtherError(Arc::new(TlsError(problem.into()))))
}

/// Explains a TLS failure in one line. "The peer" is the other side of the connection, whether client or server.
pub fn explain(error: &Error) -> String {
    let text = match error {
        Error::InvalidCertificate(error) => explain_certificate(error),
        Error::AlertReceived(alert) => explain_alert(*alert),
        Error::NoCertificatesPresented => {
            "the peer sent no certificate (hint: the client needs a key store whose CA this side trusts)".into()
        }
        Error::InvalidMessage(InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion) => {
            "the peer does not use TLS (hint: check that both sides have the same security protocol)".into()
        }
        Error::PeerIncompatible(reason) => format!(
            "the peer has no TLS version or cipher suite in common with this side: {reason:?} (hint: check \
             ssl.enabled.protocols and ssl.cipher.suites)"
        ),
        other => other.to_string(),
    };
    printable(&text)
}

fn explain_certificate(error: &CertificateError) -> String {
    // Libraries that set up TLS themselves verify with webpki. Its errors are recognized by name.
    let is = |name: &str| matches!(error, CertificateError::Other(other) if format!("{other:?}").contains(name));
    let problem = match error {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "is not signed by a trusted CA (hint: add the certificate of its CA to the trust store)".into()
        }
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("expired at {} (hint: renew it, or check the clock)", date(*not_after))
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!("is not valid until {} (hint: check the clock)", date(*not_before))
        }
        CertificateError::Expired => "has expired (hint: renew it, or check the clock)".into(),
        CertificateError::NotValidYet => "is not valid yet (hint: check the clock)".into(),
        CertificateError::NotValidForNameContext { expected, presented } => format!(
            "is not valid for the hostname {}; its subject alternative names are [{}] (hint: connect by one of them, \
             or add the hostname to the certificate)",
            expected.to_str(),
            presented.join(", ")
        ),
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "has the wrong extended key usage (hint: a server needs serverAuth, a client clientAuth, and a node both)"
                .into()
        }
        CertificateError::Other(other) if other.0.is::<TlsError>() => other.0.to_string(),
        _ if is("UnsupportedCertVersion") => {
            "is X.509 v1, which is not supported (hint: issue it again with an extension such as subjectAltName)".into()
        }
        _ if is("CaUsedAsEndEntity") => {
            "is a CA certificate that is not in the trust store (hint: add it to the trust store)".into()
        }
        other => format!("is invalid: {other}"),
    };
    format!("the peer's certificate {problem}")
}

fn explain_alert(alert: AlertDescription) -> String {
    let reason = match alert {
        AlertDescription::CertificateRequired => "requires a client certificate (hint: configure a key store)",
        AlertDescription::CertificateExpired => "rejected this side's certificate as expired (hint: renew it)",
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            "does not trust the CA of this side's certificate (hint: add that CA to the peer's trust store)"
        }
        AlertDescription::BadCertificate
        | AlertDescription::CertificateUnknown
        | AlertDescription::UnsupportedCertificate => {
            "rejected this side's certificate, or got none (hint: check its CA, names and expiry, and the peer's log)"
        }
        AlertDescription::ProtocolVersion => "has no TLS version in common (hint: check ssl.enabled.protocols)",
        _ => "ended the TLS session (hint: check ssl.cipher.suites, the key store and the peer's log)",
    };
    format!("the peer sent the alert {alert:?}: it {reason}")
}

fn date(time: UnixTime) -> String {
    let seconds = i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
    jiff::Timestamp::from_second(seconds).unwrap_or(jiff::Timestamp::MAX).to_string()
}

/// Names in certificates and files may hold line breaks and terminal control codes.
fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}
