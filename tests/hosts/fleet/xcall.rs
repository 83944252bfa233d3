//! `kq xcall`: runs one command on all hosts.

use crate::Story;
use crate::programs::kq_path;
use crate::stage::{HANG, Stage};
use rustix::process::Signal;
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::{Duration, Instant};

pub const STORIES: &[Story] = &[
    ("xcall_words", 2, words),
    ("xcall_outcomes", 3, outcomes),
    ("xcall_ends", 2, ends),
    ("xcall_output", 1, output),
    ("xcall_many", 1, many),
    ("bench_xcall", 3, fast),
];

/// A single argument is run by a shell. Multiple arguments are passed verbatim.
fn words(stage: &mut Stage) {
    let shell = stage.kq(&["xcall", "echo $((1 + 2)); echo oops >&2"]).exits_with(2);
    assert!(shell.stderr.contains("there is no cluster.toml in the current directory"), "{}", shell.stderr);
    let shell = stage.kq(&["xcall", "-N", "kq1,kq2", "echo $((1 + 2)); echo oops >&2"]).exits_with(0);
    let mut lines: Vec<&str> = shell.stdout.lines().collect();
    lines.sort_unstable();
    assert_eq!(lines, ["kq1 | 3", "kq2 | 3"]);
    let shell = shell.prints("kq1 ! oops").prints("kq2 ! oops").prints("xcall: 2 ok in ");
    assert!(!shell.stderr.contains("retry"), "{}", shell.stderr);

    let odd = "a  b 'c' \"d\" $HOME `id` \\ * ~\nsecond line";
    let said = stage.kq(&["xcall", "-N", "kq1", "--no-prefix", "--", "printf", "<%s>\n", odd, "", "-n"]).exits_with(0);
    assert_eq!(said.stdout, format!("<{odd}>\n<>\n<-n>\n"));

    // Output without a trailing newline, and --sudo when the user is already root.
    let said = stage.kq(&["xcall", "-N", "kq1", "--sudo", "printf %s \"$(id -un)\""]).exits_with(0);
    assert_eq!(said.stdout, "kq1 | root\n");

    std::fs::write(stage.machines[1].path("/etc/motto"), "one\nzwei\nthree\n").expect("a file");
    std::fs::write(stage.machines[0].path("/etc/motto"), "one\ntwo\nthree\n").expect("a file");
    let said = stage.kq(&["xcall", "-N", "kq[1-2]", "--gather", "echo same"]).exits_with(0);
    assert_eq!(said.stdout, "== kq1,kq2 (2 of 2)\nsame\n");
    let said = stage.kq(&["xcall", "-N", "kq[1-2]", "--diff", "cat /etc/motto"]).exits_with(0);
    assert_eq!(said.stdout, "== kq1 (1 of 2)\none\ntwo\nthree\n== kq2 (1 of 2)\n- two\n+ zwei\n");
    stage.kq(&["xcall", "-N", "kq[1-2]", "--outdir", "said", "cat /etc/motto"]).exits_with(0);
    let file = |name: &str| std::fs::read_to_string(stage.home.join("said").join(name)).expect("a file");
    assert_eq!((file("kq2.out").as_str(), file("kq2.err").as_str()), ("one\nzwei\nthree\n", ""));

    // A megabyte of output arrives complete.
    let said = stage.kq(&["xcall", "-N", "kq1", "--no-prefix", "seq 200000"]).exits_with(0);
    assert!(said.stdout.lines().eq((1..=200_000).map(|n| n.to_string())), "{} lines", said.stdout.lines().count());
}

