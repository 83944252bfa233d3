//! The tickets with which this process logs in. The runtime's blocking pool fetches a ticket when a login finds it
//! missing or due, and logins use the old one while it is valid, so that they outlast an outage of the KDC.

use super::context::{Context, Credential};
use super::keytab::Keytab;
use super::krb5_conf::Krb5Conf;
use super::principal::Principal;
use super::{kdc, lock, ticket_cache, wall_clock};
use crate::clock::wall_us;
use crate::tasks;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kq::client::Login;
use kq_config::security::KerberosLogin;
use rustix::net::SocketAddrAny;
use std::collections::{BTreeMap, VecDeque};
use std::ffi::CStr;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

/// Maximum number of identities with cached tickets. Each change of a mirror's keytab adds one.
const IDENTITIES_MAX: usize = 256;
/// Maximum number of hosts for which one identity caches tickets.
const HOSTS_MAX: usize = 4096;
/// Minimum time between two fetches for one host, and between two attempts to get a ticket-granting ticket.
const FETCH_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// How often a blocking login checks whether its ticket has arrived, and for how long.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Only equal settings share tickets, so a mirror cannot use those of its broker.
static IDENTITIES: Mutex<VecDeque<Arc<Identity>>> = Mutex::new(VecDeque::new());

struct Identity {
    login: KerberosLogin,
    /// The latest ticket-granting ticket or failure, with its time. It is locked while the KDC is asked.
    granting: Mutex<Option<(Result<Credential, String>, Instant)>>,
    /// It is never locked during I/O.
    hosts: Mutex<BTreeMap<String, HostTicket>>,
}

#[derive(Default)]
struct HostTicket {
    credential: Option<Credential>,
    /// A login with the ticket has failed, perhaps because the service has a new key.
    has_failed: Arc<AtomicBool>,
    is_fetching: bool,
    fetched_at: Option<Instant>,
    fetch_error: Option<String>,
}

/// Prepares a login to the broker on `host`. It may wait for the KDC.
///
/// # Errors
/// Explains why no ticket can be obtained.
pub fn start_login(login: &KerberosLogin, host: &str, client_id: &str) -> Result<Login, String> {
    let (context, token) = wait_for_context(login, host)?;
    Ok(Login::gssapi(Box::new(context), token, client_id))
}

/// Like [`start_login`], but returns `None` instead of waiting.
pub fn poll_login(login: &KerberosLogin, host: &str, client_id: &str) -> Result<Option<Login>, String> {
    Ok(Identity::of(login).poll(host)?.map(|(context, token)| Login::gssapi(Box::new(context), token, client_id)))
}

/// The principal that has logged in with these settings, if any.
pub fn client_principal(login: &KerberosLogin) -> Option<String> {
    let identity = Identity::of(login);
    let hosts = lock(&identity.hosts);
    hosts.values().find_map(|host| Some(host.credential.as_ref()?.client.to_string()))
}

/// The JAAS options for the same login without files. They hold the keys of the principal, and no others.
///
/// # Errors
/// Fails if the login has no keytab, or a file cannot be read.
pub fn inline_options(login: &KerberosLogin) -> Result<Vec<(String, String)>, String> {
    let file = login.keytab.as_ref().ok_or("it has no keytab, and the tickets in a ticket cache expire")?;
    let conf = Krb5Conf::load(&login.krb5_conf)?;
    let keytab = Keytab::load(file, &conf)?;
    let principal = keytab.principal(login.principal.as_deref(), &conf)?;
    Ok(vec![
        ("serviceName".to_owned(), login.service_name.clone()),
        ("keyTabData".to_owned(), STANDARD.encode(keytab.extract(&principal))),
        ("krb5ConfData".to_owned(), STANDARD.encode(conf.to_text())),
    ])
}

/// A context with the service on `host`, and its first token.
pub(crate) fn wait_for_context(login: &KerberosLogin, host: &str) -> Result<(Context, Vec<u8>), String> {
    let identity = Identity::of(login);
    let since = Instant::now();
    while since.elapsed() < WAIT_MAX {
        if let Some(started) = identity.poll(host)? {
            return Ok(started);
        }
        thread::sleep(POLL_INTERVAL);
    }
    Err(format!("no KDC sent a valid ticket within {} s (hint: check the KDCs in krb5.conf)", WAIT_MAX.as_secs()))
}

impl Identity {
    fn of(login: &KerberosLogin) -> Arc<Identity> {
        let mut all = lock(&IDENTITIES);
        let at = all.iter().position(|identity| identity.login == *login);
        let identity = at.and_then(|at| all.remove(at)).unwrap_or_else(|| {
            Arc::new(Identity { login: login.clone(), granting: Mutex::default(), hosts: Mutex::default() })
        });
        all.push_front(Arc::clone(&identity));
        all.truncate(IDENTITIES_MAX);
        identity
    }

