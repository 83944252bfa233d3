//! The topics and the mirror of each cluster, and which of the two has the latest records.

use super::stored::StoredPlan;
use super::{Clusters, Error, Options, Side, check};
use crate::api::describe_mirrors::{DescribeMirrors, DescribeMirrorsRequest, DescribedMirror};
use crate::api::metadata::{Metadata, MetadataRequest};
use crate::client::{Cluster, Topic};
use crate::mirror::is_internal_topic;
use kq_base::collections::CollectMap;
use kq_base::types::{Millis, Offset, Partition};
use kq_config::excerpt;
use kq_config::mirror::{MirrorSettings, NameFilter};
use std::collections::{BTreeMap, BTreeSet};

/// Writes are stopped only when every partition is at most this far behind, and has had a response this recently.
const SWITCH_LAG_MS_MAX: Millis = 5_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Absent,
    /// The mirror or one of its topics is fenced, or is being truncated.
    Reversing,
    Copying,
    Stopping,
    Stopped,
    /// Stopped, and merged with its source.
    Reversed,
}

pub(crate) struct MirroredTopic {
    pub state: String,
    /// The settings that do not follow the source.
    pub own_settings: Vec<String>,
    /// Where a fenced topic ends, or where the copying of a stopped one has ended.
    pub ends: BTreeMap<Partition, Offset>,
    /// The offsets that are missing, unless the topic has caught up.
    backlog: Option<Offset>,
    missing: Offset,
    failure: Option<String>,
    delay: Option<String>,
}

/// One of the two clusters.
pub(crate) struct Site {
    pub side: Side,
    pub cluster: Cluster,
    pub phase: Phase,
    /// The mirror as a whole is fenced.
    pub is_fenced: bool,
    pub settings: BTreeMap<String, String>,
    pub topics: BTreeMap<String, MirroredTopic>,
    pub promotion_step: Option<String>,
    pub promotion_refusal: Option<String>,
    pub problems: Vec<String>,
    pub plan: Option<StoredPlan>,
    source_cluster: Option<String>,
}

impl Site {
    fn read(clusters: &mut impl Clusters, side: Side, name: &str) -> Result<Site, Error> {
        // The topics come first, so that one that the mirror creates meanwhile is not taken for a local one.
        let cluster = metadata(clusters, side, None)?;
        let answer =
            clusters.call::<DescribeMirrors>(side, None, &DescribeMirrorsRequest { names: vec![name.into()] })?;
        let mut response = answer.read()?;
        check(response.error_code, side, "describe the mirror", response.error_message.as_deref())?;
        let mirror = response.mirrors.pop().unwrap_or_default();
        let text = |text: &Option<kq_base::wire::Str<'_>>| text.as_deref().map(str::to_owned);
        Ok(Site {
            side,
            cluster,
            phase: phase_of(&mirror),
            is_fenced: &*mirror.state == "fenced",
            settings: mirror
                .settings
                .iter()
                .filter_map(|setting| Some((setting.name.to_string(), text(&setting.value)?)))
                .collect_map(),
            topics: topics_of(&mirror),
            promotion_step: text(&mirror.promotion_step),
            promotion_refusal: text(&mirror.promotion_refusal),
            problems: mirror.problems.iter().map(ToString::to_string).collect(),
            // The plan comes last, so that a mirror that has stopped has its own topics listed.
            plan: StoredPlan::read(clusters, side, name)?,
            source_cluster: text(&mirror.source_cluster_id),
        })
    }

    pub(crate) fn topics_in<'s>(&'s self, states: &'s [&str]) -> impl Iterator<Item = &'s str> {
        self.topics.iter().filter(|(_, topic)| states.contains(&topic.state.as_str())).map(|(name, _)| name.as_str())
    }

    pub(crate) fn topic(&self, name: &str) -> Result<&Topic, Error> {
        let missing = || {
            format!(
                "the {} has no topic {name} (hint: if it was deleted, `kq mirror failover -t {name}` on the {} keeps that copy)",
                self.side.name(),
                self.side.other().name()
            )
        };
        self.cluster
            .topics
            .get(name)
            .filter(|topic| !topic.partitions.is_empty())
            .ok_or_else(|| Error::Retry(missing()))
    }

