//! Step: move leadership back to the preferred replicas. A restarted broker leads no partitions until then.

use crate::agent::election::{Elect, Election, Tally};
use crate::plan::{HostContext, Step};
use kq_cli_base::failure::Failure;
use kq_client::procedures::handover::describe_pending;
use std::time::Duration;

/// Runs a preferred leader election for all partitions. Needs to run on only one host. A preferred replica that is
/// offline or out of sync is reported and does not fail the step.
pub struct ElectLeaders {
    /// Maximum time to wait.
    pub within: Duration,
}

impl Step for ElectLeaders {
    fn title(&self) -> String {
        "Elect the preferred leaders".to_owned()
    }

    /// The election itself finds out whether any leader must change.
    fn done(&self, _: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        let request = Elect { access: host.cluster.access(host.node), within: self.within };
        Ok(match host.call_interruptible(&request)? {
            Election::NoBroker => "skipped: no broker is reachable".to_owned(),
            Election::NoController => "skipped: the cluster has no active controller".to_owned(),
            Election::Finished(tally) => describe(&tally),
        })
    }
}

fn describe(tally: &Tally) -> String {
    let partitions = |count: usize| format!("{count} {}", if count == 1 { "partition" } else { "partitions" });
    let mut skipped = Vec::new();
    for (counts, state) in
        [(&tally.offline, "offline"), (&tally.out_of_sync, "not in sync"), (&tally.demoted, "demoted")]
    {
        for (broker, count) in counts {
            skipped.push(format!("the preferred replica of {} is {state} on broker {broker}", partitions(*count)));
        }
    }
    let mut changed = format!("{} changed leader", partitions(tally.elected));
    if let Some(pending) = describe_pending(&tally.pending) {
        changed = format!("{changed}; {pending}");
    }
    match (tally.elected, skipped.is_empty()) {
        (0, true) if tally.pending.is_empty() => "every partition is led by its preferred replica".to_owned(),
        (_, true) => changed,
        (_, false) => format!("{changed}; {}: run `kq topic elect-leaders` later", skipped.join("; ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pending_handover_is_reported() {
        let tally = Tally { pending: [("a".to_owned(), 0)].into(), ..Tally::default() };
        assert!(describe(&tally).starts_with("0 partitions changed leader; leadership of a-0 has not moved yet"));
    }

    #[test]
    fn replicas_that_cannot_lead_are_reported_by_broker() {
        assert_eq!(describe(&Tally::default()), "every partition is led by its preferred replica");
        assert_eq!(describe(&Tally { elected: 1, ..Tally::default() }), "1 partition changed leader");
        let tally = Tally { elected: 4, offline: [(3, 2)].into(), out_of_sync: [(1, 1)].into(), ..Tally::default() };
        assert_eq!(
            describe(&tally),
            "4 partitions changed leader; the preferred replica of 2 partitions is offline on broker 3; the preferred \
             replica of 1 partition is not in sync on broker 1: run `kq topic elect-leaders` later"
        );
    }
}
