//! Packs kq, the kqd next to it and the supporting files into a signed archive. The output is reproducible: it has no
//! owner names or timestamps, and a fixed file order.

use super::keys::hex;
use super::{Keys, Manifest, Version, links, manifest, repository, scripts};
use crate::host::{required_platform, strip_debug_data};
use aws_lc_rs::digest::{SHA256, digest};
use flate2::{Compression, GzBuilder};
use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use tar::{Builder, EntryType, Header};

/// The text files bundled with every release, by path.
const TEXTS: [(&str, &str); 13] = [
    ("CHANGELOG.md", include_str!("../../../../CHANGELOG.md")),
    ("LICENSE", include_str!("../../../../LICENSE")),
    ("config/consumer.properties", include_str!("../../../../config/consumer.properties")),
    ("config/grafana/kq.json", include_str!("../../../../config/grafana/kq.json")),
    ("config/kq-push@.service", include_str!("../../../../config/kq-push@.service")),
    ("config/kqd.service", include_str!("../../../../config/kqd.service")),
    ("config/producer.properties", include_str!("../../../../config/producer.properties")),
    ("config/prometheus/alerts.yml", include_str!("../../../../config/prometheus/alerts.yml")),
    ("config/prometheus/prometheus.yml", include_str!("../../../../config/prometheus/prometheus.yml")),
    ("config/resources.toml", include_str!("../../../../config/resources.toml")),
    ("config/server.properties", include_str!("../../../../config/server.properties")),
    ("config/server.toml", include_str!("../../../../config/server.toml")),
    ("config/zookeeper.properties", include_str!("../../../../config/zookeeper.properties")),
];

/// File contents by path.
pub(crate) type Files = BTreeMap<String, Vec<u8>>;

/// A packed archive.
pub struct Packed {
    pub path: PathBuf,
    pub manifest: Manifest,
    /// The SHA-256 of the archive.
    pub sum: String,
    pub bytes: u64,
}

/// Packs kq, kqd, the bundled files and `more` into an archive in `to`, and adds it to the list there. The programs are
/// those in `binaries`, or else this kq and the kqd next to it.
///
/// # Errors
/// kqd is missing or has a different version, or the directory cannot be written.
pub fn pack(to: &Path, binaries: Option<&Path>, more: Files, keys: &Keys) -> Result<Packed, Failure> {
    let mut files = more;
    files.extend(TEXTS.map(|(path, text)| (path.to_owned(), text.as_bytes().to_vec())));
    files.extend(scripts::NAMES.iter().map(|name| (format!("bin/{name}"), scripts::TEXT.as_bytes().to_vec())));
    files.insert(links::FILE.to_owned(), links::own_list().into_bytes());
    let own = std::env::current_exe().map_err(|error| unreadable(Path::new("kq"), &error))?;
    let programs = match binaries {
        Some(dir) => [("kq", dir.join("kq")), ("kqd", dir.join("kqd"))],
        None => [("kq", "/proc/self/exe".into()), ("kqd", own.with_file_name("kqd"))],
    };
    let mut targets = Vec::new();
    for (name, path) in programs {
        let mut program = fs::read(&path).map_err(|error| {
            unreadable(&path, &error).hint("a release needs both kq and kqd: `config/release/build.sh` builds them")
        })?;
        strip_debug_data(&mut program).map_err(|error| unreadable(&path, &error))?;
        let target = required_platform(&program).map_or_else(super::target, |platform| platform.target());
        check_version(name, &path, &program, &target)?;
        files.insert(format!("bin/{name}"), program);
        targets.push(target);
    }
    if targets[0] != targets[1] {
        let message = format!("kq is built for {}, but kqd for {}", targets[0], targets[1]);
        return Err(Failure::new("ARCHITECTURE", message).hint("build both for the same platform"));
    }
    let manifest = manifest_of(Version::own(), targets.remove(0), &files);
    let text = manifest.to_text();
    let archive = archive(&manifest.name(), &text, &keys.sign(text.as_bytes())?, &files);
    let archive = archive.map_err(|error| Failure::new("PACK", "cannot pack the release").because(error))?;
    let name = format!("{}.tar.gz", manifest.name());
    let path = to.join(&name);
    let sum = hex(digest(&SHA256, &archive).as_ref());
    let written = fs::create_dir_all(to).and_then(|()| write_atomically(&path, &archive));
    written
        .and_then(|()| repository::add_to_list(to, &name, &sum))
        .map_err(|error| super::home::cannot("write", &path, &error))?;
    Ok(Packed { path, manifest, sum, bytes: archive.len() as u64 })
}

