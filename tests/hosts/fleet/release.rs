//! Releases on the operator's machine: packing, download, verification and atomic installation.

use crate::Story;
use crate::programs::kq_path;
use crate::server::{Server, certificate};
use crate::stage::{CommandOutput, Stage};
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

pub const STORIES: &[Story] =
    &[("release_install", 0, install), ("release_download", 0, download), ("release_refused", 0, refused)];

/// The version of this build.
pub const OWN: &str = env!("CARGO_PKG_VERSION");

/// The version of the second release: the major version after [`OWN`], because both must have the same length.
pub fn next() -> String {
    let (major, rest) = OWN.split_once('.').expect("a major version");
    format!("{}.{rest}", major.parse::<u32>().expect("a number") + 1)
}

/// The directory, next to the stories' homes, with the releases that they share and the key that signed them.
pub const SHARED_DIR: &str = "shared-releases";

/// Puts a release of this kq and its kqd into `repo`, and returns the archive's path.
pub fn pack(stage: &Stage) -> PathBuf {
    copy_shared(stage, OWN, || kq_path().into())
}

/// Puts a second release into `repo`.
pub fn pack_next(stage: &Stage) {
    copy_shared(stage, &next(), || next_programs(stage));
}

/// Copies a release into `repo` and gives the user its signing key. Packing is slow, so only the first story that
/// needs the release packs it, with the kq that `packer` returns.
fn copy_shared(stage: &Stage, version: &str, packer: impl FnOnce() -> PathBuf) -> PathBuf {
    let shared = stage.home.with_file_name(SHARED_DIR);
    let name = archive(version);
    let repo = stage.home.join("repo");
    let config = stage.home.join("config");
    for dir in [&shared, &repo, &config] {
        fs::create_dir_all(dir).expect("a directory");
    }
    let lock = fs::File::create(shared.join("lock")).expect("a lock file");
    lock.lock().expect("the lock");
    if !shared.join(&name).exists() {
        let mut kq = stage.command(packer().to_str().expect("a path"));
        kq.env("KQ_CONFIG_HOME", &shared).args(["release", "pack", "--to"]).arg(&shared);
        CommandOutput::run(&mut kq).exits_with(0);
    }
    for (file, to) in [(name.as_str(), &repo), ("release.key", &config), ("trusted-keys", &config)] {
        fs::copy(shared.join(file), to.join(file)).expect("a copy");
    }
    let list = fs::read_to_string(shared.join("SHA256SUMS")).expect("the list of archives");
    let is_copied = |line: &&str| line.split_once("  ").is_some_and(|(_, file)| repo.join(file.trim_end()).exists());
    stage.write("repo/SHA256SUMS", &list.split_inclusive('\n').filter(is_copied).collect::<String>());
    repo.join(name)
}

/// The file name of a release archive.
fn archive(version: &str) -> String {
    format!("kq-{version}-{}-{}.tar.gz", std::env::consts::ARCH, std::env::consts::OS)
}

/// Makes the programs of the second release by patching the version string in copies, and returns the path of kq.
fn next_programs(stage: &Stage) -> PathBuf {
    let dir = stage.home.join("next");
    let next = next();
    fs::create_dir_all(&dir).expect("a directory");
    let own = Path::new(kq_path());
    // The compiler may inline the first eight bytes of a short string as an integer constant.
    let short = &format!("kqd {OWN}")[..8];
    let short_next = &format!("kqd {next}")[..8];
    let quoted = |text: &str| text.replace('.', "\\.");
    let script = format!("s/{}/{short_next}/g; s/{}/{next}/g", quoted(short), quoted(OWN));
    for program in ["kq", "kqd"] {
        let to = fs::File::create(dir.join(program)).expect("a program");
        let from = own.with_file_name(program);
        let done = Command::new("sed").env("LC_ALL", "C").arg(&script).arg(from).stdout(to).status().expect("sed");
        assert!(done.success());
        run("chmod", &["755", dir.join(program).to_str().expect("a path")]);
    }
    let said = stage.command(dir.join("kqd").to_str().expect("a path")).arg("--version").output().expect("kqd");
    assert_eq!(String::from_utf8_lossy(&said.stdout).trim(), format!("kqd {next}"));
    dir.join("kq")
}

fn run(program: &str, args: &[&str]) {
    crate::private::run(program, args).expect(program);
}

/// Lists the files left by interrupted installations.
fn partial(stage: &Stage) -> Vec<String> {
    let mut found = Vec::new();
    for dir in ["kq/releases", "kq/downloads"] {
        let names = fs::read_dir(stage.home.join(dir)).into_iter().flatten().flatten();
        let names = names.map(|entry| entry.file_name().to_string_lossy().into_owned());
        found.extend(names.filter(|name| name.contains("partial")));
    }
    found
}

