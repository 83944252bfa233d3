//! The record format. The golden bytes were written by `TransactionLog` of Apache Kafka 4.3.1.

use super::*;
use std::collections::BTreeSet;

const KEY: &str = "000000067061792dc3a9";
const EMPTY_V0: &str = "0000000000000000000500000000ea6000ffffffff00000000000007d0ffffffffffffffff";
const EMPTY_V1: &str = "0001000000000000000500000000ea60000000000000000007d0ffffffffffffffff00";
const PREPARE_V1: &str = "000100000000000000057fff0000ea600203026102000000000002620200000007000000000000\
                          0007d000000000000003e803000800000000000000040108000000000000000602020002";
const COMPLETE_V0: &str = "0000000000000000000500030000ea60050000000000000000000007d000000000000003e8";
const COMPLETE_V1: &str = "0001000000000000000500030000ea60050100000000000007d000000000000003e80100080000000000000005";

fn bytes(hex: &str) -> Vec<u8> {
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}

#[test]
fn records_have_kafkas_bytes() {
    let initialized = Metadata { producer_id: 5, update_time: 2_000, ..empty() };
    let complete = Metadata { epoch: 3, state: State::CompleteAbort, start_time: 1_000, ..initialized.clone() };
    let prepared = Metadata {
        epoch: i16::MAX,
        previous_producer_id: 4,
        next_producer_id: 6,
        state: State::PrepareCommit,
        partitions: BTreeMap::from([("a".to_owned(), BTreeSet::from([0])), ("b".to_owned(), BTreeSet::from([7]))]),
        client_version: 2,
        ..complete.clone()
    };
    for (version, metadata, value) in [
        (0, Some(initialized.clone()), Some(EMPTY_V0)),
        (1, Some(initialized), Some(EMPTY_V1)),
        (1, Some(prepared), Some(PREPARE_V1)),
        (0, Some(complete.clone()), Some(COMPLETE_V0)),
        (1, Some(Metadata { previous_producer_id: 5, ..complete }), Some(COMPLETE_V1)),
        (0, None, None),
    ] {
        let record = Record { transactional_id: "pay-é".to_owned(), version, metadata };
        let key = bytes(KEY);
        let value = value.map(bytes);
        assert_eq!(record.encode(), (key.clone(), value.clone()));
        assert_eq!(Record::decode(&key, value.as_deref()), Ok(Some(record)));
    }
}

#[test]
fn the_producer_of_an_epoch_bump_is_a_tagged_field_that_other_readers_skip() {
    let mut f = Fixture::at_epoch(4);
    f.submit(init(Some((PID, 4))));
    let record = stored(ID, Metadata { epoch: 5, ..empty() });
    let mut expected = record.encode().1.unwrap();
    assert_eq!(expected.pop(), Some(0), "the number of tagged fields");
    expected.extend(bytes("01f1d6010a00000000000000640004"));
    assert_eq!(f.log[1].1, Some(expected));
    assert_eq!(f.records()[1], record);

    // Version 0 has no tagged fields.
    f.level = 0;
    f.submit(init(Some((PID, 5))));
    assert_eq!(f.log[2], Record { version: 0, ..stored(ID, Metadata { epoch: 6, ..empty() }) }.encode());
}

#[test]
fn the_value_version_follows_the_level() {
    let mut f = Fixture::new();
    for level in 0..=2 {
        f.level = level;
        f.submit(init(None));
    }
    assert_eq!(f.records().iter().map(|record| record.version).collect::<Vec<_>>(), [0, 1, 1]);
}

#[test]
fn unknown_key_types_are_skipped_and_unreadable_records_are_errors() {
    let key = bytes(KEY);
    let value = bytes(PREPARE_V1);
    assert_eq!(Record::decode(&[0, 1, 9], Some(&value)), Ok(None));
    assert!((0..key.len()).all(|length| Record::decode(&key[..length], None).is_err()));
    assert!((0..value.len()).all(|length| Record::decode(&key, Some(&value[..length])).is_err()));
    // The version ends at byte 1, and the state is byte 16.
    for (at, byte, message) in [(1, 2, "newer broker"), (16, 6, "invalid"), (16, 8, "invalid"), (16, 255, "invalid")] {
        let mut changed = value.clone();
        changed[at] = byte;
        let error = Record::decode(&key, Some(&changed)).unwrap_err().to_string();
        assert!(error.contains(message), "{error}");
    }
}

#[test]
fn states_have_kafkas_numbers_and_names() {
    let names = "Empty Ongoing PrepareCommit PrepareAbort CompleteCommit CompleteAbort Dead PrepareEpochFence";
    for (number, name) in names.split(' ').enumerate() {
        assert_eq!(State::from_name(name).map(|state| (state as usize, state.name())), Some((number, name)));
    }
    assert_eq!(State::from_name("ongoing"), None);
}
