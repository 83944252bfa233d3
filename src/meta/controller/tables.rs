//! Decisions that write table records.

use super::Controller;
use super::command::{Refusal, Reply};
use crate::meta::MetadataRecord;
use crate::types::Millis;

impl Controller {
    /// As [`Controller::submit`], for a decision that no [`Command`](super::Command) describes.
    pub(crate) fn submit_decision(
        &mut self,
        now: Millis,
        token: u64,
        decide: impl FnOnce(&mut Controller) -> Result<(Vec<MetadataRecord>, Reply), Refusal>,
    ) {
        self.now = now;
        let (records, reply) = decide(self).unwrap_or_else(|refusal| (Vec::new(), Reply::Refused(refusal)));
        self.apply(records);
        self.pending_replies.push((token, reply));
    }
}
