//! Tests of sequence checks, expiry and snapshots.

use super::*;
use crate::record::{Builder, Codec, check as check_batch};

fn header(id: i64, epoch: i16, base_sequence: i32, count: usize) -> BatchHeader {
    let mut builder = Builder::new(Codec::None, None);
    builder.set_producer(id, epoch, base_sequence);
    (0..count).for_each(|_| builder.push(77, None, None, &[]));
    check_batch(&builder.finish()).unwrap()
}

/// Sends the batches of one producer and returns one line with the outcome of each.
fn run_batches(producers: &mut Producers, batches: &[(i16, i32, usize)]) -> String {
    let mut end = 0;
    let mut out = String::new();
    for &(epoch, sequence, count) in batches {
        let batch = header(9, epoch, sequence, count);
        let result = producers.check(&batch);
        out += &match result {
            Ok(SequenceCheck::New) => {
                producers.apply(&batch, end, 0);
                end += count as i64;
                format!("@{}\n", end - count as i64)
            }
            Ok(SequenceCheck::Duplicate { base_offset, timestamp }) => format!("dup @{base_offset} t{timestamp}\n"),
            Ok(SequenceCheck::Past { below }) => format!("dup below {below}\n"),
            Err(code) => format!("{}\n", code.name()),
        };
    }
    out
}

#[test]
fn duplicates_gaps_and_epochs() {
    let results = run_batches(
        &mut Producers::new(),
        &[(0, 0, 2), (0, 2, 1), (0, 0, 2), (0, 2, 1), (0, 4, 1), (0, 3, 1), (1, 4, 1), (1, 0, 1), (0, 4, 1), (1, 1, 1)],
    );
    assert_eq!(
        results,
        "@0\n@2\ndup @0 t77\ndup @2 t77\nOUT_OF_ORDER_SEQUENCE_NUMBER\n@3\nOUT_OF_ORDER_SEQUENCE_NUMBER\n@4\n\
         INVALID_PRODUCER_EPOCH\n@5\n"
    );
}

#[test]
fn five_batches_are_remembered_and_the_sixth_is_not() {
    let mut producers = Producers::new();
    let sent: Vec<_> = (0..6).map(|i| (0, i, 1)).collect();
    run_batches(&mut producers, &sent);
    assert_eq!(run_batches(&mut producers, &[(0, 1, 1), (0, 0, 1)]), "dup @1 t77\ndup below 1\n");
    // Sequences that were never seen are not treated as duplicates.
    let mut producers = Producers::new();
    let sent: Vec<_> = (0..6).map(|i| (0, 10 + 2 * i, 2)).collect();
    run_batches(&mut producers, &sent);
    let results = run_batches(&mut producers, &[(0, 10, 2), (0, 11, 2), (0, 8, 2), (0, 9, 2)]);
    let refused = "OUT_OF_ORDER_SEQUENCE_NUMBER\n";
    assert_eq!(results, format!("dup below 2\n{refused}{refused}{refused}"));
    // The snapshot has five batches, and the log before it supplies the rest.
    let mut loaded = Producers::decode(&producers.encode()).unwrap();
    assert_eq!(run_batches(&mut loaded, &[(0, 10, 2)]), refused);
    loaded.remember_earlier(&producers);
    assert_eq!(run_batches(&mut loaded, &[(0, 10, 2)]), "dup below 2\n");
}

#[test]
fn a_restarted_sequence_is_not_a_duplicate() {
    let mut producers = Producers::new();
    // Simulate a producer that has written from sequence 0 almost up to the maximum.
    producers.apply(&header(9, 0, 0, 1), 0, 0);
    let known = producers.by_id.get_mut(&9).unwrap();
    known.batches.clear();
    known.batches.push_back(BatchMetadata {
        last_sequence: i32::MAX - 10,
        last_offset: 0,
        offset_delta: 0,
        timestamp: 0,
    });
    let sent: Vec<_> = (0..10).map(|i| (0, i32::MAX - 9 + i, 1)).collect();
    run_batches(&mut producers, &sent);
    let results = run_batches(&mut producers, &[(0, 1, 1), (0, i32::MAX - 8, 1), (0, 0, 1), (0, 1, 1)]);
    assert_eq!(results, "OUT_OF_ORDER_SEQUENCE_NUMBER\ndup below 5\n@0\n@1\n");
    // Skipped sequence numbers were never written.
    let mut producers = Producers::new();
    for (offset, sequence) in [0, 1, 2, 4, 5, 6, 7, 8, 9].into_iter().enumerate() {
        producers.apply(&header(9, 0, sequence, 1), offset as i64, 0);
    }
    let results = run_batches(&mut producers, &[(0, 3, 1), (0, 1, 1), (0, 4, 1)]);
    assert_eq!(results, "OUT_OF_ORDER_SEQUENCE_NUMBER\nOUT_OF_ORDER_SEQUENCE_NUMBER\ndup below 4\n");
}

#[test]
fn lost_state_accepts_any_sequence_and_sequences_wrap() {
    let mut producers = Producers::new();
    let results = run_batches(&mut producers, &[(3, i32::MAX - 1, 2), (3, 0, 1), (3, i32::MAX - 1, 2), (3, 1, 1)]);
    assert_eq!(results, "@0\n@2\ndup @0 t77\n@3\n");
    // A batch that spans the wraparound.
    let results = run_batches(&mut Producers::new(), &[(0, i32::MAX, 3), (0, 2, 1), (0, i32::MAX, 3)]);
    assert_eq!(results, "@0\n@3\ndup @0 t77\n");
}

#[test]
fn inactive_producers_expire() {
    let mut producers = Producers::new();
    producers.apply(&header(1, 0, 0, 1), 0, 1000);
    producers.apply(&header(2, 0, 0, 1), 1, 1500);
    assert_eq!(producers.expire(2000, 1000), Some(1));
    assert_eq!(producers.iter().map(|p| p.id).collect::<Vec<_>>(), [2]);
    // Its records have old timestamps but arrived recently.
    producers.mark_all_active(9000);
    assert_eq!((producers.expire(9999, 1000), producers.expire(10_000, 1000)), (None, Some(2)));
}

#[test]
fn a_snapshot_keeps_five_batches_the_latest_last() {
    let mut producers = Producers::new();
    run_batches(&mut producers, &[(0, 0, 2), (0, 2, 3)]);
    producers.apply(&header(4, 2, 10, 1), 5, 0);
    let last = |bytes: &[u8]| Producers::decode_entries(bytes).unwrap().pop().map(|entry| entry.last_sequence());
    let bytes = producers.encode();
    let back = Producers::decode(&bytes).unwrap();
    assert_eq!(back.encode(), bytes);
    assert_eq!(back.get(9).unwrap().last_sequence(), 4);
    let mut back2 = back.clone();
    assert_eq!(last(&bytes), Some(4));
    assert_eq!(run_batches(&mut back2, &[(0, 2, 3), (0, 0, 2), (0, 5, 1)]), "dup @2 t77\ndup @0 t77\n@0\n");
    for at in 0..bytes.len() {
        assert!(Producers::decode(&bytes[..at]).is_err(), "cut at {at}");
        let mut bad = bytes.clone();
        bad[at] ^= 0x40;
        assert!(Producers::decode(&bad).is_err(), "byte {at}");
    }
}
