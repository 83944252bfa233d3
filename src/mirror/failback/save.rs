//! Saves the committed records that a truncation would lose, in a topic of the cluster that lacks them.

use super::divergence::{Divergence, Logs};
use super::requests::{self, Log};
use super::survey::metadata;
use super::{Clusters, Entry, Error};
use crate::api::create_topics::{CreatableTopic, CreatableTopicConfig};
use crate::client::{FRAME_BYTES_MAX, Topic};
use kq_base::collections::CollectMap;
use kq_base::record::{BatchHeader, Builder, Codec, Record, decode};
use kq_base::types::{Offset, ProducerId, next_epoch_range};
use kq_config::declared;
use kq_meta::TOPIC_NAME_BYTES_MAX;
use kq_security::authorizer::SAVED_TOPIC_SUFFIX as SUFFIX;
use std::collections::BTreeMap;

/// The offset that a saved record had.
pub(crate) const ORIGIN_OFFSET_HEADER: &[u8] = b"kq.origin.offset";
/// Identifies the truncation that a record was saved from, because offsets are used again afterwards.
const ORIGIN_HEADER: &[u8] = b"kq.origin";
/// A batch is sent once its records have this size.
const BATCH_BYTES: usize = 512 << 10;
/// The topic takes every record as it is, and keeps it, whatever the brokers' defaults are.
const SETTINGS: [(&str, &str); 7] = [
    (declared!(Topic, "cleanup.policy"), "delete"),
    (declared!(Topic, "max.message.bytes"), "104857600"),
    (declared!(Topic, "message.timestamp.after.max.ms"), "9223372036854775807"),
    (declared!(Topic, "message.timestamp.before.max.ms"), "9223372036854775807"),
    (declared!(Topic, "message.timestamp.type"), "CreateTime"),
    (declared!(Topic, "retention.bytes"), "-1"),
    (declared!(Topic, "retention.ms"), "-1"),
];

/// The name of the topic that gets the unreplicated records of `topic`.
pub fn saved_topic(topic: &str) -> String {
    if topic.len() + SUFFIX.len() <= TOPIC_NAME_BYTES_MAX {
        return format!("{topic}{SUFFIX}");
    }
    let tail = format!("-{:08x}{SUFFIX}", kq_base::record::crc::crc32c(topic.as_bytes()));
    topic.chars().take(TOPIC_NAME_BYTES_MAX - tail.len()).chain(tail.chars()).collect()
}

pub(super) fn is_saved_topic(topic: &str) -> bool {
    topic.ends_with(SUFFIX)
}

/// Saves a partition's records from where it diverges, and the earlier ones of transactions that commit there. If it is
/// copied afresh, that includes the history that the other cluster has deleted. A second call continues after the last saved record.
pub(super) fn save<C: Clusters>(clusters: &mut C, logs: &Logs<'_>, found: &Divergence) -> Result<(), Error> {
    let (_, passive) = logs.pair(found.partition);
    let open = open_transactions(clusters, logs, found)?;
    let topic = prepare_topic(clusters, logs, &found.topic)?;
    let saved = Log { side: logs.active.side, topic: &topic, index: found.partition };
    let origin = format!("{}/{}/{}", passive.topic.id, next_epoch_range(passive.leader()?.1), found.offset);
    let history_end = found.history_end();
    let first = if history_end > found.start {
        found.start
    } else {
        open.values().copied().fold(found.offset, Offset::min).max(found.start)
    };
    let first = last_saved(clusters, saved, &origin)?.map_or(first, |last| first.max(last + 1));
    let new_batch = || Builder::new(Codec::Lz4, None);
    let send = |clusters: &mut C, batch: Builder| {
        let count = batch.len();
        saved.produce(clusters, batch, None).map(|()| clusters.on_saved(&found.topic, count))
    };
    let mut batch = new_batch();
    passive.scan(clusters, first..found.end, |clusters, header, bytes| {
        let is_open =
            header.is_transactional() && open.get(&header.producer_id).is_some_and(|at| *at <= header.last_offset());
        if header.base_offset >= history_end && header.last_offset() < found.offset && !is_open {
            return Ok(());
        }
        each_record(passive, header, bytes, |record| {
            if record.offset >= first {
                let offset = record.offset.to_string();
                let own = [(ORIGIN_HEADER, Some(origin.as_bytes())), (ORIGIN_OFFSET_HEADER, Some(offset.as_bytes()))];
                let mut headers: Vec<_> = record.headers.collect();
                headers.extend(own);
                batch.push(record.timestamp, record.key, record.value, &headers);
            }
            if batch.size() < BATCH_BYTES { Ok(()) } else { send(clusters, std::mem::replace(&mut batch, new_batch())) }
        })
    })?;
    if batch.is_empty() { Ok(()) } else { send(clusters, batch) }
}

