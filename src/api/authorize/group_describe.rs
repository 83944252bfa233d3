//! Authorization of the APIs that describe consumer, share and streams groups.

use super::denied::{Denied, owned};
use super::groups::{GROUP_DENIED, TOPIC_DENIED, group_operations};
use super::{Authorize, Verdict, amend};
use crate::api::{consumer_group_describe, share_group_describe, streams_group_describe};
use crate::broker::Access;
use kq_security::acl::Operation::Describe;
use kq_security::acl::ResourceKind::{Group, Topic};

const HIDDEN_TOPICS: &str = "The group has described topic(s) that the client is not authorized to describe.";
const HIDDEN_STREAMS_TOPICS: &str = "The described group uses topics that the client is not authorized to describe.";

/// A group is described only to a client that may describe it and all of its topics.
macro_rules! authorize_describe {
    ($module:ident::$api:ident, $is_topic_hidden:ident, $message:ident) => {
        impl Authorize for $module::$api {
            fn authorize<'a>(
                access: &Access<'_>,
                _: i16,
                request: &mut Self::Request<'a>,
            ) -> Verdict<Self::Response<'a>> {
                use $module::DescribedGroup;
                let denied = Denied::remove_names(
                    &mut request.group_ids,
                    |id| access.allows(Describe, Group, id),
                    |group_id| DescribedGroup { error_code: GROUP_DENIED.code(), group_id, ..Default::default() },
                );
                let wants_operations = request.include_authorized_operations;
                Verdict::Amend(amend::<Self>(move |access, response| {
                    for group in &mut response.groups {
                        if $is_topic_hidden(access, group) {
                            *group = DescribedGroup {
                                error_code: TOPIC_DENIED.code(),
                                error_message: Some($message.into()),
                                group_id: owned(&group.group_id),
                                ..Default::default()
                            };
                        }
                        if wants_operations {
                            group.authorized_operations = group_operations(access, group.error_code, &group.group_id);
                        }
                    }
                    denied.restore(&mut response.groups);
                }))
            }
        }
    };
}

authorize_describe!(consumer_group_describe::ConsumerGroupDescribe, is_consumer_topic_hidden, HIDDEN_TOPICS);
authorize_describe!(share_group_describe::ShareGroupDescribe, is_share_topic_hidden, HIDDEN_TOPICS);
authorize_describe!(streams_group_describe::StreamsGroupDescribe, is_streams_topic_hidden, HIDDEN_STREAMS_TOPICS);

fn is_consumer_topic_hidden(access: &Access<'_>, group: &consumer_group_describe::DescribedGroup<'_>) -> bool {
    let assignments = group.members.iter().flat_map(|member| [&member.assignment, &member.target_assignment]);
    let mut topics = assignments.flat_map(|assignment| &assignment.topic_partitions);
    topics.any(|topic| !access.allows(Describe, Topic, &topic.topic_name))
}

fn is_share_topic_hidden(access: &Access<'_>, group: &share_group_describe::DescribedGroup<'_>) -> bool {
    let mut topics = group.members.iter().flat_map(|member| &member.assignment.topic_partitions);
    topics.any(|topic| !access.allows(Describe, Topic, &topic.topic_name))
}

fn is_streams_topic_hidden(access: &Access<'_>, group: &streams_group_describe::DescribedGroup<'_>) -> bool {
    group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten()).any(|part| {
        let internal = part.state_changelog_topics.iter().chain(&part.repartition_source_topics);
        let others = part.source_topics.iter().chain(&part.repartition_sink_topics);
        internal.map(|topic| &topic.name).chain(others).any(|name| !access.allows(Describe, Topic, name))
    })
}
