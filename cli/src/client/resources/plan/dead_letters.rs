//! Refuses a plan that leaves a share group with a dead-letter topic that takes no records, which stops its partitions.

use super::Plan;
use crate::admin::configs::ResourceKind;
use crate::admin::share::group::{DEAD_LETTER_TOPIC, DEAD_LETTERS_ENABLE, creates_dead_letter_topics};
use crate::connection::Kafka;
use crate::resources::Kind;
use crate::resources::change::{Action, Change, Field};
use crate::resources::snapshot::{self, Settings};
use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use kq_config::excerpt;
use std::collections::BTreeMap;

const POLICY: &str = kq_config::declared!(Topic, "cleanup.policy");

fn field<'a>(change: &'a Change, name: &str) -> Option<&'a Field> {
    change.fields.iter().find(|field| field.name == name)
}

pub(crate) fn check(kafka: &mut Kafka, plan: &mut Plan) -> Result<(), Failure> {
    let of_kind = |kind| plan.changes.iter().filter(move |change| change.kind == kind);
    let is_relevant =
        |it: &&Change| it.action == Action::Create || field(it, DEAD_LETTERS_ENABLE).or(field(it, POLICY)).is_some();
    let topics: BTreeMap<&str, &Change> =
        of_kind(Kind::Topic).filter(is_relevant).map(|it| (&*it.name, it)).collect_map();
    // The dead-letter topic of each group that the plan affects, with the change that does.
    let mut affected: BTreeMap<String, (String, &Change)> = BTreeMap::new();
    if !topics.is_empty() {
        for (group, settings) in snapshot::visible_groups(kafka)? {
            let change = settings.overrides.get(DEAD_LETTER_TOPIC).and_then(|topic| topics.get(topic.trim()));
            affected.extend(change.map(|change| (group, (change.name.clone(), *change))));
        }
    }
    for (change, field) in of_kind(Kind::Group).filter_map(|it| Some((it, field(it, DEAD_LETTER_TOPIC)?))) {
        match field.after.clone().filter(|topic| !topic.is_empty()) {
            Some(topic) => affected.insert(change.name.clone(), (topic, change)),
            None => affected.remove(&change.name),
        };
    }
    for (group, (topic, cause)) in affected {
        let subject = format!("the dead-letter topic {} of group {}", excerpt(&topic), excerpt(&group));
        match fix(kafka, &topic, topics.get(&*topic).copied()) {
            Ok(None) => {}
            Ok(Some(hint)) => {
                let message = format!("{subject} would not be usable, so a failed record would stop its partition");
                plan.refusals.push(cause.locate(Failure::refusal("DEAD_LETTERS", message).hint(hint)));
            }
            Err(failure) => plan.warnings.push(format!("cannot check {subject}: {failure}")),
        }
    }
    Ok(())
}

/// What a topic still needs after its change, to take dead letters.
fn fix(kafka: &mut Kafka, topic: &str, change: Option<&Change>) -> Result<Option<String>, Failure> {
    let actual = snapshot::settings(kafka, ResourceKind::Topic, &[topic.to_owned()])?.remove(topic);
    if actual.is_none() && change.is_none() && creates_dead_letter_topics(kafka)? {
        return Ok(None);
    }
    let actual: Settings = actual.unwrap_or_default();
    let after = |name| actual.after(change.map_or(&[], |change| &change.fields), name).unwrap_or_default();
    Ok(match after(DEAD_LETTERS_ENABLE).trim().eq_ignore_ascii_case("true") {
        true => after(POLICY).contains("compact").then(|| format!("give the topic {POLICY} = delete")),
        false => Some(format!("declare the topic with {DEAD_LETTERS_ENABLE} = true")),
    })
}
