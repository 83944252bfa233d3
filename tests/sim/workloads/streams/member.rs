//! A stream thread. It starts assigned tasks at once, and takes a while to close revoked ones. It also leaves, crashes
//! and stalls.

use super::{GROUP, HEARTBEAT_MS, SESSION_MS, SOURCE, STATEFUL, STATELESS};
use crate::checks::oracle::streams::{Role, Tasks, Thread};
use crate::workloads::client::{Client, Cx, read};
use kq::api::streams_group_heartbeat::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, Subtopology, TaskIds, TopicInfo, Topology,
};
use kq_base::types::{ErrorCode, Millis};

const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;
const REBALANCE_TIMEOUT_MS: Millis = 300;
const REPARTITION_TOPIC: &str = "application-repartition";
pub const CHANGELOG_TOPIC: &str = "application-changelog";

pub struct StreamsMember {
    thread: Thread,
    version: i16,
    /// Part of the member id.
    restarts: u64,
    epoch: i32,
    assigned: Tasks,
    /// The assigned tasks, and the revoked ones that are not closed yet.
    running: Tasks,
    closes_at: Millis,
    /// As in Kafka Streams, tasks are reported only after a change or a failure.
    must_report: bool,
    /// When the pending heartbeat was sent.
    sent_at: Option<Millis>,
    /// When the last accepted heartbeat was sent.
    accepted_at: Millis,
    /// Number of accepted heartbeats.
    accepted: u64,
    last_response: String,
}

impl StreamsMember {
    pub fn new(thread: Thread, version: i16) -> StreamsMember {
        StreamsMember {
            thread,
            version,
            restarts: 0,
            epoch: JOIN_EPOCH,
            assigned: Tasks::new(),
            running: Tasks::new(),
            closes_at: 0,
            must_report: false,
            sent_at: None,
            accepted_at: 0,
            accepted: 0,
            last_response: String::new(),
        }
    }

    /// The epoch, if the member runs exactly its assignment and a heartbeat after `since` was accepted.
    pub fn stable_epoch(&self, since: Millis) -> Option<i32> {
        (self.epoch != JOIN_EPOCH && self.accepted_at > since && self.running == self.assigned).then_some(self.epoch)
    }

    pub fn describe(&self) -> String {
        format!("{} runs {:?} in epoch {}: {}", self.name(), self.running, self.epoch, self.last_response)
    }

    fn request(&self, member_epoch: i32) -> StreamsGroupHeartbeatRequest<'static> {
        let member_id = self.name().into();
        StreamsGroupHeartbeatRequest { group_id: GROUP.into(), member_id, member_epoch, ..Default::default() }
    }

    fn heartbeat(&mut self, cx: &mut Cx<'_>) {
        if self.running != self.assigned && self.closes_at <= cx.now {
            self.running.clone_from(&self.assigned);
            self.must_report = true;
            cx.oracle.streams.set_running(cx.now, self.thread, &self.running);
        }
        let mut request = self.request(self.epoch);
        if self.epoch == JOIN_EPOCH {
            request.rebalance_timeout_ms = REBALANCE_TIMEOUT_MS as i32;
            request.topology = Some(topology(&cx.topics[SOURCE].name, cx.topics[SOURCE].replicas));
            request.process_id = Some(format!("process-{}", self.thread.process).into());
            request.client_tags = Some(Vec::new());
        }
        if std::mem::take(&mut self.must_report) || self.epoch == JOIN_EPOCH {
            request.active_tasks = Some(task_ids(&self.running, Role::Active));
            request.standby_tasks = Some(task_ids(&self.running, Role::Standby));
            request.warmup_tasks = Some(task_ids(&self.running, Role::Warmup));
        }
        cx.send(self.version, &request);
        self.sent_at = Some(cx.now);
    }

    /// Drops all tasks, so that the next heartbeat joins again.
    fn reset(&mut self, cx: &mut Cx<'_>) {
        self.epoch = JOIN_EPOCH;
        self.assigned.clear();
        self.running.clear();
        cx.oracle.streams.remove(self.thread);
    }

    fn restart(&mut self, cx: &mut Cx<'_>) {
        self.reset(cx);
        self.restarts += 1;
    }

    fn apply_assignment(&mut self, cx: &mut Cx<'_>, response: &StreamsGroupHeartbeatResponse<'_>) {
        let lists = match (&response.active_tasks, &response.standby_tasks, &response.warmup_tasks) {
            (Some(active), Some(standby), Some(warmup)) => {
                [(Role::Active, active), (Role::Standby, standby), (Role::Warmup, warmup)]
            }
            (None, None, None) => return,
            _ => return cx.oracle.violated(format!("{} got only some task lists: {response:?}", self.name())),
        };
        if self.running == self.assigned {
            let is_slow = cx.busy && cx.rng.one_in(10);
            self.closes_at = cx.now + cx.rng.below(if is_slow { 2 * REBALANCE_TIMEOUT_MS } else { 2 * HEARTBEAT_MS });
        }
        self.assigned.clear();
        for (role, list) in lists {
            for ids in list {
                for partition in &ids.partitions {
                    if self.assigned.insert((ids.subtopology_id.to_string(), *partition), role).is_some() {
                        cx.oracle.violated(format!("{} got a task twice: {response:?}", self.name()));
                    }
                }
            }
        }
        self.running.extend(self.assigned.clone());
        self.must_report = true;
        cx.oracle.assignments += u64::from(!self.assigned.is_empty());
        cx.oracle.streams.set_running(cx.now, self.thread, &self.running);
    }
}

