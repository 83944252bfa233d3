//! Computes the effects of one member's request in steps: subscription, regular expressions, group epoch, target
//! assignment and reconciliation. The steps only produce records and do not modify the group.

use super::assign::{Assignor, Subscriber};
use super::member::{JOIN_EPOCH, Member, Partitions, STATIC_LEAVE_EPOCH};
use super::reconcile::Reconcile;
use super::record::{Current, Record, Resolved};
use super::regex;
use super::soft::{SeenVersions, Timer};
use super::state::State;
use crate::counts::{add, add_all, sub, sub_all};
use crate::{Cx, Refusal, Topics};
use kq_base::types::{Epoch, ErrorCode, TopicId};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// Minimum interval between refreshes of resolved regular expressions. Apache Kafka has the same limit.
const REFRESH_INTERVAL_MS_MIN: i64 = 10_000;
/// Minimum time since the group's last resolution before a new regular expression is resolved. This bounds the cost of
/// a client that keeps changing its expression.
const RESOLVE_INTERVAL_MS_MIN: i64 = 1_000;

/// The pending changes from one member's request.
pub(super) struct MemberUpdate<'a> {
    state: &'a State,
    cx: &'a Cx<'a>,
    seen: &'a SeenVersions,
    /// Records produced so far.
    pub records: Vec<Record>,
    /// Changes to member deadlines.
    pub timers: Vec<(String, Timer)>,
    /// The topic metadata versions seen after this request.
    pub new_seen: SeenVersions,
    /// The entry being replaced: the member itself or the previous static member. `None` for a new member.
    pub old: Option<&'a Member>,
    /// The member before this request, under its current id.
    base: Member,
    /// The updated member.
    pub member: Member,
    resolved: Cow<'a, BTreeMap<String, Resolved>>,
    /// The group epoch, including any bump by this request.
    pub epoch: Epoch,
    subscription_changed: bool,
    bump_epoch: bool,
}

impl<'a> MemberUpdate<'a> {
    /// Starts an update for an existing or new member.
    pub(crate) fn new(state: &'a State, cx: &'a Cx<'a>, seen: &'a SeenVersions, id: &str) -> Self {
        let old = state.members.get(id);
        let base = old.cloned().unwrap_or_else(|| Member::new(id));
        MemberUpdate {
            state,
            cx,
            seen,
            records: Vec::new(),
            timers: Vec::new(),
            new_seen: seen.clone(),
            old,
            member: base.clone(),
            base,
            resolved: Cow::Borrowed(&state.resolved),
            epoch: state.epoch,
            subscription_changed: false,
            // Epoch 0 means "joining", so always move past it, whatever the subscription.
            bump_epoch: state.epoch == 0,
        }
    }

    /// Replaces the static member `old`. The new member id inherits its target assignment and partitions.
    pub(crate) fn replace(&mut self, old: &'a Member) {
        let id = self.member.id.clone();
        self.base = Member { id: id.clone(), epoch: JOIN_EPOCH, previous_epoch: JOIN_EPOCH, ..old.clone() };
        self.member = self.base.clone();
        self.old = Some(old);
        self.records.extend(member_tombstones(&old.id));
        self.timers.push((old.id.clone(), Timer::Removed));
        self.records.push(Record::Member(id.clone(), Some(Box::new(self.base.clone()))));
        self.records.push(Record::Target(id.clone(), Some(self.state.target(&old.id).clone())));
        self.records.push(Record::Current(id, Some(Current::from(&self.base))));
    }

    /// Runs all steps. `owned` holds the partitions that the member reports as owned.
    ///
    /// # Errors
    /// `INVALID_REGULAR_EXPRESSION`, or `FENCED_MEMBER_EPOCH` for a member in an unknown state.
    pub(crate) fn run(&mut self, owned: Option<&Partitions>) -> Result<(), Refusal> {
        self.write_member();
        self.write_regexes()?;
        self.write_epoch();
        let (target_epoch, target) = self.write_target();
        self.reconcile(target_epoch, &target, owned)
    }

    /// Writes the member's metadata record if it changed.
    pub(crate) fn write_member(&mut self) {
        if self.member != self.base {
            self.records.push(Record::Member(self.member.id.clone(), Some(Box::new(self.member.clone()))));
        }
        if self.member.topic_names != self.base.topic_names {
            self.subscription_changed = true;
            self.bump_epoch = true;
        }
    }

