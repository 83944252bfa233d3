//! [`HighWatermarkCheckpoints`]: saves the high watermarks at an interval, while any partition is replicated.

use super::Replicas;
use super::{HostedReplica, State};
use crate::broker::context::Cx;
use crate::step::Effect;
use crate::types::{LogId, Millis, Offset};

#[derive(Debug, Default)]
pub(super) struct HighWatermarkCheckpoints {
    next_at: Option<Millis>,
    /// The last checkpoint, in the order of the logs.
    saved: Vec<(LogId, Offset)>,
}

impl HighWatermarkCheckpoints {
    pub fn deadline(&self) -> Option<Millis> {
        self.next_at
    }

    pub fn schedule(&mut self, cx: &Cx<'_, '_>) {
        let interval_ms = cx.settings.cluster.replica.high_watermark_checkpoint_interval_ms.max(1);
        self.next_at.get_or_insert(cx.now.saturating_add(interval_ms));
    }

    pub fn run(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas) {
        self.save(cx, replicas);
        self.next_at = None;
        if !replicas.led().is_empty() || replicas.follows_any() {
            self.schedule(cx);
        }
    }

    /// Checkpoints the high watermarks of replicated partitions if any has changed. A single replica needs none,
    /// because its whole log is committed.
    pub fn save(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas) {
        // After a crash, a log that ends below its checkpoint counts as damaged.
        let durable = |log: LogId, hosted: &HostedReplica| match hosted.open_replica() {
            Some((replica, _)) => replica.durable_high_watermark(),
            None => {
                let index = self.saved.binary_search_by_key(&log, |(other, _)| *other);
                index.map_or(-1, |index| self.saved[index].1.min(hosted.high_watermark))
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
}
