//! The checks of single certificates that AWS-LC's path validation lacks: Java's rules, and weak algorithms.

use super::aws_lc::X509;
use super::certificate;
use super::error::refusal;
use aws_lc_sys as sys;
use rustls::CertificateError;
use rustls::pki_types::UnixTime;
use std::net::IpAddr;
use std::time::Duration;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, GeneralSubtree, ParsedExtension};
use x509_parser::oid_registry::OID_PKCS1_RSASSAPSS;
use x509_parser::signature_algorithm::RsaSsaPssParams;
use x509_parser::time::ASN1Time;
use x509_parser::x509::X509Version;

/// The extended key usages for server-gated cryptography, which Java accepts in place of serverAuth.
const SERVER_GATED: [&str; 2] = ["1.3.6.1.4.1.311.10.3.3", "2.16.840.1.113730.4.1"];
/// The extensions that may be critical in Java.
const PROCESSED_EXTENSIONS: [&str; 9] = [
    "2.5.29.15", // keyUsage
    "2.5.29.17", // subjectAltName
    "2.5.29.19", // basicConstraints
    "2.5.29.30", // nameConstraints
    "2.5.29.32", // certificatePolicies
    "2.5.29.33", // policyMappings
    "2.5.29.36", // policyConstraints
    "2.5.29.37", // extKeyUsage
    "2.5.29.54", // inhibitAnyPolicy
];
/// SHA-256, SHA-384 and SHA-512.
const STRONG_DIGESTS: [&str; 3] = ["2.16.840.1.101.3.4.2.1", "2.16.840.1.101.3.4.2.2", "2.16.840.1.101.3.4.2.3"];

/// The side of the connection that a certificate stands for.
#[derive(Clone, Copy)]
pub(super) enum Role {
    Client,
    Server,
}

/// A certificate as x509-parser and AWS-LC read it.
pub(super) struct Parsed<'a> {
    pub der: &'a [u8],
    pub fields: X509Certificate<'a>,
    pub x509: X509,
}

impl<'a> Parsed<'a> {
    pub(crate) fn new(der: &'a [u8]) -> Option<Parsed<'a>> {
        Some(Parsed { der, fields: certificate::parse(der)?, x509: X509::parse(der)? })
    }
}

pub(super) fn check_validity(fields: &X509Certificate<'_>, now: UnixTime) -> Result<(), CertificateError> {
    let unix = |time: ASN1Time| UnixTime::since_unix_epoch(Duration::from_secs(time.timestamp().max(0).unsigned_abs()));
    let not_before = unix(fields.validity().not_before);
    let not_after = unix(fields.validity().not_after);
    if now > not_after {
        return Err(CertificateError::ExpiredContext { time: now, not_after });
    }
    if now < not_before {
        return Err(CertificateError::NotValidYetContext { time: now, not_before });
    }
    Ok(())
}

pub(super) fn check_key(parsed: &Parsed<'_>) -> Result<(), CertificateError> {
    let key = match parsed.x509.key_type() {
        Some((sys::EVP_PKEY_RSA | sys::EVP_PKEY_RSA_PSS, bits @ ..2048)) => format!("a weak {bits}-bit RSA key"),
        Some((sys::EVP_PKEY_EC, bits @ ..256)) => format!("a weak {bits}-bit EC key"),
        Some((sys::EVP_PKEY_DSA, _)) => "a weak DSA key".to_owned(),
        Some(_) => return Ok(()),
        None => format!("a key of the unsupported type {}", parsed.fields.public_key().algorithm.algorithm),
    };
    let hint = "use RSA with at least 2048 bits, EC on P-256, P-384 or P-521, or Ed25519";
    Err(refusal(format!("is refused, because {} has {key} (hint: {hint})", subject(&parsed.fields))))
}

pub(super) fn check_digest(parsed: &Parsed<'_>) -> Result<(), CertificateError> {
    let algorithm = &parsed.fields.signature_algorithm;
    let has_strong_pss_digest = || {
        let Some(Ok(parameters)) = algorithm.parameters.as_ref().map(RsaSsaPssParams::try_from) else { return false };
        let digest = parameters.hash_algorithm_oid().to_id_string();
        STRONG_DIGESTS.contains(&digest.as_str())
    };
    let digest = match parsed.x509.signature_digest() {
        sys::NID_md2 | sys::NID_md4 => "MD2 or MD4",
        sys::NID_md5 => "MD5",
        sys::NID_sha1 => "SHA-1",
        sys::NID_sha224 => "SHA-224",
        _ if algorithm.algorithm == OID_PKCS1_RSASSAPSS && !has_strong_pss_digest() => "SHA-1 or SHA-224 in RSASSA-PSS",
        _ => return Ok(()),
    };
    let subject = subject(&parsed.fields);
    Err(refusal(format!("is refused, because {subject} is signed with {digest} (hint: issue it again with SHA-256)")))
}

/// Checks that a trusted certificate may issue others. X.509 v1 cannot say that it is a CA's, so Java assumes so.
pub(super) fn check_anchor(fields: &X509Certificate<'_>) -> Result<(), CertificateError> {
    if fields.version() == X509Version::V1 { Ok(()) } else { check_intermediate(fields) }
}

pub(super) fn check_intermediate(fields: &X509Certificate<'_>) -> Result<(), CertificateError> {
    let missing = if !fields.is_ca() {
        "CA:TRUE in its basic constraints"
    } else if !fields.key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.key_cert_sign())) {
        "keyCertSign in its key usage"
    } else {
        return Ok(());
    };
    Err(refusal(format!(
        "is not signed by a trusted CA: the issuer {} lacks {missing} (hint: have a CA issue it)",
        subject(fields)
    )))
}