/// Installs from a file and from a directory, reinstalls, installs a second release and uninstalls.
fn install(stage: &mut Stage) {
    let path = pack(stage);
    let first = fs::read(&path).expect("an archive");
    fs::remove_file(&path).expect("remove the archive");
    stage.kq(&["release", "pack", "--to", "repo"]).exits_with(0);
    assert!(first == fs::read(&path).expect("an archive"), "packing is reproducible");
    let file = path.to_str().expect("a path");
    let said = stage.kq(&["install", "--from-file", file]).exits_with(0).prints("installed");
    println!("  {} bytes, installed in {:?}", first.len(), said.took);
    stage.kq(&["install", "--from-file", file]).exits_with(0).prints("already there");
    stage
        .kq(&["install", &next(), "--from-file", file])
        .exits_with(1)
        .prints("a release can only be installed under its own version");
    let current = stage.home.join("kq/current");
    let said = stage.command(current.join("bin/kq").to_str().expect("a path")).arg("version").output().expect("kq");
    assert!(String::from_utf8_lossy(&said.stdout).contains(OWN));
    run("sh", &["-c", &format!("cd {} && sha256sum --strict -c MANIFEST", current.display())]);

    pack_next(stage);
    stage
        .kq(&["install", "--list", "--mirror", "repo", "-o", "tsv"])
        .exits_with(0)
        .prints(&format!("{}\tfalse", next()));
    stage.kq(&["install", "--mirror", "repo"]).exits_with(0).prints(&format!("{OWN} is still the active release"));
    stage.kq(&["install", &next(), "--mirror", "repo", "--use"]).exits_with(0).prints("already there");
    stage
        .kq(&["install", "9.9.9", "--mirror", "repo"])
        .exits_with(1)
        .prints(&format!("available releases: {}, {OWN}", next()));
    stage.kq(&["install"]).exits_with(2).prints("--from-file FILE or --mirror");
    let rows = stage.kq(&["releases", "-o", "tsv"]).exits_with(0).stdout;
    let rows: Vec<Vec<&str>> = rows.lines().map(|line| line.split('\t').take(2).collect()).collect();
    assert_eq!(rows, [[next().as_str(), "true"], [OWN, "false"]]);
    stage.kq(&["uninstall", &next()]).exits_with(2).prints("is the active release");
    stage.kq(&["uninstall", &next(), "-y"]).exits_with(0);
    stage.kq(&["uninstall", &next()]).exits_with(1).prints("is not installed");

    // An installation that is killed leaves no visible release and does not block the next one.
    stage.kq(&["uninstall", OWN]).exits_with(0);
    let mut killed = stage.command(kq_path());
    let mut killed = killed.args(["install", "--from-file", file]).stderr(Stdio::null()).spawn().expect("kq");
    until(|| stage.home.join(format!("kq/releases/{OWN}.partial/bin/kqd")).exists());
    killed.kill().expect("kill the process");
    killed.wait().expect("the process exits");
    assert_eq!(partial(stage), [format!("{OWN}.partial")]);
    assert_eq!(stage.kq(&["releases", "-o", "tsv"]).exits_with(0).stdout, "");
    stage.kq(&["install", "--from-file", file]).exits_with(0).prints("installed");
    assert_eq!(partial(stage), [""; 0]);
    fs::write(stage.home.join("kq/current/bin/kq"), "not any more").expect("damage");
    stage.kq(&["install", "--from-file", file]).exits_with(0).prints("mended");
}

