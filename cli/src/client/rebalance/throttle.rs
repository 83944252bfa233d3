//! The replication throttle of a rebalance (KIP-73).
//!
//! Each value that a rebalance sets is marked, so that a later run can remove it without a state file and without
//! touching the values that users have set:
//!
//! - A rate ends in the digits 073. A rate that a user has set is never replaced, and applies instead.
//! - The throttled replicas are appended to a topic's lists, between two entries that match no partition.

use crate::client::configs::{Change, Documented, Entity, Setting, Source, ValidateOnly};
use crate::client::moves::Reassignments;
use crate::client::throttle::{FOLLOWER_RATE, FOLLOWER_REPLICAS, LEADER_RATE, LEADER_REPLICAS};
use crate::client::{Kafka, To};
use crate::output::failure::Failure;
use kq::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigs, IncrementalAlterConfigsRequest,
};
use kq::error::ErrorCode;
use std::collections::BTreeMap;

/// The last three digits of a rate that a rebalance sets.
const RATE_MARK: u64 = 73;
const RATE_MARK_MODULUS: u64 = 1_000;
/// Highest rate in bytes per second. The setting is a signed 64-bit number.
const RATE_MAX: u64 = 1 << 62;
/// The entries before and after the throttled replicas of a rebalance.
const LIST_BEGIN: &str = "2147483647:0";
const LIST_END: &str = "2147483647:1";
/// Number of topics that one request describes or changes.
const REQUEST_TOPICS_MAX: usize = 200;
/// Kafka's `ConfigResource.Type` for a topic.
const TOPIC_RESOURCE: i8 = 2;
/// Kafka's `DYNAMIC_BROKER_CONFIG`.
const BROKER_SOURCE: Source = Source(2);

/// The throttled replicas of each topic, on the leader side and on the follower side.
pub type Lists = BTreeMap<String, [Vec<String>; 2]>;

/// The throttles that are set in the cluster.
pub struct Inspection {
    /// Brokers with a rate that a user has set.
    pub user_throttled: Vec<i32>,
    /// Whether any value of an earlier rebalance is set.
    pub leftover: bool,
}

/// The origin of a broker's rate.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rate {
    Unset,
    Rebalance(u64),
    User,
}

impl Rate {
    fn of(settings: &[Setting], name: &str) -> Rate {
        let found = settings.iter().find(|setting| setting.name == name && setting.source != Source::DEFAULT);
        let Some(setting) = found else { return Rate::Unset };
        match setting.value.as_deref().and_then(|value| value.parse::<u64>().ok()) {
            Some(rate) if setting.source == BROKER_SOURCE && rate == marked(rate) => Rate::Rebalance(rate),
            _ => Rate::User,
        }
    }
}

fn marked(rate: u64) -> u64 {
    rate.min(RATE_MAX) / RATE_MARK_MODULUS * RATE_MARK_MODULUS + RATE_MARK
}

/// Looks at the live brokers and the cached topics.
///
/// # Errors
/// If a request fails, other than one to a drained broker.
pub fn inspect(kafka: &mut Kafka, drain: &[i32]) -> Result<Inspection, Failure> {
    let mut found = Inspection { user_throttled: Vec::new(), leftover: false };
    for_each_broker(kafka, drain, |_, id, rates| {
        if rates.iter().any(|(_, rate)| *rate == Rate::User) {
            found.user_throttled.push(id);
        }
        found.leftover |= rates.iter().any(|(_, rate)| matches!(rate, Rate::Rebalance(_)));
        Ok(())
    })?;
    let topics: Vec<String> = kafka.cluster.topics.keys().cloned().collect();
    for chunk in topics.chunks(REQUEST_TOPICS_MAX) {
        let lists = describe_lists(kafka, chunk)?;
        found.leftover |= lists.values().flatten().any(|list| entries(list).any(|entry| entry == LIST_BEGIN));
    }
    Ok(found)
}

/// Sets the rate on all live brokers, or removes it for `None`. Returns whether anything had to be changed.
///
/// # Errors
/// If a request fails, other than one to a drained broker.
pub fn set_rates(kafka: &mut Kafka, rate: Option<u64>, drain: &[i32]) -> Result<bool, Failure> {
    let wanted = rate.map_or(Rate::Unset, |rate| Rate::Rebalance(marked(rate)));
    let change = if rate.is_some() { Change::Set } else { Change::Unset };
    let value = rate.map(|rate| marked(rate).to_string());
    let mut changed = false;
    for_each_broker(kafka, drain, |kafka, id, rates| {
        let differing = rates.iter().filter(|(_, current)| *current != Rate::User && *current != wanted);
        let changes: Vec<_> = differing.map(|&(name, _)| (change, name.to_owned(), value.clone())).collect();
        if !changes.is_empty() {
            kafka.alter_configs(&Entity::Broker(id), &changes, ValidateOnly::No)?;
            changed = true;
        }
        Ok(())
    })?;
    Ok(changed)
}

