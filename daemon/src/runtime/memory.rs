//! The memory that this process may use, and the memory that it uses.

use kq_base::limits::MemoryLimit;
use std::fs::{File, read_to_string};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

const CGROUP_ROOT: &str = "/sys/fs/cgroup";
/// The files of a cgroup that state a limit, each with the text before its number.
const LIMIT_FILES: [(Source, &str, &str); 4] = [
    (Source::Max, "memory.max", ""),
    (Source::High, "memory.high", ""),
    (Source::Version1, "memory.limit_in_bytes", ""),
    (Source::Version1, "memory.stat", "hierarchical_memory_limit "),
];
/// The fields of `memory.stat` for anonymous and unreclaimable kernel memory. Version 1 has only the first.
const PRIVATE_FIELDS: [&str; 7] =
    ["total_rss ", "anon ", "kernel_stack ", "pagetables ", "percpu ", "vmalloc ", "slab_unreclaimable "];
/// The fields for files in memory. A tmpfs is shared memory, a ramfs is unevictable, and a tmpfs with `noswap` is both.
const FILE_FIELDS: [&str; 4] = ["total_shmem ", "total_unevictable ", "shmem ", "unevictable "];

static CGROUPS: LazyLock<Cgroups> =
    LazyLock::new(|| Cgroups::of(Path::new(CGROUP_ROOT), &read_to_string("/proc/self/cgroup").unwrap_or_default()));
static SYSTEM: LazyLock<SystemLimits> = LazyLock::new(|| CGROUPS.limits(machine_bytes("MemTotal:")));
static CONFIGURED_BYTES: AtomicU64 = AtomicU64::new(u64::MAX);
static STATM: LazyLock<Option<File>> = LazyLock::new(|| File::open("/proc/self/statm").ok());

/// Where a limit comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Machine,
    /// `memory.max` of cgroup v2.
    Max,
    /// `memory.high` of cgroup v2, above which the kernel slows the process down.
    High,
    /// The limit of cgroup v1.
    Version1,
    /// `memory.limit.bytes`.
    Setting,
}

/// The limits of the cgroups and the machine, which are read once.
struct SystemLimits {
    lowest: MemoryLimit,
    source: Source,
    hard: MemoryLimit,
    /// `memory.stat` of the cgroup with the lowest limit.
    stat: Option<File>,
}

/// The memory that counts against the limit, and that the kernel cannot reclaim.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    pub bytes: u64,
    /// The part in socket buffers. Only cgroup v2 counts them.
    pub socket_bytes: u64,
    /// The part in the files of a tmpfs or ramfs.
    pub file_bytes: u64,
}

impl Usage {
    /// Reads `memory.stat` of either version.
    fn of_cgroup(stat: &File) -> Option<Usage> {
        let mut buffer = [0; 8192];
        let length = stat.read_at(&mut buffer, 0).ok()?;
        let text = str::from_utf8(&buffer[..length]).ok()?;
        let value = |field: &str| number_after(text, field).unwrap_or(0);

        let private_bytes: u64 = PRIVATE_FIELDS.into_iter().map(value).sum();
        let socket_bytes = value("sock ");
        let file_bytes = FILE_FIELDS.into_iter().map(value).max()?;
        Some(Usage { bytes: private_bytes + socket_bytes + file_bytes, socket_bytes, file_bytes })
    }
}

/// The lowest limit of the process's cgroups, the machine and, once it is known, the setting. The pools follow it.
pub(crate) fn limit() -> MemoryLimit {
    MemoryLimit(SYSTEM.lowest.0.min(CONFIGURED_BYTES.load(Relaxed)))
}

/// Where [`limit`] comes from.
pub(crate) fn source() -> Source {
    if limit() == SYSTEM.lowest { SYSTEM.source } else { Source::Setting }
}

/// The limit at which the kernel kills the process.
pub(crate) fn hard_limit() -> MemoryLimit {
    SYSTEM.hard
}

/// Applies `memory.limit.bytes`, which has to happen before any pool is sized.
pub(crate) fn configure(limit_bytes: i64) {
    CONFIGURED_BYTES.store(u64::try_from(limit_bytes).unwrap_or(u64::MAX), Relaxed);
}

/// Whether the kernel may swap the process out at its limit, instead of killing it.
pub(crate) fn may_swap() -> bool {
    machine_bytes("SwapTotal:").is_some_and(|bytes| bytes > 0) && CGROUPS.allows_swap()
}

/// The use of the cgroup with the lowest limit, if any, and at least that of the process. It is 0 if that is unknown.
pub(crate) fn usage() -> Usage {
    let cgroup = SYSTEM.stat.as_ref().and_then(Usage::of_cgroup).unwrap_or_default();
    // What the cgroup has beyond the setting is room for other processes.
    let bytes = cgroup.bytes.saturating_sub(SYSTEM.lowest.0 - limit().0);
    Usage { bytes: bytes.max(process_bytes()), ..cgroup }
}

/// The resident memory without the page cache, or 0 if that is unknown.
fn process_bytes() -> u64 {
    let read = || {
        let mut buffer = [0; 128];
        let length = STATM.as_ref()?.read_at(&mut buffer, 0).ok()?;
        let mut pages = str::from_utf8(&buffer[..length]).ok()?.split(' ').skip(1).map(str::parse::<u64>);
        let resident = pages.next()?.ok()?;
        let of_files = pages.next()?.ok()?;
        Some(resident.saturating_sub(of_files) * rustix::param::page_size() as u64)
    };
    read().unwrap_or(0)
}

fn machine_bytes(field: &str) -> Option<u64> {
    Some(number_in(Path::new("/proc/meminfo"), field)? * 1024)
}

