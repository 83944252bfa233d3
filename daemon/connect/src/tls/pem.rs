//! Reads certificates and private keys in PEM. Like Kafka, it does not need line breaks, which properties files lose.

use super::{pkcs7, pkcs12};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use encoding_rs::UTF_8;
use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

pub(super) const BEGIN: &str = "-----BEGIN ";

/// The text of a file in UTF-8, UTF-16 or a legacy encoding. Only its ASCII characters matter.
pub(super) fn text(bytes: &[u8]) -> String {
    let (text, _, _) = UTF_8.decode(bytes);
    normalize(&text)
}

/// All certificates, in order.
pub(super) fn certificates(text: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let text = normalize(text);
    check_dashes(&text)?;
    let mut certificates = Vec::new();
    for (label, body) in sections(&text).filter(|(label, _)| matches!(*label, "CERTIFICATE" | "PKCS7" | "CMS")) {
        let bytes = decode(body)?;
        // Some CAs label a bundle as a certificate.
        if label == "CERTIFICATE" && !pkcs7::is_bundle(&bytes) {
            certificates.push(CertificateDer::from(bytes));
        } else {
            certificates.extend(pkcs7::certificates(&bytes)?);
        }
    }
    Ok(certificates)
}

/// The first private key: PKCS#8, possibly encrypted, PKCS#1 or SEC1.
pub(super) fn key(text: &str, password: Option<&str>) -> Result<Option<PrivateKeyDer<'static>>, String> {
    let text = normalize(text);
    check_dashes(&text)?;
    let section = sections(&text).find(|(label, _)| label.ends_with("PRIVATE KEY"));
    let Some((label, body)) = section else { return Ok(None) };
    let bytes = || decode(body);
    let convert = "(hint: convert it with openssl pkcs8 -topk8)";
    Ok(Some(match label {
        _ if body.contains("DEK-Info") => return Err(format!("the key has OpenSSL's legacy encryption {convert}")),
        "PRIVATE KEY" => PrivateKeyDer::Pkcs8(bytes()?.into()),
        "RSA PRIVATE KEY" => PrivateKeyDer::Pkcs1(bytes()?.into()),
        "EC PRIVATE KEY" => PrivateKeyDer::Sec1(bytes()?.into()),
        "ENCRYPTED PRIVATE KEY" => {
            let password = password.ok_or("the key is encrypted (hint: set ssl.key.password)")?;
            let key = decrypt(&bytes()?, password).ok_or(
                "the key cannot be decrypted (hint: check ssl.key.password, and that the cipher is AES or 3DES)",
            )?;
            PrivateKeyDer::Pkcs8(key.into())
        }
        _ => return Err(format!("the key is not in PKCS#8, PKCS#1 or SEC1 format {convert}")),
    }))
}

/// Refuses a BEGIN line whose dashes were cut off or replaced, because its section would be skipped silently.
pub(super) fn check_dashes(text: &str) -> Result<(), String> {
    let is_dash = |c: char| matches!(c, '-' | '\u{2010}'..='\u{2015}' | '\u{2212}');
    for (at, word) in text.match_indices("BEGIN ") {
        let before = &text[..at];
        let after = &text[at + word.len()..];
        let rest = after.trim_start_matches(|c: char| c.is_ascii_uppercase() || c == ' ');
        let label = &after[..after.len() - rest.len()];
        let is_marker = (label == "CERTIFICATE" || label.ends_with("PRIVATE KEY")) && rest.starts_with(is_dash);
        if is_marker && !(before.ends_with("-----") && rest.starts_with("-----")) {
            return Err("a BEGIN line has typographic or missing dashes (hint: write five hyphens on each side)".into());
        }
    }
    Ok(())
}

/// Undoes the changes of web pages and editors: typographic spaces, invisible characters, and the NUL characters of
/// UTF-16 without a byte order mark.
fn normalize(text: &str) -> String {
    let is_invisible = |c: char| matches!(c, '\0' | '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}');
    text.chars().filter(|c| !is_invisible(*c)).map(|c| if c.is_whitespace() { ' ' } else { c }).collect()
}

/// The label of each section, and the text between that label and the next section.
fn sections(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split(BEGIN).skip(1).filter_map(|section| section.split_once("-----"))
}

fn decode(body: &str) -> Result<Vec<u8>, String> {
    let base64 = body.split_once("-----END ").map(|(base64, _)| base64.split_whitespace().collect::<String>());
    // The decoder's error is dropped, because it quotes the input.
    let decoded = base64.and_then(|base64| STANDARD.decode(base64).ok());
    decoded.ok_or_else(|| "a PEM section is truncated or is not base64 (hint: copy it again)".to_owned())
}

fn decrypt(encrypted: &[u8], password: &str) -> Option<Vec<u8>> {
    match EncryptedPrivateKeyInfoRef::try_from(encrypted) {
        Ok(info) => info.decrypt(password).ok().map(|key| key.as_bytes().to_vec()),
        Err(_) => pkcs12::decrypt_key(encrypted, password),
    }
}
