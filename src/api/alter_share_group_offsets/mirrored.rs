//! A mirror's changes to a share group's start offsets: reads the stored ones, and alters those that must change.

use crate::api::share_groups::{StateResults, call_share_coordinator, initialize, then};
use crate::broker::{Broker, Callback, Cx, ShareCoordinator, cx, map};
use crate::error::ErrorCode;
use crate::group::share::{Command, CommandResult, MirrorWrite, Reply, TopicPartition};
use crate::group::{GroupId, Refusal};
use crate::share::{ShareError, StateCommand};
use crate::step::Effect;
use crate::types::Offset;
use std::collections::BTreeMap;
use std::sync::Arc;

type Done = Callback<Result<(), ErrorCode>>;

/// What a mirror wants for one share-partition, and what the group knows of it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Position {
    /// The source's start offset, or the limit of a clamp.
    pub wanted: Offset,
    pub is_initialized: bool,
    /// The start offset that the mirror has last set.
    pub mirrored: Option<Offset>,
}

impl Position {
    /// The start offset to write, if any. `stored` is -1 if there is none.
    fn next(self, write: MirrorWrite, stored: Offset) -> Option<Offset> {
        match write {
            // An unchanged start offset is written too, which drops the states of the records after it.
            MirrorWrite::Clamp => Some(stored.min(self.wanted)),
            MirrorWrite::Copy { .. } => {
                let follows_rewinds = self.mirrored.is_some_and(|mirrored| stored <= mirrored);
                (stored < self.wanted || follows_rewinds).then_some(self.wanted)
            }
        }
    }
}

/// `done` continues once the start offsets are committed. A cluster that cannot have share groups writes nothing.
pub(crate) fn write_positions(
    cx: &mut Cx<'_, '_>,
    group: GroupId,
    write: MirrorWrite,
    positions: BTreeMap<TopicPartition, Position>,
    done: Done,
) {
    let read = then(move |broker, enabled: Result<(), ShareError>, out| match enabled {
        Ok(()) => {
            let initialized = positions.iter().filter(|(_, position)| position.is_initialized);
            let commands = initialized.map(|(key, _)| (*key, StateCommand::Summary)).collect();
            let id = Arc::clone(&group);
            let next = then(move |broker, stored: StateResults, out| match first_error(&stored) {
                Ok(()) => {
                    let changes = changes(broker, write, &positions, &stored);
                    alter(broker, id, write, changes, done, out);
                }
                Err(code) => done.complete(broker, Err(code), out),
            });
            call_share_coordinator(broker, &group, commands, next, out);
        }
        Err(error) if error.code == ErrorCode::UnsupportedVersion => done.complete(broker, Ok(()), out),
        Err(error) => done.complete(broker, Err(error.code), out),
    });
    ShareCoordinator::ensure_topic(cx, read);
}

fn changes(
    broker: &Broker,
    write: MirrorWrite,
    positions: &BTreeMap<TopicPartition, Position>,
    stored: &StateResults,
) -> BTreeMap<TopicPartition, Offset> {
    let (image, mut changes) = (&broker.state.image, BTreeMap::new());
    for (key, position) in positions {
        // The topic may have stopped during the read.
        if image.topic_by_id(key.0).is_some_and(|topic| image.is_mirrored(&topic.name)) {
            let start = stored.get(key).and_then(|result| result.as_ref().ok()).map_or(-1, |state| state.start_offset);
            changes.extend(position.next(write, start).map(|offset| (*key, offset)));
        }
    }
    changes
}

fn alter(
    broker: &mut Broker,
    group: GroupId,
    write: MirrorWrite,
    changes: BTreeMap<TopicPartition, Offset>,
    done: Done,
    out: &mut Vec<Effect<'_>>,
) {
    if changes.is_empty() {
        return done.complete(broker, Ok(()), out);
    }
    let done = map(done, |result: Result<StateResults, Refusal>| match result {
        Ok(results) => first_error(&results),
        Err(refusal) => Err(refusal.code),
    });
    let id = Arc::clone(&group);
    let next = then(move |broker, result: CommandResult, out| match result {
        Ok(Reply::Initialize(initialization)) => initialize(broker, id, initialization, done, out),
        Ok(other) => unreachable!("the reply to AlterMirrored is {other:?}"),
        Err(refusal) => done.complete(broker, Err(refusal), out),
    });
    broker.groups.submit(cx!(broker, out), &mut broker.replicas, &group, Command::AlterMirrored(write, changes), next);
}

fn first_error(results: &StateResults) -> Result<(), ErrorCode> {
    results.values().find_map(|result| result.as_ref().err()).map_or(Ok(()), |error| Err(error.code))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clamp_lowers_a_start_offset_that_has_advanced_here() {
        let position = Position { wanted: 5, is_initialized: true, mirrored: Some(7) };
        let next = |write| [-1, 3, 7, 8].map(|stored| position.next(write, stored));
        assert_eq!(next(MirrorWrite::Copy { epoch: None }), [Some(5), Some(5), Some(5), None]);
        assert_eq!(next(MirrorWrite::Clamp), [Some(-1), Some(3), Some(5), Some(5)]);
    }
}
