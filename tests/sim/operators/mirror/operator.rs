//! The operator's requests, one at a time, and the crashes at the steps of the cutover.

use super::{GROUPS, Pair};
use crate::checks::exemptions::Exemption;
use crate::checks::oracle::transactions::TopicPartition;
use crate::workloads::client::{frame, read};
use crate::world::Cluster;
use crate::world::host::StopKind;
use crate::world::net::{Direction, Packet};
use kq::api::alter_mirror::{AlterMirrorRequest, AlterMirrorResponse, MirrorAction, MirrorSetting, MirrorSkip};
use kq::api::describe_mirrors::{DescribeMirrorsRequest, DescribeMirrorsResponse, DescribedMirror};
use kq::api::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use kq::api::metadata::{MetadataRequest, MetadataResponse};
use kq::api::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic, OffsetFetchResponse};
use kq::api::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use kq_base::record::{Builder, Codec};
use kq_base::types::{Epoch, Millis, Offset};
use kq_base::wire::{Message, Records};
use std::collections::BTreeSet;

pub const NAME: &str = "old";
const REQUEST_TIMEOUT_MS: Millis = 150;
/// Random faults end once a step of the operator has taken this long, in milliseconds.
const FAULTS_MS_MAX: Millis = 1_000;
/// Time limit of a step, in milliseconds. It covers the mirror's own request timeouts.
const STEP_MS_MAX: Millis = 60_000;
/// Maximum delay from the start of a cutover step to its crash, in milliseconds.
const CRASH_DELAY_MS_MAX: Millis = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Source,
    Target,
}

/// The offset at which copying ended, for each partition in order.
pub type Ends = Vec<(TopicPartition, Offset)>;

/// Only retention can make a mirror fail here, because the source loses no committed record and deletes no topic.
pub(super) fn unfounded_failure<'m>(mirror: &'m DescribedMirror<'_>) -> Option<&'m str> {
    let of_partitions = mirror.topics.iter().flat_map(|topic| &topic.partitions).map(|part| &part.failure);
    let all = mirror.topics.iter().map(|topic| &topic.failure).chain(of_partitions);
    all.filter_map(|failure| failure.as_deref()).find(|failure| !failure.contains("before they were copied"))
}

impl Pair {
    pub(super) fn side(&mut self, side: Side) -> &mut Cluster {
        match side {
            Side::Source => &mut self.source,
            Side::Target => &mut self.target,
        }
    }

    /// Sends a request to a broker, or to a random one, and waits for the response frame.
    pub(super) fn ask<'m, M: Message<'m>>(
        &mut self,
        (side, host): (Side, Option<usize>),
        version: i16,
        request: &M,
    ) -> Option<Vec<u8>> {
        self.ask_with_frame((side, host), frame(version, request), REQUEST_TIMEOUT_MS)
    }

    /// Like [`Pair::ask`], for an encoded request without its length.
    pub(super) fn ask_with_frame(
        &mut self,
        (side, host): (Side, Option<usize>),
        frame: Vec<u8>,
        timeout_ms: Millis,
    ) -> Option<Vec<u8>> {
        let cluster = self.side(side);
        let host = host.unwrap_or_else(|| cluster.rng.below(cluster.brokers));
        let conn = cluster.connect_from_outside(host);
        cluster.post(conn, Direction::ToServer, Packet::Frame(frame));
        self.advance_until(timeout_ms, |pair| pair.side(side).outbox.contains_key(&conn));
        let response = self.side(side).outbox.get_mut(&conn).and_then(|arrived| arrived.pop_front()).flatten();
        self.side(side).close_from_outside(conn);
        response
    }

    /// Repeats `attempt` until it has a result. Its error describes what it still waits for.
    pub(super) fn retry<T>(&mut self, mut attempt: impl FnMut(&mut Pair) -> Result<T, String>) -> Result<T, String> {
        let started_at = self.target.now;
        loop {
            let waiting = match attempt(self) {
                Ok(result) => return Ok(result),
                Err(waiting) => waiting,
            };
            self.check_violations()?;
            self.target.oracle.trace(|| format!("{} operator: {waiting}", self.target.now));
            if self.target.now > started_at + STEP_MS_MAX {
                return Err(format!("after {STEP_MS_MAX} ms, {waiting}"));
            }
            if self.target.now > started_at + FAULTS_MS_MAX {
                self.source.end_faults();
                self.target.end_faults();
            }
            self.advance(10);
        }
    }

