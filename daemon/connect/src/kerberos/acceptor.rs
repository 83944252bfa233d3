//! Checks the tickets that clients present to GSSAPI listeners (RFC 4120, section 3.2.3). It needs no KDC.

use super::context::{Context, unframe};
use super::key::{Key, key_bytes};
use super::keytab::Keytab;
use super::krb5_conf::Krb5Conf;
use super::messages::{decode, has_flag, millis, number};
use super::principal::Principal;
use super::{clock_skew, lock};
use crate::tasks;
use aws_lc_rs::digest::{SHA256, digest};
use kq_base::types::Millis;
use kq_config::BrokerSettings;
use kq_config::security::KerberosListener;
use kq_security::sasl::{AcceptedTicket, GssAcceptor};
use picky_krb::constants::gss_api::AP_REQ_TOKEN_ID;
use picky_krb::constants::key_usages::{AP_REQ_AUTHENTICATOR, TICKET_REP};
use picky_krb::data_types::{Authenticator, EncTicketPart, EncTicketPartInner, TicketInner};
use picky_krb::messages::ApReq;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Twice the largest token of Active Directory. It bounds the work of the event loop for one login.
const TOKEN_BYTES_MAX: usize = 128 << 10;
/// Maximum number of remembered authenticators, in total and of one principal.
const AUTHENTICATORS_MAX: usize = 1_000_000;
const PRINCIPAL_AUTHENTICATORS_MAX: usize = 250_000;
/// A principal with fewer is exempt from the total, so that a few busy ones cannot lock out the brokers.
const PRINCIPAL_AUTHENTICATORS_RESERVED: usize = 1000;
/// Expired authenticators that one login removes, so that the first one after a burst does not stall the event loop.
const PURGED_AUTHENTICATORS_MAX: usize = 256;
/// How often the keytabs are read. Tickets for a new key are refused until then.
const RELOAD_INTERVAL: Duration = Duration::from_millis(250);
/// The flag of a postdated ticket that the KDC has not validated yet.
const INVALID: usize = 7;

/// The GSSAPI listeners of a node. They share the replay cache, because they may share a principal.
pub struct Acceptor {
    listeners: BTreeMap<usize, Listener>,
    replays: Mutex<ReplayCache>,
}

struct Listener {
    settings: KerberosListener,
    conf: Krb5Conf,
    /// The configured principal, or the first one of the keytab.
    principal: Principal,
    keytab: Mutex<Arc<Keytab>>,
}

/// The authenticators that would still pass the check of their time.
#[derive(Default)]
struct ReplayCache {
    /// The expiry, the fingerprint of the authenticator, and that of its principal.
    seen: BTreeSet<(Millis, u64, u64)>,
    count_by_principal: BTreeMap<u64, usize>,
}

impl fmt::Debug for Acceptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Acceptor").finish_non_exhaustive()
    }
}

impl Acceptor {
    /// Reads the keytabs and `krb5.conf`.
    pub fn load(settings: &BrokerSettings) -> Result<Acceptor, String> {
        let mut listeners = BTreeMap::new();
        for (index, listener) in settings.listeners.iter().chain(&settings.cluster.controller_listeners).enumerate() {
            let sasl = settings.security.listeners.get(index).and_then(|security| security.sasl.as_ref());
            let Some(settings) = sasl.and_then(|sasl| sasl.kerberos.clone()) else { continue };
            let failed = |why: String| format!("cannot set up Kerberos for listener {}: {why}", listener.name);
            listeners.insert(index, Listener::load(settings).map_err(failed)?);
        }
        Ok(Acceptor { listeners, replays: Mutex::default() })
    }

    /// Like [`Acceptor::load`]. If a listener has GSSAPI, a task follows the keytabs until the acceptor is dropped.
    pub fn start(settings: &BrokerSettings) -> Result<Arc<Acceptor>, String> {
        let acceptor = Arc::new(Acceptor::load(settings)?);
        let weak = Arc::downgrade(&acceptor);
        let follow = async move {
            let mut logged = Vec::new();
            while let Some(acceptor) = weak.upgrade() {
                let failures = tasks::blocking(move || acceptor.reload()).await;
                for why in failures.iter().filter(|why| !logged.contains(*why)) {
                    tracing::warn!("keeping the previous Kerberos keys: {why}");
                }
                logged = failures;
                tokio::time::sleep(RELOAD_INTERVAL).await;
            }
        };
        if !acceptor.listeners.is_empty() {
            let runtime =
                tasks::runtime().map_err(|error| format!("cannot start the thread that reads the keytabs: {error}"))?;
            runtime.spawn(follow);
        }
        Ok(acceptor)
    }

