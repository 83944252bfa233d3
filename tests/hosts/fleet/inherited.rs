//! Hides this machine's own kq from the test hosts, whose files are an overlay of its root file system.

use crate::machine::Machine;
use crate::private::run;
use rustix::fs::{CWD, FileType, Mode, mknodat};
use std::fs;
use std::path::{Path, PathBuf};

/// The overlay layer that hides the files. It is in the test's private `/run`.
pub const LAYER: &str = "/run/without-kq";

/// What `kq install`, `kq cluster` and kq's agent write as root, unless they are given other paths.
const STATE: &[&str] = &[
    "etc/sysctl.d/90-kq.conf",
    "etc/systemd/system/kqd.service",
    "etc/systemd/system/kqd.service.d",
    "etc/systemd/system/multi-user.target.wants/kqd.service",
    "opt/kq",
    "root/.cache/kq",
    "root/.config/kq",
    "root/.local/state/kq",
    "tmp/kq-agent-0",
    "var/lib/kq",
    "var/log/kq",
    "var/spool/cron/crontabs/root",
];
/// The directories of the hosts' `PATH` to which `kq install --link` may have added links.
const LINK_DIRS: &[&str] = &["usr/bin", "usr/local/bin"];

/// Creates `layer` with a whiteout for each path of kq below `root`. A whiteout is a character device with the number 0.
pub fn hide(root: &Path, layer: &Path) {
    fs::create_dir(layer).expect("a layer");
    let present = STATE.iter().map(PathBuf::from).filter(|path| root.join(path).symlink_metadata().is_ok());
    for path in present.chain(links(root)) {
        copy_parents(root, &path, layer);
        mknodat(CWD, layer.join(&path), FileType::CharacterDevice, Mode::empty(), 0).expect("a whiteout");
    }
}

/// Asserts that [`hide`] would keep everything that kq has written on `machine` from a host that inherits its files.
pub fn assert_all_can_be_hidden(machine: &Machine) {
    let layer = PathBuf::from(format!("{LAYER}-{}", machine.name));
    hide(&machine.root, &layer);
    let view = layer.with_extension("view");
    fs::create_dir(&view).expect("a directory");
    let layers = format!("lowerdir={}:{}", layer.display(), machine.root.display());
    run("mount", &["-t", "overlay", "overlay", "-o", &layers, &view.to_string_lossy()]).expect("mount the overlay");

    let mut of_kq = machine.written_paths();
    of_kq.retain(|path| path.to_string_lossy().contains("kq") && !path.starts_with("etc/ssh"));
    let visible: Vec<_> = of_kq.iter().filter(|path| view.join(path).symlink_metadata().is_ok()).collect();
    run("umount", &[&view.to_string_lossy()]).expect("unmount the overlay");

    assert!(of_kq.contains(&PathBuf::from("opt/kq/current")), "{} has no deployment", machine.name);
    assert!(visible.is_empty(), "a test host would inherit {visible:?} (hint: add it to STATE)");
}

fn links(root: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for dir in LINK_DIRS {
        for entry in fs::read_dir(root.join(dir)).into_iter().flatten().flatten() {
            if fs::read_link(entry.path()).is_ok_and(|target| target.starts_with("/opt/kq")) {
                found.push(Path::new(dir).join(entry.file_name()));
            }
        }
    }
    found
}

/// An overlay takes the permissions of a directory from the highest layer that has it.
fn copy_parents(root: &Path, path: &Path, layer: &Path) {
    let parent = path.parent().expect("a path with a name");
    fs::create_dir_all(layer.join(parent)).expect("a directory");
    for dir in parent.ancestors() {
        let permissions = fs::metadata(root.join(dir)).expect("a parent").permissions();
        fs::set_permissions(layer.join(dir), permissions).expect("set permissions");
    }
}
