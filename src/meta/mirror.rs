//! Mirrors and their topics as rows of the metadata tables, and the changes that an operator asks for.

pub mod entries;
mod standby;

use super::MetadataRecord;
use super::codec::fields::{Member, Parsed, Text, parse_flag, row};
use super::image::{Image, Overrides, TopicImage};
use entries::EntryKey;
use kq_base::types::{Millis, Offset, PROMOTED_EPOCH, Partition, TopicId, changes_producers};
use kq_config::mirror::MirrorSettings;
use kq_security::acl::Acl;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// What an AlterMirror request does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum MirrorAction {
    Create = 0,
    Update = 1,
    Pause = 2,
    /// Also retries what has failed.
    Resume = 3,
    /// Stops topics without losing a record, or not at all.
    Promote = 4,
    /// Stops topics without the source.
    Failover = 5,
    Delete = 6,
    /// Makes existing topics read-only, so that they can follow the source. It creates the mirror, or replaces a stopped
    /// one. A failover lifts the fence.
    Fence = 7,
    /// Has a stopped mirror take the last changes to rights, users, quotas and group settings from its fenced source.
    Merge = 8,
    /// Truncates fenced topics where they diverge from the source, and copies from there.
    Reverse = 9,
}

impl MirrorAction {
    pub fn from_code(code: i8) -> Option<MirrorAction> {
        use MirrorAction::*;
        [Create, Update, Pause, Resume, Promote, Failover, Delete, Fence, Merge, Reverse]
            .into_iter()
            .find(|action| *action as i8 == code)
    }
}

pub struct MirrorChange {
    pub name: String,
    pub action: MirrorAction,
    pub settings: Vec<(String, Option<String>)>,
    pub source_settings: Option<Vec<(String, Option<String>)>>,
    /// Empty for the whole mirror.
    pub topics: Vec<String>,
    pub skips: Vec<(String, Partition, Offset)>,
}

/// The state of a topic, in the order of a reversal and a cutover. A mirror is only ever fenced, mirroring, paused or stopped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// Refuses records, while its open transactions end and its leaders commit what they have.
    Fencing = -3,
    /// The ends are recorded, and the records that the source lacks can be saved.
    Fenced,
    /// `ends` has the offsets where the logs diverge. Replicas truncate, and coordinators clamp group offsets.
    Truncating,
    #[default]
    Mirroring,
    Paused,
    /// Still copied, while the controller checks that nothing is left at the source.
    Promoting,
    /// Leaders stop fetching, and commit what they have.
    Stopping,
    /// The ends are recorded. Leaders abort open transactions, and coordinators clamp group offsets.
    Sealing,
    /// Accepts writes.
    Stopped,
}

impl State {
    const NAMES: [(State, &'static str); 9] = [
        (State::Fencing, "fencing"),
        (State::Fenced, "fenced"),
        (State::Truncating, "truncating"),
        (State::Mirroring, "mirroring"),
        (State::Paused, "paused"),
        (State::Promoting, "promoting"),
        (State::Stopping, "stopping"),
        (State::Sealing, "sealing"),
        (State::Stopped, "stopped"),
    ];

    pub fn name(self) -> &'static str {
        State::NAMES[(self as i8 - State::Fencing as i8) as usize].1
    }

    pub fn is_copied(self) -> bool {
        matches!(self, State::Mirroring | State::Promoting)
    }

    pub fn is_in_cutover(self) -> bool {
        matches!(self, State::Fencing | State::Truncating | State::Promoting | State::Stopping | State::Sealing)
    }

    /// Whether the topic is read-only and still has all of its own records.
    pub fn is_fenced(self) -> bool {
        self < State::Truncating
    }

    /// Whether coordinators lower group offsets to the topic's `ends`.
    pub fn clamps_groups(self) -> bool {
        matches!(self, State::Truncating | State::Sealing)
    }
}

impl Text for State {
    const EXPECTED: &'static str = "a mirror state";

    fn to_stored(&self) -> String {
        self.name().to_owned()
    }

    fn from_stored(text: &str) -> Option<State> {
        State::NAMES.into_iter().find(|(_, name)| *name == text).map(|(state, _)| state)
    }
}

/// A promotion in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Promotion {
    /// The mirror stops with its topics.
    pub is_whole: bool,
    /// The topics are complete up to their recorded ends, and the groups are synced once more.
    pub syncs_groups: bool,
}

/// A promotion is stored in two fields: its step, and after it a flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PromotionChange {
    Step { syncs_groups: bool },
    End,
    Whole(bool),
}

