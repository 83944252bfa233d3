//! `kq dist`: the files on the hosts after complete and interrupted copies.

use crate::private::run;
use crate::programs::kq_path;
use crate::rolling::on_terminal;
use crate::stage::{HANG, Stage};
use crate::{Story, tree};
use rustix::process::Signal;
use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

pub const STORIES: &[Story] = &[
    ("dist_tree", 3, same_tree),
    ("dist_names", 1, names),
    ("dist_kinds", 1, kinds),
    ("dist_trouble", 2, errors),
    ("dist_killed", 1, killed),
    ("dist_limit", 2, limit),
    ("dist_release", 3, release),
    ("dist_data", 1, data_directories),
    ("bench_dist", 3, speed),
];

/// The source directory: a tmpfs on the operator's machine, and an empty directory on the hosts.
const SOURCE_DIR: &str = "/mnt";

fn mount_source_dir() {
    let _ = run("umount", &["-l", SOURCE_DIR]);
    run("mount", &["-t", "tmpfs", "-o", "size=4g", "tmpfs", SOURCE_DIR]).expect("a file system");
}

/// An ssh command with the user's configuration, for use without kq.
fn ssh(stage: &Stage) -> Command {
    let mut ssh = stage.command("ssh");
    ssh.arg("-F").arg(stage.home.join("ssh_config")).args(["-o", "StrictHostKeyChecking=accept-new"]);
    ssh
}

fn number(stdout: &str, host: usize, column: usize) -> u64 {
    let line = stdout.lines().nth(host).unwrap_or_default();
    line.split('\t').nth(column).and_then(|cell| cell.parse().ok()).unwrap_or_else(|| panic!("{stdout}"))
}

/// Copies a tree to three hosts, changes it locally in various ways, and copies it again.
fn same_tree(stage: &mut Stage) {
    mount_source_dir();
    let (files, bytes) =
        if std::env::var_os("KQ_FLEET_FULL").is_some() { (10_000, 1 << 30) } else { (2_000, 40 << 20) };
    let here = Path::new("/mnt/tree");
    tree::make(here, files, bytes);
    let big = here.join("big");
    fs::write(&big, tree::noise(6 << 20, 1)).expect("a big file");
    let dist = |stage: &Stage, more: &[&str]| {
        let args = [&["dist", "/mnt/tree", "-N", "kq[1-3]", "-o", "tsv"], more].concat();
        stage.kq(&args).exits_with(0)
    };
    let all = |stage: &Stage| stage.machines.iter().for_each(|machine| tree::same(here, &machine.path("/mnt/tree")));
    let first = dist(stage, &[]);
    all(stage);
    let again = dist(stage, &[]);
    println!("  {files} files, {} MiB: {:?}, and {:?} with no changes", bytes >> 20, first.took, again.took);
    assert_eq!((number(&again.stdout, 0, 1), number(&again.stdout, 0, 5)), (0, 0), "{}", again.stdout);

    // Insert one byte near the start and append a few.
    let mut content = fs::read(&big).expect("the big file");
    content.insert(1000, b'x');
    content.extend_from_slice(b"the end");
    fs::write(&big, &content).expect("the big file");
    fs::remove_dir_all(here.join("000/part 1")).expect("remove the directory");
    fs::write(here.join("000/part 2/new"), "new").expect("a new file");
    fs::set_permissions(here.join("000/part 3/file-301"), fs::Permissions::from_mode(0o4711)).expect("another mode");
    File::open(here.join("000/part 3/file-302"))
        .and_then(|f| f.set_modified(std::time::UNIX_EPOCH))
        .expect("set the mtime");
    let host = stage.machines[0].path("/mnt/tree");
    let plan = dist(stage, &["--delete", "--dry-run"]).prints("kq2  delete /mnt/tree/000/part 1");
    assert!(host.join("000/part 1").exists() && !host.join("000/part 2/new").exists(), "a dry run changes nothing");
    let done = dist(stage, &["--delete"]);
    all(stage);
    assert_eq!(number(&plan.stdout, 2, 3), 1);
    assert_eq!(number(&done.stdout, 2, 3), 1);
    assert!(number(&done.stdout, 0, 5) < 100_000, "only changed blocks are sent: {}", done.stdout);

    // Only --checksum detects a change that keeps the size and mtime.
    let path = here.join("000/part 4/file-401");
    let mut content = fs::read(&path).expect("a file");
    let time = fs::metadata(&path).and_then(|m| m.modified()).unwrap();
    content[0] ^= 1;
    fs::write(&path, content)
        .and_then(|()| File::open(&path)?.set_modified(time))
        .expect("change the file and restore its mtime");
    assert_eq!(number(&dist(stage, &[]).stdout, 0, 1), 0);
    assert_eq!(number(&dist(stage, &["--checksum"]).stdout, 0, 1), 1);
    all(stage);
}

