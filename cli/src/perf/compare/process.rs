//! Parses the CPU time and memory usage of a process from `/proc`.

/// User plus system time from `/proc/PID/stat`, in clock ticks.
pub fn ticks(stat: &str) -> Option<f64> {
    // The command name in parentheses may contain any character.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
    let user: f64 = fields.next()?.parse().ok()?;
    let system: f64 = fields.next()?.parse().ok()?;
    Some(user + system)
}

/// Like [`ticks`] for a thread's `stat`, but only for JIT compiler threads. Their names ("C2 CompilerThread0") are
/// truncated to 15 bytes.
pub fn compiler_ticks(stat: &str) -> Option<f64> {
    ticks(stat).filter(|_| stat.contains(" CompilerThre) "))
}

/// The number in a line of `/proc/PID/status` (in KiB) or `/proc/PID/io` (in bytes).
pub fn field(status: &str, name: &str) -> Option<f64> {
    status.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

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
