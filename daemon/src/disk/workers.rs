//! The threads that run the log manager's jobs and post the results to the event loop.

use super::RealDisk;
use crate::runtime::completion::Completion;
use crate::runtime::mailbox::Mailbox;
use crate::runtime::thread_pool::ThreadPool;
use kq::config::BrokerSettings;
use kq::storage::{Job, Worker};
use std::sync::mpsc::{Sender, channel};
use std::thread::JoinHandle;

/// The number of requests that are decompressed at once. Each may use twice the maximum batch size in memory.
const VALIDATORS: usize = 2;

pub struct StorageWorkers {
    dirs: Vec<DirWorkers>,
    cleaner: ThreadPool,
    readers: ThreadPool,
    validators: ThreadPool,
    mailbox: Mailbox<Completion>,
}

struct DirWorkers {
    flush_queue: Sender<Job<RealDisk>>,
    flusher: JoinHandle<()>,
    roller: ThreadPool,
    recovery: ThreadPool,
    mover: ThreadPool,
    time_lookups: ThreadPool,
}

impl StorageWorkers {
    /// Starts a flusher thread for each of `dirs` log directories. The other threads start when they have work.
    pub fn start(dirs: usize, settings: &BrokerSettings, mailbox: &Mailbox<Completion>) -> Result<Self, String> {
        let recovery_threads = usize::try_from(settings.num_recovery_threads_per_data_dir).unwrap_or(1);
        let start_dir = |dir: usize| {
            let (flush_queue, jobs) = channel::<Job<RealDisk>>();
            let mailbox = mailbox.clone();
            // Group commit: each round takes everything that was queued during the previous one.
            let flush = move || {
                while let Ok(first) = jobs.recv() {
                    mailbox.post(Completion::Storage(Box::new(jobs.try_iter().fold(first, Job::merge).run())));
                }
            };
            let flusher = std::thread::Builder::new().name(format!("kqd-flush-{dir}")).spawn(flush);
            Ok(DirWorkers {
                flush_queue,
                flusher: flusher.map_err(|e| format!("cannot start a thread: {e}"))?,
                roller: ThreadPool::new(&format!("kqd-roll-{dir}"), 1),
                recovery: ThreadPool::new(&format!("kqd-open-{dir}"), recovery_threads),
                mover: ThreadPool::new(&format!("kqd-move-{dir}"), 1),
                time_lookups: ThreadPool::new(&format!("kqd-time-{dir}"), 1),
            })
        };
        let workers = StorageWorkers {
            dirs: (0..dirs).map(start_dir).collect::<Result<_, String>>()?,
            cleaner: ThreadPool::new("kqd-clean", 1),
            readers: ThreadPool::new("kqd-read", 1),
            validators: ThreadPool::new("kqd-inspect", VALIDATORS),
            mailbox: mailbox.clone(),
        };
        workers.configure(settings);
        Ok(workers)
    }

    pub fn configure(&self, settings: &BrokerSettings) {
        self.readers.set_thread_limit(usize::try_from(settings.num_io_threads).unwrap_or(1));
        self.cleaner.set_thread_limit(usize::try_from(settings.log_cleaner_threads).unwrap_or(1));
    }

    /// The threads for blocking reads.
    pub fn readers(&self) -> &ThreadPool {
        &self.readers
    }

    pub fn run(&self, job: Job<RealDisk>) {
        let pool = match job.worker() {
            // Sending fails only after the flusher panicked. Nothing more is acknowledged then.
            Worker::Flusher(dir) => return drop(self.dirs[dir].flush_queue.send(job)),
            Worker::Roller(dir) => &self.dirs[dir].roller,
            Worker::Recovery(dir) => &self.dirs[dir].recovery,
            Worker::Mover(dir) => &self.dirs[dir].mover,
            Worker::Cleaner => &self.cleaner,
            Worker::Reader => &self.readers,
            Worker::TimeLookup(dir) => &self.dirs[dir].time_lookups,
            Worker::Validator => &self.validators,
        };
        let mailbox = self.mailbox.clone();
        pool.run(move || mailbox.post(Completion::Storage(Box::new(job.run()))));
    }

    /// Waits for the jobs that [block shutdown](Worker::blocks_shutdown).
    ///
    /// # Errors
    /// If a flusher panicked, since what it was syncing may not be on disk.
    pub fn finish(self) -> Result<(), String> {
        self.dirs.into_iter().try_for_each(|dir| {
            dir.recovery.drain();
            drop(dir.flush_queue);
            dir.flusher.join().map_err(|_| "a flusher thread panicked".to_owned())
        })
    }
}
