//! Settings from `KAFKA_*` environment variables, by the rules of Apache Kafka's container image, and from the
//! Java system properties in `KAFKA_OPTS`.

use crate::disk::format::named_id;
use crate::input;
use kq_base::types::Uuid;
use kq_config::setting::list;
use kq_config::{Entry, excerpt, jaas};
use kq_meta::{NewTopic, check_topic_name};
use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::Path;

const BROKER_ID: &str = kq_config::declared!(Broker, "broker.id");
const NODE_ID: &str = kq_config::declared!(Broker, "node.id");

const PREFIX: &str = "KAFKA_";
/// The prefix in Bitnami's image. Such a variable overrides one with [`PREFIX`].
const BITNAMI_PREFIX: &str = "KAFKA_CFG_";
const CLUSTER_ID: &str = "CLUSTER_ID";
const CREATE_TOPICS: &str = "KAFKA_CREATE_TOPICS";
const CREATE_TOPICS_SEPARATOR: &str = "KAFKA_CREATE_TOPICS_SEPARATOR";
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
const JAVA_PROPERTIES: [(&str, &str); 11] = [
    (jaas::FILE, jaas::FILE),
    (jaas::KRB5_CONF, jaas::KRB5_CONF),
    ("zookeeper.client.secure", kq_config::declared!(Broker, "zookeeper.ssl.client.enable")),
    (kq_config::declared!(Broker, "zookeeper.sasl.client"), kq_config::declared!(Broker, "zookeeper.sasl.client")),
    (
        kq_config::declared!(Broker, "zookeeper.sasl.client.username"),
        kq_config::declared!(Broker, "zookeeper.sasl.client.username"),
    ),
    (
        kq_config::declared!(Broker, "zookeeper.sasl.clientconfig"),
        kq_config::declared!(Broker, "zookeeper.sasl.clientconfig"),
    ),
    (
        kq_config::declared!(Broker, "zookeeper.server.principal"),
        kq_config::declared!(Broker, "zookeeper.server.principal"),
    ),
    ("zookeeper.ssl.keyStore.location", kq_config::declared!(Broker, "zookeeper.ssl.keystore.location")),
    ("zookeeper.ssl.keyStore.password", kq_config::declared!(Broker, "zookeeper.ssl.keystore.password")),
    ("zookeeper.ssl.trustStore.location", kq_config::declared!(Broker, "zookeeper.ssl.truststore.location")),
    ("zookeeper.ssl.trustStore.password", kq_config::declared!(Broker, "zookeeper.ssl.truststore.password")),
];
/// The directory in which the image expects stores and password files.
const SECRETS_DIR: &str = "/etc/kafka/secrets";
/// Variables that name a file in [`SECRETS_DIR`]. A location is set to the file's path, and a password to its content.
const SECRET_FILES: [(&str, &str); 5] = [
    ("KAFKA_SSL_KEYSTORE_CREDENTIALS", kq_config::declared!(Broker, "ssl.keystore.password")),
    ("KAFKA_SSL_KEYSTORE_FILENAME", kq_config::declared!(Broker, "ssl.keystore.location")),
    ("KAFKA_SSL_KEY_CREDENTIALS", kq_config::declared!(Broker, "ssl.key.password")),
    ("KAFKA_SSL_TRUSTSTORE_CREDENTIALS", kq_config::declared!(Broker, "ssl.truststore.password")),
    ("KAFKA_SSL_TRUSTSTORE_FILENAME", kq_config::declared!(Broker, "ssl.truststore.location")),
];

/// The environment variables that configure the broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Variables {
    /// Each variable's name and its setting.
    settings: Vec<(String, Entry)>,
    /// The settings from `KAFKA_OPTS`.
    java_properties: Vec<Entry>,
    /// `CLUSTER_ID`.
    pub cluster_id: Option<Uuid>,
    /// The text of `CLUSTER_ID`.
    pub cluster_name: Option<String>,
    /// `KAFKA_CREATE_TOPICS`, and the characters between its entries if they are not commas.
    topics: String,
    topic_separators: Option<String>,
}

