//! Consumers without a group. One per partition tails the log during the run, and one rereads everything at the end.

use crate::client_conn::ClientConn;
use crate::history::History;
use crate::writer::{TOPIC, leader};
use kq::api::fetch::{Fetch, FetchPartition, FetchRequest, FetchTopic};
use kq::api::list_offsets::{ListOffsets, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use kq::client::{Verdict, verdict};
use kq_base::record::batch::batches;
use kq_base::record::records;
use kq_base::types::ErrorCode;
use kq_base::wire::Records;
use std::time::{Duration, Instant};

/// The last version that identifies topics by name.
pub const FETCH_VERSION: i16 = 12;
const RECORDS_BYTES_MAX: usize = 64 << 20;

/// The result of one fetch.
pub struct Fetched {
    /// Offset and value.
    pub records: Vec<(i64, Vec<u8>)>,
    /// The next offset to fetch.
    pub next: i64,
}

/// Fetches once. An error has a code and a description.
pub fn fetch(
    link: &mut ClientConn,
    topic: &str,
    partition: i32,
    offset: i64,
    wait_ms: i32,
) -> Result<Fetched, (ErrorCode, String)> {
    let lost = |error: String| (ErrorCode::NetworkException, error);
    let part = FetchPartition { partition, fetch_offset: offset, partition_max_bytes: 1 << 20, ..Default::default() };
    let request = FetchRequest {
        replica_id: -1,
        max_wait_ms: wait_ms,
        min_bytes: 1,
        max_bytes: 8 << 20,
        topics: vec![FetchTopic { topic: topic.into(), partitions: vec![part], ..Default::default() }],
        ..Default::default()
    };
    let answer = link.call::<Fetch>(&request, FETCH_VERSION).map_err(lost)?;
    let response = answer.read().map_err(|error| lost(error.to_string()))?;
    let Some(part) = response.responses.first().and_then(|topic| topic.partitions.first()) else {
        return Err(lost(format!("Fetch response without a partition, error {}", response.error_code)));
    };
    let code = ErrorCode::from_code(part.error_code);
    if !code.is_none() {
        return Err((code, code.to_string()));
    }
    let mut fetched = Fetched { records: Vec::new(), next: offset };
    let Some(Records::Bytes(bytes)) = &part.records else { return Ok(fetched) };
    for batch in batches(bytes) {
        let Ok((header, bytes)) = batch else { break };
        let decoded = records::decode(bytes, RECORDS_BYTES_MAX);
        let decoded = decoded.map_err(|error| (ErrorCode::CorruptMessage, error.to_string()))?;
        for record in decoded.iter() {
            let record = record.map_err(|error| (ErrorCode::CorruptMessage, error.to_string()))?;
            if record.offset >= offset {
                fetched.records.push((record.offset, record.value.unwrap_or_default().to_vec()));
            }
        }
        fetched.next = fetched.next.max(header.next_offset());
    }
    Ok(fetched)
}

/// Returns the latest offset visible to consumers, and its leader epoch.
pub fn latest(link: &mut ClientConn, topic: &str, partition: i32) -> Result<(i64, i32), String> {
    end_offset(link, topic, partition, 0)
}

/// Like [`latest`], but returns the last stable offset if `isolation_level` is 1.
pub fn end_offset(
    link: &mut ClientConn,
    topic: &str,
    partition: i32,
    isolation_level: i8,
) -> Result<(i64, i32), String> {
    let part = ListOffsetsPartition {
        partition_index: partition,
        current_leader_epoch: -1,
        timestamp: -1,
        ..Default::default()
    };
    let topics = vec![ListOffsetsTopic { name: topic.into(), partitions: vec![part] }];
    let request = ListOffsetsRequest { replica_id: -1, isolation_level, topics, ..Default::default() };
    let answer = link.call::<ListOffsets>(&request, 6)?;
    let response = answer.read().map_err(|error| error.to_string())?;
    let part = &response.topics[0].partitions[0];
    match ErrorCode::from_code(part.error_code) {
        ErrorCode::None => Ok((part.offset, part.leader_epoch)),
        code => Err(code.to_string()),
    }
}

/// Tails a partition until the run ends, and adds the records to the history.
pub fn follow(partition: i32, brokers: i32, history: &History) {
    let mut turn = partition as u32;
    let mut offset = 0;
    let timeout = Duration::from_secs(2);
    while !history.is_over() {
        let outcome = leader(TOPIC, partition, brokers, &mut turn, timeout)
            .and_then(|leader| ClientConn::open(leader, timeout))
            .and_then(|mut link| follow_on(&mut link, partition, &mut offset, history));
        if let Err(why) = outcome {
            history.count_error("reader", &why);
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}

fn follow_on(link: &mut ClientConn, partition: i32, offset: &mut i64, history: &History) -> Result<(), String> {
    while !history.is_over() {
        let (known, newest) = history.partition(partition).latest;
        let (latest, epoch) = latest(link, TOPIC, partition)?;
        if epoch < newest {
            // A paused broker may not know yet that it was replaced as leader. Clients detect this by the epoch.
            return Err(format!("stale leader epoch from broker {}", link.broker));
        }
        if latest < known {
            history.wrong(format!(
                "I6: broker {} reports end offset {latest} for partition {partition}, down from {known}",
                link.broker
            ));
        } else {
            history.partition(partition).latest = (latest, epoch);
        }
        let fetched = match fetch(link, TOPIC, partition, *offset, 200) {
            Ok(fetched) => fetched,
            Err((code, why)) => {
                if verdict(code) == Verdict::Fail || code == ErrorCode::CorruptMessage {
                    history.wrong(format!(
                        "I6: broker {} returned {why} at offset {offset} of partition {partition}",
                        link.broker
                    ));
                }
                return Err(why);
            }
        };
        for (offset, value) in &fetched.records {
            history.read(partition, *offset, value);
        }
        *offset = fetched.next;
    }
    Ok(())
}

/// Fetches the first records of a partition.
///
/// # Errors
/// Fails if that does not succeed within 20 s.
pub fn read_first(topic: &str, partition: i32, brokers: i32) -> Result<(), String> {
    let deadline = Instant::now() + Duration::from_secs(20);
    let timeout = Duration::from_secs(3);
    let mut turn = 0;
    loop {
        let link =
            leader(topic, partition, brokers, &mut turn, timeout).and_then(|broker| ClientConn::open(broker, timeout));
        let fetched = link.and_then(|mut link| fetch(&mut link, topic, partition, 0, 500).map_err(|(_, why)| why));
        match fetched {
            Ok(fetched) if !fetched.records.is_empty() => return Ok(()),
            Err(why) if Instant::now() > deadline => return Err(why),
            Ok(_) if Instant::now() > deadline => return Err("no records returned".to_owned()),
            _ => std::thread::sleep(Duration::from_millis(100)),
        }
    }
}

/// Reads a partition from its start to its current end.
///
/// # Errors
/// Fails if that does not succeed within 20 s.
pub fn read_all(topic: &str, partition: i32, brokers: i32) -> Result<Vec<(i64, Vec<u8>)>, String> {
    let deadline = Instant::now() + Duration::from_secs(20);
    let mut turn = 0;
    loop {
        let outcome = read_once(topic, partition, brokers, &mut turn);
        match outcome {
            Ok(all) => return Ok(all),
            Err(why) if Instant::now() > deadline => {
                return Err(format!("cannot read partition {partition}: {why}"));
            }
            Err(_) => std::thread::sleep(Duration::from_millis(100)),
        }
    }
}

fn read_once(topic: &str, partition: i32, brokers: i32, turn: &mut u32) -> Result<Vec<(i64, Vec<u8>)>, String> {
    let timeout = Duration::from_secs(3);
    let mut link = ClientConn::open(leader(topic, partition, brokers, turn, timeout)?, timeout)?;
    let (end, _) = latest(&mut link, topic, partition)?;
    let mut all = Vec::new();
    let mut offset = 0;
    while offset < end {
        let fetched = fetch(&mut link, topic, partition, offset, 500).map_err(|(_, why)| why)?;
        if fetched.next == offset {
            return Err(format!("no records at offset {offset}, below the end offset {end}"));
        }
        offset = fetched.next;
        all.extend(fetched.records);
    }
    Ok(all)
}
