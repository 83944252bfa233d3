//! Simulated group member: a process that joins, consumes its assignment, commits, pauses, crashes and restarts. It
//! uses the classic protocol, the consumer protocol (KIP-848), or only commits offsets.

mod assign;
mod classic;
mod consumer_protocol;
mod groups;
mod late;
mod offsets;

use crate::checks::exemptions::Exemption;
use crate::checks::oracle::groups::{Owner, RejectReason, TopicPartition};
use crate::checks::oracle::offsets::Floor;
use crate::workloads::client::{Client, Cx, read};
use assign::JoinedMember;
pub use consumer_protocol::{CONSUMER_SESSION_TIMEOUT_MS, Pattern};
use kq::api::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use kq::api::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use kq_base::types::{ErrorCode, Millis, Offset, TopicId};
use late::RevokedPartition;
pub use offsets::decode_offsets;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

const COORDINATOR_VERSION: i16 = 4;
const METADATA_VERSION: i16 = 12;
/// The shortest session timeout of a classic member. Slow runs multiply it by their pace.
pub const CLASSIC_SESSION_TIMEOUT_MS_MIN: i32 = 200;
/// `offsets.retention.check.interval.ms` of slow runs.
pub const EXPIRY_INTERVAL_MS: Millis = 7_000;
/// Minimum interval between a member's actions, in milliseconds. Slow runs multiply it by their pace.
const HEARTBEAT_MS: Millis = 25;
/// One in this many actions injects a fault.
const FAULT_ONE_IN: i64 = 60;

/// Rebalance protocol of a classic member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// Revokes all partitions before each rebalance.
    Eager,
    /// Revokes only the partitions that move.
    Cooperative,
}

/// Group protocol of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// JoinGroup, SyncGroup, Heartbeat.
    Classic(Style),
    /// ConsumerGroupHeartbeat.
    Consumer,
    /// Only commits offsets.
    None,
}

/// API versions that a member uses.
#[derive(Clone, Copy, Debug)]
struct Versions {
    join: i16,
    sync: i16,
    heartbeat: i16,
    leave: i16,
    commit: i16,
    fetch: i16,
}

const OLD: Versions = Versions { join: 3, sync: 1, heartbeat: 1, leave: 1, commit: 5, fetch: 5 };
const MIDDLE: Versions = Versions { join: 5, sync: 3, heartbeat: 3, leave: 3, commit: 8, fetch: 8 };
const NEW: Versions = Versions { join: 9, sync: 5, heartbeat: 4, leave: 5, commit: 10, fetch: 10 };

/// Membership state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Must join.
    Out,
    /// Is the leader, has the subscriptions and waits for the partition counts.
    Leading,
    /// Has joined.
    In,
}

enum MemberRequest {
    Coordinator,
    Metadata,
    Join,
    Sync {
        sent_at: Millis,
        age: u64,
        ids: Ids,
    },
    Heartbeat {
        sent_at: Millis,
    },
    ConsumerHeartbeat(consumer_protocol::SentHeartbeat),
    Leave,
    Commit {
        version: i16,
        offsets: Vec<(TopicPartition, Offset)>,
        age: u64,
        bar: Option<RejectReason>,
    },
    /// A stale commit.
    Late {
        version: i16,
        earlier: RevokedPartition,
    },
    /// An OffsetFetch, with the minimum expected offset of each partition.
    Offsets {
        version: i16,
        asked: Vec<(TopicPartition, Floor)>,
    },
}

/// Topic ids by name.
type Ids = BTreeMap<String, TopicId>;

