//! Metrics that the operating system supplies: the process's CPU time, memory and descriptors, and free disk space.
//! Reading them may block, so it must not happen on the event loop.

use crate::disk::space_of;
use crate::metrics::page::Page;
use crate::runtime::thread_pool::ThreadPool;
use rustix::process::{Resource, getrlimit};
use rustix::time::{ClockId, clock_gettime};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

/// How long a scrape waits for one file system.
const STATFS_TIMEOUT: Duration = Duration::from_millis(500);

/// Adds Prometheus's standard process metrics. One that cannot be read has no sample.
pub(crate) fn add_process_metrics(page: &mut Page) {
    let cpu = clock_gettime(ClockId::ProcessCPUTime);
    let cpu_seconds = cpu.tv_sec as f64 + cpu.tv_nsec as f64 / 1e9;
    page.counter("process_cpu_seconds_total", "User and system CPU time.").add(&[], cpu_seconds);
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let field = |name: &str| -> Option<u64> {
        status.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
    };
    // The listing includes its own descriptor.
    let open_fds = std::fs::read_dir("/proc/self/fd").ok().map(|entries| entries.count().saturating_sub(1) as u64);
    for (name, help, value) in [
        ("process_resident_memory_bytes", "Resident memory.", field("VmRSS:").map(|kib| kib * 1024)),
        ("process_virtual_memory_bytes", "Virtual memory.", field("VmSize:").map(|kib| kib * 1024)),
        ("process_threads", "Threads of the process.", field("Threads:")),
        ("process_open_fds", "Open file descriptors.", open_fds),
        ("process_max_fds", "Limit on open file descriptors.", getrlimit(Resource::Nofile).current),
    ] {
        let family = page.gauge(name, help);
        if let Some(value) = value {
            family.add(&[], value as f64);
        }
    }
}

/// Reads the free space of log directories on another thread, so that a hung disk cannot stop scrapes.
#[derive(Clone)]
pub(crate) struct DiskSpace {
    thread: ThreadPool,
    is_reading: Arc<AtomicBool>,
}

impl DiskSpace {
    pub(crate) fn new() -> DiskSpace {
        DiskSpace { thread: ThreadPool::on_runtime(1), is_reading: Arc::default() }
    }

    /// Adds the series of `dirs`. They are missing while an earlier read hangs.
    pub(crate) fn add_metrics(&self, dirs: Vec<String>, page: &mut Page) {
        let (sender, receiver) = mpsc::channel();
        if self.is_reading.swap(true, Ordering::SeqCst) {
            drop(sender);
        } else {
            let is_reading = Arc::clone(&self.is_reading);
            self.thread.run(move || {
                for dir in dirs {
                    if let Ok(Some(space)) = space_of(Path::new(&dir)) {
                        let _ = sender.send((dir, space.usable_bytes as f64, space.total_bytes as f64));
                    }
                }
                is_reading.store(false, Ordering::SeqCst);
            });
        }
        let found: Vec<(String, f64, f64)> =
            std::iter::from_fn(|| receiver.recv_timeout(STATFS_TIMEOUT).ok()).collect();
        let family = page.gauge("kqd_log_dir_free_bytes", "Space available in a log directory.");
        found.iter().for_each(|(dir, free, _)| family.add(&[("dir", dir.as_str())], *free));
        let family = page.gauge("kqd_log_dir_capacity_bytes", "Size of a log directory's file system.");
        found.iter().for_each(|(dir, _, capacity)| family.add(&[("dir", dir.as_str())], *capacity));
    }
}
