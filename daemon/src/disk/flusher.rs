//! A log directory's flusher thread. Each round of group commit takes everything that was queued during the previous one.
//!
//! On a quick disk, records that trickle in for many partitions would each get a round of their own, and use up the
//! writes that a cloud volume allows. Such rounds are spaced out. Busy rounds and a lone producer's are not.

use super::RealDisk;
use super::workers::StorageResult;
use crate::runtime::mailbox::Sender;
use kq::storage::Job;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

/// The time from the start of a sparse round to the start of the next.
const SPARSE_INTERVAL: Duration = Duration::from_micros(800);
/// For this many rounds after a job had to wait, a pause is likely to let the next round serve more.
const OVERLAP_ROUNDS: u32 = 32;

pub(super) fn run(jobs: &Receiver<Job<RealDisk>>, mailbox: &Sender<StorageResult>) {
    super::progress::mark_flusher_thread();
    let mut waiting = None;
    let mut overlap_rounds = 0_u32;
    while let Some(first) = waiting.take().or_else(|| jobs.recv().ok()) {
        let started = Instant::now();
        let result = Box::new(jobs.try_iter().fold(first, Job::merge).run());
        waiting = jobs.try_recv().ok();
        overlap_rounds = if waiting.is_some() { OVERLAP_ROUNDS } else { overlap_rounds.saturating_sub(1) };
        let pauses = overlap_rounds > 0 && result.is_sparse_round();
        mailbox.post(result);
        if pauses {
            std::thread::sleep(SPARSE_INTERVAL.saturating_sub(started.elapsed()));
        }
    }
}