    /// The command that continues a move that has not ended.
    pub(crate) fn unfinished(&self) -> Option<&str> {
        self.plan.as_ref()?.command.as_deref()
    }

    pub(crate) fn is_partial(&self, topic: &str) -> bool {
        self.plan.as_ref().is_some_and(|plan| plan.partial_topics.contains(topic))
    }

    pub(crate) fn is_source_rebuilt(&self) -> bool {
        self.plan.as_ref().is_some_and(|plan| plan.is_source_rebuilt)
    }

    /// Whether the mirror has reached its source.
    pub(crate) fn is_connected(&self) -> bool {
        self.source_cluster.is_some()
    }

    /// Whether `other` has stopped only because an operator lifted its fence, and this cluster has copied records that
    /// it accepted afterwards. This cluster's stop is then the later one.
    fn has_copied_past_fence_of(&self, other: &Site) -> bool {
        let is_lifted = other.phase == Phase::Stopped && !other.is_connected();
        let is_past = |(name, fenced): (&String, &MirroredTopic)| {
            let copy = self.topics.get(name);
            copy.is_some_and(|copy| fenced.ends.iter().any(|(index, end)| copy.ends.get(index) > Some(end)))
        };
        is_lifted && self.phase == Phase::Stopped && self.is_connected() && other.topics.iter().any(is_past)
    }

    /// What holds the mirror up, as the end of a sentence.
    pub(crate) fn delay(&self) -> String {
        let of_topics = || self.topics.values().find_map(|topic| topic.delay.as_ref());
        self.problems.first().or_else(of_topics).map(|why| format!(" ({why})")).unwrap_or_default()
    }

    /// Describes what has to be copied before writes may stop. `lacking` is a topic that has no copy yet.
    pub(crate) fn backlog(&self, lacking: Option<&str>) -> Result<Option<String>, Error> {
        let side = self.side.name();
        if let Some(failure) = self.topics.values().find_map(|topic| topic.failure.as_ref()) {
            let hint = format!("do that on the {side} only, with -b, and repeat this command");
            return Err(Error::Refused(format!("copying to the {side} has stopped at {failure} (hint: {hint})")));
        }
        // A copy that has only just begun shows no lag in time.
        let afresh = |name: &str, topic: &MirroredTopic| {
            (topic.state != "stopped" && self.is_partial(name)).then_some(topic.missing)
        };
        let backlogs: Vec<Offset> =
            self.topics.iter().filter_map(|(name, topic)| topic.backlog.or(afresh(name, topic))).collect();
        Ok(match lacking {
            Some(topic) => {
                Some(format!("creating {topic} on the {side}, whose mirror needs rights to it{}", self.delay()))
            }
            None if backlogs.is_empty() && self.problems.is_empty() => None,
            None if backlogs.iter().all(|offsets| *offsets == 0) => {
                Some(format!("measuring the {side}'s lag{}", self.delay()))
            }
            None => Some(format!("copying {} offsets to the {side}{}", backlogs.iter().sum::<Offset>(), self.delay())),
        })
    }
}

pub(super) struct Survey {
    pub primary: Site,
    pub standby: Site,
    selection: NameFilter,
    own: BTreeSet<String>,
}

