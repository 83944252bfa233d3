//! Reads the committed offsets of a source's groups. Each broker lists the groups that it coordinates, and is asked for
//! their offsets.

use super::states::{StateReader, States};
use crate::api::Api;
use crate::api::describe_share_group_offsets::{
    DescribeShareGroupOffsets, DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use crate::api::list_groups::{ListGroups, ListGroupsRequest};
use crate::api::offset_fetch::{OffsetFetch, OffsetFetchRequest, OffsetFetchRequestGroup};
use crate::client::ClientError;
use crate::mirror::Cx;
use crate::mirror::source::{Purpose, Reply, Source};
use kq_base::collections::SmallMap;
use kq_base::types::{ErrorCode, NodeId, Offset, Partition};
use kq_base::wire::Str;
use kq_config::excerpt;

/// The first version that takes several groups, and the last that is needed.
const BATCH_VERSION: i16 = 8;
/// The first version that reports offsets in open transactions (KIP-447).
const STABLE_VERSION: i16 = 7;
const GROUPS_PER_REQUEST: usize = 50;

#[derive(Debug, Default)]
pub(in crate::mirror) struct GroupOffsets {
    pub group: String,
    /// The offsets are a share group's start offsets, with -1 where it has none.
    pub is_share: bool,
    /// Topic, partition, offset and metadata.
    pub offsets: Vec<(String, Partition, Offset, String)>,
    /// The topics with an offset in an open transaction, which is left out.
    pub unstable_topics: Vec<String>,
    /// A share group's start offsets and state batches, if the source is a kq cluster that exports them.
    pub states: Option<States>,
}

/// The groups of one broker that have yet to be read.
#[derive(Debug, Default)]
struct Remaining {
    groups: Vec<String>,
    shares: Vec<String>,
}

#[derive(Debug)]
pub(in crate::mirror) struct Reader {
    purpose: Purpose,
    /// Holds the share groups back until their states are read.
    states: StateReader,
    /// `None` until the brokers are known. Each has its remaining groups, once it has listed them.
    brokers: Option<SmallMap<NodeId, Option<Remaining>>>,
    /// The first error. The other groups are still read.
    pub error: Option<String>,
}

impl Reader {
    pub(crate) fn new(purpose: Purpose) -> Reader {
        Reader { purpose, states: StateReader::default(), brokers: None, error: None }
    }

    /// Returns the groups that have arrived, and whether that was all.
    pub(crate) fn poll(
        &mut self,
        cx: &mut Cx<'_, '_>,
        source: &mut Source,
        is_wanted: impl Fn(&str) -> bool,
    ) -> (Vec<GroupOffsets>, bool) {
        let mut found = Vec::new();
        if self.brokers.is_none() {
            match source.metadata(cx, self.purpose, || Some(Vec::new())) {
                None => return (found, false),
                Some(Ok(cluster)) => {
                    self.states = StateReader::new(cluster.brokers.keys().copied());
                    self.brokers = Some(cluster.brokers.into_keys().map(|id| (id, None)).collect());
                }
                Some(Err(why)) => self.error = Some(why),
            }
        }
        let mut brokers = self.brokers.take().unwrap_or_default();
        brokers.retain(|node, groups| match self.poll_broker(cx, source, (*node, groups), &is_wanted, &mut found) {
            None => true,
            Some(result) => {
                self.error = self.error.take().or(result.err());
                false
            }
        });
        let is_listed = self.brokers.insert(brokers).is_empty();
        let Some((queues, error)) = is_listed.then(|| self.states.poll(cx, source)).flatten() else {
            return (found, false);
        };
        self.error = self.error.take().or(error);
        found.extend(queues);
        (found, true)
    }

    fn poll_broker(
        &mut self,
        cx: &mut Cx<'_, '_>,
        source: &mut Source,
        (node, groups): (NodeId, &mut Option<Remaining>),
        is_wanted: &dyn Fn(&str) -> bool,
        found: &mut Vec<GroupOffsets>,
    ) -> Option<Result<(), String>> {
        // Only a copy needs the offsets of open transactions to be final, and a share group's whole state.
        let to = (self.purpose, node);
        let is_copy = self.purpose == Purpose::Groups;
        let Remaining { groups, shares } = match groups {
            Some(groups) => groups,
            None => {
                let reply = source.call::<ListGroups>(cx, to, i16::MAX, |_, _| Some(ListGroupsRequest::default()))?;

                match reply.and_then(|reply| listed(&reply, is_wanted)) {
                    Ok(listed) => groups.insert(listed),
                    Err(why) => return Some(Err(why)),
                }
            }
        };
        while !groups.is_empty() {
            let reply = source.call::<OffsetFetch>(cx, to, BATCH_VERSION, |_, version| {
                Some(request(&groups[batch_start(groups, version)..], version, is_copy))
            })?;
            let read =
                reply.and_then(|reply| self.read(&reply, groups.split_off(batch_start(groups, reply.version)), found));
            if read.is_err() {
                return Some(read);
            }
        }
        while !shares.is_empty() {
            let start = shares.len().saturating_sub(GROUPS_PER_REQUEST);
            let reply =
                source.call::<DescribeShareGroupOffsets>(cx, to, 0, |_, _| Some(share_request(&shares[start..])))?;
            shares.truncate(start);
            if let Err(why) = reply.and_then(|reply| self.read_shares(&reply, found)) {
                // A source may list share groups without serving their offsets.
                return Some(if is_unserved::<DescribeShareGroupOffsets>(&why) { Ok(()) } else { Err(why) });
            }
        }
        Some(Ok(()))
    }

    fn read_shares(
        &mut self,
        reply: &Reply<DescribeShareGroupOffsets>,
        found: &mut Vec<GroupOffsets>,
    ) -> Result<(), String> {
        let response = reply.read()?;
        for described in &response.groups {
            let group = described.group_id.to_string();
            let mut offsets = Vec::new();
            let mut error = ErrorCode::from_code(described.error_code);
            for topic in &described.topics {
                for at in &topic.partitions {
                    match ErrorCode::from_code(at.error_code) {
                        ErrorCode::None => offsets.push((
                            topic.topic_name.to_string(),
                            at.partition_index,
                            at.start_offset,
                            String::new(),
                        )),
                        ErrorCode::TopicAuthorizationFailed | ErrorCode::UnknownTopicOrPartition => {}
                        code => error = code,
                    }
                }
            }
            // A group that the source will never show must not hold up a promotion.
            let hidden =
                [ErrorCode::GroupIdNotFound, ErrorCode::GroupAuthorizationFailed, ErrorCode::UnsupportedVersion];
            if !error.is_none() && !hidden.contains(&error) {
                let why = format!("the source refuses the offsets of share group {} with {error}", excerpt(&group));
                self.error.get_or_insert(why);
            }
            let queue = GroupOffsets { group, is_share: true, offsets, ..GroupOffsets::default() };
            match self.purpose == Purpose::Groups && !queue.offsets.is_empty() {
                true => self.states.add(queue),
                false => found.push(queue),
            }
        }
        Ok(())
    }

    fn read(
        &mut self,
        reply: &Reply<OffsetFetch>,
        mut asked: Vec<String>,
        found: &mut Vec<GroupOffsets>,
    ) -> Result<(), String> {
        let response = reply.read()?;
        if reply.version < BATCH_VERSION {
            let partitions = response.topics.iter().flat_map(|topic| {
                topic
                    .partitions
                    .iter()
                    .map(|p| (&topic.name, p.partition_index, p.committed_offset, &p.metadata, p.error_code))
            });
            found.extend(self.group(asked.remove(0), response.error_code, partitions));
        }
        for group in &response.groups {
            let partitions = group.topics.iter().flat_map(|topic| {
                topic
                    .partitions
                    .iter()
                    .map(|p| (&topic.name, p.partition_index, p.committed_offset, &p.metadata, p.error_code))
            });
            found.extend(self.group(group.group_id.to_string(), group.error_code, partitions));
        }
        Ok(())
    }

    fn group<'r, 'm: 'r>(
        &mut self,
        group: String,
        error_code: i16,
        partitions: impl Iterator<Item = (&'r Str<'m>, Partition, Offset, &'r Option<Str<'m>>, i16)>,
    ) -> Option<GroupOffsets> {
        let mut found = GroupOffsets { group, ..GroupOffsets::default() };
        let mut error = ErrorCode::from_code(error_code);
        for (topic, index, offset, metadata, code) in partitions {
            match ErrorCode::from_code(code) {
                ErrorCode::None if offset >= 0 => {
                    found.offsets.push((
                        topic.to_string(),
                        index,
                        offset,
                        metadata.as_deref().unwrap_or_default().to_owned(),
                    ));
                }
                ErrorCode::UnstableOffsetCommit => found.unstable_topics.push(topic.to_string()),
                // These concern no mirrored topic.
                ErrorCode::None | ErrorCode::TopicAuthorizationFailed | ErrorCode::UnknownTopicOrPartition => {}
                code => error = code,
            }
        }
        if !matches!(error, ErrorCode::None | ErrorCode::GroupIdNotFound) {
            self.error.get_or_insert(format!(
                "the source refuses the offsets of group {} with {error}",
                excerpt(&found.group)
            ));
        }
        error.is_none().then_some(found)
    }
}

