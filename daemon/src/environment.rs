//! Settings from `KAFKA_*` environment variables, by the rules of Apache Kafka's container image, and from the
//! Java system properties in `KAFKA_OPTS`.

use crate::input;
use kq::config::{Entry, excerpt, jaas};
use kq::types::Uuid;
use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::Path;

const PREFIX: &str = "KAFKA_";
const CLUSTER_ID: &str = "CLUSTER_ID";
/// Variables that configure the JVM, Log4j or the image, and not the broker.
const EXCLUDED: [&str; 13] = [
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_HEAP_OPTS",
    "KAFKA_HOME",
    "KAFKA_JMX_HOSTNAME",
    "KAFKA_JMX_OPTS",
    "KAFKA_JMX_PORT",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_LOG4J_LOGGERS",
    "KAFKA_LOG4J_OPTS",
    "KAFKA_LOG4J_ROOT_LOGLEVEL",
    "KAFKA_OPTS",
    "KAFKA_TOOLS_LOG4J_LOGLEVEL",
    "KAFKA_VERSION",
];
/// The line number of the first variable's entry. No file is this long, so a line number identifies its source.
const FIRST_LINE: usize = 1 << 30;
/// The line number of the entries from `KAFKA_OPTS`.
const JAVA_OPTIONS_LINE: usize = FIRST_LINE - 1;
/// The Java system properties that configure security, each with the setting that takes precedence over it.
const JAVA_PROPERTIES: [(&str, &str); 8] = [
    (jaas::FILE, jaas::FILE),
    ("zookeeper.client.secure", "zookeeper.ssl.client.enable"),
    ("zookeeper.sasl.client", "zookeeper.sasl.client"),
    ("zookeeper.sasl.clientconfig", "zookeeper.sasl.clientconfig"),
    ("zookeeper.ssl.keyStore.location", "zookeeper.ssl.keystore.location"),
    ("zookeeper.ssl.keyStore.password", "zookeeper.ssl.keystore.password"),
    ("zookeeper.ssl.trustStore.location", "zookeeper.ssl.truststore.location"),
    ("zookeeper.ssl.trustStore.password", "zookeeper.ssl.truststore.password"),
];
/// The directory in which the image expects stores and password files.
const SECRETS_DIR: &str = "/etc/kafka/secrets";
/// Variables that name a file in [`SECRETS_DIR`]. A location is set to the file's path, and a password to its content.
const SECRET_FILES: [(&str, &str); 5] = [
    ("KAFKA_SSL_KEYSTORE_CREDENTIALS", "ssl.keystore.password"),
    ("KAFKA_SSL_KEYSTORE_FILENAME", "ssl.keystore.location"),
    ("KAFKA_SSL_KEY_CREDENTIALS", "ssl.key.password"),
    ("KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "ssl.truststore.password"),
    ("KAFKA_SSL_TRUSTSTORE_FILENAME", "ssl.truststore.location"),
];

/// The environment variables that configure the broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Variables {
    /// Each variable's name and its setting.
    settings: Vec<(String, Entry)>,
    /// The settings from `KAFKA_OPTS`.
    java_properties: Vec<Entry>,
    /// `CLUSTER_ID`.
    pub cluster_id: Option<Uuid>,
}

impl Variables {
    /// Selects the variables from an environment.
    ///
    /// # Errors
    /// A value is not UTF-8, a password file cannot be read, or `CLUSTER_ID` is not a cluster id.
    pub fn select(environment: impl IntoIterator<Item = (OsString, OsString)>) -> Result<Variables, String> {
        let mut variables = Variables::default();
        for (name, value) in environment {
            let Some(name) = name.to_str().filter(|name| *name == CLUSTER_ID || is_setting(name)) else { continue };
            let value = value.to_str().ok_or_else(|| format!("{} is not valid UTF-8", excerpt(name)))?.trim();
            if name == CLUSTER_ID {
                variables.cluster_id = (!value.is_empty()).then(|| parse_cluster_id(value)).transpose()?;
            } else if !is_service_link(name, value) {
                let line = FIRST_LINE + variables.settings.len();
                let (key, value) = setting(name, value, Path::new(SECRETS_DIR))?;
                variables.settings.push((excerpt(name), Entry { line, key, value }));
            }
        }
        Ok(variables)
    }

    /// Takes settings from the value of `KAFKA_OPTS`.
    pub fn set_java_options(&mut self, options: &str) {
        let entry = |(property, key): (&str, &str)| {
            let value = jaas::java_property(options, property)?.to_owned();
            Some(Entry { line: JAVA_OPTIONS_LINE, key: key.to_owned(), value })
        };
        self.java_properties = JAVA_PROPERTIES.into_iter().filter_map(entry).collect();
    }

    /// Replaces or extends the entries of a file.
    pub fn apply(&self, entries: &mut Vec<Entry>) {
        let is_id = |key: &str| matches!(key, "node.id" | "broker.id");
        for (_, variable) in &self.settings {
            entries.retain(|entry| entry.key != variable.key && !(is_id(&entry.key) && is_id(&variable.key)));
        }
        entries.extend(self.settings.iter().map(|(_, entry)| entry.clone()));
        for property in &self.java_properties {
            let replaces = |key: &str| key == property.key || (key == jaas::SECTIONS && property.key == jaas::FILE);
            if !entries.iter().any(|entry| replaces(&entry.key)) {
                entries.push(property.clone());
            }
        }
    }

