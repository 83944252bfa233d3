//! The batches of a pass, and how one outlives it: by a reference to its buffer if the driver shares that, and
//! otherwise as a copy.

use super::detach::DetachedBatch;
use kq_base::types::{Epoch, LogId, Offset};
use kq_log::AppendBatch;
use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

/// A buffer that `StorageManager` may keep, and hand to another thread, until the batches in it are written.
pub type SharedBytes = Arc<dyn AsRef<[u8]> + Send + Sync>;

pub(crate) struct PendingAppend<'a> {
    pub log: LogId,
    pub generation: u32,
    pub base_offset: Offset,
    pub epoch: Epoch,
    pub batch: BatchBytes<'a>,
}

pub(crate) enum BatchBytes<'a> {
    Plain(Cow<'a, [u8]>),
    Shared(SharedBytes, Range<usize>),
    Detached(DetachedBatch),
}

impl PendingAppend<'_> {
    pub(crate) fn as_batch(&self) -> AppendBatch<'_> {
        let bytes: &[u8] = match &self.batch {
            BatchBytes::Plain(bytes) => bytes,
            BatchBytes::Shared(buffer, range) => &bytes_of(buffer)[range.clone()],
            BatchBytes::Detached(batch) => &batch.bytes,
        };
        AppendBatch { base_offset: self.base_offset, epoch: self.epoch, bytes }
    }

    /// The memory that the driver has to limit and does not know of.
    pub(crate) fn unshared_bytes(&self) -> usize {
        match &self.batch {
            BatchBytes::Plain(bytes) => bytes.len(),
            BatchBytes::Shared(..) | BatchBytes::Detached(_) => 0,
        }
    }

    /// Takes the batch, in a form that outlives the pass.
    pub(crate) fn keep(&mut self, buffers: &mut Buffers<'_>) -> PendingAppend<'static> {
        let batch = match std::mem::replace(&mut self.batch, BatchBytes::Plain(Cow::Borrowed(&[]))) {
            BatchBytes::Plain(Cow::Borrowed(bytes)) => {
                buffers.find(bytes).unwrap_or_else(|| BatchBytes::Plain(Cow::Owned(bytes.to_vec())))
            }
            BatchBytes::Plain(Cow::Owned(bytes)) => BatchBytes::Plain(Cow::Owned(bytes)),
            BatchBytes::Shared(buffer, range) => BatchBytes::Shared(buffer, range),
            BatchBytes::Detached(batch) => BatchBytes::Detached(batch),
        };
        let PendingAppend { log, generation, base_offset, epoch, .. } = *self;
        PendingAppend { log, generation, base_offset, epoch, batch }
    }
}

/// The shared buffers of a pass.
#[derive(Default)]
pub(crate) struct Buffers<'a> {
    /// Each buffer with its addresses.
    list: Vec<(Range<usize>, &'a SharedBytes)>,
    /// Most passes keep no batch, so the list is sorted only on demand.
    is_sorted: bool,
}

impl<'a> Buffers<'a> {
    pub(crate) fn add(&mut self, buffer: &'a SharedBytes) {
        self.list.push((addresses(bytes_of(buffer)), buffer));
        self.is_sorted = false;
    }

    fn find(&mut self, bytes: &[u8]) -> Option<BatchBytes<'static>> {
        if !std::mem::replace(&mut self.is_sorted, true) {
            self.list.sort_unstable_by_key(|(at, _)| (at.start, at.end));
        }
        let wanted = addresses(bytes);
        let (at, buffer) = self.list[..self.list.partition_point(|(at, _)| at.start <= wanted.start)].last()?;
        let range = wanted.start - at.start..wanted.end - at.start;
        if wanted.end <= at.end { Some(BatchBytes::Shared(Arc::clone(*buffer), range)) } else { None }
    }
}

fn bytes_of(buffer: &SharedBytes) -> &[u8] {
    (**buffer).as_ref()
}

fn addresses(bytes: &[u8]) -> Range<usize> {
    let start = bytes.as_ptr().addr();
    start..start + bytes.len()
}
