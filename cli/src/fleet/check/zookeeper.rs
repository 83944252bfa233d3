//! Evaluates whether a host can use the ZooKeeper ensemble.

use super::collect::HostFacts;
use super::evaluate::{HostReport, Verdict};
use super::{Category, Fix};
use crate::agent::zookeeper::OWN_CHROOT_HINT;
use crate::topology::Node;
use kq_client::connection::zookeeper::TOO_OLD;
use kq_client::procedures::znodes::Owner;
use kqd::ZOOKEEPER_UPGRADE_HINT;

/// Adds the checks of the ensemble, if there is one. `cluster` is the cluster id in the hosts' data directories.
pub(super) fn evaluate(report: &mut HostReport<'_>, facts: &HostFacts, node: &Node, cluster: Option<&str>) {
    use Category::Net;
    use Verdict::{Fail, Pass, Warn};
    const REACHABLE: &str = "ZooKeeper is reachable";
    const ALL_SERVERS: &str = "all servers";
    let Some(ensemble) = &facts.zookeeper else { return };
    let manual = |text: &str| Fix::Manual(text.to_owned());
    let start = manual("start ZooKeeper, open its client port, or correct zookeeper.connect");
    let unreachable = format!("cannot connect to {}", ensemble.unreachable.join(", "));
    let owner = match &ensemble.owner {
        Ok(owner) => owner,
        Err(failure) if failure.code == TOO_OLD => {
            let upgrade = manual(ZOOKEEPER_UPGRADE_HINT);
            return report.add(Net, "ZooKeeper version", Fail, "3.4 or earlier", "3.5 or later", upgrade);
        }
        Err(failure) => {
            let causes = [&failure.message].into_iter().chain(&failure.causes).map(String::as_str);
            let value =
                if ensemble.unreachable.is_empty() { causes.collect::<Vec<_>>().join(": ") } else { unreachable };
            return report.add(Net, REACHABLE, Fail, value, ALL_SERVERS, start);
        }
    };
    match ensemble.unreachable.is_empty() {
        true => report.add(Net, REACHABLE, Pass, ALL_SERVERS, ALL_SERVERS, Fix::None),
        false => report.add(Net, REACHABLE, Warn, unreachable, ALL_SERVERS, start),
    }

    let correct = manual("correct zookeeper.connect, including its chroot");
    let (verdict, value, fix) = match (owner, cluster) {
        (Owner::Kafka, _) => (Fail, "Apache Kafka".to_owned(), manual(OWN_CHROOT_HINT)),
        (Owner::Unused, _) => (Fail.unless(cluster.is_none()), "none".to_owned(), correct),
        (Owner::Cluster(id), Some(own)) => (Fail.unless(id == own), id.clone(), correct),
        (Owner::Cluster(id), None) => {
            (Warn, id.clone(), manual("these hosts would join that cluster; for a new one, use another chroot"))
        }
    };
    report.add(Net, "cluster in ZooKeeper", verdict, value, cluster.unwrap_or("none"), fix);

    let own = [node.advertised.clone(), node.client_address()];
    let other = ensemble.brokers.iter().find(|(id, address)| *id == node.id && !own.contains(address));
    let value = other.map_or_else(|| "yes".to_owned(), |(_, address)| format!("registered by {address}"));
    let check = format!("broker id {} is free in ZooKeeper", node.id);
    let fix = manual("stop that broker, or give this node another id");
    report.add(Net, &check, Warn.unless(other.is_none()), value, "yes, or used by this node", fix);
}
