//! The secrets of a secured cluster, in a directory on the operator's machine: its CA and the admin's login. Neither
//! the CA's key nor the admin's password is ever sent to a host.

mod rotation;
mod trust;

pub(crate) use trust::Trust;

use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::password;
use kq_cli_base::time::now_ms;
use kq_client::connection::client_file::{TRUST_SETTING, login_setting, trust_setting};
use kq_client::connection::profile::{JAAS_SETTING, write_private};
use kq_config::security::{ClientSecurity, Credentials, Mechanism, Secret};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The SCRAM user that is a super user.
pub(crate) const ADMIN: &str = "admin";
pub(crate) const ADMIN_MECHANISM: Mechanism = Mechanism::ScramSha512;
/// All nodes have the same subject, so that adding a node changes no other node's `super.users`.
pub(crate) const NODE_COMMON_NAME: &str = "kq-node";
/// The certificates of the trusted CAs, here and beside `server.properties` on the hosts.
pub const AUTHORITY_FILE: &str = "ca.pem";
/// A host's key and certificate, beside its `server.properties`. They share a file so that they change atomically.
pub(crate) const KEY_STORE_FILE: &str = "node.pem";

const AUTHORITY_KEY_FILE: &str = "ca.key";
const ADMIN_FILE: &str = "admin.properties";
const AUTHORITY_DAYS: u32 = 20 * 365;
const DAY: Duration = Duration::from_secs(86_400);

/// The directory of a cluster's secrets.
#[derive(Clone, Debug)]
pub struct Secrets(pub PathBuf);

