//! Generates file trees and compares them byte for byte.

use crate::rng::Rng;
use std::ffi::OsStr;
use std::fs::{self, File, FileTimes, Permissions};
use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// Returns incompressible bytes determined by `seed`.
pub fn noise(length: usize, seed: u64) -> Vec<u8> {
    Rng::new(seed).bytes(length)
}

/// Creates `files` files with about `bytes` bytes in total. Each directory has a hundred files and a symlink.
/// Permissions vary, and every file has a different mtime.
pub fn make(root: &Path, files: usize, bytes: usize) {
    let text = "log.retention.hours=168\n".repeat(1 << 16);
    for number in 0..files {
        let dir = root.join(format!("{:03}/part {}", number / 1000, number / 100 % 10));
        if number % 100 == 0 {
            fs::create_dir_all(&dir).expect("a folder");
            symlink("../../000", dir.join("link")).expect("a link");
        }
        let path = dir.join(format!("file-{number}"));
        // Sizes vary widely around the mean, and half of the content is text.
        let size = bytes / files * (number % 7) / 3;
        let mut file = File::create(&path).expect("a file");
        let half = (size / 2).min(text.len());
        file.write_all(&text.as_bytes()[..half]).expect("room");
        file.write_all(&noise(size - half, number as u64)).expect("room");
        let time = SystemTime::UNIX_EPOCH + Duration::new(1_600_000_000 + number as u64 * 977, number as u32 * 13);
        file.set_times(FileTimes::new().set_modified(time)).expect("set the mtime");
        let mode = [0o644, 0o755, 0o400, 0o600][number % 4];
        file.set_permissions(Permissions::from_mode(mode)).expect("a mode");
    }
}

/// Lists `root` and everything below it, as relative paths.
fn walk(root: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut open = vec![root.to_owned()];
    while let Some(path) = open.pop() {
        if fs::symlink_metadata(&path).expect("a file").is_dir() {
            open.extend(fs::read_dir(&path).expect("a folder").map(|entry| entry.expect("an entry").path()));
        }
        found.push(path.strip_prefix(root).expect("below").to_owned());
    }
    found.sort();
    found
}

/// Asserts that both trees have the same names, file types, permissions, mtimes and contents.
#[track_caller]
pub fn same(here: &Path, there: &Path) {
    let names = walk(here);
    let others = walk(there);
    let only = |a: &[PathBuf], b: &[PathBuf]| a.iter().find(|name| b.binary_search(name).is_err()).cloned();
    assert_eq!((only(&names, &others), only(&others, &names)), (None, None), "names that exist on only one side");
    for name in names {
        let (a, b) = if name.as_os_str().is_empty() {
            (here.into(), there.into())
        } else {
            (here.join(&name), there.join(&name))
        };
        let old = fs::symlink_metadata(&a).expect("here");
        let new = fs::symlink_metadata(&b).expect("there");
        let facts =
            |meta: &fs::Metadata| (meta.mode(), meta.mtime(), meta.mtime_nsec(), meta.is_file().then_some(meta.len()));
        assert_eq!(facts(&old), facts(&new), "{name:?}: mode, time or size");
        match (old.is_file(), old.is_symlink()) {
            (true, _) => assert!(fs::read(&a).expect("here") == fs::read(&b).expect("there"), "{name:?}: content"),
            (_, true) => assert_eq!(fs::read_link(&a).expect("here"), fs::read_link(&b).expect("there")),
            _ => {}
        }
    }
}

/// File names that are likely to break a shell, a terminal or a careless program.
pub fn strange_names() -> Vec<PathBuf> {
    let names: [&[u8]; 16] = [
        b"a b",
        b"it's",
        b"\"quoted\"",
        b"$HOME `id` $(id)",
        b"two\nlines",
        b"tab\there",
        b"back\\slash",
        b"-rf",
        b"--delete",
        b"*",
        b"~root",
        b"a;b|c&d",
        b"\xff\xfe not UTF-8",
        "ünï — 漢字".as_bytes(),
        b" ",
        b"#x!",
    ];
    names.iter().map(|name| OsStr::from_bytes(name).into()).collect()
}