    /// The name of the variable whose entry has this line number.
    pub fn name_at(&self, line: usize) -> Option<&str> {
        if line == JAVA_OPTIONS_LINE {
            return Some(jaas::JAVA_OPTIONS);
        }
        self.settings.get(line.checked_sub(FIRST_LINE)?).map(|(name, _)| name.as_str())
    }
}

fn is_setting(name: &str) -> bool {
    name.starts_with(PREFIX) && !EXCLUDED.contains(&name)
}

/// Kubernetes sets `KAFKA_PORT=tcp://…` if a service is named `kafka`. It must not be taken for the `port` setting.
fn is_service_link(name: &str, value: &str) -> bool {
    name == "KAFKA_PORT" && value.starts_with("tcp://")
}

/// The name and value of a variable's setting.
fn setting(name: &str, value: &str, secrets_dir: &Path) -> Result<(String, String), String> {
    let Some((_, key)) = SECRET_FILES.into_iter().find(|(variable, _)| *variable == name) else {
        return Ok((setting_name(&name[PREFIX.len()..]), value.to_owned()));
    };
    let path = secrets_dir.join(value);
    if key.ends_with(".location") {
        return Ok((key.to_owned(), path.display().to_string()));
    }
    match input::read_secret(&path) {
        Ok(password) => Ok((key.to_owned(), password.expose().trim().to_owned())),
        // A store's password may be empty.
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok((key.to_owned(), String::new())),
        // The value is not shown, because it may be the password itself by mistake.
        Err(error) => Err(format!("{name} must name a password file in {}: {error}", secrets_dir.display())),
    }
}

/// One underscore stands for a dot, two for an underscore and three for a dash.
fn setting_name(name: &str) -> String {
    let words = name.split("___").map(|word| {
        let parts: Vec<String> = word.split("__").map(|part| part.replace('_', ".")).collect();
        parts.join("_")
    });
    words.collect::<Vec<_>>().join("-").to_ascii_lowercase()
}

fn parse_cluster_id(text: &str) -> Result<Uuid, String> {
    Uuid::from_text(text).filter(|id| !id.is_zero()).ok_or_else(|| {
        format!(
            "{CLUSTER_ID} {} is not a UUID in 22 characters of URL-safe base64 (hint: kafka-storage.sh random-uuid)",
            excerpt(text)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(variables: &[(&str, &str)]) -> Result<Variables, String> {
        Variables::select(variables.iter().map(|(name, value)| (OsString::from(name), OsString::from(value))))
    }

    #[test]
    fn underscores_stand_for_dots_underscores_and_dashes() {
        assert_eq!(setting_name("LOG_DIRS"), "log.dirs");
        assert_eq!(setting_name("A_B__C___D"), "a.b_c-d");
    }

    #[test]
    fn only_settings_are_selected() {
        let variables =
            [("PATH", "/"), ("KAFKA_HEAP_OPTS", "-Xmx1G"), ("KAFKA_PORT", "tcp://a:1"), ("KAFKA_BROKER_RACK", " a ")];
        let mut entries = Vec::new();
        select(&variables).unwrap().apply(&mut entries);
        assert_eq!(entries, [Entry { line: FIRST_LINE, key: "broker.rack".into(), value: "a".into() }]);
    }

    #[test]
    fn stores_and_passwords_come_from_the_secrets_directory() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("key"), "hunter2\n").unwrap();
        let setting = |name: &str, value: &str| setting(name, value, dir.path());
        assert_eq!(setting("KAFKA_SSL_KEY_CREDENTIALS", "key"), Ok(("ssl.key.password".into(), "hunter2".into())));
        assert!(!setting("KAFKA_SSL_KEY_CREDENTIALS", "hunter2").unwrap_err().contains("hunter2"));
        std::fs::write(dir.path().join("latin1"), b"a#\xe9b").unwrap();
        assert!(setting("KAFKA_SSL_KEY_CREDENTIALS", "latin1").unwrap_err().contains("not UTF-8"));
        std::fs::write(dir.path().join("blank"), "\n").unwrap();
        assert_eq!(setting("KAFKA_SSL_KEY_CREDENTIALS", "blank"), Ok(("ssl.key.password".into(), String::new())));
        let (key, path) = setting("KAFKA_SSL_KEYSTORE_FILENAME", "a.jks").unwrap();
        assert_eq!(key, "ssl.keystore.location");
        assert_eq!(Path::new(&path), dir.path().join("a.jks"));
    }

    #[test]
    fn the_cluster_id_is_checked() {
        let id = Uuid([7; 16]);
        assert_eq!(select(&[(CLUSTER_ID, id.to_text().as_str())]).unwrap().cluster_id, Some(id));
        assert_eq!(select(&[(CLUSTER_ID, "")]).unwrap().cluster_id, None);
        assert!(select(&[(CLUSTER_ID, "prod")]).unwrap_err().starts_with("CLUSTER_ID prod is not a UUID"));
    }
}