/// Unusual file names are preserved. Relative paths and symlinks in parent directories are resolved as xsync does.
fn names(stage: &mut Stage) {
    mount_source_dir();
    let here = Path::new("/mnt/names");
    fs::create_dir_all(here).expect("a folder");
    for name in tree::strange_names() {
        fs::create_dir(here.join(&name)).expect("a folder");
        fs::write(here.join(&name).join(&name), name.as_os_str().as_encoded_bytes()).expect("a file");
    }
    stage.kq(&["dist", "/mnt/names", "-N", "kq1"]).exits_with(0);
    tree::same(here, &stage.machines[0].path("/mnt/names"));
    symlink("/mnt/names", stage.home.join("link")).expect("a link");
    fs::write("/mnt/names/one", "1").expect("a file");
    let odd = "it's $HOME\n`id`";
    stage.kq(&["dist", "link/one", "--to", &format!("/srv/{odd}"), "-N", "kq1"]).exits_with(0);
    assert_eq!(stage.machines[0].read(&format!("/srv/{odd}/one")), "1");
    stage.kq(&["dist", "link/one", "-N", "kq1"]).exits_with(0);
    assert_eq!(stage.machines[0].read("/mnt/names/one"), "1", "the symlink is resolved");
}

/// Sparse files stay sparse, file types may change, special files are skipped, and --diff shows differences.
fn kinds(stage: &mut Stage) {
    mount_source_dir();
    let here = Path::new("/mnt/kinds");
    let there = stage.machines[0].path("/mnt/kinds");
    fs::create_dir_all(here.join("was a file")).expect("a folder");
    fs::write(here.join("was a file/x"), "x").expect("a file");
    fs::write(here.join("was a folder"), "now a file").expect("a file");
    fs::write(here.join("was a link"), "now a file").expect("a file");
    fs::write(here.join("conf"), "a=1\nb=two\n").expect("a file");
    let mut sparse = File::create(here.join("sparse")).expect("a file");
    sparse.write_all(b"begin").and_then(|()| sparse.set_len(3 << 30)).expect("a hole");
    fs::create_dir_all(there.join("was a folder/deep")).expect("a remote directory");
    fs::write(there.join("was a file"), "old").expect("a remote file");
    fs::write(there.join("conf"), "a=1\nb=2\n").expect("a remote file");
    symlink("/etc/passwd", there.join("was a link")).expect("a remote symlink");
    run("mkfifo", &["/mnt/pipe"]).expect("a pipe");

    on_terminal(stage, "dist /mnt/kinds/conf -N kq1 --diff", "n\n").exits_with(2).prints("+b=two").prints("[y/N]");
    assert_eq!(fs::read_to_string(there.join("conf")).expect("the remote file"), "a=1\nb=2\n");

    let dist = ["dist", "/mnt/kinds", "/mnt/pipe", "-N", "kq1", "--diff"];
    let said = stage.kq(&dist).exits_with(1).prints("cannot write /mnt/kinds/was a folder: a directory is in the way");
    let said = said.prints("skipped 1 special files").prints("-b=2\n+b=two\n");
    assert!(said.took < HANG, "{:?}", said.took);
    assert!(there.join("was a folder/deep").is_dir(), "nothing is deleted without --delete");
    stage.kq(&[&dist[..], &["--delete"]].concat()).exits_with(0);
    let meta = there.join("sparse").metadata().expect("the sparse file");
    assert!(meta.len() == 3 << 30 && meta.blocks() < 100, "{} blocks", meta.blocks());
    fs::remove_file(here.join("sparse"))
        .and_then(|()| fs::remove_file(there.join("sparse")))
        .expect("too big to compare");
    stage.kq(&["dist", "/mnt/kinds", "-N", "kq1"]).exits_with(0);
    tree::same(here, &there);

    // --delete keeps a remote file whose local counterpart was skipped. A path that is given twice is copied once.
    for pipe in [here.join("pipe"), there.join("pipe")] {
        run("mkfifo", &[&pipe.to_string_lossy()]).expect("a pipe");
    }
    stage.kq(&["dist", "--delete", "/mnt/kinds", "/mnt/kinds/was a file", "-N", "kq1"]).exits_with(0);
    for dir in [here, &there] {
        let copied = fs::metadata(dir).and_then(|meta| meta.modified()).expect("the directory's mtime");
        fs::remove_file(dir.join("pipe")).expect("the pipe is still there");
        File::open(dir).and_then(|dir| dir.set_modified(copied)).expect("restore the mtime");
    }
    tree::same(here, &there);
    assert!(fs::read_to_string("/etc/passwd").expect("ours").contains("root"), "links are replaced, not followed");
}

