//! The executable that a host gets as its agent: this one, or else the kq of the same version from an installed release.

use super::elf::strip_symbols;
use super::{Platform, required_platform};
use crate::agent::uninstall::FILE_PREFIX;
use crate::release::{Home, Version};
use flate2::Compression;
use flate2::write::GzEncoder;
use kq_cli_base::failure::Failure;
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

/// The running executable, even if its file has been replaced.
const OWN: &str = "/proc/self/exe";

/// The agent's file name, which changes with this executable.
pub(crate) fn name() -> Result<String, Failure> {
    let meta = fs::metadata(OWN).map_err(|error| unreadable(Path::new(OWN), &error))?;
    let size = meta.size();
    let changed = meta.mtime() * 1_000_000_000 + meta.mtime_nsec();
    Ok(format!("{FILE_PREFIX}{}-{size:x}-{changed:x}", env!("CARGO_PKG_VERSION")))
}

/// The compressed executable, computed once for all hosts of a platform.
///
/// # Errors
/// This machine has no kq that the host can run.
pub(crate) fn packed(host: &str, platform: &Platform) -> Result<Arc<[u8]>, Failure> {
    static PACKED: Mutex<BTreeMap<Platform, Arc<[u8]>>> = Mutex::new(BTreeMap::new());
    let mut packed = PACKED.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(program) = packed.get(platform) {
        return Ok(Arc::clone(program));
    }
    let version = Version::own();
    let mut unfit = Vec::new();
    let installed = Home::find(None).for_target(&platform.target()).release(&version).join("bin/kq");
    for path in [Path::new(OWN), &installed].into_iter().filter(|path| path.exists()) {
        let program = fs::read(path).map_err(|error| unreadable(path, &error))?;
        let required = required_platform(&program);
        if platform.runs(required.as_ref()) {
            let program = compress(program).map_err(|error| unreadable(path, &error))?;
            return Ok(Arc::clone(packed.entry(platform.clone()).or_insert(program.into())));
        }
        unfit.extend(required);
    }
    Err(platform.refusal(host, "this kq", version.as_str(), &unfit.iter().collect::<Vec<_>>()))
}

fn compress(mut program: Vec<u8>) -> io::Result<Vec<u8>> {
    strip_symbols(&mut program)?;
    let mut packer = GzEncoder::new(Vec::with_capacity(program.len() / 2), Compression::fast());
    packer.write_all(&program)?;
    packer.finish()
}

fn unreadable(path: &Path, error: &io::Error) -> Failure {
    Failure::new("AGENT", format!("cannot read kq's executable {}", path.display())).because(error)
}
