//! Finds out which features a release supports, which its version does not show: different builds can share one.

use super::home::cannot;
use crate::output::failure::Failure;
use kq::meta::feature::TRANSACTION;
use std::fs;
use std::io::BufRead;
use std::path::Path;

/// Whether the kqd of the release in `dir` supports transactions. Such a kqd contains the feature's name, because it
/// sends it to clients. The file is searched and not run, because the agent may be root and the file's owner not.
///
/// # Errors
/// The release's kqd cannot be read.
pub fn supports_transactions(dir: &Path) -> Result<bool, Failure> {
    let path = dir.join("bin/kqd");
    let program = fs::read(&path).map_err(|error| cannot("read", &path, &error))?;
    let (name, mut rest) = (TRANSACTION.name.as_bytes(), program.as_slice());
    // Unlike a comparison at every position, this is also fast in an unoptimized build.
    while rest.skip_until(name[0]).is_ok_and(|skipped| skipped > 0) {
        if rest.starts_with(&name[1..]) {
            return Ok(true);
        }
    }
    Ok(false)
}