impl Member for Option<Promotion> {
    type Change = PromotionChange;

    fn apply(&mut self, change: &PromotionChange) {
        let old = *self;
        *self = match *change {
            PromotionChange::Step { syncs_groups } => {
                Some(Promotion { is_whole: old.is_some_and(|old| old.is_whole), syncs_groups })
            }
            PromotionChange::End => None,
            PromotionChange::Whole(is_whole) => old.map(|old| Promotion { is_whole, ..old }),
        };
    }

    fn changes(&self) -> Vec<PromotionChange> {
        let Some(Promotion { is_whole, syncs_groups }) = *self else { return Vec::new() };
        let mut changes = vec![PromotionChange::Step { syncs_groups }];
        changes.extend(is_whole.then_some(PromotionChange::Whole(true)));
        changes
    }

    fn encode(change: &PromotionChange) -> (String, Option<String>) {
        let (suffix, value) = match *change {
            PromotionChange::Step { syncs_groups } => ("", Some(if syncs_groups { "groups" } else { "records" })),
            PromotionChange::End => ("", None),
            PromotionChange::Whole(is_whole) => (".whole", is_whole.then_some("")),
        };
        (suffix.to_owned(), value.map(str::to_owned))
    }

    fn decode(suffix: &str, value: Option<&str>) -> Option<Parsed<PromotionChange>> {
        Some(match (suffix, value) {
            ("", Some("records")) => Ok(PromotionChange::Step { syncs_groups: false }),
            ("", Some("groups")) => Ok(PromotionChange::Step { syncs_groups: true }),
            ("", Some(_)) => Err("a promotion step"),
            ("", None) => Ok(PromotionChange::End),
            (".whole", _) => parse_flag(value).map(PromotionChange::Whole),
            _ => return None,
        })
    }
}

row! {
    /// The client settings with which a mirror connects to its source. They include secrets.
    struct MirrorSource, enum MirrorSourceField {
        settings: Overrides => Setting(""),
    }
}

row! {
    /// What a mirror has last seen of its source's ACLs, users, quotas and group settings.
    struct MirroredAcls, enum MirroredAclField {
        /// The ACLs that the mirror has created or adopted, and so may delete.
        acls: BTreeSet<Acl> => Acl(""),
        /// The source's fingerprints of the other entries that it has created or adopted.
        copied: BTreeMap<EntryKey, String> => Copied("copied."),
        /// The source's fingerprints of the entries that this cluster had already.
        seen: BTreeMap<EntryKey, String> => Seen("seen."),
        /// What the standby had for itself when its mirror stopped. The primary has the names too, and copies none of it.
        standby_topics: BTreeMap<String, TopicId> => StandbyTopic("standby.topic."),
        standby_entries: BTreeSet<EntryKey> => StandbyEntry("standby.entry."),
        /// The standby had more entries of its own than are listed.
        has_unlisted_entries: bool => UnlistedEntries("standby.unlisted"),
    }
}

row! {
    struct Mirror, enum MirrorField {
        state: State => State("state"),
        /// Distinguishes the mirror from an earlier one of the same name.
        created_at: Millis => CreatedAt("created.at"),
        settings: Overrides => Setting("setting."),
        source_cluster: Option<String> => SourceCluster("source.cluster.id"),
        /// The number of promotions that have begun, which identifies the last one.
        promotions: i32 => Promotions("promotions"),
        promotion: Option<Promotion> => Promotion("promotion"),
        /// Why the last promotion was refused.
        refusal: Option<String> => Refusal("refusal"),
        /// [`MirrorAction::Merge`] was requested, and has been done.
        wants_merge: bool => WantsMerge("merge.wanted"),
        is_merged: bool => Merged("merge.done"),
        /// Identifies the last command that has moved the writes. The requests of earlier ones are refused.
        switch_epoch: Option<i64> => SwitchEpoch("switch.epoch"),
        /// The command that continues it, while it is unfinished.
        switch_command: Option<String> => SwitchCommand("switch.command"),
        /// It moves the writes to this cluster.
        is_switch_goal: bool => SwitchGoal("switch.goal"),
        /// This cluster is not promoted in this epoch, so the other one may accept writes again.
        is_switch_aborted: bool => SwitchAborted("switch.aborted"),
        /// This is the primary's mirror, which copies the standby.
        is_primary: bool => Primary("primary"),
        /// A failback or a switch has created the mirror, so this cluster had the topics first. Unlike `is_primary`,
        /// this does not depend on the cluster to which later commands connect.
        is_reverse: bool => Reverse("reverse"),
        /// The source was restored from its bucket after this mirror had stopped.
        is_source_rebuilt: bool => SourceRebuilt("source.rebuilt"),
    }
}

