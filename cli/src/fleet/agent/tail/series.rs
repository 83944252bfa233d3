//! A rotated log: the newest file has the base name, and older files have increasing numeric suffixes.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// An open log file, identified by its inode so that renames do not matter.
pub(crate) struct OpenLogFile {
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
pub(crate) fn series(path: &Path) -> io::Result<Vec<OpenLogFile>> {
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
pub(crate) fn newer(path: &Path, current: &OpenLogFile) -> io::Result<Option<OpenLogFile>> {
    match open(path)? {
        Some(newest) if newest.inode != current.inode => {}
        _ => return Ok(None),
    }
    let mut files = series(path)?;
    let at = files.iter().position(|file| file.inode == current.inode).unwrap_or(files.len());
    files.truncate(at);
    Ok(files.pop())
}

/// Copies the last lines of the series to `out`, oldest first, up to `bytes_max`.
pub(crate) fn copy_end(path: &Path, bytes_max: u64, out: &mut dyn Write) -> io::Result<()> {
    let mut parts = Vec::new();
    let mut left = bytes_max;
    for OpenLogFile { file, .. } in series(path)? {
        let size = file.metadata()?.len();
        let length = size.min(left);
        left -= length;
        parts.push((file, size - length, length));
    }
    if parts.is_empty() {
        return Err(io::ErrorKind::NotFound.into());
    }
    for (mut file, start, length) in parts.into_iter().rev() {
        file.seek(SeekFrom::Start(start))?;
        let mut reader = BufReader::new(file.take(length));
        if start > 0 {
            reader.skip_until(b'\n')?;
        }
        io::copy(&mut reader, out)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_series_consists_of_whole_lines() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        assert!(copy_end(&path, 10, &mut Vec::<u8>::new()).is_err());
        for (name, text) in [("log.2", "one\n"), ("log.1", "two\nthree\n"), ("log", "four\n")] {
            std::fs::write(dir.path().join(name), text).unwrap();
        }
        for (bytes_max, expected) in [(100, "one\ntwo\nthree\nfour\n"), (13, "three\nfour\n"), (5, "four\n")] {
            let mut copy: Vec<u8> = Vec::new();
            copy_end(&path, bytes_max, &mut copy).unwrap();
            assert_eq!(copy, expected.as_bytes());
        }
    }
}
