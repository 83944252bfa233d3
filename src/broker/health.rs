//! Turns a node's evidence into problems, for DescribeHealth, the HTTP probes and the metrics.
//!
//! A cause keeps its words while it lasts, so that `kq cluster health --watch` prints only changes.

use super::cluster::BrokerLifecycle;
use super::context::Status;
use super::coordinator::ShardMemory;
use super::fetch::Fetch;
use super::memory::Creators;
use super::repair::Repairs;
use super::replica_manager::{coordinator_logs, log_start, loss};
use super::set_aside::SetAside;
use super::share::SharePartitionManager;
use super::{MetadataLog, NodeState, ReplicaManager};
use kq_base::monitoring::log_message::list;

use kq_base::collections::{SharedSort, SmallMap};
use kq_base::limits::Pool;
use kq_base::monitoring::health::{CertificateExpiry, DirHealth, Problem};
use kq_base::monitoring::metrics::{self, Sink};
use kq_base::types::{Millis, NodeId};
use kq_flow::Tuning;
use kq_meta::mirror::State as MirrorState;
use std::collections::BTreeMap;

/// A switch that runs fences a cluster for a few seconds.
const FENCED_MS_MAX: u64 = 20_000;

/// The evidence that no other component keeps.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    /// The time of storage's first report, from which a directory's first synced write is awaited.
    pub watched_since: Option<Millis>,
    /// Why the schema registry has been unable to read its topic for longer than an election takes.
    pub registry_error: Option<String>,
    pub certificates: Vec<CertificateExpiry>,
    /// By the kind of state.
    pub creators: [Creators; 3],
    /// The bytes in the pools that the driver keeps.
    pub driver_pools: Vec<(Pool, usize)>,
    /// The mirrors with partitions that are led here and make no progress, and the number of those.
    pub stalled_mirrors: Vec<(String, usize)>,
    /// What each dedicated standby controller has last reported, and when. They repeat it with every quorum message.
    standbys: SmallMap<NodeId, (Millis, Vec<StandbyProblem>)>,
}

/// A [`Problem`] that another node has reported. Its kind may be one of a later release.
#[derive(Debug)]
pub(crate) struct StandbyProblem {
    pub node: NodeId,
    pub kind: String,
    pub is_warning: bool,
    pub cause: String,
    pub hint: String,
}

impl Evidence {
    pub(crate) fn set_standby_problems(&mut self, now: Millis, node: NodeId, problems: Vec<StandbyProblem>) {
        self.standbys.insert(node, (now, problems));
    }

    pub(crate) fn standby_problems(&self, state: &NodeState) -> impl Iterator<Item = &StandbyProblem> {
        let since = state.now.saturating_sub(state.settings.cluster.quorum_fetch_timeout_ms.saturating_mul(2));
        self.standbys.values().filter(move |(at, _)| *at >= since).flat_map(|(_, problems)| problems)
    }
}

/// The most basic problem of a directory that is online.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DirProblem {
    Stalled,
    Full,
    Exhausted,
    Unsynced,
    Slow,
    NearlyFull,
}

impl DirProblem {
    fn of(dir: &DirHealth, synced_age_ms: Millis, stall_timeout_ms: Millis, tuning: &Tuning) -> Option<DirProblem> {
        if dir.stalled_since.is_some() {
            Some(DirProblem::Stalled)
        } else if dir.is_full {
            Some(DirProblem::Full)
        } else if dir.allocation_error.is_some() {
            Some(DirProblem::Exhausted)
        } else if synced_age_ms / 2 > stall_timeout_ms {
            // The margin covers the intervals between probes and between reports.
            Some(DirProblem::Unsynced)
        } else if dir.probe_ms > tuning.lasting_ms {
            Some(DirProblem::Slow)
        } else if dir.is_nearly_full() {
            Some(DirProblem::NearlyFull)
        } else {
            None
        }
    }
}

/// The components whose state shows a node's health.
pub(crate) struct HealthView<'a> {
    pub state: &'a NodeState,
    pub status: Status,
    pub has_store: bool,
    pub coordinators: [ShardMemory; 3],
    pub evidence: &'a Evidence,
    pub lifecycle: &'a BrokerLifecycle,
    pub replicas: &'a ReplicaManager,
    pub metadata: &'a MetadataLog,
    pub fetch: &'a Fetch,
    pub repairs: &'a Repairs,
    pub set_aside: &'a SetAside,
    pub share_partitions: &'a SharePartitionManager,
}

