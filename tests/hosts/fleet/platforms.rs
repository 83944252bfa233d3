//! Hosts with an old kernel, an old glibc or another architecture. The `portable_…` stories need the release archives
//! that `tests/run portable` builds.

use crate::Story;
use crate::cluster::topology;
use crate::faults::on;
use crate::first_hour::follow_readme;
use crate::net::address;
use crate::programs::kq_path;
use crate::release::OWN;
use crate::secure::init;
use crate::stage::{CommandOutput, Stage};
use std::fs;
use std::path::Path;

pub const STORIES: &[Story] = &[
    ("old_kernel", 3, old_kernel),
    ("old_glibc", 2, old_glibc),
    ("portable_glibc", 3, portable_glibc),
    ("portable_arm64", 3, portable_arm64),
];

const DIST: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/../dist");

fn sh(stage: &Stage, script: &str) {
    CommandOutput::run(stage.command("sh").args(["-ec", script])).exits_with(0);
}

/// Makes every login run with the system calls of Linux 3.10. Returns the launcher that does so on this machine.
fn limit_system_calls(stage: &Stage) -> &'static str {
    stage.write("old_kernel.c", include_str!("old_kernel.c"));
    sh(stage, "cc -o old_kernel old_kernel.c");
    for machine in &stage.machines {
        fs::copy(stage.home.join("old_kernel"), machine.path("/old_kernel")).expect("a copy");
        let key = format!(r#"command="exec /old_kernel sh -c \"$SSH_ORIGINAL_COMMAND\"" {}"#, stage.read("key.pub"));
        fs::write(machine.path("/root/.ssh/authorized_keys"), key).expect("a forced command");
    }
    "./old_kernel"
}

/// Restarts the README's cluster, whose TLS needs random numbers without `getrandom`.
fn restart(stage: &Stage) {
    on(stage, "kq1", "grep 'Seccomp:.2' /proc/$(pidof kqd)/status");
    stage.run("cluster restart --rolling").exits_with(0);
    let login = "-X security.protocol=SSL -X ssl.keystore.location=node.pem -X ssl.truststore.location=ca.pem";
    let consume = format!("../current/bin/kq consume orders --from-beginning -e -b kq1:9094 {login}");
    on(stage, "kq1", &format!("cd /opt/kq/config && {consume} | grep -x three"));
    stage.run("cluster destroy --yes-name prod").exits_with(0);
}

fn old_kernel(stage: &mut Stage) {
    follow_readme(stage, kq_path().as_ref(), limit_system_calls(stage));
    restart(stage);
}

/// Each host gets a build that it can run, or a refusal before any host changes.
fn old_glibc(stage: &mut Stage) {
    topology(stage);
    let assert_refused = |message: &str, remedy: &str| {
        for command in ["dist", "cluster deploy"] {
            stage.run(command).exits_with(3).prints(message).prints(remedy);
            assert!(!stage.machines[0].path("/opt/kq").exists(), "{command} has changed a host");
        }
    };
    stage.machines[0].link_agent();
    on(stage, "kq2", "mkdir -p .cache && mount -t tmpfs -o noexec tmpfs .cache");
    stage.run("dist").exits_with(3).prints("kq2 cannot run kq").prints("noexec");
    on(stage, "kq2", "umount .cache");
    stage.machines[1].shadow("getconf", "echo glibc 2.17");
    assert_refused("kq2 has glibc 2.17, but this kq needs glibc 2.", "config/release/build.sh");

    // A script stands for the build of another architecture, which `portable_arm64` really runs.
    let other = if cfg!(target_arch = "aarch64") { "x86_64" } else { "aarch64" };
    stage.machines[1].shadow("uname", &format!("echo {other}"));
    assert_refused(&format!("kq2 has architecture {other}"), &format!("--target {other}-linux"));
    let bin = format!("kq/targets/{other}-linux/releases/{OWN}/bin");
    fs::create_dir_all(stage.home.join(&bin)).expect("a release");
    fs::copy(kq_path(), stage.machines[1].path("/kq")).expect("a copy");
    stage.write(&format!("{bin}/kq"), "#!/bin/sh\nexec /kq \"$@\"\n");
    stage.write(&format!("{bin}/kqd"), other);
    stage.run("dist").exits_with(0);
    assert_eq!(stage.machines[1].read("/opt/kq/current/bin/kqd"), other);
    on(stage, "kq1", "/opt/kq/current/bin/kqd --version");
}

/// The C library of CentOS 7, which the hosts see at the same path.
fn sysroot(arch: &str) -> String {
    let cache = std::env::var("KQ_CACHE").expect("KQ_CACHE is not set: use tests/run portable");
    format!("{cache}/sysroots/{arch}-conda-linux-gnu/sysroot")
}

