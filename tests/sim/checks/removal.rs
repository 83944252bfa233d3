//! Checks each removal of records when it happens. A loss may otherwise show late, or be hidden by retention.

use super::invariants::from;
use crate::scenario::Part;
use crate::world::Cluster;
use kq_base::record::decode;
use kq_base::types::LogId;
use kq_log::removal::Cause;
use kq_step::{Effect, Input};

impl Cluster {
    /// Whether the host's copies are all that was acknowledged to them.
    pub(super) fn is_intact(&self, h: usize) -> bool {
        let may_lose_cache = self.scenario.has(Part::PageCache) || self.scenario.has(Part::LazyFlush);
        let has_used_cache = (0..2).any(|incarnation| self.scenario.has_page_cache_file(h, incarnation));
        !(self.hosts[h].has_lost_data || has_used_cache || (may_lose_cache && h == self.faults.victim))
    }

    /// An intact replica truncates no record that was acknowledged to an `acks=all` producer.
    pub fn check_removal(&mut self, h: usize, effect: &Effect<'_>) {
        let &Effect::Truncate { log, to, removal, .. } = effect else { return };
        let is_intact = self.is_intact(h);
        let process = self.hosts[h].process.as_mut().filter(|_| is_intact);
        let Some(content) = process.and_then(|process| process.store.content(log)) else { return };
        let id = (content.name.topic_id, content.name.partition);
        // A replica that copies a compacted log guesses where an epoch begins, so its followers may truncate once more.
        let is_explained =
            self.invariants.is_compacted(&content.name.topic) || (0..self.hosts.len()).any(|h| !self.is_intact(h));
        if removal.cause() == Some(Cause::Diverged) && !is_explained {
            return self.oracle.violated(format!(
                "n{} sets {} aside from {to} for no reason",
                h + 1,
                content.name.dir_name()
            ));
        }
        // The next leader may have acknowledged a retry of an uncommitted batch at the same offset.
        for (header, batch) in from(&content, to).filter(|(header, _)| self.invariants.was_written_once(id, header)) {
            let records = decode(batch, usize::MAX).expect("whole batches");
            let value = records.iter().next().and_then(|record| record.ok()?.value).unwrap_or_default();
            if self.oracle.is_acked(id, header.base_offset, value) {
                let name = content.name.dir_name();
                let offset = header.base_offset;
                return self
                    .oracle
                    .violated(format!("n{} truncates acknowledged records: {name} from {offset}", h + 1));
            }
        }
    }

    pub fn check_storage_input(&mut self, h: usize, input: &Input<'_>) {
        match *input {
            Input::Trimmed { log, result: Ok(start), .. } if self.is_intact(h) => self.check_start(h, log, start),
            Input::Opened { log, result: Ok(ref opened), .. } if self.is_intact(h) => {
                self.check_start(h, log, opened.start);
                // With all replicas reported as damaged, the partition would have no leader.
                if opened.damaged {
                    self.oracle.violated(format!("n{} takes the intact {log:?} for damaged", h + 1));
                }
            }
            _ => {}
        }
    }

    /// The start of a log moves only as far as its settings and DeleteRecords allow.
    fn check_start(&mut self, h: usize, log: LogId, start: i64) {
        let Some(id) = self.hosts[h].process.as_ref().and_then(|process| process.store.partition_id(log)) else {
            return;
        };
        let Some(topic) = self.topics.iter().find(|topic| topic.id == Some(id.0)) else { return };
        let expires = topic.is_tiered() || topic.config("retention.bytes").is_some();
        let may_start_at = self.oracle.partitions.get(&id).map(|it| it.may_start_at.max(self.oracle.inherited_start));
        if !expires && may_start_at.is_some_and(|ordered| start > ordered) {
            let name = format!("{}-{}", topic.name, id.1);
            self.oracle.violated(format!("n{} deletes records without an order: {name} below {start}", h + 1));
        }
    }
}
