//! The size limit of a classic group's record, which holds the subscriptions and assignments of all members.

use crate::record::GroupRecord;
use crate::{Cause, Cx};
use kq_base::record::{Builder, Codec, HEADER_BYTES};

/// The event loop compresses the record, so its size has a bound before that too. Lists of topics shrink about so much.
const COMPRESSION_RATIO_MAX: usize = 32;
/// A quarter of what a load and the log cleaner decompress.
const UNCOMPRESSED_BYTES_MAX: usize = 64 << 20;

pub(super) const TOO_LARGE: Cause = Cause {
    reason: "its subscriptions and assignments exceed the max.message.bytes of __consumer_offsets (hint: raise that, \
        or set offsets.topic.compression.codec)",
    member: None,
    client: None,
    is_failure: true,
};

fn codec(cx: &Cx<'_>) -> Codec {
    Codec::from_id(cx.settings.offsets_topic_codec).unwrap_or_default()
}

/// The largest record that may fit once it is compressed.
pub(super) fn uncompressed_bytes_max(cx: &Cx<'_>) -> usize {
    if codec(cx) == Codec::None {
        return cx.record_bytes_max;
    }
    let compressible = cx.record_bytes_max.saturating_mul(COMPRESSION_RATIO_MAX).min(UNCOMPRESSED_BYTES_MAX);
    compressible.max(cx.record_bytes_max)
}

/// Whether a record fits into a batch as the coordinator writes it.
pub(super) fn fits_compressed(cx: &Cx<'_>, record: &GroupRecord<'_>) -> bool {
    let (key, value) = record.encode();
    let mut builder = Builder::new(codec(cx), None);
    builder.push(cx.written_at, Some(&key), value.as_deref(), &[]);
    builder.finish().len() <= cx.record_bytes_max + HEADER_BYTES
}
