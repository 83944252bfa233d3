//! Finds the groups, mirrors and programs that need a topic even while it is idle.

use super::{Query, UsageReport};
use crate::admin::acls::explain::broker_settings;
use crate::admin::configs::{Documented, Entity, ResourceKind, describe_configs_at, list_resources};
use crate::admin::groups::describe::describe_any_groups;
use crate::admin::groups::positions::fetch_group_offsets;
use crate::admin::groups::{GroupState, list_groups};
use crate::admin::guard_rails::values;
use crate::admin::mirror::{NO_MIRRORS, list_mirrors};
use crate::admin::share::group::DEAD_LETTER_TOPIC;
use crate::admin::visibility::sees_all_groups;
use crate::connection::{Kafka, To};
use kq::api::list_config_resources::ListConfigResources;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_config::excerpt;

/// The dependents that are named for one topic.
const NAMED_MAX: usize = 3;

impl UsageReport {
    fn add(&mut self, topic: &str, clause: &str) {
        if let Some(usage) = self.topics.get_mut(topic)
            && usage.dependents.len() < NAMED_MAX
            && !usage.dependents.iter().any(|known| known == clause)
        {
            usage.dependents.push(clause.to_owned());
        }
    }
}

/// Adds the dependents of the report's topics. A lookup that fails does not prevent the others.
pub(super) fn find(kafka: &mut Kafka, query: &Query<'_>, report: &mut UsageReport) {
    let outcomes = [
        query.look_up(kafka, |kafka| dead_letter_topics(kafka, report)),
        query.look_up(kafka, |kafka| mirrors(kafka, report)),
        query.look_up(kafka, |kafka| registry(kafka, report)),
        query.look_up(kafka, |kafka| programs(kafka, report)),
        query.look_up(kafka, |kafka| groups(kafka, query, report)),
    ];
    report.failures.extend(outcomes.into_iter().filter_map(Result::err));
    report.failures.retain(|failure| !failure.is(ErrorCode::GroupIdNotFound));
}

fn dead_letter_topics(kafka: &mut Kafka, report: &mut UsageReport) -> Result<(), Failure> {
    // Before Kafka 4.1, groups with settings cannot be listed.
    if !kafka.link(To::Any)?.connection().version_of::<ListConfigResources>().is_ok_and(|version| version >= 1) {
        return Ok(());
    }
    let names = list_resources(kafka, ResourceKind::Group)?;
    let entities: Vec<Entity> = names.iter().cloned().map(Entity::Group).collect();
    for (group, settings) in names.iter().zip(describe_configs_at(kafka, To::Any, &entities, Documented::No)?) {
        match settings.map(|settings| values(&settings).remove(DEAD_LETTER_TOPIC)) {
            Ok(Some(topic)) => {
                report.add(topic.trim(), &format!("it is the dead-letter topic of the group {}", excerpt(group)));
            }
            Ok(None) => {}
            Err(failure) => report.failures.push(failure),
        }
    }
    Ok(())
}

fn mirrors(kafka: &mut Kafka, report: &mut UsageReport) -> Result<(), Failure> {
    let all = match list_mirrors(kafka) {
        Err(failure) if failure.code == NO_MIRRORS => return Ok(()),
        all => all?,
    };
    for mirror in all {
        for topic in mirror.topics.iter().filter(|topic| !topic.is_stopped()) {
            report.add(&topic.name, &format!("it belongs to the mirror {}", mirror.name));
        }
    }
    Ok(())
}

fn registry(kafka: &mut Kafka, report: &mut UsageReport) -> Result<(), Failure> {
    if let Some(topic) = values(&broker_settings(kafka)?).get(kq_config::declared!(Broker, "schema.registry.topic")) {
        report.add(topic, "it holds the schema registry");
    }
    Ok(())
}

/// Other programs create these topics, and only the names show it.
fn programs(kafka: &mut Kafka, report: &mut UsageReport) -> Result<(), Failure> {
    let mut candidates = Vec::new();
    for name in Vec::from_iter(report.topics.keys().cloned()) {
        if name.starts_with('_') {
            report.add(&name, "a leading underscore marks the topic of a system");
        } else if is_streams_name(&name) {
            report.add(&name, "it is named like an internal topic of Kafka Streams");
        } else if is_connect_name(&name) {
            candidates.push(name);
        }
    }

    let entities: Vec<Entity> = candidates.iter().cloned().map(Entity::Topic).collect();
    for (name, settings) in candidates.iter().zip(describe_configs_at(kafka, To::Any, &entities, Documented::No)?) {
        let policy =
            settings.ok().and_then(|settings| values(&settings).remove(kq_config::declared!(Topic, "cleanup.policy")));
        if policy.is_none_or(|policy| policy.contains("compact")) {
            report.add(name, "it looks like the state of Kafka Connect or MirrorMaker");
        }
    }
    Ok(())
}

fn is_streams_name(name: &str) -> bool {
    name.ends_with("-changelog")
        || name.ends_with("-repartition")
        || (name.ends_with("-topic") && name.to_lowercase().contains("-subscription-"))
}

fn is_connect_name(name: &str) -> bool {
    let state = ["config", "configs", "offset", "offsets", "status", "statuses", ".internal", "heartbeats"];
    state.iter().any(|ending| name.ends_with(ending))
        || (name.contains("connect") && name.split(['-', '.', '_']).any(|word| state.contains(&word)))
}

fn groups(kafka: &mut Kafka, query: &Query<'_>, report: &mut UsageReport) -> Result<(), Failure> {
    report.failures.extend(sees_all_groups(kafka).err());

    let mut running = Vec::new();
    let mut stopped = Vec::new();
    for listed in list_groups(kafka, &[], &[])? {
        if listed.state != GroupState::Empty {
            running.push(listed.group);
        } else if listed.kind.eq_ignore_ascii_case("share") || (query.will_resume)(&listed.group) {
            stopped.push(listed.group);
        }
    }
    subscriptions(kafka, &running, report)?;

    for group in fetch_group_offsets(kafka, &stopped, &mut report.failures)? {
        let clause = format!("the group {} has not processed all of its records", excerpt(&group.described.group));
        let unread = group.partitions.iter().filter(|row| row.lag().is_none_or(|lag| lag > 0));
        for (topic, _) in unread.filter_map(|row| row.partition.as_ref()) {
            report.add(topic, &clause);
        }
    }
    Ok(())
}

fn subscriptions(kafka: &mut Kafka, running: &[String], report: &mut UsageReport) -> Result<(), Failure> {
    for (name, group) in describe_any_groups(kafka, running)? {
        let group = match group {
            Ok(group) => group,
            Err(failure) => {
                report.failures.push(failure);
                continue;
            }
        };
        let mut topics: Vec<String> = group.topology.into_iter().flat_map(|topology| topology.input_topics).collect();
        for member in group.members {
            topics.extend(member.subscribed.into_iter().chain(member.assigned.into_keys()));
        }
        let clause = format!("the group {} reads it", excerpt(&name));
        for topic in &topics {
            report.add(topic, &clause);
        }

        if group.protocol_type == "connect" {
            report.connect_group = Some(name);
        } else if topics.is_empty() && group.protocol_type == "consumer" && group.state.is_rebalancing() {
            report.rebalancing_group = Some(name);
        }
    }
    Ok(())
}