pub(super) fn is_unserved<A: Api>(error: &str) -> bool {
    error.ends_with(&ClientError::NotServed { api: A::NAME }.to_string())
}

/// Where the groups of the next request begin. They are taken from the end.
fn batch_start(groups: &[String], version: i16) -> usize {
    groups.len().saturating_sub(if version < BATCH_VERSION { 1 } else { GROUPS_PER_REQUEST })
}

fn request(groups: &[String], version: i16, wants_stable: bool) -> OffsetFetchRequest<'static> {
    let require_stable = wants_stable && version >= STABLE_VERSION;
    if version < BATCH_VERSION {
        let group_id = groups[0].clone().into();
        return OffsetFetchRequest { group_id, topics: None, require_stable, ..Default::default() };
    }

    let all_of =
        |group: &String| OffsetFetchRequestGroup { group_id: group.clone().into(), topics: None, ..Default::default() };
    OffsetFetchRequest { groups: groups.iter().map(all_of).collect(), require_stable, ..Default::default() }
}

fn share_request(groups: &[String]) -> DescribeShareGroupOffsetsRequest<'static> {
    let all_of =
        |group: &String| DescribeShareGroupOffsetsRequestGroup { group_id: group.clone().into(), topics: None };
    DescribeShareGroupOffsetsRequest { groups: groups.iter().map(all_of).collect() }
}

fn listed(reply: &Reply<ListGroups>, is_wanted: impl Fn(&str) -> bool) -> Result<Remaining, String> {
    let response = reply.read()?;
    if response.error_code != 0 {
        return Err(format!("the source refuses to list groups with {}", ErrorCode::from_code(response.error_code)));
    }
    let mut all = Remaining::default();
    for group in response.groups.into_iter().filter(|group| is_wanted(&group.group_id)) {
        let list = if group.group_type.eq_ignore_ascii_case("share") { &mut all.shares } else { &mut all.groups };
        list.push(group.group_id.into_owned());
    }
    Ok(all)
}
