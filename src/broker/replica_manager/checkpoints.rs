//! [`HighWatermarkCheckpoints`]: saves the high watermarks at an interval, while any partition is replicated.

use super::{HostedReplica, Replicas, State};
use crate::broker::context::Cx;
use kq_base::types::{LogId, Millis, Offset};
use kq_step::Effect;

#[derive(Debug, Default)]
pub(crate) struct HighWatermarkCheckpoints {
    next_at: Option<Millis>,
    /// The last checkpoint, in the order of the logs.
    saved: Vec<(LogId, Offset)>,
}

impl HighWatermarkCheckpoints {
    pub(super) fn deadline(&self) -> Option<Millis> {
        self.next_at
    }

    pub(super) fn schedule(&mut self, cx: &Cx<'_, '_>) {
        let interval_ms = cx.settings.cluster.replica.high_watermark_checkpoint_interval_ms.max(1);
        self.next_at.get_or_insert(cx.now.saturating_add(interval_ms));
    }

    pub(super) fn run(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas) {
        self.save(cx, replicas);
        self.next_at = None;
        if !replicas.led().is_empty() || replicas.follows_any() {
            self.schedule(cx);
        }
    }

    /// Checkpoints the high watermarks of replicated partitions if any has changed. A single replica needs none,
    /// because its whole log is committed.
    fn save(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas) {
        // After a crash, a log that ends below its checkpoint counts as damaged.
        let durable = |log: LogId, hosted: &HostedReplica| match hosted.open_replica() {
            Some((replica, _)) => replica.durable_high_watermark(),
            None => {
                let index = self.saved.binary_search_by_key(&log, |(other, _)| *other);
                index.map_or(-1, |index| self.saved[index].1.min(hosted.high_watermark_at_close()))
            }
        };
        let offsets: Vec<(LogId, Offset)> = replicas
            .all_hosted()
            .filter(|(_, hosted)| !matches!(&hosted.state, State::Leading(leader) if !leader.has_followers()))
            .map(|(log, hosted)| (log, durable(log, hosted)))
            .filter(|(_, offset)| *offset >= 0)
            .collect();
        if offsets != self.saved {
            self.saved.clone_from(&offsets);
            cx.out.push(Effect::SaveHighWatermarks { offsets });
        }
    }

    /// At shutdown, checkpoints the high watermarks and writes a producer snapshot at the end of every non-empty log,
    /// so that the next start need not scan batches. Storage writes it after any append in progress.
    pub(crate) fn save_at_shutdown(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas) {
        for (log, hosted) in replicas.all_hosted() {
            let (start, end, producers) = match &hosted.state {
                State::Leading(leader) => (leader.start(), leader.end(), leader.producers()),
                State::Following(follower) => (follower.start(), follower.end(), follower.producers()),
                State::Opening | State::Offline(_) => continue,
            };
            if end > start {
                let generation = hosted.generation();
                let bytes = producers.encode();
                cx.out.push(Effect::SaveProducers { log, generation, offset: end, bytes });
            }
        }
        self.save(cx, replicas);
    }
}

/// Gives storage the producer state that it needs for a log's checkpoint.
pub(crate) fn on_checkpoint_due(cx: &mut Cx<'_, '_>, replicas: &Replicas, log: LogId, generation: u32) {
    let hosted = replicas.hosted(log).filter(|hosted| hosted.generation() == generation);
    cx.out.extend(hosted.and_then(|hosted| hosted.checkpoint(false)));
}
