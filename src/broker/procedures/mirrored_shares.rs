//! A mirror's changes to a share group's state: reads the stored one, and alters the partitions that must change.

use super::share_groups::{Alteration, StateResults, call_share_coordinator, first_error};
use crate::broker::{Broker, Callback, Cx, ShareCoordinator, map, then};
use kq_base::collections::CollectMap;
use kq_base::types::{ErrorCode, Offset};
use kq_group::share::{Command, MirrorWrite, TopicPartition};
use kq_group::{GroupId, Refusal};
use kq_share::state::clip;
use kq_share::{ShareError, ShareState, StateBatch, StateCommand};
use kq_step::Effect;
use std::collections::BTreeMap;
use std::sync::Arc;

type Done = Callback<Result<(), ErrorCode>>;

/// What a mirror wants for one share-partition, and what the group knows of it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Position {
    /// The source's start offset, or the limit of a clamp.
    pub wanted: Offset,
    /// The source's states of the records after it.
    pub batches: Vec<StateBatch>,
    /// A clamp writes even a state that is within its limit, which hands the share-partition to the mirror. A copy is
    /// written even if the group has members, as a clamp is.
    pub is_forced: bool,
    pub is_initialized: bool,
    /// The start offset that the mirror has last set.
    pub mirrored: Option<Offset>,
}

impl Position {
    /// The start offset and the batches to write, if any.
    fn next(&self, write: MirrorWrite, stored: &ShareState) -> Option<(Offset, Vec<StateBatch>)> {
        let start = stored.start_offset;
        match write {
            MirrorWrite::Clamp => {
                let last = stored.batches.last().map_or(-1, |batch| batch.last_offset);
                let is_beyond = last >= self.wanted || self.mirrored.max(Some(start)) > Some(self.wanted);
                (self.is_forced || is_beyond).then(|| (start.min(self.wanted), clip(&stored.batches, self.wanted)))
            }
            MirrorWrite::Copy { .. } => {
                let follows_rewinds = self.mirrored.is_some_and(|mirrored| start <= mirrored);
                (start < self.wanted || follows_rewinds).then(|| (self.wanted, self.batches.clone()))
            }
        }
    }
}

/// `done` continues once the states are committed. A cluster that cannot have share groups writes nothing.
pub(crate) fn write_positions(
    cx: &mut Cx<'_, '_>,
    group: GroupId,
    write: MirrorWrite,
    positions: BTreeMap<TopicPartition, Position>,
    done: Done,
) {
    let update = Update { group, write, positions, done };
    ShareCoordinator::ensure_topic(cx, then(move |broker, enabled, out| update.read_summaries(broker, enabled, out)));
}

/// What the steps of [`write_positions`] share.
struct Update {
    group: GroupId,
    write: MirrorWrite,
    positions: BTreeMap<TopicPartition, Position>,
    done: Done,
}

impl Update {
    fn read_summaries(self, broker: &mut Broker, enabled: Result<(), ShareError>, out: &mut Vec<Effect<'_>>) {
        if let Err(error) = enabled {
            let result = if error.code == ErrorCode::UnsupportedVersion { Ok(()) } else { Err(error.code) };
            return self.done.complete(broker, result, out);
        }
        let initialized = self.positions.iter().filter(|(_, position)| position.is_initialized);
        let commands = initialized.map(|(key, _)| (*key, StateCommand::Summary)).collect_map();
        let group = Arc::clone(&self.group);
        let next = then(move |broker, summaries, out| self.read_batches(broker, summaries, out));
        call_share_coordinator(broker, &group, commands, next, out);
    }

    /// Only a clamp needs the stored batches.
    fn read_batches(self, broker: &mut Broker, summaries: StateResults, out: &mut Vec<Effect<'_>>) {
        if !matches!(self.write, MirrorWrite::Clamp) || first_error(&summaries).is_err() {
            return self.alter(broker, summaries, out);
        }
        let stored =
            summaries.into_iter().filter_map(|(key, state)| Some((key, state.ok().filter(|it| it.start_offset >= 0)?)));
        let reads = stored.map(|(key, state)| (key, StateCommand::Read { leader_epoch: state.leader_epoch }));
        let group = Arc::clone(&self.group);
        let next = then(move |broker, stored, out| self.alter(broker, stored, out));
        call_share_coordinator(broker, &group, reads.collect_map(), next, out);
    }

    fn alter(self, broker: &mut Broker, stored: StateResults, out: &mut Vec<Effect<'_>>) {
        let Update { group, write, positions, done } = self;
        if let Err(code) = first_error(&stored) {
            return done.complete(broker, Err(code), out);
        }
        let changes = changes(broker, write, &positions, &stored);
        if changes.is_empty() {
            return done.complete(broker, Ok(()), out);
        }
        let write = if positions.values().any(|position| position.is_forced) { MirrorWrite::Clamp } else { write };
        let (start_offsets, batches) =
            changes.into_iter().map(|(key, (offset, batches))| ((key, offset), (key, batches))).unzip();
        let operation = map(done, |result: Result<StateResults, Refusal>| match result {
            Ok(results) => first_error(&results),
            Err(refusal) => Err(refusal.code),
        });
        Alteration { group, batches, operation }.submit(broker, Command::AlterMirrored(write, start_offsets), out);
    }
}

fn changes(
    broker: &Broker,
    write: MirrorWrite,
    positions: &BTreeMap<TopicPartition, Position>,
    stored: &StateResults,
) -> BTreeMap<TopicPartition, (Offset, Vec<StateBatch>)> {
    let none = ShareState { start_offset: -1, ..ShareState::default() };
    let image = &broker.state.image;
    let mut changes = BTreeMap::new();
    for (key, position) in positions {
        // The topic may have stopped during the read.
        if image.topic_by_id(key.0).is_some_and(|topic| image.is_mirrored(&topic.name)) {
            let state = stored.get(key).and_then(|result| result.as_ref().ok()).unwrap_or(&none);
            changes.extend(position.next(write, state).map(|change| (*key, change)));
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clamp_lowers_a_start_offset_that_has_advanced_here() {
        let position = Position { wanted: 5, is_initialized: true, mirrored: Some(7), ..Position::default() };
        let stored = [-1, 3, 7, 8].map(|start_offset| ShareState { start_offset, ..ShareState::default() });
        let next = |write| stored.each_ref().map(|stored| Some(position.next(write, stored)?.0));
        assert_eq!(next(MirrorWrite::Copy { epoch: None }), [Some(5), Some(5), Some(5), None]);
        assert_eq!(next(MirrorWrite::Clamp), [Some(-1), Some(3), Some(5), Some(5)]);
    }

    #[test]
    fn a_clamp_drops_only_the_states_beyond_the_end() {
        let batches = kq_share::state::from_text("1,9,2,1;").unwrap();
        let stored = ShareState { batches, ..ShareState::default() };
        let next =
            |wanted| Position { wanted, mirrored: Some(0), ..Position::default() }.next(MirrorWrite::Clamp, &stored);
        assert_eq!(next(10), None);
        assert_eq!(next(9), Some((0, vec![StateBatch { last_offset: 8, ..stored.batches[0] }])));
    }
}