impl Client for StreamsMember {
    fn act(&mut self, cx: &mut Cx<'_>) {
        if self.sent_at.is_some() {
            return;
        }
        if self.epoch == JOIN_EPOCH || !cx.busy || cx.is_calm || !cx.rng.one_in(30) {
            return self.heartbeat(cx);
        }
        match cx.rng.below(4_u8) {
            0 => {
                cx.send(self.version, &self.request(LEAVE_EPOCH));
                self.sent_at = Some(cx.now);
                self.restart(cx);
            }
            // A crash: the old member keeps its tasks until its session expires.
            1 => {
                self.restart(cx);
                cx.hang_up = Some(1 + cx.rng.below(HEARTBEAT_MS));
            }
            // A member that the coordinator still knows may join again.
            2 => {
                self.reset(cx);
                self.heartbeat(cx);
            }
            // A stall, which may outlast the session.
            _ => cx.wake_in = Some(cx.rng.below(SESSION_MS * 3 / 2)),
        }
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        let sent_at = self.sent_at.take().expect("a pending heartbeat");
        cx.wake_in = Some(5 + cx.rng.below(HEARTBEAT_MS));
        let response: StreamsGroupHeartbeatResponse<'_> = read(bytes, self.version);
        self.last_response = format!("{response:?}");
        cx.oracle.trace(|| format!("{} {}", cx.now, self.describe()));
        self.must_report |= response.error_code != 0;
        match ErrorCode::from_code(response.error_code) {
            ErrorCode::None if response.member_epoch == LEAVE_EPOCH => {}
            ErrorCode::None => {
                // A deposed coordinator accepts members that its successor has removed.
                if !cx.is_from_deposed() {
                    let result = cx.oracle.streams.confirm_member(self.thread, sent_at);
                    cx.oracle.check_result("neither member was fenced", result);
                }
                self.epoch = response.member_epoch;
                self.accepted_at = sent_at;
                self.accepted += 1;
                self.apply_assignment(cx, &response);
            }
            ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch => self.reset(cx),
            // A deposed coordinator may not know the group, and an empty group without offsets expires.
            ErrorCode::GroupIdNotFound => self.reset(cx),
            ErrorCode::NotCoordinator => cx.wrong_node = true,
            code if code.is_retriable() => cx.wrong_node = cx.rng.one_in(4),
            code => cx.oracle.violated(format!("{} was rejected with {code}: {response:?}", self.name())),
        }
    }

    fn disconnected(&mut self) {
        self.sent_at = None;
        self.must_report = true;
    }

    fn progress(&self) -> Option<u64> {
        Some(self.accepted)
    }

    fn name(&self) -> String {
        format!("thread-{}-{}-{}", self.thread.process, self.thread.index, self.restarts)
    }
}

fn topology(source: &str, replication_factor: i16) -> Topology<'static> {
    let internal = |name: &'static str| vec![TopicInfo { name: name.into(), replication_factor, ..Default::default() }];
    let stateless = Subtopology {
        subtopology_id: STATELESS.into(),
        source_topics: vec![source.to_owned().into()],
        repartition_sink_topics: vec![REPARTITION_TOPIC.into()],
        ..Default::default()
    };
    let stateful = Subtopology {
        subtopology_id: STATEFUL.into(),
        repartition_source_topics: internal(REPARTITION_TOPIC),
        state_changelog_topics: internal(CHANGELOG_TOPIC),
        ..Default::default()
    };
    Topology { epoch: 0, subtopologies: vec![stateless, stateful] }
}

fn task_ids(tasks: &Tasks, role: Role) -> Vec<TaskIds<'static>> {
    let of_subtopology = |id: &'static str| {
        let tasks = tasks.iter().filter(|(task, held)| task.0 == id && **held == role);
        TaskIds { subtopology_id: id.into(), partitions: tasks.map(|(task, _)| task.1).collect() }
    };
    [STATELESS, STATEFUL].into_iter().map(of_subtopology).filter(|ids| !ids.partitions.is_empty()).collect()
}
