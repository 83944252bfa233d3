//! Refuses a move that would let a stale or unrelated topic take the place of a live one.

use super::divergence::Logs;
use super::survey::{Phase, Site, Survey};
use super::{Clusters, Divergence, Error, Options, Side};

/// Refuses to move the writes to a copy that has stopped on its own while its source went on.
pub(super) fn check_stopped_topics(
    clusters: &mut impl Clusters,
    active: &Site,
    passive: &Site,
    mirror: &str,
) -> Result<(), Error> {
    for topic in passive.topics_in(&["stopped"]).filter(|topic| active.cluster.topics.contains_key(*topic)) {
        let logs = Logs::read(clusters, passive, active, topic)?;
        for index in logs.partitions() {
            if logs.divergence(clusters, index)?.saved() > 0 {
                let old = active.side.name();
                let new = passive.side.name();
                return Err(Error::Refused(format!(
                    "{topic} has stopped on the {new}, and lacks records that it has on the {old} (hint: leave both as \
                     they are with `kq mirror update {mirror} --exclude-topics` on the standby)"
                )));
            }
        }
    }
    Ok(())
}

/// Refuses a switch while the mirror cannot copy a topic, because the standby has another of that name.
pub(super) fn check_names(survey: &Survey, mirror: &str) -> Result<(), Error> {
    let is_shared = |topic: &&String| survey.is_selected(topic) && survey.primary.cluster.topics.contains_key(*topic);
    match survey.standby_topics().iter().find(is_shared).filter(|_| survey.standby.phase == Phase::Copying) {
        None => Ok(()),
        Some(topic) => Err(Error::Refused(format!(
            "the standby has a topic {topic} of its own, so it has no copy of the primary's \
             (hint: leave both as they are with `kq mirror update {mirror} --exclude-topics`)"
        ))),
    }
}

/// Refuses to truncate a log in favour of a copy that was incomplete when it stopped, unless the operator has named it.
pub(super) fn check_partial_copies(active: &Site, found: &[Divergence], options: &Options) -> Result<(), Error> {
    let is_at_risk = |found: &&Divergence| found.saved() > 0 && active.is_partial(&found.topic);
    let Some(Divergence { topic, .. }) =
        found.iter().filter(is_at_risk).find(|found| !options.replaced.contains(&found.topic))
    else {
        return Ok(());
    };
    let name = &options.name;
    let new = active.side.name();
    let old = active.side.other().name();
    let otherwise = match active.side {
        Side::Standby => format!("`kq mirror update {name} --exclude-topics` leaves both as they are"),
        Side::Primary => "to keep the standby's, delete the mirror on the primary, and repeat this command".to_owned(),
    };
    Err(Error::Refused(format!(
        "{topic} on the {new} stopped before its mirror did or before it was complete, and lacks records that the {old} has \
         (hint: `--replace {topic}` saves those and goes on; {otherwise})"
    )))
}
