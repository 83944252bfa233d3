//! An operator's mistakes on one broker. None may cost the other replicas a record, or be served as if nothing had happened.

mod files;
mod log_start;
mod lost_logs;
mod moved_replica;

pub use log_start::{backup_of_short_leader, deleted_old_files, lowered_retention, missing_segment, unexplained_start};
pub use lost_logs::{
    damaged_retry, new_sole_replica, outdated_replica, outdated_sole_replica, restored_snapshot, short_sole_replica,
};
pub use moved_replica::{moved_older_records, moved_replica};

use super::{NODES, one_partition};
use crate::operators::reassigner::Reassigner;
use crate::scenario::Scenario;
use crate::world::Cluster;
use crate::world::client_conn::AnyClient;
use crate::world::host::Host;
use kq_base::types::Offset;

/// More records than two segments hold.
const RECORDS: Offset = 200;

/// A cluster with one partition, whose leader a script can choose.
fn with_elections(scenario: Scenario) -> Cluster {
    let mut cluster = one_partition(scenario);
    cluster.add_client(AnyClient::Reassigner(Reassigner::scripted()));
    cluster
}

impl Cluster {
    /// Stops the victim cleanly, changes its files or settings, and waits until it is ready again.
    fn restart_victim_after<T>(&mut self, change: impl FnOnce(&mut Host) -> T) -> T {
        let victim = self.faults.victim;
        self.shut_down(victim);
        self.hosts[victim].has_lost_data = true;
        let result = change(&mut self.hosts[victim]);
        self.await_victim();
        result
    }

    fn await_victim(&mut self) {
        self.expect("the broker does not start", |cluster| {
            cluster.hosts[cluster.faults.victim]
                .process
                .as_ref()
                .is_some_and(|process| process.node.status().is_ready())
        });
    }

    fn elect_victim(&mut self) {
        self.await_whole();
        self.elect([0, 1, 2].map(|step| (self.faults.victim + step) % NODES));
    }

    /// Whether a node reports this kind of problem or warning.
    fn reports(&self, kind: &str) -> bool {
        self.processes().flat_map(|(_, process)| process.node.status().problems()).any(|problem| problem.kind == kind)
    }
}
