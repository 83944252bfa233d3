//! The health warnings about too few replicas and about certificates that expire.

use super::monitoring::scrape;
use super::{IDS, World, cluster, cluster_with};
use kq_base::monitoring::health::CertificateExpiry;
use kq_base::types::{ErrorCode, Millis};
use kq_step::Input;

const DAY_MS: Millis = 86_400_000;

/// Checks that the nodes together report one warning of this kind for each expected part of a cause and a hint.
#[track_caller]
fn check(world: &mut World, kind: &str, expected: &[(&str, &str)]) {
    let mut found = Vec::new();
    for id in IDS {
        found.extend(world.node(id).status().problems().into_iter().filter(|problem| problem.kind == kind));
    }
    assert_eq!(found.len(), expected.len(), "{found:#?}");
    for (problem, &(cause, hint)) in found.iter().zip(expected) {
        assert!(problem.is_warning && problem.cause.contains(cause) && problem.hint.contains(hint), "{problem:?}");
    }
}

#[test]
fn only_replicated_topics_that_need_every_replica_are_reported() {
    let mut world = cluster();
    world.create_on("single", &[1], &[]);
    world.create_on("three", &IDS, &[]);
    world.create_on("lenient", &[1, 2], &[("min.insync.replicas", "1")]);
    world.create_on("strict", &IDS, &[("min.insync.replicas", "3")]);
    world.create_on("two", &[1, 2], &[]);
    let strict = ("topic strict cannot", "`kq topic alter strict --set min.insync.replicas=2`");
    let two = ("topic two cannot", "`kq topic alter two --replication-factor 3`");
    check(&mut world, "no_spare_replica", &[two, strict]);

    for name in ["a", "b", "c", "d"] {
        assert_eq!(world.create(1, name, 2, 2), ErrorCode::None);
    }
    check(&mut world, "no_spare_replica", &[(" and 2 more cannot", "--replication-factor 3`"), strict]);
    scrape(&mut world, &IDS).check(&[("kqd_no_spare_replica_partitions", 10)]);
}

#[test]
fn topics_with_fewer_replicas_than_the_default_are_reported() {
    let mut world = cluster_with("default.replication.factor=3\n");
    world.create_on("three", &IDS, &[]);
    assert_eq!(world.create(1, "__consumer_offsets", 1, 1), ErrorCode::None);
    check(&mut world, "few_replicas", &[]);
    world.create_on("single", &[1], &[]);
    check(&mut world, "few_replicas", &[("topic single has", "`kq topic alter single --replication-factor 3`")]);
}

#[test]
fn an_internal_topic_is_compared_with_its_own_setting() {
    let mut world = cluster_with("transaction.state.log.replication.factor=1\n");
    for name in ["__consumer_offsets", "__transaction_state", "single"] {
        assert_eq!(world.create(1, name, 3, 1), ErrorCode::None);
    }
    let offsets = ("has replication factor 1", "`kq topic alter __consumer_offsets --replication-factor 3`");
    check(&mut world, "internal_topic_replicas", &[offsets]);
    scrape(&mut world, &IDS).check(&[("kqd_internal_topics_lacking_replicas", 1)]);
}

#[test]
fn a_certificate_is_reported_from_thirty_days_before_its_expiry_until_its_renewal() {
    let mut world = cluster();
    let now = world.now;
    for (is_issuer, left_ms, expected) in [
        (false, 30 * DAY_MS + 1, None),
        (false, 30 * DAY_MS, Some(("the certificate \"CN=a\" expires within 30 days", "rotate-certs"))),
        (true, 1, Some(("the CA \"CN=a\" expires within a day", "rotate-ca trust"))),
        (false, -1, Some(("has expired", "rotate-certs"))),
        (false, 365 * DAY_MS, None),
    ] {
        let expiry = CertificateExpiry { subject: "CN=a".to_owned(), is_issuer, expires_at: now + left_ms };
        world.node(1).step(now, Input::Certificates(vec![expiry]), &mut Vec::new());
        check(&mut world, "certificate_expiring", expected.as_slice());
    }
}
