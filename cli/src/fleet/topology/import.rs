//! Derives a topology from one broker's `server.properties`.

use super::read::{check_replication, plain_name};
use super::{CLIENT_PORT, CONTROLLER_PORT, Starter};
use kq_base::collections::{CollectMap, SharedSort};
use kq_cli_base::failure::{Failure, TOPOLOGY_ERROR};
use kq_config::{BrokerSettings, ConfigError, Entry, Listener, excerpt, table};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;

/// Settings that become fields of the topology or are derived from it, and so are not copied to `[server]`.
const REPLACED: [&str; 16] = [
    kq_config::declared!(Broker, "advertised.host.name"),
    kq_config::declared!(Broker, "advertised.listeners"),
    kq_config::declared!(Broker, "advertised.port"),
    kq_config::declared!(Broker, "broker.id"),
    kq_config::declared!(Broker, "broker.rack"),
    kq_config::declared!(Broker, "controller.listener.names"),
    kq_config::declared!(Broker, "controller.quorum.bootstrap.servers"),
    kq_config::declared!(Broker, "controller.quorum.voters"),
    kq_config::declared!(Broker, "host.name"),
    kq_config::declared!(Broker, "listeners"),
    kq_config::declared!(Broker, "log.dir"),
    kq_config::declared!(Broker, "log.dirs"),
    kq_config::declared!(Broker, "node.id"),
    kq_config::declared!(Broker, "port"),
    kq_config::declared!(Broker, "process.roles"),
    kq_config::declared!(Broker, "server.log.dir"),
];
/// Maximum number of errors shown after the first.
const MORE_ERRORS_MAX: usize = 10;

/// Reads the properties file at `path` into `starter`, whose nodes are renumbered from the file's id. Returns warnings
/// about settings that were not carried over unchanged.
///
/// # Errors
/// The file is unreadable, or has a setting that kqd refuses or that does not fit the hosts. The error gives its line.
pub fn import(path: &Path, starter: &mut Starter) -> Result<Vec<String>, Failure> {
    let entries = kq_connect::input::read_properties(path)
        .map_err(|error| Failure::usage(format!("cannot read {}", path.display())).because(error))?;
    let located = |problem: &ConfigError| match problem.line {
        Some(line) => format!("{}:{line}: {}", path.display(), problem.message),
        None => format!("{}: {}", path.display(), problem.message),
    };
    match convert(&entries, starter) {
        Ok(warnings) => {
            let hint = |warning: &ConfigError| warning.hint.as_ref().map(|hint| format!(" (hint: {hint})"));
            Ok(warnings.iter().map(|warning| located(warning) + &hint(warning).unwrap_or_default()).collect())
        }
        Err(errors) => {
            let mut messages = errors.iter().map(located);
            let mut failure = Failure::usage(messages.next().unwrap_or_default());
            failure.code = TOPOLOGY_ERROR.into();
            failure.causes.extend(messages.take(MORE_ERRORS_MAX).map(|message| format!("also {message}")));
            failure.hint = errors.first().and_then(|error| error.hint.clone());
            Err(failure)
        }
    }
}

/// Returns the warnings or the errors, in the order of their lines.
fn convert(entries: &[Entry], starter: &mut Starter) -> Result<Vec<ConfigError>, Vec<ConfigError>> {
    let mut report = BrokerSettings::check(entries, |_| true);
    let Some(settings) = report.settings else {
        report.errors.shared_sort_by_key(|error| error.line.unwrap_or(usize::MAX));
        return Err(report.errors);
    };
    // As in Kafka, the last of several entries with one name counts.
    let last: BTreeMap<&str, &Entry> = entries.iter().map(|entry| (entry.key.as_str(), entry)).collect_map();
    let mut effective: Vec<Entry> = last.into_values().cloned().collect();
    effective.shared_sort_by_key(|entry| entry.line);
    let mut import = Import { entries: effective, settings, warnings: Vec::new() };
    import.apply(starter).map_err(|error| vec![error])?;
    // The warnings with a line are those about unknown names, which a topology does not accept.
    let unknown = report.warnings.into_iter().filter(|warning| warning.line.is_some());
    let mut warnings = import.warnings;
    warnings
        .extend(unknown.map(|warning| ConfigError { message: format!("{}: left out", warning.message), ..warning }));
    warnings.shared_sort_by_key(|warning| warning.line);
    Ok(warnings)
}

