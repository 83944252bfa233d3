//! [`RetentionPass`]: visits all logs in steps, to apply their retention and to expire their idle producers.

use super::Replicas;
use super::cleanup::request_cleanup;
use super::{ReplicaManager, State};
use crate::broker::context::Cx;
use crate::record::producer::RETRY_MS;
use crate::types::{LogId, Millis};

/// Maximum delay between the broker becoming ready and the first pass, as in Kafka.
const FIRST_DELAY_MS: Millis = 30_000;
/// A step visits few logs, because their indexes may have to be read from disk.
const LOGS_PER_STEP: usize = 100;
const STEP_PAUSE_MS: Millis = 10;
/// The time between two passes that expire producers early.
const EARLY_EXPIRY_INTERVAL_MS: Millis = 10_000;

#[derive(Debug, Default)]
pub(super) struct RetentionPass {
    next_at: Option<Millis>,
    /// When retention is due, if the next pass only expires idle producers.
    postponed_until: Option<Millis>,
    /// The log at which the pass resumes.
    cursor: u32,
}

impl RetentionPass {
    pub fn deadline(&self) -> Option<Millis> {
        self.next_at
    }

    /// Nothing is deleted or compacted during startup.
    pub fn has_begun(&self) -> bool {
        self.next_at.is_some()
    }

    pub fn run(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut Replicas) {
        let expire_ms = producer_expiration_ms(cx);
        let rest = replicas.iter_mut_from(LogId(std::mem::take(&mut self.cursor)));
        let open = rest.filter(|(_, hosted)| matches!(hosted.state, State::Leading(_) | State::Following(_)));
        for (visits, (log, hosted)) in open.enumerate() {
            if visits == LOGS_PER_STEP {
                self.cursor = log.0;
                self.next_at = Some(cx.now.saturating_add(STEP_PAUSE_MS));
                return;
            }
            if hosted.remove_idle_producers(cx.now, expire_ms) {
                cx.out.extend(hosted.checkpoint(true));
            }
            if self.postponed_until.is_none() {
                request_cleanup(cx, log, hosted);
            }
        }
        let next = cx.now.saturating_add(cx.settings.log_retention_check_interval_ms.max(1));
        self.schedule(cx, self.postponed_until.unwrap_or(next));
    }

    /// Schedules retention for `due`. If idle producers must be checked before then, a pass for them alone comes first.
    fn schedule(&mut self, cx: &Cx<'_, '_>, due: Millis) {
        let check = cx.now.saturating_add(cx.settings.transactions.producer_id_check_interval_ms.max(1));
        self.postponed_until = if check < due { Some(due) } else { None };
        self.next_at = Some(due.min(check));
    }
}

impl ReplicaManager {
    /// Schedules the first pass.
    pub fn begin_retention(&mut self, cx: &Cx<'_, '_>) {
        if !self.retention.has_begun() {
            let delay = cx.settings.log_retention_check_interval_ms.clamp(1, FIRST_DELAY_MS);
            self.retention.schedule(cx, cx.now.saturating_add(delay));
        }
    }

    /// Brings the next pass over the producers forward. Retention keeps its time.
    pub(crate) fn expire_producers_soon(&mut self, cx: &Cx<'_, '_>) {
        let soon = cx.now + EARLY_EXPIRY_INTERVAL_MS;
        if let Some(due) = self.retention.next_at.filter(|at| *at > soon) {
            self.retention.postponed_until.get_or_insert(due);
            self.retention.next_at = Some(soon);
        }
    }
}

/// How long a producer may be idle.
fn producer_expiration_ms(cx: &Cx<'_, '_>) -> Millis {
    let configured = cx.settings.producer_id_expiration_ms;
    if cx.state.memory.expires_producers_early() { configured.min(RETRY_MS) } else { configured }
}
