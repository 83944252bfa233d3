//! Extracts an archive to `releases/VERSION`. The manifest is the first entry and its signature the second. Until both
//! are verified, nothing is written and reads are bounded by the manifest size limit. Every later entry must be a
//! regular file that matches the manifest. Links are created from the signed list, not from the archive's entries. A
//! failure leaves no partial installation.

use super::home::{cannot, damaged, sync};
use super::keys::hex;
use super::{Home, Keys, Manifest, Version, links, manifest};
use aws_lc_rs::digest::{Context, SHA256};
use flate2::read::GzDecoder;
use kq_cli_base::failure::Failure;
use kq_cli_base::wait;
use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tar::{Archive, Entries, Entry, EntryType};

/// Maximum size of the signature file in bytes.
const SIGNATURE_MAX: u64 = 1 << 10;

/// The requirements that an archive must meet.
#[derive(Clone, Debug)]
pub struct ReleaseRequirements {
    /// The requested version, if any.
    pub version: Option<Version>,
    /// The target platform.
    pub target: String,
}

/// The result of an installation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// The release was newly installed.
    Installed,
    /// The release was already installed and is intact.
    Already,
    /// A damaged installation was replaced.
    Repaired,
}

type Input<'a, R> = Entry<'a, GzDecoder<R>>;

/// Installs the release in an archive and returns its manifest. `at` is called with the size of each chunk written.
///
/// # Errors
/// The archive does not meet `wanted`, is not signed by a trusted key or does not match its manifest, or the disk is
/// full. No partial installation remains.
pub fn unpack(
    archive: impl Read,
    home: &Home,
    keys: &Keys,
    wanted: &ReleaseRequirements,
    at: impl Fn(u64),
) -> Result<(Manifest, Outcome), Failure> {
    let _lock = home.lock()?;
    let mut archive = Archive::new(GzDecoder::new(archive));
    // Raw mode does not interpret or buffer extended headers for long names and links.
    let mut entries = archive.entries().map_err(|error| truncated_archive(&error))?.raw(true);
    let (folder, text) = read_header_entry(&mut entries, manifest::FILE, manifest::BYTES_MAX)?;
    let (other, signature) = read_header_entry(&mut entries, manifest::SIGNATURE, SIGNATURE_MAX)?;
    keys.verify(text.as_bytes(), &signature)?;
    let manifest = Manifest::parse(&text)?;
    if folder != manifest.name() || other != folder {
        return Err(invalid_archive(format!(
            "its directory is named {folder}, but its manifest describes {}",
            manifest.name()
        )));
    }
    check_requirements(&manifest, wanted)?;
    let path = home.release(&manifest.version);
    let before = path.is_dir().then(|| fs::read_to_string(path.join(manifest::FILE)).is_ok_and(|old| old == text));
    let broken = before.and_then(|_| home.manifest(&manifest.version).map(|old| damaged(&path, &old)));
    match (before, broken) {
        (Some(true), Some(None)) => {
            // kq 0.1.0 installs a release without its links.
            let added = links::create(&path, &links::listed(&path, &manifest)?)?;
            return Ok((manifest, if added { Outcome::Repaired } else { Outcome::Already }));
        }
        (Some(false), Some(None)) => {
            let message = format!("a different build of {} is installed in {}", manifest.version, home.dir().display());
            return Err(Failure::new("EXISTS", message).hint(format!(
                "an installed release is never overwritten; run `kq uninstall {}` first",
                manifest.version
            )));
        }
        _ => {}
    }
    let partial = Partial::new(home.partial(&manifest.version))?;
    for (name, text) in [(manifest::FILE, &text), (manifest::SIGNATURE, &signature)] {
        let path = partial.0.join(name);
        let written = File::create_new(&path).and_then(|mut file| {
            file.write_all(text.as_bytes())?;
            file.sync_all()
        });
        written.map_err(|error| cannot("write", &path, &error))?;
    }
    files(entries, &manifest, &partial.0, at)?;
    links::create(&partial.0, &links::listed(&partial.0, &manifest)?)?;
    if manifest.target == super::target() {
        check_broker_runs(&partial.0, &manifest)?;
    }
    let renamed = if before.is_some() { replace(&partial.0, &path) } else { fs::rename(&partial.0, &path) };
    let renamed = renamed.and_then(|()| sync(&home.releases()));
    renamed.map_err(|error| cannot("make", &path, &error))?;
    Ok((manifest, if before.is_some() { Outcome::Repaired } else { Outcome::Installed }))
}

