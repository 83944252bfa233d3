//! Checks a share group that waits: no record comes early, and those of one key come one at a time and in order.
//!
//! A wait is measured from the request that causes it to the response that ends it, so the network only lengthens it.
//! A deposed leader cannot know what its successor has done, so it is not held to that.

use super::{Event, Hold, Request, Shares, Tenure};
use crate::checks::oracle::{ExpectedPartition, Oracle, PartitionId, key_of};
use kq_base::types::{Millis, Offset, Partition};
use kq_share::partition::AcknowledgeType;
use std::collections::BTreeMap;

/// How a value names a null key.
const NULL_KEY: &str = "0";

/// The group's settings. All are off by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WaitSettings {
    pub backoff_ms: Millis,
    pub backoff_max_ms: Millis,
    pub delay_ms: Millis,
    pub orders_by_key: bool,
}

/// The number of deliveries to which each check has applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WaitChecks {
    pub retries: u64,
    /// Retries by another host than the one that took the release.
    pub retries_after_failover: u64,
    pub delays: u64,
    /// Deliveries that follow another record of their key.
    pub key_successors: u64,
}

/// A stored release, which ended delivery `count`.
#[derive(Clone, Copy)]
struct Release {
    sent_at: Millis,
    tenure: Tenure,
    count: i16,
}

/// A delivery whose leader is certain.
struct KeyDelivery {
    offset: Offset,
    received_at: Millis,
    tenure: Tenure,
}

#[derive(Default)]
pub struct Waits {
    pub settings: WaitSettings,
    pub checks: WaitChecks,
    /// The time and the length of each forward jump of a host's clock.
    clock_jumps: Vec<(Millis, Millis)>,
    /// By value.
    produced_at: BTreeMap<String, Millis>,
    releases: BTreeMap<(Partition, Offset), Release>,
    delivered_ends: BTreeMap<Partition, Offset>,
    key_deliveries: BTreeMap<(Partition, String), Vec<KeyDelivery>>,
}

impl Waits {
    pub fn clock_jumped(&mut self, now: Millis, forward_ms: Millis) {
        self.clock_jumps.push((now, forward_ms));
    }

    pub fn forget_records(&mut self) {
        self.releases = BTreeMap::new();
        self.key_deliveries = BTreeMap::new();
    }

    pub fn producing(&mut self, now: Millis, value: &str) {
        if self.settings.delay_ms > 0 {
            self.produced_at.insert(value.to_owned(), now);
        }
    }

    /// An upper bound for the time that has passed on any host's clock.
    fn elapsed_max(&self, since: Millis, now: Millis) -> Millis {
        now - since + self.clock_jumps.iter().filter(|(at, _)| *at >= since).map(|(_, ms)| ms).sum::<Millis>()
    }

    fn check_backoff(&mut self, now: Millis, fetch: Request, offset: Offset, count: i16) -> Result<(), String> {
        let release = self.releases.get(&(fetch.partition, offset)).copied();
        let (Some(release), Some(leader)) = (release, fetch.leader) else { return Ok(()) };
        if count <= release.count || leader.tenure.leader_epoch < release.tenure.leader_epoch {
            return Ok(());
        }
        self.checks.retries += 1;
        self.checks.retries_after_failover += u64::from(leader.tenure.host != release.tenure.host);
        let wait_ms = (self.settings.backoff_ms << (release.count - 1)).min(self.settings.backoff_max_ms);
        let elapsed_ms = self.elapsed_max(release.sent_at, now);
        if elapsed_ms < wait_ms {
            return Err(format!("came {elapsed_ms} ms after its release, but must wait {wait_ms} ms"));
        }
        Ok(())
    }
}

impl Shares {
    /// Records the releases among successful acknowledgements. One whose lock may have ended proves nothing, because
    /// it succeeds without an effect below the start offset.
    pub(super) fn record_releases(&mut self, request: Request, acknowledgements: &[(Offset, AcknowledgeType)]) {
        for &(offset, kind) in acknowledgements {
            if self.waits.settings.backoff_ms > 0
                && kind == AcknowledgeType::Release
                && let Some((tenure, count)) = self.locked_delivery(request, offset)
            {
                let release = Release { sent_at: request.sent_at, tenure, count };
                self.waits.releases.insert((request.partition, offset), release);
            }
        }
    }

    /// The tenure and count of the last delivery on the request's connection, if its lock holds even without renewals.
    fn locked_delivery(&self, request: Request, offset: Offset) -> Option<(Tenure, i16)> {
        let (fetch, count) = self.history(request.partition, offset).iter().rev().find_map(|event| match event {
            Event::Delivery { fetch, count, .. } if fetch.conn == request.conn => Some((*fetch, *count)),
            _ => None,
        })?;
        Some((self.locking_tenure(fetch)?, count))
    }

    /// A record is due by its timestamp on the leader's clock. If the timestamp is ahead of that clock, the delay counts
    /// from the leader's first sight of the record, which follows the produce request.
    fn check_delay(&mut self, now: Millis, fetch: Request, value: &str, timestamp: Millis) -> Result<(), String> {
        let Some(&produced_at) = self.waits.produced_at.get(value) else { return Ok(()) };
        if self.locking_tenure(fetch).is_none() {
            return Ok(());
        }
        self.waits.checks.delays += 1;
        let age_ms = (self.leaders[&fetch.conn].clock - timestamp).max(self.waits.elapsed_max(produced_at, now));
        if age_ms < self.waits.settings.delay_ms {
            return Err(format!("came at most {age_ms} ms after it was written"));
        }
        Ok(())
    }