/// Errors and remote state for a full disk, missing permissions, a constantly changing file and invalid paths.
fn errors(stage: &mut Stage) {
    mount_source_dir();
    let on = |host: &str, command: &str| {
        let said = ssh(stage).args([host, command]).output().expect("ssh");
        assert!(said.status.success(), "{command}: {}", String::from_utf8_lossy(&said.stderr));
        String::from_utf8_lossy(&said.stdout).into_owned()
    };
    let names = |path: &str| on("kq1", &format!("ls -A {path}"));
    fs::create_dir("/mnt/some").expect("a folder");
    fs::write("/mnt/some/big", tree::noise(12 << 20, 5)).expect("a file");
    on("kq1", "mkdir /small && mount -t tmpfs -o size=8m tmpfs /small");
    let dist = ["dist", "/mnt/some", "-N", "kq1,kq2", "--to", "/small"];
    let said = stage.kq(&dist).exits_with(1).prints("not enough space in /small").prints("free some space on the host");
    assert!(said.stdout.contains("kq2"), "the other host succeeds: {}", said.stdout);
    assert_eq!(names("/small"), "");

    // Run out of inodes, which the free-space check cannot predict.
    fs::remove_dir_all("/mnt/some").expect("remove the directory");
    tree::make(Path::new("/mnt/some"), 300, 300 << 10);
    on(
        "kq1",
        "umount /small && mount -t tmpfs -o nr_inodes=100 tmpfs /small && mkdir /small/some && echo old >/small/some/x",
    );
    stage.kq(&dist).exits_with(1).prints("No space left on device").prints("1 of 2 hosts failed: kq1");
    assert_eq!(names("/small/some/x"), "/small/some/x\n");
    assert!(!names("-R /small").contains("partial"), "no partial files remain: {}", names("-R /small"));
    on("kq1", "mount -o remount,ro /small");
    stage.kq(&dist).exits_with(1).prints("Read-only file system").prints("the file system is mounted read-only");

    // A file that is written continuously.
    let mut restless = OpenOptions::new().create(true).append(true).open("/mnt/some/restless").expect("a file");
    restless.write_all(&vec![0; 4 << 20]).expect("room");
    let (stop, stopped) = std::sync::mpsc::channel::<()>();
    let writer = std::thread::spawn(move || {
        while stopped.recv_timeout(Duration::from_micros(200)).is_err() {
            restless.write_all(b"more").expect("room");
        }
    });
    let mut said = stage.kq(&["dist", "/mnt/some", "-N", "kq2"]);
    // On a busy machine, the writer may not get to run during the copy.
    for _ in 0..10 {
        if std::fs::remove_file(stage.machines[1].path("/mnt/some/restless")).is_ok() {
            said = stage.kq(&["dist", "/mnt/some", "-N", "kq2"]);
        }
    }
    stop.send(()).expect("the writer");
    writer.join().expect("the writer");
    said.exits_with(1).prints("cannot read /mnt/some/restless").prints("it changed while it was being read");
    assert!(!stage.machines[1].path("/mnt/some/restless").exists(), "no partial file remains");
    stage.kq(&["dist", "/mnt/some", "-N", "kq2"]).exits_with(0);
    tree::same(Path::new("/mnt/some"), &stage.machines[1].path("/mnt/some"));

    // A file that the user may not read.
    fs::write("/mnt/some/secret", "for root").expect("a file");
    fs::set_permissions("/mnt/some/secret", fs::Permissions::from_mode(0o600)).expect("set permissions");
    let user = Path::new("/mnt/user");
    fs::create_dir(user).expect("a home");
    fs::copy(stage.home.join("key"), user.join("key")).expect("a key");
    let config = fs::read_to_string(stage.home.join("ssh_config")).expect("a configuration");
    fs::write(user.join("ssh_config"), config.replace(&*stage.home.to_string_lossy(), "/mnt/user")).expect("another");
    run("chown", &["-R", "65534:65534", "/mnt/user"]).expect("another user");
    let mut nobody = stage.command("setpriv");
    nobody.args(["--reuid=65534", "--regid=65534", "--clear-groups", kq_path()]);
    nobody.args(["dist", "/mnt/some", "-N", "kq2"]).current_dir("/mnt/user");
    nobody.env("HOME", user).env("XDG_RUNTIME_DIR", user).env("KQ_SSH_CONFIG", user.join("ssh_config"));
    let said = nobody.output().expect("kq");
    let text = String::from_utf8_lossy(&said.stderr);
    assert!(said.status.code() == Some(1) && text.contains("cannot read /mnt/some/secret"), "{text}");
    assert!(!stage.machines[1].path("/mnt/some/secret").exists());

    stage.kq(&["dist", "/mnt/none", "-N", "kq1"]).exits_with(2).prints("/mnt/none cannot be copied");
    stage.kq(&["dist", "/", "-N", "kq1"]).exits_with(2).prints("specify directories under / instead");
    stage
        .kq(&["dist", "/mnt/some", "--to", "here", "-N", "kq1"])
        .exits_with(2)
        .prints("the destination must be an absolute path below /");
}

