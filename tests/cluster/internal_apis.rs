//! Which listener serves the APIs that only nodes may send, with each metadata backend.

use crate::broker::Broker;
use crate::client::{Client, frame};
use crate::roles::ports;
use crate::zookeeper::{connect_to, start_zookeeper};
use kq::api::{Api, OWN, TABLE, Visitor, visit};
use std::io::{ErrorKind, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

const INTERNAL_APIS: [&str; 8] = [
    "AlterPartition",
    "Envelope",
    "BrokerRegistration",
    "BrokerHeartbeat",
    "AllocateProducerIds",
    "AssignReplicasToDirs",
    "ReportMirrors",
    "ReportBackup",
];
const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
/// The settings that decide the rights of the test's connections, which are anonymous.
const NO_AUTHORIZER: &[&str] = &[];
const CLUSTER_ACTION: &[&str] = &[AUTHORIZER, "allow.everyone.if.no.acl.found=true"];
const SUPER_USER: &[&str] = &[AUTHORIZER, "super.users=User:ANONYMOUS"];

struct EmptyRequest;

impl Visitor for EmptyRequest {
    type Output = Vec<u8>;

    fn visit<A: Api>(self) -> Vec<u8> {
        frame::<A>(A::SERVED.1, &Default::default(), 1)
    }
}

/// Whether the request gets a response. Otherwise its connection is closed.
fn is_served(port: u16, key: i16) -> bool {
    let mut client = Client::new(TcpStream::connect(("127.0.0.1", port)).unwrap());
    client.stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    client.stream.write_all(&visit(key, EmptyRequest).unwrap()).unwrap();
    let response = client.receive();
    assert!(!response.as_ref().is_err_and(|error| error.kind() == ErrorKind::WouldBlock), "key {key} hangs");
    response.is_ok()
}

/// Starts a node with these listeners, and checks whether each serves all internal APIs or none.
fn check(dir: &Path, settings: &[&str], listeners: &[(&str, u16, bool)]) {
    let urls: Vec<String> = listeners.iter().map(|(name, port, _)| format!("{name}://127.0.0.1:{port}")).collect();
    let urls = format!("listeners={}", urls.join(","));
    let common = [
        "node.id=1",
        urls.as_str(),
        "listener.security.protocol.map=CLIENT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
        "inter.broker.listener.name=INTERNAL",
    ];
    let broker = Broker::start(dir, &[common.as_slice(), settings].concat());
    for &(name, port, serves) in listeners {
        let internal = TABLE.iter().chain(OWN).filter(|row| !row.is_for_clients());
        let served: Vec<(&str, bool)> = internal.map(|row| (row.name, is_served(port, row.key))).collect();
        assert_eq!(served, INTERNAL_APIS.map(|api| (api, serves)), "{name} with {settings:?}");
    }
    assert_eq!(broker.stop(), Some(0));
}

#[test]
fn with_a_quorum_only_the_controller_listener_serves_internal_apis() {
    for rights in [NO_AUTHORIZER, CLUSTER_ACTION, SUPER_USER] {
        let dir = tempfile::tempdir().unwrap();
        let [client, internal, controller] = ports();
        let voters = format!("controller.quorum.voters=1@127.0.0.1:{controller}");
        let listeners = [("CLIENT", client, false), ("INTERNAL", internal, false), ("CONTROLLER", controller, true)];
        check(dir.path(), &[&[voters.as_str()], rights].concat(), &listeners);
    }
}

#[test]
fn with_zookeeper_a_client_listener_serves_internal_apis_only_to_super_users() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = start_zookeeper(dir.path());
    let connect = connect_to(&zookeeper);
    for (rights, on_client_listener) in [(NO_AUTHORIZER, false), (CLUSTER_ACTION, false), (SUPER_USER, true)] {
        let [client, internal] = ports();
        let listeners = [("CLIENT", client, on_client_listener), ("INTERNAL", internal, true)];
        check(dir.path(), &[&[connect.as_str()], rights].concat(), &listeners);
    }
    // A single listener is the inter-broker listener.
    let [only] = ports();
    check(dir.path(), &[&[connect.as_str()], CLUSTER_ACTION].concat(), &[("INTERNAL", only, true)]);
}