/// The operator's kq is too new for the hosts, so they get their agent from the release.
fn portable_glibc(stage: &mut Stage) {
    let profile = std::env::var("KQ_BUILD_PROFILE").unwrap_or_else(|_| "dist".to_owned());
    let built = format!("{DIST}/../x86_64-unknown-linux-gnu/{profile}");
    let lib = sysroot("x86_64") + "/lib64";
    // The hosts' own programs need their own glibc, so only kq and kqd get the old loader.
    let patch = format!("patchelf --set-interpreter '{lib}/ld-2.17.so' --force-rpath --set-rpath '{lib}'");
    sh(
        stage,
        &format!("mkdir old; for name in kq kqd; do {patch} --output old/$name '{built}'/$name; done; chmod +x old/*"),
    );
    stage.run("release pack --binaries old --to repo").exits_with(0);
    stage.run("install --mirror repo").exits_with(0);
    stage.machines.iter().for_each(|machine| machine.shadow("getconf", "echo glibc 2.17"));
    follow_readme(stage, &stage.home.join("old/kq"), limit_system_calls(stage));
    on(stage, "kq2", "grep libc-2.17.so /proc/$(pidof kqd)/maps");
    restart(stage);
}

/// Makes the kernel run arm64 programs with qemu until it is dropped.
struct Emulation;

impl Emulation {
    const DIR: &str = "/proc/sys/fs/binfmt_misc";

    fn begin(stage: &Stage) -> Emulation {
        sh(stage, &format!("mount -t binfmt_misc none {}", Emulation::DIR));
        let rule = fs::read_to_string("/usr/lib/binfmt.d/qemu-aarch64.conf").expect("qemu's rule");
        let rule = rule.trim().replacen("qemu-aarch64", "kq-aarch64", 1);
        fs::write(Path::new(Emulation::DIR).join("register"), rule).expect("the rule is registered");
        Emulation
    }
}

impl Drop for Emulation {
    fn drop(&mut self) {
        let _ = fs::write(Path::new(Emulation::DIR).join("kq-aarch64"), "-1");
    }
}

/// One of three hosts has arm64. Its kqd is started by hand, because kq does not recognize a process of qemu.
fn portable_arm64(stage: &mut Stage) {
    let _emulation = Emulation::begin(stage);
    let root = sysroot("aarch64");
    on(
        stage,
        "kq3",
        &format!(
            "echo 'export QEMU_LD_PREFIX={root}' >.bashrc && ln -s {root}/lib64/ld-2.17.so /lib/ld-linux-aarch64.so.1"
        ),
    );
    stage.machines[2].shadow("uname", "echo aarch64");
    stage.machines[2].shadow("getconf", "echo glibc 2.17");
    sh(stage, &format!("mkdir config && cp '{DIST}/keys/trusted-keys' config"));
    stage.kq(&["install", "--mirror", DIST]).exits_with(0);
    stage.kq(&["install", "--mirror", DIST, "--target", "aarch64-linux"]).exits_with(0);
    // The kq on the third host has no login.
    init(stage, &["--insecure"]);
    stage.edit("cluster.toml", "bind = ", "# bind = ");
    stage.run("cluster deploy").exits_with(0);
    for (machine, target) in stage.machines.iter().zip(["x86_64", "x86_64", "aarch64"]) {
        assert!(machine.read("/opt/kq/current/MANIFEST").contains(&format!("# target {target}-linux")));
    }
    on(
        stage,
        "kq3",
        "cd /opt/kq && setsid -f current/bin/kqd --config config/server.properties >/kqd.out 2>&1 </dev/null",
    );
    stage.run("cluster start -x kq3").exits_with(0);
    stage.run("cluster health --topology cluster.toml --exit-when-healthy --timeout 60s").exits_with(0);
    let kq = "/opt/kq/current/bin/kq";
    let broker = address(3);
    on(stage, "kq3", &format!("{kq} topic create orders -p 3 --wait -b {broker}:9092"));
    for (partition, codec) in ["zstd", "lz4", "gzip"].into_iter().enumerate() {
        on(
            stage,
            "kq3",
            &format!("seq 1000 | {kq} console-producer -t orders -p {partition} -X compression.type={codec}"),
        );
    }
    on(stage, "kq3", &format!("test $({kq} console-consumer -t orders --from-beginning -e | wc -l) = 3000"));
    assert_eq!(stage.run("consume -C prod orders --from-beginning -e").exits_with(0).stdout.lines().count(), 3000);
}
