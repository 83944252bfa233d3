//! Header and checksum validation of a produced batch.

use crate::{SIZES, build_batch};
use divan::counter::BytesCount;
use divan::{Bencher, black_box};

#[divan::bench(args = SIZES, sample_size = 200)]
fn check_produced(bencher: Bencher<'_, '_>, (records, bytes): (usize, usize)) {
    let batch = build_batch(records, bytes);
    assert!(kq_base::record::check_produced(&batch).is_ok());
    bencher
        .counter(BytesCount::new(batch.len()))
        .bench_local(|| kq_base::record::check_produced(black_box(&batch)).map(|header| header.last_offset_delta));
}