impl Mirror {
    pub fn is_merging(&self) -> bool {
        self.state == State::Stopped && self.wants_merge && !self.is_merged
    }

    /// The records that store this as the mirror `name`.
    pub fn records(&self, image: &Image, name: &str) -> Vec<MetadataRecord> {
        image.tables().mirrors.replace(name, self)
    }
}

row! {
    /// The row outlives its topic, so that a promoted topic that is deleted does not come back from the source.
    struct MirroredTopic, enum MirroredTopicField {
        mirror: String => Mirror("mirror"),
        id: TopicId => Id("id"),
        /// Zero if the source has no topic ids.
        source_id: TopicId => SourceId("source.id"),
        state: State => State("state"),
        /// The number of times that the topic was resumed after a failure. Failures of earlier attempts are void.
        attempt: i32 => Attempt("attempt"),
        /// The wall-clock time at which this attempt began, or at which a cutover ended it. No tombstone from before it
        /// counts as missed.
        attempt_at: Millis => AttemptAt("attempt.at"),
        failure: Option<String> => Failure("failure"),
        failures: BTreeMap<Partition, String> => PartitionFailure("failure."),
        /// Offsets at which the operator lets partitions continue.
        skips: BTreeMap<Partition, Offset> => Skip("skip."),
        /// Where copying ends, once a cutover has determined it.
        ends: BTreeMap<Partition, Offset> => End("end."),
        /// The source's last known end offsets when copying ended.
        source_ends: BTreeMap<Partition, Offset> => SourceEnd("source.end."),
        /// The cutover is a promotion, so the source should not grow any more.
        is_promoted: bool => Promoted("promoted"),
        /// The settings that the mirror has set, and the source's overrides that it has not.
        copied_settings: Vec<String> => CopiedSettings("settings.copied"),
        skipped_settings: Vec<String> => SkippedSettings("settings.skipped"),
        /// The settings that this cluster keeps, whatever the source has.
        own_settings: Vec<String> => OwnSettings("settings.own"),
        /// The own settings that a reversal has added. They follow again once the source keeps as many records.
        held_settings: BTreeSet<String> => HeldSetting("settings.held."),
        /// The defaults that a reversal replaces with overrides. One that still has this value is removed at the cutover.
        temporary_settings: Overrides => TemporarySetting("settings.temporary."),
        /// The topic existed before its mirror, and its settings have yet to be compared with the source's.
        is_adopted: bool => Adopted("adopted"),
        /// The logs are emptied, instead of being truncated at their `ends`.
        is_copied_afresh: bool => CopiedAfresh("afresh"),
        /// It was failed over while its mirror went on, so its source may have gone on too.
        is_stopped_alone: bool => StoppedAlone("stopped.alone"),
        /// The new logs have yet to catch up. The old ones stay set aside and in the bucket, and `ends` limits the groups.
        is_replacing: bool => Replacing("replacing"),
        /// The wall-clock time since which the logs have superseded their backups from before the reversal.
        replaced_at: Option<Millis> => ReplacedAt("replaced.at"),
        /// The source's log start offsets that its groups have passed, if the topic's trims are routine.
        trims: BTreeMap<Partition, Offset> => Trim("trim."),
        /// The last offsets that such a trim has removed before they were copied.
        gaps: BTreeMap<Partition, Range<Offset>> => Gap("gap."),
    }
}

impl MirroredTopic {
    /// The records that store this for the topic `name`.
    pub fn records(&self, image: &Image, name: &str) -> Vec<MetadataRecord> {
        image.tables().mirrored_topics.replace(name, self)
    }

    /// The offset to which a partition is being truncated. Nothing is truncated before the source is known to have the
    /// topic, and its settings are copied.
    pub fn truncation(&self, index: Partition) -> Option<Offset> {
        let end = self
            .ends
            .get(&index)
            .filter(|_| self.state == State::Truncating && !self.source_id.is_zero() && !self.is_adopted)?;
        Some(if self.is_copied_afresh { 0 } else { *end })
    }

    /// Notes that the logs have everything that their source had a moment ago.
    pub fn finish_replacing(&mut self, wall_clock: Millis) {
        if std::mem::take(&mut self.is_replacing) {
            self.replaced_at = Some(wall_clock);
            self.ends.retain(|_, _| self.state != State::Mirroring);
        }
    }

