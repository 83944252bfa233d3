//! The replication throttle of reassignments (KIP-73): a rate on each broker, and lists of throttled replicas on each
//! topic.
//!
//! Each value that kq sets is marked, so that any later command can remove it without a state file and without
//! touching the values that users have set:
//!
//! - A rate ends in the digits of its [`Owner`]. A rate that a user has set is never replaced, and applies instead.
//! - The throttled replicas are appended to a topic's lists, between two entries that match no partition.
//!
//! Reassignments share a broker's rate. A command does not raise or remove a rate that another's reassignments use.

use super::placement::Assignments;
use crate::admin::configs::{
    Alteration, Bootstrap, Change, Documented, Entity, Setting, Source, ValidateOnly, alter_configs,
    alter_many_configs, describe_configs,
};
use crate::admin::moves::{Reassignments, list_moves};
use crate::connection::{Kafka, Retry};
use kq_base::collections::CollectSet;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const REPLICATION_RATES: &[&str] = &[
    kq_config::declared!(Broker, "leader.replication.throttled.rate"),
    kq_config::declared!(Broker, "follower.replication.throttled.rate"),
];
const LOG_DIR_RATE: &str = kq_config::declared!(Broker, "replica.alter.log.dirs.io.max.bytes.per.second");
pub(crate) const LEADER_REPLICAS: &str = kq_config::declared!(Topic, "leader.replication.throttled.replicas");
pub(crate) const FOLLOWER_REPLICAS: &str = kq_config::declared!(Topic, "follower.replication.throttled.replicas");

const RATE_MARK_MODULUS: u64 = 1_000;
/// Highest rate in bytes per second. The setting is a signed 64-bit number.
const RATE_MAX: u64 = 1 << 62;
/// The entries before and after the throttled replicas that kq has added.
const LIST_BEGIN: &str = "2147483647:0";
const LIST_END: &str = "2147483647:1";
/// Kafka's limit for a config value.
const LIST_BYTES_MAX: usize = 32_767;
/// Time for changed lists to reach the broker that describes them.
const PROPAGATION_WAIT_MAX: Duration = Duration::from_secs(1);
/// Number of topics that one request describes or changes.
const REQUEST_TOPICS_MAX: usize = 200;
/// Kafka's `DYNAMIC_BROKER_CONFIG`.
const BROKER_SOURCE: Source = Source(2);

/// The throttled replicas of each topic, on the leader side and on the follower side.
pub(crate) type Lists = BTreeMap<String, [Vec<String>; 2]>;

/// The throttles that are set in the cluster.
pub struct Inspection {
    /// Brokers whose rate a rebalance leaves as it is: that of a user, or a lower one of a move in progress.
    pub kept: Vec<i32>,
    /// Whether any value of an earlier command is set.
    pub leftover: bool,
}

/// The command that has set a rate, and the last three digits of that rate.
#[derive(Clone, Copy)]
enum Owner {
    Rebalance = 73,
    Move = 74,
}

impl Owner {
    fn mark(self, rate: u64) -> u64 {
        rate.min(RATE_MAX) / RATE_MARK_MODULUS * RATE_MARK_MODULUS + self as u64
    }

    fn has_marked(self, rate: u64) -> bool {
        self.mark(rate) == rate
    }
}

/// The origin of a broker's rate.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rate {
    Unset,
    Marked(u64),
    User,
}

impl Rate {
    fn of(settings: &[Setting], name: &str) -> Rate {
        let found = settings.iter().find(|setting| setting.name == name && setting.source != Source::DEFAULT);
        let Some(setting) = found else { return Rate::Unset };
        let is_marked = |rate: u64| Owner::Rebalance.has_marked(rate) || Owner::Move.has_marked(rate);
        match setting.value.as_deref().and_then(|value| value.parse::<u64>().ok()) {
            Some(rate) if setting.source == BROKER_SOURCE && is_marked(rate) => Rate::Marked(rate),
            _ => Rate::User,
        }
    }
}

/// A change to the brokers' rates.
struct RateChange {
    /// The marked rate to set, or `None` to remove the rate.
    wanted: Option<u64>,
    /// Brokers with a throttled reassignment that another command may have started.
    busy: BTreeSet<i32>,
    /// A rebalance takes over the reassignments of an earlier rebalance, so it may replace that one's rate.
    is_rebalance: bool,
}

impl RateChange {
    fn of_rebalance(kafka: &mut Kafka, rate: Option<u64>) -> Result<RateChange, Failure> {
        kafka.reset_deadline();
        let moves = list_moves(kafka)?;
        let wanted = rate.map(|rate| Owner::Rebalance.mark(rate));
        Ok(RateChange { wanted, busy: busy_brokers(kafka, &moves)?, is_rebalance: true })
    }