/// The first offsets of the transactions that are open where the logs diverge.
fn open_transactions(
    clusters: &mut impl Clusters,
    logs: &Logs<'_>,
    found: &Divergence,
) -> Result<BTreeMap<ProducerId, Offset>, Error> {
    let (active, passive) = logs.pair(found.partition);
    // The cutover's abort markers follow at once, unless they have been deleted since.
    if let Some((_, end)) =
        found.active.filter(|(start, _)| found.is_at_cutover && !logs.is_compacted && *start <= found.offset)
    {
        if end == found.offset || !active.header_at(clusters, found.offset)?.is_control() {
            return Ok(BTreeMap::new());
        }
        let aborted = active.fetch(clusters, found.offset, 1, true)?.aborted;
        return Ok(aborted
            .into_iter()
            .filter(|(first, _)| *first < found.offset)
            .map(|(first, producer)| (producer, first))
            .collect_map());
    }
    let mut open = BTreeMap::new();
    passive.scan(clusters, found.start..found.offset, |_, header, _| {
        if header.is_control() {
            open.remove(&header.producer_id);
        } else if header.is_transactional() {
            open.entry(header.producer_id).or_insert(header.base_offset);
        }
        Ok(())
    })?;
    Ok(open)
}

fn prepare_topic(clusters: &mut impl Clusters, logs: &Logs<'_>, topic: &str) -> Result<Topic, Error> {
    let site = logs.active;
    let name = saved_topic(topic);
    let count = logs.partitions().len();
    if site.cluster.topics.contains_key(&name) {
        if requests::is_compacted(clusters, site.side, &name)? {
            return Err(Error::Refused(format!(
                "{name} is compacted, and would lose saved records (hint: set cleanup.policy=delete)"
            )));
        }
        requests::grow(clusters, site, &name, count)?;
    } else {
        let configs =
            SETTINGS.map(|(name, value)| CreatableTopicConfig { name: name.into(), value: Some(value.into()) }).into();
        let replicas =
            site.topic(topic)?.partitions.iter().map(|partition| partition.replicas.len()).min().unwrap_or(1);
        let new = CreatableTopic {
            name: name.as_str().into(),
            num_partitions: count as i32,
            replication_factor: replicas as i16,
            assignments: Vec::new(),
            configs,
        };
        requests::create(clusters, site.side, new)?;
    }
    metadata(clusters, site.side, Some(&name))?
        .topics
        .remove(&name)
        .ok_or_else(|| Error::Retry(format!("{name} is being created")))
}

/// The original offset of the last saved record, if it has this origin.
fn last_saved(clusters: &mut impl Clusters, saved: Log<'_>, origin: &str) -> Result<Option<Offset>, Error> {
    let offsets = saved.offsets(clusters)?;
    let mut last = None;
    saved.scan(clusters, offsets.start.max(offsets.end - 1)..offsets.end, |_, header, bytes| {
        each_record(saved, header, bytes, |record| {
            let text =
                |name: &[u8]| str::from_utf8(record.headers.clone().filter(|(key, _)| *key == name).last()?.1?).ok();
            last = text(ORIGIN_OFFSET_HEADER)
                .filter(|_| text(ORIGIN_HEADER) == Some(origin))
                .and_then(|offset| offset.parse().ok());
            Ok(())
        })
    })?;
    Ok(last)
}

/// Gives the active cluster's registry the schemas that only the other one has.
pub(super) fn merge_schemas<C: Clusters>(clusters: &mut C, logs: &Logs<'_>) -> Result<(), Error> {
    let mut latest = 0;
    let mut read = |clusters: &mut C, log: Log<'_>| {
        let offsets = log.offsets(clusters)?;
        let mut entries = Vec::<Entry>::new();
        log.scan(clusters, offsets.clone(), |_, header, bytes| {
            latest = latest.max(header.max_timestamp);
            each_record(log, header, bytes, |record| {
                entries.extend(record.key.map(|key| (key.to_vec(), record.value.map(<[u8]>::to_vec))));
                Ok(())
            })
        })?;
        Ok::<_, Error>((entries, offsets.end))
    };
    let (active, passive) = logs.pair(0);
    let (old, _) = read(clusters, passive)?;
    let (current, end) = read(clusters, active)?;
    // A registration in between refuses the append, and the merge is repeated.
    for (at, (key, value)) in (end..).zip(clusters.merge_schemas(&current, &old)) {
        let mut batch = Builder::new(Codec::None, None);
        batch.push(latest, Some(&key), value.as_deref(), &[]);
        active.produce(clusters, batch, Some(at))?;
    }
    Ok(())
}

/// Visits the records of a batch. A marker has none.
fn each_record(
    log: Log<'_>,
    header: &BatchHeader,
    bytes: &[u8],
    mut visit: impl FnMut(Record<'_>) -> Result<(), Error>,
) -> Result<(), Error> {
    if header.is_control() {
        return Ok(());
    }
    let damaged = |error| log.damaged(header.base_offset, &error);
    decode(bytes, FRAME_BYTES_MAX).map_err(damaged)?.iter().try_for_each(|record| visit(record.map_err(damaged)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_names_get_valid_and_distinct_topics() {
        assert_eq!(saved_topic("orders"), "orders.unreplicated");
        let [first, second] = ["a", "b"].map(|last| saved_topic(&("t".repeat(248) + last)));
        assert!(first != second && is_saved_topic(&first) && kq_meta::check_topic_name(&first).is_ok());
    }
}
