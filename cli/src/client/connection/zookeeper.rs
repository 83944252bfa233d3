//! Looks up the brokers that are registered in ZooKeeper. kqd and Apache Kafka register in the same format.

use super::UNREACHABLE;
use kq_cli_base::failure::{Failure, Kind};
use kq_config::security::{KerberosLogin, ZooKeeperSecurity};
use kq_config::{BrokerSettings, Entry, ZooKeeperSettings, excerpt};
use kqd::{ZOOKEEPER_TOO_OLD, ZOOKEEPER_UPGRADE_HINT};
use serde_json::Value;
use std::path::Path;
use std::time::Duration;
use zookeeper_client::{Client, Error};

/// The parent of the brokers' ephemeral znodes, relative to the chroot.
const BROKERS_PATH: &str = "/brokers/ids";
/// Failure code for an ensemble that responds, but does not provide a broker's address.
const LOOKUP_FAILED: &str = "ZOOKEEPER";
/// Failure code for an ensemble that is too old for kqd.
pub const TOO_OLD: &str = "ZOOKEEPER_TOO_OLD";
/// How long [`bootstrap_servers`] tries to reach ZooKeeper. Long enough for a leader election in the ensemble.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay between connection attempts.
const RETRY_BACKOFF: Duration = Duration::from_millis(200);
/// How long to wait for ZooKeeper to confirm that the session is closed.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// The id and the `HOST:PORT` of each broker, sorted by id.
type Brokers = Vec<(i32, String)>;
/// The id and the znode contents of each broker, sorted by id.
type Registrations = Vec<(i32, Vec<u8>)>;

/// Returns the registered brokers as a value for `bootstrap.servers`. `connect` has the form of `zookeeper.connect`.
/// `tls_config` is a file with `zookeeper.ssl.*` settings. A login comes from the JAAS file that `KAFKA_OPTS` names.
///
/// # Errors
/// If a setting is invalid, ZooKeeper is unreachable, or no broker is registered under the chroot.
pub fn bootstrap_servers(connect: &str, tls_config: Option<&Path>) -> Result<String, Failure> {
    let ensemble = parse_connect(connect)?;
    let connect = ensemble.connect();
    match look_up(&ensemble, &tool_security(tls_config)?, LOOKUP_TIMEOUT)? {
        None => {
            let message = format!("ZooKeeper at {connect} holds no Kafka cluster: {BROKERS_PATH} does not exist");
            Err(Failure::new(LOOKUP_FAILED, message)
                .hint("use the value of zookeeper.connect in server.properties, including a chroot such as /kafka"))
        }
        Some(brokers) if brokers.is_empty() => {
            Err(Failure::new(LOOKUP_FAILED, format!("no broker is registered in ZooKeeper at {connect}"))
                .hint("start the brokers; if they have been started, see their server.log"))
        }
        Some(brokers) => Ok(brokers.into_iter().map(|(_, address)| address).collect::<Vec<_>>().join(",")),
    }
}

fn tool_security(tls_config: Option<&Path>) -> Result<ZooKeeperSecurity, Failure> {
    let read = |path: &Path| {
        kq_connect::input::read_properties(path).map_err(|error| {
            Failure::usage(format!("--zk-tls-config-file {}: cannot read the file", path.display())).because(error)
        })
    };
    let entries = tls_config.map(read).transpose()?.unwrap_or_default();
    KerberosLogin::for_zookeeper(&entries, &kq_connect::input::Process)
        .map(kq_connect::kerberos::set_zookeeper_login)
        .and_then(|()| ZooKeeperSecurity::from_entries_in(&entries, &kq_connect::input::Process))
        .map_err(|error| Failure::usage("the security settings for ZooKeeper are invalid").because(error))
}

/// Returns the id and the `HOST:PORT` of each registered broker, sorted by id. The list is empty if the chroot or
/// `/brokers/ids` does not exist. Nothing is written to ZooKeeper.
///
/// # Errors
/// If `connect` is invalid, or ZooKeeper does not respond within `timeout`.
pub fn registered_brokers(
    connect: &str,
    security: &ZooKeeperSecurity,
    timeout: Duration,
) -> Result<Vec<(i32, String)>, Failure> {
    Ok(look_up(&parse_connect(connect)?, security, timeout)?.unwrap_or_default())
}

