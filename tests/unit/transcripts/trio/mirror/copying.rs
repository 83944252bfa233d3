//! What a partition's leader fetches and appends.

use super::pair::{Pair, SYNC_MS};
use super::requests::{self, batch, delete_records, leader, write_batch};
use crate::trio::IDS;
use crate::trio::transactions::consumer::fetch;
use crate::trio::transactions::producer::Producer;
use kq::api::Api;
use kq::api::alter_mirror::MirrorAction;
use kq::api::api_versions::ApiVersions;
use kq::api::fetch::{Fetch, FetchRequest};
use kq_base::record::{Builder, Codec};
use kq_base::types::Offset;
use kq_txn::Protocol;
use std::collections::BTreeMap;

#[test]
fn copying_continues_when_leaders_fail_on_both_sides() {
    let mut pair = Pair::mirroring(&IDS, &["a"]);
    for value in ["b", "c", "d"] {
        let leaders = [&mut pair.source, &mut pair.target].map(|world| leader(world, "t", 0).expect("a leader"));
        pair.source.kill(leaders[0]);
        pair.target.kill(leaders[1]);
        pair.run(15_000);
        pair.write(&[value]);
        pair.await_copy("t");
        pair.source.start(leaders[0]);
        pair.target.start(leaders[1]);
        pair.run(15_000);
    }
    assert_eq!(pair.await_copy("t").text(), "0:a 1:b 2:c 3:d");
    for follower in IDS {
        assert_eq!(pair.target.consume(follower, "t"), ["a", "b", "c", "d"]);
    }
    for request in pair.sent.iter().filter_map(|sent| sent.decode::<FetchRequest<'_>>()) {
        assert_eq!((request.replica_id, request.replica_state.replica_id, request.isolation_level), (-1, -1, 0));
    }
}

#[test]
fn versions_are_negotiated() {
    // The highest versions of Kafka 2.1 and 0.11 for Fetch, ListOffsets, Metadata, OffsetFetch, FindCoordinator,
    // ListGroups, OffsetForLeaderEpoch and DescribeConfigs.
    let kafka_2_1 = BTreeMap::from([(1, 10), (2, 4), (3, 7), (9, 5), (10, 2), (16, 2), (23, 2), (32, 2)]);
    let kafka_0_11 = BTreeMap::from([(1, 5), (2, 2), (3, 4), (9, 3), (10, 1), (16, 1), (23, 0), (32, 0)]);
    let only_fetch = [11, 12, 13].map(|version| BTreeMap::from([(Fetch::KEY, version)]));
    for limits in only_fetch.into_iter().chain([kafka_2_1, kafka_0_11]) {
        let mut pair = Pair::new(&[1]);
        let served = limits.clone();
        pair.rewrite::<ApiVersions>(move |response| {
            for api in &mut response.api_keys {
                api.max_version = served.get(&api.api_key).copied().unwrap_or(api.max_version);
            }
        });
        pair.write(&["a", "b"]);
        pair.source.commit(1, "g", "t", 1);
        pair.create(&[]);
        pair.await_copy("t");
        pair.cut_over(MirrorAction::Promote);
        assert_eq!(pair.target.committed(1, "g", "t"), 1);
        for sent in &pair.sent {
            assert!(limits.get(&sent.key).is_none_or(|max| sent.version <= *max), "{} v{}", sent.key, sent.version);
        }
    }
}

#[test]
fn the_sources_throttle_time_is_obeyed() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    pair.rewrite::<Fetch>(|response| response.throttle_time_ms = 2_000);
    let earlier = pair.sent.len();
    for _ in 0..100 {
        pair.write(&["b"]);
        pair.run(100);
    }
    let times: Vec<_> = pair.sent[earlier..].iter().filter(|sent| sent.key == Fetch::KEY).map(|sent| sent.at).collect();
    assert!(times.len() > 2 && times[1..].windows(2).all(|two| two[1] - two[0] >= 2_000), "{times:?}");
}

#[test]
fn the_rate_limit_can_be_changed_while_the_mirror_runs() {
    let mut pair = Pair::new(&[1]);
    let value = "v".repeat(10_000);
    pair.write(&[value.as_str(); 500]);
    pair.create(&[("max.bytes.per.second", "100000")]);
    pair.run(10_000);
    let copied = pair.copy().end;
    assert!((70..=130).contains(&copied), "{copied} batches of 10 kB in 10 s");
    pair.update(&[("max.bytes.per.second", "0")]);
    pair.run(SYNC_MS);
    assert_eq!(pair.copy().end, 500);
}

