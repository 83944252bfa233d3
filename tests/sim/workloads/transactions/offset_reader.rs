//! Client that fetches, with `require_stable`, the offset that a writer commits in its transactions (KIP-447).

use super::OFFSETS_OF_TOPIC;
use crate::workloads::client::{Client, Cx, read};
use kq::api::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics, OffsetFetchResponse,
};
use kq_base::types::{ErrorCode, Millis};

const FETCH_VERSION: i16 = 8;

pub struct OffsetReader {
    /// The group id, which equals the writer's transactional id.
    pub group: String,
    /// The time of the pending request, and the number of offset commits that were acknowledged by then.
    asked: Option<(Millis, usize)>,
    /// The time of the last request that got a stable offset.
    pub checked_at: Millis,
}

impl OffsetReader {
    pub fn new(group: String) -> OffsetReader {
        OffsetReader { group, asked: None, checked_at: 0 }
    }
}

impl Client for OffsetReader {
    fn act(&mut self, cx: &mut Cx<'_>) {
        if self.asked.is_some() {
            return;
        }
        let name = OFFSETS_OF_TOPIC.into();
        let topics = Some(vec![OffsetFetchRequestTopics { name, partition_indexes: vec![0], ..Default::default() }]);
        let groups =
            vec![OffsetFetchRequestGroup { group_id: self.group.clone().into(), topics, ..Default::default() }];
        cx.send(FETCH_VERSION, &OffsetFetchRequest { groups, require_stable: true, ..Default::default() });
        self.asked = Some((cx.now, cx.oracle.transactions.offset_commit_count()));
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        cx.wake_in = Some(5 + cx.rng.below(60));
        let (asked_at, acked_before) = self.asked.take().expect("a pending request");
        let response: OffsetFetchResponse<'_> = read(bytes, FETCH_VERSION);
        let group = &response.groups[0];
        let partition = group.topics.first().and_then(|topic| topic.partitions.first());
        let (code, offset) = match partition {
            Some(partition) if group.error_code == 0 => (partition.error_code, partition.committed_offset),
            _ => (group.error_code, -1),
        };
        let code = ErrorCode::from_code(code);
        cx.oracle.trace(|| format!("{} {}: {code}, offset {offset}", cx.now, self.name()));
        match code {
            ErrorCode::None => {
                self.checked_at = asked_at;
                cx.oracle.commits += u64::from(offset >= 0);
                let result = cx.oracle.transactions.check_stable_offset(&self.group, offset, acked_before);
                cx.oracle.check_result(&self.name(), result);
            }
            ErrorCode::NotCoordinator => cx.wrong_node = true,
            _ if code.is_retriable() => cx.wrong_node = cx.rng.one_in(4),
            _ => cx.oracle.violated(format!("{} was rejected with {code}", self.name())),
        }
    }

    fn disconnected(&mut self) {
        self.asked = None;
    }

    fn name(&self) -> String {
        format!("require_stable reader of group {}", self.group)
    }
}