impl Variables {
    /// Selects the variables from an environment.
    ///
    /// # Errors
    /// A value is not UTF-8, a password file cannot be read, or `CLUSTER_ID` is not a cluster id.
    pub(crate) fn select(environment: impl IntoIterator<Item = (OsString, OsString)>) -> Result<Variables, String> {
        let mut variables = Variables::default();
        for (name, value) in environment {
            let Some(name) = name.to_str().filter(|name| *name == CLUSTER_ID || is_setting(name)) else { continue };
            let value = value.to_str().ok_or_else(|| format!("{} is not valid UTF-8", excerpt(name)))?;
            if name == CREATE_TOPICS_SEPARATOR {
                variables.topic_separators = Some(value.to_owned());
                continue;
            }
            let value = value.trim();
            if name == CLUSTER_ID {
                variables.cluster_name = (!value.is_empty()).then(|| value.to_owned());
                let id = variables.cluster_name.as_deref().map(named_id).transpose();
                variables.cluster_id = id.map_err(|why| format!("{CLUSTER_ID}: {why}"))?;
            } else if name == CREATE_TOPICS {
                value.clone_into(&mut variables.topics);
            } else if !is_service_link(name, value) {
                let line = FIRST_LINE + variables.settings.len();
                let (key, value) = setting(name, value, Path::new(SECRETS_DIR))?;
                variables.settings.push((excerpt(name), Entry { line, key, value }));
            }
        }
        Ok(variables)
    }

    /// Takes settings from the value of `KAFKA_OPTS`.
    pub(crate) fn set_java_options(&mut self, options: &str) {
        let entry = |(property, key): (&str, &str)| {
            let value = jaas::java_property(options, property)?.to_owned();
            Some(Entry { line: JAVA_OPTIONS_LINE, key: key.to_owned(), value })
        };
        self.java_properties = JAVA_PROPERTIES.into_iter().filter_map(entry).collect();
    }

    /// Replaces or extends the entries of a file.
    pub(crate) fn apply(&self, entries: &mut Vec<Entry>) {
        let is_id = |key: &str| matches!(key, NODE_ID | BROKER_ID);
        for (_, variable) in &self.settings {
            entries.retain(|entry| entry.key != variable.key && !(is_id(&entry.key) && is_id(&variable.key)));
        }
        for is_bitnami in [false, true] {
            let settings = self.settings.iter().filter(|(name, _)| name.starts_with(BITNAMI_PREFIX) == is_bitnami);
            entries.extend(settings.map(|(_, entry)| entry.clone()));
        }
        let listeners = default_listeners(entries);
        entries.extend(listeners);
        for property in &self.java_properties {
            let replaces = |key: &str| key == property.key || (key == jaas::SECTIONS && property.key == jaas::FILE);
            if !entries.iter().any(|entry| replaces(&entry.key)) {
                entries.push(property.clone());
            }
        }
    }

    /// The topics of `KAFKA_CREATE_TOPICS`, which lists `name:partitions:replicas[:cleanup.policy]`.
    ///
    /// # Errors
    /// An entry has another form.
    pub(crate) fn topics(&self) -> Result<Vec<NewTopic>, String> {
        let separators = self.topic_separators.as_deref().unwrap_or(",");
        let items = self.topics.split(|c: char| c == '\n' || separators.contains(c)).map(str::trim);
        let mut topics: Vec<NewTopic> = Vec::new();
        for item in items.filter(|item| !item.is_empty()) {
            let topic = parse_topic(item).ok_or_else(|| {
                let form = "name:partitions:replicas[:cleanup.policy]";
                format!("{CREATE_TOPICS}: {} does not have the form {form} (hint: write orders:3:1)", excerpt(item))
            })?;
            if topics.iter().all(|other| other.name != topic.name) {
                topics.push(topic);
            }
        }
        Ok(topics)
    }