    /// Reads the keytabs again, and returns the failures.
    pub(super) fn reload(&self) -> Vec<String> {
        self.listeners.values().filter_map(|listener| listener.reload().err()).collect()
    }
}

impl GssAcceptor for Acceptor {
    fn accept(&self, listener: usize, token: &[u8], now: Millis) -> Result<AcceptedTicket, String> {
        let listener = self.listeners.get(&listener).ok_or("the listener has no keytab")?;
        if token.len() > TOKEN_BYTES_MAX {
            return Err(format!("the Kerberos token is larger than {TOKEN_BYTES_MAX} bytes"));
        }
        let request = unframe::<ApReq>(AP_REQ_TOKEN_ID, token).ok_or("the token is not a Kerberos AP-REQ")?.0;
        let ticket = listener.decrypt(&request.ticket.0.0)?;
        let client = Principal::from_fields(&ticket.cname, &ticket.crealm);
        let session_key = Key::from_field(&ticket.key)?;
        let authenticator = session_key
            .decrypt::<Authenticator>(AP_REQ_AUTHENTICATOR, &request.authenticator)
            .map(|authenticator| authenticator.0)
            .filter(|authenticator| Principal::from_fields(&authenticator.cname, &authenticator.crealm) == client)
            .ok_or_else(|| format!("the authenticator is altered or does not belong to the ticket of {client}"))?;
        let sent_at = millis(&authenticator.ctime) + Millis::from(number(&authenticator.cusec) / 1000);
        let skew_ms = listener.conf.clock_skew_ms();
        if (sent_at - now).abs() > skew_ms {
            return Err(clock_skew(sent_at - now, "the broker"));
        }
        check_lifetime(&ticket, &client, now, skew_ms)?;
        let default_realm = listener.conf.default_realm().unwrap_or(&listener.principal.realm);
        let user =
            listener.settings.rules.apply(&client.components, &client.realm, default_realm).ok_or_else(|| {
                format!("no rule maps {client} to a user name (hint: check sasl.kerberos.principal.to.local.rules)")
            })?;
        lock(&self.replays).insert(&client, &request.authenticator.cipher, sent_at + skew_ms, now)?;
        let (context, reply) = Context::accept(&session_key, &authenticator)?;
        Ok(AcceptedTicket { user, reply, context: Box::new(context) })
    }
}

impl Listener {
    fn load(settings: KerberosListener) -> Result<Listener, String> {
        let conf = Krb5Conf::load(&settings.krb5_conf)?;
        let keytab = Keytab::load(&settings.keytab, &conf)?;
        let principal = keytab.principal(settings.principal.as_deref(), &conf)?;
        Ok(Listener { settings, conf, principal, keytab: Mutex::new(Arc::new(keytab)) })
    }

    fn reload(&self) -> Result<(), String> {
        let keytab = Arc::new(Keytab::load(&self.settings.keytab, &self.conf)?);
        keytab.principal(self.settings.principal.as_deref(), &self.conf)?;
        let previous = std::mem::replace(&mut *lock(&self.keytab), Arc::clone(&keytab));
        if previous != keytab {
            tracing::info!("reloaded {}", keytab.description);
        }
        Ok(())
    }

