//! Grace periods. Each controller adds the time that it has waited to the metadata, so no two clocks are compared.

use kq_base::types::Millis;
use kq_meta::backup::TopicBackup;
use kq_meta::backup_state::GracePeriod;
use kq_meta::{Image, MetadataRecord};
use kq_remote::GRACE_STEPS;
use std::collections::BTreeMap;

/// The time that each row has waited on this controller, and that is not recorded yet.
#[derive(Debug, Default)]
pub(super) struct GracePeriods(BTreeMap<GracePeriod, Millis>);

impl GracePeriods {
    /// Lets `passed_ms` pass. Returns the periods once the records are committed, the records that store the time and
    /// end the holds that are due, and the deleted topics whose grace period is over.
    pub(crate) fn count(
        &self,
        image: &Image,
        passed_ms: Millis,
        grace_ms: Millis,
    ) -> (GracePeriods, Vec<MetadataRecord>, Vec<TopicBackup>) {
        let mut after = GracePeriods::default();
        let mut records = Vec::new();
        let mut expired = Vec::new();
        for (period, recorded) in image.grace_periods() {
            let deleted = if let GracePeriod::Deletion(id) = period { TopicBackup::find(image, id) } else { None };
            let mut unrecorded = self.0.get(&period).map_or(0, |before| before + passed_ms);
            match deleted {
                Some(topic) if recorded >= grace_ms || topic.is_purging => {
                    expired.push(topic);
                    continue;
                }
                None if recorded >= grace_ms => records.push(period.end()),
                _ if unrecorded > grace_ms / GRACE_STEPS => {
                    records.push(period.waited(recorded + std::mem::take(&mut unrecorded)))
                }
                _ => {}
            }
            after.0.insert(period, unrecorded);
        }
        (after, records, expired)
    }
}