/// A CA that can issue certificates.
pub struct Authority {
    /// The certificates of all trusted CAs, in PEM format.
    pub certificate: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Secrets {
    /// Creates the directory with a new CA and password, unless it has a CA. Returns whether it was created.
    ///
    /// # Errors
    /// The directory holds other files, or cannot be written.
    pub fn create(&self, cluster: &str) -> Result<bool, Failure> {
        if self.0.join(AUTHORITY_FILE).exists() {
            return Ok(false);
        }
        let failed = |why: &dyn Display| {
            Failure::new("SECRETS", format!("cannot create {}", self.0.display()))
                .because(why)
                .hint("check `dir` under [security], then run `kq cluster init --secure-existing`")
        };
        let (key, certificate) = new_authority(&format!("kq CA of {cluster}")).map_err(|error| failed(&error))?;
        let password = password::generate()?;
        let admin = format!(
            "# The admin of cluster {cluster}, for --command-config.\nsecurity.protocol=SASL_SSL\nsasl.mechanism={}\n\
             {}ssl.truststore.type=PEM\n{}",
            ADMIN_MECHANISM.name(),
            login_setting(ADMIN, &password),
            trust_setting(&certificate)
        );
        let files = [
            (".gitignore", "*\n"),
            (AUTHORITY_KEY_FILE, key.as_str()),
            (AUTHORITY_FILE, certificate.as_str()),
            (ADMIN_FILE, admin.as_str()),
        ];
        create_private_dir(&self.0, &files).map(|()| true).map_err(|error| failed(&error))
    }

    /// The trusted CAs: two during a rotation, else one.
    ///
    /// # Errors
    /// This machine lacks the file, or it is damaged.
    pub fn trust(&self) -> Result<Trust, Failure> {
        let text = self.read(AUTHORITY_FILE)?;
        let trust = Some(Trust::parse(&text)).filter(|trust| !trust.is_empty());
        trust.ok_or_else(|| self.unusable(AUTHORITY_FILE, &"it holds no certificate"))
    }

    /// Loads the CA.
    ///
    /// # Errors
    /// One of its files is missing or damaged.
    pub fn authority(&self) -> Result<Authority, Failure> {
        let key = self.key(AUTHORITY_KEY_FILE)?;
        let trust = self.trust()?;
        let own = trust.with_key(key.public_key_raw());
        let issuer = Issuer::from_ca_cert_pem(&own.to_pem(), key)
            .map_err(|_| self.unusable(AUTHORITY_KEY_FILE, &format!("it belongs to no CA in {AUTHORITY_FILE}")))?;
        let certificate = trust.to_pem();
        Ok(Authority { certificate, issuer })
    }

    /// The admin's settings, in the format of Kafka's `client.properties`.
    pub fn admin_file(&self) -> PathBuf {
        self.0.join(ADMIN_FILE)
    }

    /// Reads the password in [`Secrets::admin_file`].
    ///
    /// # Errors
    /// The file is missing or invalid.
    pub(crate) fn admin_password(&self) -> Result<Secret, Failure> {
        let failed = |why: &dyn Display| self.unusable(ADMIN_FILE, why);
        let entries = kq_connect::input::read_properties(&self.admin_file()).map_err(|error| failed(&error))?;
        match ClientSecurity::from_entries(&entries).map_err(|error| failed(&error))?.sasl {
            Some(Credentials::Password { username, password, .. }) if username == ADMIN => Ok(password),
            _ => Err(failed(&format!("it has no password for the user {ADMIN}"))),
        }
    }

    /// Replaces the password in [`Secrets::admin_file`].
    ///
    /// # Errors
    /// The file cannot be read or written, or has the password in another form than kq gave it.
    pub(crate) fn set_admin_password(&self, password: &Secret) -> Result<(), Failure> {
        self.replace_admin_setting(JAAS_SETTING, &login_setting(ADMIN, password))?;
        if self.admin_password()? != *password {
            return Err(self.unwritable(ADMIN_FILE, &format!("the password is not in {JAAS_SETTING}")));
        }
        Ok(())
    }

    fn replace_admin_setting(&self, name: &str, lines: &str) -> Result<(), Failure> {
        let mut text = String::new();
        let mut is_continued = false;
        for line in self.read(ADMIN_FILE)?.lines() {
            let is_setting = line.trim_start().starts_with(name);
            if is_setting {
                text += lines;
            } else if !is_continued {
                text += &format!("{line}\n");
            }
            is_continued = (is_setting || is_continued) && line.ends_with('\\');
        }
        self.write(ADMIN_FILE, &text)
    }

    fn write(&self, name: &str, text: &str) -> Result<(), Failure> {
        let written = write_private(&self.0.join(name), text.as_bytes());
        written.and_then(|()| fs::File::open(&self.0)?.sync_all()).map_err(|error| self.unwritable(name, &error))
    }

    fn unwritable(&self, name: &str, why: &dyn Display) -> Failure {
        Failure::new("SECRETS", format!("cannot write {}", self.0.join(name).display())).because(why)
    }

    fn read(&self, name: &str) -> Result<String, Failure> {
        kq_connect::input::read_config(&self.0.join(name)).map_err(|why| self.unusable(name, &why))
    }

    fn key(&self, name: &str) -> Result<KeyPair, Failure> {
        let text = self.read(name)?;
        // The parser's error is dropped, because it may quote the key.
        KeyPair::from_pem(&text).map_err(|_| self.unusable(name, &"it holds no PKCS#8 key"))
    }

    fn unusable(&self, name: &str, why: &dyn Display) -> Failure {
        let failure = Failure::new("SECRETS", format!("cannot use {}", self.0.join(name).display()));
        Failure { kind: Kind::Preflight, ..failure }.because(why).hint(
            "copy the cluster's secrets directory to this machine; if it has never had one, or is rebuilt from nothing, run `kq cluster init \
             --secure-existing`",
        )
    }
}

impl Authority {
    /// Issues a node's key store: a new key, and a certificate for these hostnames and IP addresses.
    ///
    /// # Errors
    /// A name is not valid in a certificate.
    pub(crate) fn issue(&self, names: &BTreeSet<String>, days: u32) -> Result<Secret, Failure> {
        let names: Vec<String> = names.iter().cloned().collect();
        let issue = || -> Result<Secret, rcgen::Error> {
            let key = KeyPair::generate()?;
            let mut params = parameters(NODE_COMMON_NAME, &names, days)?;
            params.is_ca = IsCa::ExplicitNoCa;
            params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
            params.use_authority_key_identifier_extension = true;
            Ok(Secret::new(format!("{}{}", key.serialize_pem(), params.signed_by(&key, &self.issuer)?.pem())))
        };
        issue().map_err(|error| {
            Failure::new("CERTIFICATE", format!("cannot issue a certificate for {}", names.join(", ")))
                .because(error)
                .hint("check the node's `address` and `advertised` in the topology")
        })
    }
}

/// Returns the key and the certificate in PEM format.
fn new_authority(name: &str) -> Result<(String, String), rcgen::Error> {
    let key = KeyPair::generate()?;
    let mut params = parameters(name, &[], AUTHORITY_DAYS)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok((key.serialize_pem(), params.self_signed(&key)?.pem()))
}

fn parameters(common_name: &str, names: &[String], days: u32) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    let now = date_time_ymd(1970, 1, 1) + Duration::from_secs(now_ms().unsigned_abs() / 1000);
    // The clocks of hosts and clients may be behind.
    params.not_before = now - DAY;
    params.not_after = now + DAY * days;
    Ok(params)
}

/// Creates a directory with all of these files or none of them. Only its owner can read it.
fn create_private_dir(dir: &Path, files: &[(&str, &str)]) -> io::Result<()> {
    let dir = std::path::absolute(dir)?;
    let parent = dir.parent().unwrap_or(Path::new("/"));
    let partial = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir_in(parent)?;
    for (name, text) in files {
        write_private(&partial.path().join(name), text.as_bytes())?;
    }
    fs::rename(partial.path(), &dir)?;
    fs::File::open(parent)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_private_and_never_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let secrets = Secrets(dir.path().join("prod-secrets"));
        assert!(secrets.authority().is_err_and(|failure| failure.kind == Kind::Preflight));
        assert!(secrets.create("prod").unwrap());
        let password = secrets.admin_password().unwrap();
        assert!(!secrets.create("prod").unwrap());
        assert_eq!((secrets.admin_password().unwrap(), password.expose().len()), (password.clone(), 32));
        for (name, mode) in [("", 0o700), (AUTHORITY_KEY_FILE, 0o600), (ADMIN_FILE, 0o600)] {
            assert_eq!(fs::metadata(secrets.0.join(name)).unwrap().permissions().mode() & 0o777, mode, "{name}");
        }
        fs::remove_file(secrets.0.join(AUTHORITY_FILE)).unwrap();
        assert!(secrets.create("prod").is_err());
        assert_eq!(secrets.admin_password().unwrap(), password);
    }
}
