//! Evaluates whether a host can use the remote store.

use super::collect::HostFacts;
use super::evaluate::{HostReport, Verdict};
use super::{Category, Fix};
use crate::topology::{Node, Topology};
use kq_config::StoreKind;

/// Adds the checks of the store, if the cluster has one.
pub(super) fn evaluate(report: &mut HostReport<'_>, facts: &HostFacts, topology: &Topology, node: &Node) {
    let store = topology.remote_store(node);
    let url = store.as_ref().map(|store| store.url());
    let first = topology.nodes.iter().find_map(|node| topology.remote_store(node)).map(|store| store.url());
    let Some(first) = first else { return };
    let manual = |text: &str| Fix::Manual(text.to_owned());
    let (verdict, fix) = match store.map(|store| store.kind) {
        _ if url.as_ref() != Some(&first) => (Verdict::Fail, "give all nodes, including controllers, the same store"),
        Some(StoreKind::Directory) => (Verdict::Warn, "use a bucket, unless all hosts share this directory"),
        _ => (Verdict::Pass, ""),
    };
    let value = url.unwrap_or_else(|| "none".to_owned());
    report.add(Category::Net, "remote store", verdict, value, "the same bucket on all nodes", manual(fix));
    if let Some(result) = &facts.remote_store {
        let value = result.as_ref().err().map_or("yes", String::as_str);
        let fix = manual("check the endpoint, the credentials and the bucket's policy");
        let verdict = Verdict::Fail.unless(result.is_ok());
        report.add(Category::Net, "remote store is usable", verdict, value, "reads and conditional writes", fix);
    }
}
