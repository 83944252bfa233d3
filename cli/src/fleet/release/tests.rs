//! Tests with valid, malicious and corrupt archives.

use super::pack::{Files, archive, manifest_of};
use super::*;
use kq_cli_base::failure::Failure;
use std::fs;
use std::path::Path;
use tempfile::TempDir;

/// An installation directory, a signing key and a small release signed with it.
struct Fixture {
    dir: TempDir,
    home: Home,
    keys: Keys,
    files: Files,
    manifest: Manifest,
}

fn fixture(version: &str) -> Fixture {
    let dir = tempfile::tempdir().unwrap();
    let home = Home::at(dir.path().join("home"));
    let keys = Keys::in_dir(dir.path().join("keys"));
    keys.load_or_generate().unwrap();
    let kqd = format!("#!/bin/sh\necho kqd {version}\n");
    let files: Files = [("bin/kqd", kqd.as_str()), ("config/server.toml", "# settings\n"), ("man/kq.1", "kq\n")]
        .map(|(path, text)| (path.to_owned(), text.as_bytes().to_vec()))
        .into();
    let manifest = manifest_of(version.parse().unwrap(), target(), &files);
    Fixture { dir, home, keys, files, manifest }
}

impl Fixture {
    fn archive(&self) -> Vec<u8> {
        let text = self.manifest.to_text();
        archive(&self.manifest.name(), &text, &self.keys.sign(text.as_bytes()).unwrap(), &self.files).unwrap()
    }

    fn install(&self, archive: &[u8]) -> Result<Outcome, Failure> {
        let wanted = ReleaseRequirements { version: None, target: target() };
        unpack(archive, &self.home, &self.keys, &wanted, |_| ()).map(|(_, outcome)| outcome)
    }

    /// Asserts that the archive is rejected with a message containing `words`, and that no files remain.
    #[track_caller]
    fn refuses(&self, archive: &[u8], words: &str) {
        let failure = self.install(archive).expect_err(words);
        assert!(failure.message.contains(words), "{failure:?}");
        assert!(failure.hint.is_some(), "{failure:?}");
        assert_eq!(self.left(), [""; 0], "{words}");
    }

    fn left(&self) -> Vec<String> {
        let names = fs::read_dir(self.home.releases()).unwrap();
        names.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    }
}

#[test]
fn a_release_is_installed_once() {
    let release = fixture("0.4.0");
    assert_eq!(release.install(&release.archive()).unwrap(), Outcome::Installed);
    let version = release.manifest.version.clone();
    let at = release.home.release(&release.manifest.version);
    assert_eq!(release.home.manifest(&version).unwrap(), release.manifest);
    for (path, content) in &release.files {
        assert_eq!(fs::read(at.join(path)).unwrap(), *content);
    }
    assert_eq!(release.install(&release.archive()).unwrap(), Outcome::Already);
    fs::write(at.join("man/kq.1"), "other").unwrap();
    assert_eq!(release.install(&release.archive()).unwrap(), Outcome::Repaired);
    assert_eq!(fs::read(at.join("man/kq.1")).unwrap(), b"kq\n");
    assert_eq!(release.left(), ["0.4.0"]);
}

/// A release with `bin/kq` and this list of links.
fn with_links(list: &str) -> Fixture {
    let mut release = fixture("0.4.0");
    release.files.insert("bin/kq".into(), b"kq".to_vec());
    release.files.insert(links::FILE.into(), list.into());
    release.manifest = manifest_of(release.manifest.version.clone(), target(), &release.files);
    release
}

#[test]
fn listed_links_are_created_verified_and_repaired() {
    let release = with_links("bin/kafka-topics.sh\nbin/xsync\n");
    assert_eq!(release.install(&release.archive()).unwrap(), Outcome::Installed);
    let dir = release.home.release(&release.manifest.version);
    let link = dir.join("bin/xsync");
    assert_eq!(fs::read_link(&link).unwrap(), Path::new("kq"));
    assert_eq!(release.install(&release.archive()).unwrap(), Outcome::Already);
    // As kq 0.1.0 installs it.
    fs::remove_file(&link).unwrap();
    assert_eq!(damaged(&dir, &release.manifest), None);
    assert_eq!(release.install(&release.archive()).unwrap(), Outcome::Repaired);
    fs::remove_file(&link).unwrap();
    std::os::unix::fs::symlink("kqd", &link).unwrap();
    assert_eq!(damaged(&dir, &release.manifest).as_deref(), Some("bin/xsync"));
    assert_eq!(release.install(&release.archive()).unwrap(), Outcome::Repaired);
    assert_eq!(fs::read_link(&link).unwrap(), Path::new("kq"));
}

