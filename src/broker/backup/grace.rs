//! Grace periods. Each controller adds the time that it has waited to the metadata, so no two clocks are compared.

use crate::meta::Image;
use crate::meta::backup::TopicBackup;
use crate::meta::backup_state::{HELD, WAITED};
use crate::meta::record::Record;
use crate::meta::tables::Table;
use crate::types::{Millis, Uuid};
use std::collections::BTreeMap;

/// The time is recorded this often in one grace period. A change of the controller lengthens it by at most one step.
const STEPS: Millis = 24;

/// The time that each row has waited on this controller, and that is not recorded yet.
#[derive(Debug, Default)]
pub(super) struct GracePeriods(BTreeMap<(Table, String), Millis>);

impl GracePeriods {
    /// Lets `passed_ms` pass. Returns the periods once the records are committed, the records that store the time and
    /// end the holds that are due, and the deleted topics whose grace period is over.
    pub fn count(
        &self,
        image: &Image,
        passed_ms: Millis,
        grace_ms: Millis,
    ) -> (GracePeriods, Vec<Record>, Vec<TopicBackup>) {
        let (mut after, mut records, mut expired) = (GracePeriods::default(), Vec::new(), Vec::new());
        for table in [Table::RemoteTopics, Table::RestoredTopics] {
            for (key, row) in image.tables().rows(table) {
                let id = Uuid::from_text(key).filter(|_| table == Table::RemoteTopics);
                let deleted = id.and_then(|id| TopicBackup::find(image, id)).filter(|topic| !topic.is_lost);
                if deleted.is_none() && !row.contains_key(HELD) {
                    continue;
                }
                let mut unrecorded = self.0.get(&(table, key.to_owned())).map_or(0, |before| before + passed_ms);
                let recorded: Millis = row.get(WAITED).and_then(|ms| ms.parse().ok()).unwrap_or(0);
                match deleted {
                    Some(topic) if recorded >= grace_ms || topic.is_purging => {
                        expired.push(topic);
                        continue;
                    }
                    None if recorded >= grace_ms => records.push(table.record(key, HELD, None)),
                    _ if unrecorded > grace_ms / STEPS => {
                        records.push(table.record(
                            key,
                            WAITED,
                            Some((recorded + std::mem::take(&mut unrecorded)).to_string()),
                        ));
                    }
                    _ => {}
                }
                after.0.insert((table, key.to_owned()), unrecorded);
            }
        }
        (after, records, expired)
    }
}
