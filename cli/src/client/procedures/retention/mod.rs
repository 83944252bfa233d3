//! Finds the records that a change of settings would delete.
//!
//! A topic's retention comes from its own settings, or else from the brokers' dynamic defaults, or else from their files. This
//! module works out the [`Policy`] of each topic before and after a change to any of the three, and [`count`] looks up what
//! the difference costs. Whatever cannot be looked up counts as a loss.

mod count;
mod policy;
pub mod storage;

pub use policy::file_keeps_fewer;

use crate::admin::configs::{Alteration, Change, Documented, Entity, Setting, describe_configs};
use crate::admin::guard_rails::values;
use crate::admin::mirror::list_mirrors;
use crate::admin::mirror::state::TopicState;
use crate::admin::visibility::sees_all_topics;
use crate::connection::Kafka;
use count::{Transition, loss_of};
use kq_base::types::NodeId;
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::{Loss, LossKind};
use kq_config::guard_rails::{RETENTION, is_protected, is_retention_default};
use kq_config::setting::list;
use policy::{Defaults, Policy, RETENTION_BYTES, Values};
use serde::{Deserialize, Serialize};

/// The retention settings in a broker's file, before and after a change. Each is a name and a value.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FileChange {
    pub broker: NodeId,
    pub before: Before,
    pub after: Vec<(String, String)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Before {
    Known(Vec<(String, String)>),
    /// Only this running broker knows, because its file has changed since it started.
    InEffectOn(NodeId),
}

/// The loss from changing the dynamic settings of these entities, which are topics or else one broker or the cluster.
pub fn loss_of_change(kafka: &mut Kafka, entities: &[Entity], changes: &[Alteration]) -> Option<Loss> {
    let transitions = match entities {
        [entity @ (Entity::Broker(_) | Entity::Cluster)] if changes.iter().any(|it| is_retention_default(&it.1)) => {
            of_defaults(kafka, entity, changes)
        }
        [Entity::Topic(_), ..] if changes.iter().any(|it| RETENTION.contains(&it.1.as_str())) => {
            of_topics(kafka, entities, changes)
        }
        _ => return None,
    };
    transitions.map_or_else(|failure| unknown_loss(&failure), |transitions| loss_of(kafka, &transitions))
}

/// The loss from giving brokers other files.
pub fn loss_of_files(kafka: &mut Kafka, files: &[FileChange]) -> Option<Loss> {
    let transitions = brokers_defaults(kafka).and_then(|running| {
        let cluster = running.first().map(|(_, defaults)| defaults.cluster.clone()).unwrap_or_default();
        let of_broker = |broker: NodeId| running.iter().find(|(id, _)| *id == broker).map(|(_, defaults)| defaults);
        let mut pairs = Vec::new();
        for change in files {
            let before = match &change.before {
                Before::Known(settings) => settings.iter().cloned().collect(),
                Before::InEffectOn(broker) => {
                    let unknown =
                        || Failure::new("UNKNOWN_DEFAULT", format!("broker {broker} does not report its settings"));
                    of_broker(*broker).ok_or_else(unknown)?.file.clone()
                }
            };
            let own = of_broker(change.broker).map(|defaults| defaults.own.clone()).unwrap_or_default();
            let with_file = |file: Values| Defaults { own: own.clone(), cluster: cluster.clone(), file };
            pairs.push((with_file(before), with_file(change.after.iter().cloned().collect())));
        }
        of_all_topics(kafka, pairs)
    });
    transitions.map_or_else(|failure| unknown_loss(&failure), |transitions| loss_of(kafka, &transitions))
}

/// The loss of a change that may delete records, if `failure` keeps them from being counted.
pub fn unknown_loss(failure: &Failure) -> Option<Loss> {
    let detail = format!("the records cannot be counted: {}", failure.message_with_host());
    Loss::of(LossKind::Records, "the change may delete an unknown number of records", vec![detail])
}

fn of_topics(kafka: &mut Kafka, topics: &[Entity], changes: &[Alteration]) -> Result<Vec<Transition>, Failure> {
    kafka.reset_deadline();
    let described = describe_configs(kafka, topics, Documented::No)?;
    let mirrored = mirrored_topics(kafka);
    // A login that may change a topic need not see the brokers' settings.
    let is_unset = changes.iter().any(|(change, ..)| *change == Change::Unset);
    let brokers = if is_unset { brokers_defaults(kafka).unwrap_or_default() } else { Vec::new() };

    let mut transitions = Vec::new();
    for (entity, settings) in topics.iter().zip(described) {
        let Entity::Topic(topic) = entity else { continue };
        let settings = settings?;
        let mut before = values(&settings);
        let mut kept = before.clone();
        apply(&mut kept, changes);
        if mirrored.contains(topic) {
            if changes.iter().any(|(change, name, _)| *change == Change::Unset && RETENTION.contains(&name.as_str())) {
                return Err(Failure::new(
                    "UNKNOWN_DEFAULT",
                    format!("{topic} is mirrored, so it takes its source's value"),
                ));
            }
            // A copy is exempt from its source's size limit until that limit is set on the copy itself.
            if changes.iter().any(|(_, name, _)| name == RETENTION_BYTES) {
                before.remove(RETENTION_BYTES);
            }
        }
        let mut afters: Vec<Policy> = brokers.iter().map(|(_, defaults)| Policy::of(&kept, defaults)).collect();
        if afters.is_empty() {
            afters.push(Policy::as_described(&with_inherited(kept, &settings, changes)?));
        }
        let before = Policy::as_described(&before);
        transitions.extend(afters.into_iter().map(|after| Transition { topic: topic.clone(), before, after }));
    }
    Ok(transitions)
}