    pub(super) fn try_alter(&mut self, action: MirrorAction, request: AlterMirrorRequest<'_>) -> Result<(), String> {
        let request = AlterMirrorRequest { name: NAME.into(), action: action as i8, ..request };
        let Some(bytes) = self.ask((Side::Target, None), 0, &request) else {
            self.has_abandoned_pause |= action == MirrorAction::Pause;
            return Err(format!("{action:?} gets no response"));
        };
        let response: AlterMirrorResponse<'_> = read(&bytes, 0);
        self.target.oracle.trace(|| format!("{} operator: {action:?}: {response:?}", self.target.now));
        if response.error_code == 0 { Ok(()) } else { Err(format!("{action:?} gets {response:?}")) }
    }

    pub(super) fn create_mirror(&mut self, more: &[(&'static str, &'static str)]) -> Result<(), String> {
        let setting = |(name, value): (&'static str, &str)| MirrorSetting {
            name: name.into(),
            value: Some(value.to_owned().into()),
        };
        let servers = (1..=self.source.brokers).map(|id| format!("node{id}:9092")).collect::<Vec<_>>().join(",");
        let settings = [("bootstrap.servers", servers.as_str()), ("sync.interval.ms", "100")];
        let mut settings = Vec::from(settings.map(setting));
        // Otherwise it depends on how many brokers are running.
        settings.push(setting(("replication.factor", "3")));
        settings.extend(more.iter().copied().map(setting));
        let request = AlterMirrorRequest { settings, ..Default::default() };
        self.retry(|pair| pair.try_alter(MirrorAction::Create, request.clone()))
    }

    pub(super) fn pause_and_resume(&mut self) -> Result<(), String> {
        for action in [MirrorAction::Pause, MirrorAction::Resume] {
            self.retry(|pair| pair.try_alter(action, AlterMirrorRequest::default()))?;
            let ms = self.rng.below(150);
            self.advance(ms);
        }
        Ok(())
    }

    /// Waits until the target has all topics, and notes their ids.
    pub(super) fn await_topics(&mut self) -> Result<(), String> {
        self.retry(|pair| {
            let request = MetadataRequest { topics: None, ..Default::default() };
            let bytes = pair.ask((Side::Target, None), 12, &request).ok_or("Metadata gets no response")?;
            let response: MetadataResponse<'_> = read(&bytes, 12);
            for topic in &mut pair.target.topics {
                let found = response.topics.iter().find(|found| found.name.as_deref() == Some(topic.name.as_str()));
                topic.id = Some(found.ok_or(format!("{} is not created", topic.name))?.topic_id);
            }
            Ok(())
        })
    }

    /// Promotes or fails over the whole mirror, and returns where copying ended.
    pub(super) fn cut_over(&mut self, action: MirrorAction) -> Result<Ends, String> {
        let mut steps = BTreeSet::new();
        let mut is_requested = false;
        self.retry(|pair| {
            if !is_requested {
                is_requested = pair.try_alter(action, AlterMirrorRequest::default()).is_ok();
            }
            if pair.rng.one_in(4) {
                pair.write_early();
            }
            let bytes = pair.ask((Side::Target, None), 0, &DescribeMirrorsRequest::default());
            let bytes = bytes.ok_or("DescribeMirrors gets no response")?;
            let response: DescribeMirrorsResponse<'_> = read(&bytes, 0);
            let mirror = response.mirrors.first().ok_or_else(|| format!("DescribeMirrors gets {response:?}"))?;
            if let Some(failure) = unfounded_failure(mirror) {
                pair.target.oracle.violated(format!("the mirror has failed without a cause: {failure}"));
            }
            let is_in = |states: &[&str]| mirror.topics.iter().all(|topic| states.contains(&&*topic.state));
            // The step's text may have numbers that change.
            let step: String = mirror.promotion_step.as_deref().unwrap_or_default().replace(char::is_numeric, "");
            if is_requested && steps.insert((mirror.topics.first().map(|topic| topic.state.to_string()), step)) {
                pair.crash_soon(Side::Target);
            }
            if is_in(&["stopped"]) {
                let partitions = mirror.topics.iter().enumerate().flat_map(|(index, topic)| {
                    topic.partitions.iter().map(move |part| ((index, part.partition_index), part.copied_offset))
                });
                return Ok(partitions.collect());
            }
            if !is_in(&["promoting", "stopping", "stopped"]) {
                is_requested = false;
                pair.skip_lost_records(mirror);
            }
            if Exemption::LateRequest.when(mirror.state == "paused" && pair.has_abandoned_pause) {
                pair.try_alter(MirrorAction::Resume, AlterMirrorRequest::default())?;
            }
            Err(format!("the cutover is not complete: {mirror:?}"))
        })
    }

