//! Validates the JWTs that clients present on OAUTHBEARER listeners. No error quotes any part of a token.

use super::jwks::KeySet;
use super::signature::{is_supported, verified_claims};
use kq_base::types::Millis;
use kq_config::BrokerSettings;
use kq_config::security::OAuthSettings;
use kq_security::sasl::{TokenValidator, ValidToken};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The settings and keys of each OAUTHBEARER listener, by listener index.
#[derive(Debug)]
struct JwtValidator {
    listeners: BTreeMap<usize, (OAuthSettings, Arc<KeySet>)>,
}

/// Loads the key sets of all OAUTHBEARER listeners. Returns `None` if there is no such listener.
///
/// # Errors
/// Fails if a key set cannot be loaded.
pub fn start_validator(settings: &BrokerSettings) -> Result<Option<Arc<dyn TokenValidator>>, String> {
    let mut listeners: BTreeMap<usize, (OAuthSettings, Arc<KeySet>)> = BTreeMap::new();
    for (index, listener) in settings.security.listeners.iter().enumerate() {
        let Some(oauth) = listener.sasl.as_ref().and_then(|sasl| sasl.oauth.as_ref()) else { continue };
        let shared = listeners.values().find(|(other, _)| {
            other.jwks_url == oauth.jwks_url
                && other.refresh_ms == oauth.refresh_ms
                && other.jwks_options == oauth.jwks_options
        });
        let keys = match shared {
            Some((_, keys)) => Arc::clone(keys),
            None => Arc::new(KeySet::start(&oauth.jwks_url, oauth.refresh_ms, oauth.jwks_options.clone())?),
        };
        listeners.insert(index, (oauth.clone(), keys));
    }
    if listeners.is_empty() {
        return Ok(None);
    }
    Ok(Some(Arc::new(JwtValidator { listeners })))
}

impl TokenValidator for JwtValidator {
    fn validate(&self, listener: usize, token: &str, wall_clock: Millis) -> Result<ValidToken, String> {
        let (settings, keys) = self.listeners.get(&listener).ok_or("the listener has no JWKS")?;
        let header = jsonwebtoken::decode_header(token).ok().filter(|header| is_supported(header.alg));
        let header = header.ok_or("the token is not a JWT that is signed with RSA, ES256, ES384 or Ed25519")?;
        let candidates = keys.candidates(&header);
        if let Some(claims) = candidates.iter().find_map(|key| verified_claims(token, header.alg, key)) {
            return check_claims(&claims, settings, wall_clock);
        }
        // A provider may also replace a key under the same id, or use no ids. Then only the token shows the rotation.
        let (why, cause) = match candidates.is_empty() {
            true => {
                ("the JWKS has no key with the token's key id and algorithm", header.kid.as_deref().unwrap_or(token))
            }
            false => ("the token's signature is not valid", token),
        };
        let refresh = if keys.force_refresh(cause, wall_clock) { "; reloading the JWKS" } else { "" };
        Err(format!("{why}{refresh}"))
    }
}

fn check_claims(claims: &Value, settings: &OAuthSettings, now: Millis) -> Result<ValidToken, String> {
    let time = |name: &str| match claims[name].as_f64() {
        Some(seconds) => Ok((seconds * 1000.0) as Millis),
        None => Err(format!("the token has no numeric {name} claim")),
    };
    let skew_ms = settings.clock_skew_seconds.saturating_mul(1000);
    let expires_at = time("exp")?;
    let issued_at = time("iat")?;
    let not_before = if claims["nbf"].is_null() { issued_at } else { time("nbf")?.max(issued_at) };
    let accepted_until = expires_at.saturating_add(skew_ms);
    if now >= accepted_until {
        return Err("the token has expired".to_owned());
    }
    if now.saturating_add(skew_ms) < not_before {
        return Err("the token is not valid yet (hint: check the clocks of the broker and the issuer)".to_owned());
    }
    if settings.issuer.as_deref().is_some_and(|issuer| claims["iss"].as_str() != Some(issuer)) {
        return Err("the token's issuer is not sasl.oauthbearer.expected.issuer".to_owned());
    }
    let audiences = claims["aud"].as_array().map_or(std::slice::from_ref(&claims["aud"]), Vec::as_slice);
    let is_expected = |audience: &str| settings.audiences.iter().any(|expected| expected == audience);
    if !settings.audiences.is_empty() && !audiences.iter().filter_map(Value::as_str).any(is_expected) {
        return Err("the token has no audience that is in sasl.oauthbearer.expected.audience".to_owned());
    }
    let subject = claims[settings.sub_claim.as_str()].as_str().map(str::trim).filter(|subject| !subject.is_empty());
    let subject = subject.ok_or_else(|| format!("the token has no user name in its {} claim", settings.sub_claim))?;
    // A token that only the clock skew admits still needs a session with a positive lifetime.
    let expires_at = if expires_at > now { expires_at } else { accepted_until };
    Ok(ValidToken { subject: subject.to_owned(), expires_at })
}
