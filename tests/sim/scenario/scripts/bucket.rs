//! Tiered topics whose leader changes, or whose uploads fail.

use super::{NODES, one_partition, run};
use crate::faults::Condition;
use crate::scenario::Scenario;
use crate::world::host::StopKind;
use crate::world::{Cluster, FOREVER_MS, SETTLE_MS_MAX};
use kq_base::types::Offset;
use kq_remote::manifest_key;

/// More records than two segments hold.
const RECORDS: Offset = 150;

/// A leader's write of the manifest arrives after its successor has claimed the partition, and must fail.
pub fn late_manifest(scenario: Scenario) -> Result<(), String> {
    run(one_partition(scenario), "", |cluster| {
        let partition = cluster.partition();
        let claimed_in = |cluster: &mut Cluster| cluster.store().bucket.manifest(partition).map(|it| it.leader_epoch);
        cluster.expect("the partition is not claimed", |cluster| claimed_in(cluster).is_some());
        let epoch = claimed_in(cluster);
        let leader = cluster.leader().unwrap_or(0);

        let key = manifest_key(partition.0, partition.1);
        cluster.impose(Condition::HeldPuts { host: leader, key }, FOREVER_MS);
        cluster.write_to(leader, RECORDS);
        cluster.advance(cluster.now + 2 * cluster.scenario.settings["remote.log.manager.task.interval.ms"]);

        cluster.end(leader, StopKind::Kill, FOREVER_MS);
        cluster.expect("the next leader does not claim the partition", |cluster| claimed_in(cluster) > epoch);
        cluster.start(leader);
    })
}

/// While the bucket is down, the log gains more segments than one task uploads. None may be deleted before its upload.
pub fn upload_backlog(scenario: Scenario) -> Result<(), String> {
    run(one_partition(scenario), "log.roll.ms=2\n", |cluster| {
        cluster.impose(Condition::BucketOutage, FOREVER_MS);
        cluster.write_to(0, 5 * RECORDS);
    })
}

/// A replica that is empty, behind or diverged becomes the leader when all records are in the bucket. None is lost.
pub fn unclean_election(scenario: Scenario) -> Result<(), String> {
    let mut cluster = one_partition(scenario);
    cluster.topics[0].configs.push(("unclean.leader.election.enable", "true".to_owned()));
    cluster.begin();
    cluster.expect("no local segment is deleted", |cluster| {
        cluster.topics[0]
            .id
            .is_some_and(|id| cluster.local_logs((id, 0)).filter(|(_, log)| log.start > 0).count() == NODES)
    });
    cluster.await_whole();
    let stale = cluster.rng.below(NODES);
    if cluster.leader() == Some(stale) {
        // Its log ends in records that no other replica has.
        let others: Vec<usize> = (0..cluster.hosts.len()).filter(|h| *h != stale).collect();
        cluster.cut(&[stale], &others, 30);
        cluster.advance(cluster.now + 25);
    }
    cluster.end(stale, StopKind::Kill, FOREVER_MS);
    let is_wiped = cluster.rng.one_in(2);
    if is_wiped {
        cluster.hosts[stale].replace_disks(0, &mut cluster.rng);
    }
    let wanted = cluster.oracle.acks + 100;
    cluster.expect("no write succeeds without one replica", |cluster| cluster.oracle.acks >= wanted);
    cluster.busy = false;
    cluster.expect("the records are not uploaded", |cluster| cluster.is_idle() && cluster.missing_upload().is_none());
    (0..NODES).for_each(|h| cluster.end(h, StopKind::Kill, FOREVER_MS));
    // The other replicas follow the new leader, and take the records back from the bucket.
    cluster.hosts.iter_mut().for_each(|host| host.has_lost_data = true);
    cluster.start(stale);
    // The controller accepts a new disk only until it has fenced the last leader. After that, it waits for an operator.
    if !cluster.advance_until(SETTLE_MS_MAX, |cluster| cluster.leader() == Some(stale)) && !is_wiped {
        cluster.oracle.violated("no unclean election".to_owned());
    }
    // The consumer reads from the new leader.
    cluster.advance(cluster.now + 200);
    (0..NODES).for_each(|h| cluster.start(h));
    cluster.finish();
    cluster.result()
}