    /// The name of the variable whose entry has this line number.
    pub(crate) fn name_at(&self, line: usize) -> Option<&str> {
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
        let suffix = name.strip_prefix(BITNAMI_PREFIX).unwrap_or(&name[PREFIX.len()..]);
        return Ok((setting_name(suffix), value.to_owned()));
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

/// Without `listeners`, binds the ports that a variable advertises on all interfaces. A lone PLAINTEXT listener keeps
/// the default port, which a container may publish under the advertised one.
fn default_listeners(entries: &[Entry]) -> Option<Entry> {
    let last = |key: &str| entries.iter().rfind(|entry| entry.key == key);
    let advertised =
        last(kq_config::declared!(Broker, "advertised.listeners")).filter(|entry| entry.line >= FIRST_LINE)?;
    let items = list(&advertised.value).filter(|item| !item.is_empty());
    let ends: Vec<(&str, &str)> =
        items.map(|item| Some((item.split_once("://")?.0, item.rsplit_once(':')?.1))).collect::<Option<_>>()?;
    if last(kq_config::declared!(Broker, "listeners")).is_some()
        || ends.iter().all(|(name, _)| name.eq_ignore_ascii_case("PLAINTEXT"))
    {
        return None;
    }
    let listeners: Vec<String> = ends.iter().map(|(name, port)| format!("{name}://:{port}")).collect();
    Some(Entry {
        line: advertised.line,
        key: kq_config::declared!(Broker, "listeners").to_owned(),
        value: listeners.join(","),
    })
}

fn parse_topic(text: &str) -> Option<NewTopic> {
    let mut fields = text.splitn(4, ':').map(str::trim);
    let name = fields.next().filter(|name| check_topic_name(name).is_ok())?.to_owned();
    let partitions = fields.next()?.parse::<i32>().ok().filter(|count| *count > 0)?;
    let replication_factor = fields.next()?.parse::<i16>().ok().filter(|count| *count > 0)?;
    let policy = fields.next().filter(|policy| !policy.is_empty());
    if policy.is_some_and(|policy| list(policy).any(|word| !matches!(word, "compact" | "delete"))) {
        return None;
    }
    let configs = Vec::from_iter(
        policy.map(|policy| (kq_config::declared!(Topic, "cleanup.policy").to_owned(), Some(policy.to_owned()))),
    );
    Some(NewTopic { name, partitions, replication_factor, configs, ..NewTopic::default() })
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
        // Stored data depends on this derivation.
        let named = select(&[(CLUSTER_ID, "prod")]).unwrap();
        assert_eq!(named.cluster_id.unwrap().to_text(), "Z1SvljKidF6FwpPlqsCGMw");
        assert_eq!(named.cluster_name.as_deref(), Some("prod"));
        for name in ["a\nb", "x".repeat(256).as_str()] {
            assert!(select(&[(CLUSTER_ID, name)]).unwrap_err().contains("is not a cluster ID"));
        }
    }

    fn last_value(variables: &[(&str, &str)], key: &str) -> Option<String> {
        let mut entries = Vec::new();
        select(variables).unwrap().apply(&mut entries);
        entries.into_iter().rfind(|entry| entry.key == key).map(|entry| entry.value)
    }

    #[test]
    fn bitnamis_prefix_takes_precedence() {
        let variables = [("KAFKA_CFG_BROKER_RACK", "a"), ("KAFKA_BROKER_RACK", "b")];
        assert_eq!(last_value(&variables, "broker.rack").as_deref(), Some("a"));
    }

    #[test]
    fn listeners_follow_the_advertised_ones() {
        let advertised = |value: &'static str| ("KAFKA_ADVERTISED_LISTENERS", value);
        let named = advertised("A://a:1, B://[::1]:2");
        assert_eq!(last_value(&[named], "listeners").as_deref(), Some("A://:1,B://:2"));
        assert_eq!(last_value(&[named, ("KAFKA_LISTENERS", "A://:3")], "listeners").as_deref(), Some("A://:3"));
        assert_eq!(last_value(&[advertised("PLAINTEXT://a:1")], "listeners"), None);
    }

    #[test]
    fn topics_are_parsed() {
        let topics = |text: &str| select(&[(CREATE_TOPICS, text)]).unwrap().topics();
        let parsed = topics("a:1:2, b:3:1:compact,a:9:9,").unwrap();
        let shapes: Vec<_> =
            parsed.iter().map(|t| (&*t.name, t.partitions, t.replication_factor, t.configs.len())).collect();
        assert_eq!(shapes, [("a", 1, 2, 0), ("b", 3, 1, 1)]);
        for text in ["a", "a:1", "a:0:1", "a:1:x", ":1:1", "a b:1:1", "a:1:1:shred", "a:1:1:compact:x"] {
            assert!(topics(text).unwrap_err().starts_with("KAFKA_CREATE_TOPICS: "), "{text}");
        }
        let lines = select(&[(CREATE_TOPICS, "a:1:1:compact,delete b:1:1"), (CREATE_TOPICS_SEPARATOR, " ")]).unwrap();
        assert_eq!(lines.topics().unwrap()[0].configs[0].1.as_deref(), Some("compact,delete"));
    }
}
