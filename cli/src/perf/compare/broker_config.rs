//! Assigns node IDs and ports, and generates `server.properties` with the same durability settings for kqd and Kafka.
//! Other settings keep each broker's defaults.

use super::broker::Kind;
use super::plan::Durability;
use kq_cli_base::failure::Failure;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;

/// Ports are below the ephemeral range, so that a stopped broker's ports are still free when it restarts.
const PORTS_FROM: u32 = 10_000;
const PORTS: u32 = 20_000;
/// Upper bound on the default replication factor.
const REPLICAS_MAX: usize = 3;

/// The node ID and ports of one broker.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct NodePorts {
    pub id: i32,
    /// The client listener port.
    pub port: u16,
    /// The controller port, or the HTTP port for a standalone kqd.
    pub other_port: u16,
}

/// Assigns node IDs and free ports to `count` brokers.
///
/// # Errors
/// Fails if there are not enough free ports on 127.0.0.1.
pub(crate) fn allocate_ports(count: u16) -> Result<Vec<NodePorts>, Failure> {
    let start = std::process::id().wrapping_mul(31);
    let candidates = (0..PORTS).map(|step| PORTS_FROM + start.wrapping_add(step) % PORTS);
    let mut ports = candidates
        .filter_map(|port| u16::try_from(port).ok())
        .filter(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok());
    let mut port = || ports.next().ok_or_else(|| Failure::new("PORT", "not enough free ports on 127.0.0.1"));
    (1..=i32::from(count)).map(|id| Ok(NodePorts { id, port: port()?, other_port: port()? })).collect()
}

/// The `server.properties` of the broker `seats[at]`.
pub(crate) fn properties(
    kind: Kind,
    all_ports: &[NodePorts],
    at: usize,
    data: &Path,
    durability: Durability,
) -> String {
    let messages = match durability {
        Durability::PageCache => Some(i64::MAX),
        Durability::Synced => Some(1),
        Durability::Defaults => None,
    };
    let NodePorts { id, port, other_port } = all_ports[at];
    let voters: Vec<String> =
        all_ports.iter().map(|ports| format!("{}@127.0.0.1:{}", ports.id, ports.other_port)).collect();
    let replicas = all_ports.len().min(REPLICAS_MAX);
    // With three replicas, two must be in sync.
    let in_sync = replicas.max(2) - 1;
    let mut lines = vec![
        format!("log.dirs={}", data.display()),
        format!("node.id={id}"),
        format!("default.replication.factor={replicas}"),
        format!("min.insync.replicas={in_sync}"),
        format!("offsets.topic.replication.factor={replicas}"),
        format!("transaction.state.log.replication.factor={replicas}"),
        format!("transaction.state.log.min.isr={in_sync}"),
        format!("share.coordinator.state.topic.replication.factor={replicas}"),
        format!("share.coordinator.state.topic.min.isr={in_sync}"),
        // Delete the warm-up data before the next run, so that it is never written back to disk.
        "log.segment.delete.delay.ms=250".into(),
    ];
    lines.extend(messages.map(|messages| format!("log.flush.interval.messages={messages}")));
    match kind {
        Kind::Kqd if all_ports.len() == 1 => lines.extend([
            format!("listeners=PLAINTEXT://127.0.0.1:{port}"),
            format!("http.listener=127.0.0.1:{other_port}"),
        ]),
        Kind::Kqd => lines.extend([
            format!("controller.quorum.voters={}", voters.join(",")),
            format!("listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{other_port}"),
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT".into(),
            "http.listener=127.0.0.1:0".into(),
        ]),
        Kind::Kafka => lines.extend([
            "process.roles=broker,controller".into(),
            format!("controller.quorum.voters={}", voters.join(",")),
            format!("listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{other_port}"),
            format!("advertised.listeners=PLAINTEXT://127.0.0.1:{port}"),
            "controller.listener.names=CONTROLLER".into(),
            "inter.broker.listener.name=PLAINTEXT".into(),
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT".into(),
        ]),
    }
    lines.push("group.initial.rebalance.delay.ms=0\n".into());
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_brokers_get_the_same_durability() {
        let trio = allocate_ports(3).unwrap();
        for (durability, want) in [(Durability::PageCache, "9223372036854775807"), (Durability::Synced, "1")] {
            for kind in [Kind::Kqd, Kind::Kafka] {
                for (all_ports, replicas) in [(&trio[1..2], 1), (&trio[..], 3)] {
                    let text = properties(kind, all_ports, all_ports.len() / 2, Path::new("/d"), durability);
                    let port = trio[1].port;
                    assert!(text.contains(&format!("\nlog.flush.interval.messages={want}\n")), "{kind}: {text}");
                    assert!(text.contains(&format!("\ndefault.replication.factor={replicas}\n")), "{kind}: {text}");
                    assert!(text.contains(&format!("PLAINTEXT://127.0.0.1:{port}")), "{kind}: {text}");
                    assert!(text.starts_with("log.dirs=/d\n") && text.contains("\nnode.id=2\n"), "{text}");
                    assert!(text.lines().all(|line| line.contains('=')), "{text}");
                }
            }
        }
    }

    #[test]
    fn the_defaults_leave_durability_unset() {
        let ports = allocate_ports(1).unwrap();
        for kind in [Kind::Kqd, Kind::Kafka] {
            assert!(!properties(kind, &ports, 0, Path::new("/d"), Durability::Defaults).contains("flush"));
        }
    }

    #[test]
    fn no_port_is_given_twice() {
        let mut ports: Vec<u16> =
            allocate_ports(3).unwrap().iter().flat_map(|node_ports| [node_ports.port, node_ports.other_port]).collect();
        ports.sort_unstable();
        ports.dedup();
        assert_eq!(ports.len(), 6);
    }
}