pub(super) fn check_usage(leaf: &X509Certificate<'_>, role: Role) -> Result<(), CertificateError> {
    if !leaf.key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.digital_signature())) {
        return Err(refusal("lacks digitalSignature in its key usage (hint: issue it again with that usage)"));
    }
    let purposes = leaf.extended_key_usage().map_err(|_| CertificateError::BadEncoding)?;
    let has_purpose = purposes.map(|extension| extension.value).is_none_or(|purposes| match role {
        Role::Client => purposes.any || purposes.client_auth,
        Role::Server => {
            let is_gated = purposes.other.iter().any(|oid| SERVER_GATED.contains(&oid.to_id_string().as_str()));
            purposes.any || purposes.server_auth || is_gated
        }
    });
    if !has_purpose {
        return Err(CertificateError::InvalidPurpose);
    }
    let has_type = leaf.extensions().iter().all(|extension| match (extension.parsed_extension(), role) {
        (ParsedExtension::NSCertType(types), Role::Client) => types.ssl_client(),
        (ParsedExtension::NSCertType(types), Role::Server) => types.ssl_server(),
        _ => true,
    });
    if has_type { Ok(()) } else { Err(refusal("has the wrong nsCertType (hint: issue it again without one)")) }
}

/// Java also refuses critical policies that have qualifiers, because it does not process those.
pub(super) fn check_critical_extensions(fields: &X509Certificate<'_>) -> Result<(), CertificateError> {
    for extension in fields.extensions().iter().filter(|extension| extension.critical) {
        let oid = extension.oid.to_id_string();
        let has_qualifiers = matches!(extension.parsed_extension(), ParsedExtension::CertificatePolicies(policies)
            if policies.iter().any(|policy| policy.policy_qualifiers.is_some()));
        if has_qualifiers || !PROCESSED_EXTENSIONS.contains(&oid.as_str()) {
            return Err(refusal(format!(
                "is refused, because {} has the unsupported critical extension {oid} (hint: make it non-critical)",
                subject(fields)
            )));
        }
    }
    Ok(())
}

/// Applies a CA's constraints on DNS names to a common name that could be a hostname. Unlike AWS-LC, Java counts names
/// without a dot, so a CA for example.com cannot issue CN=admin.
pub(super) fn check_common_name(leaf: &X509Certificate<'_>, ca: &X509Certificate<'_>) -> Result<(), CertificateError> {
    let is_label = |label: &str| {
        label.starts_with(|c| c != '-') && label.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '*'))
    };
    let is_hostname = |name: &String| name.split('.').all(is_label) && name.parse::<IpAddr>().is_err();
    let Some(name) = certificate::fallback_hostname(leaf).filter(is_hostname) else { return Ok(()) };
    let Some(constraints) = ca.name_constraints().map_err(|_| CertificateError::BadEncoding)? else { return Ok(()) };
    let permitted = dns_matches(&name, constraints.value.permitted_subtrees.as_deref().unwrap_or_default());
    let excluded = dns_matches(&name, constraints.value.excluded_subtrees.as_deref().unwrap_or_default());
    if (permitted.is_empty() || permitted.contains(&true)) && !excluded.contains(&true) {
        return Ok(());
    }
    Err(refusal(format!(
        "has the common name {name}, which the name constraints of {} forbid (hint: add a permitted DNS name to it)",
        subject(ca)
    )))
}

/// For each DNS subtree, whether it contains `name`.
fn dns_matches(name: &str, subtrees: &[GeneralSubtree<'_>]) -> Vec<bool> {
    let name = format!(".{}", name.to_ascii_lowercase());
    let contains = |subtree: &GeneralSubtree<'_>| {
        let GeneralName::DNSName(domain) = subtree.base else { return None };
        let suffix = format!(".{}", domain.trim_start_matches('.').to_ascii_lowercase());
        Some(domain.is_empty() || name.ends_with(&suffix))
    };
    subtrees.iter().filter_map(contains).collect()
}

fn subject(fields: &X509Certificate<'_>) -> String {
    certificate::rfc2253(fields.subject())
}
