//! Follows the source's topics, partitions, topic settings and entries, in rounds. A merge is a round without topics.

use super::entries::EntryRound;
use super::uncopied::EXCLUDE_HINT;
use super::{decide, log};
use crate::api::describe_configs::{DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResource};
use crate::client::{Cluster, Topic};
use crate::mirror::source::{Purpose, Reply, Source};
use crate::mirror::task::Plan;
use crate::mirror::{Cx, copied_settings, is_internal_topic};
use kq_base::collections::CollectMap;
use kq_base::event::Level;
use kq_base::types::{ErrorCode, Millis, TopicId};
use kq_config::excerpt;
use kq_meta::ResourceType;
use kq_meta::controller::mirror::sync::{SourceTopic, decide_mirror_rows, decide_mirrored_topic};
use kq_meta::mirror::{MirroredTopic, State};
use std::collections::{BTreeMap, BTreeSet};

/// The number of topics whose settings one request reads. A round rereads that many known topics, in turn.
const TOPICS_PER_REQUEST: usize = 100;
/// A topic counts as deleted after the source has not listed it for this long. One broker's metadata may lag.
const MISSING_MS_MAX: Millis = 5_000;
/// The pause after a round that has failed, unless the interval is shorter.
const RETRY_MS: Millis = 500;

#[derive(Debug)]
enum Step {
    Topics,
    /// The topics whose settings are yet to be read. They are taken from the end.
    Settings(Vec<Topic>),
    Entries(EntryRound),
}

#[derive(Debug)]
struct Round {
    started_at: Millis,
    /// It reads the settings of every topic, and none that is mirrored has failed so far.
    is_complete: bool,
    step: Step,
}

#[derive(Debug, Default)]
pub(super) struct TopicSync {
    round: Option<Round>,
    next_at: Millis,
    pub synced_at: Option<Millis>,
    /// When the last complete round began.
    complete_at: Option<Millis>,
    /// A promotion waits for a complete round.
    wants_everything: bool,
    /// The last topic whose settings were read again.
    cursor: String,
    missing_since: BTreeMap<String, Millis>,
    /// The rounds are those of a merge.
    is_merging: bool,
    /// The source's topics that the filters selected in the last round, with their ids.
    pub selected: BTreeMap<String, TopicId>,
    /// The entries that the last round has left out, or has left different from the source's.
    pub warnings: Vec<String>,
    problem: Option<String>,
    topic_problems: BTreeMap<String, String>,
}

impl TopicSync {
    pub(crate) fn restart(&mut self) {
        self.round = None;
        self.next_at = Millis::MIN;
    }

    /// Makes the next rounds read the settings of every topic, until one has succeeded.
    pub(crate) fn read_everything(&mut self) {
        self.wants_everything = true;
        self.next_at = Millis::MIN;
    }

    pub(crate) fn has_read_everything_since(&self, at: Millis) -> bool {
        self.complete_at.is_some_and(|began| began >= at)
    }

    pub(crate) fn problems(&self, plan: &Plan) -> impl Iterator<Item = String> {
        let of_topics = self.topic_problems.iter().map(|(name, why)| format!("topic {}: {why}", excerpt(name)));
        let is_running = plan.mirror.state == State::Mirroring || (self.is_merging && plan.mirror.is_merging());
        self.problem.iter().cloned().chain(of_topics).filter(move |_| is_running)
    }

    pub(crate) fn poll(&mut self, cx: &mut Cx<'_, '_>, source: &mut Source, plan: &Plan) {
        if self.is_merging != plan.mirror.is_merging() {
            source.close(cx, |purpose| purpose == Purpose::Topics);
            let is_merging = plan.mirror.is_merging();
            let warnings = std::mem::take(&mut self.warnings);
            *self = TopicSync { is_merging, warnings, synced_at: self.synced_at, ..TopicSync::default() };
            self.restart();
        }
        if plan.mirror.state != State::Mirroring && !self.is_merging {
            if self.round.take().is_some() {
                self.restart();
                source.close(cx, |purpose| purpose == Purpose::Topics);
            }
            return self.missing_since.clear();
        }
        self.wants_everything &= plan.mirror.promotion.is_some();
        if self.round.is_none() && cx.is_due(self.next_at) {
            self.next_at = Millis::MAX;
            self.round = Some(Round { started_at: cx.now, is_complete: self.wants_everything, step: Step::Topics });
        }
        let Some(mut round) = self.round.take() else { return };
        let Some(result) = self.advance(cx, source, plan, &mut round) else {
            self.round = Some(round);
            return;
        };
        if let Some(why) = result.as_ref().err().filter(|_| self.problem.is_none()) {
            log(cx, Level::Warn, "cannot read a mirror's source; trying again", plan, |line| line.field("reason", why));
        }
        self.problem = result.err();
        if !matches!(round.step, Step::Topics) {
            self.synced_at = Some(cx.now);
        }
        if !self.missing_since.is_empty() {
            source.switch_broker(cx, Purpose::Topics);
        }
        if self.problem.is_none() && round.is_complete {
            self.complete_at = Some(round.started_at);
            // Unless another promotion has asked meanwhile.
            self.wants_everything = self.next_at == Millis::MIN;
        }
        let interval_ms = source.settings.sync_interval_ms;
        let is_retry = self.problem.is_some() || self.wants_everything || self.is_merging;
        self.next_at = cx.now + if is_retry { interval_ms.min(RETRY_MS) } else { interval_ms };
        cx.wake_at(self.next_at);
    }