/// The topics that a mirror copies.
fn mirrored_topics(kafka: &mut Kafka) -> Vec<String> {
    let topics = list_mirrors(kafka).unwrap_or_default().into_iter().flat_map(|mirror| mirror.topics);
    topics.filter(|topic| topic.state != TopicState::Stopped).map(|topic| topic.name).collect()
}

/// Adds the value that each unset setting falls back to, as far as the topic's own description shows it.
fn with_inherited(mut kept: Values, settings: &[Setting], changes: &[Alteration]) -> Result<Values, Failure> {
    let unset =
        changes.iter().filter(|(change, name, _)| *change == Change::Unset && RETENTION.contains(&name.as_str()));
    for (_, name, _) in unset {
        let inherited = settings.iter().find(|setting| setting.name == *name).and_then(policy::inherited);
        let unknown = || Failure::new("UNKNOWN_DEFAULT", format!("the brokers' default of {name} is not visible"));
        kept.insert(name.clone(), inherited.ok_or_else(unknown)?);
    }
    Ok(kept)
}

fn of_defaults(kafka: &mut Kafka, entity: &Entity, changes: &[Alteration]) -> Result<Vec<Transition>, Failure> {
    let mut pairs = Vec::new();
    for (id, before) in brokers_defaults(kafka)? {
        let mut after = before.clone();
        match entity {
            Entity::Broker(changed) if *changed != id => continue,
            Entity::Broker(_) => apply(&mut after.own, changes),
            _ => apply(&mut after.cluster, changes),
        }
        pairs.push((before, after));
    }
    of_all_topics(kafka, pairs)
}

/// The transitions of the topics that follow the defaults. Any broker may come to lead any topic.
fn of_all_topics(kafka: &mut Kafka, mut pairs: Vec<(Defaults, Defaults)>) -> Result<Vec<Transition>, Failure> {
    pairs.retain(|(before, after)| policy::may_keep_fewer(before, after));
    pairs.dedup();
    if pairs.is_empty() {
        return Ok(Vec::new());
    }
    kafka.reset_deadline();
    sees_all_topics(kafka)?;
    kafka.refresh_all()?;
    let names: Vec<String> = kafka.cluster.topics.keys().cloned().collect();
    let topics: Vec<Entity> = names.iter().cloned().map(Entity::Topic).collect();
    let described = describe_configs(kafka, &topics, Documented::No)?;

    let mut transitions = Vec::new();
    for ((topic, entity), settings) in names.into_iter().zip(&topics).zip(described) {
        let mut settings = settings?;
        // A protected topic keeps its retention when a default is lowered.
        if is_protected(&values(&settings)) {
            continue;
        }
        settings.retain(|setting| setting.source == entity.source());
        let own = values(&settings);
        for (before, after) in &pairs {
            transitions.push(Transition {
                topic: topic.clone(),
                before: Policy::of(&own, before),
                after: Policy::of(&own, after),
            });
        }
    }
    Ok(transitions)
}

fn brokers_defaults(kafka: &mut Kafka) -> Result<Vec<(NodeId, Defaults)>, Failure> {
    kafka.reset_deadline();
    kafka.refresh::<&str>(&[])?;
    let ids: Vec<NodeId> = kafka.cluster.brokers.keys().copied().collect();
    let brokers: Vec<Entity> = ids.iter().copied().map(Entity::Broker).collect();
    let described = describe_configs(kafka, &brokers, Documented::No)?;
    ids.into_iter().zip(described).map(|(id, settings)| Ok((id, Defaults::as_described(&settings?)))).collect()
}

fn apply(settings: &mut Values, changes: &[Alteration]) {
    for (change, name, value) in changes {
        let value = value.as_deref().unwrap_or_default();
        let old = settings.remove(name).unwrap_or_default();
        let new = match change {
            Change::Unset => continue,
            Change::Set => value.to_owned(),
            Change::Append => list(&old).chain(list(value)).collect::<Vec<_>>().join(","),
            Change::Subtract => {
                let kept = list(&old).filter(|item| list(value).all(|removed| removed != *item));
                kept.collect::<Vec<_>>().join(",")
            }
        };
        settings.insert(name.clone(), new);
    }
}