/// A staging directory that is removed on drop unless it was renamed.
struct Partial(PathBuf);

impl Partial {
    fn new(path: PathBuf) -> Result<Partial, Failure> {
        match fs::remove_dir_all(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(cannot("remove", &path, &error)),
            _ => {}
        }
        folder(&path)?;
        Ok(Partial(path))
    }
}

impl Drop for Partial {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Swaps the directories atomically if the file system supports it. The old one is then removed as the staging
/// directory.
fn replace(partial: &Path, path: &Path) -> io::Result<()> {
    let cwd = rustix::fs::CWD;
    rustix::fs::renameat_with(cwd, partial, cwd, path, rustix::fs::RenameFlags::EXCHANGE).or_else(|_| {
        fs::remove_dir_all(path)?;
        fs::rename(partial, path)
    })
}

/// Creates a world-readable directory regardless of the umask, because the broker may run as another user.
fn folder(path: &Path) -> Result<(), Failure> {
    let made = fs::create_dir(path).and_then(|()| fs::set_permissions(path, Permissions::from_mode(0o755)));
    made.map_err(|error| cannot("make", path, &error))
}

/// Reads the manifest or signature entry. Returns its directory name and its contents.
fn read_header_entry<R: Read>(
    entries: &mut Entries<'_, GzDecoder<R>>,
    name: &str,
    bytes_max: u64,
) -> Result<(String, String), Failure> {
    let other = || {
        Failure::new("ARCHIVE", format!("this is not a kq release: the archive does not start with {name}"))
            .hint("create a release with `kq release pack`")
    };
    let entry = entries.next().ok_or_else(other)?.map_err(|_| other())?;
    let path = regular_file_path(&entry)?;
    let folder = path.strip_suffix(name).and_then(|path| path.strip_suffix('/')).ok_or_else(other)?.to_owned();
    if entry.size() > bytes_max {
        return Err(invalid_archive(format!("{name} has {} bytes, at most {bytes_max} are allowed", entry.size())));
    }
    let mut text = String::new();
    entry.take(bytes_max).read_to_string(&mut text).map_err(|error| truncated_archive(&error))?;
    Ok((folder, text))
}

/// The path of an entry, which must be a regular file.
fn regular_file_path<R: Read>(entry: &Input<'_, R>) -> Result<String, Failure> {
    let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
    let kind = match entry.header().entry_type() {
        EntryType::Regular => return Ok(path),
        EntryType::Symlink | EntryType::Link => "a link",
        EntryType::Char | EntryType::Block | EntryType::Fifo => "a device",
        _ => "not a regular file",
    };
    Err(invalid_archive(format!("`{}` is {kind}", path.escape_debug())))
}

/// Checks that the release has the requested version and platform.
fn check_requirements(manifest: &Manifest, wanted: &ReleaseRequirements) -> Result<(), Failure> {
    if let Some(version) = wanted.version.as_ref().filter(|version| **version != manifest.version) {
        let message = format!("this is release {}, not {version}", manifest.version);
        return Err(Failure::new("VERSION", message).hint("a release can only be installed under its own version"));
    }
    if manifest.target != wanted.target {
        let version = &manifest.version;
        let found = &manifest.target;
        let wanted = &wanted.target;
        let subject = if *wanted == super::target() { "this machine" } else { "--target" };
        let message = format!("release {version} is built for {found}, but {subject} is {wanted}");
        return Err(Failure::new("ARCHITECTURE", message)
            .hint(format!("use kq-{version}-{wanted}.tar.gz, or install it for hosts with --target {found}")));
    }
    Ok(())
}

/// Extracts the remaining entries and verifies them against the manifest.
fn files<R: Read>(
    entries: Entries<'_, GzDecoder<R>>,
    manifest: &Manifest,
    to: &Path,
    at: impl Fn(u64),
) -> Result<(), Failure> {
    let inside = format!("{}/", manifest.name());
    let mut seen = BTreeSet::new();
    let mut directories = BTreeSet::from([to.to_owned()]);
    let mut bytes = 0u64;
    for entry in entries {
        let mut entry = entry.map_err(|error| truncated_archive(&error))?;
        let path = regular_file_path(&entry)?;
        let known = path.strip_prefix(&inside).and_then(|path| manifest.files.get_key_value(path));
        let (name, sum) =
            known.ok_or_else(|| invalid_archive(format!("`{}` is not in its manifest", path.escape_debug())))?;
        if !seen.insert(name) {
            return Err(invalid_archive(format!("{name} appears twice")));
        }
        bytes = bytes.saturating_add(entry.size());
        if bytes > manifest.bytes {
            return Err(invalid_archive(format!(
                "{name} takes the total size over the {} bytes declared in the manifest",
                manifest.bytes
            )));
        }
        let path = to.join(name);
        for dir in path.ancestors().skip(1).take_while(|dir| *dir != to).collect::<Vec<_>>().into_iter().rev() {
            if directories.insert(dir.to_owned()) {
                folder(dir)?;
            }
        }
        if write(&mut entry, &path, &at)? != *sum {
            return Err(Failure::new("CHECKSUM", format!("{name} does not match its checksum in the manifest"))
                .hint("the archive is corrupt: download it again"));
        }
    }
    if let Some(missing) = manifest.files.keys().find(|name| !seen.contains(name)) {
        return Err(invalid_archive(format!("{missing} is missing")));
    }
    directories.iter().try_for_each(|dir| sync(dir).map_err(|error| cannot("sync", dir, &error)))
}

/// Writes and syncs one file, and returns its SHA-256.
fn write<R: Read>(entry: &mut Input<'_, R>, path: &Path, at: &impl Fn(u64)) -> Result<String, Failure> {
    let failed = |error: io::Error| cannot("write", path, &error);
    let mode = if path.parent().is_some_and(|dir| dir.ends_with("bin")) { 0o755 } else { 0o644 };
    let mut file = File::create_new(path).map_err(failed)?;
    let mut hash = Context::new(&SHA256);
    let mut buffer = vec![0; 256 << 10];
    loop {
        let read = entry.read(&mut buffer).map_err(|error| truncated_archive(&error))?;
        if read == 0 {
            break;
        }
        hash.update(&buffer[..read]);
        file.write_all(&buffer[..read]).map_err(failed)?;
        at(read as u64);
    }
    file.set_permissions(Permissions::from_mode(mode)).and_then(|()| file.sync_all()).map_err(failed)?;
    Ok(hex(hash.finish().as_ref()))
}

/// Checks that the extracted kqd runs on this machine and reports the manifest's version.
fn check_broker_runs(dir: &Path, manifest: &Manifest) -> Result<(), Failure> {
    let mut output = Command::new(dir.join("bin/kqd")).arg("--version").output();
    // A process forked concurrently by another thread briefly holds the new file open for writing.
    for _ in 0..100 {
        match &output {
            Err(error) if error.kind() == io::ErrorKind::ExecutableFileBusy => {
                wait::pause(Duration::from_millis(10));
                output = Command::new(dir.join("bin/kqd")).arg("--version").output();
            }
            _ => break,
        }
    }
    let wrong = |why: &dyn std::fmt::Display| {
        Failure::new("ARCHITECTURE", format!("kqd of release {} does not run on this machine", manifest.version))
            .because(why)
            .hint("use an archive from `config/release/build.sh`, which runs on glibc 2.17 and later")
    };
    let output = output.map_err(|error| wrong(&error))?;
    let out = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    match out.trim() == format!("kqd {}", manifest.version) {
        true => Ok(()),
        false if output.status.success() => Err(invalid_archive(format!("its broker reports version {}", out.trim()))),
        false => Err(wrong(&stderr.trim().lines().last().unwrap_or("it printed no error message"))),
    }
}

fn invalid_archive(what: String) -> Failure {
    Failure::new("ARCHIVE", format!("invalid archive: {what}")).hint("do not use it; download the release again")
}

fn truncated_archive(error: &io::Error) -> Failure {
    Failure::new("ARCHIVE", "the archive is truncated or corrupt").because(error).hint("download it again")
}