    fn advance(
        &mut self,
        cx: &mut Cx<'_, '_>,
        source: &mut Source,
        plan: &Plan,
        round: &mut Round,
    ) -> Option<Result<(), String>> {
        loop {
            let result = match &mut round.step {
                // The metadata shows that the right cluster answers.
                Step::Topics if self.is_merging => {
                    source.metadata(cx, Purpose::Topics, || Some(Vec::new()))?.map(|_| {
                        round.step = Step::Entries(EntryRound::new(source));
                    })
                }
                Step::Topics => source.metadata(cx, Purpose::Topics, || None)?.map(|cluster| {
                    round.step = Step::Settings(self.on_topics(cx, source, plan, cluster, round.is_complete));
                }),
                Step::Settings(topics) if topics.is_empty() => {
                    round.step = Step::Entries(EntryRound::new(source));
                    Ok(())
                }
                Step::Settings(topics) => {
                    let first = topics.len().saturating_sub(TOPICS_PER_REQUEST);
                    let reply = source
                        .call_any::<DescribeConfigs>(cx, Purpose::Topics, || describe_configs(&topics[first..]))?;
                    let topics = topics.split_off(first);
                    let is_read = reply.and_then(|reply| self.on_settings(cx, source, plan, topics, &reply));
                    is_read.map(|is_read| round.is_complete &= is_read)
                }
                Step::Entries(entries) => {
                    let result = entries.poll(cx, source, plan)?;
                    self.warnings = std::mem::take(&mut entries.warnings);
                    round.is_complete &= entries.is_complete;
                    if self.is_merging && entries.is_complete && result.is_ok() {
                        decide(cx, |controller| {
                            decide_mirror_rows(controller, &plan.name, |mirror, _| {
                                mirror.is_merged = mirror.wants_merge
                            })
                        });
                    }
                    return Some(result);
                }
            };
            if result.is_err() {
                return Some(result);
            }
        }
    }

    /// Pins the cluster, fails the topics that are gone, and returns those whose settings are to be read.
    fn on_topics(
        &mut self,
        cx: &mut Cx<'_, '_>,
        source: &Source,
        plan: &Plan,
        cluster: Cluster,
        wants_all: bool,
    ) -> Vec<Topic> {
        let failed = self.find_failures(cx.now, plan, &cluster);
        let lacks_id = |topic: &MirroredTopic| topic.state == State::Truncating && topic.source_id.is_zero();
        // A topic that is listed again with the same ID was only hidden by the source's ACLs.
        let is_back = |name: &str, topic: &MirroredTopic| {
            let is_listed = |found: &Topic| !found.id.is_zero() && found.id == topic.source_id;
            topic.failure.is_some() && topic.state < State::Stopping && cluster.topics.get(name).is_some_and(is_listed)
        };
        let has_news = plan.topics.iter().any(|(name, topic)| lacks_id(topic) || is_back(name, topic));
        if plan.mirror.source_cluster.is_none() || !failed.is_empty() || has_news {
            decide(cx, |controller| {
                decide_mirror_rows(controller, &plan.name, |mirror, topics| {
                    mirror.source_cluster = mirror.source_cluster.take().or(cluster.id.clone());
                    for (name, topic) in topics.iter_mut().filter(|(_, topic)| topic.state < State::Stopping) {
                        if let Some(found) = cluster.topics.get(name).filter(|_| lacks_id(topic)) {
                            topic.source_id = found.id;
                        }
                        if is_back(name, topic) {
                            topic.failure = None;
                        }
                        let is_same = plan.topics.get(name).is_some_and(|planned| planned.id == topic.id);
                        topic.failure = topic.failure.take().or(failed.get(name).filter(|_| is_same).cloned());
                    }
                })
            });
        }
        for (name, why) in &failed {
            log(cx, Level::Error, "mirroring of a topic has failed", plan, |line| {
                line.field("topic", name).field("reason", why)
            });
        }
        let is_adopted = |topic: &Topic| {
            plan.topics.get(&topic.name).is_some_and(|known| known.is_adopted && known.state == State::Truncating)
        };
        let is_followed = |topic: &Topic| match plan.topics.get(&topic.name) {
            Some(known) => (plan.copies(known) || is_adopted(topic)) && !failed.contains_key(&topic.name),
            None => is_wanted(source, topic) && !plan.leaves_out(&topic.name, topic.id),
        };
        let selected = cluster.topics.values().filter(|topic| is_wanted(source, topic));
        self.selected = selected.map(|topic| (topic.name.clone(), topic.id)).collect_map();
        let followed: Vec<Topic> = cluster.topics.into_values().filter(is_followed).collect();
        let names: BTreeSet<&str> = followed.iter().map(|topic| topic.name.as_str()).collect();
        self.topic_problems.retain(|name, _| names.contains(name.as_str()));
        let first = followed.partition_point(|topic| topic.name <= self.cursor);
        let in_turn = if wants_all { 0..followed.len() } else { first..first + TOPICS_PER_REQUEST };
        self.cursor =
            followed.get(in_turn.end - usize::from(!wants_all)).map(|topic| topic.name.clone()).unwrap_or_default();
        let has_grown = |topic: &Topic| {
            let copy = plan.topics.get(&topic.name).and_then(|known| cx.image().topic_by_id(known.id));
            copy.is_none_or(|copy| copy.partitions.len() < topic.partitions.len())
        };
        let due = followed
            .into_iter()
            .enumerate()
            .filter(|(at, topic)| in_turn.contains(at) || has_grown(topic) || is_adopted(topic));
        due.map(|(_, topic)| topic).filter(|topic| !topic.partitions.is_empty()).collect()
    }

