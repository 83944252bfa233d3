//! Decides which changes to the configuration file a running node can apply, and which need a restart.

use super::broker::BrokerSettings;
use super::cluster::Voter;
use super::cordon::CORDONED_LOG_DIRS;
use super::key::declared;
use super::load::STATE_LOGS;
use super::setting::Dynamic;
use super::table;
use std::collections::BTreeSet;

const VOTERS: &str = declared!(Broker, "controller.quorum.voters");
/// Its default is derived from the number of voters. It is read only when the offsets topic is created.
const OFFSETS_REPLICATION_FACTOR: &str = declared!(Broker, "offsets.topic.replication.factor");
/// It is read only when a topic is created.
const DEFAULT_REPLICATION_FACTOR: &str = declared!(Broker, "default.replication.factor");
const MIN_ISR: &str = declared!(Broker, "min.insync.replicas");
/// Dynamic settings whose static value a broker registers with the controller at startup. The controller bases leader
/// eligibility and replica placement on the registered value, so the broker must keep using it.
const REGISTERED: [&str; 3] = [MIN_ISR, declared!(Broker, "log.flush.interval.messages"), CORDONED_LOG_DIRS];

/// The names of the settings that a new configuration file changes, sorted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reload {
    /// Settings whose static value is replaced.
    pub applied: Vec<String>,
    /// Settings that keep their value until the next start.
    pub restart_required: Vec<String>,
}

impl BrokerSettings {
    /// Returns the static settings of a node that runs with these and reloads `file`. Dynamic configs are left out.
    pub fn reloaded(&self, file: &BrokerSettings) -> (BrokerSettings, Reload) {
        self.reloaded_except(file, |_| false)
    }

    /// Like [`BrokerSettings::reloaded`]. The settings that `needs_restart` selects keep their value too.
    pub fn reloaded_except(
        &self,
        file: &BrokerSettings,
        needs_restart: impl Fn(&str) -> bool,
    ) -> (BrokerSettings, Reload) {
        let old = &self.static_values;
        let new = &file.static_values;
        let names = old.iter().chain(new.iter()).map(|(name, _)| name);
        let changed: BTreeSet<&str> = names.filter(|name| old.get(name) != new.get(name)).collect();
        let voters_are_live =
            changed.contains(VOTERS) && can_follow(self.node_id, &self.cluster.voters, &file.cluster.voters);
        let has_current_voters = voters_are_live || !changed.contains(VOTERS);
        let is_live = |name: &str| match name {
            VOTERS => voters_are_live,
            DEFAULT_REPLICATION_FACTOR => true,
            // A leader that waits for more replicas than the controller expects endangers no record. It registers again.
            MIN_ISR => file.topic.min_insync_replicas > self.topic.min_insync_replicas,
            OFFSETS_REPLICATION_FACTOR => has_current_voters,
            // These defaults follow the offsets topic's. They are read only when their state log is created.
            _ if STATE_LOGS.as_flattened().contains(&name) => has_current_voters,
            // Synonyms change together. If `log.retention.ms` were removed before its replacement `log.retention.hours`
            // takes effect, the default retention would delete data in the meantime.
            _ => {
                let synonyms = table::family(name).unwrap_or_default();
                is_reloadable(name) && synonyms.iter().all(|other| is_reloadable(other) || !changed.contains(other))
            }
        };
        let mut values = old.as_map().clone();
        let mut reload = Reload::default();
        for &name in &changed {
            if !is_live(name) || needs_restart(name) {
                reload.restart_required.push(name.to_owned());
                continue;
            }
            match new.get(name) {
                Some(value) => values.insert(name.to_owned(), value.to_owned()),
                None => values.remove(name),
            };
            reload.applied.push(name.to_owned());
        }
        match BrokerSettings::from_static(values.into()) {
            Ok(settings) => (settings, reload),
            // The new values are valid only together with those that need a restart.
            Err(_) => {
                let restart_required = changed.into_iter().map(str::to_owned).collect();
                (self.clone(), Reload { applied: Vec::new(), restart_required })
            }
        }
    }
}

fn is_reloadable(name: &str) -> bool {
    table::find(name).is_some_and(|setting| setting.dynamic != Dynamic::ReadOnly) && !REGISTERED.contains(&name)
}

