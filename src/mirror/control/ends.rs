//! Reads where a source's topics end: their metadata, then the high watermarks, then the last stable offsets.

use crate::client::Cluster;
use crate::mirror::Cx;
use crate::mirror::offsets::{Bound, Offsets, OffsetsCall};
use crate::mirror::source::{Polled, Purpose, Source};
use kq_base::types::{Millis, Offset, Partition};
use kq_config::excerpt;
use std::collections::{BTreeMap, BTreeSet};

pub(super) type ByPartition = BTreeMap<(String, Partition), Offset>;

#[derive(Debug)]
pub(super) struct Ends {
    pub started_at: Millis,
    /// With all of the source's topics.
    pub cluster: Cluster,
    pub high_watermarks: ByPartition,
    pub last_stable: ByPartition,
}

#[derive(Debug)]
pub(super) struct EndsReader {
    topics: BTreeSet<String>,
    ends: Ends,
    call: Option<(Bound, OffsetsCall)>,
}

impl EndsReader {
    pub(crate) fn new(now: Millis, topics: BTreeSet<String>) -> EndsReader {
        let (cluster, high_watermarks, last_stable) = Default::default();
        EndsReader { topics, ends: Ends { started_at: now, cluster, high_watermarks, last_stable }, call: None }
    }

    /// A topic that the source does not have is left out of the result.
    pub(crate) fn poll(&mut self, cx: &mut Cx<'_, '_>, source: &mut Source) -> Polled<&Ends> {
        let result = self.advance(cx, source)?;
        if result.is_err() {
            source.switch_broker(cx, Purpose::Ends);
        }
        Some(result.map(|()| &self.ends))
    }

    fn advance(&mut self, cx: &mut Cx<'_, '_>, source: &mut Source) -> Polled<()> {
        loop {
            let next = match &mut self.call {
                None => source.metadata(cx, Purpose::Ends, || None)?.and_then(|cluster| {
                    self.ends.cluster = cluster;
                    self.begin(Bound::HighWatermark)
                }),
                Some((Bound::HighWatermark, call)) => {
                    complete(call.poll(cx, source, Purpose::Ends)?).and_then(|offsets| {
                        self.ends.high_watermarks = offsets;
                        self.begin(Bound::LastStable)
                    })
                }
                Some((_, call)) => {
                    return Some(
                        complete(call.poll(cx, source, Purpose::Ends)?).map(|offsets| self.ends.last_stable = offsets),
                    );
                }
            };
            if next.is_err() {
                return Some(next);
            }
        }
    }

    fn begin(&mut self, bound: Bound) -> Result<(), String> {
        let mut partitions = Vec::new();
        for topic in self.topics.iter().filter_map(|name| self.ends.cluster.topics.get(name)) {
            for partition in &topic.partitions {
                let leaderless = || format!("{}-{} has no leader at the source", topic.name, partition.index);
                partitions.push((
                    (partition.leader.ok_or_else(leaderless)?, partition.leader_epoch),
                    topic.name.clone(),
                    partition.index,
                ));
            }
        }
        self.call = Some((bound, OffsetsCall::new(bound, partitions.into_iter())));
        Ok(())
    }
}

fn complete(offsets: Offsets) -> Result<ByPartition, String> {
    let known = |((topic, index), offset): ((String, Partition), Result<Offset, String>)| match offset {
        Ok(offset) => Ok(((topic, index), offset)),
        Err(why) => Err(format!("{}-{index}: {why}", excerpt(&topic))),
    };
    offsets.into_iter().map(known).collect()
}
