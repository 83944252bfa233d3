//! A rotated log: the newest file has the base name, and older files have increasing numeric suffixes.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// An open log file, identified by its inode so that renames do not matter.
pub struct OpenLogFile {
    pub file: File,
    pub inode: u64,
}

fn open(path: &Path) -> io::Result<Option<OpenLogFile>> {
    match File::open(path) {
        Ok(file) => Ok(Some(OpenLogFile { inode: file.metadata()?.ino(), file })),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Opens all files, newest first. A concurrent rotation neither skips nor duplicates a file.
pub fn series(path: &Path) -> io::Result<Vec<OpenLogFile>> {
    let mut files: Vec<OpenLogFile> = Vec::new();
    for n in 0.. {
        let name = match n {
            0 => path.to_owned(),
            n => {
                let mut name = path.as_os_str().to_owned();
                name.push(format!(".{n}"));
                PathBuf::from(name)
            }
        };
        match open(&name)? {
            Some(file) if files.iter().any(|known| known.inode == file.inode) => {}
            Some(file) => files.push(file),
            // The base name is briefly missing during a rotation.
            None if n == 0 => {}
            None => break,
        }
    }
    Ok(files)
}

/// The file that follows `current`, or `None` if `current` is the newest.
pub fn newer(path: &Path, current: &OpenLogFile) -> io::Result<Option<OpenLogFile>> {
    match open(path)? {
        Some(newest) if newest.inode != current.inode => {}
        _ => return Ok(None),
    }
    let mut files = series(path)?;
    let at = files.iter().position(|file| file.inode == current.inode).unwrap_or(files.len());
    files.truncate(at);
    Ok(files.pop())
}