pub struct Member {
    id: usize,
    pub group: String,
    pub protocol: Protocol,
    /// The group has members of both protocols.
    is_mixed: bool,
    instance: Option<String>,
    versions: Versions,
    session_timeout_ms: i32,
    rebalance_timeout_ms: i32,
    /// Subscribed topics.
    pub subscription: BTreeSet<String>,
    /// The subscription pattern, unless the member subscribes by name.
    pattern: Option<Pattern>,
    /// Slowdown factor.
    pace: Millis,
    /// The topic ids that the member saw last.
    ids: Ids,
    member_id: String,
    epoch: i32,
    stage: Stage,
    knows_coordinator: bool,
    leads: bool,
    joined_members: Vec<JoinedMember>,
    protocol_name: String,
    /// Partition counts at the time of its last assignment as leader.
    counts: Option<BTreeMap<String, i32>>,
    /// Partition counts of an assignment that is not acknowledged yet.
    assigning: Option<BTreeMap<String, i32>>,
    /// Owned partitions and their positions. `None` until the committed offset is fetched.
    owned: BTreeMap<TopicPartition, Option<Offset>>,
    /// The partitions that it reported as owned in its last JoinGroup.
    reported_owned: BTreeSet<TopicPartition>,
    /// A partition owned in an earlier generation.
    earlier: Option<RevokedPartition>,
    modern: consumer_protocol::ConsumerProtocolState,
    asked: VecDeque<MemberRequest>,
    /// Responses that arrived while it was paused.
    inbox: VecDeque<Vec<u8>>,
    silent_until: Millis,
    wake_at: Millis,
    /// The member has stopped for good: another process took its instance id, or it retired.
    is_fenced: bool,
    /// The member is leaving for good.
    retires: bool,
    /// The group is full, or the instance id is in use.
    is_rejected: bool,
    /// Retry at the next heartbeat instead of immediately.
    waits: bool,
}

impl Member {
    /// Creates a member. The random `bits` select its API versions and timeouts.
    pub fn new(id: usize, group: &str, protocol: Protocol, bits: u64) -> Member {
        let versions = match (protocol, bits & 3) {
            (Protocol::Consumer, _) | (_, 0 | 1) => NEW,
            (_, 2) => MIDDLE,
            _ => OLD,
        };
        Member {
            id,
            group: group.to_owned(),
            protocol,
            is_mixed: false,
            instance: None,
            versions,
            session_timeout_ms: CLASSIC_SESSION_TIMEOUT_MS_MIN + (bits >> 8 & 127) as i32,
            rebalance_timeout_ms: 330 + (bits >> 16 & 127) as i32,
            subscription: BTreeSet::new(),
            pattern: None,
            pace: 1,
            ids: Ids::new(),
            member_id: String::new(),
            epoch: -1,
            stage: Stage::Out,
            knows_coordinator: false,
            leads: false,
            joined_members: Vec::new(),
            protocol_name: String::new(),
            counts: None,
            assigning: None,
            owned: BTreeMap::new(),
            reported_owned: BTreeSet::new(),
            earlier: None,
            modern: consumer_protocol::ConsumerProtocolState::default(),
            asked: VecDeque::new(),
            inbox: VecDeque::new(),
            silent_until: 0,
            wake_at: 0,
            is_fenced: false,
            retires: false,
            is_rejected: false,
            waits: false,
        }
    }

    /// Makes the member static (KIP-345). It uses new versions, which a restarted leader needs (KIP-814).
    pub fn with_instance(mut self, instance: String) -> Member {
        self.instance = Some(instance);
        self.versions = NEW;
        self
    }

    /// Slows the member down by a factor of `pace`.
    pub fn slow(mut self, pace: Millis) -> Member {
        self.pace = pace;
        self.session_timeout_ms *= pace as i32;
        self.rebalance_timeout_ms *= pace as i32;
        self
    }

    /// Subscribes by pattern.
    pub fn matches(mut self, pattern: Pattern, topics: &[String]) -> Member {
        self.subscription = topics.iter().filter(|name| pattern.matches(name)).cloned().collect();
        self.pattern = Some(pattern);
        self
    }

    /// Marks the group as having members of both protocols.
    pub fn mixed(self) -> Member {
        Member { is_mixed: true, ..self }
    }

    /// Subscribes to these topics.
    pub fn reads(mut self, topics: impl IntoIterator<Item = String>) -> Member {
        self.subscription = topics.into_iter().collect();
        self
    }

    /// Returns the epoch and owned partitions, once the member has joined and knows all its positions.
    pub fn settled(&self) -> Option<(i32, Vec<&TopicPartition>)> {
        let knows = self.owned.values().all(Option::is_some);
        let has_unreported = self.protocol == Protocol::Consumer && self.modern.has_unreported();
        (self.stage == Stage::In && knows && !has_unreported).then(|| (self.epoch, self.owned.keys().collect()))
    }

