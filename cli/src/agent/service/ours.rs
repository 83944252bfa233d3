//! Whose is what in a cluster's folders? They may have been there before, with files of others.

use super::Place;
use kq::log::checkpoint::{CACHE_TRUSTED, CLEAN_SHUTDOWN, META_PROPERTIES};
use kq::log::{METADATA_FILE, is_deleted_dir, parse_dir_name};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// Whether kqd has made this, in a data directory.
pub fn is_data(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let name = name.strip_suffix(".tmp").unwrap_or(&name);
    let of_partition = parse_dir_name(name).is_some() && path.join(METADATA_FILE).is_file();
    let file =
        name.ends_with("-checkpoint") || [META_PROPERTIES, CLEAN_SHUTDOWN, CACHE_TRUSTED, ".lock"].contains(&name);
    of_partition || is_deleted_dir(name) || file
}

/// Whether it is what kqd says, in the folder of its log.
pub fn is_log(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.starts_with("server.log") || name.starts_with("kqd.err")
}

fn is_deployed(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default();
    ["releases", "config", "current", "current.partial", "downloads"].iter().any(|own| name == *own)
}

/// Something in one of the place's folders that is neither kq's nor kqd's.
///
/// # Errors
/// When the folder cannot be read.
pub fn stranger(place: &Place, folder: &Path) -> io::Result<Option<PathBuf>> {
    let (of_data, of_log) = (place.data_dirs.iter().any(|dir| dir == folder), place.log_dir == folder);
    let below = |path: &Path| place.folders().any(|own| own.starts_with(path));
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let ours = of_data && is_data(&path)
            || of_log && is_log(&path)
            || place.deploy_dir == folder && is_deployed(&path)
            || below(&path)
            || path.ends_with("lost+found");
        if !ours {
            return Ok(Some(path));
        }
    }
    Ok(None)
}