/// Replaces the throttled replicas of these topics with `added`, and keeps those of partitions in `moves`. Skips
/// deleted topics. Returns whether anything had to be changed.
///
/// # Errors
/// If a request fails.
pub fn set_lists(kafka: &mut Kafka, topics: &[String], added: &Lists, moves: &Reassignments) -> Result<bool, Failure> {
    let mut changed = false;
    for chunk in topics.chunks(REQUEST_TOPICS_MAX) {
        let mut resources = Vec::new();
        for (topic, lists) in describe_lists(kafka, chunk)? {
            let mut configs = Vec::new();
            for (side, name) in [LEADER_REPLICAS, FOLLOWER_REPLICAS].into_iter().enumerate() {
                let additions = added.get(&topic).map_or(&[][..], |sides| sides[side].as_slice());
                let is_moving = |partition: i32| moves.contains_key(&(topic.clone(), partition));
                let Some(list) = rewrite(&lists[side], additions, is_moving) else { continue };
                let (change, value) = if list.is_empty() { (Change::Unset, None) } else { (Change::Set, Some(list)) };
                configs.push(AlterableConfig {
                    name: name.into(),
                    config_operation: change as i8,
                    value: value.map(Into::into),
                });
            }
            if !configs.is_empty() {
                let resource_name = topic.into();
                resources.push(AlterConfigsResource { resource_type: TOPIC_RESOURCE, resource_name, configs });
            }
        }
        if !resources.is_empty() {
            alter_topics(kafka, resources)?;
            changed = true;
        }
    }
    Ok(changed)
}

/// Removes every value that a rebalance has set. Returns whether there was any.
///
/// # Errors
/// If a request fails, other than one to a drained broker.
pub fn remove(kafka: &mut Kafka, drain: &[i32]) -> Result<bool, Failure> {
    kafka.refresh_all()?;
    let topics: Vec<String> = kafka.cluster.topics.keys().cloned().collect();
    let had_lists = set_lists(kafka, &topics, &Lists::new(), &Reassignments::new())?;
    let had_rates = set_rates(kafka, None, drain)?;
    Ok(had_lists || had_rates)
}

/// Calls `visit` with the two rates of each live broker. A drained broker may fail, because it may be dead.
fn for_each_broker(
    kafka: &mut Kafka,
    drain: &[i32],
    mut visit: impl FnMut(&mut Kafka, i32, [(&'static str, Rate); 2]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let ids: Vec<i32> = kafka.cluster.brokers.keys().copied().collect();
    for id in ids {
        kafka.reset_deadline();
        let described = kafka.describe_configs(&[Entity::Broker(id)], Documented::No);
        let result = described.and_then(|mut all| all.remove(0)).and_then(|settings| {
            visit(kafka, id, [LEADER_RATE, FOLLOWER_RATE].map(|name| (name, Rate::of(&settings, name))))
        });
        if !drain.contains(&id) {
            result?;
        }
    }
    Ok(())
}

/// Returns the leader-side and follower-side lists of those topics that still exist.
fn describe_lists(kafka: &mut Kafka, topics: &[String]) -> Result<BTreeMap<String, [String; 2]>, Failure> {
    kafka.reset_deadline();
    let entities: Vec<Entity> = topics.iter().cloned().map(Entity::Topic).collect();
    let mut lists = BTreeMap::new();
    for (topic, settings) in topics.iter().zip(kafka.describe_configs(&entities, Documented::No)?) {
        let settings = match settings {
            Err(failure) if failure.code == ErrorCode::UnknownTopicOrPartition.name() => continue,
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
fn alter_topics(kafka: &mut Kafka, resources: Vec<AlterConfigsResource<'_>>) -> Result<(), Failure> {
    let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
    let answer = kafka.call::<IncrementalAlterConfigs>(To::Controller, &request)?;
    let response = answer.read()?;
    for result in &response.responses {
        let code = ErrorCode::from_code(result.error_code);
        if !code.is_none() && code != ErrorCode::UnknownTopicOrPartition {
            let what = format!("cannot change the throttled replicas of topic {}", result.resource_name);
            return Err(Failure::from_error_code(code, what, result.error_message.as_deref()));
        }
    }
    Ok(())
}

fn entries(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|entry| !entry.is_empty())
}

/// Returns a list with its marked section replaced, or `None` if it does not change.
fn rewrite(list: &str, additions: &[String], is_moving: impl Fn(i32) -> bool) -> Option<String> {
    let (mut result, mut section): (Vec<&str>, Vec<&str>) = (Vec::new(), Vec::new());
    let mut is_inside = false;
    for entry in entries(list) {
        let partition = entry.split_once(':').and_then(|(partition, _)| partition.parse::<i32>().ok());
        if entry == LIST_BEGIN || entry == LIST_END {
            is_inside = entry == LIST_BEGIN;
        } else if !is_inside {
            result.push(entry);
        } else if partition.is_some_and(&is_moving) {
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
    fn a_marked_rate_is_close_to_the_requested_one() {
        assert_eq!([1, 50_000_000, 50_000_073, 1_048_576].map(marked), [73, 50_000_073, 50_000_073, 1_048_073]);
        assert!(i64::try_from(marked(u64::MAX)).is_ok());
    }
}