    /// Whether the member is fenced, retired or rejected by the group.
    pub fn is_out_for_good(&self) -> bool {
        self.is_fenced || self.is_rejected || self.retires
    }

    /// Retires the member if it uses the consumer protocol in a mixed group. Returns whether it retires.
    pub fn retire(&mut self) -> bool {
        self.retires = self.is_mixed && self.protocol == Protocol::Consumer;
        self.retires
    }

    /// Adds a future topic to the expected subscription, if it matches the pattern.
    pub fn expect(&mut self, topic: &str) {
        if self.pattern.is_some_and(|pattern| pattern.matches(topic)) {
            self.subscription.insert(topic.to_owned());
        }
    }

    /// Whether its group has members of both protocols.
    pub fn is_mixed(&self) -> bool {
        self.is_mixed
    }

    /// Name for use in messages.
    pub fn label(&self) -> String {
        let instance = self.instance.as_deref().unwrap_or("-");
        format!("member {} of {} ({:?}, {instance}, {})", self.id, self.group, self.protocol, self.member_id)
    }

    fn owner(&self) -> Owner {
        self.instance.clone().unwrap_or_else(|| self.member_id.clone())
    }

    /// Until when the coordinator must consider the member alive, after it has answered a request from `sent_at`.
    fn session_end(cx: &Cx<'_>, sent_at: Millis, timeout_ms: Millis) -> Millis {
        let is_void = cx.is_from_deposed() || Exemption::JumpedClock.when(sent_at <= cx.oracle.clock_jumped_at);
        if is_void { 0 } else { sent_at + timeout_ms }
    }

    /// Drops all owned partitions.
    fn lose_all(&mut self, cx: &mut Cx<'_>) {
        self.owned.clear();
        self.earlier = None;
        let owner = self.owner();
        cx.oracle.group(&self.group).gone(&owner);
    }

    /// Crashes the process. Only the instance id survives.
    fn die(&mut self, cx: &mut Cx<'_>) {
        self.lose_all(cx);
        self.reset();
    }

    fn reset(&mut self) {
        self.owned.clear();
        self.earlier = None;
        self.member_id.clear();
        self.epoch = -1;
        self.stage = Stage::Out;
        self.knows_coordinator = false;
        self.leads = false;
        self.joined_members.clear();
        self.assigning = None;
        self.asked.clear();
        self.inbox.clear();
        if self.instance.is_none() {
            self.counts = None;
        }
        self.modern = consumer_protocol::ConsumerProtocolState::default();
    }

    fn inject_fault(&mut self, cx: &mut Cx<'_>) {
        let for_ms = 1 + cx.rng.below(400 * self.pace);
        match cx.rng.below(6) {
            0 => self.silent_until = cx.now + for_ms,
            1 | 2 => {
                cx.oracle.trace(|| format!("{} {} crashes for {for_ms} ms", cx.now, self.label()));
                self.die(cx);
                self.silent_until = cx.now + for_ms;
                cx.hang_up = Some(for_ms);
            }
            3 => {
                cx.oracle.trace(|| format!("{} {} loses its connection", cx.now, self.label()));
                self.disconnected();
                cx.hang_up = Some(1 + for_ms / 8);
            }
            4 if self.asked.is_empty() && self.stage == Stage::In && self.protocol != Protocol::None => {
                match self.protocol {
                    Protocol::Consumer => self.leave_consumer_group(cx),
                    _ => self.leave(cx),
                }
                self.silent_until = cx.now + for_ms;
            }
            _ if self.stage == Stage::In && self.asked.is_empty() => self.change_subscription(cx),
            _ => {}
        }
    }

