//! A log directory's flusher thread. Each round of group commit takes everything that was queued during the previous one.

use super::RealDisk;
use super::workers::StorageResult;
use crate::runtime::mailbox::Sender;
use kq_flow::{Spacing, Tuning};
use kq_storage::Job;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

pub(super) fn run(jobs: &Receiver<Job<RealDisk>>, mailbox: &Sender<StorageResult>) {
    super::progress::mark_flusher_thread();
    let mut waiting = None;
    let mut spacing = Spacing::default();
    while let Some(first) = waiting.take().or_else(|| jobs.recv().ok()) {
        let started = Instant::now();
        let result = Box::new(jobs.try_iter().fold(first, Job::merge).run());
        waiting = jobs.try_recv().ok();
        let interval_us = spacing.interval_us(result.round_size(), waiting.is_some(), &Tuning::DEFAULT);
        mailbox.post(result);
        if interval_us > 0 {
            std::thread::sleep(Duration::from_micros(interval_us).saturating_sub(started.elapsed()));
        }
    }
}