/// Whether a running node can follow the change: voters were only added, removed or given another host, and at least
/// one is unchanged. The node's own address needs a restart. So does a new port, which may belong to another listener.
fn can_follow(node_id: i32, old: &[Voter], new: &[Voter]) -> bool {
    let needs_restart = |voter: &Voter| {
        let mut changed = new.iter().filter(|other| other.id == voter.id && *other != voter);
        changed.any(|other| other.id == node_id || other.port != voter.port)
    };
    old.iter().any(|voter| new.contains(voter)) && !old.iter().any(needs_restart)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse_properties;

    /// Reloads `new` over `old`, checks the names that are applied and that need a restart, and returns the settings.
    #[track_caller]
    fn check(old: &str, new: &str, applied: &[&str], restart_required: &[&str]) -> BrokerSettings {
        let load = |text: &str| BrokerSettings::load(&parse_properties(text).unwrap()).unwrap().0;
        let (settings, reload) = load(old).reloaded(&load(new));
        assert_eq!(reload.applied, applied);
        assert_eq!(reload.restart_required, restart_required);
        settings
    }

    #[test]
    fn only_dynamic_settings_are_replaced() {
        let old = "num.io.threads=2\nnum.partitions=2";
        let new = "message.max.bytes=500\nnum.partitions=3";
        let settings = check(old, new, &["message.max.bytes", "num.io.threads"], &["num.partitions"]);
        assert_eq!((settings.num_io_threads, settings.num_partitions), (8, 2));
        assert_eq!(settings.value("message.max.bytes"), Some("500"));
        check("# a\nnum.partitions=2", "# b\nnum.partitions = 2", &[], &[]);
    }

    #[test]
    fn settings_that_are_registered_with_the_controller_need_a_restart() {
        let old = "min.insync.replicas=2";
        let new = "min.insync.replicas=1\nlog.flush.interval.messages=9\ncordoned.log.dirs=*";
        let settings = check(old, new, &[], &[CORDONED_LOG_DIRS, "log.flush.interval.messages", MIN_ISR]);
        assert_eq!(settings, check(old, old, &[], &[]));
    }

    #[test]
    fn the_replication_defaults_of_a_grown_cluster_need_no_restart() {
        let new = "default.replication.factor=3\nmin.insync.replicas=2";
        let settings = check("", new, &[DEFAULT_REPLICATION_FACTOR, MIN_ISR], &[]);
        assert_eq!((settings.default_replication_factor, settings.topic.min_insync_replicas), (3, 2));
    }

    #[test]
    fn synonyms_change_together() {
        let both = ["log.retention.hours", "log.retention.ms"];
        assert_eq!(check("log.retention.ms=-1", "log.retention.hours=9000", &[], &both).topic.retention_ms, -1);
        let new = "log.retention.hours=1\nlog.retention.ms=5";
        assert_eq!(check("log.retention.hours=1", new, &["log.retention.ms"], &[]).topic.retention_ms, 5);
    }

    #[test]
    fn other_voters_can_be_added_removed_and_given_another_host() {
        let file = |voters: &str| {
            format!("node.id=1\nlisteners=PLAINTEXT://a:9092,CONTROLLER://a:9093\n{VOTERS}=1@a:9093,{voters}")
        };
        let three = file("2@b:9093,3@c:9093");
        let four = check(&three, &file("2@b:9093,3@c:9093,4@d:9093"), &[VOTERS], &[]);
        assert_eq!(four.cluster.voter_ids(), [1, 2, 3, 4]);
        let [[txn_factor, txn_min_isr], [share_factor, share_min_isr]] = STATE_LOGS;
        let derived = [VOTERS, OFFSETS_REPLICATION_FACTOR, share_min_isr, share_factor, txn_min_isr, txn_factor];
        let two = check(&three, &file("2@b:9093"), &derived, &[]);
        assert_eq!(two.groups.offsets_topic_replication_factor, 2);
        assert_eq!((two.transactions.state_log_replication_factor, two.transactions.state_log_min_isr), (2, 1));
        let grown = check(&file("2@b:9093"), &three, &derived, &[]).transactions;
        assert_eq!((grown.state_log_replication_factor, grown.state_log_min_isr), (3, 2));
        assert_eq!(check(&three, &file("2@b:9093,3@d:9093"), &[VOTERS], &[]).cluster.voters[2].host, "d");
        check(&three, &file("2@b:9093,3@c:9095"), &[], &[VOTERS]);
        check(&three, &three.replace("1@a:", "1@d:"), &[], &[VOTERS]);
    }

    #[test]
    fn nothing_is_applied_if_the_partial_result_is_invalid() {
        let old = format!("node.id=1\nlisteners=PLAINTEXT://a:9092,CONTROLLER://a:9093\n{VOTERS}=1@a:9093,2@b:9093");
        let new = format!("node.id=3\nlisteners=PLAINTEXT://a:9092,CONTROLLER://a:9093\n{VOTERS}=3@a:9093,2@b:9093");
        assert_eq!(check(&old, &new, &[], &["broker.id", VOTERS, "node.id"]).cluster.voter_ids(), [1, 2]);
    }
}