    /// Resolves the member's regular expression, and periodically refreshes all those of the group.
    pub(crate) fn write_regexes(&mut self) -> Result<(), Refusal> {
        let changed = self.member.topic_regex != self.base.topic_regex;
        let mut regexes = Cow::Borrowed(&self.state.regexes);
        if changed {
            let counts = regexes.to_mut();
            self.base.regex().into_iter().for_each(|regex| sub(counts, regex));
            self.member.regex().into_iter().for_each(|regex| add(counts, regex));
            self.subscription_changed = true;
            if let Some(left) = self.base.regex() {
                // The member loses the old expression's topics even while the new expression is unresolved.
                self.bump_epoch = true;
                if !regexes.contains_key(left) {
                    self.records.push(Record::Regex(left.to_owned(), None));
                    self.resolved.to_mut().remove(left);
                }
            }
            match self.member.regex() {
                Some(regex) if self.resolved.contains_key(regex) => self.bump_epoch = true,
                Some(regex) => {
                    regex::compile(regex)?;
                }
                None => self.bump_epoch = true,
            }
        }
        let unresolved = regexes.keys().any(|regex| !self.resolved.contains_key(regex));
        if regexes.is_empty() || !self.is_time_to_resolve(unresolved) {
            return Ok(());
        }
        let version = self.cx.topics.version();
        let now = self.cx.now;
        let is_same_metadata = self.seen.patterns.is_some_and(|(seen, _)| seen == version);
        let refresh = i64::from(self.cx.settings.consumer.regex_refresh_interval_ms);
        let is_old = self.seen.patterns.is_none_or(|(_, at)| now >= at + refresh);
        for regex in regexes.keys() {
            let known = self.resolved.get(regex);
            if known.is_some() && is_same_metadata && !is_old {
                continue;
            }
            // A stored expression that does not compile (another broker's syntax) matches nothing.
            let topics = regex::compile(regex).map(|regex| regex::resolve(&regex, self.cx.topics)).unwrap_or_default();
            let has_changed = known.is_none_or(|known| known.topics != topics);
            if has_changed || is_old {
                self.bump_epoch |= has_changed && !(known.is_none() && topics.is_empty());
                self.subscription_changed |= has_changed && self.member.regex() == Some(regex);
                let resolved = Resolved { topics, version: version as i64, timestamp: now };
                self.records.push(Record::Regex(regex.clone(), Some(resolved.clone())));
                self.resolved.to_mut().insert(regex.clone(), resolved);
            }
        }
        self.new_seen.patterns = Some((version, now));
        Ok(())
    }

    fn is_time_to_resolve(&self, unresolved: bool) -> bool {
        let Some((version, at)) = self.seen.patterns else { return true };
        let age = self.cx.now - at;
        let refresh = i64::from(self.cx.settings.consumer.regex_refresh_interval_ms);
        (unresolved && age >= RESOLVE_INTERVAL_MS_MIN)
            || (version != self.cx.topics.version() && age >= REFRESH_INTERVAL_MS_MIN)
            || age >= refresh
    }

    /// Bumps the group epoch if the subscriptions or a subscribed topic changed.
    pub(crate) fn write_epoch(&mut self) {
        let version = self.cx.topics.version();
        if !self.bump_epoch && self.seen.metadata == Some(version) {
            return;
        }
        self.new_seen.metadata = Some(version);
        let hash = self.metadata_hash();
        if self.bump_epoch || hash != self.state.metadata_hash {
            self.epoch = self.state.epoch.saturating_add(1);
            self.records.push(Record::Epoch(Some((self.epoch, hash))));
        }
        if self.state.has_partition_metadata {
            self.records.push(Record::PartitionMetadata(false));
        }
    }

    /// The hash of the group's topics after this request. A member that joins others with its topics changes nothing.
    fn metadata_hash(&self) -> i64 {
        if self.seen.metadata == Some(self.cx.topics.version())
            && matches!(self.resolved, Cow::Borrowed(_))
            && self.old.is_none()
            && self.state.is_subscription_shared(&self.member, 0)
        {
            return self.state.metadata_hash;
        }
        let mut names = self.state.names.clone();
        let mut regexes = self.state.regexes.clone();
        sub_all(&mut names, &self.base.topic_names);
        add_all(&mut names, &self.member.topic_names);
        self.base.regex().into_iter().for_each(|regex| sub(&mut regexes, regex));
        self.member.regex().into_iter().for_each(|regex| add(&mut regexes, regex));
        State::hash(&names, &regexes, &self.resolved, self.cx.topics)
    }