/// Kills kq, then its agent, while a file is being replaced. The old file stays intact, and the next copy cleans up.
fn killed(stage: &mut Stage) {
    mount_source_dir();
    let here = Path::new("/mnt/some");
    let there = stage.machines[0].path("/mnt/some");
    fs::create_dir(here).expect("a folder");
    fs::write(here.join("big"), tree::noise(8 << 20, 7)).expect("a file");
    stage.kq(&["dist", "/mnt/some", "-N", "kq1"]).exits_with(0);
    let old = fs::read(there.join("big")).expect("the old file");
    fs::write(here.join("big"), tree::noise(8 << 20, 8)).expect("a new file");
    let partial = || {
        let names = fs::read_dir(&there).expect("a folder").flatten();
        names.filter(|entry| entry.file_name().to_string_lossy().contains("partial")).count()
    };
    let until = |what: &str, done: &dyn Fn() -> bool| {
        let deadline = Instant::now() + Duration::from_secs(10);
        while !done() {
            assert!(Instant::now() < deadline, "{what}");
            std::thread::sleep(Duration::from_millis(5));
        }
    };
    let slowly = || {
        let mut kq = stage.command(kq_path());
        kq.args(["dist", "/mnt/some", "-N", "kq1", "--bwlimit", "1M"]);
        kq.stderr(std::process::Stdio::piped()).stdout(std::process::Stdio::null()).spawn().expect("kq")
    };

    let mut kq = slowly();
    until("the copy begins", &|| partial() == 1);
    kq.kill().and_then(|()| kq.wait()).expect("kq killed");
    until("the agent removes its partial file", &|| partial() == 0);
    assert!(fs::read(there.join("big")).expect("a file") == old, "the old file is intact");

    let kq = slowly();
    until("the copy begins", &|| partial() == 1);
    assert!(stage.machines[0].signal("--agent", Signal::KILL) > 0);
    let said = kq.wait_with_output().expect("kq exits");
    let text = String::from_utf8_lossy(&said.stderr);
    assert!(said.status.code() == Some(4) && text.contains("the kq agent on kq1 exited"), "{:?} {text}", said.status);
    assert!(
        fs::read(there.join("big")).expect("a file") == old && partial() == 1,
        "the old file and the partial file remain"
    );
    stage.kq(&["dist", "/mnt/some", "-N", "kq1"]).exits_with(0);
    tree::same(here, &there);
}