/// Checks that a program has this kq's version. One for another architecture cannot run here, so it is searched.
fn check_version(name: &str, path: &Path, program: &[u8], target: &str) -> Result<(), Failure> {
    let version = Version::own();
    let found = if target == super::target() {
        let output = Command::new(path).arg("--version").output().map_err(|error| unreadable(path, &error))?;
        let output = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        (output != format!("{name} {version}")).then(|| format!("reports version `{output}`"))
    } else {
        let banner = regex::bytes::Regex::new(&regex::escape(&format!("kqd {version}"))).expect("an escaped text");
        (!banner.is_match(program)).then(|| "has another version".to_owned())
    };
    let Some(found) = found else { return Ok(()) };
    let message = format!("{} {found}, but this is kq {version}", path.display());
    Err(Failure::new("VERSION", message).hint("build both from the same source"))
}

/// Builds the manifest for `files`.
pub(crate) fn manifest_of(version: Version, target: String, files: &Files) -> Manifest {
    let sums = files.iter().map(|(path, content)| (path.clone(), hex(digest(&SHA256, content).as_ref()))).collect_map();
    Manifest { version, target, bytes: files.values().map(|content| content.len() as u64).sum(), files: sums }
}

/// Builds the archive: the manifest, its signature, then the files in order, all in one directory.
///
/// The links follow in a second gzip member (RFC 1952). `tar` reads all members and creates the links. `kq install`
/// reads only the first, so it never extracts a link, and kq 0.1.0, which rejects links, can install the release.
pub(crate) fn archive(dir: &str, manifest: &str, signature: &str, files: &Files) -> io::Result<Vec<u8>> {
    let member = |before: Vec<u8>| GzBuilder::new().mtime(0).write(before, Compression::new(6));
    let mut archive = Builder::new(member(Vec::new()));
    let list = String::from_utf8_lossy(files.get(links::FILE).map_or(&[][..], Vec::as_slice));
    let first = [(manifest::FILE, manifest.as_bytes()), (manifest::SIGNATURE, signature.as_bytes())];
    let files = files.iter().map(|(path, content)| (path.as_str(), content.as_slice()));
    for (path, content) in first.into_iter().chain(files) {
        let mut header = Header::new_ustar();
        header.set_path(format!("{dir}/{path}"))?;
        header.set_size(content.len() as u64);
        header.set_mode(if path.starts_with("bin/") { 0o755 } else { 0o644 });
        header.set_cksum();
        archive.append(&header, content)?;
    }
    if !list.is_empty() {
        let first_member = std::mem::replace(archive.get_mut(), member(Vec::new())).finish()?;
        *archive.get_mut() = member(first_member);
    }
    for path in list.lines() {
        let mut header = Header::new_ustar();
        header.set_path(format!("{dir}/{path}"))?;
        header.set_entry_type(EntryType::Symlink);
        header.set_link_name(links::TARGET)?;
        header.set_size(0);
        header.set_mode(0o777);
        header.set_cksum();
        archive.append(&header, io::empty())?;
    }
    archive.into_inner()?.finish()
}

/// Writes a file atomically.
pub(crate) fn write_atomically(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut partial = path.as_os_str().to_owned();
    partial.push(".partial");
    let mut file = fs::File::create(&partial)?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(&partial, path)
}

fn unreadable(path: &Path, error: &io::Error) -> Failure {
    super::home::cannot("read", path, error)
}
