//! The threads that run the jobs of `StorageManager` and post the results.

use super::RealDisk;
use super::writers::{Write, Writers};
use crate::runtime::mailbox::Sender;
use crate::runtime::thread_pool::ThreadPool;
use kq_base::types::META_LOG;
use kq_config::BrokerSettings;
use kq_storage::{Job, JobResult, Worker};
use std::cell::RefCell;
use std::sync::mpsc::{self, channel};
use std::thread::JoinHandle;

/// The number of requests that are decompressed at once. Each may use twice the maximum batch size in memory.
const VALIDATORS: usize = 2;

pub(crate) type StorageResult = Box<JobResult<RealDisk>>;

pub(crate) struct StorageWorkers {
    dirs: Vec<DirWorkers>,
    /// The metadata log has its own writer, so that it never waits for one that partitions keep busy.
    metadata_writer: Writers<Job<RealDisk>>,
    /// For each directory, the jobs that [`StorageWorkers::run_all`] is collecting.
    collected: RefCell<Vec<Collected>>,
    cleaner: ThreadPool,
    readers: ThreadPool,
    validators: ThreadPool,
    mailbox: Sender<StorageResult>,
}

#[derive(Default)]
struct Collected {
    writes: Vec<Job<RealDisk>>,
    flush: Option<Job<RealDisk>>,
}

struct DirWorkers {
    writers: Writers<Job<RealDisk>>,
    flush_queue: mpsc::Sender<Job<RealDisk>>,
    flusher: JoinHandle<()>,
    roller: ThreadPool,
    recovery: ThreadPool,
    mover: ThreadPool,
    time_lookups: ThreadPool,
    readers: ThreadPool,
}

impl Write for Job<RealDisk> {
    type Result = StorageResult;

    fn bytes(&self) -> usize {
        self.as_write().map_or(0, |write| write.bytes)
    }

    fn run(self) -> StorageResult {
        Box::new(Job::run(self))
    }
}

impl StorageWorkers {
    /// Starts a flusher thread for each of `dirs` log directories. The other threads start when they have work.
    pub(crate) fn start(
        dirs: usize,
        settings: &BrokerSettings,
        mailbox: &Sender<StorageResult>,
        writers_per_dir: usize,
    ) -> Result<Self, String> {
        let recovery_threads = usize::try_from(settings.num_recovery_threads_per_data_dir).unwrap_or(1);
        let start_dir = |dir: usize| {
            let (flush_queue, jobs) = channel::<Job<RealDisk>>();
            let writers = Writers::new(format!("kqd-write-{dir}"), writers_per_dir, mailbox.clone());
            let mailbox = mailbox.clone();
            let flush = move || super::flusher::run(&jobs, &mailbox);
            let flusher = std::thread::Builder::new().name(format!("kqd-flush-{dir}")).spawn(flush);
            Ok(DirWorkers {
                writers,
                flush_queue,
                flusher: flusher.map_err(|e| format!("cannot start a thread: {e}"))?,
                roller: ThreadPool::new(&format!("kqd-roll-{dir}"), 1),
                recovery: ThreadPool::new(&format!("kqd-open-{dir}"), recovery_threads),
                mover: ThreadPool::new(&format!("kqd-move-{dir}"), 1),
                time_lookups: ThreadPool::new(&format!("kqd-time-{dir}"), 1),
                readers: ThreadPool::new("kqd-read", 1),
            })
        };
        let workers = StorageWorkers {
            dirs: (0..dirs).map(start_dir).collect::<Result<_, String>>()?,
            metadata_writer: Writers::new("kqd-write-meta".to_owned(), 1, mailbox.clone()),
            collected: RefCell::new((0..dirs).map(|_| Collected::default()).collect()),
            cleaner: ThreadPool::new("kqd-clean", 1),
            readers: ThreadPool::new("kqd-read", 1),
            validators: ThreadPool::new("kqd-inspect", VALIDATORS),
            mailbox: mailbox.clone(),
        };
        workers.configure(settings);
        Ok(workers)
    }

    pub(crate) fn configure(&self, settings: &BrokerSettings) {
        for readers in self.dirs.iter().map(|dir| &dir.readers).chain([&self.readers]) {
            readers.set_thread_limit(usize::try_from(settings.num_io_threads).unwrap_or(1));
        }
        self.cleaner.set_thread_limit(usize::try_from(settings.log_cleaner_threads).unwrap_or(1));
    }

    /// The threads for blocking reads in one directory, or in several. A hung disk cannot take those of another.
    pub(crate) fn readers(&self, dir: Option<usize>) -> &ThreadPool {
        dir.and_then(|dir| self.dirs.get(dir)).map_or(&self.readers, |dir| &dir.readers)
    }

    /// Starts jobs. Each directory gets its writes together, and its flush jobs as one.
    pub(crate) fn run_all(&self, jobs: impl Iterator<Item = Job<RealDisk>>) {
        let mut collected = self.collected.borrow_mut();
        for job in jobs {
            match (job.as_write(), job.worker()) {
                (Some(write), _) if write.log == META_LOG => self.metadata_writer.run_all(&mut vec![job]),
                (Some(write), _) => collected[write.dir].writes.push(job),
                (None, Worker::Flusher(dir)) => {
                    let flush = &mut collected[dir].flush;
                    *flush = flush.take().into_iter().chain([job]).reduce(Job::merge);
                }
                (None, _) => self.run(job),
            }
        }
        for (dir, Collected { writes, flush }) in self.dirs.iter().zip(collected.iter_mut()) {
            dir.writers.run_all(writes);
            if let Some(job) = flush.take() {
                self.run(job);
            }
        }
    }

    fn run(&self, job: Job<RealDisk>) {
        let pool = match job.worker() {
            // Sending fails only after the flusher panicked. Nothing more is acknowledged then.
            Worker::Flusher(dir) => return drop(self.dirs[dir].flush_queue.send(job)),
            Worker::Roller(dir) => &self.dirs[dir].roller,
            Worker::Recovery(dir) => &self.dirs[dir].recovery,
            Worker::Mover(dir) => &self.dirs[dir].mover,
            Worker::Cleaner => &self.cleaner,
            Worker::Reader => self.readers(job.read_dir()),
            Worker::TimeLookup(dir) => &self.dirs[dir].time_lookups,
            Worker::Validator => &self.validators,
        };
        let mailbox = self.mailbox.clone();
        pool.run(move || mailbox.post(Box::new(job.run())));
    }

    /// Waits for the writes, and for the jobs that [block shutdown](Worker::blocks_shutdown).
    ///
    /// # Errors
    /// If a writer or a flusher panicked, since its data may not be on disk.
    pub(crate) fn finish(self) -> Result<(), String> {
        self.metadata_writer.finish()?;
        self.dirs.into_iter().try_for_each(|dir| {
            dir.writers.finish()?;
            dir.recovery.drain();
            drop(dir.flush_queue);
            dir.flusher.join().map_err(|_| "a flusher thread panicked".to_owned())
        })
    }
}