    /// Computes the target assignment for the group epoch, unless it exists or the assignment interval has not elapsed
    /// (KIP-1263). Returns the assignment epoch and this member's target.
    pub(crate) fn write_target(&mut self) -> (Epoch, Partitions) {
        let last = self.old.map(|old| self.state.target(&old.id)).cloned().unwrap_or_default();
        if self.state.target_epoch >= self.epoch || is_within_assignment_interval(self.state, self.cx) {
            return (self.state.target_epoch, last);
        }
        let others = self.state.members.values().filter(|member| self.old.is_none_or(|old| old.id != member.id));
        let members: Vec<&Member> = others.chain([&self.member]).collect();
        let mut subscriptions = Subscriptions::new(self.cx.topics, &self.resolved);
        let subscribers: Vec<Subscriber<'_>> = members
            .iter()
            .map(|member| Subscriber {
                id: &member.id,
                instance_id: member.instance_id.as_deref(),
                topics: subscriptions.of(member),
                current: if member.id == self.member.id { &last } else { self.state.target(&member.id) },
            })
            .collect();
        let targets = self.assignor().assign(&subscribers, &subscriptions.counts);
        let mut own = Partitions::new();
        for (member, target) in members.iter().zip(targets) {
            let is_own = member.id == self.member.id;
            // A replaced member's target has already been written under its new id.
            let written = match is_own && self.old.is_some_and(|old| old.id != member.id) {
                true => Some(&last),
                false => self.state.targets.get(&member.id),
            };
            if is_own {
                own.clone_from(&target);
            }
            if written != Some(&target) {
                self.records.push(Record::Target(member.id.clone(), Some(target)));
            }
        }
        self.records.push(Record::TargetEpoch(Some((self.epoch, self.cx.now))));
        (self.epoch, own)
    }

    /// The assignor that most members request. Ties go to the first one in the settings.
    fn assignor(&self) -> Assignor {
        let mut counts = self.state.assignors.clone();
        self.base.assignor.iter().for_each(|name| sub(&mut counts, name));
        self.member.assignor.iter().for_each(|name| add(&mut counts, name));
        preferred(&counts, &self.cx.settings.consumer.assignors)
    }

    /// Moves the member one step towards its target assignment.
    ///
    /// # Errors
    /// `FENCED_MEMBER_EPOCH` for a member in an unknown state.
    pub(crate) fn reconcile(
        &mut self,
        target_epoch: Epoch,
        target: &Partitions,
        owned: Option<&Partitions>,
    ) -> Result<(), Refusal> {
        if !self.subscription_changed && self.member.is_reconciled_to(target_epoch) {
            return Ok(());
        }
        // Only the member's own topics matter, which are far fewer than a large subscription.
        let matched = self.member.regex().and_then(|regex| self.resolved.get(regex));
        let is_subscribed = |name: &str| {
            self.member.topic_names.contains(name) || matched.is_some_and(|matched| matched.topics.contains(name))
        };
        let own = target.keys().chain(self.member.assigned.keys()).copied();
        let topics = own.filter(|topic| self.cx.topics.name_of(*topic).is_some_and(is_subscribed)).collect();
        let is_taken = |topic: TopicId, partition: i32| {
            let owner = self.state.owners.get(&(topic, partition));
            owner.is_some_and(|owner| *owner != self.member.id && self.old.is_none_or(|old| old.id != *owner))
        };
        let next = Reconcile {
            target_epoch,
            target,
            topics: &topics,
            subscription_changed: self.subscription_changed,
            owned,
            is_taken: &is_taken,
        }
        .next(&self.member)?;
        if next == self.member {
            return Ok(());
        }
        self.records.push(Record::Current(next.id.clone(), Some(Current::from(&next))));
        if next.classic.is_none() {
            let timer = match next.state {
                super::MemberState::UnrevokedPartitions => {
                    Timer::Rebalance(next.epoch, i64::from(next.rebalance_timeout_ms.max(0)))
                }
                _ => Timer::NoRebalance,
            };
            self.timers.push((next.id.clone(), timer));
        }
        self.member = next;
        Ok(())
    }

    /// Whether this request changed the member's assigned partitions.
    pub(crate) fn assignment_changed(&self) -> bool {
        self.member.assigned != self.base.assigned
    }
}

/// Whether the assignment interval delays the next target (KIP-1263). An upgraded group's target has no timestamp.
pub(super) fn is_within_assignment_interval(state: &State, cx: &Cx<'_>) -> bool {
    let interval = i64::from(cx.settings.consumer.assignment_interval_ms);
    // A future timestamp comes from a coordinator with a wrong clock and is ignored.
    state.target_time != 0 && (0..interval).contains(&cx.now.saturating_sub(state.target_time))
}

/// The tombstones that remove a member from the group.
pub(super) fn member_tombstones(id: &str) -> [Record; 3] {
    [Record::Current(id.to_owned(), None), Record::Target(id.to_owned(), None), Record::Member(id.to_owned(), None)]
}