/// Each host's result is reported, and the most severe one determines the exit code.
fn outcomes(stage: &mut Stage) {
    let code = "[ $(hostname) = kq1 ] || exit 3";
    let said = stage.kq(&["xcall", "-N", "kq[1-3]", code]).exits_with(5);
    let said = said.prints("xcall: 1 ok, 2 failed (kq2: exit 3, kq3: exit 3) in ");
    said.prints("retry: kq xcall -N kq2,kq3 -- '[ $(hostname) = kq1 ] || exit 3'");
    stage.kq(&["xcall", "-N", "kq1", "kill -9 $$"]).exits_with(5).prints("kq1: exit 137");
    stage.kq(&["xcall", "-N", "kq1", "no-such-program"]).exits_with(5).prints("kq1: exit 127");
    stage.kq(&["xcall", "-N", "kq1", "echo 'half"]).exits_with(5);
    let said = stage.kq(&["xcall", "-N", "kq[1-2]", "-o", "json", "hostname; exit 7"]).exits_with(5);
    let json: serde_json::Value = serde_json::from_str(&said.stdout).expect("JSON");
    assert_eq!(json["data"][1]["stdout"], "kq2\n");
    assert_eq!((&json["data"][0]["exit_code"], &json["error"]["code"]), (&7.into(), &"HOSTS".into()));
    let said = stage.kq(&["xcall", "-N", "kq1", "--local-first", "[ $(hostname) = kq1 ] || exit 3"]).exits_with(5);
    assert!(said.stderr.contains("local: exit 3") && !said.stderr.contains("kq1:"), "{}", said.stderr);

    // One host hangs, first without and then with an open connection. Another rejects the login.
    stage.machines[1].signal("sshd", Signal::STOP);
    std::fs::write(stage.machines[2].path("/root/.ssh/authorized_keys"), "").expect("clear authorized_keys");
    stage.close_ssh_connections();
    let hosts = ["xcall", "-N", "kq[1-3],nowhere", "--connect-timeout", "1s", code];
    let said = stage.kq(&hosts).exits_with(4).prints("1 ok, 3 unreachable (kq2,kq3,nowhere)").prints("kq3 ");
    let said = said.prints("Permission denied").prints("hint: ").prints("Could not resolve hostname");
    assert!(said.took < HANG, "{:?}", said.took);
    stage.machines[1].signal("sshd", Signal::CONT);
    stage.kq(&["xcall", "-N", "kq2", "true"]).exits_with(0);
    stage.machines[1].signal("sshd", Signal::STOP);
    let said = stage.kq(&["xcall", "-N", "kq2", "--connect-timeout", "1s", "true"]).exits_with(4);
    said.prints("kq2 did not respond within 1s");
    stage.machines[1].signal("sshd", Signal::CONT);
}

/// However kq exits, the remote command and its children are terminated.
fn ends(stage: &mut Stage) {
    let gone = |stage: &Stage, what: &str| {
        let started = Instant::now();
        while stage.machines.iter().any(|machine| !machine.processes(what).is_empty()) {
            assert!(started.elapsed() < HANG, "{what} is still running");
            std::thread::sleep(Duration::from_millis(20));
        }
    };
    let said = stage.kq(&["xcall", "-N", "kq[1-2]", "--timeout", "2s", "echo begin; sleep 4321; echo end"]);
    let said = said.exits_with(124).prints("kq1 | begin").prints("0 ok, 2 timed out (kq1,kq2)");
    assert!(said.took < HANG && !said.stdout.contains("end"), "{:?} {}", said.took, said.stdout);
    gone(stage, "sleep 4321");
    // A command that ignores SIGTERM.
    stage.kq(&["xcall", "-N", "kq1", "--timeout", "1s", "trap '' TERM; sleep 4322; sleep 4322"]).exits_with(124);
    gone(stage, "sleep 4322");

    for (signal, code) in [(Signal::INT, Some(130)), (Signal::KILL, None)] {
        let mut command = stage.command(kq_path());
        command.args(["xcall", "-N", "kq[1-2]", "echo up; sleep 4323 & wait"]);
        let mut kq = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("kq");
        let mut lines = BufReader::new(kq.stdout.take().expect("stdout is piped")).lines();
        for _ in 0..2 {
            lines.next().expect("a line of streamed output").expect("text");
        }
        rustix::process::kill_process(rustix::process::Pid::from_child(&kq), signal).expect("a signal");
        assert_eq!(kq.wait().expect("the process exits").code(), code);
        gone(stage, "sleep 4323");
    }

    // A process deliberately left in the background keeps running, and kq does not wait for it.
    let said = stage.kq(&["xcall", "-N", "kq1", "sleep 4324 &"]).exits_with(0);
    assert!(said.took < HANG, "{:?}", said.took);
    assert_eq!(stage.machines[0].signal("sleep 4324", Signal::KILL), 1);
    let said = stage.kq(&["xcall", "-N", "kq[1-2]", "-c", "1", "sleep 4325 &"]).exits_with(0).prints("2 ok");
    assert!(said.took < HANG, "{:?}", said.took);
    assert!(stage.machines.iter().all(|machine| machine.signal("sleep 4325", Signal::KILL) == 1));
}

