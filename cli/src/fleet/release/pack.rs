//! Packs kq, the kqd next to it and the supporting files into a signed archive. The output is reproducible: it has no
//! owner names or timestamps, and a fixed file order.

use super::keys::hex;
use super::{Keys, Manifest, Version, links, manifest, mirror};
use crate::failure::Failure;
use crate::fleet::host::strip_debug_data;
use aws_lc_rs::digest::{SHA256, digest};
use flate2::{Compression, GzBuilder};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use tar::{Builder, EntryType, Header};

/// The text files bundled with every release, by path.
const TEXTS: [(&str, &str); 12] = [
    ("CHANGELOG.md", include_str!("../../../../CHANGELOG.md")),
    ("LICENSE", include_str!("../../../../LICENSE")),
    ("config/consumer.properties", include_str!("../../../../config/consumer.properties")),
    ("config/grafana/kq.json", include_str!("../../../../config/grafana/kq.json")),
    ("config/kq-push@.service", include_str!("../../../../config/kq-push@.service")),
    ("config/kqd.service", include_str!("../../../../config/kqd.service")),
    ("config/producer.properties", include_str!("../../../../config/producer.properties")),
    ("config/prometheus/alerts.yml", include_str!("../../../../config/prometheus/alerts.yml")),
    ("config/prometheus/prometheus.yml", include_str!("../../../../config/prometheus/prometheus.yml")),
    ("config/server.properties", include_str!("../../../../config/server.properties")),
    ("config/server.toml", include_str!("../../../../config/server.toml")),
    ("config/zookeeper.properties", include_str!("../../../../config/zookeeper.properties")),
];

/// File contents by path.
pub type Files = BTreeMap<String, Vec<u8>>;

/// A packed archive.
pub struct Packed {
    pub path: PathBuf,
    pub manifest: Manifest,
    /// The SHA-256 of the archive.
    pub sum: String,
    pub bytes: u64,
}

/// Packs this kq, the kqd next to it, the bundled files and `more` into an archive in `to`, and adds it to the list
/// there.
///
/// # Errors
/// kqd is missing or has a different version, or the directory cannot be written.
pub fn pack(to: &Path, more: Files, keys: &Keys) -> Result<Packed, Failure> {
    let mut files = more;
    files.extend(TEXTS.map(|(path, text)| (path.to_owned(), text.as_bytes().to_vec())));
    files.insert(links::FILE.to_owned(), links::own_list().into_bytes());
    let own = std::env::current_exe().map_err(|error| unreadable(Path::new("kq"), &error))?;
    let broker = own.with_file_name("kqd");
    let version = Version::own();
    let output = Command::new(&broker).arg("--version").output().map_err(|error| {
        unreadable(&broker, &error).hint("a release needs both kq and kqd: build them with `cargo build --release`")
    })?;
    let output = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    if output != format!("kqd {version}") {
        let message = format!("{} reports version `{output}`, but this is kq {version}", broker.display());
        return Err(Failure::new("VERSION", message).hint("build both from the same source"));
    }
    for (name, path) in [("bin/kq", Path::new("/proc/self/exe")), ("bin/kqd", &broker)] {
        let mut program = fs::read(path).map_err(|error| unreadable(path, &error))?;
        strip_debug_data(&mut program).map_err(|error| unreadable(path, &error))?;
        files.insert(name.to_owned(), program);
    }
    let manifest = manifest_of(version, super::target(), &files);
    let text = manifest.to_text();
    let archive = archive(&manifest.name(), &text, &keys.sign(text.as_bytes())?, &files);
    let archive = archive.map_err(|error| Failure::new("PACK", "cannot pack the release").because(error))?;
    let name = format!("{}.tar.gz", manifest.name());
    let (path, sum) = (to.join(&name), hex(digest(&SHA256, &archive).as_ref()));
    let written = fs::create_dir_all(to).and_then(|()| write_atomically(&path, &archive));
    written
        .and_then(|()| mirror::add_to_list(to, &name, &sum))
        .map_err(|error| super::home::cannot("write", &path, &error))?;
    Ok(Packed { path, manifest, sum, bytes: archive.len() as u64 })
}

/// Builds the manifest for `files`.
pub fn manifest_of(version: Version, target: String, files: &Files) -> Manifest {
    let sums = files.iter().map(|(path, content)| (path.clone(), hex(digest(&SHA256, content).as_ref()))).collect();
    Manifest { version, target, bytes: files.values().map(|content| content.len() as u64).sum(), files: sums }
}

/// Builds the archive: the manifest, its signature, then the files in order, all in one directory.
///
/// The links follow in a second gzip member (RFC 1952). `tar` reads all members and creates the links. `kq install`
/// reads only the first, so it never extracts a link, and kq 0.1.0, which rejects links, can install the release.
pub fn archive(dir: &str, manifest: &str, signature: &str, files: &Files) -> io::Result<Vec<u8>> {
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
pub fn write_atomically(path: &Path, content: &[u8]) -> io::Result<()> {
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
