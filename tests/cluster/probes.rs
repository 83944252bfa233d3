//! Checks that are the same with both metadata backends.

use crate::broker::Broker;
use crate::client::{Client, frame};
use kq::api::describe_cluster::{DescribeCluster, DescribeClusterRequest};
use kq::api::{Api, OWN, TABLE, Visitor, visit};
use kq_base::types::Uuid;
use std::io::{ErrorKind, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

pub const CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2Qg";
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
pub const NO_AUTHORIZER: &[&str] = &[];
pub const CLUSTER_ACTION: &[&str] = &[AUTHORIZER, "allow.everyone.if.no.acl.found=true"];
pub const SUPER_USER: &[&str] = &[AUTHORIZER, "super.users=User:ANONYMOUS"];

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
pub fn check_internal_apis(dir: &Path, settings: &[&str], listeners: &[(&str, u16, bool)]) {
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

/// The cluster id and the ids of the live brokers.
pub fn describe(broker: &Broker) -> (Option<Uuid>, Vec<i32>) {
    let request = DescribeClusterRequest { endpoint_type: 1, ..Default::default() };
    broker.client().call::<DescribeCluster, _>(1, &request, |response| {
        let mut ids: Vec<i32> = response.brokers.iter().map(|broker| broker.broker_id).collect();
        ids.sort_unstable();
        (Uuid::from_text(&response.cluster_id), ids)
    })
}
