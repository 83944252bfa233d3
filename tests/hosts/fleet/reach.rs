//! Reaching hosts: login shells, and the messages and exit codes for unreachable hosts.

use crate::Story;
use crate::first_hour::{advised_command, shell};
use crate::stage::{HANG, Stage};
use rustix::process::Signal;
use std::fs;
use std::os::unix::fs::PermissionsExt;

pub const STORIES: &[Story] = &[
    ("reach_ps", 3, ps),
    ("reach_trouble", 3, unreachable_hosts),
    ("reach_shells", 1, login_shells),
    ("reach_old_ssh", 1, old_ssh),
];

/// kq uploads its agent to fresh hosts automatically, and reuses it the second time.
fn ps(stage: &mut Stage) {
    let first = stage.kq(&["ps", "-N", "kq[1-3]", "-o", "tsv"]).exits_with(0);
    assert_eq!(first.stdout.lines().count(), 3, "{}", first.stdout);
    let again = stage.kq(&["ps", "-N", "kq[1-3]", "-o", "tsv"]).exits_with(0);
    assert_eq!(first.stdout, again.stdout);
    println!("  ps: {:?} with the agent upload, {:?} the second time", first.took, again.took);
    let agents = fs::read_dir(stage.machines[0].path("/root/.cache/kq")).expect("a cache").count();
    assert_eq!(agents, 1, "one agent and no partial files");
}

/// A failing host does not hide the results of the others.
fn unreachable_hosts(stage: &mut Stage) {
    let hosts = ["ps", "-N", "kq[1-3],nowhere", "--connect-timeout", "1s"];
    stage.machines[1].signal("sshd", Signal::STOP);
    fs::write(stage.machines[2].path("/root/.ssh/authorized_keys"), "").expect("clear authorized_keys");
    let said = stage.kq(&hosts).exits_with(4);
    assert!(said.stdout.contains("kq1"), "{}{}", said.stdout, said.stderr);
    let said = said.prints("cannot reach kq3 over ssh").prints("Permission denied").prints("ssh-copy-id");
    let said = said.prints("cannot reach nowhere over ssh").prints("Could not resolve hostname");
    let said = said.prints("cannot reach kq2 over ssh").prints("3 of 4 hosts failed: kq2, kq3, nowhere");
    assert!(said.took < HANG, "{:?}", said.took);
    stage.machines[1].signal("sshd", Signal::CONT);
    stage.kq(&["ps", "-N", "kq2"]).exits_with(0);
    // The host presents a key that differs from the one in known_hosts.
    let other = fs::read_to_string(stage.home.join("key.pub")).expect("a key");
    stage.write("known_hosts", &format!("{} {other}", crate::net::address(2)));
    stage.close_ssh_connections();
    let said = stage.kq(&["ps", "-N", "kq2"]).exits_with(4).prints("cannot reach kq2 over ssh");
    said.prints("the host key has changed").prints("ssh-keygen -R");
    // kq respects the user's StrictHostKeyChecking setting.
    stage.write("known_hosts", "");
    stage.close_ssh_connections();
    let config = fs::read_to_string(stage.home.join("ssh_config")).expect("an ssh configuration");
    stage.write("ssh_config", &format!("StrictHostKeyChecking yes\n{config}"));
    stage.kq(&["ps", "-N", "kq2"]).exits_with(4).prints("cannot reach kq2 over ssh");
    // kq works while the user's own tunnel has its port.
    let tunnel = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = tunnel.local_addr().expect("an address");
    stage.write("ssh_config", &format!("LocalForward {port} 127.0.0.1:22\nExitOnForwardFailure yes\n{config}"));
    stage.kq(&["ps", "-N", "kq2"]).exits_with(0);
}