    fn find_failures(&mut self, now: Millis, plan: &Plan, cluster: &Cluster) -> BTreeMap<String, String> {
        let earlier = std::mem::take(&mut self.missing_since);
        let mut failed = BTreeMap::new();
        for (name, topic) in plan.topics.iter().filter(|(_, topic)| plan.copies(topic)) {
            let what = match cluster.topics.get(name) {
                Some(found) if topic.source_id.is_zero() || found.id.is_zero() || found.id == topic.source_id => {
                    continue;
                }
                Some(_) => "was deleted and recreated at the source",
                None if now - *self.missing_since.entry(name.clone()).or_insert(*earlier.get(name).unwrap_or(&now))
                    < MISSING_MS_MAX =>
                {
                    continue;
                }
                None => "was deleted at the source, or the mirror lacks READ and DESCRIBE_CONFIGS on it",
            };
            let hint = "if it was deleted, fail it over to keep the copy, or delete this cluster's read-only copy";
            failed.insert(name.clone(), format!("the topic {what} (hint: {hint})"));
        }
        failed
    }

    /// Creates or updates the copies. Returns whether that has worked for all topics that are being promoted.
    fn on_settings(
        &mut self,
        cx: &mut Cx<'_, '_>,
        source: &Source,
        plan: &Plan,
        topics: Vec<Topic>,
        reply: &Reply<DescribeConfigs>,
    ) -> Result<bool, String> {
        let response = reply.read()?;
        let results: BTreeMap<&str, _> =
            response.results.iter().map(|result| (&*result.resource_name, result)).collect_map();
        let factor = source.settings.replication_factor;
        let wall_clock = cx.wall_clock();
        let mut is_read = true;
        for topic in topics {
            let name = topic.name.clone();
            let code = results
                .get(&*name)
                .map_or(ErrorCode::UnknownTopicOrPartition, |result| ErrorCode::from_code(result.error_code));
            let mut problem =
                (!code.is_none()).then(|| format!("the source refuses to describe its settings with {code}"));
            if let Some(result) = results.get(&*name).filter(|_| code.is_none()) {
                let settings = copied_settings(&result.configs);
                let described = SourceTopic {
                    id: topic.id,
                    partitions: topic.partitions.len() as i32,
                    replication_factor: topic.partitions.first().map_or(1, |partition| partition.replicas.len() as i16),
                    min_isr: settings.min_isr,
                    settings: settings.copied,
                    default_settings: settings.defaults,
                    effective_settings: settings.effective,
                    skipped_settings: settings.skipped,
                    name: topic.name,
                };
                decide(cx, |controller| {
                    decide_mirrored_topic(controller, &plan.name, factor, wall_clock, described).unwrap_or_else(
                        |refusal| {
                            problem = Some(match refusal.code {
                                ErrorCode::TopicAlreadyExists => format!("{EXISTS} ({EXCLUDE_HINT})"),
                                _ => refusal.message,
                            });
                            Vec::new()
                        },
                    )
                });
            }
            let Some(problem) = problem else {
                self.topic_problems.remove(&name);
                continue;
            };
            is_read &= plan.topics.get(&name).is_none_or(|topic| topic.state != State::Promoting);
            if !self.topic_problems.contains_key(&name) {
                log(cx, Level::Warn, "cannot mirror a topic", plan, |line| {
                    line.field("topic", &name).field("reason", &problem)
                });
            }
            self.topic_problems.insert(name, problem);
        }
        Ok(is_read)
    }
}

const EXISTS: &str = "this cluster has another topic of that name, so the source's is not copied";

/// Whether the mirror is to take a topic of its source.
pub(super) fn is_wanted(source: &Source, topic: &Topic) -> bool {
    !topic.internal && !is_internal_topic(&topic.name) && source.settings.topics.matches(&topic.name)
}

fn describe_configs(topics: &[Topic]) -> DescribeConfigsRequest<'static> {
    let resource = |topic: &Topic| DescribeConfigsResource {
        resource_type: ResourceType::Topic.code(),
        resource_name: topic.name.clone().into(),
        configuration_keys: None,
    };
    DescribeConfigsRequest { resources: topics.iter().map(resource).collect(), ..Default::default() }
}