/// The configured assignor with the most votes.
pub(super) fn preferred(votes: &BTreeMap<String, usize>, settings: &[String]) -> Assignor {
    let mut best: Option<(usize, Assignor)> = None;
    for (name, assignor) in settings.iter().filter_map(|name| Some((name, Assignor::from_name(name)?))) {
        let count = votes.get(name).copied().unwrap_or(0);
        if best.is_none_or(|(votes_max, _)| count > votes_max) {
            best = Some((count, assignor));
        }
    }
    best.map_or(Assignor::Uniform, |(_, assignor)| assignor)
}

/// Resolves subscriptions to topic ids. Members with the same subscription share one set.
struct Subscriptions<'a> {
    topics: &'a dyn Topics,
    resolved: &'a BTreeMap<String, Resolved>,
    sets: BTreeMap<(&'a BTreeSet<String>, &'a str), Rc<BTreeSet<TopicId>>>,
    counts: BTreeMap<TopicId, i32>,
}

impl<'a> Subscriptions<'a> {
    fn new(topics: &'a dyn Topics, resolved: &'a BTreeMap<String, Resolved>) -> Self {
        Subscriptions { topics, resolved, sets: BTreeMap::new(), counts: BTreeMap::new() }
    }

    fn of(&mut self, member: &'a Member) -> Rc<BTreeSet<TopicId>> {
        let key = (&member.topic_names, member.topic_regex.as_str());
        if let Some(set) = self.sets.get(&key) {
            return Rc::clone(set);
        }
        let matched = member.regex().and_then(|regex| self.resolved.get(regex));
        let names = member.topic_names.iter().chain(matched.iter().flat_map(|resolved| &resolved.topics));
        let mut set = BTreeSet::new();
        for name in names {
            if let (Some(id), Some(count)) = (self.topics.id_of(name), self.topics.partitions_of(name)) {
                set.insert(id);
                self.counts.insert(id, count);
            }
        }
        let set = Rc::new(set);
        self.sets.insert(key, Rc::clone(&set));
        set
    }
}

/// # Errors
/// `GROUP_MAX_SIZE_REACHED` if a new member would exceed the maximum group size.
pub(super) fn check_size(state: &State, cx: &Cx<'_>, id: &str, instance_id: Option<&str>) -> Result<(), Refusal> {
    let max_size = cx.settings.consumer.max_size;
    // A returning static member does not count as an additional member.
    let is_known =
        state.members.contains_key(id) || instance_id.is_some_and(|name| state.static_member(name).is_some());
    if state.members.len() >= usize::try_from(max_size).unwrap_or(0) && !is_known {
        let text = format!("The consumer group has reached its maximum capacity of {max_size} members.");
        return Err(Refusal::new(ErrorCode::GroupMaxSizeReached, text));
    }
    Ok(())
}

/// # Errors
/// `FENCED_INSTANCE_ID` if another member owns the instance id.
pub(super) fn check_instance(member: &Member, id: &str, instance_id: &str) -> Result<(), Refusal> {
    if member.id == id {
        return Ok(());
    }
    let text = format!("Static member {id} with instance id {instance_id} was fenced by member {}.", member.id);
    Err(Refusal::new(ErrorCode::FencedInstanceId, text))
}

/// # Errors
/// `UNRELEASED_INSTANCE_ID` if the previous static member has not left.
pub(super) fn check_released(member: &Member, id: &str, instance_id: &str) -> Result<(), Refusal> {
    if member.epoch == STATIC_LEAVE_EPOCH {
        return Ok(());
    }
    let text = format!(
        "Static member {id} with instance id {instance_id} cannot join the group because the instance id is owned by \
         {} member.",
        member.id
    );
    Err(Refusal::new(ErrorCode::UnreleasedInstanceId, text))
}

/// # Errors
/// `UNKNOWN_MEMBER_ID`.
pub(super) fn find<'s>(state: &'s State, group_id: &str, id: &str) -> Result<&'s Member, Refusal> {
    state.members.get(id).ok_or_else(|| {
        Refusal::new(ErrorCode::UnknownMemberId, format!("Member {id} is not a member of group {group_id}."))
    })
}

/// # Errors
/// `UNKNOWN_MEMBER_ID`.
pub(super) fn find_static<'s>(state: &'s State, instance_id: &str) -> Result<&'s Member, Refusal> {
    state
        .static_member(instance_id)
        .ok_or_else(|| Refusal::new(ErrorCode::UnknownMemberId, format!("Instance id {instance_id} is unknown.")))
}
