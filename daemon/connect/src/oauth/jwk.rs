//! Parses a key set (RFC 7517) as providers publish it, and selects the keys for a token.

use super::endpoint::parse_json;
use base64::Engine;
use base64::alphabet::URL_SAFE;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use jsonwebtoken::{Algorithm, DecodingKey, Header};
use kq_config::excerpt;
use serde_json::Value;
use x509_parser::public_key::PublicKey;

/// How many keys are tried for one token. Signatures are verified on the event loop.
const CANDIDATE_KEYS_MAX: usize = 4;
/// The starts of the names of key encryption algorithms (RFC 7518, section 4.1).
const ENCRYPTION_ALGORITHMS: [&str; 3] = ["RSA1_5", "RSA-OAEP", "ECDH-"];
const LENIENT_BASE64: GeneralPurpose = GeneralPurpose::new(
    &URL_SAFE,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

#[derive(Debug)]
pub(crate) struct SigningKey {
    id: Option<String>,
    /// `x5t` and `x5t#S256`, by which some providers' tokens name the key.
    thumbprints: Vec<String>,
    /// The only algorithm for which the key may be used, if it names one.
    algorithm: Option<Algorithm>,
    key: DecodingKey,
}

/// Returns the keys that can verify signatures.
///
/// # Errors
/// Fails if there is none.
pub(crate) fn parse(json: &[u8]) -> Result<Vec<SigningKey>, String> {
    let set = parse_json(json)?;
    let all = set["keys"].as_array().ok_or(match set["jwks_uri"].is_string() {
        true => "it is the provider's discovery document, whose jwks_uri is the URL of the key set",
        false => "it has no array named keys",
    })?;
    let keys: Vec<SigningKey> = all.iter().filter_map(signing_key).collect();
    if keys.is_empty() {
        let first = all.first().map(|jwk| format!("; the first key has kty {} and use {}", jwk["kty"], jwk["use"]));
        let first = excerpt(&first.unwrap_or_default());
        return Err(format!("it has no RSA, P-256, P-384 or Ed25519 key for signatures{first}"));
    }
    Ok(keys)
}

/// The keys that may have signed a token with this header: those that it names, or else those that it cannot name.
pub(crate) fn candidates(keys: &[SigningKey], header: &Header) -> Vec<DecodingKey> {
    let select = |is_wanted: &dyn Fn(&SigningKey) -> bool| -> Vec<DecodingKey> {
        keys.iter()
            .filter(|key| {
                key.key.family() == header.alg.family() && key.algorithm.is_none_or(|only| only == header.alg)
            })
            .filter(|key| is_wanted(key))
            .take(CANDIDATE_KEYS_MAX)
            .map(|key| key.key.clone())
            .collect()
    };
    let named = select(&|key: &SigningKey| match &header.kid {
        Some(id) => key.id.as_ref() == Some(id),
        None => header.x5t.iter().chain(&header.x5t_s256).any(|thumbprint| key.thumbprints.contains(thumbprint)),
    });
    if named.is_empty() { select(&|key: &SigningKey| header.kid.is_none() || key.id.is_none()) } else { named }
}

/// Returns `None` for a key of another type or purpose, which RFC 7517, section 5, says to ignore.
fn signing_key(jwk: &Value) -> Option<SigningKey> {
    let text = |name: &str| jwk[name].as_str().filter(|text| !text.is_empty());
    let operations = jwk["key_ops"].as_array().filter(|all| !all.is_empty());
    let is_for_encryption = |name: &str| ENCRYPTION_ALGORITHMS.iter().any(|start| name.starts_with(start));
    if operations.is_some_and(|all| !all.iter().any(|operation| operation == "verify"))
        || text("use").is_some_and(|purpose| purpose != "sig")
        || text("alg").is_some_and(is_for_encryption)
    {
        return None;
    }
    let bytes = |name: &str| decode(text(name)?);
    let point = |length: usize| -> Option<DecodingKey> {
        let x = coordinate(&bytes("x")?, length)?;
        let y = coordinate(&bytes("y")?, length)?;
        // Despite its name, this function takes an uncompressed point.
        Some(DecodingKey::from_ec_der(&[vec![4], x, y].concat()))
    };
    let key = match (text("kty")?, text("crv")) {
        ("RSA", _) if text("n").is_none() => certificate_key(&decode(jwk["x5c"][0].as_str()?)?)?,
        ("RSA", _) => DecodingKey::from_rsa_raw_components(&bytes("n")?, &bytes("e")?),
        ("EC", Some("P-256")) => point(32)?,
        ("EC", Some("P-384")) => point(48)?,
        ("OKP", Some("Ed25519")) => DecodingKey::from_ed_der(&bytes("x")?),
        _ => return None,
    };
    Some(SigningKey {
        id: text("kid").map(str::to_owned),
        thumbprints: ["x5t", "x5t#S256"].into_iter().filter_map(text).map(str::to_owned).collect(),
        // A name that is not registered, such as RSA256, restricts nothing.
        algorithm: text("alg").and_then(|name| name.parse().ok()),
        key,
    })
}

/// Like Kafka, accepts both base64 alphabets, padding and line breaks.
fn decode(text: &str) -> Option<Vec<u8>> {
    let text: String = text.split_ascii_whitespace().collect();
    LENIENT_BASE64.decode(text.replace('+', "-").replace('/', "_")).ok()
}

/// Restores the fixed length of a number that was written with a sign byte, or without its leading zeros.
fn coordinate(number: &[u8], length: usize) -> Option<Vec<u8>> {
    let digits = super::signature::without_leading_zeros(number);
    let mut padded = vec![0; length.checked_sub(digits.len())?];
    padded.extend_from_slice(digits);
    Some(padded)
}

/// The RSA key of a certificate. The key set vouches for it, so the certificate itself is not checked.
fn certificate_key(der: &[u8]) -> Option<DecodingKey> {
    let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
    let PublicKey::RSA(key) = certificate.public_key().parsed().ok()? else { return None };
    Some(DecodingKey::from_rsa_raw_components(key.modulus, key.exponent))
}