    /// The failure of the topic, or of its first failed partition.
    pub fn first_failure(&self) -> Option<String> {
        let of_partition = || self.failures.first_key_value().map(|(index, why)| format!("partition {index}: {why}"));
        self.failure.clone().or_else(of_partition)
    }
}

impl Image {
    pub fn mirror(&self, name: &str) -> Option<Mirror> {
        self.tables().mirrors.get(name).cloned()
    }

    pub fn mirrors(&self) -> impl Iterator<Item = (&str, Mirror)> {
        self.tables().mirrors.iter().map(|(name, row)| (name.as_str(), row.clone()))
    }

    /// The client settings for a mirror's source, with their secrets.
    pub fn mirror_source(&self, mirror: &str) -> &Overrides {
        &self.tables().mirror_sources.get_or_default(mirror).settings
    }

    /// The ACLs that a mirror has created.
    pub fn mirrored_acls(&self, mirror: &str) -> &BTreeSet<Acl> {
        &self.tables().mirrored_acls.get_or_default(mirror).acls
    }

    /// The row with this topic name. Its topic may have been deleted since.
    pub fn mirrored_row(&self, topic: &str) -> Option<MirroredTopic> {
        self.tables().mirrored_topics.get(topic).cloned()
    }

    /// The row of an existing topic.
    pub fn mirrored_row_of(&self, id: TopicId) -> Option<&MirroredTopic> {
        self.tables().mirrored_topics.get(&self.topic_by_id(id)?.name).filter(|row| row.id == id)
    }

    /// The rows of a mirror, also those of deleted topics.
    pub fn mirrored_rows<'a>(&'a self, mirror: &'a str) -> impl Iterator<Item = (&'a str, MirroredTopic)> {
        let own = self.tables().mirrored_topics.iter().filter(move |(_, row)| row.mirror == mirror);
        own.map(|(name, row)| (name.as_str(), row.clone()))
    }

    /// The existing topics of a mirror.
    pub fn mirrored_topics<'a>(&'a self, mirror: &'a str) -> impl Iterator<Item = (&'a TopicImage, MirroredTopic)> {
        self.mirrored_rows(mirror).filter_map(|(_, row)| Some((self.topic_by_id(row.id)?, row)))
    }

    /// The name of a mirror that copies this topic as soon as it finds it at its source.
    pub fn mirror_selecting(&self, topic: &str) -> Option<&str> {
        let promoted_by = self.mirrored_row(topic).filter(|row| row.is_promoted).map(|row| row.mirror);
        let selects = |(name, mirror): &(&str, Mirror)| {
            mirror.state != State::Stopped
                && promoted_by.as_deref() != Some(*name)
                && MirrorSettings::read(&mirror.settings).is_ok_and(|settings| settings.topics.matches(topic))
        };
        self.mirrors().find(selects).map(|(name, _)| name)
    }

    /// Whether a mirror writes this topic, so that no client may.
    pub fn is_mirrored(&self, topic: &str) -> bool {
        self.mirror_state(topic).is_some()
    }

    /// The number of topics that release 0.3.0 would take for writable, or whose producers it would confuse.
    pub(crate) fn reversed_topics(&self) -> usize {
        let is_reversed = |topic: &&TopicImage| {
            let epoch = topic.partitions.first().map_or(0, |partition| partition.leader_epoch);
            let is_held = |state| state < State::Mirroring || epoch >= PROMOTED_EPOCH;
            changes_producers(PROMOTED_EPOCH, epoch) || self.mirror_state(&topic.name).is_some_and(is_held)
        };
        self.topics().filter(is_reversed).count()
    }

    /// The state of a topic that no client may write.
    pub fn mirror_state(&self, topic: &str) -> Option<State> {
        // An incomplete row protects its topic too.
        let row = self.tables().mirrored_topics.get_or_default(topic);
        let is_current = !row.id.is_zero() && self.topic(topic).is_some_and(|topic| topic.id == row.id);
        Some(row.state).filter(|state| is_current && *state != State::Stopped)
    }
}

/// Whether a source's topic is another than the one that was copied. A source without topic ids cannot show that.
pub fn is_recreated(copied: TopicId, listed: TopicId) -> bool {
    !copied.is_zero() && !listed.is_zero() && copied != listed
}

/// The message of the POLICY_VIOLATION that a change to a mirrored topic gets.
pub fn read_only_message(topic: &str) -> String {
    format!(
        "Topic {topic} is a mirror of another cluster's topic, and is read-only until `kq mirror promote`, \
         or a failback or switch to this cluster."
    )
}
