//! TLS and SASL for connections to ZooKeeper, and the ACLs of kq's znodes.

use super::{ZOOKEEPER_TOO_OLD, ZOOKEEPER_UPGRADE_HINT};
use crate::{kerberos, tls};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::future::join_all;
use kq_config::ZooKeeperSettings;
use kq_config::listener::split_host_port;
use kq_config::security::{TlsSettings, ZooKeeperSecurity};
use kq_connect::client;
use kq_meta::zookeeper::CLUSTER_ID;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::ParsedCertificate;
use std::collections::BTreeMap;
use std::io;
use std::net::TcpStream;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use zookeeper_client::{Acls, Client, Connector, Error, SaslOptions, TlsOptions};

/// kq's znodes whose children, if any, are not all kq's. Without a chroot, other applications share the root.
const SINGLE_ZNODES: [&str; 2] = ["/cluster", CLUSTER_ID];
/// The roots of the trees that hold all of kq's other znodes.
const TREES: [&str; 4] = ["/brokers", "/controller", "/controller_epoch", super::KQ_MARKER_PATH];
/// Maximum number of ACL requests in flight.
const PIPELINED_REQUESTS_MAX: usize = 256;
/// Ends an attempt to connect. The library has its own timeout, and usually stops waiting sooner.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Connect and read timeout of the handshake that explains a failed start.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(1);

/// Creates a connector with the TLS stores, and with the DIGEST-MD5 credentials or the login of
/// [`kerberos::set_zookeeper_login`]. If `security.tls` is set, the caller must use [`Connector::secure_connect`].
/// The connector's `Debug` output shows the password.
///
/// In a workspace that lacks kq's patch of `async-net`, it logs a warning, or prints one if there is no logger.
///
/// # Errors
/// Returns a one-line message if a store cannot be loaded.
pub fn zookeeper_connector(security: &ZooKeeperSecurity) -> Result<Connector, String> {
    kq_connect::async_net::set_connect(open_socket);

    let mut connector = Client::connector();
    if let Some(settings) = &security.tls {
        let options = tls_options(settings).map_err(|why| format!("cannot set up TLS for ZooKeeper: {why}"))?;
        connector = connector.with_tls(options);
    }
    if let Some(login) = &security.digest_login {
        connector = connector.with_auth("digest", login.expose().as_bytes());
    }
    if let Some((username, password)) = &security.digest {
        connector = connector.with_sasl(SaslOptions::digest_md5(username.clone(), password.expose().to_owned()));
    } else if kerberos::has_zookeeper_login() {
        connector = connector.with_sasl(SaslOptions::gssapi());
    }
    Ok(connector)
}

fn open_socket(host: &str, port: u16) -> io::Result<TcpStream> {
    // A server outside the quorum accepts connections too, so each attempt begins with the name's next address.
    let mut race = client::Race::start(host, port).rotated(count_attempt(host, port));
    let socket = race.wait(CONNECT_TIMEOUT, None).map_err(client::ConnectError::into_io)?;
    // A busy server stops reading.
    client::allow_full_window(&socket);
    Ok(socket)
}

/// Returns the number of earlier attempts to connect to a server's name.
fn count_attempt(host: &str, port: u16) -> usize {
    static ATTEMPTS: Mutex<BTreeMap<(String, u16), usize>> = Mutex::new(BTreeMap::new());
    let mut attempts = ATTEMPTS.lock().unwrap_or_else(PoisonError::into_inner);
    let count = attempts.entry((host.to_owned(), port)).or_default();
    std::mem::replace(count, count.wrapping_add(1))
}

fn tls_options(settings: &TlsSettings) -> Result<TlsOptions, String> {
    let trusted = tls::load_trusted(settings.truststore.as_ref()).map_err(|error| error.to_string())?;
    let trusted = tls::webpki_roots(trusted);
    if trusted.is_empty() {
        return Err("the trust store holds no CA with keyCertSign (hint: add the certificate of the CA)".to_owned());
    }
    let mut options = TlsOptions::new().with_pem_ca(&certificates_pem(&trusted)).map_err(|error| error.to_string())?;
    if let Some(keystore) = &settings.keystore {
        let (chain, key) = tls::load_identity(keystore).map_err(|error| error.to_string())?;
        if ParsedCertificate::try_from(&chain[0]).is_err() {
            return Err("the ZooKeeper client cannot present a certificate that is X.509 v1 or has critical policies \
                        (hint: issue it again with a non-critical extension such as subjectAltName)"
                .to_owned());
        }
        let label = match key {
            PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
            PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
            _ => "PRIVATE KEY",
        };
        let chain = certificates_pem(&chain);
        let key = pem(label, key.secret_der());
        options = options.with_pem_identity(&chain, &key).map_err(|error| error.to_string())?;
    }
    Ok(if settings.verify_hostname { options } else { without_hostname_verification(options) })
}

#[allow(unsafe_code, reason = "the library marks this setter as unsafe to discourage it; it only clears a flag")]
fn without_hostname_verification(options: TlsOptions) -> TlsOptions {
    // SAFETY: the function has no requirements on memory.
    unsafe { options.with_no_hostname_verification() }
}