/// A valid broker configuration that is being imported.
struct Import {
    entries: Vec<Entry>,
    settings: BrokerSettings,
    warnings: Vec<ConfigError>,
}

impl Import {
    fn apply(&mut self, starter: &mut Starter) -> Result<(), ConfigError> {
        self.check_roles()?;
        self.warnings.extend(check_replication(&self.entries, &self.settings, starter.nodes.len())?);
        self.copy_identity(starter)?;
        self.copy_directories(starter)?;
        self.copy_listeners(starter);
        let is_copied = |entry: &&Entry| table::known(&entry.key).is_some() && !REPLACED.contains(&entry.key.as_str());
        let copied = self.entries.iter().filter(is_copied);
        starter.server = copied.map(|entry| (entry.key.clone(), entry.value.trim().to_owned())).collect();
        Ok(())
    }

    /// The first of these settings that has a value.
    fn entry(&self, names: &[&str]) -> Option<&Entry> {
        let find = |name: &&str| self.entries.iter().find(|entry| entry.key == *name && !entry.value.trim().is_empty());
        names.iter().find_map(find)
    }

    /// A problem on the line of the first of these settings that has a value.
    fn problem(&self, names: &[&str], message: impl Into<String>) -> ConfigError {
        ConfigError { line: self.entry(names).map(|entry| entry.line), ..ConfigError::new(message) }
    }

    fn warn(&mut self, names: &[&str], message: impl Into<String>, hint: &str) {
        let warning = self.problem(names, message).hint(hint);
        self.warnings.push(warning);
    }

    fn check_roles(&mut self) -> Result<(), ConfigError> {
        let roles = self.settings.cluster.roles;
        if !roles.broker {
            let problem = self.problem(
                &[kq_config::declared!(Broker, "process.roles")],
                "this file is for a controller that is not a broker",
            );
            return Err(problem.hint("import a broker's file, then add the controllers to the topology"));
        }
        if !roles.controller && self.settings.cluster.zookeeper.is_none() {
            let hint = "for dedicated controllers, add them to the topology and set `roles` on every node";
            self.warn(
                &[kq_config::declared!(Broker, "process.roles")],
                "the first nodes will be both brokers and controllers",
                hint,
            );
        }
        Ok(())
    }

    fn copy_identity(&mut self, starter: &mut Starter) -> Result<(), ConfigError> {
        let first = self.settings.node_id;
        for (offset, node) in (0..).zip(&mut starter.nodes) {
            node.id = first.checked_add(offset).ok_or_else(|| {
                self.problem(
                    &[kq_config::declared!(Broker, "node.id"), kq_config::declared!(Broker, "broker.id")],
                    format!("the ids after {first} exceed {}", i32::MAX),
                )
                .hint("use a lower id")
            })?;
            node.rack.clone_from(&self.settings.rack);
        }
        if self.settings.rack.is_some() && starter.nodes.len() > 1 {
            self.warn(
                &[kq_config::declared!(Broker, "broker.rack")],
                "every node gets this rack",
                "correct `rack` for the nodes in other racks",
            );
        }
        Ok(())
    }

    fn copy_directories(&self, starter: &mut Starter) -> Result<(), ConfigError> {
        const DATA: [&str; 2] = [kq_config::declared!(Broker, "log.dirs"), kq_config::declared!(Broker, "log.dir")];
        let absolute = |names: &[&str], dir: &String| match Path::new(dir).is_absolute() {
            true => Ok(dir.clone()),
            false => Err(self
                .problem(names, format!("`{}` is not an absolute path", excerpt(dir)))
                .hint("write the full path that the directory has on the hosts")),
        };
        if self.entry(&DATA).is_some() {
            let dirs = self.settings.log_dirs.iter().map(|dir| absolute(&DATA, dir));
            starter.data_dirs = dirs.collect::<Result<_, _>>()?;
        }
        if let Some(dir) = &self.settings.server_log_dir {
            starter.log_dir = absolute(&[kq_config::declared!(Broker, "server.log.dir")], dir)?;
        }
        Ok(())
    }

