//! The stored plan of a failback or a switch, which keeps the two clusters from both accepting writes.
//!
//! Each command begins an epoch in both clusters. Within it, the goal is either promoted or records an abort, and only
//! after that abort is the other cluster's fence lifted. A request of an earlier epoch is refused, however late it is.

use super::sync::decide_mirror_rows;
use super::{cancel_promotion, decide_mirror_change, refuse};
use crate::controller::ControllerContext;
use crate::mirror::entries::EntryKey;
use crate::mirror::{Mirror, MirrorAction, MirrorChange, State};
use crate::{Image, MetadataRecord, Refusal};
use kq_base::collections::CollectMap;
use kq_base::types::{ErrorCode, Millis, TopicId};
use kq_config::excerpt;
use std::collections::{BTreeMap, BTreeSet};

pub enum SwitchStep {
    Begin(Beginning),
    /// With the topics that the other cluster has fenced.
    Promote(BTreeSet<String>),
    Abort,
    LiftFence,
    End,
    /// For fenced topics: the time from which the other cluster has records that they lack.
    RecordCutovers(Vec<(String, Millis)>),
}

pub struct Beginning {
    pub command: String,
    pub is_goal: bool,
    /// For the primary: the topics and entries that are the standby's own.
    pub left: Option<(BTreeSet<String>, BTreeSet<EntryKey>)>,
    /// For the standby: the id of a primary that was rebuilt.
    pub rebuilt_source: Option<String>,
}

pub fn decide_switch_step(
    cx: &ControllerContext,
    wall_clock: Millis,
    (name, epoch): (&str, i64),
    step: SwitchStep,
) -> Result<Vec<MetadataRecord>, Refusal> {
    let image = cx.image();
    let missing =
        || Refusal::new(ErrorCode::ResourceNotFound, format!("There is no mirror named '{}'.", excerpt(name)));
    let mut mirror = image.mirror(name).ok_or_else(missing)?;
    let is_current = match &step {
        SwitchStep::Begin(_) if mirror.switch_epoch < Some(epoch) => true,
        SwitchStep::Begin(begun) => mirror.switch_epoch == Some(epoch) && mirror.is_switch_goal == begun.is_goal,
        _ => mirror.switch_epoch == Some(epoch),
    };
    if !is_current {
        return Err(refuse("Another failback or switch has taken over from this one.".to_owned()));
    }
    let whole = |action| {
        let (settings, source_settings, topics, skips) = Default::default();
        let change = MirrorChange { name: name.to_owned(), action, settings, source_settings, topics, skips };
        decide_mirror_change(cx, wall_clock, change)
    };
    let mut records = match step {
        SwitchStep::Begin(beginning) => begin_switch(image, (name, epoch), &mut mirror, beginning)?,
        SwitchStep::Promote(_) if mirror.is_switch_aborted || !mirror.is_switch_goal => {
            return Err(refuse("The switch was aborted.".to_owned()));
        }
        SwitchStep::Promote(fenced) => {
            let mut topics = image.mirrored_topics(name);
            if let Some((topic, _)) =
                topics.find(|(topic, row)| row.state < State::Stopping && !fenced.contains(&topic.name))
            {
                let message = format!("Topic '{}' is not fenced in the other cluster yet.", topic.name);
                return Err(Refusal::new(ErrorCode::UnknownTopicOrPartition, message));
            }
            whole(MirrorAction::Promote)?
        }
        SwitchStep::Abort if mirror.state == State::Stopped => {
            // The error is retriable, so that the command looks at both clusters again.
            return Err(Refusal::new(ErrorCode::RequestTimedOut, "The mirror has been promoted meanwhile."));
        }
        SwitchStep::Abort => {
            return Ok(decide_mirror_rows(cx, name, |mirror, topics| {
                mirror.is_switch_aborted = true;
                mirror.switch_command = None;
                if mirror.promotion.is_some() {
                    cancel_promotion(mirror, topics, "the switch was aborted");
                }
            }));
        }
        SwitchStep::RecordCutovers(cutovers) => {
            let cutovers: BTreeMap<String, Millis> = cutovers.into_iter().collect_map();
            return Ok(decide_mirror_rows(cx, name, |_, topics| {
                for (topic, row) in topics.iter_mut().filter(|(_, row)| row.state == State::Fenced) {
                    if let Some(&at) = cutovers.get(topic.as_str()) {
                        row.attempt_at = at.min(wall_clock);
                    }
                }
            }));
        }
        SwitchStep::LiftFence if mirror.state == State::Fenced => {
            // The other cluster still copies this one, so this is no failover: the mirror counts as reversed.
            mirror.wants_merge = true;
            mirror.is_merged = true;
            mirror.switch_command = None;
            whole(MirrorAction::Failover)?
        }
        SwitchStep::LiftFence | SwitchStep::End => {
            mirror.switch_command = None;
            Vec::new()
        }
    };
    records.extend(mirror.records(image, name));
    Ok(records)
}

fn begin_switch(
    image: &Image,
    (name, epoch): (&str, i64),
    mirror: &mut Mirror,
    Beginning { command, is_goal, left, rebuilt_source }: Beginning,
) -> Result<Vec<MetadataRecord>, Refusal> {
    if mirror.switch_epoch.replace(epoch) != Some(epoch) {
        mirror.switch_command = Some(command);
        mirror.is_switch_goal = is_goal;
        mirror.is_switch_aborted = false;
    }
    if let Some(source) = rebuilt_source {
        if mirror.state != State::Stopped {
            return Err(refuse("The mirror has not stopped. Fail it over first.".to_owned()));
        }
        // A backup's rights are older than those here, and a merge would bring back revoked ones.
        mirror.wants_merge = true;
        mirror.is_merged = true;
        mirror.source_cluster = Some(source);
        mirror.is_source_rebuilt = true;
    }
    let was_primary = std::mem::replace(&mut mirror.is_primary, left.is_some());
    let rows = &image.tables().mirrored_acls;
    let mut row = rows.get_or_default(name).clone();
    match left.or(was_primary.then(Default::default)) {
        Some((topics, entries)) => {
            row.standby_topics = topics.into_iter().map(|topic| (topic, TopicId::ZERO)).collect_map();
            row.standby_entries = entries;
        }
        // A topic may have been excluded since the failover, and the fence drops its row.
        None if mirror.state == State::Stopped => row.standby_topics = image.standby_topics(name, mirror),
        None => {}
    }
    Ok(rows.replace(name, &row))
}
