//! Final checks of one partition, against the client history and a full reread. Every acknowledged record must be
//! present (I1), at its acknowledged offset (I2), exactly once (I3), and in its writer's order (I5).

use crate::history::{History, RecordId};
use crate::reader::read_all;
use crate::stage::BROKERS;
use crate::writer::TOPIC;
use std::collections::BTreeMap;

/// Maximum number of violations reported per partition.
const REPORTED_MAX: usize = 3;

/// Checks a partition and returns the number of acknowledged records that were lost.
pub fn check_partition(partition: i32, history: &History) -> usize {
    let all = match read_all(TOPIC, partition, BROKERS) {
        Ok(all) => all,
        Err(why) => {
            history.wrong(format!("I1: {why}"));
            return 0;
        }
    };
    let mut found: BTreeMap<RecordId, i64> = BTreeMap::new();
    let mut next: BTreeMap<u32, u64> = BTreeMap::new();
    let mut told = 0;
    let mut tell = |what: String| {
        told += 1;
        if told <= REPORTED_MAX {
            history.wrong(what);
        }
    };
    for (at, (offset, value)) in (0..).zip(&all) {
        history.read(partition, *offset, value);
        let Some(mark) = RecordId::parse(value) else { continue };
        if *offset != at {
            tell(format!("I2: partition {partition} continues at offset {offset} after {at} records"));
        }
        if let Some(before) = found.insert(mark, *offset) {
            tell(format!("I3: partition {partition} has {mark:?} at {before} and again at {offset}"));
        }
        let expected = next.insert(mark.writer, mark.number + 1).unwrap_or(0);
        if expected != mark.number {
            tell(format!("I5: partition {partition} has {mark:?} at {offset}, expected number {expected}"));
        }
    }
    let seen = history.partition(partition);
    let acks = seen.acks.clone();
    let read = seen.read.clone();
    let latest = seen.latest.0;
    let committed = seen.committed;
    drop(seen);
    let mut lost = 0;
    for ack in &acks {
        match found.get(&ack.id) {
            None => {
                lost += 1;
                tell(format!("I1: partition {partition} has lost {:?}, acknowledged at {:?}", ack.id, ack.offset));
            }
            Some(offset) if ack.offset.is_some_and(|told| told != *offset) => {
                tell(format!(
                    "I2: partition {partition} has {:?} at {offset}, but it was acknowledged at {:?}",
                    ack.id, ack.offset
                ));
            }
            Some(_) => {}
        }
    }
    for (offset, mark) in &read {
        if found.get(mark) != Some(offset) {
            tell(format!("I1: partition {partition} has lost {mark:?}, which a consumer read at {offset}"));
        }
    }
    let end = all.len() as i64;
    if latest > end || committed > end {
        tell(format!(
            "I6: partition {partition} ends at {end}, but end offset {latest} was reported and {committed} \
             was committed"
        ));
    }
    lost
}