    /// Checks that the previous record of the key may be finished, also by requests whose responses were lost.
    fn check_predecessor(
        &mut self,
        known: &ExpectedPartition,
        partition: Partition,
        offset: Offset,
        key: &str,
    ) -> Result<(), String> {
        let [acked, seen] = [&known.acked, &known.seen].map(|records| {
            records.range(..offset).rfind(|(_, value)| key_of(value) == Some(key)).map(|(previous, _)| *previous)
        });
        let Some(previous) = acked.max(seen).filter(|previous| !self.is_expired(partition, *previous)) else {
            return Ok(());
        };
        self.waits.checks.key_successors += 1;
        if self.may_be_acknowledged(partition, previous, AcknowledgeType::Accept)
            || self.may_have_failed(partition, previous)
        {
            return Ok(());
        }
        Err(format!("overtook its key: {}", self.violation(partition, previous, "is unfinished")))
    }

    /// Checks that no other record of the key is in the same response, or locked by the same leader.
    fn check_exclusive(
        &self,
        known: &ExpectedPartition,
        fetch: Request,
        offset: Offset,
        key: &str,
    ) -> Result<(), String> {
        let tenure = self.locking_tenure(fetch);
        let is_locked = |hold: &Hold, other: Offset| {
            // The renewal of a deleted record may succeed without an effect.
            let locked_in = match self.is_expired(fetch.partition, other) {
                true => self.locked_delivery(hold.request, other).map(|(tenure, _)| tenure),
                false => self.locking_tenure(hold.request),
            };
            hold.request.conn == fetch.conn || (tenure.is_some() && locked_in == tenure)
        };
        for hold in self.holds.values().filter(|hold| hold.request.partition == fetch.partition) {
            for &other in &hold.offsets {
                let has_key = known.seen.get(&other).is_some_and(|value| key_of(value) == Some(key));
                if other != offset && has_key && is_locked(hold, other) {
                    return Err(format!(
                        "came while consumer {} holds offset {other} of its key",
                        hold.request.consumer
                    ));
                }
            }
        }
        Ok(())
    }

    /// Checks that the key does not go back, as it would if an acknowledgement freed it and was then lost.
    fn check_ascending(&mut self, now: Millis, fetch: Request, offset: Offset, key: &str) -> Result<(), String> {
        let tenure = self.locking_tenure(fetch);
        let Some(leader) = fetch.leader.filter(|_| !self.is_expired(fetch.partition, offset)) else { return Ok(()) };
        let deliveries = self.waits.key_deliveries.entry((fetch.partition, key.to_owned())).or_default();
        if let Some(later) = deliveries.iter().find(|other| {
            other.offset > offset
                && other.received_at < fetch.sent_at
                && other.tenure.leader_epoch <= leader.tenure.leader_epoch
        }) {
            return Err(format!("came after offset {} of its key, received at {}", later.offset, later.received_at));
        }
        deliveries.extend(tenure.map(|tenure| KeyDelivery { offset, received_at: now, tenure }));
        Ok(())
    }

    fn check_record(
        &mut self,
        now: Millis,
        known: &ExpectedPartition,
        fetch: Request,
        (offset, count): (Offset, i16),
        timestamp: Millis,
    ) -> Result<(), String> {
        let value = &known.seen[&offset];
        if !self.is_expired(fetch.partition, offset) {
            self.waits.check_backoff(now, fetch, offset, count)?;
        }
        // An earlier leader, with another clock, may have found the other records due.
        let end = self.waits.delivered_ends.entry(fetch.partition).or_default();
        if offset >= *end {
            *end = offset + 1;
            if count == 1 {
                self.check_delay(now, fetch, value, timestamp)?;
            }
        }
        let Some(key) = key_of(value).filter(|key| self.waits.settings.orders_by_key && *key != NULL_KEY) else {
            return Ok(());
        };
        self.check_exclusive(known, fetch, offset, key)?;
        self.check_predecessor(known, fetch.partition, offset, key)?;
        self.check_ascending(now, fetch, offset, key)
    }
}

impl Oracle {
    /// Checks a response after [`Shares::delivered`]. `timestamps` has, for each acquired record that it contains, the
    /// highest timestamp of the batch.
    pub fn check_share_waits(
        &mut self,
        now: Millis,
        id: PartitionId,
        fetch: Request,
        acquired: &[(Offset, i16)],
        timestamps: &BTreeMap<Offset, Millis>,
    ) -> Result<(), String> {
        let settings = self.shares.waits.settings;
        let Some(known) = self.partitions.get(&id).filter(|_| settings != WaitSettings::default()) else {
            return Ok(());
        };
        for &(offset, count) in acquired {
            if let Some(&timestamp) = timestamps.get(&offset)
                && let Err(problem) = self.shares.check_record(now, known, fetch, (offset, count), timestamp)
            {
                return Err(format!("with {settings:?}, {}", self.shares.violation(id.1, offset, &problem)));
            }
        }
        Ok(())
    }
}