    /// Adds or removes one topic, or picks a new pattern.
    fn change_subscription(&mut self, cx: &mut Cx<'_>) {
        let index = cx.rng.below(cx.topics.iter().take_while(|topic| topic.has_members()).count());
        let name = cx.topics[index].name.clone();
        if self.pattern.is_some() {
            let pattern = Pattern::any(cx.rng);
            self.subscription = cx.topics.iter().map(|topic| topic.name.clone()).collect();
            self.subscription.retain(|name| pattern.matches(name));
            self.pattern = Some(pattern);
        } else if !self.subscription.remove(&name) {
            self.subscription.insert(name);
        }
        match self.protocol {
            Protocol::Classic(_) => self.stage = Stage::Out,
            Protocol::Consumer => self.modern.request_full_heartbeat(),
            Protocol::None => {}
        }
    }

    /// Drops the state of deleted topics, even if they were recreated under the same name.
    fn see_topics(&mut self, cx: &Cx<'_>) {
        let now: Ids = cx.topics.iter().filter_map(|topic| Some((topic.name.clone(), topic.id?))).collect();
        if now == self.ids {
            return;
        }
        let is_gone = |name: &String| self.ids.get(name).is_some_and(|id| now.get(name) != Some(id));
        if self.is_mixed || self.protocol == Protocol::Consumer {
            // The coordinator tracks topics by id.
            let before = self.owned.len();
            self.owned.retain(|(name, _), _| !is_gone(name));
            self.reported_owned.retain(|(name, _)| !is_gone(name));
            if self.owned.len() < before {
                self.modern.report_owned();
                if matches!(self.protocol, Protocol::Classic(_)) && self.stage == Stage::In {
                    self.stage = Stage::Out;
                }
            }
        } else {
            self.owned.iter_mut().filter(|((name, _), _)| is_gone(name)).for_each(|(_, at)| *at = None);
        }
        self.ids = now;
    }

    fn poll(&mut self, cx: &mut Cx<'_>) {
        if !self.asked.is_empty() {
            return;
        }
        if !self.knows_coordinator {
            let keys = vec![self.group.as_str().into()];
            cx.send(COORDINATOR_VERSION, &FindCoordinatorRequest { coordinator_keys: keys, ..Default::default() });
            self.asked.push_back(MemberRequest::Coordinator);
            return;
        }
        match self.protocol {
            Protocol::Classic(style) => self.poll_classic(cx, style),
            Protocol::Consumer => self.poll_consumer(cx),
            Protocol::None => self.poll_commit_only(cx),
        }
    }

    fn ask_metadata(&mut self, cx: &mut Cx<'_>) {
        let of = self.joined_topics();
        let topic = |name: &String| MetadataRequestTopic { name: Some(name.clone().into()), ..Default::default() };
        let topics = Some(of.iter().map(topic).collect());
        let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
        cx.send(METADATA_VERSION, &request);
        self.asked.push_back(MemberRequest::Metadata);
    }

    /// Partition count of each existing topic.
    fn counted(bytes: &[u8]) -> BTreeMap<String, i32> {
        let response: MetadataResponse<'_> = read(bytes, METADATA_VERSION);
        let topics = response.topics.into_iter().filter(|topic| topic.error_code == 0);
        topics.map(|topic| (topic.name.unwrap_or_default().into_owned(), topic.partitions.len() as i32)).collect()
    }

    /// Handles the queued responses in order.
    fn take_all(&mut self, cx: &mut Cx<'_>) {
        while let Some(bytes) = self.inbox.pop_front() {
            self.take(cx, &bytes);
        }
    }

    fn take(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        let Some(asked) = self.asked.pop_front() else { return };
        match asked {
            MemberRequest::Coordinator => {
                let response: FindCoordinatorResponse<'_> = read(bytes, COORDINATOR_VERSION);
                self.knows_coordinator = response.coordinators[0].error_code == 0;
                self.waits |= !self.knows_coordinator;
            }
            MemberRequest::Metadata => self.take_metadata(cx, bytes),
            MemberRequest::Join => self.joined(cx, bytes),
            MemberRequest::Sync { sent_at, age, ids } => self.synced(cx, sent_at, age, &ids, bytes),
            MemberRequest::Heartbeat { sent_at } => self.on_heartbeat_response(cx, sent_at, bytes),
            MemberRequest::ConsumerHeartbeat(sent) => self.on_consumer_heartbeat_response(cx, sent, bytes),
            MemberRequest::Leave => self.left(cx, bytes),
            MemberRequest::Commit { version, offsets, age, bar } => {
                self.committed(cx, version, &offsets, (age, bar), bytes)
            }
            MemberRequest::Late { version, earlier } => self.on_stale_commit_response(cx, version, &earlier, bytes),
            MemberRequest::Offsets { version, asked } => self.on_offset_fetch_response(cx, version, asked, bytes),
        }
    }

