//! Follower replicas: applies the leader's fetch responses to the local logs.

use super::{Broker, State};
use crate::event::{Effect, Level};
use crate::log::Truncation;
use crate::replica::{FetchPartitionResponse, Position, ReplicatedBatch, Step};
use crate::types::{LogId, Millis, ProducerId};
use std::borrow::Cow;

impl Broker {
    /// Applies a leader's fetch response for one partition.
    pub fn apply_fetch_response<'a>(
        &mut self,
        now: Millis,
        log: LogId,
        asked: Position,
        heard: FetchPartitionResponse<'a>,
        out: &mut Vec<Effect<'a>>,
    ) {
        let Some(hosted) = self.hosted.get_mut(log.0 as usize).and_then(Option::as_mut) else { return };
        if !heard.batches.is_empty() && Broker::is_follower_throttled(&self.image, self.node, hosted) {
            let rate = self.settings.cluster.replica.follower_throttled_rate;
            self.replication.follower_throttle.copied(now, rate, heard.batches.len() as u64);
        }
        let State::Following(follower) = &mut hosted.state else { return };
        let (epoch, known) = (follower.epoch, follower.high_watermark());
        match follower.handle_response(now, &asked, &heard) {
            Step::Append { batches, new_epoch } => self.append_as_follower(log, batches, new_epoch, out),
            Step::Truncate(to) => return self.truncate_follower_log(log, Truncation::From(to), out),
            Step::Restart(start, batches) => {
                if !batches.is_empty() {
                    hosted.stash = Some((epoch, batches.to_vec()));
                }
                return self.truncate_follower_log(log, Truncation::All(start), out);
            }
            Step::Backoff(ms) => {
                self.replication.follow_at.insert((now.saturating_add(ms), log));
            }
            Step::Nothing => {}
        }
        let Some(hosted) = self.hosted_mut(log) else { return };
        let State::Following(follower) = &mut hosted.state else { return };
        let trim_due = follower.trim_due();
        let is_committed = hosted.known_high_watermark() > known;
        if let Some(start) = trim_due {
            self.trim(log, start, out);
        }
        if is_committed {
            self.wake_fetches(log, out);
        }
    }

    /// Appends the batches that were stashed while the log was being fully truncated.
    pub(super) fn append_stashed_batches(&mut self, log: LogId, out: &mut Vec<Effect<'_>>) {
        let now = self.now;
        let Some(hosted) = self.hosted_mut(log) else { return };
        let Some((epoch, batches)) = hosted.stash.take() else { return };
        let State::Following(follower) = &mut hosted.state else { return };
        if follower.epoch != epoch {
            return;
        }
        if let Step::Append { batches, new_epoch } = follower.resume(now, &batches) {
            let owned = |copied: ReplicatedBatch<'_>| ReplicatedBatch {
                bytes: Cow::Owned(copied.bytes.into_owned()),
                ..copied
            };
            let batches = batches.into_iter().map(owned).collect();
            self.append_as_follower(log, batches, new_epoch, out);
        }
    }

    fn append_as_follower<'a>(
        &mut self,
        log: LogId,
        batches: Vec<ReplicatedBatch<'a>>,
        new_epoch: bool,
        out: &mut Vec<Effect<'a>>,
    ) {
        let issued = self.image.next_producer_id();
        let Some(hosted) = self.hosted_mut(log) else { return };
        let State::Following(follower) = &mut hosted.state else { return };
        if follower.take_missed() {
            // The skipped range may have held batches of any existing producer.
            hosted.producers_complete_from = hosted.producers_complete_from.max(issued);
        }
        let generation = hosted.generation;
        if new_epoch {
            out.push(Effect::SaveEpochs { log, generation, epochs: follower.epochs().entries().to_vec() });
        }
        out.extend(batches.into_iter().map(|ReplicatedBatch { base, epoch, bytes }| Effect::Append {
            log,
            generation,
            base_offset: base,
            epoch,
            batch: bytes,
        }));
    }

    fn truncate_follower_log(&mut self, log: LogId, cut: Truncation, out: &mut Vec<Effect<'_>>) {
        self.generations += 1;
        let (now, generation, expire_ms) = (self.now, self.generations, self.settings.producer_id_expiration_ms);
        let Some(hosted) = self.hosted_mut(log) else { return };
        let State::Following(follower) = &hosted.state else { return };
        let name = hosted.name.dir_name();
        let (start, end, leader) = (follower.start(), follower.end(), follower.leader);
        let high_watermark = follower.high_watermark();
        let (kept, message) = match cut {
            Truncation::From(to) => (
                to,
                format!(
                    "{name}: truncating offsets {to} to {end}, which diverge from the log of the leader, \
                     node {leader}"
                ),
            ),
            Truncation::All(at) => (
                start,
                format!(
                    "{name}: discarding offsets {start} to {end} and restarting the log at {at} to match the \
                     leader, node {leader}"
                ),
            ),
        };
        // Committed records are removed only after an unclean election, or if the leader has deleted them.
        let level = if kept < high_watermark && end > start { Level::Warn } else { Level::Info };
        out.push(Effect::Note { level, message });
        hosted.expire_rejected_producers(now);
        hosted.expire_producers(now, expire_ms);
        if matches!(cut, Truncation::All(_)) || kept < high_watermark {
            // Producer state becomes incomplete: this replica never saw the batches below the leader's start offset,
            // and producers do not resend committed batches.
            hosted.producers_complete_from = ProducerId::MAX;
        }
        hosted.generation = generation;
        hosted.high_watermark = high_watermark;
        hosted.state = State::Opening;
        out.push(match cut {
            Truncation::From(to) => Effect::Truncate { log, generation, to },
            Truncation::All(start) => Effect::Restart { log, generation, start },
        });
        self.update_role_index(log);
    }
}