    fn poll(self: &Arc<Self>, host: &str) -> Result<Option<(Context, Vec<u8>)>, String> {
        let host = host.trim_matches(['[', ']', '.']).to_ascii_lowercase();
        let mut hosts = lock(&self.hosts);
        let now = wall_clock();
        if hosts.len() >= HOSTS_MAX {
            hosts.retain(|_, ticket| ticket.is_fetching);
        }
        let ticket = hosts.entry(host.clone()).or_default();
        let is_due = ticket.has_failed.load(Ordering::Relaxed)
            || ticket.credential.as_ref().is_none_or(|credential| credential.is_due(now, self.login.renewal_percent));
        if is_due && !ticket.is_fetching && ticket.fetched_at.is_none_or(|at| at.elapsed() >= FETCH_INTERVAL_MIN) {
            let identity = Arc::clone(self);
            let runtime =
                tasks::runtime().map_err(|error| format!("cannot start the thread that asks the KDC: {error}"))?;
            runtime.spawn_blocking(move || identity.refresh(host));
            ticket.is_fetching = true;
        }
        match (&ticket.credential, &ticket.fetch_error) {
            (Some(credential), _) if now < credential.ends_at => {
                Context::initiate(credential, wall_us(), Arc::clone(&ticket.has_failed)).map(Some)
            }
            (_, Some(why)) if !ticket.is_fetching => Err(why.clone()),
            _ => Ok(None),
        }
    }

    fn refresh(&self, host: String) {
        let fetched = self.fetch(&host);
        let mut hosts = lock(&self.hosts);
        let ticket = hosts.entry(host).or_default();
        match fetched {
            Ok(credential) => *ticket = HostTicket { credential: Some(credential), ..HostTicket::default() },
            Err(why) => ticket.fetch_error = Some(why),
        }
        ticket.is_fetching = false;
        ticket.fetched_at = Some(Instant::now());
    }

    fn fetch(&self, host: &str) -> Result<Credential, String> {
        let conf = Krb5Conf::load(&self.login.krb5_conf)?;
        let granting = self.granting_ticket(&conf)?;
        let service = |host: &str| {
            let name = &self.login.service_name;
            let realm = conf.realm_of(host).unwrap_or(&granting.client.realm);
            match name.contains(['/', '@']) {
                true => Principal::parse(name, realm),
                false => Principal { components: vec![name.clone(), host.to_owned()], realm: realm.to_owned() },
            }
        };
        for name in std::iter::once(host.to_owned()).chain(std::iter::once(host).filter_map(canonical_name)) {
            // After a refusal, the next attempt starts with a new ticket-granting ticket.
            let found = kdc::service_ticket(&conf, &granting, &service(&name));
            if let Some(credential) = found.inspect_err(|_| *lock(&self.granting) = None)? {
                return Ok(credential);
            }
        }
        Err(format!(
            "wrong service name: the KDC does not know {} (hint: check sasl.kerberos.service.name, and that the \
             address has the hostname in the server's principal)",
            service(host)
        ))
    }

    fn granting_ticket(&self, conf: &Krb5Conf) -> Result<Credential, String> {
        let mut latest = lock(&self.granting);
        match &*latest {
            Some((Ok(ticket), _)) if !ticket.is_due(wall_clock(), self.login.renewal_percent) => Ok(ticket.clone()),
            Some((Err(why), at)) if at.elapsed() < FETCH_INTERVAL_MIN => Err(why.clone()),
            _ => latest.insert((self.log_in(conf), Instant::now())).0.clone(),
        }
    }

    /// The files are read each time, so a new keytab or a new `kinit` needs no restart.
    fn log_in(&self, conf: &Krb5Conf) -> Result<Credential, String> {
        let name = self.login.principal.as_deref();
        let cached = self.login.ticket_cache.as_ref().map(|file| ticket_cache::load(file, name, conf, wall_clock()));
        match (cached, &self.login.keytab) {
            (None | Some(Err(_)), Some(file)) => {
                let keytab = Keytab::load(file, conf)?;
                kdc::log_in(conf, &keytab, &keytab.principal(name, conf)?)
            }
            (Some(cached), _) => cached,
            (None, None) => Err("the Kerberos login has neither a keytab nor a ticket cache".to_owned()),
        }
    }
}

/// The name of an IP address, or the full form of a short hostname. As in Java, DNS cannot substitute another hostname.
fn canonical_name(host: &str) -> Option<String> {
    let name = reverse_lookup((host, 0).to_socket_addrs().ok()?.next()?)?.to_ascii_lowercase();
    (host.parse::<IpAddr>().is_ok() || name.starts_with(&format!("{host}."))).then_some(name)
}

#[allow(unsafe_code, reason = "the standard library has no reverse lookup")]
fn reverse_lookup(address: SocketAddr) -> Option<String> {
    let address = SocketAddrAny::from(address);
    let mut name = [0u8; 1025];
    let name_bytes = name.len() as libc::socklen_t;
    let no_service = std::ptr::null_mut();
    // SAFETY: the address and the name are valid for the given lengths, and the service may be null.
    let status = unsafe {
        let pointer = address.as_ptr().cast();
        let length = address.addr_len();
        libc::getnameinfo(pointer, length, name.as_mut_ptr().cast(), name_bytes, no_service, 0, libc::NI_NAMEREQD)
    };
    let name = CStr::from_bytes_until_nul(&name).ok()?.to_str().ok()?;
    (status == 0).then(|| name.to_owned())
}
