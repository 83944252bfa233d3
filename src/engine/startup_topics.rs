//! Creates the topics that a node was started with. An attempt is repeated until they exist, because their replicas may
//! need brokers that start later.

use crate::broker::{Cx, create_missing_topics};
use kq_base::limits::Backoff;
use kq_base::types::Millis;
use kq_meta::NewTopic;

const RETRY_BACKOFF: Backoff = Backoff::new(250, 30_000);

#[derive(Debug, Default)]
pub(super) struct StartupTopics {
    /// The topics that have not been seen in the metadata yet.
    missing: Vec<NewTopic>,
    retry_at: Option<Millis>,
    backoff_ms: Millis,
}

impl StartupTopics {
    pub(crate) fn new(missing: Vec<NewTopic>) -> Self {
        StartupTopics { missing, ..StartupTopics::default() }
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.retry_at
    }

    #[inline]
    pub(crate) fn is_due(&self, now: Millis) -> bool {
        !self.missing.is_empty() && self.retry_at.is_none_or(|at| at <= now)
    }

    pub(crate) fn create(&mut self, cx: &mut Cx<'_, '_>) {
        create_missing_topics(cx, &mut self.missing);
        self.backoff_ms = RETRY_BACKOFF.next_ms(self.backoff_ms);
        self.retry_at = (!self.missing.is_empty()).then_some(cx.now + self.backoff_ms);
    }
}
