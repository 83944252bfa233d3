//! Grace periods. Each controller adds the time that it has waited to the metadata, so no two clocks are compared.

use super::tasks::Io;
use crate::meta::backup::TopicBackup;
use crate::meta::backup_state::{HELD, WAITED};
use crate::meta::record::Record;
use crate::meta::tables::Table;
use crate::meta::{Image, Refusal, Reply};
use crate::types::{Millis, Uuid};
use std::collections::BTreeMap;

/// The time is recorded this often in one grace period. A change of the controller lengthens it by at most one step.
const STEPS: Millis = 24;

/// The time that each row has waited on this controller, and that is not recorded yet.
#[derive(Default)]
pub(super) struct GracePeriods(BTreeMap<(Table, String), Millis>);

impl GracePeriods {
    /// Lets `passed_ms` pass, and ends the holds that are due. Returns the deleted topics whose grace period is over.
    pub async fn advance(&mut self, io: &Io, passed_ms: Millis, grace_ms: Millis) -> Result<Vec<TopicBackup>, Refusal> {
        let before = std::mem::take(self);
        let (after, records, expired) = io
            .with(move |cx, parts| {
                // A controller that cannot write the metadata may have been replaced.
                let is_current = cx.status.is_controller && parts.progress.is_metadata_stored;
                match is_current && cx.image.unfinished_restores().next().is_none() {
                    true => before.count(cx.image, passed_ms, grace_ms),
                    false => Default::default(),
                }
            })
            .await;
        if !records.is_empty() {
            io.decide(|controller| Ok((controller.only_for_existing_rows(records), Reply::Done))).await?;
        }
        *self = after;
        Ok(expired)
    }

    fn count(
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