#[test]
fn batches_are_not_validated_or_changed() {
    let strict = "message.max.bytes=1000\ncompression.type=gzip\nlog.message.timestamp.type=LogAppendTime\n\
                  log.message.timestamp.after.max.ms=1\n";
    let mut pair = Pair::with_properties(&[1], "", strict);
    for (sequence, codec) in [(0, Codec::None), (1, Codec::Lz4), (2, Codec::Zstd)] {
        let mut builder = Builder::new(codec, None);
        builder.push(pair.source.now + 600_000, None, Some(&[b'v'; 5_000]), &[(&b"name"[..], Some(&b"value"[..]))]);
        builder.set_producer(5, 0, sequence);
        assert_eq!(write_batch(&mut pair.source, ("t", 0), builder), Ok(Offset::from(sequence)));
    }
    // The first batch that is copied does not have the first sequence number.
    assert_eq!(delete_records(&mut pair.source, 1), Ok(()));
    pair.create(&[]);
    assert_eq!(pair.await_copy("t").checksummed().len(), 2);
}

#[test]
fn a_corrupt_batch_is_not_appended() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    pair.rewrite_batches(|header, bytes| {
        if header.base_offset == 2 {
            *bytes.last_mut().expect("a batch") ^= 1;
        }
    });
    pair.write(&["b", "c", "d"]);
    pair.run(SYNC_MS);
    assert!(pair.copy().end <= 2);
    let status = pair.partition();
    assert!(status.failure.is_some() || status.delay.is_some(), "{status:?}");
    pair.end_rewrites();
    pair.act(MirrorAction::Resume, &["t"]);
    assert_eq!(pair.await_copy("t").text(), "0:a 1:b 2:c 3:d");
}

#[test]
fn a_partial_batch_at_the_end_of_a_response_is_dropped() {
    for kept_bytes in [5, 14, 30, 65] {
        let mut pair = Pair::new(&[1]);
        let mut is_first = true;
        pair.rewrite_batches(move |header, bytes| {
            if header.base_offset == 2 && std::mem::take(&mut is_first) {
                bytes.truncate(kept_bytes);
            }
        });
        pair.write(&["a", "b", "c"]);
        pair.create(&[]);
        assert_eq!(pair.await_copy("t").text(), "0:a 1:b 2:c");
    }
}

#[test]
fn batches_get_the_targets_leader_epoch() {
    let mut pair = Pair::new(&[1]);
    (0..5).for_each(|_| pair.source.power_cycle(&[1]));
    pair.write(&["a"]);
    pair.create(&[]);
    pair.await_copy("t");
    pair.target.power_cycle(&[1]);
    pair.write(&["b"]);
    let epochs = |log: requests::Log| log.batches.iter().map(|(header, _)| header.leader_epoch).collect::<Vec<_>>();
    assert_eq!(epochs(pair.await_copy("t")), [0, 1]);
    assert_eq!(requests::log(&mut pair.source, "t", 0).map(epochs), Some(vec![5, 5]));
}

#[test]
fn gaps_are_filled_so_that_followers_and_recovery_accept_them() {
    let mut pair = Pair::new(&IDS);
    pair.write(&["a", "b", "c", "d", "e"]);
    // Another broker's compaction removes whole batches.
    pair.rewrite_batches(|header, bytes| bytes.retain(|_| ![0, 2, 3].contains(&header.base_offset)));
    pair.create(&[]);
    pair.until(|pair| requests::log(&mut pair.target, "t", 0).filter(|log| log.end == 5));
    pair.target.power_cycle(&IDS);
    pair.write(&["f"]);
    pair.run(15_000);
    assert_eq!(pair.copy().text(), "1:b 4:e 5:f");
    for replica in IDS {
        assert_eq!(pair.target.consume(replica, "t"), ["b", "e", "f"]);
    }
}

