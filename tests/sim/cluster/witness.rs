//! The witness: what no client sees, and what must be true of all nodes together. One leader an epoch; one batch for an
//! epoch and an offset, wherever it lies; replicas that are the same once everything is calm.

use super::observer::{News, Said, news};
use crate::oracle::Place;
use crate::storage::{Content, Written};
use kq::api::metadata::MetadataResponse;
use kq::group::OFFSETS_TOPIC;
use kq::meta::METADATA_TOPIC;
use kq::record::{BatchHeader, batches, decode};
use kq::types::{Epoch, Millis, NodeId, Offset, TopicId};
use std::collections::{BTreeMap, BTreeSet};

/// Bytes of a batch that the leader sets: base offset, length, epoch.
const STAMPED_BYTES: usize = 16;

/// See the module.
pub struct Witness {
    /// Topics of which each node keeps what it likes.
    compacted: Vec<String>,
    leaders: BTreeMap<(Place, Epoch), NodeId>,
    written: BTreeMap<(Place, Epoch, Offset), (u64, usize)>,
    epochs: BTreeMap<Place, Epoch>,
    /// The last epoch of each partition, by node that has written it.
    led: BTreeMap<Place, BTreeMap<usize, Epoch>>,
    /// Who has deleted records as a leader, where nobody has led since, as far as is known.
    deleters: BTreeMap<Place, usize>,
    /// Who has begun a copy behind what retention had taken.
    late: BTreeSet<(Place, usize)>,
    /// The identity of the topic of offsets.
    offsets: Option<TopicId>,
    last: Option<Sight>,
    /// A partition of it that is not whole.
    broken: String,
}

/// Whether a batch is the first of its leader epoch.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum First {
    /// It is.
    InEpoch,
    /// It is not.
    No,
}

/// What the observer saw last.
#[derive(Clone, Copy)]
pub struct Sight {
    /// When it asked.
    pub asked_at: Millis,
    /// Brokers.
    pub brokers: usize,
    /// Whether all replicas of all partitions are in sync.
    pub in_sync: bool,
}

impl Witness {
    /// One who has seen nothing; `compacted` topics are not compared batch by batch.
    pub fn new(mut compacted: Vec<String>) -> Witness {
        compacted.extend([METADATA_TOPIC.to_owned(), OFFSETS_TOPIC.to_owned()]);
        Witness {
            compacted,
            leaders: BTreeMap::new(),
            written: BTreeMap::new(),
            epochs: BTreeMap::new(),
            led: BTreeMap::new(),
            deleters: BTreeMap::new(),
            late: BTreeSet::new(),
            offsets: None,
            last: None,
            broken: String::new(),
        }
    }

    /// Somebody was told who leads.
    pub fn heard(&mut self, response: &MetadataResponse<'_>) -> Result<(), String> {
        news(response, 0).said.iter().try_for_each(|said| self.leads(said))
    }

    /// The observer was told about everything.
    pub fn noted(&mut self, news: &News) -> Result<(), String> {
        let broken = news.said.iter().find(|said| !said.is_whole());
        self.broken = broken.map_or_else(String::new, |said| {
            let Said { topic, partition, leader, epoch, replicas, isr, .. } = said;
            format!("{topic}-{partition} of {replicas:?}, led by {leader} in epoch {epoch}, has only {isr:?} in sync")
        });
        // Whoever was cut off, and has not heard of a new leader, speaks of what was.
        let is_old = |said: &Said| {
            let place = (said.id, said.partition);
            self.leaders.range((place, said.epoch + 1)..=(place, Epoch::MAX)).next().is_some()
        };
        let in_sync = broken.is_none() && !news.said.iter().any(is_old);
        self.last = Some(Sight { asked_at: news.asked_at, brokers: news.brokers, in_sync });
        news.said.iter().try_for_each(|said| self.leads(said))
    }

    /// What the observer saw last.
    pub fn last(&self) -> Option<Sight> {
        self.last
    }

    /// A partition that was not whole then, in words.
    pub fn broken(&self) -> &str {
        &self.broken
    }

    fn leads(&mut self, said: &Said) -> Result<(), String> {
        if said.leader < 0 {
            return Ok(());
        }
        let key = ((said.id, said.partition), said.epoch);
        if !self.leaders.contains_key(&key) {
            self.deleters.remove(&key.0);
        }
        match self.leaders.insert(key, said.leader).filter(|before| *before != said.leader) {
            Some(before) => Err(format!(
                "{}-{} has two leaders in epoch {}: {before} and {}",
                said.topic, said.partition, said.epoch, said.leader
            )),
            None => Ok(()),
        }
    }

    /// Whether each node keeps what it likes of a topic.
    pub fn is_compacted(&self, topic: &str) -> bool {
        self.compacted.iter().any(|name| name == topic)
    }

    /// Whether somebody has written to this partition in an epoch that this node knows nothing of. Until it hears of that,
    /// it tells what it knows: such requests carry no epoch that would tell it, in Apache Kafka neither.
    pub fn is_deposed(&self, host: usize, place: Place) -> bool {
        self.leader(place).is_some_and(|leader| usize::try_from(leader) != Ok(host + 1))
            || self.led.get(&place).is_some_and(|epochs| epochs.get(&host) < epochs.values().max())
            || self.deleters.get(&place).is_some_and(|deleter| *deleter != host)
    }

