//! Chooses the backup and the topics to restore. Where there is more than one candidate, the user must choose.

use super::Backup;
use crate::admin::backup::Topic;
use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::format_time;
use std::collections::BTreeSet;

/// Failure code for a selection that matches no backup.
const BACKUP_NOT_FOUND: &str = "BACKUP_NOT_FOUND";
const LIST_HINT: &str = "`kq restore --list` shows what the bucket holds";

/// The backups that `from` names by backup id or cluster id, or all of them.
///
/// # Errors
/// There is no such backup.
pub fn backups<'a>(all: &'a [Backup], from: Option<&str>) -> Result<Vec<&'a Backup>, Failure> {
    let Some(from) = from else { return Ok(all.iter().collect()) };
    let named: Vec<&Backup> = all.iter().filter(|one| one.id.to_text() == from || one.cluster_id == from).collect();
    if named.is_empty() {
        return Err(Failure::new(BACKUP_NOT_FOUND, format!("the bucket has no backup {from}")).hint(LIST_HINT));
    }
    Ok(named)
}

/// Chooses among the `preferred` backups, or among `all` if those have no candidate.
///
/// # Errors
/// Those of `choose`.
pub fn preferring<'a, T>(
    preferred: &[&'a Backup],
    all: &[&'a Backup],
    choose: impl Fn(&[&'a Backup]) -> Result<T, Failure>,
) -> Result<T, Failure> {
    match choose(preferred) {
        Err(failure) if failure.code == BACKUP_NOT_FOUND => choose(all),
        chosen => chosen,
    }
}

/// The one backup of another cluster. Backups without topics count only if there is no other.
///
/// # Errors
/// There is none or more than one, or it cannot be read.
pub fn other_cluster<'a>(backups: &[&'a Backup]) -> Result<&'a Backup, Failure> {
    let mut others: Vec<&Backup> = backups.iter().copied().filter(|backup| !backup.is_own).collect();
    let may_have_topics = |backup: &&Backup| backup.error.is_some() || !backup.topics.is_empty();
    if others.iter().any(may_have_topics) {
        others.retain(may_have_topics);
    }
    match others[..] {
        [] => Err(Failure::new(BACKUP_NOT_FOUND, "the bucket has no backup of another cluster")
            .hint("check remote.log.storage.url; to undo a deletion in this cluster, name the topic")),
        [only] => match &only.error {
            None => Ok(only),
            Some(error) => Err(Failure::new("BACKUP_DAMAGED", format!("backup {}: {error}", only.id.to_text()))),
        },
        _ => {
            let failure = Failure::usage(format!("the bucket has backups of {} other clusters", others.len()));
            let describe = |failure: Failure, backup: &&Backup| {
                let id = backup.id.to_text();
                let origin =
                    backup.copied_from.map(|source| format!(", a drill or other copy of {}", source.to_text()));
                failure.because(match &backup.error {
                    Some(error) => format!("{id}: {error}"),
                    None => format!(
                        "{id}: cluster {}, written {}{}",
                        backup.cluster_id,
                        format_time(backup.written_at),
                        origin.unwrap_or_default()
                    ),
                })
            };
            Err(others.iter().fold(failure, describe).hint("choose one with --from"))
        }
    }
}