    fn decrypt(&self, ticket: &TicketInner) -> Result<EncTicketPartInner, String> {
        let service = Principal::from_fields(&ticket.sname, &ticket.realm);
        let own = &self.principal;
        let keytab: Arc<Keytab> = lock(&self.keytab).clone();
        let mut keys = keytab.keys(&service);
        // All names of an Active Directory account share its key, so the key decides, as in Java.
        let is_alias = keys.is_empty() || (self.settings.principal.is_some() && service != *own);
        if is_alias {
            keys = keytab.keys(own);
        }
        let wrong_name = || format!("wrong service name: the ticket is for {service}, but the broker is {own}");
        let newest = keys.first().ok_or_else(wrong_name)?.0;
        let encryption_type = number(&ticket.enc_part.etype);
        key_bytes(encryption_type)?;
        keys.retain(|(_, key)| key.encryption_type() == encryption_type);
        let version = ticket.enc_part.kvno.0.as_ref().map_or(newest, |version| number(&version.0));
        let exact = keys.iter().find(|(known, _)| *known == version);
        // A keytab that was made from a password often has the right key under another version.
        let plain = exact.or(keys.first()).and_then(|(_, key)| key.decrypt_bytes(TICKET_REP, &ticket.enc_part.cipher));
        if let Some(plain) = plain {
            let part =
                decode::<EncTicketPart>(&plain).ok_or("the ticket is malformed, or its principal is not ASCII")?;
            return Ok(part.0);
        }
        let versions = format!("the ticket has key version {version}, and the keytab has {newest}");
        let export = "hint: export the broker's keytab again";
        Err(if is_alias {
            wrong_name()
        } else if version > newest {
            format!("the broker's keytab is stale: {versions} ({export})")
        } else if version < newest && exact.is_none() {
            format!("the ticket is stale: {versions} (hint: get a new ticket with kinit)")
        } else {
            format!("cannot decrypt the ticket: it is altered, or the broker's keytab is stale ({export})")
        })
    }
}

impl ReplayCache {
    /// The ciphertext identifies an authenticator: it has a random part, and cannot be changed without the key.
    fn insert(&mut self, client: &Principal, ciphertext: &[u8], expires_at: Millis, now: Millis) -> Result<(), String> {
        for _ in 0..PURGED_AUTHENTICATORS_MAX {
            let Some(&(_, _, principal)) = self.seen.first().filter(|(at, _, _)| *at < now) else { break };
            self.seen.pop_first();
            if let Some(count @ 2..) = self.count_by_principal.remove(&principal) {
                self.count_by_principal.insert(principal, count - 1);
            }
        }
        let principal = fingerprint(client.to_string().as_bytes());
        let count = self.count_by_principal.get(&principal).copied().unwrap_or(0);
        let is_full = self.seen.len() >= AUTHENTICATORS_MAX;
        if count >= if is_full { PRINCIPAL_AUTHENTICATORS_RESERVED } else { PRINCIPAL_AUTHENTICATORS_MAX } {
            return Err(format!("the replay cache is too full for a login of {client} (hint: reuse connections)"));
        }
        if !self.seen.insert((expires_at, fingerprint(ciphertext), principal)) {
            return Err(format!("the login of {client} is a replay"));
        }
        self.count_by_principal.insert(principal, count + 1);
        Ok(())
    }
}

fn check_lifetime(ticket: &EncTicketPartInner, client: &Principal, now: Millis, skew_ms: Millis) -> Result<(), String> {
    let starts_at = millis(ticket.starttime.0.as_ref().map_or(&ticket.auth_time.0, |time| &time.0));
    if starts_at - now > skew_ms || has_flag(&ticket.flags, INVALID) {
        return Err(format!("the ticket of {client} is not valid yet (hint: check the KDC for clock skew)"));
    }
    if now - millis(&ticket.endtime) > skew_ms {
        return Err(format!("the ticket of {client} has expired (hint: get a new ticket with kinit)"));
    }
    Ok(())
}

/// A collision could only refuse a login, and only one of the same principal and millisecond.
fn fingerprint(bytes: &[u8]) -> u64 {
    u64::from_be_bytes(*digest(&SHA256, bytes).as_ref().first_chunk().expect("SHA-256 has 32 bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_principal_cannot_fill_the_replay_cache_and_entries_expire() {
        let [ann, bob] = ["ann", "bob"].map(|name| Principal::parse(name, "HOME"));
        let mut cache = ReplayCache::default();
        cache.count_by_principal.insert(fingerprint(b"ann@HOME"), PRINCIPAL_AUTHENTICATORS_MAX - 1);
        assert_eq!(cache.insert(&ann, b"1", 10, 0), Ok(()));
        assert!(cache.insert(&ann, b"2", 10, 0).unwrap_err().contains("too full"));
        assert_eq!(cache.insert(&bob, b"3", 10, 0), Ok(()));
        assert!(cache.insert(&bob, b"3", 10, 10).unwrap_err().contains("is a replay"));
        assert_eq!(cache.insert(&ann, b"4", 20, 11), Ok(()));
        assert_eq!((cache.seen.len(), cache.count_by_principal.len()), (1, 1));
    }
}
