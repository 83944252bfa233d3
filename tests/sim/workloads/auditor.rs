//! Client that reads the coordinator's state of one group. It checks the offsets, and two snapshots can be compared.

use crate::checks::oracle::groups::TopicPartition;
use crate::checks::oracle::offsets::Floor;
use crate::workloads::client::{Client, Cx, read};
use crate::workloads::member::{Protocol, decode_offsets};
use kq::api::consumer_group_describe::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse};
use kq::api::describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse};
use kq::api::list_groups::{ListGroupsRequest, ListGroupsResponse};
use kq::api::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};
use kq_base::types::ErrorCode;
use std::collections::{BTreeMap, VecDeque};

const DESCRIBE_VERSION: i16 = 6;
const LIST_VERSION: i16 = 5;
const FETCH_VERSION: i16 = 8;
const CONSUMER_DESCRIBE_VERSION: i16 = 1;
/// Retry backoff, in milliseconds.
const RETRY_BACKOFF_MS: i64 = 3;

enum AuditRequest {
    List,
    Describe,
    DescribeConsumer,
    /// With the lowest offsets that were valid when it was sent.
    Offsets(BTreeMap<TopicPartition, Floor>),
}

pub struct Auditor {
    pub group: String,
    protocol: Protocol,
    /// Requests not sent yet. `asked` holds those in flight.
    next: Vec<AuditRequest>,
    asked: VecDeque<AuditRequest>,
    /// Responses, keyed by request.
    pub found: BTreeMap<String, String>,
    /// Totals over the responses.
    pub counted: AuditTotals,
}

/// Totals of the coordinator's state, as reported to clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AuditTotals {
    pub groups: usize,
    /// Members of all groups.
    pub members: usize,
    pub offsets: usize,
}

impl Auditor {
    pub fn new(group: &str, protocol: Protocol) -> Auditor {
        let (next, asked, found, counted) = Default::default();
        Auditor { group: group.to_owned(), protocol, next, asked, found, counted }
    }

    /// Starts a new audit.
    pub fn begin(&mut self) {
        self.next = vec![AuditRequest::List, AuditRequest::Offsets(BTreeMap::new())];
        // A group that may use either protocol is described with both APIs.
        self.next.extend((self.protocol == Protocol::Consumer).then_some(AuditRequest::DescribeConsumer));
        // A commit-only group exists in the log only through its offsets. Once they are gone, compaction removes it.
        self.next.extend((self.protocol != Protocol::None).then_some(AuditRequest::Describe));
        self.asked.clear();
        self.found.clear();
        self.counted = AuditTotals::default();
    }

    fn ask(&mut self, cx: &mut Cx<'_>) {
        let group = self.group.clone();
        for mut asked in std::mem::take(&mut self.next) {
            match &mut asked {
                AuditRequest::List => cx.send(LIST_VERSION, &ListGroupsRequest::default()),
                AuditRequest::DescribeConsumer => {
                    let group_ids = vec![group.clone().into()];
                    let request = ConsumerGroupDescribeRequest { group_ids, ..Default::default() };
                    cx.send(CONSUMER_DESCRIBE_VERSION, &request);
                }
                AuditRequest::Describe => {
                    let groups = vec![group.clone().into()];
                    cx.send(DESCRIBE_VERSION, &DescribeGroupsRequest { groups, ..Default::default() });
                }
                AuditRequest::Offsets(floors) => {
                    *floors = cx.oracle.group(&group).floors();
                    let group_id = group.clone().into();
                    let one = OffsetFetchRequestGroup { group_id, topics: None, ..Default::default() };
                    cx.send(FETCH_VERSION, &OffsetFetchRequest { groups: vec![one], ..Default::default() });
                }
            }
            self.asked.push_back(asked);
        }
    }
}

impl Client for Auditor {
    fn act(&mut self, cx: &mut Cx<'_>) {
        self.ask(cx);
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        let asked = self.asked.pop_front().expect("a pending request");
        let group = &self.group.clone();
        let (code, question, answer) = match &asked {
            AuditRequest::List => {
                let response: ListGroupsResponse<'_> = read(bytes, LIST_VERSION);
                self.counted.groups = response.groups.len();
                let lasting: Vec<_> = response.groups.iter().filter(|group| !group.protocol_type.is_empty()).collect();
                (response.error_code, "all groups".to_owned(), format!("{lasting:?}"))
            }
            AuditRequest::Describe => {
                let response: DescribeGroupsResponse<'_> = read(bytes, DESCRIBE_VERSION);
                let code = response.groups[0].error_code;
                // A group that was never used is absent from both snapshots.
                let absent = ErrorCode::from_code(code) == ErrorCode::GroupIdNotFound;
                self.counted.members += response.groups[0].members.len();
                let question = format!("{group}, a classic group");
                (if absent { 0 } else { code }, question, format!("{:?}", response.groups[0]))
            }
            AuditRequest::DescribeConsumer => {
                let response: ConsumerGroupDescribeResponse<'_> = read(bytes, CONSUMER_DESCRIBE_VERSION);
                let code = response.groups[0].error_code;
                let absent = ErrorCode::from_code(code) == ErrorCode::GroupIdNotFound;
                self.counted.members += response.groups[0].members.len();
                (if absent { 0 } else { code }, group.clone(), format!("{:?}", response.groups[0]))
            }
            AuditRequest::Offsets(floors) => {
                let (code, fetched) = decode_offsets(cx, FETCH_VERSION, bytes);
                if code.is_none() {
                    self.counted.offsets += fetched.len();
                    let known = cx.oracle.group(group);
                    let mut results: Vec<Result<(), String>> = Vec::new();
                    for (part, floor) in floors.clone() {
                        results.push(match fetched.get(&part) {
                            Some(Ok(at)) => known.read(cx.now, &part, floor, *at),
                            Some(Err(what)) => Err(what.clone()),
                            None => known.read(cx.now, &part, floor, None),
                        });
                    }
                    for result in results {
                        cx.oracle.check_result(group, result);
                    }
                }
                (code.code(), format!("offsets of {group}"), format!("{fetched:?}"))
            }
        };
        if code == 0 {
            self.found.insert(question, answer);
            return;
        }
        match ErrorCode::from_code(code) {
            code if code.is_retriable() => {
                self.next.push(asked);
                cx.wake_in = Some(RETRY_BACKOFF_MS);
                cx.wrong_node = code != ErrorCode::CoordinatorLoadInProgress;
            }
            code => cx.oracle.violated(format!("the auditor's request for {question} failed with {code}")),
        }
    }

    fn disconnected(&mut self) {
        self.next.extend(self.asked.drain(..));
    }

    fn is_idle(&self) -> bool {
        self.next.is_empty() && self.asked.is_empty()
    }

    fn name(&self) -> String {
        format!("the auditor of {}", self.group)
    }
}