impl HealthView<'_> {
    /// This node's problems, and on the active controller those of demotion and healing. Warnings come last.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        let mut problems = self.dir_problems();
        if self.state.settings.cluster.is_cluster() && self.status.is_ready() {
            problems.extend(self.contact_problems());
        }
        problems.extend(self.replicas.flow().waiting_writes_problem(self.state, self.replicas.table()));
        problems.extend(self.replicas.handovers().warning(self.state, self.replicas.table()));
        problems.extend(loss::loss_problem(self.state, self.replicas.table()));
        problems.extend(self.repairs.problems(self.state, self.replicas.table()));
        problems.extend(self.evidence.registry_error.iter().map(|error| {
            let cause = format!("the schema registry cannot read its topic: {error}");
            let hint = format!("run `kq topic describe {}`", self.state.settings.registry_topic);
            self.problem("registry_unavailable", cause, &hint)
        }));
        problems.extend(self.metadata.controller_problems());
        problems.extend(self.fenced_mirrors());
        problems.extend(self.stalled_mirrors());
        problems.extend(self.missing_store());
        problems.extend(self.retention_problems());
        problems.extend(log_start::start_problem(self.state, self.replicas.table()));
        problems.extend(self.set_aside.problem(self.state));
        problems.extend(self.memory_problems());
        problems.extend(self.early_warnings());
        problems.extend(self.share_problems());
        problems.shared_sort_by_key(|problem| problem.is_warning);
        problems
    }

    /// Whether a fault of this node's own should send clients to the others. Other problems do not count, because they
    /// may affect all brokers at once.
    pub(crate) fn is_out_of_service(&self) -> bool {
        let is_stalled = |dir: &DirHealth| dir.stalled_since.is_some();
        let dirs = self.replicas.dirs();
        let serving = || {
            self.state
                .dir_health
                .iter()
                .filter(|(index, _)| dirs.is_for_partitions(**index) && !dirs.offline().contains(*index))
        };
        let cannot_write = self.online_dirs().any(|dir| dir.has_metadata && is_stalled(dir))
            || (serving().next().is_some() && serving().all(|(_, dir)| is_stalled(dir)));
        self.replicas.suspensions().is_isolated()
            || (cannot_write && self.last_in_service().is_some_and(|id| id != self.state.node))
    }

    pub(crate) fn collect_metrics(&self, sink: &mut dyn Sink) {
        // Each metric always has a series, so that a sum is 0 and not absent.
        let mut counts = BTreeMap::from([((false, "disk_stalled"), 0_u32), ((true, "disk_nearly_full"), 0)]);
        for problem in self.problems() {
            *counts.entry((problem.is_warning, problem.kind)).or_default() += 1;
        }
        for ((is_warning, kind), count) in counts {
            let metric = if is_warning { &metrics::HEALTH_WARNINGS } else { &metrics::HEALTH_PROBLEMS };
            sink.sample(metric, &[("kind", kind)], f64::from(count));
        }
        for dir in self.state.dir_health.values() {
            let seconds = self.synced_age_ms(dir) as f64 / 1000.0;
            sink.sample(&metrics::DIR_SYNCED_AGE, &[("dir", dir.path.as_str())], seconds);
        }
        self.collect_early_warning_metrics(sink);
        self.collect_memory_metrics(sink);
    }

    /// The broker that stays in service with a stalled disk, because shared storage can stall all of them at once.
    /// The controller is the best choice, since one with a stalled disk steps down. Without a controller, all stay.
    fn last_in_service(&self) -> Option<NodeId> {
        let controller = self.status.controller?;
        let active = self.state.image.brokers().filter(|broker| broker.is_active());
        active.map(|broker| broker.id).min_by_key(|id| (*id != controller, *id))
    }

    pub(super) fn problem(&self, kind: &'static str, cause: String, hint: &str) -> Problem {
        Problem { node: self.state.node, kind, is_warning: false, cause, hint: hint.to_owned() }
    }

    fn online_dirs(&self) -> impl Iterator<Item = &DirHealth> {
        let offline = self.replicas.dirs().offline();
        self.state.dir_health.iter().filter(move |(index, _)| !offline.contains(*index)).map(|(_, dir)| dir)
    }

    fn synced_age_ms(&self, dir: &DirHealth) -> Millis {
        dir.synced_at.or(self.evidence.watched_since).map_or(0, |at| self.state.now.saturating_sub(at).max(0))
    }

    fn dir_problems(&self) -> Vec<Problem> {
        let state = self.state;
        let dirs = self.replicas.dirs();
        let mut problems = Vec::new();
        let repair = "`kq logs --level warn` shows the error; repair the disk and restart kqd";
        if dirs.is_incomplete() {
            let cause = "a log directory has been offline since startup".to_owned();
            problems.push(self.problem("disk_offline", cause, repair));
        }
        for index in dirs.offline() {
            let name = state.dir_health.get(index).map_or_else(|| index.to_string(), |dir| dir.path.clone());
            problems.push(self.problem("disk_offline", format!("log directory {name} is offline"), repair));
        }
        let (inspect, free) = match state.settings.cluster.roles.broker && state.settings.cluster.is_cluster() {
            true => (
                format!("check the disk with `dmesg`; meanwhile, run `kq broker demote {} --leave-isrs`", state.node),
                "add space, lower the retention, or run `kq cluster rebalance` or `kq topic trim`",
            ),
            false => ("check the disk with `dmesg`".to_owned(), "add space, or see what uses it with `du`"),
        };
        for (&index, dir) in state.dir_health.iter().filter(|(index, _)| !dirs.offline().contains(*index)) {
            let found =
                DirProblem::of(dir, self.synced_age_ms(dir), state.settings.healing.stall_timeout_ms, &state.tuning);
            if found.is_none_or(|found| found == DirProblem::NearlyFull) {
                problems.extend(self.replicas.flow().backlog_warning(state, index, &dir.path));
            }
            let internal = if dir.is_nearly_full() {
                coordinator_logs::internal_topics_hint(state, self.replicas.table(), index)
            } else {
                None
            };
            let free = self.tmpfs_hint().or(internal.as_deref()).unwrap_or(free);
            let (kind, what, hint) = match found {
                Some(DirProblem::Stalled) => ("disk_stalled", "has a write or sync that hangs", inspect.as_str()),
                Some(DirProblem::Unsynced) => ("disk_unsynced", "has no recent synced write", inspect.as_str()),
                Some(DirProblem::Slow) => ("disk_slow", "is so slow that writes may time out", inspect.as_str()),
                Some(DirProblem::Full) => ("disk_full", "is full", free),
                Some(DirProblem::Exhausted) => (
                    "disk_full",
                    "has free bytes, but refuses new files",
                    "check its inodes with `df -i`, and its quota",
                ),
                Some(DirProblem::NearlyFull) => ("disk_nearly_full", "is nearly full", free),
                None => continue,
            };
            let problem = self.problem(kind, format!("log directory {} {what}", dir.path), hint);
            let is_warning = found == Some(DirProblem::NearlyFull)
                || (found == Some(DirProblem::Slow)
                    && self.replicas.commit_sets().are_syncs_spared(
                        state,
                        self.replicas.table(),
                        self.replicas.flow(),
                        index,
                    ));
            problems.push(Problem { is_warning, ..problem });
        }
        problems
    }

    /// A switch whose command has ended leaves a cluster fenced, because the other one may have been promoted.
    fn fenced_mirrors(&self) -> impl Iterator<Item = Problem> {
        let mirrors = self.state.image.tables().mirrors.iter().filter(|(_, mirror)| {
            let is_overdue = self.state.wall_time().abs_diff(mirror.created_at) > FENCED_MS_MAX;
            self.status.is_controller && mirror.state == MirrorState::Fenced && is_overdue
        });
        mirrors.map(|(name, mirror)| {
            let cause =
                format!("the topics of mirror {name} refuse writes, because a failback or switch is unfinished");
            let hint = match &mirror.switch_command {
                Some(command) => format!("unless it is still running, continue it with `{command}`"),
                None => format!("repeat `kq mirror failback {name}` or `kq mirror switch {name}` against the standby"),
            };
            self.problem("switch_unfinished", cause, &hint)
        })
    }

    fn stalled_mirrors(&self) -> impl Iterator<Item = Problem> {
        self.evidence.stalled_mirrors.iter().map(|(name, count)| {
            let cause = format!("mirror {name} makes no progress in {count} partition(s) that this broker leads");
            let hint = format!("`kq mirror status {name}` shows why");
            Problem { is_warning: true, ..self.problem("mirror_stalled", cause, &hint) }
        })
    }

    fn retention_problems(&self) -> impl Iterator<Item = Problem> {
        let disagreements = self.status.is_controller.then(|| self.state.image.retention_disagreements());
        disagreements.into_iter().flatten().map(|(name, values)| {
            let values: Vec<String> = values
                .iter()
                .map(|(value, ids)| format!("{} on broker(s) {}", value.escape_debug(), list(ids)))
                .collect();
            let cause = format!("the brokers' defaults for {name} differ: {}", values.join("; "));
            let hint = "give all brokers the same setting, in their files and their dynamic configs";
            Problem { is_warning: true, ..self.problem("retention_differs", cause, hint) }
        })
    }

    fn missing_store(&self) -> Option<Problem> {
        if self.has_store {
            return None;
        }
        let (_, hosted) = self.replicas.table().all_hosted().find(|(_, hosted)| hosted.remote.settings.is_tiered)?;
        let cause = format!("it has a replica of the tiered topic {}, but no remote store", hosted.name.topic);
        Some(self.problem(
            "remote_store_missing",
            cause,
            "set remote.log.storage.url as on the other brokers, and restart kqd",
        ))
    }

    fn contact_problems(&self) -> Vec<Problem> {
        let state = self.state;
        let cluster = &self.state.settings.cluster;
        let mut problems = Vec::new();
        if self.replicas.suspensions().is_isolated() {
            let cause = "it is cut off from the controller and the other brokers".to_owned();
            let hint = "`kq cluster status` shows whether they run, and `kq cluster check` tests the network";
            return vec![self.problem("isolated", cause, hint)];
        }
        let silence_ms_max = cluster.broker_session_timeout_ms.saturating_add(cluster.broker_heartbeat_interval_ms);
        // A dedicated controller sends no heartbeats, but forgets a leader that is silent.
        let has_contact = match self.lifecycle.controller_contact_at().filter(|_| cluster.roles.broker) {
            Some(at) => state.now.saturating_sub(at) <= silence_ms_max,
            None => self.status.controller.is_some(),
        };
        if !has_contact {
            let cause = "it has no contact with a controller".to_owned();
            let hint = "if a controller is running, check its disk (/healthz, its log); then run `kq quorum status`";
            problems.push(self.problem("controller_unreachable", cause, hint));
        }
        let own = state.image.broker(state.node).filter(|_| state.is_registered());
        if own.is_some_and(|own| own.fenced && !own.shutting_down) {
            let cause = "the controller has fenced it".to_owned();
            problems.push(self.problem("fenced", cause, "`kq logs --grep fenced` shows why"));
        }
        let (unreachable, _) = self.fetch.fetcher.leader_contact(state);
        if !unreachable.is_empty() {
            let noun = if unreachable.len() == 1 { "broker" } else { "brokers" };
            let cause = format!("{noun} {} cannot be reached from it", list(unreachable));
            let hint = "`kq cluster check` tests the network";
            problems.push(self.problem("leader_unreachable", cause, hint));
        }
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::types::DiskSpace;

    #[test]
    fn a_directory_reports_its_most_basic_problem() {
        let mut dir = DirHealth::default();
        assert_eq!(DirProblem::of(&dir, 2_000, 1_000, &Tuning::DEFAULT), None);
        dir.space = Some(DiskSpace { total_bytes: 1_000, usable_bytes: 149 });
        assert_eq!(DirProblem::of(&dir, 0, 1_000, &Tuning::DEFAULT), Some(DirProblem::NearlyFull));
        assert_eq!(DirProblem::of(&dir, 3_000, 1_000, &Tuning::DEFAULT), Some(DirProblem::Unsynced));
        dir.is_full = true;
        assert_eq!(DirProblem::of(&dir, 3_000, 1_000, &Tuning::DEFAULT), Some(DirProblem::Full));
        dir.stalled_since = Some(1);
        assert_eq!(DirProblem::of(&dir, 3_000, 1_000, &Tuning::DEFAULT), Some(DirProblem::Stalled));
    }
}