/// Parses a connection string as the broker does.
///
/// # Errors
/// A usage failure if it is invalid.
pub fn parse_connect(connect: &str) -> Result<ZooKeeperSettings, Failure> {
    let entry = Entry { line: 1, key: kq_config::declared!(Broker, "zookeeper.connect").into(), value: connect.into() };
    let ensemble = BrokerSettings::load(&[entry]).ok().and_then(|(settings, _)| settings.cluster.zookeeper);
    ensemble.ok_or_else(|| {
        Failure::usage(format!("'{}' is not a ZooKeeper connection string", excerpt(connect)))
            .hint("write host1:2181,host2:2181/chroot")
    })
}

/// Returns `None` if `/brokers/ids` does not exist.
fn look_up(
    ensemble: &ZooKeeperSettings,
    security: &ZooKeeperSecurity,
    timeout: Duration,
) -> Result<Option<Brokers>, Failure> {
    let servers = ensemble.servers.join(",");
    let path = format!("{}{BROKERS_PATH}", ensemble.chroot);
    let znodes = with_session(ensemble, security, timeout, &format!("read {path} from"), async |client: &Client| {
        read_registrations(client, &path).await
    })?;
    let parse = |(id, json): (i32, Vec<u8>)| {
        address(&json).map(|address| (id, address)).ok_or_else(|| {
            Failure::new(LOOKUP_FAILED, format!("{path}/{id} in ZooKeeper at {servers} holds no broker address"))
                .because(excerpt(&String::from_utf8_lossy(&json)))
        })
    };
    znodes.map(|znodes| znodes.into_iter().map(parse).collect::<Result<Brokers, Failure>>()).transpose()
}

/// Runs `work` in a new session, which is not confined to the chroot. `work` is repeated if the connection is lost.
/// `action` completes the error message "cannot … ZooKeeper".
pub(crate) fn with_session<T: Send>(
    ensemble: &ZooKeeperSettings,
    security: &ZooKeeperSecurity,
    timeout: Duration,
    action: &str,
    work: impl AsyncFn(&Client) -> Result<T, Error> + Sync,
) -> Result<T, Failure> {
    let run = || -> Result<T, Failure> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()
            .map_err(|error| Failure::new(LOOKUP_FAILED, "cannot set up the connection to ZooKeeper").because(error))?;
        runtime.block_on(run_in_new_session(ensemble, security, timeout, action, &work))
    };
    // The client library may panic on a malformed response, and the caller may already be inside a runtime.
    std::thread::scope(|scope| scope.spawn(run).join()).unwrap_or_else(|_| {
        Err(Failure::new(LOOKUP_FAILED, format!("cannot decode the response from {}", ensemble.connect()))
            .hint("check that this is ZooKeeper's client port, which is usually 2181"))
    })
}

