//! Settings from `KAFKA_*` environment variables, by the rules of Apache Kafka's container image.

use kq::config::{Entry, excerpt};
use kq::types::Uuid;
use std::ffi::OsString;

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

/// The environment variables that configure the broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Variables {
    /// Each variable's name and its setting.
    settings: Vec<(String, Entry)>,
    /// `CLUSTER_ID`.
    pub cluster_id: Option<Uuid>,
}

impl Variables {
    /// Selects the variables from an environment.
    ///
    /// # Errors
    /// A value is not UTF-8, or `CLUSTER_ID` is not a cluster id.
    pub fn select(environment: impl IntoIterator<Item = (OsString, OsString)>) -> Result<Variables, String> {
        let mut variables = Variables::default();
        for (name, value) in environment {
            let Some(name) = name.to_str().filter(|name| *name == CLUSTER_ID || is_setting(name)) else { continue };
            let value = value.to_str().ok_or_else(|| format!("{} is not valid UTF-8", excerpt(name)))?.trim();
            if name == CLUSTER_ID {
                variables.cluster_id = (!value.is_empty()).then(|| parse_cluster_id(value)).transpose()?;
            } else if !is_service_link(name, value) {
                let line = FIRST_LINE + variables.settings.len();
                let entry = Entry { line, key: setting_name(&name[PREFIX.len()..]), value: value.to_owned() };
                variables.settings.push((excerpt(name), entry));
            }
        }
        Ok(variables)
    }

    /// Replaces or extends the entries of a file.
    pub fn apply(&self, entries: &mut Vec<Entry>) {
        let is_id = |key: &str| matches!(key, "node.id" | "broker.id");
        for (_, variable) in &self.settings {
            entries.retain(|entry| entry.key != variable.key && !(is_id(&entry.key) && is_id(&variable.key)));
        }
        entries.extend(self.settings.iter().map(|(_, entry)| entry.clone()));
    }

    /// The name of the variable whose entry has this line number.
    pub fn name_at(&self, line: usize) -> Option<&str> {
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
    fn the_cluster_id_is_checked() {
        let id = Uuid([7; 16]);
        assert_eq!(select(&[(CLUSTER_ID, id.to_text().as_str())]).unwrap().cluster_id, Some(id));
        assert_eq!(select(&[(CLUSTER_ID, "")]).unwrap().cluster_id, None);
        assert!(select(&[(CLUSTER_ID, "prod")]).unwrap_err().starts_with("CLUSTER_ID prod is not a UUID"));
    }
}
