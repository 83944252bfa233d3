//! The memory that this process may use, and the memory that it uses.

use kq_base::limits::MemoryLimit;
use std::fs::{File, read_to_string};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

const CGROUP_ROOT: &str = "/sys/fs/cgroup";

static CGROUPS: LazyLock<Cgroups> =
    LazyLock::new(|| Cgroups::of(Path::new(CGROUP_ROOT), &read_to_string("/proc/self/cgroup").unwrap_or_default()));
static LIMIT: LazyLock<MemoryLimit> = LazyLock::new(|| {
    let limits = [CGROUPS.memory_bytes(), machine_bytes("MemTotal:")];
    limits.into_iter().flatten().min().map_or(MemoryLimit::NONE, MemoryLimit)
});
static STATM: LazyLock<Option<File>> = LazyLock::new(|| File::open("/proc/self/statm").ok());

/// The lowest limit of the process's cgroup and its parents, or else the machine's memory. It is read once.
pub(crate) fn limit() -> MemoryLimit {
    *LIMIT
}

/// Whether the kernel may swap the process out at its limit, instead of killing it.
pub(crate) fn may_swap() -> bool {
    machine_bytes("SwapTotal:").is_some_and(|bytes| bytes > 0) && CGROUPS.allows_swap()
}

/// The resident memory without the page cache, or 0 if that is unknown.
pub(crate) fn used_bytes() -> u64 {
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
    Some(number_after(&read_to_string("/proc/meminfo").ok()?, field)? * 1024)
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

    /// The lowest number after `field` in the files of this name. Version 2 writes `max` for no limit.
    fn lowest(&self, file: &str, field: &str) -> Option<u64> {
        self.0.iter().filter_map(|dir| number_after(&read_to_string(dir.join(file)).ok()?, field)).min()
    }

    fn memory_bytes(&self) -> Option<u64> {
        let files = [("memory.max", ""), ("memory.limit_in_bytes", ""), ("memory.stat", "hierarchical_memory_limit ")];
        files.into_iter().filter_map(|(file, field)| self.lowest(file, field)).min()
    }

    fn allows_swap(&self) -> bool {
        let with_swap = self.lowest("memory.memsw.limit_in_bytes", "");
        self.lowest("memory.swap.max", "") != Some(0) && with_swap.is_none_or(|bytes| bytes > limit().0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(membership: &str, files: &[(&str, &str)], expected: Option<u64>) {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        assert_eq!(Cgroups::of(root.path(), membership).memory_bytes(), expected, "{membership}");
    }

    #[test]
    fn the_lowest_limit_of_a_cgroup_and_its_parents_counts() {
        let version_2 = [("a/b/memory.max", "max\n"), ("a/memory.max", "500\n"), ("other/memory.max", "1\n")];
        check("0::/a/b\n", &version_2, Some(500));
        check("0::/\n", &version_2, None);

        let version_1 = [("memory/a/memory.limit_in_bytes", "700\n"), ("memory/memory.limit_in_bytes", "900\n")];
        check("5:cpu:/x\n4:blkio,memory:/a\n0::/\n", &version_1, Some(700));
        // In a container, the root is its own cgroup, and the parents are hidden.
        check("4:memory:/docker/1f\n", &version_1, Some(900));
        check("4:memory:/\n", &[("memory/memory.stat", "rss 1\nhierarchical_memory_limit 300\n")], Some(300));
    }

    #[test]
    fn this_process_uses_some_of_its_limit() {
        assert!((1..limit().0).contains(&used_bytes()));
    }
}
