//! Finds the backups of test restores, which must not compete with the backup that they have copied.
//!
//! A cluster records that it began as a copy. Such a cluster may have replaced its source since, so its backup is left
//! out only if it has nothing newer than the source's.

use super::{Backup, Options, Outcome, restore_topics};
use crate::connection::Kafka;
use kq_cli_base::report::Silent;

/// The backups, apart from other clusters' test restores of one of them.
pub fn without_drills<'a>(kafka: &mut Kafka, backups: &[&'a Backup]) -> Vec<&'a Backup> {
    let mut kept = backups.to_vec();
    kept.retain(|copy| {
        let source = backups.iter().find(|source| copy.copied_from == Some(source.id) && source.error.is_none());
        copy.is_own || source.is_none_or(|source| may_have_replaced(copy, source, |one| newest_record(kafka, one)))
    });
    kept
}

fn may_have_replaced(copy: &Backup, source: &Backup, mut newest_record: impl FnMut(&Backup) -> Option<i64>) -> bool {
    let has_taken_over = copy.topics.iter().any(|topic| source.topics.iter().any(|other| other.id == topic.id));
    if has_taken_over {
        return true;
    }
    if source.is_own || last_write(source) > last_write(copy) {
        return false;
    }
    let newest = newest_record(copy).zip(newest_record(source));
    newest.is_none_or(|(of_copy, of_source)| of_copy > of_source)
}

fn last_write(backup: &Backup) -> i64 {
    backup.written_at.max(backup.point_at.unwrap_or(0))
}

/// The largest timestamp in a backup, or 0 without records. `None` if a manifest cannot be read.
fn newest_record(kafka: &mut Kafka, backup: &Backup) -> Option<i64> {
    let plan = restore_topics(kafka, &backup.topics, &Options::default(), true, &Silent).ok()?;
    let is_known = plan.iter().all(|outcome| !outcome.partitions.is_empty());
    is_known.then(|| plan.iter().filter_map(Outcome::newest_timestamp).max().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::backup::Topic;
    use kq_base::types::Uuid;

    fn backup(topic: u8, written_at: i64) -> Backup {
        let topics = vec![Topic { id: Uuid([topic; 16]), ..Topic::default() }];
        Backup { topics, written_at, ..Backup::default() }
    }

    #[test]
    fn a_copy_that_has_gone_on_after_its_source_is_no_drill() {
        let source = backup(1, 100);
        assert!(!may_have_replaced(&backup(2, 50), &source, |_| None), "the source has outlived it");
        assert!(!may_have_replaced(&backup(2, 200), &source, |_| Some(90)), "it has only the source's records");
        assert!(may_have_replaced(&backup(2, 200), &source, |one| Some(one.written_at)), "it has newer records");
        assert!(may_have_replaced(&backup(2, 200), &source, |_| None), "its records are unknown");
        assert!(may_have_replaced(&backup(1, 200), &source, |_| Some(90)), "it has taken a topic over");
    }
}
