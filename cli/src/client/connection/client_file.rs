//! Writes the files with which an application logs in: one for Java's clients, and one for librdkafka and kcat. The two
//! libraries have other names for the login and the trusted certificates, and librdkafka refuses Java's.

use super::profile::{JAAS_SETTING, scram_jaas_config};
use super::{Settings, host_port};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kq_cli_base::failure::Failure;
use kq_config::security::{Mechanism, Secret};
use std::path::Path;

pub const TRUST_SETTING: &str = kq_config::declared!(Client, "ssl.truststore.certificates");
/// The length of the lines of a PEM file.
const PEM_LINE_BYTES: usize = 64;

/// How applications reach the listener that kq itself is connected to.
pub struct ClientAccess {
    bootstrap: String,
    has_tls: bool,
    /// The trusted certificates in PEM format, unless they are the system's.
    pub authority: Option<String>,
}

/// An application's login.
pub struct ClientLogin<'a> {
    pub user: &'a str,
    pub password: &'a Secret,
    pub mechanism: Mechanism,
}

impl ClientAccess {
    /// # Errors
    /// The listener has no logins, or the trusted certificates cannot be read.
    pub fn of(settings: &Settings) -> Result<ClientAccess, Failure> {
        let security = settings.security.config();
        if security.sasl.is_none() {
            return Err(Failure::usage("cannot write a client file, because kq is not connected to a SASL listener")
                .hint("a cluster without logins needs only bootstrap.servers; otherwise select its profile with -C"));
        }
        let store = security.tls.as_ref().and_then(|tls| tls.truststore.as_ref());
        let trusted = store.map(|store| kq_connect::tls::load_trusted(Some(store))).transpose();
        let trusted = trusted.map_err(|error| Failure::usage("cannot read the trusted certificates").because(error))?;
        let servers: Vec<String> = settings.seeds.iter().map(|(host, port)| host_port(host, port)).collect();
        Ok(ClientAccess {
            bootstrap: servers.join(","),
            has_tls: security.tls.is_some(),
            authority: trusted.map(|certificates| certificates.iter().map(|der| to_pem(der)).collect()),
        })
    }

    /// The properties for Java's clients, Kafka's tools and kq. They refer to no other file.
    pub fn java_file(&self, login: &ClientLogin<'_>) -> String {
        let mut text = self.common_lines(login) + &login_setting(login.user, login.password);
        if let Some(certificates) = &self.authority {
            text += "ssl.truststore.type=PEM\n";
            text += &trust_setting(certificates);
        }
        text
    }

    /// The properties for librdkafka and `kcat -F`. No value there can have several lines, so the certificates are in the
    /// file `authority`.
    ///
    /// # Errors
    /// A value cannot be written in that format, which has no escapes.
    pub fn librdkafka_file(&self, login: &ClientLogin<'_>, authority: &Path) -> Result<String, Failure> {
        let path = authority.display().to_string();
        let mut settings = vec![
            (kq_config::declared!(Client, "sasl.username"), login.user),
            (kq_config::declared!(Client, "sasl.password"), login.password.expose()),
        ];
        if self.authority.is_some() {
            settings.push((kq_config::declared!(Client, "ssl.ca.location"), &path));
        }
        let mut text = self.common_lines(login);
        for (name, value) in settings {
            if value.trim() != value || value.contains(char::is_control) {
                return Err(Failure::usage(format!("librdkafka's file cannot hold this {name}"))
                    .hint("remove its control characters, and the spaces at its ends"));
            }
            text += &format!("{name}={value}\n");
        }
        Ok(text)
    }

    fn common_lines(&self, login: &ClientLogin<'_>) -> String {
        let protocol = if self.has_tls { "SASL_SSL" } else { "SASL_PLAINTEXT" };
        format!(
            "bootstrap.servers={}\nsecurity.protocol={protocol}\nsasl.mechanism={}\n",
            self.bootstrap,
            login.mechanism.name()
        )
    }
}

/// The line of a properties file that holds a SCRAM login. It is ASCII, because Java reads the file as Latin-1.
pub fn login_setting(user: &str, password: &Secret) -> String {
    let mut line = format!("{JAAS_SETTING}=");
    for unit in scram_jaas_config(user, password).encode_utf16() {
        match u8::try_from(unit) {
            Ok(b'\\') => line += "\\\\",
            Ok(byte) if byte.is_ascii() && !byte.is_ascii_control() => line.push(char::from(byte)),
            _ => line += &format!("\\u{unit:04x}"),
        }
    }
    line + "\n"
}

/// The lines of a properties file that hold the trusted certificates.
pub fn trust_setting(certificates: &str) -> String {
    format!("{TRUST_SETTING}={}\n", certificates.trim_end().replace('\n', " \\\n  "))
}

fn to_pem(certificate: &[u8]) -> String {
    let encoded = STANDARD.encode(certificate);
    let lines: Vec<_> = encoded.as_bytes().chunks(PEM_LINE_BYTES).map(String::from_utf8_lossy).collect();
    format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
}
