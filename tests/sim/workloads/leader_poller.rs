//! Client that keeps asking one broker for the first partition's leader, as a real client does after a leader change.

use crate::workloads::client::{Client, Cx, read};
use crate::workloads::observer::metadata_view;
use kq::api::metadata::MetadataRequest;
use kq_base::types::{Millis, NodeId};

const METADATA_VERSION: i16 = 12;
const INTERVAL_MS: Millis = 10;

pub struct LeaderPoller {
    pub host: usize,
    /// The leader in the last response.
    pub leader: Option<NodeId>,
    pub disconnects: u32,
    is_waiting: bool,
}

impl LeaderPoller {
    pub fn new(host: usize) -> LeaderPoller {
        LeaderPoller { host, leader: None, disconnects: 0, is_waiting: false }
    }
}

impl Client for LeaderPoller {
    fn act(&mut self, cx: &mut Cx<'_>) {
        if !std::mem::replace(&mut self.is_waiting, true) {
            cx.send(METADATA_VERSION, &MetadataRequest { topics: None, ..Default::default() });
        }
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        let view = metadata_view(&read(bytes, METADATA_VERSION), cx.now);
        self.leader = view.partitions.first().map(|partition| partition.leader);
        self.is_waiting = false;
        cx.wake_in = Some(INTERVAL_MS);
    }

    fn disconnected(&mut self) {
        self.is_waiting = false;
        self.disconnects += 1;
    }

    fn name(&self) -> String {
        "the leader poller".to_owned()
    }
}