#[test]
fn tar_creates_the_links() {
    let release = with_links("bin/xsync\n");
    fs::write(release.dir.path().join("release.tar.gz"), release.archive()).unwrap();
    let mut tar = std::process::Command::new("tar");
    assert!(tar.args(["-xzf", "release.tar.gz"]).current_dir(release.dir.path()).status().unwrap().success());
    let link = release.dir.path().join(release.manifest.name()).join("bin/xsync");
    assert_eq!(fs::read_link(link).unwrap(), Path::new("kq"));
}

#[test]
fn a_link_outside_bin_or_in_place_of_a_file_is_rejected() {
    for list in ["config/a", "bin/a/b", "bin/.", "bin/kqd"] {
        let release = with_links(list);
        release.refuses(&release.archive(), "is not a valid link");
    }
}

#[test]
fn the_same_files_give_the_same_bytes() {
    let release = fixture("0.4.0");
    assert_eq!(release.archive(), release.archive());
}

#[test]
fn different_contents_under_one_version_are_rejected() {
    let mut release = fixture("0.4.0");
    release.install(&release.archive()).unwrap();
    release.files.insert("more".into(), b"x".to_vec());
    release.manifest = manifest_of(release.manifest.version.clone(), target(), &release.files);
    let failure = release.install(&release.archive()).unwrap_err();
    assert!(failure.message.starts_with("a different build of 0.4.0 is installed"), "{failure:?}");
    let wanted = ReleaseRequirements { version: Some("0.5.0".parse().unwrap()), target: target() };
    let archive = release.archive();
    let failure = unpack(archive.as_slice(), &release.home, &release.keys, &wanted, |_| ()).unwrap_err();
    assert_eq!(failure.message, "this is release 0.4.0, not 0.5.0");
}

#[test]
fn wrong_platform_or_version_is_rejected() {
    let mut other = fixture("0.4.0");
    other.manifest.target = "pdp11-unix".into();
    other.refuses(&other.archive(), "is built for pdp11-unix, but this machine is");
    let mut mismatched = fixture("0.4.0");
    mismatched.manifest.version = "0.5.0".parse().unwrap();
    mismatched.refuses(&mismatched.archive(), "its broker reports version kqd 0.4.0");
    let mut broken = fixture("0.4.0");
    broken.files.insert("bin/kqd".into(), b"#!/bin/sh\necho no such library >&2; exit 127\n".to_vec());
    broken.manifest = manifest_of(broken.manifest.version.clone(), target(), &broken.files);
    broken.refuses(&broken.archive(), "does not run on this machine");
}

#[test]
fn a_manifest_that_does_not_match_the_archive_is_rejected() {
    let sum = |release: &mut Fixture, path: &str| release.manifest.files.insert(path.into(), "0".repeat(64));
    let mut other = fixture("0.4.0");
    sum(&mut other, "man/kq.1");
    other.refuses(&other.archive(), "man/kq.1 does not match its checksum in the manifest");
    let mut missing = fixture("0.4.0");
    sum(&mut missing, "more");
    missing.refuses(&missing.archive(), "more is missing");
    let mut unnamed = fixture("0.4.0");
    unnamed.files.insert("more".into(), Vec::new());
    unnamed.refuses(&unnamed.archive(), "more` is not in its manifest");
    let mut large = fixture("0.4.0");
    large.manifest.bytes -= 1;
    large.refuses(&large.archive(), "bytes declared in the manifest");
}

#[test]
fn untrusted_or_mismatched_signatures_are_rejected() {
    let mine = fixture("0.4.0");
    let theirs = fixture("0.4.0");
    mine.refuses(&theirs.archive(), "signed by an untrusted key");
    let text = mine.manifest.to_text();
    let signature = mine.keys.sign(text.as_bytes()).unwrap();
    let changed = text.replace("config/server.toml", "config/server.yaml");
    let changed = archive(&mine.manifest.name(), &changed, &signature, &mine.files).unwrap();
    mine.refuses(&changed, "the signature does not match this release");
    let renamed = archive("kq-0.5.0-x86_64-linux", &text, &signature, &mine.files).unwrap();
    mine.refuses(&renamed, "its directory is named kq-0.5.0");
}

#[test]
fn a_truncated_archive_leaves_no_files() {
    let release = fixture("0.4.0");
    let whole = release.archive();
    let mut refused = 0;
    let mut installed = 0;
    for end in 0..whole.len() {
        match release.install(&whole[..end]) {
            Err(_) => {
                refused += 1;
                assert_eq!(release.left(), [""; 0], "{end}");
            }
            // Only the trailer after the last file was missing.
            Ok(_) => {
                installed += 1;
                release.home.remove(&release.manifest.version).unwrap();
            }
        }
    }
    assert!(refused > whole.len() - 100, "{refused} refused, {installed} installed of {}", whole.len());
}

