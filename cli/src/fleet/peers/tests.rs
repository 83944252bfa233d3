//! Tests of the diagnosis and the advice, on three hosts `a`, `b` and `c` at 10.0.0.1 to 10.0.0.3.

use super::*;
use crate::agent::inspect::Firewall;
use expect_test::{Expect, expect};
use std::path::Path;

fn check(change: impl Fn(&mut Vec<View>), expected: Expect) {
    let text =
        "nodes = [{ id = 1, host = 'a' }, { id = 2, host = 'b' }, { id = 3, host = 'c' }]\n[cluster]\nname = 't'\n";
    let topology = Topology::read(Path::new("cluster.toml"), text).unwrap();
    let address = |node: &Node| format!("10.0.0.{}", node.id).parse().unwrap();
    let view = |node: &Node| View {
        node_id: node.id,
        network: HostNetwork {
            // Clones have the same container bridge.
            addresses: [address(node), "172.17.0.1".parse().unwrap()].into(),
            names: topology.nodes.iter().map(|node| (node.address.clone(), vec![address(node)])).collect(),
            open_ports: [9092, 9093].into(),
            ..HostNetwork::default()
        },
        endpoints: topology
            .nodes
            .iter()
            .flat_map(|node| topology.peer_endpoints(node))
            .map(|(_, to)| (to, None))
            .collect(),
    };
    let mut views: Vec<View> = topology.nodes.iter().map(view).collect();
    change(&mut views);
    let found = problems(&topology, &views);
    let found: Vec<&Problem> = found.iter().collect();
    expected.assert_eq([causes(&found), vec![advice(&found)]].concat().join("\n").trim_end());
}

fn resolve(view: &mut View, name: &str, addresses: &[&str]) {
    view.network.names.insert(name.to_owned(), addresses.iter().map(|address| address.parse().unwrap()).collect());
}

fn fail(view: &mut View, to: i32, is_refused: bool) {
    let (_, error) = view.endpoints.iter_mut().find(|(it, _)| (it.node_id, it.port) == (to, 9093)).unwrap();
    *error = Some(NoConnection { reason: "error".into(), is_refused });
}

#[test]
fn a_name_on_loopback_is_wrong_only_on_the_other_hosts() {
    check(
        |views| views.iter_mut().for_each(|view| resolve(view, "a", &["10.0.0.1", "127.0.1.1"])),
        expect![[r#"
            on b, a leads to the loopback address 127.0.1.1
            on c, a leads to the loopback address 127.0.1.1
            in /etc/hosts on b, c, write `10.0.0.1 a` and remove that name from all other lines, or correct DNS"#]],
    );
}

#[test]
fn names_that_are_missing_swapped_or_outdated_are_distinguished() {
    let change = |views: &mut Vec<View>| {
        resolve(&mut views[0], "b", &[]);
        resolve(&mut views[0], "c", &["10.0.0.2"]);
        resolve(&mut views[1], "a", &["10.0.0.9"]);
        fail(&mut views[1], 1, false);
    };
    check(
        change,
        expect![[r#"
            a cannot resolve b
            on a, c leads to 10.0.0.2, which is b
            b cannot connect to a:9093 (error), and a does not have the address 10.0.0.9
            in /etc/hosts on a, b, write `10.0.0.1 a`, `10.0.0.2 b`, `10.0.0.3 c` and remove those names from all other lines, or correct DNS; if the old address is translated to the host (NAT), open the port in the firewall instead"#]],
    );
}

#[test]
fn a_translated_address_that_works_is_no_problem() {
    check(|views| resolve(&mut views[0], "b", &["192.0.2.7"]), expect![""]);
}

#[test]
fn a_refusal_counts_only_if_the_peer_listens() {
    let change = |views: &mut Vec<View>| {
        fail(&mut views[0], 2, true);
        fail(&mut views[0], 3, true);
        views[1].network.open_ports.clear();
        views[2].network.firewall = Some(Firewall::Ufw);
    };
    check(
        change,
        expect![[r#"
            a cannot connect to c:9093 (error)
            open the ports in the firewall: `kq xcall -N c --sudo 'ufw allow 9092,9093/tcp'`"#]],
    );
}