/// The number after `field` in a file. Version 2 of cgroups writes `max` for no limit.
fn number_in(file: &Path, field: &str) -> Option<u64> {
    number_after(&read_to_string(file).ok()?, field)
}

fn number_after(text: &str, field: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(field))?.split_whitespace().next()?.parse().ok()
}

/// The directories of the process's cgroups and their parents, in both versions. A container has only some of them.
struct Cgroups(Vec<PathBuf>);

impl Cgroups {
    /// `membership` is the content of `/proc/self/cgroup`.
    fn of(root: &Path, membership: &str) -> Cgroups {
        let path_of = |controller: &str| {
            let mut lines = membership.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
            let own = lines.find(|(controllers, _)| controllers.split(',').any(|name| name == controller));
            own.map_or("", |(_, path)| path.trim_start_matches('/'))
        };
        let dirs_of =
            |controller| Path::new(path_of(controller)).ancestors().map(move |path| root.join(controller).join(path));
        Cgroups(dirs_of("").chain(dirs_of("memory")).collect())
    }

    /// The lowest number in the files of this name.
    fn lowest(&self, file: &str) -> Option<u64> {
        self.0.iter().filter_map(|dir| number_in(&dir.join(file), "")).min()
    }

    fn limits(&self, machine_bytes: Option<u64>) -> SystemLimits {
        let machine = machine_bytes.map_or(MemoryLimit::NONE, MemoryLimit);
        let mut limits = SystemLimits { lowest: machine, source: Source::Machine, hard: machine, stat: None };
        // Of two equal limits, the parent's is reached first.
        for dir in self.0.iter().rev() {
            for (source, file, field) in LIMIT_FILES {
                let Some(bytes) = number_in(&dir.join(file), field) else { continue };
                if source != Source::High {
                    limits.hard.0 = limits.hard.0.min(bytes);
                }
                if bytes < limits.lowest.0 {
                    limits.lowest = MemoryLimit(bytes);
                    limits.source = source;
                    limits.stat = File::open(dir.join("memory.stat")).ok();
                }
            }
        }
        limits
    }

    fn allows_swap(&self) -> bool {
        let with_swap = self.lowest("memory.memsw.limit_in_bytes");
        self.lowest("memory.swap.max") != Some(0) && with_swap.is_none_or(|bytes| bytes > hard_limit().0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MACHINE_BYTES: u64 = 1_000;

    fn limits(membership: &str, files: &[(&str, &str)]) -> SystemLimits {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        Cgroups::of(root.path(), membership).limits(Some(MACHINE_BYTES))
    }

    /// `expected` has the lowest limit, its source and the hard limit.
    #[track_caller]
    fn check(membership: &str, files: &[(&str, &str)], expected: (u64, Source, u64)) {
        let limits = limits(membership, files);
        assert_eq!((limits.lowest.0, limits.source, limits.hard.0), expected);
    }

    #[test]
    fn the_lowest_limit_of_a_cgroup_and_its_parents_counts() {
        let version_2 = [("a/b/memory.max", "max\n"), ("a/memory.max", "500\n"), ("other/memory.max", "1\n")];
        check("0::/a/b\n", &version_2, (500, Source::Max, 500));
        check("0::/\n", &version_2, (MACHINE_BYTES, Source::Machine, MACHINE_BYTES));

        let version_1 = [("memory/a/memory.limit_in_bytes", "700\n"), ("memory/memory.limit_in_bytes", "900\n")];
        check("5:cpu:/x\n4:blkio,memory:/a\n0::/\n", &version_1, (700, Source::Version1, 700));
        // In a container, the root is its own cgroup, and the parents are hidden.
        check("4:memory:/docker/1f\n", &version_1, (900, Source::Version1, 900));
        let hidden = [("memory/memory.stat", "rss 1\nhierarchical_memory_limit 300\n")];
        check("4:memory:/\n", &hidden, (300, Source::Version1, 300));
    }

    #[test]
    fn memory_high_is_no_hard_limit() {
        let files = [("a/memory.max", "500\n"), ("a/memory.high", "400\n"), ("b/memory.high", "300\n")];
        check("0::/a\n", &files, (400, Source::High, 500));
        check("0::/b\n", &files, (300, Source::High, MACHINE_BYTES));
    }

    #[test]
    fn the_unreclaimable_memory_of_the_limiting_cgroup_is_measured() {
        let measure = |membership: &str, files: &[(&str, &str)]| Usage::of_cgroup(&limits(membership, files).stat?);

        let stat = "anon 100\nfile 900\nkernel 73\nkernel_stack 1\npagetables 2\nsock 40\nshmem 20\nanon_thp 7\n\
                    unevictable 20\nslab_reclaimable 66\nslab_unreclaimable 4\n";
        let version_2 = [("a/memory.max", "500\n"), ("a/memory.stat", stat), ("a/b/memory.stat", "anon 1\n")];
        assert_eq!(measure("0::/a/b\n", &version_2), Some(Usage { bytes: 167, socket_bytes: 40, file_bytes: 20 }));
        assert_eq!(measure("0::/\n", &version_2), None);

        let stat = "rss 5\nshmem 3\nhierarchical_memory_limit 300\ntotal_cache 900\ntotal_rss 100\ntotal_shmem 20\n";
        let version_1 = [("memory/memory.stat", stat)];
        assert_eq!(measure("4:memory:/\n", &version_1), Some(Usage { bytes: 120, socket_bytes: 0, file_bytes: 20 }));
    }

    #[test]
    fn this_process_uses_some_of_its_limit() {
        assert!((1..limit().0).contains(&usage().bytes));
    }
}
