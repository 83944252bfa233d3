//! Fields of X.509 certificates: the subject as Java prints it, alternative names, the common name and the expiry.

use super::der;
use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, ServerName};
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::net::IpAddr;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

/// The attribute types that RFC 2253 prints by name.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];
/// The tags of UTF8String, PrintableString, TeletexString, IA5String and GeneralString.
const BYTE_STRINGS: [u32; 5] = [12, 19, 20, 22, 27];
const BMP_STRING: u32 = 30;

pub(super) fn parse(certificate_der: &[u8]) -> Option<X509Certificate<'_>> {
    x509_parser::parse_x509_certificate(certificate_der).ok().map(|(_, certificate)| certificate)
}

/// The subject of a certificate in RFC 2253 form, as Java's `X500Principal.getName()` returns it. Kafka's ACLs name
/// principals in this form. `None` if the bytes are not a certificate.
pub fn subject(certificate_der: &[u8]) -> Option<String> {
    parse(certificate_der).map(|certificate| rfc2253(certificate.subject()))
}

/// The subject and expiry, in milliseconds since the Unix epoch, of the first certificate of `chain` and of the chain's
/// issuers, which may be in `trusted`. A renewed CA may be listed beside its old certificate, so the later one counts.
pub fn expiries(chain: &[CertificateDer<'_>], trusted: &[CertificateDer<'_>]) -> Vec<(String, i64)> {
    let chain: Vec<_> = chain.iter().filter_map(|der| parse(der)).collect();
    let trusted: Vec<_> = trusted.iter().filter_map(|der| parse(der)).collect();
    let Some((leaf, intermediates)) = chain.split_first() else { return Vec::new() };
    let issuer_names: BTreeSet<&[u8]> = chain.iter().map(|certificate| certificate.issuer().as_raw()).collect();
    let mut found = vec![leaf];
    for name in issuer_names {
        let named = intermediates.iter().chain(&trusted).filter(|issuer| issuer.subject().as_raw() == name);
        found.extend(named.max_by_key(|issuer| issuer.validity().not_after.timestamp()));
    }
    found.iter().map(|found| (rfc2253(found.subject()), found.validity().not_after.timestamp() * 1000)).collect()
}

/// The subject alternative names, each with its type.
pub(super) fn alternative_names(certificate_der: &[u8]) -> BTreeSet<String> {
    let Some(certificate) = parse(certificate_der) else { return BTreeSet::new() };
    general_names(&certificate).iter().map(ToString::to_string).collect()
}

/// Checks that an alternative name, or optionally the [`fallback_hostname`], stands for `expected`.
pub(super) fn check_hostname(
    certificate_der: &[u8],
    expected: &ServerName<'_>,
    accepts_common_name: bool,
) -> Result<(), CertificateError> {
    let certificate = parse(certificate_der).ok_or(CertificateError::BadEncoding)?;
    let names = general_names(&certificate);
    let host = expected.to_str();
    let is_listed = names.iter().any(|name| match (name, expected) {
        (GeneralName::DNSName(pattern), ServerName::DnsName(_)) => hostname_matches(pattern, &host),
        (GeneralName::IPAddress(bytes), ServerName::IpAddress(ip)) => address(bytes) == Some(IpAddr::from(*ip)),
        _ => false,
    });
    let is_common_name = accepts_common_name
        && matches!(expected, ServerName::DnsName(_))
        && fallback_hostname(&certificate).is_some_and(|pattern| hostname_matches(&pattern, &host));
    if is_listed || is_common_name {
        return Ok(());
    }
    let presented = names.iter().filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(format!("DnsName({name:?})")),
        GeneralName::IPAddress(bytes) => address(bytes).map(|ip| format!("IpAddress({ip})")),
        _ => None,
    });
    Err(CertificateError::NotValidForNameContext { expected: expected.to_owned(), presented: presented.collect() })
}

/// The most specific common name, if there is no DNS name among the alternative names. Java takes it for one.
pub(super) fn fallback_hostname(certificate: &X509Certificate<'_>) -> Option<String> {
    if general_names(certificate).iter().any(|name| matches!(name, GeneralName::DNSName(_))) {
        return None;
    }
    certificate.subject().iter_common_name().last().and_then(text)
}