    /// A node has deleted records of a partition: it leads, though nobody was told yet and nothing was written.
    pub fn deleted(&mut self, host: usize, place: Place) {
        self.deleters.insert(place, host);
    }

    /// A node begins its copy of a partition where its leader's begins, and that is not at 0.
    pub fn begins_late(&mut self, host: usize, place: Place) {
        self.late.insert((place, host));
    }

    /// Whether it has done so. It does not know the batches before, in Apache Kafka neither: one that was written there, and is
    /// sent again because the answer was lost, is out of order for it.
    pub fn began_late(&self, host: usize, place: Place) -> bool {
        self.late.contains(&(place, host))
    }

    /// Who led a partition last, as far as clients were told.
    pub fn leader(&self, place: Place) -> Option<NodeId> {
        self.leaders.range((place, Epoch::MIN)..=(place, Epoch::MAX)).next_back().map(|(_, leader)| *leader)
    }

    /// A partition of offsets.
    pub fn of_offsets(&self, partition: i32) -> Option<Place> {
        self.offsets.map(|topic| (topic, partition))
    }

    /// A batch went into a log of a node.
    pub fn wrote(&mut self, host: usize, batch: &Written) -> Result<First, String> {
        let place = (batch.name.topic_id, batch.name.partition);
        if batch.name.topic == OFFSETS_TOPIC {
            self.offsets = Some(batch.name.topic_id);
        }
        let last = self.led.entry(place).or_default().entry(host).or_default();
        // Another one may be a leader that wakes, and writes for the first time in an epoch that is over.
        if batch.epoch > *last && self.deleters.get(&place) == Some(&host) {
            self.deleters.remove(&place);
        }
        *last = batch.epoch.max(*last);
        // A batch without records stands for what retention took before it could be copied.
        let is_empty = BatchHeader::peek(&batch.bytes).is_ok_and(|header| header.count == 0);
        if is_empty || self.is_compacted(&batch.name.topic) {
            return Ok(First::No);
        }
        let body = batch.bytes.get(STAMPED_BYTES..).unwrap_or_default();
        let print = body.iter().fold(17u64, |print, byte| (print ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3));
        let key = (place, batch.epoch, batch.base_offset);
        match self.written.insert(key, (print, host)).filter(|before| before.0 != print) {
            Some((_, before)) => Err(format!(
                "{} has two batches at {} in epoch {}: n{} wrote one, n{} another",
                batch.name.dir_name(),
                batch.base_offset,
                batch.epoch,
                before + 1,
                host + 1
            )),
            None => {
                let newer = self.epochs.insert(place, batch.epoch).is_none_or(|before| before < batch.epoch);
                Ok(if newer { First::InEpoch } else { First::No })
            }
        }
    }
}

/// Whether two nodes have the same in a log, as far as both reach back; what differs.
pub fn compare(one: (usize, &Content), other: (usize, &Content)) -> Result<(), String> {
    let ((host, a), (host_b, b)) = (one, other);
    let name = a.name.dir_name();
    let nodes = format!("n{} and n{}", host + 1, host_b + 1);
    if a.end != b.end {
        return Err(format!("{name} ends at {} and {} on {nodes}", a.end, b.end));
    }
    let start = a.start.max(b.start);
    let mut there = from(b, start);
    for (header, batch) in from(a, start) {
        let offset = header.base_offset;
        match there.next() {
            Some((_, same)) if same == batch => {}
            Some((found, _)) => {
                return Err(format!("{name} differs on {nodes}: at {offset} and {}", found.base_offset));
            }
            None => return Err(format!("{name} differs on {nodes}: only one has a batch at {offset}")),
        }
    }
    match there.next() {
        Some((found, _)) => Err(format!("{name} differs on {nodes}: only one has a batch at {}", found.base_offset)),
        None => Ok(()),
    }
}

/// The same for logs that each node compacts by itself: they end alike, and have the same last value of each key.
pub fn compare_keys((host, a): (usize, &Content), (host_b, b): (usize, &Content)) -> Result<(), String> {
    let latest = |content: &Content| {
        let mut values = BTreeMap::new();
        for (_, batch) in from(content, a.start.max(b.start)) {
            for record in &decode(batch, usize::MAX).expect("whole batches") {
                let record = record.expect("whole records");
                values
                    .insert(record.key.map(<[u8]>::to_vec), record.value.map(|value| (record.offset, value.to_vec())));
            }
        }
        values.retain(|_, value| value.is_some());
        (content.end, values)
    };
    if latest(a) == latest(b) {
        return Ok(());
    }
    Err(format!("{} has other last values on n{} than on n{}", a.name.dir_name(), host + 1, host_b + 1))
}

/// The batches of a log that begin at `start` or later.
pub fn from(content: &Content, start: Offset) -> impl Iterator<Item = (BatchHeader, &[u8])> {
    let all = batches(&content.bytes).map(|batch| batch.expect("whole batches"));
    all.filter(move |(header, _)| header.base_offset >= start)
}