    /// Resumes the partitions that the source's retention has overtaken.
    fn skip_lost_records(&mut self, mirror: &DescribedMirror<'_>) {
        for (index, topic) in mirror.topics.iter().enumerate() {
            for part in topic.partitions.iter().filter(|part| part.failure.is_some()) {
                let id = self.source.topics[index].id.unwrap_or_default();
                let partition = part.partition_index;
                let running = self.source.hosts.iter().filter_map(|host| host.process.as_ref());
                let starts = running.filter_map(|process| process.store.offsets((id, partition))).map(|log| log.start);
                let offset = starts.max().unwrap_or(0).max(part.source_start_offset);
                let skips = vec![MirrorSkip { topic: topic.name.clone(), partition, offset }];
                let request = AlterMirrorRequest { topics: vec![topic.name.clone()], skips, ..Default::default() };
                // If this fails, the next round repeats it.
                self.try_alter(MirrorAction::Resume, request).ok();
            }
        }
    }

    /// Crashes one node of a cluster, or all, in two thirds of the calls. This goes on after the random faults end.
    pub(super) fn crash_soon(&mut self, side: Side) {
        let delay_ms = self.rng.below(CRASH_DELAY_MS_MAX);
        self.advance(delay_ms);
        let hosts = self.side(side).hosts.len();
        let kind = *self.rng.pick(&[StopKind::Kill, StopKind::PowerCut]);
        let victim = self.rng.below(hosts);
        let victims = self.rng.pick(&[0..0, victim..victim + 1, 0..hosts]).clone();
        if !self.side(side).is_fragile() {
            for host in victims {
                let down_ms = 1 + self.rng.below(60);
                self.side(side).end(host, kind, down_ms);
            }
        }
    }

    /// Tries to write to the first partition, like a producer that was moved too early.
    fn write_early(&mut self) {
        let offset = self.write_record(Side::Target, b"early");
        self.early_writes.extend(offset);
    }

    /// Sends a batch of one record for the first partition to a random broker. Returns its offset if it is accepted.
    pub(super) fn write_record(&mut self, side: Side, value: &[u8]) -> Option<Offset> {
        let mut builder = Builder::new(Codec::None, None);
        builder.push(self.target.now, None, Some(value), &[]);
        let partition_data =
            vec![PartitionProduceData { index: 0, records: Some(Records::Bytes(builder.finish().into())) }];
        let name = self.target.topics[0].name.clone().into();
        let topic_data = vec![TopicProduceData { name, partition_data, ..Default::default() }];
        let request = ProduceRequest { acks: -1, timeout_ms: 100, topic_data, ..Default::default() };

        let bytes = self.ask((side, None), 9, &request)?;
        let response: ProduceResponse<'_> = read(&bytes, 9);
        let part = &response.responses[0].partition_responses[0];
        (part.error_code == 0).then_some(part.base_offset)
    }

    /// A group's stable offset and leader epoch in the first partition.
    pub(super) fn committed(&mut self, side: Side, group: &'static str) -> Result<(Offset, Epoch), String> {
        let name = self.source.topics[0].name.clone().into();
        let topics = Some(vec![OffsetFetchRequestTopic { name, partition_indexes: vec![0] }]);
        let request = OffsetFetchRequest { group_id: group.into(), topics, require_stable: true, ..Default::default() };
        self.retry(|pair| {
            // FindCoordinator creates the offsets topic.
            let lookup = FindCoordinatorRequest { key: group.into(), ..Default::default() };
            let bytes = pair.ask((side, None), 3, &lookup).ok_or("FindCoordinator gets no response")?;
            let found: FindCoordinatorResponse<'_> = read(&bytes, 3);
            let host = usize::try_from(found.node_id - 1).map_err(|_| format!("{group} has no coordinator"))?;
            let bytes = pair.ask((side, Some(host)), 7, &request).ok_or("OffsetFetch gets no response")?;
            let response: OffsetFetchResponse<'_> = read(&bytes, 7);
            match response.topics.first().and_then(|topic| topic.partitions.first()) {
                Some(part) if response.error_code == 0 && part.error_code == 0 => {
                    Ok((part.committed_offset, part.committed_leader_epoch))
                }
                _ => Err(format!("OffsetFetch of {group} gets {response:?}")),
            }
        })
    }

    /// The source's offset of each group.
    pub(super) fn source_offsets(&mut self) -> Result<Vec<Offset>, String> {
        GROUPS.into_iter().map(|group| self.committed(Side::Source, group).map(|(offset, _)| offset)).collect()
    }
}