fn hostname_matches(pattern: &str, host: &str) -> bool {
    let host = host.strip_suffix('.').unwrap_or(host);
    match pattern.strip_prefix("*.") {
        Some(domain) => host.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain)),
        None => pattern.eq_ignore_ascii_case(host),
    }
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

fn general_names<'a>(certificate: &X509Certificate<'a>) -> Vec<GeneralName<'a>> {
    let extension = certificate.subject_alternative_name().ok().flatten();
    extension.map(|extension| extension.value.general_names.clone()).unwrap_or_default()
}

pub(super) fn rfc2253(name: &X509Name<'_>) -> String {
    let mut parts: Vec<String> =
        name.iter_rdn().map(|rdn| rdn.iter().map(format_attribute).collect::<Vec<_>>().join("+")).collect();
    parts.reverse();
    parts.join(",")
}

fn format_attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    let oid = attribute.attr_type().to_id_string();
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == oid).map(|(_, keyword)| *keyword);
    if let (Some(keyword), Some(text)) = (keyword, text(attribute)) {
        return format!("{keyword}={}", escape(&text));
    }
    let value = attribute.attr_value();
    let tag = ((value.header.class() as u8) << 6) | (u8::from(value.header.is_constructed()) << 5);
    let mut printed = format!("{}=#", keyword.unwrap_or(oid.as_str()));
    for byte in der::encode(tag | value.tag().0 as u8, &[value.data]) {
        let _ = write!(printed, "{byte:02x}");
    }
    printed
}

/// The value, if it is a string. Java 17 replaces whatever is not UTF-8, which gives different names one principal.
fn text(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let tag = attribute.attr_value().tag().0;
    let bytes = attribute.attr_value().data;
    if tag == BMP_STRING {
        let units: Vec<u16> = bytes.as_chunks::<2>().0.iter().map(|pair| u16::from_be_bytes(*pair)).collect();
        return String::from_utf16(&units).ok();
    }
    BYTE_STRINGS.contains(&tag).then(|| match std::str::from_utf8(bytes) {
        Ok(text) => text.to_owned(),
        Err(_) => bytes.iter().copied().map(char::from).collect(),
    })
}

fn escape(value: &str) -> String {
    let blanks = [' ', '\r'];
    let inner = value.len() - value.trim_start_matches(blanks).len()..value.trim_end_matches(blanks).len();
    let mut escaped = String::new();
    for (at, c) in value.char_indices() {
        if c == '\0' {
            escaped.push_str("\\00");
            continue;
        }
        if ",=+<>#;\"\\".contains(c) || !inner.contains(&at) {
            escaped.push('\\');
        }
        escaped.push(c);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;
    use x509_parser::prelude::FromDer;

    /// The expected names are the output of `new X500Principal(der).getName()` on Java 17, except the last two.
    #[test]
    fn names_are_printed_as_java_prints_them() {
        for (hex, expected) in [
            (
                "302f310b3009060355040613024445310d300b060355040a0c04612c20623111300f06035504030c085a6fc3ab20e69d8e",
                r"CN=Zoë 李,O=a\, b,C=DE",
            ),
            ("301b3119301706035504030c10202023613d2b3c3e3b225c2062002f20", r#"CN=\ \ \#a\=\+\<\>\;\"\\ b\00/\ "#),
            (
                "302c310a300806035504030c01613112301006092a864886f70d0109011603614062310a30080603550405130137",
                "2.5.4.5=#130137,1.2.840.113549.1.9.1=#1603614062,CN=a",
            ),
            (
                "30303111300f060a0992268993f22c640119160178311b3008060355040b0c0175300f060a0992268993f22c6401010c0169",
                "OU=u+UID=i,DC=x",
            ),
            ("3024310a30080603550408130173310a3008060355040713016c310a30080603550409130174", "STREET=t,L=l,ST=s"),
            ("300f310d300b06035504031c0400000061", "CN=#1c0400000061"),
            ("300d310b300906035504030c022020", r"CN=\ \ "),
            ("300f310d300b06035504031e04006100eb", "CN=aë"),
            ("300d310b30090603550403140261eb", "CN=aë"),
        ] {
            let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
            let bytes: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();
            assert_eq!(rfc2253(&X509Name::from_der(&bytes).unwrap().1), expected);
        }
        assert_eq!(subject(b"not a certificate"), None);
    }
}
