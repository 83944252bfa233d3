//! Reads the whole state of share groups from a source that is a kq cluster. Any of its brokers may coordinate some of a
//! group's partitions, so each is asked.

use super::read::{GroupOffsets, is_unserved};
use crate::api::export_share_state::{ExportShareState, ExportShareStateRequest};
use crate::mirror::Cx;
use crate::mirror::source::{Purpose, Reply, Source};
use kq_base::collections::CollectMap;
use kq_base::types::{ErrorCode, NodeId, Partition};
use kq_config::excerpt;
use kq_share::ShareState;
use kq_share::state::from_text;
use std::collections::BTreeMap;

/// By topic and partition.
pub(in crate::mirror) type States = BTreeMap<(String, Partition), ShareState>;

#[derive(Debug, Default)]
pub(super) struct StateReader {
    groups: Vec<GroupOffsets>,
    /// The brokers that have not finished, with the number of groups that each has answered for.
    brokers: BTreeMap<NodeId, usize>,
    is_unserved: bool,
    error: Option<String>,
}

impl StateReader {
    pub(crate) fn new(brokers: impl Iterator<Item = NodeId>) -> StateReader {
        StateReader { brokers: brokers.map(|id| (id, 0)).collect_map(), ..StateReader::default() }
    }

    pub(crate) fn add(&mut self, group: GroupOffsets) {
        self.groups.push(group);
    }

    /// Returns the groups once all brokers have answered, and the first error. A group whose state is incomplete is left
    /// out, so that its copy stays as it is.
    pub(crate) fn poll(
        &mut self,
        cx: &mut Cx<'_, '_>,
        source: &mut Source,
    ) -> Option<(Vec<GroupOffsets>, Option<String>)> {
        self.brokers.retain(|node, answered| {
            while let Some(group) = self.groups.get_mut(*answered) {
                let request = || ExportShareStateRequest { group_id: group.group.clone().into() };
                let Some(reply) =
                    source.call::<ExportShareState>(cx, (Purpose::Groups, *node), 0, |_, _| Some(request()))
                else {
                    return true;
                };
                match reply.and_then(|reply| absorb(&reply, group.states.get_or_insert_default())) {
                    Ok(()) => *answered += 1,
                    Err(why) if is_unserved::<ExportShareState>(&why) => {
                        self.is_unserved = true;
                        break;
                    }
                    Err(why) => {
                        self.error.get_or_insert(why);
                        break;
                    }
                }
            }
            false
        });
        if !self.brokers.is_empty() {
            return None;
        }
        let mut groups = std::mem::take(&mut self.groups);
        groups.retain_mut(|group| {
            group.states.take_if(|_| self.is_unserved);
            let has_state = |topic: &String, index| {
                group.states.as_ref().is_some_and(|all| all.contains_key(&(topic.clone(), index)))
            };
            let is_whole = self.is_unserved
                || group.offsets.iter().all(|(topic, index, offset, _)| *offset < 0 || has_state(topic, *index));
            if !is_whole {
                self.error.get_or_insert(format!(
                    "the state of share group {} is being loaded at the source",
                    excerpt(&group.group)
                ));
            }
            is_whole
        });
        Some((groups, self.error.take()))
    }
}

fn absorb(reply: &Reply<ExportShareState>, states: &mut States) -> Result<(), String> {
    let response = reply.read()?;
    if response.error_code != 0 {
        return Err(format!(
            "the source refuses a share group's state with {}",
            ErrorCode::from_code(response.error_code)
        ));
    }
    for part in &response.partitions {
        let batches = str::from_utf8(&part.states).ok().and_then(from_text);
        let batches = batches.ok_or("the source has sent an invalid state of a share-partition")?;
        let state_epoch = part.state_epoch;
        let start_offset = part.start_offset;
        let key = (part.topic.to_string(), part.partition_index);
        // A deposed coordinator may answer too.
        if states.get(&key).is_none_or(|known| (known.state_epoch, known.start_offset) <= (state_epoch, start_offset)) {
            states.insert(key, ShareState { state_epoch, start_offset, batches, ..ShareState::default() });
        }
    }
    Ok(())
}
