//! Reads the TLS, SASL and ACL settings of the connection to ZooKeeper.

use super::lookup::Lookup;
use super::sasl::{self, PLAIN_MODULE};
use super::{KerberosLogin, Secret, TlsSettings, ZooKeeperSecurity, kerberos, tls};
use crate::error::{ConfigError, excerpt};
use crate::jaas::{self, LoginModule};
use crate::key::declared;

const DIGEST_MODULE: &str = "org.apache.zookeeper.server.auth.DigestLoginModule";
const SET_ACL: &str = declared!(Broker, "zookeeper.set.acl");
const DIGEST_LOGIN: &str = declared!(Broker, "zookeeper.digest.login");
const SECTION: &str = declared!(Broker, "zookeeper.sasl.clientconfig");
pub(super) const SERVICE_NAME: &str = declared!(Broker, "zookeeper.sasl.client.username");
pub(super) const SERVER_PRINCIPAL: &str = declared!(Broker, "zookeeper.server.principal");

pub(super) fn read(lookup: &Lookup<'_>) -> Result<ZooKeeperSecurity, ConfigError> {
    let tls = tls_settings(lookup)?;
    let digest = digest(lookup)?;
    let digest_login = lookup.secret(DIGEST_LOGIN);
    let is_pair = |login: &Secret| {
        login.expose().split_once(':').is_some_and(|(user, password)| !user.is_empty() && !password.is_empty())
    };
    if digest_login.as_ref().is_some_and(|login| !is_pair(login)) {
        return Err(ConfigError::new(format!("{DIGEST_LOGIN} must have the form USER:PASSWORD")));
    }
    let set_acl = lookup.boolean(SET_ACL)?;
    let has_certificate = tls.as_ref().is_some_and(|tls| tls.keystore.is_some());
    let kerberos = kerberos_login(lookup)?;
    if set_acl && digest.is_none() && digest_login.is_none() && kerberos.is_none() && !has_certificate {
        let error = lookup.invalid(SET_ACL, "ACLs need an identity, and this node does not authenticate to ZooKeeper");
        return Err(error.hint(format!(
            "set {DIGEST_LOGIN}, set {} to a JAAS file with a Client section, or use TLS with zookeeper.ssl.keystore.location",
            jaas::FILE
        )));
    }
    Ok(ZooKeeperSecurity { tls, digest, digest_login, kerberos, set_acl })
}

fn tls_settings(lookup: &Lookup<'_>) -> Result<Option<TlsSettings>, ConfigError> {
    if !lookup.boolean(declared!(Broker, "zookeeper.ssl.client.enable"))? {
        return Ok(None);
    }
    for name in [declared!(Broker, "zookeeper.ssl.crl.enable"), declared!(Broker, "zookeeper.ssl.ocsp.enable")] {
        if lookup.boolean(name)? {
            return Err(lookup.invalid(name, "kq does not check certificate revocation").hint("remove the line"));
        }
    }
    tls::client(&lookup.for_zookeeper()).map(Some)
}

fn login_modules(lookup: &Lookup<'_>) -> Result<Vec<LoginModule>, ConfigError> {
    if !lookup.boolean(declared!(Broker, "zookeeper.sasl.client"))? {
        return Ok(Vec::new());
    }
    sasl::file_section(lookup, &[lookup.text(SECTION)])
}

pub(super) fn kerberos_login(lookup: &Lookup<'_>) -> Result<Option<KerberosLogin>, ConfigError> {
    let modules = login_modules(lookup)?;
    let Some(module) = kerberos::find_module(&modules).filter(|_| password_login(&modules).is_none()) else {
        return Ok(None);
    };
    let service_name = lookup.optional(SERVER_PRINCIPAL).unwrap_or_else(|| lookup.text(SERVICE_NAME));
    kerberos::from_module(lookup, module, service_name).map(Some)
}

fn digest(lookup: &Lookup<'_>) -> Result<Option<(String, Secret)>, ConfigError> {
    let modules = login_modules(lookup)?;
    let login = password_login(&modules);
    if login.is_some() || modules.is_empty() || kerberos::find_module(&modules).is_some() {
        return Ok(login);
    }
    let section = excerpt(lookup.text(SECTION));
    let message = format!("The JAAS section {section} has no user name and password for ZooKeeper");
    let error = ConfigError { name: Some(jaas::FILE.to_owned()), ..ConfigError::new(message) };
    Err(error.hint(format!("kq supports {DIGEST_MODULE} and {}", kerberos::MODULE)))
}

/// ZooKeeper takes the password from either module, and Kafka's documentation has used both.
fn password_login(modules: &[LoginModule]) -> Option<(String, Secret)> {
    modules.iter().filter(|module| module.class == DIGEST_MODULE || module.class == PLAIN_MODULE).find_map(sasl::login)
}