#[test]
fn a_gap_can_be_wider_than_a_batch() {
    const GAP: Offset = 5 << 30;
    let mut pair = Pair::mirroring(&IDS, &["a"]);
    pair.rewrite_partitions(|data| {
        let mut bytes = data.records.as_ref().map(|records| records.bytes().to_vec()).unwrap_or_default();
        if bytes.starts_with(&1_i64.to_be_bytes()) {
            bytes[..8].copy_from_slice(&GAP.to_be_bytes());
            data.high_watermark = GAP + 1;
            data.last_stable_offset = GAP + 1;
            data.records = Some(kq_base::wire::Records::Bytes(bytes.into()));
        }
    });
    pair.write(&["b"]);
    pair.run(1_000);
    pair.act(MirrorAction::Pause, &[]);
    pair.target.power_cycle(&IDS);
    pair.run(15_000);
    assert_eq!(pair.copy().text(), format!("0:a {GAP}:b"));
}

#[test]
fn the_log_can_start_inside_a_batch() {
    let mut pair = Pair::new(&IDS);
    pair.write(&["a"]);
    let three = batch(&pair.source, &[("k", "b"), ("k", "c"), ("k", "d")]);
    assert_eq!(write_batch(&mut pair.source, ("t", 0), three), Ok(1));
    assert_eq!(delete_records(&mut pair.source, 2), Ok(()));
    pair.create(&[]);
    assert_eq!(pair.await_copy("t").text(), "2:c 3:d");
    let first = leader(&mut pair.target, "t", 0).expect("a leader");
    pair.target.stop(first);
    pair.write(&["e"]);
    assert_eq!(pair.await_copy("t").text(), "2:c 3:d 4:e");
}

#[test]
fn both_isolation_levels_read_as_at_the_source() {
    for protocol in [Protocol::V1, Protocol::V2] {
        let mut pair = Pair::mirroring(&IDS, &["plain"]);
        let [mut x, mut y, mut z] = ["x", "y", "z"].map(|name| Producer::new(&mut pair.source, name, protocol));
        let check = |pair: &mut Pair, expected: &[&str]| {
            pair.await_copy("t");
            pair.run(1_000);
            let at_source = fetch(&mut pair.source, (1, "t"), 0);
            assert_eq!(at_source.values, expected);
            for replica in IDS {
                assert_eq!(fetch(&mut pair.target, (replica, "t"), 0), at_source);
            }
        };
        for (producer, value) in [(x, "aborted"), (y, "committed"), (z, "open")] {
            producer.write_first(&mut pair.source, (1, "t"), value);
        }
        check(&mut pair, &["plain"]);
        x.abort(&mut pair.source);
        y.commit(&mut pair.source);
        check(&mut pair, &["plain", "committed"]);
        pair.target.power_cycle(&IDS);
        pair.run(15_000);
        check(&mut pair, &["plain", "committed"]);
        z.commit(&mut pair.source);
        check(&mut pair, &["plain", "committed", "open"]);
    }
}

#[test]
fn an_unknown_control_record_is_copied() {
    let mut pair = Pair::new(&IDS);
    let mut builder = Builder::new(Codec::None, None);
    builder.set_control();
    builder.set_position(1, 0);
    builder.push(pair.source.now, Some(&[0, 0, 0, 99]), Some(&[0, 0]), &[]);
    let control = builder.finish();
    let served = control.clone();
    pair.rewrite_batches(move |header, bytes| {
        if header.base_offset == 1 {
            bytes.clone_from(&served);
        }
    });
    pair.write(&["a", "replaced", "c"]);
    pair.create(&[]);
    let copy = pair.until(|pair| requests::log(&mut pair.target, "t", 0).filter(|log| log.end == 3));
    assert_eq!((copy.text().as_str(), &copy.batches[1].1), ("0:a 2:c", &control));
}

#[test]
fn a_damaged_message_of_an_old_format_fails_the_partition_until_it_is_skipped() {
    const MAGIC_AT: usize = 16;
    let mut pair = Pair::new(&[1]);
    pair.rewrite_batches(|header, bytes| {
        if header.base_offset == 2 {
            bytes[MAGIC_AT] = 1;
            // A message of the old formats can be shorter than a batch's header.
            bytes.truncate(35);
            bytes[8..12].copy_from_slice(&23_i32.to_be_bytes());
        }
    });
    pair.write(&["a", "b", "old", "d"]);
    pair.create(&[]);
    let failure = pair.await_failure("t");
    assert!(failure.contains("offset 2") && failure.contains("format"), "{failure}");
    assert_eq!(pair.copy().text(), "0:a 1:b");
    pair.skip_to(3);
    let copy = pair.until(|pair| requests::log(&mut pair.target, "t", 0).filter(|log| log.end == 4));
    assert_eq!(copy.text(), "0:a 1:b 3:d");
}