async fn run_in_new_session<T>(
    ensemble: &ZooKeeperSettings,
    security: &ZooKeeperSecurity,
    timeout: Duration,
    action: &str,
    work: &impl AsyncFn(&Client) -> Result<T, Error>,
) -> Result<T, Failure> {
    let servers = ensemble.servers.join(",");
    kq_connect::client::prefetch_servers(&ensemble.servers);
    // The library tries an unresponsive server twice, which must leave time for the other servers.
    let attempts = u32::try_from(2 * ensemble.servers.len()).unwrap_or(u32::MAX).max(1);
    let connector = kqd::zookeeper_connector(security)
        .map_err(|error| Failure::usage("cannot set up the connection to ZooKeeper").because(error))?
        .with_connection_timeout(timeout / attempts)
        .with_fail_eagerly();
    let _wait = kq_cli_base::stall::blocked(format!("ZooKeeper at {servers} has not responded"));
    let run = async {
        loop {
            let connected = if security.tls.is_some() {
                connector.clone().secure_connect(&servers).await
            } else {
                connector.clone().connect(&servers).await
            };
            let result = match connected {
                Ok(client) => work(&client).await.map(|value| (client, value)),
                Err(error) => Err(error),
            };
            match result {
                // A connection reset is reported as `Custom`.
                Err(Error::Timeout | Error::NoHosts | Error::ConnectionLoss | Error::Custom(_)) => {
                    tokio::time::sleep(RETRY_BACKOFF).await;
                }
                result => break result,
            }
        }
    };
    let Ok(result) = tokio::time::timeout(timeout, run).await else {
        if let Some(why) = kq_connect::kerberos::zookeeper_failure() {
            return Err(Failure { kind: Kind::Unauthenticated, ..Failure::new(LOOKUP_FAILED, why) });
        }
        let message = format!("cannot reach ZooKeeper at {servers} within {} ms", timeout.as_millis());
        // The library reports a failed TLS handshake like an unreachable server.
        let tls = if security.tls.is_some() { ", the zookeeper.ssl.* settings" } else { "" };
        return Err(Failure::new(UNREACHABLE, message).hint(format!(
            "check the hostnames and ports{tls}, and that a majority of the ZooKeeper servers is running"
        )));
    };
    let (client, value) = result.map_err(|error| {
        let failure = Failure::new(LOOKUP_FAILED, format!("cannot {action} ZooKeeper at {servers}")).because(&error);
        match error {
            Error::AuthFailed => Failure { kind: Kind::Unauthenticated, ..failure }.hint(
                "check the user name and password, or the keytab, in the Client section of the JAAS configuration",
            ),
            Error::NoAuth => failure.hint("the znodes have ACLs; use the brokers' ZooKeeper login or certificate"),
            Error::Unimplemented => Failure::new(TOO_OLD, format!("cannot use ZooKeeper at {servers}"))
                .because(ZOOKEEPER_TOO_OLD)
                .hint(ZOOKEEPER_UPGRADE_HINT),
            _ => failure,
        }
    })?;
    close(client).await;
    Ok(value)
}

/// Returns `None` if `path` does not exist.
async fn read_registrations(client: &Client, path: &str) -> Result<Option<Registrations>, Error> {
    let mut ids: Vec<i32> = match client.list_children(path).await {
        Ok(names) => names.iter().filter_map(|name| name.parse().ok()).collect(),
        Err(Error::NoNode) => return Ok(None),
        Err(error) => return Err(error),
    };
    ids.sort_unstable();
    let mut znodes = Vec::new();
    for id in ids {
        match client.get_data(&format!("{path}/{id}")).await {
            Ok((json, _)) => znodes.push((id, json)),
            // The broker has stopped since it was listed.
            Err(Error::NoNode) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(Some(znodes))
}

/// Closes the session, which ZooKeeper would otherwise keep until it expires.
async fn close(client: Client) {
    let mut state = client.state_watcher();
    drop(client);
    let closed = async { while !state.changed().await.is_terminated() {} };
    let _ = tokio::time::timeout(CLOSE_TIMEOUT, closed).await;
}

/// Returns the `HOST:PORT` of a registration's first plaintext listener, or else of its first listener.
fn address(json: &[u8]) -> Option<String> {
    let broker: Value = serde_json::from_slice(json).ok()?;
    match broker["host"].as_str().zip(broker["port"].as_u64()) {
        Some((host, port)) => Some(super::host_port(host, port)),
        None => Some(broker["endpoints"][0].as_str()?.split_once("://")?.1.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_registration_yields_one_address() {
        let cases = [
            (r#"{"endpoints":["SSL://a:1","IN://b:2"],"host":"b","port":2}"#, Some("b:2")),
            (r#"{"endpoints":["PLAINTEXT://[::1]:2"],"host":"::1","port":2}"#, Some("[::1]:2")),
            (r#"{"endpoints":["SSL://a:1"],"host":null,"port":-1}"#, Some("a:1")),
            (r#"{"endpoints":[]}"#, None),
            ("7", None),
            ("", None),
        ];
        for (json, expected) in cases {
            assert_eq!(address(json.as_bytes()).as_deref(), expected, "{json}");
        }
    }

    #[test]
    fn connection_strings_are_those_of_the_broker() {
        assert_eq!(parse_connect("a, b:2182/kafka/").unwrap().connect(), "a:2181,b:2182/kafka");
        for invalid in ["", "/kafka", "a:port", "a//b"] {
            assert!(parse_connect(invalid).unwrap_err().message.contains("connection string"), "{invalid}");
        }
    }
}
