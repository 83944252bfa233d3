//! A member of a share group (KIP-932) that consumes one topic and acknowledges each record explicitly.
//!
//! One thread sends heartbeats and follows the metadata, and one thread per partition leader runs the share session.
//! They renew the locks of unacknowledged records (KIP-1222), so the caller may block for any time. Records are
//! acquired only on demand, in record-limit mode (KIP-1206) unless the caller allows whole batches.

mod locks;
mod membership;
mod records;
mod session;
mod state;

pub use records::{RecordId, ShareRecord};

use crate::connection::Settings;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use locks::OffsetRange;
use membership::Membership;
use state::Shared;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// An acknowledgement type. The discriminant is its wire value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AcknowledgeType {
    /// The offset has no record. The consumer sends this type itself.
    Gap = 0,
    Accept = 1,
    /// Deliver the record again, unless it has reached the delivery limit.
    Release = 2,
    /// Never deliver the record again. It goes to the group's dead-letter topic, if there is one.
    Reject = 3,
    /// Restart the lock's timer. The consumer sends this type itself.
    Renew = 4,
}

/// The events that use one of a record's delivery attempts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Attempts {
    /// Kafka's rule: a release, a closed share session and an expired lock.
    All,
    /// For a member that no record can crash. Only kqd makes this distinction.
    OnlyReleases,
}

/// A share consumer. Dropping it closes it.
pub struct ShareConsumer {
    shared: Arc<Shared>,
    membership: Option<JoinHandle<()>>,
}

impl ShareConsumer {
    /// Joins `group`, and waits for an assignment until the command's timeout or until `stop` is set. From then on,
    /// the consumer outlasts broker outages of any length.
    ///
    /// # Errors
    /// The cluster has no share groups, or the coordinator is unreachable or refuses the member.
    pub fn join(
        settings: &Settings,
        group: &str,
        topic: &str,
        attempts: Attempts,
        stop: &AtomicBool,
    ) -> Result<ShareConsumer, Failure> {
        let shared = Arc::new(Shared::new(settings, group, topic, attempts)?);
        let mut membership = Membership::new(Arc::clone(&shared));
        membership.join(stop)?;
        Ok(ShareConsumer { shared, membership: Some(std::thread::spawn(move || membership.run())) })
    }

    /// Allows `wanted` more records to be acquired, waits up to `timeout` for some, and passes each to `visit`. The
    /// caller must acknowledge every record, during the call or later.
    ///
    /// The rest of the allowance stays in force until the next call. A fetch in flight cannot be cancelled, so a call
    /// that lowers the allowance may still receive what the previous call allowed.
    ///
    /// # Errors
    /// The failure of `visit`, or one that retrying cannot fix, such as a missing ACL.
    pub fn poll(
        &self,
        reporter: &dyn Reporter,
        wanted: usize,
        timeout: Duration,
        visit: &mut dyn FnMut(ShareRecord<'_>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut state = self.shared.lock();
        state.wanted = wanted;
        self.shared.changed.notify_all();
        let waited = self.shared.changed.wait_timeout_while(state, timeout, |state| {
            state.acquired.is_empty() && !state.is_woken && state.failure.is_none()
        });
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state.is_woken = false;
        state.wanted = state.wanted.saturating_sub(state.acquired_offsets());
        let acquired = std::mem::take(&mut state.acquired);
        drop(state);
        self.report(reporter)?;
        for partition in &acquired {
            let skipped = partition.read(&self.shared.topic, visit, &mut |warning| reporter.warn(&warning))?;
            self.acknowledge_ranges(&mut skipped.into_iter().map(|range| (partition.id, range)));
        }
        Ok(())
    }

    /// Allows fetches to exceed the allowance by the rest of a large batch, which is then downloaded only once.
    pub fn allow_whole_batches(&self, is_allowed: bool) {
        self.shared.lock().allows_whole_batches = is_allowed;
    }

    /// Under key order, an acknowledgement makes the next record available, so it must not wait behind a fetch.
    pub fn set_ordered(&self, is_ordered: bool) {
        self.shared.lock().is_ordered = is_ordered;
    }

    /// Makes the current or the next [`ShareConsumer::poll`] return without waiting.
    pub fn wake(&self) {
        self.shared.lock().is_woken = true;
        self.shared.changed.notify_all();
    }

    /// Queues acknowledgements, which are sent with the next fetch or within milliseconds. If one fails or its lock
    /// was lost, the record is delivered again and a warning is printed.
    pub fn acknowledge(&self, records: &[RecordId], kind: AcknowledgeType) {
        let range = |id: &RecordId| OffsetRange { first: id.offset, last: id.offset, kind };
        self.acknowledge_ranges(&mut records.iter().map(|id| (id.acquisition, range(id))));
    }

    /// Whether this member still holds the record's lock. Locks are lost with their connection or their leader.
    pub fn holds(&self, record: RecordId) -> bool {
        let state = self.shared.lock();
        let leader = state.leaders.get(&record.acquisition.leader);
        leader.is_some_and(|leader| leader.locks.holds(record.acquisition, record.offset))
    }

    /// Sends the remaining acknowledgements, releases all other records and leaves the group.
    ///
    /// # Errors
    /// The last acknowledgements failed, or the consumer had failed before.
    pub fn close(mut self, reporter: &dyn Reporter) -> Result<(), Failure> {
        self.stop_threads();
        self.report(reporter)
    }

    fn acknowledge_ranges(&self, ranges: &mut dyn Iterator<Item = (locks::AcquisitionId, OffsetRange)>) {
        let mut state = self.shared.lock();
        let now = Instant::now();
        let is_ordered = state.is_ordered;
        for (acquisition, range) in ranges {
            if let Some(leader) = state.leaders.get_mut(&acquisition.leader) {
                leader.locks.acknowledge(acquisition, range, now);
                if is_ordered {
                    leader.next_fetch_at = leader.next_fetch_at.min(now);
                }
            }
        }
        self.shared.changed.notify_all();
    }

    /// Reports the warnings of the background threads, and returns their failure.
    fn report(&self, reporter: &dyn Reporter) -> Result<(), Failure> {
        let mut state = self.shared.lock();
        let warnings = std::mem::take(&mut state.warnings);
        let failure = state.failure.clone();
        drop(state);
        warnings.iter().for_each(|warning| reporter.warn(warning));
        failure.map_or(Ok(()), Err)
    }

    fn stop_threads(&mut self) {
        self.shared.lock().is_closing = true;
        self.shared.changed.notify_all();
        if let Some(membership) = self.membership.take() {
            let _ = membership.join();
        }
    }
}

impl Drop for ShareConsumer {
    fn drop(&mut self) {
        self.stop_threads();
    }
}