/// Output in transit when the command exits arrives whole, and background processes cannot keep kq waiting.
fn output(stage: &mut Stage) {
    // Nothing reads kq's stdout, so every buffer on the way is full when dd is stopped and reports its byte count.
    let fill = "yes 0123456789abcde | timeout --foreground -s INT 2 dd bs=4096 iflag=fullblock 2>/root/report; true";
    let mut command = stage.command(kq_path());
    command.args(["xcall", "-N", "kq1", "--no-prefix", fill]);
    let kq = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("kq");
    let started = Instant::now();
    let written: usize = loop {
        let report = stage.machines[0].read("/root/report");
        if let Some((bytes, _)) = report.lines().find_map(|line| line.split_once(" bytes")) {
            break bytes.parse().expect("a byte count");
        }
        assert!(started.elapsed() < HANG, "dd did not report: {report}");
        std::thread::sleep(Duration::from_millis(20));
    };
    // Longer than kq waits for background processes.
    std::thread::sleep(Duration::from_millis(2_500));
    let said = kq.wait_with_output().expect("the process exits");
    let stderr = String::from_utf8_lossy(&said.stderr);
    assert!(said.status.success() && !stderr.contains("warning"), "{stderr}");
    assert_eq!(said.stdout.len(), written);
    assert!(said.stdout.chunks(16).all(|line| line == b"0123456789abcde\n"));

    // Output that follows the exit status.
    let late = "{ sleep 0.2; echo late; echo later >&2; } &";
    stage.kq(&["xcall", "-N", "kq1", late]).exits_with(0).prints("kq1 | late").prints("kq1 ! later");

    // A background process that never stops printing, after a last line without a newline.
    let endless = "printf last; while echo tick >&2; do sleep 0.01; done &";
    let said = stage.kq(&["xcall", "-N", "kq1,local", endless]).exits_with(0);
    let said = said.prints("kq1   | last").prints("local | last");
    said.prints("a background process on kq1 holds the output open").prints("a background process on local");
}

/// Measures the latency of a call with new and with reused ssh connections.
fn fast(stage: &mut Stage) {
    let median = |stage: &Stage, forget: bool| {
        let mut times: Vec<Duration> = (0..9)
            .map(|_| {
                if forget {
                    stage.close_ssh_connections();
                }
                stage.kq(&["xcall", "-N", "kq[1-3]", "true"]).exits_with(0).took
            })
            .collect();
        times.sort_unstable();
        (times[4], times[0])
    };
    let cold = median(stage, true);
    let live = median(stage, false);
    println!("  xcall true on three hosts, median and best: cold {cold:?}, live {live:?}");
}

/// Measures kq's memory use with fifty hosts, simulated by fifty sshd ports on one machine.
fn many(stage: &mut Stage) {
    const HOSTS: usize = 50;
    let ports: Vec<u16> = (0..HOSTS as u16).map(|n| 2_200 + n).collect();
    // One sshd can listen on at most 16 sockets.
    let sshds = ports.chunks(10).map(|ports| {
        let options: String = ports.iter().map(|port| format!(" -o Port={port}")).collect();
        format!(
            "/usr/sbin/sshd -4 -h /etc/ssh/kq_host_key -o UsePAM=no -o PermitRootLogin=prohibit-password -o MaxStartups=200 \
             -o PidFile=none -o AuthorizedKeysFile=/root/.ssh/authorized_keys -o StrictModes=no{options}"
        )
    });
    stage.kq(&["xcall", "-N", "kq1", &sshds.collect::<Vec<_>>().join(" && ")]).exits_with(0);
    let own = std::fs::read_to_string(stage.home.join("ssh_config")).expect("an ssh configuration");
    let names = |port: &u16| format!("Host many{port}\n  HostName {}\n  Port {port}\n", crate::net::address(1));
    stage.write("ssh_config", &(ports.iter().map(names).collect::<String>() + &own));

    let mut command = stage.command(kq_path());
    command.args(["xcall", "-N", "many[2200-2249]", "--no-prefix", "echo here"]);
    let mut kq = command.stdout(Stdio::piped()).spawn().expect("kq");
    let status = std::path::PathBuf::from(format!("/proc/{}/status", kq.id()));
    let mut peak_kib = 0;
    while kq.try_wait().expect("the process status").is_none() {
        let text = std::fs::read_to_string(&status).unwrap_or_default();
        let peak = text.lines().find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next()?.parse().ok());
        peak_kib = peak.unwrap_or(0).max(peak_kib);
        std::thread::sleep(Duration::from_millis(5));
    }
    let said = std::io::read_to_string(kq.stdout.take().expect("stdout is piped")).expect("text");
    assert_eq!(said, "here\n".repeat(HOSTS));
    assert!((1..=100).contains(&(peak_kib / 1024)), "kq used {peak_kib} KiB");
}
