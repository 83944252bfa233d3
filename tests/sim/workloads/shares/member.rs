//! A member of the share group that only sends heartbeats, which make the group coordinator initialize the
//! share-partitions. Leaders do not check membership, so the consumers are separate clients.

use super::GROUP;
use crate::workloads::client::{Client, Cx, Purpose, read};
use kq::api::share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use kq_base::types::ErrorCode;

const VERSION: i16 = 1;
const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;

#[derive(Default)]
pub struct ShareMember {
    /// Part of the member id.
    restarts: u64,
    epoch: i32,
    is_waiting: bool,
    /// Describes the last response, for messages.
    pub last_response: String,
}

impl Client for ShareMember {
    fn act(&mut self, cx: &mut Cx<'_>) {
        if self.is_waiting || cx.oracle.shares.is_drained {
            return;
        }
        if !cx.oracle.shares.is_configured {
            cx.wake_in = Some(10);
            return;
        }
        let is_member = self.epoch != JOIN_EPOCH;
        let leaves = is_member && cx.busy && cx.rng.one_in(15);
        let request = ShareGroupHeartbeatRequest {
            group_id: GROUP.into(),
            member_id: format!("member-{}", self.restarts).into(),
            member_epoch: if leaves { LEAVE_EPOCH } else { self.epoch },
            subscribed_topic_names: (!is_member)
                .then(|| vec![cx.topics[cx.find_topic(Purpose::Queue).expect("a queue")].name.clone().into()]),
            ..Default::default()
        };
        cx.send(VERSION, &request);
        self.is_waiting = true;
        if leaves {
            self.restarts += 1;
            self.epoch = JOIN_EPOCH;
        }
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        self.is_waiting = false;
        cx.wake_in = Some(10 + cx.rng.below(if cx.oracle.shares.assigned.is_empty() { 10 } else { 120 }));
        let response: ShareGroupHeartbeatResponse<'_> = read(bytes, VERSION);
        self.last_response = format!("{response:?}");
        cx.oracle.trace(|| format!("{} {}: {response:?}", cx.now, self.name()));
        match ErrorCode::from_code(response.error_code) {
            ErrorCode::None => {
                self.epoch = response.member_epoch.max(JOIN_EPOCH);
                for topic in response.assignment.iter().flat_map(|assignment| &assignment.topic_partitions) {
                    cx.oracle.assignments += 1;
                    cx.oracle.shares.assigned.extend(&topic.partitions);
                }
            }
            ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch => self.epoch = JOIN_EPOCH,
            // A deposed coordinator may not know the group.
            ErrorCode::GroupIdNotFound if cx.is_from_deposed() => cx.wrong_node = true,
            ErrorCode::NotCoordinator => cx.wrong_node = true,
            code if code.is_retriable() => cx.wrong_node = cx.rng.one_in(4),
            code => cx.oracle.violated(format!("{} was rejected with {code}: {response:?}", self.name())),
        }
    }

    fn disconnected(&mut self) {
        // The lost response may have carried the assignment. A member that joins again gets it in full.
        if std::mem::take(&mut self.is_waiting) {
            self.epoch = JOIN_EPOCH;
        }
    }

    fn name(&self) -> String {
        "the share group's member".to_owned()
    }
}