impl Survey {
    pub(crate) fn take(clusters: &mut impl Clusters, options: &Options) -> Result<Survey, Error> {
        let name = &options.name;
        let mut standby = Site::read(clusters, Side::Standby, name)?;
        let mut primary = Site::read(clusters, Side::Primary, name)?;
        if standby.phase == Phase::Absent {
            return Err(Error::Refused(format!("the standby has no mirror {}", excerpt(name))));
        }
        if standby.cluster.id == primary.cluster.id {
            return Err(Error::Refused("both addresses lead to the same cluster".to_owned()));
        }
        let has_plans = standby.plan.is_some() && primary.plan.is_some();
        if options.is_rebuilt && primary.phase == Phase::Absent {
            if !has_plans || !matches!(standby.phase, Phase::Stopped | Phase::Reversed) {
                let why = "a rebuilt primary needs a standby that has failed over, and release 0.5.0 on all nodes";
                return Err(Error::Refused(why.to_owned()));
            }
            let shares_origin =
                standby.plan.iter().zip(&primary.plan).any(|(copy, new)| !copy.origins.is_disjoint(&new.origins));
            if !shares_origin && primary.cluster.topics.keys().any(|topic| !is_internal_topic(topic)) {
                let why = "the primary has topics, and none was restored from the cluster that the standby has copied \
                    (hint: check --from)";
                return Err(Error::Refused(why.to_owned()));
            }
            standby.source_cluster = None;
        }
        for (site, other) in [(&standby, &primary), (&primary, &standby)] {
            if let Some(source) = site.source_cluster.as_ref().filter(|id| Some(*id) != other.cluster.id.as_ref()) {
                let side = site.side.name();
                let other = other.side.name();
                return Err(Error::Refused(format!(
                    "mirror {name} on the {side} copies cluster {source}, which is not the {other}"
                )));
            }
        }
        if standby.has_copied_past_fence_of(&primary) {
            primary.phase = Phase::Reversed;
        }
        let selection =
            MirrorSettings::read(&standby.settings).map_err(|error| Error::Refused(error.to_string()))?.topics;
        let own = standby.plan.as_ref().filter(|_| has_plans).map(|plan| plan.topics.clone()).unwrap_or_default();
        for site in [&mut standby, &mut primary] {
            site.topics.retain(|topic, _| !own.contains(topic));
        }
        Ok(Survey { primary, standby, selection, own })
    }

    pub(crate) fn has_plans(&self) -> bool {
        self.primary.plan.is_some() && self.standby.plan.is_some()
    }

    /// The standby's own topics, which no step changes in either cluster.
    pub(crate) fn standby_topics(&self) -> &BTreeSet<String> {
        &self.own
    }

    /// The cluster that has the latest records, and the one that follows it or is about to.
    pub(crate) fn roles(&self, goal: Side) -> Result<(&Site, &Site), Error> {
        use Phase::{Absent, Copying, Reversed, Reversing, Stopped, Stopping};
        let primary = &self.primary;
        let standby = &self.standby;
        let refuse = |why: &str| Err(Error::Refused(why.to_owned()));
        let (active, passive) = match (primary.phase, standby.phase) {
            (Copying, Copying) | (Reversing, Reversing) => {
                return refuse(
                    "each cluster follows the other (hint: run `kq mirror failover` on the one with the latest records)",
                );
            }
            (Stopped | Stopping, Reversed) => {
                return refuse(
                    "the primary has failed over after the standby did, so it may have the latest records (hint: if so, \
                     run `kq mirror switch` against the primary; otherwise delete the mirror on the primary)",
                );
            }
            (Stopped | Stopping, Stopped | Stopping) => {
                return refuse(
                    "both clusters have stopped their mirror, and either may have the latest records (hint: delete the \
                     mirror on the cluster whose own records may be saved and truncated, and run `kq mirror switch` \
                     against the other)",
                );
            }
            (_, Copying) | (Absent | Stopping | Stopped | Reversed, Reversing) => (primary, standby),
            _ => (standby, primary),
        };
        if active.side == goal && active.phase == Reversing {
            let side = goal.name();
            let command = active.unfinished().map_or("that command".to_owned(), |command| format!("`{command}`"));
            return refuse(&format!("a switch away from the {side} is unfinished (hint: repeat {command} first)"));
        }
        match passive.topics_in(&["stopped"]).next().filter(|_| passive.phase == Copying && active.side == goal) {
            Some(topic) => refuse(&format!(
                "{topic} has stopped while the rest of the mirror runs (hint: move all topics with \
                 `kq mirror switch` first)"
            )),
            None => Ok((active, passive)),
        }
    }