    /// Copies the names and ports of the listeners. A hostname belongs to one machine: if it is one of the hosts, each
    /// node binds its own name instead, and otherwise all interfaces.
    fn copy_listeners(&mut self, starter: &mut Starter) {
        const BOUND: [&str; 2] = [kq_config::declared!(Broker, "listeners"), kq_config::declared!(Broker, "host.name")];
        const ADVERTISED: [&str; 3] = [
            kq_config::declared!(Broker, "advertised.listeners"),
            kq_config::declared!(Broker, "advertised.host.name"),
            kq_config::declared!(Broker, "advertised.port"),
        ];
        let names: Vec<String> = starter.nodes.iter().map(|node| plain_name(&node.host)).collect();
        let is_foreign = |host: &String| {
            !(host.is_empty() || names.contains(host) || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified()))
        };
        let mut listeners = self.settings.listeners.clone();
        let has_bound_host = self.entry(&BOUND).is_some();
        for listener in &mut listeners {
            if has_bound_host && is_foreign(&listener.host) {
                let message = format!("{} becomes a listener on all interfaces", excerpt(&listener.url()));
                self.warn(&BOUND, message, "to bind one address, set `listeners` on each node");
            }
            if !has_bound_host || !names.contains(&listener.host) {
                listener.host.clear();
            }
        }
        let is_lost = |advertised: &&Listener| {
            let same_port =
                listeners.iter().any(|bound| bound.name == advertised.name && bound.port == advertised.port);
            is_foreign(&advertised.host) || !same_port
        };
        let lost: Vec<String> = self.settings.advertised_listeners.iter().filter(is_lost).map(Listener::url).collect();
        if self.entry(&ADVERTISED).is_some() && !lost.is_empty() {
            let message = format!("each node advertises its own host and port instead of {}", excerpt(&lost.join(",")));
            self.warn(&ADVERTISED, message, "to advertise another address, set `advertised` on each node");
        }
        match listeners.as_slice() {
            [only] if only.name == "PLAINTEXT" && only.host.is_empty() => {
                starter.port = Some(only.port).filter(|port| *port != CLIENT_PORT);
            }
            _ => {
                for (node, name) in starter.nodes.iter_mut().zip(&names) {
                    let url = |listener: &Listener| match listener.host.is_empty() {
                        true => listener.url(),
                        false => Listener { host: name.clone(), ..listener.clone() }.url(),
                    };
                    node.listeners = listeners.iter().map(url).collect();
                }
            }
        }
        if self.settings.cluster.zookeeper.is_none() {
            let configured = self.settings.cluster.controller_listeners.first().map(|listener| listener.port);
            let free = (CONTROLLER_PORT..=u16::MAX).find(|port| listeners.iter().all(|bound| bound.port != *port));
            starter.controller_port = configured.or(free).filter(|port| *port != CONTROLLER_PORT);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::Topology;

    /// Imports a file for hosts a, b and c. Messages name the file `FILE`.
    fn imported(bytes: &[u8]) -> Result<(Topology, Vec<String>), String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), bytes).unwrap();
        let short = |message: &String| message.replace(file.path().to_str().unwrap(), "FILE");
        let mut starter = Starter::new("prod", &["a", "admin@b", "c"].map(String::from));
        let warnings = import(file.path(), &mut starter).map_err(|failure| short(&failure.message))?;
        let topology = Topology::read(Path::new("cluster.toml"), &starter.to_toml()).unwrap();
        Ok((topology, warnings.iter().map(short).collect()))
    }

    /// A setting as kqd on the second host reads it from its generated file.
    fn setting(topology: &Topology, name: &str) -> Option<String> {
        let entries = kq_config::parse_properties(&topology.server_properties(&topology.nodes[1])).unwrap();
        entries.into_iter().find(|entry| entry.key == name).map(|entry| entry.value)
    }

    #[test]
    fn a_zookeeper_file_is_read_as_users_save_it() {
        let file = b"\xef\xbb\xbfbroker.id = 0\r\n# caf\xe9\r\nlog.dirs=/d/caf\xe9,\\\r\n  /d/\\u6570\r\n\
            zookeeper.connect:a\\:2181,b\\:2181/kq  \r\nnum.partitions=1\r\nnum.partitions 007\r\n\
            ssl.key.password=\"q\\\\\\n\\u007f#\r\n";
        let (topology, warnings) = imported(file).unwrap();
        assert_eq!(warnings, [""; 0]);
        assert_eq!(topology.zookeeper(), Some("a:2181,b:2181/kq"));
        assert_eq!(topology.nodes.iter().map(|node| node.id).collect::<Vec<_>>(), [0, 1, 2]);
        for (name, value) in [
            ("log.dirs", "/d/caf\u{e9},/d/\u{6570}"),
            ("listeners", "PLAINTEXT://:9092"),
            ("num.partitions", "007"),
            ("ssl.key.password", "\"q\\\n\u{7f}#"),
        ] {
            assert_eq!(setting(&topology, name).as_deref(), Some(value), "{name}");
        }
    }

    #[test]
    fn a_kraft_file_keeps_its_listeners() {
        let file = "process.roles=broker,controller\nnode.id=5\ncontroller.quorum.voters=5@a:19093\n\
            listeners=OUT://:9092,IN://a:9094,CTL://:19093\ncontroller.listener.names=CTL\n\
            listener.security.protocol.map=OUT:PLAINTEXT,IN:PLAINTEXT,CTL:PLAINTEXT\ninter.broker.listener.name=IN\n";
        let (topology, warnings) = imported(file.as_bytes()).unwrap();
        assert_eq!(warnings, [""; 0]);
        assert_eq!(setting(&topology, "listeners").unwrap(), "OUT://:9092,IN://b:9094,CONTROLLER://:19093");
        assert_eq!(setting(&topology, "controller.quorum.voters").unwrap(), "5@a:19093,6@b:19093,7@c:19093");
        let (topology, _) = imported(b"port=9093").unwrap();
        assert_eq!(setting(&topology, "listeners").unwrap(), "PLAINTEXT://:9093,CONTROLLER://:9094");
    }

    #[test]
    fn settings_of_one_machine_and_unknown_ones_are_reported() {
        let file = "listeners=PLAINTEXT://10.0.0.1:9092\nadvertised.listeners=PLAINTEXT://proxy:443\nbroker.rack=r1\n\
            confluent.balancer.enable=false\ntransaction.state.log.replication.factor=4\n";
        let (topology, warnings) = imported(file.as_bytes()).unwrap();
        let starts = [
            "FILE:1: PLAINTEXT://10.0.0.1:9092 becomes a listener on all interfaces",
            "FILE:2: each node advertises its own host and port instead of PLAINTEXT://proxy:443",
            "FILE:3: every node gets this rack",
            "FILE:4: unknown setting confluent.balancer.enable: left out",
            "FILE:5: transaction.state.log.replication.factor = 4, but there are only 3 brokers",
        ];
        assert_eq!(warnings.len(), starts.len(), "{warnings:#?}");
        assert!(warnings.iter().zip(starts).all(|(warning, start)| warning.starts_with(start)), "{warnings:#?}");
        assert_eq!(setting(&topology, "broker.rack").as_deref(), Some("r1"));
    }

    #[test]
    fn errors_cite_the_line_of_the_properties_file() {
        for (setting, message) in [
            ("num.partitions=0", "Invalid value 0 for configuration num.partitions"),
            ("listeners=SSL://:9093", "uses SSL and has no keystore"),
            ("authorizer.class.name=x", "kq cannot load Java classes"),
            ("log.dirs=logs", "`logs` is not an absolute path"),
            ("default.replication.factor=4", "there are only 3 brokers"),
            ("broker.id=2147483646", "the ids after 2147483646 exceed"),
        ] {
            let error = imported(format!("# First line.\n{setting}\n").as_bytes()).unwrap_err();
            assert!(error.starts_with("FILE:2: ") && error.contains(message), "{error}");
        }
    }
}