/// Builds an archive with a valid manifest and signature, followed by an entry that `pack` would never write.
fn with(release: &Fixture, change: impl FnOnce(&mut tar::Header)) -> Vec<u8> {
    let text = release.manifest.to_text();
    let signature = release.keys.sign(text.as_bytes()).unwrap();
    let mut builder = tar::Builder::new(flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast()));
    for (name, text) in [("MANIFEST", &text), ("MANIFEST.sig", &signature)] {
        let mut header = tar::Header::new_ustar();
        header.set_path(Path::new(&release.manifest.name()).join(name)).unwrap();
        header.set_size(text.len() as u64);
        header.set_cksum();
        builder.append(&header, text.as_bytes()).unwrap();
    }
    let mut header = tar::Header::new_ustar();
    header.set_path(Path::new(&release.manifest.name()).join("bin/kqd")).unwrap();
    header.set_size(0);
    change(&mut header);
    header.set_cksum();
    builder.append(&header, &b""[..]).unwrap();
    builder.into_inner().unwrap().finish().unwrap()
}

#[test]
fn hostile_entries_are_refused() {
    let release = fixture("0.4.0");
    let outside = release.dir.path().join("outside");
    fs::create_dir(&outside).unwrap();
    let kind = |kind: tar::EntryType| with(&release, |header| header.set_entry_type(kind));
    let link = with(&release, |header| {
        header.set_entry_type(tar::EntryType::Symlink);
        header.set_link_name(&outside).unwrap();
    });
    release.refuses(&link, "is a link");
    release.refuses(&kind(tar::EntryType::Link), "is a link");
    release.refuses(&kind(tar::EntryType::Char), "is a device");
    release.refuses(&kind(tar::EntryType::Fifo), "is a device");
    // Extended headers, which a reader would have to buffer in memory.
    release.refuses(&kind(tar::EntryType::GNULongName), "is not a regular file");
    release.refuses(&kind(tar::EntryType::XHeader), "is not a regular file");
    release.refuses(&kind(tar::EntryType::Directory), "is not a regular file");
    let name = |name: &str| {
        with(&release, |header| {
            header.as_old_mut().name[..name.len() + 1].copy_from_slice(&[name.as_bytes(), &[0]].concat());
        })
    };
    let up = format!("{}/../../../../outside/file", release.manifest.name());
    release.refuses(&name(&up), "is not in its manifest");
    release.refuses(&name("/etc/kq-was-here"), "is not in its manifest");
    assert_eq!(fs::read_dir(&outside).unwrap().count(), 0);
    // An entry that declares a huge size but has no data.
    release.refuses(&with(&release, |header| header.set_size(1 << 40)), "bytes declared in the manifest");
    release.refuses(&with(&release, |header| header.set_size(u64::MAX)), "");
}

#[test]
fn a_decompression_bomb_is_rejected_early() {
    let release = fixture("0.4.0");
    let zeros = vec![0; 64 << 20];
    let bomb = archive("kq", &String::from_utf8(zeros).unwrap(), "", &Files::new()).unwrap();
    assert!(bomb.len() < 1 << 20);
    release.refuses(&bomb, "MANIFEST has 67108864 bytes");
    release.refuses(b"no archive", "this is not a kq release");
    release.refuses(b"", "this is not a kq release");
}

#[test]
fn current_points_to_an_installed_release() {
    let one = fixture("0.4.0");
    let two = fixture("0.5.0");
    one.install(&one.archive()).unwrap();
    let home = &one.home;
    let version = |text: &str| text.parse::<Version>().unwrap();
    assert!(home.current().is_none() && home.switch(&version("0.5.0")).is_err());
    one.keys.trust(two.keys.load_or_generate().unwrap().0, "a friend").unwrap();
    one.install(&two.archive()).unwrap();
    assert!(home.switch(&version("0.4.0")).unwrap() && home.switch(&version("0.5.0")).unwrap());
    assert!(!home.switch(&version("0.5.0")).unwrap());
    assert_eq!(fs::read_link(home.dir().join("current")).unwrap(), Path::new("releases/0.5.0"));
    fs::create_dir(home.partial(&version("0.6.0"))).unwrap();
    assert_eq!(home.installed().unwrap(), [version("0.5.0"), version("0.4.0")]);
    home.remove(&version("0.5.0")).unwrap();
    assert!(home.current().is_none() && home.remove(&version("0.5.0")).is_err());
}
