//! The results and timers that the mirrors wait for. They speak the client protocol, and so are above the broker.

use super::ReplyTo;
use kq_base::record::BatchHeader;
use kq_base::types::{LogId, Millis};

#[derive(Debug)]
pub(crate) enum MirrorInput {
    /// A DescribeMirrors request.
    Describe { to: ReplyTo, names: Vec<String> },
    /// The body of a ReportMirrors request.
    Report { to: ReplyTo, body: Vec<u8> },
    /// The controller's response to this node's report, with its header.
    ReportResponse(Vec<u8>),
    /// The report was answered, or has timed out.
    ReportEnded,
    /// The header of a mirrored log's last batch, or why it cannot be read.
    LastBatch { log: LogId, token: u64, header: Result<Option<BatchHeader>, String> },
    /// A write of group offsets is committed, or has failed.
    OffsetsWritten { token: u64, result: Result<(), String> },
}

#[derive(Debug, Default)]
pub(crate) struct MirrorInbox {
    inputs: Vec<MirrorInput>,
    /// The metadata or a local replica's role has changed.
    has_changed: bool,
    wake_at: Option<Millis>,
    /// Something waits for a local log, so every step must poll.
    is_watching: bool,
    last_token: u64,
}

impl MirrorInbox {
    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.wake_at
    }

    /// Whether the mirrors have something to do.
    #[inline]
    pub(crate) fn is_due(&self, now: Millis) -> bool {
        self.is_watching || self.wake_at.is_some_and(|at| at <= now) || !self.is_empty()
    }

    pub(crate) fn wake_at(&mut self, at: Millis) {
        self.wake_at = Some(self.wake_at.map_or(at, |earlier| earlier.min(at)));
    }

    pub(crate) fn watch_logs(&mut self, is_needed: bool) {
        self.is_watching |= is_needed;
    }

    /// Each poll says again what it waits for.
    pub(crate) fn clear_schedule(&mut self) {
        self.wake_at = None;
        self.is_watching = false;
    }

    /// A number that this process has not used before.
    pub(crate) fn new_token(&mut self) -> u64 {
        self.last_token += 1;
        self.last_token
    }

    pub(crate) fn push(&mut self, input: MirrorInput) {
        self.inputs.push(input);
    }

    pub(crate) fn mark_changed(&mut self) {
        self.has_changed = true;
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.inputs.is_empty() && !self.has_changed
    }

    pub(crate) fn take_inputs(&mut self) -> Vec<MirrorInput> {
        std::mem::take(&mut self.inputs)
    }

    pub(crate) fn take_changed(&mut self) -> bool {
        std::mem::take(&mut self.has_changed)
    }
}