/// --bwlimit applies to the total rate across all hosts, even if one of them finishes early.
fn limit(stage: &mut Stage) {
    const MIB: f64 = (1 << 20) as f64;
    mount_source_dir();
    fs::create_dir("/mnt/some").expect("a folder");
    (1..=3).for_each(|name| fs::write(format!("/mnt/some/{name}"), tree::noise(3 << 20, name)).expect("a file"));
    stage.kq(&["dist", "/mnt/some/1", "/mnt/some/2", "-N", "kq1"]).exits_with(0);
    stage.kq(&["ps", "-N", "kq2"]).exits_with(0);
    // MiB sent from the bridge to the hosts.
    let got = || {
        let table = fs::read_to_string("/proc/net/dev").expect("counters");
        let ports = table.lines().filter_map(|line| line.trim().strip_prefix("port"));
        ports.map(|line| line.split_whitespace().nth(9).expect("bytes").parse::<f64>().expect("a number")).sum::<f64>()
            / MIB
    };
    let before = got();
    let mut command = stage.command(kq_path());
    let mut kq = command.args(["dist", "/mnt/some", "-N", "kq[1-2]", "--bwlimit", "4M"]).spawn().expect("kq");
    while got() < before + 0.1 {
        std::thread::sleep(Duration::from_millis(1));
    }
    let started = Instant::now();
    let mut seconds = Vec::new();
    while kq.try_wait().expect("the process status").is_none() {
        std::thread::sleep(Duration::from_millis(10));
        if started.elapsed() >= Duration::from_secs(seconds.len() as u64 + 1) {
            seconds.push(got() - before);
        }
    }
    let rate = (got() - before) / started.elapsed().as_secs_f64();
    println!("  limit 4 MiB/s, measured {rate:.2}; cumulative MiB after each second: {seconds:.1?}");
    assert!((2.5..=4.6).contains(&rate), "{rate}");
    assert!((1..).zip(&seconds).all(|(second, sent)| *sent <= 4.6 * f64::from(second) + 0.5), "{seconds:?}");
}

/// Without paths, `kq dist` copies the release, the `current` symlink and each host's configuration.
fn release(stage: &mut Stage) {
    let version = |version: &str| {
        let bin = stage.home.join("kq/releases").join(version).join("bin");
        fs::create_dir_all(&bin).expect("a folder");
        fs::write(bin.join("kqd"), format!("the broker of {version}")).expect("a file");
    };
    version("0.8.0");
    version("0.9.0");
    symlink("releases/0.8.0", stage.home.join("kq/current")).expect("a link");
    let nodes = (1..=3).map(|id| format!("[[nodes]]\nid = {id}\nhost = \"kq{id}\"\n")).collect::<String>();
    let topology = format!("[cluster]\nname = \"test\"\n[global]\ndeploy_dir = \"/srv/kq\"\n{nodes}");
    stage.write("cluster.toml", &topology);
    let dist = |more: &[&str]| stage.kq(&[&["dist", "--dir", "kq", "-o", "tsv"], more].concat());
    dist(&["--dry-run"]).exits_with(0);
    assert!(!stage.machines[0].path("/srv/kq").exists(), "a dry run changes nothing");
    let first = dist(&[]).exits_with(0);
    assert_eq!(
        number(&first.stdout, 2, 1),
        5,
        "three release entries, the configuration and `current`: {}",
        first.stdout
    );
    assert_eq!(number(&dist(&[]).exits_with(0).stdout, 2, 1), 0);
    dist(&["--release", "0.9.0", "-N", "id=2"]).exits_with(0);
    for (machine, version) in stage.machines.iter().zip(["0.8.0", "0.9.0", "0.8.0"]) {
        assert_eq!(machine.read("/srv/kq/current/bin/kqd"), format!("the broker of {version}"));
        let config = machine.read("/srv/kq/config/server.properties");
        assert!(config.contains(&format!("\nnode.id={}\n", machine.id)), "{config}");
        let releases = fs::read_dir(machine.path("/srv/kq/releases")).expect("releases").flatten();
        assert!(releases.into_iter().all(|entry| !entry.file_name().to_string_lossy().contains("partial")));
    }
    dist(&["--release", "7.7.7"]).exits_with(1).prints("7.7.7 is not installed").prints("0.9.0, 0.8.0");
    fs::remove_dir_all(stage.home.join("kq")).expect("remove the local releases");
    dist(&[]).exits_with(1).prints("no release is installed").prints("kq install");
    let before = stage.machines[2].read("/srv/kq/config/server.properties");
    stage.write("cluster.toml", &format!("{topology}rack = \"b\"\n"));
    dist(&["--config-only", "--dry-run", "--diff"]).exits_with(0).prints("+broker.rack=b");
    assert_eq!(stage.machines[2].read("/srv/kq/config/server.properties"), before);
    dist(&["--config-only"]).exits_with(0);
    assert!(stage.machines[2].read("/srv/kq/config/server.properties").contains("broker.rack=b"));
}

