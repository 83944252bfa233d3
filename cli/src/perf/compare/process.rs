//! Parses the CPU time and memory usage of a process from `/proc`.

/// The CPU time of one thread.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct ThreadTime {
    pub process_id: u32,
    pub id: u32,
    pub name: String,
    pub seconds: f64,
}

impl ThreadTime {
    /// Whether this is the first thread of its process. In kqd, that thread runs the event loop.
    pub(crate) fn is_main(&self) -> bool {
        self.id == self.process_id
    }
}

/// The CPU time of a process so far, including that of threads that have exited.
pub(crate) fn process_seconds(process_id: u32) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{process_id}/stat")).unwrap_or_default();
    ticks(&stat).unwrap_or(0.0) / rustix::param::clock_ticks_per_second() as f64
}

/// The CPU time of each thread of a process so far. `schedstat` counts nanoseconds, whereas `stat` counts 10 ms ticks.
pub(crate) fn thread_times(process_id: u32) -> Vec<ThreadTime> {
    let read = |thread: std::fs::DirEntry| -> Option<ThreadTime> {
        let file = |name: &str| std::fs::read_to_string(thread.path().join(name)).ok();
        let nanoseconds: f64 = file("schedstat")?.split_whitespace().next()?.parse().ok()?;
        let id: u32 = thread.file_name().to_str()?.parse().ok()?;
        Some(ThreadTime { process_id, id, name: file("comm")?.trim_end().to_owned(), seconds: nanoseconds / 1e9 })
    };
    std::fs::read_dir(format!("/proc/{process_id}/task")).into_iter().flatten().flatten().filter_map(read).collect()
}

/// The CPU time that each thread of `after` has used since `before`.
pub(crate) fn used_since(before: &[ThreadTime], mut after: Vec<ThreadTime>) -> Vec<ThreadTime> {
    for thread in &mut after {
        let earlier = before.iter().find(|earlier| earlier.id == thread.id).map_or(0.0, |earlier| earlier.seconds);
        thread.seconds -= earlier;
    }
    after
}

/// User plus system time from `/proc/PID/stat`, in clock ticks.
pub(crate) fn ticks(stat: &str) -> Option<f64> {
    // The command name in parentheses may contain any character.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
    let user: f64 = fields.next()?.parse().ok()?;
    let system: f64 = fields.next()?.parse().ok()?;
    Some(user + system)
}

/// Like [`ticks`] for a thread's `stat`, but only for JIT compiler threads. Their names ("C2 CompilerThread0") are
/// truncated to 15 bytes.
pub(crate) fn compiler_ticks(stat: &str) -> Option<f64> {
    ticks(stat).filter(|_| stat.contains(" CompilerThre) "))
}

/// The number in a line of `/proc/PID/status` (in KiB) or `/proc/PID/io` (in bytes).
pub(crate) fn field(status: &str, name: &str) -> Option<f64> {
    status.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_thread_counts_from_zero_and_one_that_has_exited_is_left_out() {
        let thread = |id, seconds| ThreadTime { process_id: 7, id, name: "kqd".into(), seconds };
        let used = used_since(&[thread(7, 1.0), thread(8, 4.0)], vec![thread(7, 3.0), thread(9, 0.5)]);
        assert_eq!(used, [thread(7, 2.0), thread(9, 0.5)]);
    }

    #[test]
    fn process_statistics_are_read() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194560 1 0 0 0 150 50 0 0 20 0 1 0 5";
        assert_eq!(ticks(stat), Some(200.0));
        assert_eq!(ticks(""), None);
        assert_eq!(
            (compiler_ticks(stat), compiler_ticks(&stat.replace("a) b", "C2 CompilerThre"))),
            (None, Some(200.0))
        );
        let status = "Name:\tx\nVmHWM:\t    2048 kB\nVmRSS:\t    1024 kB\n";
        assert_eq!(
            (field(status, "VmRSS:"), field(status, "VmHWM:"), field(status, "VmX:")),
            (Some(1024.0), Some(2048.0), None)
        );
    }
}