    /// Handles an error code.
    fn refused(&mut self, cx: &mut Cx<'_>, what: &str, code: ErrorCode) {
        cx.oracle.trace(|| format!("{} {}: {what} gets {code}", cx.now, self.label()));
        match code {
            ErrorCode::UnknownMemberId => {
                self.lose_all(cx);
                self.stage = Stage::Out;
                self.epoch = -1;
                self.member_id.clear();
            }
            // The group was deleted after the member was removed.
            ErrorCode::GroupIdNotFound if what == "OffsetCommit" => {
                self.lose_all(cx);
                self.stage = Stage::Out;
                self.epoch = -1;
                self.member_id.clear();
            }
            ErrorCode::IllegalGeneration => {
                self.lose_all(cx);
                self.stage = Stage::Out;
                self.epoch = -1;
            }
            ErrorCode::RebalanceInProgress => self.stage = Stage::Out,
            ErrorCode::FencedInstanceId => {
                self.die(cx);
                self.is_fenced = true;
            }
            ErrorCode::GroupMaxSizeReached => {
                self.die(cx);
                self.is_rejected = true;
                self.silent_until = cx.now + (50 + cx.rng.below(100)) * self.pace;
            }
            ErrorCode::NotCoordinator
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::RequestTimedOut => {
                self.knows_coordinator = false;
                self.waits = true;
                cx.wrong_node |= code != ErrorCode::CoordinatorLoadInProgress;
            }
            code => cx.oracle.violated(format!("{}: {what} failed with {code}", self.label())),
        }
    }
}

impl Client for Member {
    fn act(&mut self, cx: &mut Cx<'_>) {
        if self.is_fenced || cx.now < self.wake_at {
            return;
        }
        if cx.now < self.silent_until {
            self.wake_at = self.silent_until;
            cx.wake_in = Some(self.silent_until - cx.now);
            return;
        }
        self.waits = false;
        self.see_topics(cx);
        self.take_all(cx);
        if cx.busy && !cx.is_calm && cx.rng.one_in(FAULT_ONE_IN) {
            self.inject_fault(cx);
        }
        if self.retires && self.asked.is_empty() {
            if self.stage == Stage::In {
                self.leave_consumer_group(cx);
            }
            self.is_fenced = true;
            return;
        }
        if cx.hang_up.is_none() && cx.now >= self.silent_until {
            self.poll(cx);
        }
        let in_ms = (self.silent_until - cx.now).max((HEARTBEAT_MS + cx.rng.below(HEARTBEAT_MS)) * self.pace);
        self.wake_at = cx.now + in_ms;
        cx.wake_in = Some(in_ms);
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        if self.is_fenced {
            return;
        }
        // Responses queued during a pause come first, even if the member has not woken up since.
        self.inbox.push_back(bytes.to_vec());
        if cx.now < self.silent_until {
            return;
        }
        self.see_topics(cx);
        self.take_all(cx);
        // Send follow-up requests immediately. Heartbeats wait for the next wake-up.
        if self.asked.is_empty() && !self.is_fenced && cx.now >= self.silent_until && !self.rests() {
            self.poll(cx);
        }
    }

    fn disconnected(&mut self) {
        self.asked.clear();
        self.inbox.clear();
        self.knows_coordinator = false;
        self.wake_at = 0;
        self.modern.disconnected();
        if self.stage == Stage::Leading {
            self.stage = Stage::Out;
        }
    }

    fn name(&self) -> String {
        self.label()
    }
}

impl Member {
    /// Whether the next request can wait for the next wake-up.
    fn rests(&self) -> bool {
        self.waits || self.knows_coordinator && self.stage == Stage::In && self.owned.values().all(Option::is_some)
    }
}