/// The ssh of CentOS 7 does not know `accept-new`.
fn old_ssh(stage: &mut Stage) {
    let script = "#!/bin/sh\ncase \"$*\" in *accept-new*) echo 'command-line line 0: unsupported option \"accept-new\".' >&2; \
                  exit 255; esac\nexec /usr/bin/ssh \"$@\"\n";
    stage.write("ssh", script);
    fs::set_permissions(stage.home.join("ssh"), fs::Permissions::from_mode(0o755)).expect("a program");
    let touch = |name: &str| shell(stage, &format!("PATH=$PWD:$PATH kq xcall -N kq1 touch /root/{name}"));
    touch("first").exits_with(0);
    assert!(stage.read("known_hosts").contains("ssh-ed25519"), "a new key is recorded");
    stage.write("known_hosts", &format!("{} {}", crate::net::address(1), stage.read("key.pub")));
    stage.close_ssh_connections();
    // A refused connection must not be kept for the next command.
    touch("second").exits_with(4);
    let refused = touch("second").exits_with(4).prints("the host key has changed");
    assert!(!stage.machines[0].path("/root/second").exists());
    shell(stage, advised_command(&refused, "ssh-keygen")).exits_with(0);
    touch("second").exits_with(0);
}

/// Commands work with any login shell, and the output of its start-up files reaches neither the agent's connection nor
/// the user.
fn login_shells(stage: &mut Stage) {
    // dash has no start-up file for commands, but sshd runs `.ssh/rc` for every shell.
    let shells = [
        ("/usr/bin/tcsh", ".tcshrc"),
        ("/usr/bin/bsd-csh", ".cshrc"),
        ("/usr/bin/fish", ".config/fish/config.fish"),
        ("/usr/bin/zsh", ".zshenv"),
        ("/bin/bash", ".bashrc"),
        ("/bin/dash", ".ssh/rc"),
    ];
    let machine = &stage.machines[0];
    let users = machine.read("/etc/passwd");
    let use_shell = |shell: &str| {
        let others: String = users.split_inclusive('\n').filter(|line| !line.starts_with("root:")).collect();
        fs::write(machine.path("/etc/passwd"), format!("root:x:0:0::/root:{shell}\n{others}")).expect("a user");
        stage.close_ssh_connections();
    };
    // The first shell also runs the agent's upload.
    fs::remove_dir_all(machine.path("/root/.cache/kq")).expect("remove the agent");
    let odd = "a  b 'c' \"d\" $HOME `id` \\\\ \\' !! !x {y,z} * ~ %s é\nsecond line".repeat(40);
    for (shell, start_up) in shells {
        use_shell(shell);
        let start_up = machine.path("/root").join(start_up);
        fs::create_dir_all(start_up.parent().expect("a parent")).expect("a directory");
        fs::write(start_up, "sh -c 'echo need coffee; echo a warning >&2; printf unfinished; echo ran >/root/ran'\n")
            .expect("a start-up file");

        let said =
            stage.kq(&["xcall", "-N", "kq1", "--no-prefix", "--sudo", "--", "printf", "<%s>\n", &odd]).exits_with(0);
        assert_eq!(said.stdout, format!("<{odd}>\n"), "{shell}");
        assert!(!said.stderr.contains("a warning"), "{shell}: {}", said.stderr);
        fs::remove_file(machine.path("/root/ran")).expect("the start-up file ran");
        stage.kq(&["xcall", "-N", "kq1", "echo oops >&2; exit 7"]).exits_with(5).prints("kq1 ! oops").prints("exit 7");
        stage.write("note", shell);
        let _ = fs::remove_file(machine.path("/srv/notes/note"));
        stage.kq(&["dist", "note", "--to", "/srv/notes", "-N", "kq1"]).exits_with(0);
        assert_eq!(machine.read("/srv/notes/note"), shell);
    }

    use_shell("/usr/sbin/nologin");
    let said = stage.kq(&["ps", "-N", "kq1"]).exits_with(4).prints("the login shell on kq1 ended before");
    said.prints("This account is currently not available");
}