    /// Whether a broker's current rate takes precedence over the wanted one.
    fn keeps(&self, id: i32, current: Rate) -> bool {
        match current {
            Rate::Unset => false,
            Rate::User => true,
            Rate::Marked(rate) if self.is_rebalance && Owner::Rebalance.has_marked(rate) => false,
            Rate::Marked(rate) => {
                let is_lower = self.wanted.is_none_or(|wanted| rate / RATE_MARK_MODULUS < wanted / RATE_MARK_MODULUS);
                is_lower && self.busy.contains(&id)
            }
        }
    }

    /// Returns whether anything had to be changed, and the brokers that have kept a rate.
    fn apply(
        &self,
        kafka: &mut Kafka,
        names: &[&'static str],
        brokers: &[i32],
        drain: &[i32],
    ) -> Result<(bool, Vec<i32>), Failure> {
        let wanted = self.wanted.map_or(Rate::Unset, Rate::Marked);
        let change = if self.wanted.is_some() { Change::Set } else { Change::Unset };
        let value = self.wanted.map(|rate| rate.to_string());
        let mut changed = false;
        let mut kept = Vec::new();
        for_each_broker(kafka, names, brokers, drain, |kafka, id, rates| {
            if rates.iter().any(|(_, current)| self.keeps(id, *current)) {
                kept.push(id);
            }
            let differing = rates.iter().filter(|(_, current)| !self.keeps(id, *current) && *current != wanted);
            let changes: Vec<_> = differing.map(|&(name, _)| (change, name.to_owned(), value.clone())).collect();
            if !changes.is_empty() {
                alter_configs(kafka, &Entity::Broker(id), &changes, ValidateOnly::No)?;
                changed = true;
            }
            Ok(())
        })?;
        Ok((changed, kept))
    }
}

/// Returns the replicas to throttle, as `partition:broker` pairs: the current ones on the leader side, and the new ones
/// on the follower side.
pub(crate) fn replicas(before: &Assignments, after: &Assignments) -> Lists {
    let mut topics = Lists::new();
    for (topic_partition, target) in after {
        let (topic, partition) = topic_partition;
        let holds = before.get(topic_partition).map_or(&[][..], Vec::as_slice);
        let [senders, copiers] = topics.entry(topic.clone()).or_default();
        senders.extend(holds.iter().map(|id| format!("{partition}:{id}")));
        copiers.extend(target.iter().filter(|id| !holds.contains(id)).map(|id| format!("{partition}:{id}")));
    }
    topics
}

/// Looks at the live brokers and the cached topics, for a rebalance at `rate`.
///
/// # Errors
/// If a request fails, other than one to a drained broker.
pub fn inspect(kafka: &mut Kafka, rate: Option<u64>, drain: &[i32]) -> Result<Inspection, Failure> {
    let change = RateChange::of_rebalance(kafka, rate)?;
    let mut found = Inspection { kept: Vec::new(), leftover: false };
    let brokers = live_brokers(kafka);
    for_each_broker(kafka, REPLICATION_RATES, &brokers, drain, |_, id, rates| {
        if rates.iter().any(|(_, rate)| change.keeps(id, *rate)) {
            found.kept.push(id);
        }
        found.leftover |= rates.iter().any(|(_, rate)| matches!(rate, Rate::Marked(_)));
        Ok(())
    })?;
    let topics: Vec<String> = kafka.cluster.topics.keys().cloned().collect();
    for chunk in topics.chunks(REQUEST_TOPICS_MAX) {
        let lists = describe_lists(kafka, chunk)?;
        found.leftover |= lists.values().flatten().any(|list| entries(list).any(|entry| entry == LIST_BEGIN));
    }
    Ok(found)
}

/// Sets the rate of a rebalance on all live brokers, or removes it for `None`.
///
/// # Errors
/// If a request fails, other than one to a drained broker.
pub(crate) fn set_rebalance_rate(kafka: &mut Kafka, rate: Option<u64>, drain: &[i32]) -> Result<(), Failure> {
    kafka.refresh::<&str>(&[])?;
    let brokers = live_brokers(kafka);
    RateChange::of_rebalance(kafka, rate)?.apply(kafka, REPLICATION_RATES, &brokers, drain).map(drop)
}

/// Throttles the reassignments from `before` to `after` to `rate` bytes per second on each of their live brokers.
/// Returns the brokers that keep another rate. Changes nothing that is already as wanted.
///
/// # Errors
/// If a request fails.
pub(crate) fn set_for_move(
    kafka: &mut Kafka,
    rate: u64,
    before: &Assignments,
    after: &Assignments,
) -> Result<Vec<i32>, Failure> {
    let mut moves = list_moves(kafka)?;
    let lists = replicas(before, after);
    set_lists(kafka, &lists.keys().cloned().collect::<Vec<_>>(), &lists, &moves)?;
    moves.retain(|partition, _| !after.contains_key(partition));
    let busy = busy_brokers(kafka, &moves)?;
    let sources = after.keys().filter_map(|partition| before.get(partition));
    let involved: BTreeSet<i32> = sources.chain(after.values()).flatten().copied().collect_set();
    let mut brokers = live_brokers(kafka);
    brokers.retain(|id| involved.contains(id));
    let change = RateChange { wanted: Some(Owner::Move.mark(rate)), busy, is_rebalance: false };
    Ok(change.apply(kafka, REPLICATION_RATES, &brokers, &[])?.1)
}

/// Sets the rate of moves between the log directories of each of these brokers, or removes it for `None`. Returns the
/// brokers that keep a user's rate.
///
/// # Errors
/// If a request fails.
pub fn set_log_dir_rate(kafka: &mut Kafka, rate: Option<u64>, brokers: &[i32]) -> Result<Vec<i32>, Failure> {
    let wanted = rate.map(|rate| Owner::Move.mark(rate));
    let change = RateChange { wanted, busy: BTreeSet::new(), is_rebalance: false };
    Ok(change.apply(kafka, &[LOG_DIR_RATE], brokers, &[])?.1)
}

/// Replaces the throttled replicas of these topics with `added`, and keeps those of partitions in `moves`. Skips
/// deleted topics. Returns whether anything had to be changed.
///
/// # Errors
/// If a request fails, or a list would be too long.
pub(crate) fn set_lists(
    kafka: &mut Kafka,
    topics: &[String],
    added: &Lists,
    moves: &Reassignments,
) -> Result<bool, Failure> {
    let mut changed = false;
    for chunk in topics.chunks(REQUEST_TOPICS_MAX) {
        let resources = list_changes(kafka, chunk, added, moves)?;
        if resources.is_empty() {
            continue;
        }
        alter_topics(kafka, &resources)?;
        changed = true;
        // The next change starts from the lists that the broker reports, so they must include this one.
        let mut retry = Retry::within(PROPAGATION_WAIT_MAX);
        while !list_changes(kafka, chunk, added, moves)?.is_empty()
            && retry.pause("the broker does not show the throttles yet")
        {}
    }
    Ok(changed)
}

/// Removes the marked values that no reassignment in progress uses, from all live brokers and from these topics, or
/// from all topics if none is named. Returns whether there was any.
///
/// # Errors
/// If a request fails, other than one to a drained broker. The remaining changes are still attempted.
pub fn remove_unused(kafka: &mut Kafka, topics: &[String], drain: &[i32]) -> Result<bool, Failure> {
    kafka.reset_deadline();
    let topics: Vec<String> = if topics.is_empty() {
        kafka.refresh_all()?;
        kafka.cluster.topics.keys().cloned().collect()
    } else {
        kafka.refresh::<&str>(&[])?;
        topics.to_vec()
    };
    let moves = list_moves(kafka)?;
    let had_lists = set_lists(kafka, &topics, &Lists::new(), &moves);
    let change = RateChange { wanted: None, busy: busy_brokers(kafka, &moves)?, is_rebalance: false };
    let brokers = live_brokers(kafka);
    let (had_rates, _) = change.apply(kafka, REPLICATION_RATES, &brokers, drain)?;
    Ok(had_lists? || had_rates)
}

/// Like [`remove_unused`], for the throttle that an earlier command may have left. A failure is only a warning.
pub fn remove_leftover(reporter: &dyn Reporter, kafka: &mut Kafka, topics: &[String]) {
    if let Err(failure) = remove_unused(kafka, topics, &[]) {
        reporter.warn(&format!("a throttle may still be set: {}", failure.message));
    }
}

/// Returns the warning for a broker whose rate applies instead of the requested one.
pub fn kept_rate_warning(id: i32) -> String {
    format!("broker {id} keeps the throttle rate that it already has: see `kq config get broker {id}`")
}

fn live_brokers(kafka: &Kafka) -> Vec<i32> {
    kafka.cluster.brokers.keys().copied().collect()
}

/// Returns the brokers that take part in those of `moves` that have a throttled replica.
fn busy_brokers(kafka: &mut Kafka, moves: &Reassignments) -> Result<BTreeSet<i32>, Failure> {
    let mut topics: Vec<String> = moves.keys().map(|partition| partition.0.clone()).collect();
    topics.dedup();
    let mut busy = BTreeSet::new();
    for chunk in topics.chunks(REQUEST_TOPICS_MAX) {
        for (topic, lists) in describe_lists(kafka, chunk)? {
            let has_all = lists.iter().any(|list| list.trim() == "*");
            let listed: BTreeSet<i32> =
                lists.iter().flat_map(|list| entries(list)).filter_map(partition_of).collect_set();
            for ((_, partition), moving) in moves.range((topic.clone(), 0)..=(topic, i32::MAX)) {
                if has_all || listed.contains(partition) {
                    busy.extend(moving.replicas.iter().copied());
                }
            }
        }
    }
    Ok(busy)
}

/// Calls `visit` with the named rates of each broker, and returns the first failure. A drained broker may fail, because
/// it may be dead.
fn for_each_broker(
    kafka: &mut Kafka,
    names: &[&'static str],
    brokers: &[i32],
    drain: &[i32],
    mut visit: impl FnMut(&mut Kafka, i32, Vec<(&'static str, Rate)>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut outcome = Ok(());
    for &id in brokers {
        kafka.reset_deadline();
        let described = describe_configs(kafka, &[Entity::Broker(id)], Documented::No);
        let result = described.and_then(|mut all| all.remove(0)).and_then(|settings| {
            visit(kafka, id, names.iter().map(|&name| (name, Rate::of(&settings, name))).collect())
        });
        if !drain.contains(&id) {
            outcome = outcome.and(result);
        }
    }
    outcome
}

/// Returns the changes that [`set_lists`] has yet to make.
fn list_changes(
    kafka: &mut Kafka,
    topics: &[String],
    added: &Lists,
    moves: &Reassignments,
) -> Result<Vec<(Entity, Vec<Alteration>)>, Failure> {
    let mut resources = Vec::new();
    for (topic, lists) in describe_lists(kafka, topics)? {
        let mut configs = Vec::new();
        for (side, name) in [LEADER_REPLICAS, FOLLOWER_REPLICAS].into_iter().enumerate() {
            let additions = added.get(&topic).map_or(&[][..], |sides| sides[side].as_slice());
            let is_moving = |partition: i32| moves.contains_key(&(topic.clone(), partition));
            let Some(list) = rewrite(&lists[side], additions, is_moving) else { continue };
            if list.len() > LIST_BYTES_MAX {
                let message = format!("topic {topic}: {name} would exceed the limit of {LIST_BYTES_MAX} bytes");
                return Err(Failure::new("THROTTLE", message).hint("move fewer of its partitions at a time"));
            }
            let (change, value) = if list.is_empty() { (Change::Unset, None) } else { (Change::Set, Some(list)) };
            configs.push((change, name.to_owned(), value));
        }
        if !configs.is_empty() {
            resources.push((Entity::Topic(topic), configs));
        }
    }
    Ok(resources)
}

/// Returns the leader-side and follower-side lists of those topics that still exist.
fn describe_lists(kafka: &mut Kafka, topics: &[String]) -> Result<BTreeMap<String, [String; 2]>, Failure> {
    kafka.reset_deadline();
    let entities: Vec<Entity> = topics.iter().cloned().map(Entity::Topic).collect();
    let mut lists = BTreeMap::new();
    for (topic, settings) in topics.iter().zip(describe_configs(kafka, &entities, Documented::No)?) {
        let settings = match settings {
            Err(failure) if failure.is(ErrorCode::UnknownTopicOrPartition) => continue,
            settings => settings?,
        };
        let value = |name: &str| {
            let found = settings.iter().find(|setting| setting.name == name);
            found.and_then(|setting| setting.value.clone()).unwrap_or_default()
        };
        lists.insert(topic.clone(), [value(LEADER_REPLICAS), value(FOLLOWER_REPLICAS)]);
    }
    Ok(lists)
}

/// Changes many topics with one request, because each request waits for a metadata commit.
fn alter_topics(kafka: &mut Kafka, topics: &[(Entity, Vec<Alteration>)]) -> Result<(), Failure> {
    let batch: Vec<_> = topics.iter().map(|(entity, changes)| (entity, changes.as_slice())).collect();
    let mut failures =
        alter_many_configs(kafka, Bootstrap::Brokers, &batch, ValidateOnly::No)?.into_iter().filter_map(Result::err);
    match failures.find(|failure| !failure.is(ErrorCode::UnknownTopicOrPartition)) {
        Some(failure) => {
            Err(Failure { message: format!("cannot change the throttled replicas of {failure}"), ..failure })
        }
        None => Ok(()),
    }
}

fn entries(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|entry| !entry.is_empty())
}

fn partition_of(entry: &str) -> Option<i32> {
    entry.split_once(':')?.0.parse().ok()
}

/// Returns a list with its marked section replaced, or `None` if it does not change.
fn rewrite(list: &str, additions: &[String], is_moving: impl Fn(i32) -> bool) -> Option<String> {
    let mut result: Vec<&str> = Vec::new();
    let mut section: Vec<&str> = Vec::new();
    let mut is_inside = false;
    for entry in entries(list) {
        if entry == LIST_BEGIN || entry == LIST_END {
            is_inside = entry == LIST_BEGIN;
        } else if !is_inside {
            result.push(entry);
        } else if partition_of(entry).is_some_and(&is_moving) {
            section.push(entry);
        }
    }
    // `*` covers all replicas, and cannot be combined with other entries.
    if result == ["*"] {
        return None;
    }
    section.extend(additions.iter().map(String::as_str));
    section.retain(|entry| !result.contains(entry));
    section.sort_unstable();
    section.dedup();
    if !section.is_empty() {
        result.push(LIST_BEGIN);
        result.extend(section);
        result.push(LIST_END);
    }
    (!entries(list).eq(result.iter().copied())).then(|| result.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(list: &str, additions: &[&str], moving: &[i32]) -> Option<String> {
        let additions: Vec<String> = additions.iter().copied().map(String::from).collect();
        rewrite(list, &additions, |partition| moving.contains(&partition))
    }

    #[test]
    fn entries_of_users_survive() {
        let throttled = add("0:1, 5:2", &["0:1", "0:3"], &[]).unwrap();
        assert_eq!(throttled, "0:1,5:2,2147483647:0,0:3,2147483647:1");
        assert_eq!(add(&throttled, &[], &[]).unwrap(), "0:1,5:2");
        assert_eq!(add(&format!("{throttled},7:7"), &[], &[]).unwrap(), "0:1,5:2,7:7");
        assert_eq!((add("0:1, 5:2", &[], &[]), add("*", &["0:1"], &[]), add("", &[], &[])), (None, None, None));
    }

    #[test]
    fn entries_stay_until_their_partition_has_moved() {
        let first = add("", &["0:1", "1:1"], &[]).unwrap();
        let second = add(&first, &["2:1"], &[1]).unwrap();
        assert_eq!(second, "2147483647:0,1:1,2:1,2147483647:1");
        assert_eq!(add(&second, &[], &[1, 2]), None);
        assert_eq!(add(&second, &[], &[]).unwrap(), "");
    }

    #[test]
    fn current_replicas_are_leader_throttled_and_new_ones_follower_throttled() {
        let partitions = |all: &[(i32, &[i32])]| -> Assignments {
            all.iter().map(|(partition, ids)| (("t".to_owned(), *partition), ids.to_vec())).collect()
        };
        let found = replicas(&partitions(&[(0, &[1, 2]), (1, &[2])]), &partitions(&[(0, &[2, 3]), (1, &[1, 3])]));
        assert_eq!(found["t"][0], ["0:1", "0:2", "1:2"]);
        assert_eq!(found["t"][1], ["0:3", "1:1", "1:3"]);
    }

    #[test]
    fn a_marked_rate_is_close_to_the_requested_one() {
        let marked = [1, 50_000_000, 50_000_073, 1_048_576].map(|rate| Owner::Rebalance.mark(rate));
        assert_eq!(marked, [73, 50_000_073, 50_000_073, 1_048_073]);
        assert!(i64::try_from(Owner::Move.mark(u64::MAX)).is_ok());
    }

    #[test]
    fn a_rate_in_use_is_neither_raised_nor_removed() {
        let rates = [Rate::Unset, Rate::User, Rate::Marked(5_073), Rate::Marked(5_074)];
        let kept = |id: i32, wanted: Option<u64>, is_rebalance: bool| {
            let change = RateChange { wanted, busy: BTreeSet::from([1]), is_rebalance };
            rates.map(|rate| change.keeps(id, rate))
        };
        for wanted in [None, Some(9_074)] {
            assert_eq!(kept(1, wanted, false), [false, true, true, true]);
            assert_eq!(kept(1, wanted, true), [false, true, false, true]);
            assert_eq!(kept(2, wanted, false), [false, true, false, false]);
        }
        assert_eq!(kept(1, Some(1_074), false), [false, true, false, false]);
    }
}