/// Local and remote broker data directories, and excluded paths, are never copied, overwritten or deleted.
fn data_directories(stage: &mut Stage) {
    mount_source_dir();
    let here = Path::new("/mnt/kafka");
    let there = stage.machines[0].path("/mnt/kafka");
    let write = |root: &Path, name: &str, text: &str| {
        fs::create_dir_all(root.join(name).parent().expect("a parent")).expect("a folder");
        fs::write(root.join(name), text).expect("a file");
    };
    for name in ["data/meta.properties", "data/t-0/0.log", "plain/t-0/0.log", "bin/run", "run.tmp"] {
        write(here, name, "node.id=1");
    }
    let kept = ["data/t-0/0.log", "plain/meta.properties", "plain/t-0/0.log", "old/data/meta.properties", "old.tmp"];
    for name in kept.iter().chain(&["stale"]) {
        write(&there, name, "node.id=2");
    }
    let said = stage.kq(&["dist", "/mnt/kafka", "-N", "kq1", "--delete", "--exclude-path", "*.tmp"]).exits_with(0);
    said.prints("skipped /mnt/kafka/data")
        .prints("kq1: skipped /mnt/kafka/plain")
        .prints("kq1: skipped /mnt/kafka/old/data");
    for name in kept {
        assert_eq!(fs::read_to_string(there.join(name)).expect(name), "node.id=2", "{name}");
    }
    assert!(there.join("bin/run").exists());
    assert!(["data/meta.properties", "run.tmp", "stale"].iter().all(|name| !there.join(name).exists()));
}

/// Compares `kq dist` with a loop of `rsync -a` over the same hosts, for a release of 300 MB and for 10,000 files.
fn speed(stage: &mut Stage) {
    mount_source_dir();
    let release = Path::new("/mnt/release/bin");
    fs::create_dir_all(release).expect("a folder");
    // Use real executable content, as in a release, repeated to reach the size.
    let program = fs::read(kq_path()).expect("kq");
    let size = 100 << 20;
    for name in 0..3 {
        let part: Vec<u8> = program.iter().skip(name << 20).cycle().take(size).copied().collect();
        fs::write(release.join(format!("program-{name}")), part).expect("a program");
    }
    tree::make(Path::new("/mnt/tree"), 10_000, 20 << 20);
    let rsync = |path: &str, to: &str| {
        let shell = format!("ssh -F {}/ssh_config -o StrictHostKeyChecking=accept-new", stage.home.display());
        let started = Instant::now();
        for host in ["kq1", "kq2", "kq3"] {
            let said = stage.command("rsync").args(["-a", "-e", &shell, path, &format!("{host}:{to}")]).output();
            let said = said.expect("rsync");
            assert!(said.status.success(), "{}", String::from_utf8_lossy(&said.stderr));
        }
        started.elapsed()
    };
    let kq = |path: &str| stage.kq(&["dist", path, "-N", "kq[1-3]"]).exits_with(0).took;
    stage.kq(&["ps", "-N", "kq[1-3]"]).exits_with(0);
    for (path, what) in [("/mnt/release", "a release"), ("/mnt/tree", "10,000 files")] {
        let theirs = rsync(path, "/srv/");
        let ours = kq(path);
        let theirs_again = rsync(path, "/srv/");
        let ours_again = (0..5).map(|_| kq(path)).min().expect("five");
        let ratio = ours.as_secs_f64() / theirs.as_secs_f64();
        println!("  {what}, cold: kq dist {ours:.2?}, a loop of rsync {theirs:.2?}: {ratio:.2}");
        println!("  {what}, nothing changed: kq dist {ours_again:.2?}, a loop of rsync {theirs_again:.2?}");
        for machine in &stage.machines {
            tree::same(Path::new(path), &machine.path(path));
        }
    }
}