fn certificates_pem(certificates: &[CertificateDer<'_>]) -> String {
    certificates.iter().map(|certificate| pem("CERTIFICATE", certificate)).collect()
}

fn pem(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der))
}

/// The reason why the TLS handshake with the first reachable server fails, if it does. The library reports only a lost
/// connection.
pub(crate) fn tls_failure(settings: &ZooKeeperSettings, security: &ZooKeeperSecurity) -> Option<String> {
    let connector = client::Connector::with_tls(tls::webpki_client_config(security.tls.as_ref()?).ok()?);
    let (server, host, tcp) = settings.servers.iter().find_map(|server| {
        let (host, port) = split_host_port(server)?;
        let tcp = client::connect((host.as_str(), port), DIAGNOSIS_TIMEOUT, None).ok()?;
        Some((server, host, tcp))
    })?;
    connector
        .authenticate(tcp, &host, DIAGNOSIS_TIMEOUT)
        .err()
        .map(|why| format!("cannot connect to ZooKeeper at {server}: {why}"))
}

/// The error, with a hint if the security settings or the server's version are its cause.
pub(crate) fn explain(error: &Error) -> String {
    if let Some(why) = kerberos::zookeeper_failure() {
        return why;
    }
    let hint = match error {
        Error::AuthFailed if kerberos::has_zookeeper_login() => "ZooKeeper refused the Kerberos ticket; see its log",
        Error::AuthFailed => "check the user name and password in the Client section of the JAAS file",
        Error::NoAuth => {
            "the znodes have ACLs; all nodes need the same zookeeper.digest.login, SASL user or certificate subject"
        }
        Error::InvalidAcl => "zookeeper.set.acl needs SASL credentials, or a certificate that ZooKeeper asks for",
        Error::Unimplemented => return format!("{ZOOKEEPER_TOO_OLD} (hint: {ZOOKEEPER_UPGRADE_HINT})"),
        _ => return error.to_string(),
    };
    format!("{error} (hint: {hint})")
}

/// The ACL of new znodes. Unlike Kafka's, a restricted znode is not world-readable, because the metadata log holds
/// SCRAM credentials.
pub(crate) fn acls(security: &ZooKeeperSecurity) -> Acls<'static> {
    if security.set_acl { Acls::creator_all() } else { Acls::anyone_all() }
}

/// Restricts those of kq's znodes that are open to everybody to this session's identity. Every start does this, so the
/// last restart of a rolling change covers the znodes that the other nodes have created in the meantime.
pub(crate) async fn restrict_znodes(client: &Client, has_chroot: bool) -> Result<(), Error> {
    for path in has_chroot.then_some("/").into_iter().chain(SINGLE_ZNODES) {
        restrict(client, path).await?;
    }
    let mut pending: Vec<String> = TREES.into_iter().map(str::to_owned).collect();
    while !pending.is_empty() {
        let batch = pending.split_off(pending.len().saturating_sub(PIPELINED_REQUESTS_MAX));
        for children in join_all(batch.iter().map(|path| restrict_and_list(client, path))).await {
            pending.extend(children?);
        }
    }
    Ok(())
}

/// Restricts a znode, and returns the paths of its children.
async fn restrict_and_list(client: &Client, path: &str) -> Result<Vec<String>, Error> {
    if restrict(client, path).await? == 0 {
        return Ok(Vec::new());
    }
    match client.list_children(path).await {
        Ok(names) => Ok(names.iter().map(|name| format!("{path}/{name}")).collect()),
        Err(Error::NoNode) => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// Restricts a znode, and returns the number of its children. The controller may delete a znode at any time.
async fn restrict(client: &Client, path: &str) -> Result<i32, Error> {
    let stat = match client.get_acl(path).await {
        Ok((acls, _)) if acls.iter().any(|acl| acl.scheme() == "world") => {
            client.set_acl(path, &Acls::creator_all(), None).await
        }
        other => other.map(|(_, stat)| stat),
    };
    match stat {
        Ok(stat) => Ok(stat.num_children),
        Err(Error::NoNode) => Ok(0),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_config::security::{KeyStore, Secret, TrustStore};

    #[test]
    fn the_stores_reach_the_library_and_a_broken_one_is_an_error() {
        let identity = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
        let key = Secret::new(identity.signing_key.serialize_pem());
        let tls = TlsSettings {
            keystore: Some(KeyStore::Pem { key, chain: identity.cert.pem(), key_password: None }),
            truststore: Some(TrustStore::Pem(identity.cert.pem())),
            ..TlsSettings::default()
        };
        let error = |tls: TlsSettings| {
            zookeeper_connector(&ZooKeeperSecurity { tls: Some(tls), ..ZooKeeperSecurity::default() }).err()
        };
        assert_eq!(error(tls.clone()), None);
        let why = error(TlsSettings { truststore: Some(TrustStore::Pem("no certificate".to_owned())), ..tls }).unwrap();
        assert!(why.starts_with("cannot set up TLS for ZooKeeper: "), "{why}");
    }
}