    /// The selected topics of `site` that its mirror does not hold: those that `other` has too, and the rest.
    pub(crate) fn own_topics(&self, site: &Site, other: &Site) -> (Vec<String>, Vec<String>) {
        let is_running = !matches!(site.phase, Phase::Stopped | Phase::Reversed);
        let is_own = |name: &&String| {
            let is_selected = self.is_selected(name) || other.topics.contains_key(*name);
            is_selected && !self.own.contains(*name) && !(is_running && site.topics.contains_key(*name))
        };
        site.cluster.topics.keys().filter(is_own).cloned().partition(|name| other.cluster.topics.contains_key(name))
    }

    /// A topic of `source` that `site` has yet to create.
    pub(crate) fn lacking_topic<'s>(&self, site: &Site, source: &'s Site) -> Option<&'s str> {
        let selection = MirrorSettings::read(&site.settings).ok()?.topics;
        let is_lacking = |name: &&str| {
            self.is_selected(name)
                && selection.matches(name)
                && !self.own.contains(*name)
                && !site.topics.contains_key(*name)
        };
        source.cluster.topics.keys().map(String::as_str).find(is_lacking)
    }

    pub(crate) fn is_selected(&self, topic: &str) -> bool {
        !is_internal_topic(topic) && self.selection.matches(topic)
    }
}

/// The metadata of one topic, or of all.
pub(super) fn metadata(clusters: &mut impl Clusters, side: Side, topic: Option<&str>) -> Result<Cluster, Error> {
    let topics = topic
        .map(|name| vec![crate::api::metadata::MetadataRequestTopic { name: Some(name.into()), ..Default::default() }]);
    let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
    let mut cluster = Cluster::default();
    cluster.absorb(&clusters.call::<Metadata>(side, None, &request)?.read()?);
    Ok(cluster)
}

fn phase_of(mirror: &DescribedMirror<'_>) -> Phase {
    let has = |states: &[&str]| mirror.topics.iter().any(|topic| states.contains(&&*topic.state));
    match &*mirror.state {
        "" => Phase::Absent,
        "fenced" => Phase::Reversing,
        "stopped" if has(&["stopping"]) => Phase::Stopping,
        "stopped" => Phase::Stopped,
        "reversed" => Phase::Reversed,
        _ if has(&["fencing", "fenced", "truncating"]) => Phase::Reversing,
        _ => Phase::Copying,
    }
}

fn topics_of(mirror: &DescribedMirror<'_>) -> BTreeMap<String, MirroredTopic> {
    let mut topics = BTreeMap::new();
    for topic in &mirror.topics {
        let name = &topic.name;
        let is_stopped = &*topic.state == "stopped";
        let paused = (&*topic.state == "paused").then_some("it is paused (hint: `kq mirror resume`)");
        let failure = topic.failure.as_deref().or(paused).filter(|_| !is_stopped).map(|why| format!("{name}: {why}"));
        let mut read = MirroredTopic {
            state: topic.state.to_string(),
            own_settings: topic.skipped_settings.iter().map(ToString::to_string).collect(),
            ends: BTreeMap::new(),
            backlog: None,
            missing: 0,
            failure,
            delay: None,
        };
        for partition in &topic.partitions {
            let index = partition.partition_index;
            read.ends.extend(Some((index, partition.copied_offset)).filter(|(_, end)| *end >= 0));
            if is_stopped {
                continue;
            }
            let located = |why: &str| format!("{name}-{index}: {why}");
            read.failure = read.failure.or(partition.failure.as_deref().map(located));
            read.delay = read.delay.or(partition.delay.as_deref().map(located));
            read.missing += (partition.source_end_offset - partition.copied_offset).max(0);
            if ![partition.lag_ms, partition.contact_age_ms].iter().all(|ms| (0..=SWITCH_LAG_MS_MAX).contains(ms)) {
                *read.backlog.get_or_insert(0) += (partition.source_end_offset - partition.copied_offset).max(0);
            }
        }
        topics.insert(name.to_string(), read);
    }
    topics
}