/// The topic with this name or id. `backups` are in order of preference. A topic that exists in this cluster is chosen
/// only if it gets a new name, or if there is no other.
///
/// # Errors
/// There is no such topic, or several different ones.
pub fn topic(backups: &[&Backup], wanted: &str, is_renamed: bool) -> Result<Topic, Failure> {
    let matching = |is_own: bool| -> Vec<&Topic> {
        let topics = backups.iter().filter(|backup| backup.is_own == is_own).flat_map(|backup| &backup.topics);
        topics.filter(|topic| topic.id.to_text() == wanted || topic.name == wanted).collect()
    };
    let own = matching(true);
    let others = matching(false);
    let is_eligible = |topic: &&Topic| !topic.is_replaced || topic.name != wanted;
    let mut candidates: Vec<&Topic> =
        own.iter().copied().filter(is_eligible).filter(|topic| is_renamed || topic.deleted_at.is_some()).collect();
    // An older backup still lists the topics that another cluster has replaced since.
    let replaced = others.iter().chain(own.iter().filter(|_| !candidates.is_empty())).filter(|one| !is_eligible(one));
    let mut seen: BTreeSet<_> = replaced.chain(&candidates).map(|topic| topic.id).collect_set();
    candidates.extend(others.iter().copied().filter(|topic| seen.insert(topic.id)));
    if candidates.is_empty() {
        candidates.extend(own.iter().copied().filter(is_eligible));
    }
    match candidates[..] {
        [] => Err(Failure::new(BACKUP_NOT_FOUND, format!("no backup has a topic {wanted}")).hint(LIST_HINT)),
        [only] => Ok(only.clone()),
        _ => {
            let failure = Failure::usage(format!("the bucket has {} topics named {wanted}", candidates.len()));
            let describe = |failure: Failure, topic: &&Topic| {
                let deleted = topic.deleted_at.map_or(String::new(), |at| format!(", deleted {}", format_time(at)));
                failure.because(format!("{}: in backup {}{deleted}", topic.id.to_text(), topic.backup_id.to_text()))
            };
            Err(candidates.iter().fold(failure, describe).hint("name one by its id"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::types::Uuid;

    /// Topics named `t`: the id, and `l` for live, `d` for deleted or `r` for replaced.
    fn backup(id: u8, is_own: bool, topics: &[(u8, char)]) -> Backup {
        let topic = |(topic_id, state): &(u8, char)| Topic {
            backup_id: Uuid([id; 16]),
            id: Uuid([*topic_id; 16]),
            name: "t".into(),
            deleted_at: (*state != 'l').then_some(1),
            is_replaced: *state == 'r',
            ..Topic::default()
        };
        Backup { id: Uuid([id; 16]), is_own, topics: topics.iter().map(topic).collect(), ..Backup::default() }
    }

    #[test]
    fn a_name_selects_one_topic_or_is_refused() {
        let check = |own: &[(u8, char)], other: &[(u8, char)], is_renamed: bool| {
            let own = backup(1, true, own);
            let other = backup(2, false, other);
            topic(&[&own, &other], "t", is_renamed).ok().map(|topic| (topic.backup_id.0[0], topic.id.0[0]))
        };
        assert_eq!(check(&[], &[], false), None);
        assert_eq!(check(&[], &[(7, 'l')], false), Some((2, 7)));
        assert_eq!(check(&[(7, 'd'), (8, 'l')], &[], false), Some((1, 7)), "a deletion is undone");
        assert_eq!(check(&[(7, 'd'), (8, 'l')], &[], true), None);
        assert_eq!(check(&[(7, 'l')], &[(7, 'l')], false), Some((2, 7)), "a restore in place is resumed");
        assert_eq!(check(&[(7, 'r'), (8, 'l')], &[(7, 'l')], false), Some((2, 7)), "a copy is resumed");
        assert_eq!(check(&[(7, 'r'), (8, 'l')], &[(7, 'l')], true), Some((1, 8)));
        assert_eq!(check(&[(7, 'r'), (8, 'd')], &[(7, 'l')], false), Some((1, 8)));
        assert_eq!(check(&[(8, 'd')], &[(7, 'l')], false), None, "an unrelated topic does not hide the backup");
    }

    #[test]
    fn several_other_clusters_need_a_choice() {
        let own = backup(1, true, &[(7, 'l')]);
        let empty = backup(2, false, &[]);
        let first = backup(3, false, &[(8, 'l')]);
        let second = backup(4, false, &[(9, 'l')]);
        assert_eq!(other_cluster(&[&own, &empty, &first]).unwrap().id, first.id);
        assert_eq!(other_cluster(&[&own, &first, &second]).unwrap_err().causes.len(), 2);
        assert_eq!(other_cluster(&[&own]).unwrap_err().code, "BACKUP_NOT_FOUND");
    }
}
