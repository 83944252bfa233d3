//! Which starts are refused, for each combination of data on the hosts.

use super::guard::refusal;
use super::{HostData, Responses, Survey};
use crate::agent::service::{MetadataCopy, Running, ServiceStatus, StoredData};
use crate::topology::Topology;
use std::path::Path;

fn topology(nodes: usize) -> Topology {
    let tables: Vec<String> = (1..=nodes).map(|id| format!("[[nodes]]\nid = {id}\nhost = \"kq{id}\"\n")).collect();
    Topology::read(Path::new("cluster.toml"), &format!("[cluster]\nname = \"prod\"\n{}", tables.concat())).unwrap()
}

/// Each word describes a host: `?` did not respond, `-` is empty, and `A0` has formation 0 of cluster A. A later
/// formation has only node 1 as a voter. A trailing `+` means that kqd is running.
fn responses(hosts: &[&str]) -> Responses {
    let mut responses = Responses::new();
    for (id, word) in (1..).zip(hosts).filter(|(_, word)| **word != "?") {
        let process = Running { pid: 1, uptime_ms: 1, release: None, outdated: None };
        let service = ServiceStatus { running: word.ends_with('+').then_some(process), ..ServiceStatus::default() };
        let formation: Option<u64> = word.trim_end_matches('+')[1..].parse().ok();
        let copy = formation.map(|formation| {
            let voters = if formation == 0 { (1..).take(hosts.len()).collect() } else { vec![1] };
            MetadataCopy { first_formation: 0, formation, term: 1, index: 1, written_ms: 0, voters }
        });
        let cluster_id = formation.map(|_| word[..1].to_owned());
        let stored = StoredData { cluster_id, has_partitions: false, directory_ids: Vec::new(), metadata: Ok(copy) };
        responses.insert(id, Ok(HostData { service, stored }));
    }
    responses
}

/// `expected` is a part of the refusal, or `None` if the start is allowed.
#[track_caller]
fn check(hosts: &str, recorded: Option<&str>, starting: &[i32], has_controller: bool, expected: Option<&str>) {
    let hosts: Vec<&str> = hosts.split(' ').collect();
    let topology = topology(hosts.len());
    let survey = Survey::new(&topology, responses(&hosts), recorded.map(str::to_owned));
    let actual = refusal(&survey, starting, || has_controller).map(|failure| failure.to_json().to_string());
    match (&actual, expected) {
        (Some(actual), Some(expected)) => assert!(actual.contains(expected), "{actual}"),
        _ => assert_eq!(actual.as_deref(), expected),
    }
}

#[test]
fn a_first_deployment_may_start_host_by_host() {
    check("- - -", None, &[1, 2, 3], false, None);
    check("-+ - ?", None, &[2], false, None);
    check("A0+ A0+ -", Some("A"), &[3], false, None);
}

#[test]
fn empty_voters_may_not_form_a_second_cluster() {
    let refused = Some("could form a new, empty cluster");
    check("A0 - -", None, &[1, 2, 3], false, refused);
    check("A0+ - -", None, &[2], false, refused);
    check("? - -", Some("A"), &[2, 3], false, refused);
    check("- - -", Some("A"), &[1, 2, 3], false, refused);
    check("-", Some("A"), &[1], false, refused);
    check("A0 - ?", Some("A"), &[1, 2], false, refused);
    check("A0 A0 - -", Some("A"), &[1, 2, 3, 4], false, Some("cannot restore the quorum"));
    check("A1 - -", Some("A"), &[1, 2, 3], false, Some("kq cluster start -N kq1`"));
}

#[test]
fn empty_voters_may_join_a_quorum() {
    check("A0 A0 -", Some("A"), &[1, 2, 3], false, None);
    check("A1+ - -", Some("A"), &[2, 3], false, None);
    check("? ? -", Some("A"), &[3], true, None);
    check("A0 - -", Some("A"), &[1], false, None);
}

#[test]
fn nodes_of_different_clusters_or_formations_do_not_start_together() {
    check("A0 B0+ B0+", Some("A"), &[1], false, Some("kq2 has data of cluster ID B, not A"));
    check("A0 B0 B0", None, &[1, 2, 3], false, Some("kq1 has data of cluster ID A;"));
    check("? B0+ B0+", Some("A"), &[2, 3], true, Some("kq3 has data of cluster ID B, not A"));
    check("A1+ A1+ A0", Some("A"), &[3], false, Some("kq3 has metadata from before a recovery"));
    check("A1+ A1+ A0", Some("A"), &[1, 2], false, None);
    // Another operator has destroyed the cluster and deployed it again.
    check("B0 B0 B0", Some("A"), &[1, 2, 3], false, None);
}

#[test]
fn the_latest_metadata_is_that_of_the_last_formation_and_then_of_the_last_term() {
    let topology = topology(4);
    let mut responses = responses(&["A0", "A1", "A1", "B2"]);
    for (id, term, index) in [(1, 9, 90), (2, 3, 50), (3, 4, 40), (4, 9, 90)] {
        let stored = &mut responses.get_mut(&id).unwrap().as_mut().unwrap().stored;
        let copy = stored.metadata.as_mut().unwrap().as_mut().unwrap();
        copy.term = term;
        copy.index = index;
    }
    let survey = Survey::new(&topology, responses, Some("A".to_owned()));
    assert_eq!(survey.latest().map(|(host, _)| host.node.id), Some(3));
}
