//! An operator who demotes a broker, for example because health advises it.

use crate::workloads::client::frame;
use crate::world::Cluster;
use kq::api::alter_demotion::AlterDemotionRequest;
use kq_base::monitoring::health::Problem;
use kq_base::types::NodeId;
use kq_meta::healing::ManualDemotion;
use std::cell::Cell;

impl Cluster {
    /// Repeats the request until the controller's health report shows its effect.
    pub fn set_demoted(&mut self, host: usize, wanted: ManualDemotion) {
        let is_demoted = wanted != ManualDemotion::None;
        let leaves_isrs = wanted == ManualDemotion::LeavesIsrs;
        let request = frame(0, &AlterDemotionRequest { broker_id: host as NodeId + 1, is_demoted, leaves_isrs });
        // An automatic demotion looks the same in the report, so the request is sent at least once.
        let is_sent = Cell::new(false);
        self.expect("a demotion or promotion is not applied", |cluster| {
            let is_shown = cluster.has_problem(|problem| problem.kind == "broker_demoted") == is_demoted;
            let is_applied = is_sent.replace(true) && is_shown;
            if !is_applied {
                cluster.request_once(host, &request);
            }
            is_applied
        });
    }

    /// Whether health names a broker that writes wait for, with the command that takes it out of the ISRs.
    pub fn advises_demotion(&self, host: usize) -> bool {
        let advice = format!("kq broker demote {} --leave-isrs", host + 1);
        self.has_problem(|problem| {
            ["broker_slow", "disk_lagging", "writes_stalled"].contains(&problem.kind) && problem.hint.contains(&advice)
        })
    }

    fn has_problem(&self, is_wanted: impl Fn(&Problem) -> bool) -> bool {
        self.processes().flat_map(|(_, process)| process.node.status().problems()).any(|problem| is_wanted(&problem))
    }
}
