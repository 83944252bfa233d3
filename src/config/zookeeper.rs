//! Settings for storing metadata in ZooKeeper: `zookeeper.connect` and its timeouts.

use super::error::ConfigError;
use super::key::{declared, read};
use super::listener::split_host_port;

const CONNECT: &str = declared!(Broker, "zookeeper.connect");
/// ZooKeeper's default client port.
const PORT: u16 = 2181;

/// Connection settings for a ZooKeeper ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZooKeeperSettings {
    /// The servers as `host:port`, with brackets around IPv6.
    pub servers: Vec<String>,
    /// The path under which all znodes are stored, such as `/kafka`. May be empty.
    pub chroot: String,
    /// `zookeeper.session.timeout.ms`: time without contact after which the session and its ephemeral znodes expire.
    pub session_timeout_ms: i64,
    /// `zookeeper.connection.timeout.ms`: how long startup tries to reach ZooKeeper. Defaults to the session timeout.
    pub connection_timeout_ms: i64,
}

impl ZooKeeperSettings {
    /// Reads the settings, or returns `None` if `zookeeper.connect` is not set. `raw` returns the text of a setting.
    ///
    /// # Errors
    /// Fails if the value does not have the form `host:port,host:port/chroot`.
    pub(super) fn read<'v>(raw: impl Fn(&str) -> &'v str) -> Result<Option<ZooKeeperSettings>, ConfigError> {
        let configured = raw(CONNECT).trim();
        if configured.is_empty() {
            return Ok(None);
        }
        let bad =
            |why: String| ConfigError::invalid(CONNECT, configured, why).hint("write host1:2181,host2:2181/chroot");
        let (servers, chroot) = match configured.find('/') {
            Some(at) => (&configured[..at], configured[at..].trim_end_matches('/')),
            None => (configured, ""),
        };
        if chroot.split('/').skip(1).any(|name| matches!(name, "" | "." | "..")) {
            return Err(bad(format!("{chroot} is not a valid path")));
        }
        let server = |text: &str| {
            let text = text.trim();
            let (host, port) = split_host_port(text).or_else(|| split_host_port(&format!("{text}:{PORT}")))?;
            let host = if host.contains(':') { format!("[{host}]") } else { host };
            (!host.is_empty() && port != 0).then(|| format!("{host}:{port}"))
        };
        let servers: Option<Vec<String>> = servers.trim_end_matches(',').split(',').map(server).collect();
        let session_timeout_ms = read!(raw, Broker, "zookeeper.session.timeout.ms")?;
        let connection_timeout_ms = match raw(declared!(Broker, "zookeeper.connection.timeout.ms")) {
            "" => session_timeout_ms,
            _ => read!(raw, Broker, "zookeeper.connection.timeout.ms")?,
        };
        Ok(Some(ZooKeeperSettings {
            servers: servers.ok_or_else(|| bad("Expected host:port,host:port/chroot".into()))?,
            chroot: chroot.to_owned(),
            session_timeout_ms,
            connection_timeout_ms,
        }))
    }

    /// The connection string in the format of `zookeeper.connect`.
    pub fn connect(&self) -> String {
        format!("{}{}", self.servers.join(","), self.chroot)
    }
}

#[cfg(test)]
mod tests {
    use super::ZooKeeperSettings;
    use crate::{BrokerSettings, parse_properties};

    fn load(text: &str) -> Result<(BrokerSettings, Vec<String>), String> {
        BrokerSettings::load(&parse_properties(text).expect("properties")).map_err(|error| error.to_string())
    }

    fn ensemble(connect: &str) -> ZooKeeperSettings {
        let (settings, _) = load(&format!("zookeeper.connect={connect}")).expect(connect);
        settings.cluster.zookeeper.expect(connect)
    }

    #[test]
    fn ensembles() {
        let one = ensemble("zk1");
        assert_eq!((one.servers, one.chroot.as_str()), (vec!["zk1:2181".to_owned()], ""));
        assert_eq!((one.session_timeout_ms, one.connection_timeout_ms), (18_000, 18_000));
        let three = ensemble("zk1:2181, [::1]:2182,10.0.0.3:1/kafka/a/");
        assert_eq!(three.servers, ["zk1:2181", "[::1]:2182", "10.0.0.3:1"]);
        assert_eq!(three.chroot, "/kafka/a");
        assert_eq!(three.connect(), "zk1:2181,[::1]:2182,10.0.0.3:1/kafka/a");
        assert_eq!(ensemble("zk1/").chroot, "");
        assert_eq!(load("").expect("valid").0.cluster.zookeeper, None);
        for bad in ["/kafka", "a,,b", "a:0", "a:x", "a//b", "a/../b"] {
            let why = load(&format!("zookeeper.connect={bad}")).expect_err(bad);
            assert!(why.contains("zookeeper.connect") && why.contains("host1:2181"), "{why}");
        }
    }

    #[test]
    fn brokers_of_one_ensemble_are_a_cluster() {
        let (settings, notes) = load("node.id=7\nzookeeper.connect=a:1\nzookeeper.connection.timeout.ms=6000").unwrap();
        let cluster = &settings.cluster;
        assert!(cluster.is_cluster() && cluster.controller_listeners.is_empty() && cluster.voters.is_empty());
        assert_eq!(cluster.zookeeper.as_ref().map(|ensemble| ensemble.connection_timeout_ms), Some(6000));
        assert_eq!(settings.groups.offsets_topic_replication_factor, 3);
        assert_eq!(notes[0], "offsets.topic.replication.factor is 3: zookeeper.connect is set");
        assert!(notes[5].contains("kqd listens on all interfaces"), "{notes:?}");
        assert!(settings.is_shared_with_nodes(0) && !settings.is_shared_with_nodes(1));
        for (authorizer, is_shared) in [("", false), ("kafka.security.authorizer.AclAuthorizer", true)] {
            let text = format!(
                "node.id=7\nzookeeper.connect=a:1\nlisteners=PLAINTEXT://:1,NEXT://:2\n\
                 listener.security.protocol.map=PLAINTEXT:PLAINTEXT,NEXT:PLAINTEXT\nauthorizer.class.name={authorizer}"
            );
            let (settings, _) = load(&text).unwrap();
            assert_eq!((settings.accepts_brokers(1), settings.is_shared_with_nodes(1)), (is_shared, is_shared));
        }
        let both = "node.id=1\nzookeeper.connect=a:1\ncontroller.quorum.voters=1@a:2,2@b:2\n\
                    listeners=PLAINTEXT://:1,CONTROLLER://:2";
        assert!(load(both).expect_err("both").contains("either"), "{:?}", load(both));
        assert!(load("zookeeper.connect=a:1\nbroker.session.timeout.ms=1000").is_err());
    }
}