fn until(done: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !done() {
        assert!(Instant::now() < deadline, "timed out");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// An interrupted download resumes where it stopped, both within a run and in the next run.
fn download(stage: &mut Stage) {
    let size = fs::metadata(pack(stage)).expect("an archive").len() as usize;
    let server = Server::of(stage.home.join("repo"));
    let install = ["install", "--mirror", server.url.as_str()];
    let begins = || std::mem::take(&mut *server.requested_offsets.lock().expect("a lock"));
    let third = size / 3 + 1;
    server.drop_after_bytes.lock().expect("a lock").extend([third, third]);
    stage.kq(&install).exits_with(0).prints("installed");
    assert_eq!(begins(), [0, third, 2 * third]);
    assert_eq!(partial(stage), [""; 0]);

    stage.kq(&["uninstall", OWN, "-y"]).exits_with(0);
    server.drop_after_bytes.lock().expect("a lock").extend([third, 0, 0, 0, 0]);
    stage.kq(&install).exits_with(4).prints(&format!("resume after the {third} bytes already downloaded"));
    assert_eq!(begins(), [0, third, third, third, third]);
    stage.kq(&install).exits_with(0).prints("installed");
    assert_eq!(begins(), [third]);

    over_tls(stage, third);

    // The archive in the repository is corrupt.
    stage.kq(&["uninstall", OWN, "-y"]).exits_with(0);
    let path = stage.home.join("repo").join(archive(OWN));
    let mut content = fs::read(&path).expect("an archive");
    content[size / 2] ^= 1;
    fs::write(&path, content).expect("an archive");
    for repo in ["repo", &server.url] {
        stage.kq(&["install", "--mirror", repo]).exits_with(1).prints("does not match its checksum in SHA256SUMS");
    }
    stage.kq(&["install", "--from-file", path.to_str().expect("a path")]).exits_with(1).prints("download it again");
    assert_eq!(partial(stage), [""; 0]);
    stage.kq(&["install", "--mirror", "http://127.0.0.1:1"]).exits_with(4).prints("Connection refused");
    stage.kq(&["install", "--mirror", &format!("{}/nowhere", server.url)]).exits_with(1).prints("404");
}

/// Downloads over TLS. No request is sent to a server with an untrusted certificate.
fn over_tls(stage: &Stage, third: usize) {
    let server = Server::over_tls(stage.home.join("repo"), &certificate(&stage.home));
    let install = ["install", "--mirror", server.url.as_str()];
    stage.kq(&["uninstall", OWN, "-y"]).exits_with(0);
    let said = stage.kq(&install).exits_with(1).prints("the server's certificate is not trusted");
    said.prints("UnknownIssuer").prints("SSL_CERT_FILE");
    let trusting = |args: &[&str]| stage.kq_with("SSL_CERT_FILE", stage.home.join("ca.pem"), args);
    let other = server.url.replace("127.0.0.1", "localhost");
    let said = trusting(&["install", "--mirror", &other]).exits_with(1);
    said.prints("the server's certificate is not trusted").prints("not valid for name");
    assert!(server.requested_offsets.lock().expect("a lock").is_empty(), "no archive was requested");
    server.drop_after_bytes.lock().expect("a lock").extend([third, third]);
    trusting(&install).exits_with(0).prints("installed");
    assert_eq!(*server.requested_offsets.lock().expect("a lock"), [0, third, 2 * third]);
}

/// Copies the archive, replacing `from` with `to` in its paths and manifest. If `sign` is set, signs it again with the
/// user's key.
fn altered(stage: &Stage, from: &str, to: &str, sign: bool) -> String {
    let path = stage.home.join("repo").join(archive(OWN));
    let mut old = tar::Archive::new(flate2::read::GzDecoder::new(fs::File::open(path).expect("an archive")));
    let mut new = tar::Builder::new(flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::none()));
    let mut manifest = String::new();
    for entry in old.entries().expect("entries") {
        let mut entry = entry.expect("an entry");
        let path = entry.path().expect("a path").to_string_lossy().replace(from, to);
        let mut content = Vec::new();
        entry.read_to_end(&mut content).expect("its content");
        if path.ends_with("/MANIFEST") {
            manifest = String::from_utf8(content).expect("a text").replace(from, to);
            content = manifest.clone().into_bytes();
        } else if sign && path.ends_with("/MANIFEST.sig") {
            content = signature(stage, &manifest).into_bytes();
        }
        let mut header = tar::Header::new_ustar();
        header.set_size(content.len() as u64);
        new.append_data(&mut header, path, content.as_slice()).expect("an entry");
    }
    let path = stage.home.join("altered.tar.gz");
    fs::write(&path, new.into_inner().and_then(|packer| packer.finish()).expect("an archive")).expect("a file");
    path.to_string_lossy().into_owned()
}

/// Signs `text` in kq's signature format.
fn signature(stage: &Stage, text: &str) -> String {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let seed = fs::read_to_string(stage.home.join("config/release.key")).expect("a key");
    let seed: Vec<u8> = (0..32).map(|at| u8::from_str_radix(&seed[2 * at..][..2], 16).expect("a byte")).collect();
    let key = Ed25519KeyPair::from_seed_unchecked(&seed).expect("32 bytes");
    format!("{} {}\n", hex(key.public_key().as_ref()), hex(key.sign(text.as_bytes()).as_ref()))
}

/// Rejects releases that have an untrusted signer, were tampered with, or are for another architecture.
fn refused(stage: &mut Stage) {
    let path = pack(stage);
    let file = path.to_str().expect("a path");
    let elsewhere = |args: &[&str]| stage.kq_with("KQ_CONFIG_HOME", stage.home.join("elsewhere"), args);
    let key = stage.kq(&["release", "key"]).exits_with(0).stdout.trim().to_owned();
    let said = elsewhere(&["install", "--from-file", file]).exits_with(1).prints("signed by an untrusted key");
    let said = said.prints(&format!("kq release trust {key}"));
    assert_eq!(said.stdout, "");
    elsewhere(&["release", "trust", &key]).exits_with(0);
    elsewhere(&["install", "--from-file", file]).exits_with(0);
    stage.kq(&["uninstall", OWN, "-y"]).exits_with(0);

    let changed = altered(stage, "# bytes ", "# bytes 1", false);
    stage.kq(&["install", "--from-file", &changed]).exits_with(1).prints("the signature does not match this release");
    let other = altered(stage, std::env::consts::ARCH, "pdp11", true);
    stage.kq(&["install", "--from-file", &other]).exits_with(1).prints("is built for pdp11-linux, but this machine is");
    let mismatched = altered(stage, OWN, &next(), true);
    stage
        .kq(&["install", "--from-file", &mismatched])
        .exits_with(1)
        .prints(&format!("its broker reports version kqd {OWN}"));
    assert_eq!(fs::read_dir(stage.home.join("kq/releases")).expect("a directory").count(), 0);
}
