//! Locates Apache Kafka's Maven jars and runs them with the JVM flags of Kafka's start scripts.

use kq_cli_base::failure::Failure;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The Kafka version that `tests/run` fetches. Other 4.x versions work too.
pub(crate) const VERSION: &str = "4.4.0";
/// Heap and garbage collector flags from Kafka's start script.
const SERVER_FLAGS: [&str; 8] = [
    "-Xmx1G",
    "-Xms1G",
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-Djava.awt.headless=true",
];
/// JVM flags for Kafka's command-line tools.
const TOOL_FLAGS: [&str; 2] = ["-Xmx512M", "-XX:+UseG1GC"];
const LOGGING: &str = "status = error\nrootLogger.level = warn\nrootLogger.appenderRef.e.ref = e\n\
    appender.e.type = Console\nappender.e.name = e\nappender.e.target = SYSTEM_ERR\n\
    appender.e.layout.type = PatternLayout\nappender.e.layout.pattern = %d %p %c: %m%n\n";

/// The directory of Kafka's jars and the log4j configuration to use with them.
#[derive(Clone, Debug)]
pub struct Jars {
    dir: PathBuf,
    logging: PathBuf,
}

/// The directory in which `tests/run` caches the jars.
fn default_dir(cache: Option<PathBuf>, xdg: Option<PathBuf>, home: Option<PathBuf>) -> Option<PathBuf> {
    let cache = cache.or_else(|| xdg.or_else(|| home.map(|home| home.join(".cache"))).map(|dir| dir.join("kq-tests")));
    cache.map(|dir| dir.join(format!("kafka-{VERSION}")).join("lib"))
}

impl Jars {
    /// Looks for the jars in `given`, or else in the cache of `tests/run`. Writes a log4j configuration to `work`.
    ///
    /// # Errors
    /// Fails if the jars are missing, with a hint on how to get them.
    pub fn find(given: Option<&Path>, work: &Path) -> Result<Jars, Failure> {
        let path = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let usual = || default_dir(path("KQ_CACHE"), path("XDG_CACHE_HOME"), path("HOME"));
        let dir = given.map(Path::to_path_buf).or_else(usual).unwrap_or_default();
        let names = std::fs::read_dir(&dir).map(|entries| entries.flatten().map(|entry| entry.file_name()));
        let broker = |name: std::ffi::OsString| {
            let name = name.to_string_lossy().into_owned();
            name.starts_with("kafka_2.") && name.contains("-4.") && name.ends_with(".jar")
        };
        if !names.is_ok_and(|mut names| names.any(broker)) {
            return Err(Failure::new(
                "NO_KAFKA",
                format!("cannot find the Apache Kafka {VERSION} jars in {}", dir.display()),
            )
            .hint(
                "download them with `tests/run golden`, set --kafka-jars DIR (or KAFKA_JARS), or skip Kafka \
                     with --only kqd",
            ));
        }
        let logging = work.join("log4j2.properties");
        std::fs::write(&logging, LOGGING)
            .map_err(|error| Failure::new("DATA_DIR", format!("cannot write {}", logging.display())).because(error))?;
        Ok(Jars { dir, logging })
    }

    fn java(&self, flags: &[&str]) -> Command {
        let mut command = Command::new("java");
        command
            .args(flags)
            .arg("-cp")
            .arg(format!("{}/*", self.dir.display()))
            .arg(format!("-Dlog4j2.configurationFile={}", self.logging.display()));
        command
    }

    /// The command that starts the broker.
    pub fn server(&self, config: &Path) -> Command {
        let mut command = self.java(&SERVER_FLAGS);
        command.arg("kafka.Kafka").arg(config);
        command
    }

    /// The command that starts MirrorMaker 2 for the flows into the cluster with the alias `target`.
    pub(crate) fn mirror_maker(&self, config: &Path) -> Command {
        // `tests/run` keeps Connect's jars apart, because they are of another version.
        let connect = self.dir.join("connect");
        let dir = if connect.is_dir() { connect } else { self.dir.clone() };
        let mut command = Jars { dir, ..self.clone() }.java(&SERVER_FLAGS);
        command.arg("org.apache.kafka.connect.mirror.MirrorMaker").arg(config).args(["--clusters", "target"]);
        command
    }

    /// The command that runs the tool with the given main class.
    pub(crate) fn tool(&self, class: &str) -> Command {
        let mut command = self.java(&TOOL_FLAGS);
        command.arg(class);
        command
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_place_is_that_of_the_tests() {
        let path = |text: &str| Some(PathBuf::from(text));
        let at = |cache, xdg, home| default_dir(cache, xdg, home).map(|dir| dir.display().to_string());
        assert_eq!(at(path("/c"), path("/x"), path("/h")).as_deref(), Some("/c/kafka-4.4.0/lib"));
        assert_eq!(at(None, path("/x"), path("/h")).as_deref(), Some("/x/kq-tests/kafka-4.4.0/lib"));
        assert_eq!(at(None, None, path("/h")).as_deref(), Some("/h/.cache/kq-tests/kafka-4.4.0/lib"));
        assert_eq!(at(None, None, None), None);
    }

    #[test]
    fn missing_jars_come_with_a_way_to_get_them() {
        let dir = tempfile::tempdir().unwrap();
        let failure = Jars::find(Some(dir.path()), dir.path()).unwrap_err();
        assert!(failure.hint.unwrap().contains("tests/run golden"));
        std::fs::write(dir.path().join("kafka_2.13-4.3.1.jar"), "").unwrap();
        let jars = Jars::find(Some(dir.path()), dir.path()).unwrap();
        let words: Vec<String> =
            jars.server(Path::new("f")).get_args().map(|arg| arg.to_string_lossy().into_owned()).collect();
        assert!(words.contains(&"-XX:+UseG1GC".to_string()) && words.ends_with(&["kafka.Kafka".into(), "f".into()]));
    }
}
