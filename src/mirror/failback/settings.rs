//! Finds the topic settings that a reversal replaces.
//!
//! The clusters do not record which of them has changed a setting while the mirror was cut off. So each difference counts.

use super::survey::Site;
use super::{Clusters, Error, Side, check};
use crate::api::describe_configs::{DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResource};
use crate::mirror::{CopiedSettings, copied_settings};
use kq_config::declared;
use kq_config::guard_rails::keeps_fewer;
use kq_config::topic::is_same_value;
use kq_meta::ResourceType;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplacedSetting {
    pub topic: String,
    pub name: String,
    pub old: String,
    pub new: String,
}

/// The settings of `passive` that change once it follows `active`.
pub(super) fn replaced(
    clusters: &mut impl Clusters,
    active: &Site,
    passive: &Site,
    topic: &str,
) -> Result<Vec<ReplacedSetting>, Error> {
    let here = describe(clusters, passive.side, topic)?;
    let there = describe(clusters, active.side, topic)?;
    let rows = [active, passive].map(|site| site.topics.get(topic));
    let is_own = |name: &String| rows.iter().flatten().any(|row| row.own_settings.contains(name));
    let is_override =
        |name: &String| [&here, &there].iter().any(|it| it.copied.contains_key(name) && !it.defaults.contains(name));

    let mut replaced = Vec::new();
    for (name, old) in here.effective.iter().filter(|(name, _)| is_override(name) && !is_own(name)) {
        let Some(new) = there.effective.get(name) else { continue };
        // A value that keeps more records is held, except that a primary takes over compaction.
        let takes_policy =
            passive.side == Side::Primary && name == declared!(Topic, "cleanup.policy") && old.contains("delete");
        let is_held = keeps_fewer(name, old, new) && !takes_policy;
        if !is_held && !is_same_value(name, old, new) {
            replaced.push(ReplacedSetting {
                topic: topic.to_owned(),
                name: name.clone(),
                old: old.clone(),
                new: new.clone(),
            });
        }
    }
    Ok(replaced)
}

fn describe(clusters: &mut impl Clusters, side: Side, topic: &str) -> Result<CopiedSettings, Error> {
    let resource = DescribeConfigsResource {
        resource_type: ResourceType::Topic.code(),
        resource_name: topic.into(),
        configuration_keys: None,
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let answer = clusters.call::<DescribeConfigs>(side, None, &request)?;
    let result = answer.read()?.results.pop().unwrap_or_default();
    check(result.error_code, side, &format!("describe the settings of {topic}"), result.error_message.as_deref())?;
    Ok(copied_settings(&result.configs))
}
