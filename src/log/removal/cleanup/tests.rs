//! What a [`Cleanup`] refuses to cover.

use super::{Cleanup, CommittedLog, Retention};
use crate::removal::Trim;
use kq_base::types::Offset;

struct CommittedTo(Offset);

impl CommittedLog for CommittedTo {
    fn durable_high_watermark(&self) -> Offset {
        self.0
    }
}

fn limits(cleanup: Cleanup) -> [Offset; 2] {
    [cleanup.upto(), cleanup.by_size_upto()]
}

#[test]
fn no_offset_extends_a_cleanup_beyond_the_committed_records() {
    let cleanup = Cleanup::of_topic(&CommittedTo(10), Retention::UNLIMITED);
    assert_eq!(limits(cleanup), [10, 10]);
    assert_eq!(limits(cleanup.sparing(Offset::MAX)), [10, 10]);
    assert_eq!(limits(cleanup.sparing_by_size(Offset::MAX)), [10, 10]);
}

#[test]
fn spared_records_stay_spared() {
    let cleanup = Cleanup::of_topic(&CommittedTo(10), Retention::UNLIMITED);
    assert_eq!(limits(cleanup.sparing(4)), [4, 4]);
    assert_eq!(limits(cleanup.sparing(4).sparing(8).sparing_by_size(8)), [4, 4]);
    assert_eq!(limits(cleanup.sparing_by_size(4).sparing(8)), [8, 4]);
}

#[test]
fn trimmed_segments_need_both_the_trim_and_its_checkpoint() {
    let trim = Trim::of_snapshot(10, 12).expect("the snapshot is durable");
    assert_eq!(limits(Cleanup::of_trimmed_segments(trim, 10)), [10, 10]);
    assert_eq!(limits(Cleanup::of_trimmed_segments(trim, 30)), [10, 10], "no trim covers the later records");
    assert_eq!(limits(Cleanup::of_trimmed_segments(trim, 4)), [4, 4], "only an earlier trim is durable");
}
