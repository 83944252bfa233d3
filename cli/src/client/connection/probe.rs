//! Finds out whether a listener requires SASL or lacks TLS. A probe uses its own connection and sends no SASL
//! credentials.

use super::security::{SECURITY_PROTOCOL_MISMATCH, Security, unauthenticated};
use super::{Link, Settings};
use kq::api::sasl_handshake::{SaslHandshake, SaslHandshakeRequest};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_config::excerpt;
use std::time::Instant;

/// Returns a failure if the listener requires SASL and `settings` have none. Such a listener answers ApiVersions, and
/// closes the connection at the next request without giving a reason.
pub(crate) fn missing_sasl(host: &str, port: u16, settings: &Settings, deadline: Instant) -> Option<Failure> {
    let config = settings.security.config();
    if config.sasl.is_some() {
        return None;
    }
    let deadline = deadline.min(Instant::now() + settings.connect_timeout);
    let mut link = Link::open(host, port, settings, deadline).ok()?;
    let offered = mechanisms(&mut link, deadline)?;
    let protocol = if config.tls.is_some() { "SASL_SSL" } else { "SASL_PLAINTEXT" };
    let message = format!("{} requires a SASL login, with {offered}", link.address());
    Some(unauthenticated(SECURITY_PROTOCOL_MISMATCH, message).hint(format!(
        "set security.protocol={protocol}, sasl.mechanism and the credentials with --command-config, or name a profile with -C"
    )))
}

/// Returns a failure if `settings` have TLS and the listener answers without it. Such a listener just closes the
/// connection during the handshake, as does one that is shutting down.
pub(super) fn missing_tls(host: &str, port: u16, settings: &Settings, deadline: Instant) -> Option<Failure> {
    settings.security.config().tls.as_ref()?;
    let deadline = deadline.min(Instant::now() + settings.connect_timeout);
    let plaintext = Settings { security: Security::default(), ..settings.clone() };
    let mut link = Link::open(host, port, &plaintext, deadline).ok()?;
    let protocol = if mechanisms(&mut link, deadline).is_some() { "SASL_PLAINTEXT" } else { "PLAINTEXT" };
    let message = format!("{} does not use TLS: its security protocol is {protocol}", link.address());
    Some(
        unauthenticated(SECURITY_PROTOCOL_MISMATCH, message)
            .hint(format!("use the port of a TLS listener, or set security.protocol={protocol}")),
    )
}

/// The mechanisms of a SASL listener, which lists them when it is asked for one that it lacks.
fn mechanisms(link: &mut Link, deadline: Instant) -> Option<String> {
    let answer = link.call::<SaslHandshake>(&SaslHandshakeRequest { mechanism: "KQ-PROBE".into() }, deadline).ok()?;
    let response = answer.read().ok()?;
    let names: Vec<String> = response.mechanisms.iter().map(|name| excerpt(name)).collect();
    (ErrorCode::from_code(response.error_code) == ErrorCode::UnsupportedSaslMechanism).then(|| names.join(" or "))
}
