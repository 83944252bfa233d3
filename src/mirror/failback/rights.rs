//! Checks the operator's rights before a change. Topics are asked for by name, because a listing omits the hidden ones.

use super::save::saved_topic;
use super::survey::{Site, Survey};
use super::{Clusters, Divergence, Error, Side};
use crate::api::create_topics::{CreatableTopic, CreateTopics, CreateTopicsRequest};
use crate::api::metadata::{Metadata, MetadataRequest, MetadataRequestTopic, MetadataResponse};
use kq_base::types::ErrorCode;
use kq_config::mirror::MirrorSettings;
use kq_security::acl::Operation::{self, Alter, Describe, DescribeConfigs, Read, Write};
use std::collections::{BTreeMap, BTreeSet};

/// The first topic of a response with authorized operations that lacks one of `needed`, and that operation.
pub fn lacks_right(response: &MetadataResponse<'_>, needed: &[Operation]) -> Option<(String, Operation)> {
    response.topics.iter().find_map(|topic| {
        let operations = topic.topic_authorized_operations;
        let is_lacking = |operation: &&Operation| operations & (1 << operation.code()) == 0;
        let lacking = match ErrorCode::from_code(topic.error_code) {
            ErrorCode::TopicAuthorizationFailed => Describe,
            ErrorCode::None if operations != i32::MIN => *needed.iter().find(is_lacking)?,
            _ => return None,
        };
        Some((topic.name.as_deref()?.to_owned(), lacking))
    })
}

/// Keeps the groups whose offsets a mirror with these settings copies.
pub fn retain_copied_groups(settings: &BTreeMap<String, String>, groups: &mut Vec<String>) {
    let settings = MirrorSettings::read(settings).ok();
    groups.retain(|group| settings.as_ref().is_some_and(|settings| settings.groups.matches(group)));
}

/// Each topic that moves is fenced in one cluster, and compared in both.
pub(super) fn check_topics(clusters: &mut impl Clusters, survey: &Survey) -> Result<(), Error> {
    let primary = &survey.primary;
    let standby = &survey.standby;
    let mirrored = primary.topics.keys().chain(standby.topics.keys()).cloned();
    let topics = mirrored.chain(survey.own_topics(primary, standby).0).collect();
    [Side::Primary, Side::Standby]
        .into_iter()
        .try_for_each(|side| check(clusters, side, &topics, &[Read, DescribeConfigs]))
}

/// The cluster that keeps its records gets the other's added partitions and unreplicated records.
pub(super) fn check_saving(clusters: &mut impl Clusters, active: &Site, found: &[Divergence]) -> Result<(), Error> {
    let grown = found.iter().filter(|found| found.active.is_none()).map(|found| found.topic.clone()).collect();
    check(clusters, active.side, &grown, &[Alter])?;
    let saved = found.iter().filter(|found| found.saved() > 0).map(|found| saved_topic(&found.topic)).collect();
    check(clusters, active.side, &saved, &[Read, Write, DescribeConfigs])?;
    let new = saved.iter().filter(|name| !active.cluster.topics.contains_key(*name));
    let topics: Vec<_> = new
        .map(|name| CreatableTopic {
            name: name.as_str().into(),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        })
        .collect();
    if topics.is_empty() {
        return Ok(());
    }
    let request = CreateTopicsRequest { topics, validate_only: true, ..Default::default() };
    let answer = clusters.call::<CreateTopics>(active.side, None, &request)?;
    let denied =
        answer.read()?.topics.into_iter().find(|topic| topic.error_code == ErrorCode::TopicAuthorizationFailed.code());
    denied.map_or(Ok(()), |topic| Err(refusal(active.side, &topic.name, Operation::Create)))
}

fn check(
    clusters: &mut impl Clusters,
    side: Side,
    topics: &BTreeSet<String>,
    needed: &[Operation],
) -> Result<(), Error> {
    if topics.is_empty() {
        return Ok(());
    }
    let topics =
        topics.iter().map(|name| MetadataRequestTopic { name: Some(name.as_str().into()), ..Default::default() });
    let request = MetadataRequest {
        topics: Some(topics.collect()),
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true,
        ..Default::default()
    };
    let lacking = lacks_right(&clusters.call::<Metadata>(side, None, &request)?.read()?, needed);
    lacking.map_or(Ok(()), |(topic, operation)| Err(refusal(side, &topic, operation)))
}

fn refusal(side: Side, topic: &str, operation: Operation) -> Error {
    let side = side.name();
    let operation = operation.name();
    Error::Refused(format!(
        "your login to the {side} lacks {operation} on topic {topic} (hint: grant it, or use another login)"
    ))
}
