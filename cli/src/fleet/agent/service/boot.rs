//! Starts kqd at boot on hosts without systemd, using an `@reboot` line in the crontab of the agent's user.

use super::Deployment;
use super::prepare::ids;
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::shell::quoted;
use std::io::{ErrorKind, Write};
use std::process::{Command, Stdio};

/// Adds or removes the crontab line, unless `dry_run` is set. Returns whether the crontab is in the wanted state.
pub(crate) fn with_cron(deployment: &Deployment, wanted: bool, dry_run: bool) -> Result<bool, Failure> {
    let mark = format!("# kqd of cluster {}", deployment.cluster);
    // Root must change the line that the cluster's user has added, instead of adding a second one.
    let has_mark = |user: &&str| {
        crontab(Some(user))
            .arg("-l")
            .output()
            .is_ok_and(|listed| String::from_utf8_lossy(&listed.stdout).lines().any(|line| line.ends_with(&mark)))
    };
    let other_user = deployment.user.as_deref().filter(|_| rustix::process::getuid().is_root());
    let table_owner = other_user.filter(has_mark);
    let listed = match crontab(table_owner).arg("-l").output() {
        // Without cron there is no line to remove.
        Err(error) if error.kind() == ErrorKind::NotFound && !wanted => return Ok(true),
        listed => listed.map_err(|error| missing(&error))?,
    };
    let old = String::from_utf8_lossy(&listed.stdout).into_owned();
    let (own, others): (Vec<&str>, Vec<&str>) = old.lines().partition(|line| line.ends_with(&mark));
    // A line from an earlier deployment with a different user or directory must be replaced.
    let line =
        wanted.then(|| format!("@reboot {} {mark}", command(deployment, other_user.filter(|_| table_owner.is_none()))));
    if own == line.as_deref().into_iter().collect::<Vec<_>>() {
        return Ok(true);
    }
    if dry_run {
        return Ok(false);
    }
    if wanted && !cron_runs() {
        let message = "cron is installed but not running, so it would not start kqd at boot";
        return Err(Failure { kind: Kind::Remote, ..Failure::new("BOOT", message) }
            .hint("start cron, enable it at boot, and try again"));
    }
    let new: String = others.into_iter().chain(line.as_deref()).flat_map(|line| [line, "\n"]).collect();
    let mut writer = crontab(table_owner).arg("-").stdin(Stdio::piped()).spawn().map_err(|error| missing(&error))?;
    let written = writer.stdin.take().map_or(Ok(()), |mut stdin| stdin.write_all(new.as_bytes()));
    let ended = written.and_then(|()| writer.wait()).map_err(|error| missing(&error))?;
    if ended.success() { Ok(true) } else { Err(missing(&format!("crontab: {ended}"))) }
}

/// Whether a cron daemon is running: `cron`, `crond`, `fcron` or the BusyBox applet.
fn cron_runs() -> bool {
    let processes = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let mut lines = processes.filter_map(|process| std::fs::read(process.path().join("cmdline")).ok());
    lines.any(|line| {
        let mut words =
            line.split(|byte| *byte == 0).map(|word| word.rsplit(|byte| *byte == b'/').next().unwrap_or(word));
        let first = words.next().unwrap_or_default();
        let name = if first == b"busybox" { words.next().unwrap_or_default() } else { first };
        name.strip_suffix(b"d").unwrap_or(name).ends_with(b"cron")
    })
}

/// The command for the crontab. `%` is escaped because cron treats it as a newline.
fn command(deployment: &Deployment, become_user: Option<&str>) -> String {
    let program = deployment.current().join("bin/kq");
    let words = [program, deployment.config(), deployment.stderr_file()].map(|path| quoted(&path.to_string_lossy()));
    let run = format!("{} {} {} {}", words[0], crate::supervisor::FLAG, words[1], words[2]);
    let run = match become_user {
        Some(user) => {
            // The setpriv of CentOS 7 takes only numbers, and lacks --init-groups.
            let (uid, gid) =
                ids(user).map_or((quoted(user), quoted(user)), |(uid, gid)| (uid.to_string(), gid.to_string()));
            format!("setpriv --reuid {uid} --regid {gid} --clear-groups {run}")
        }
        None => run,
    };
    run.replace('%', "\\%")
}

/// `crontab` for the table of `user`, or of the agent's user.
fn crontab(user: Option<&str>) -> Command {
    let mut command = Command::new("crontab");
    command.args(user.iter().flat_map(|user| ["-u", user]));
    command
}

fn missing(why: &dyn std::fmt::Display) -> Failure {
    let message = "cannot start kqd at boot: this host has neither systemd nor cron";
    Failure { kind: Kind::Remote, ..Failure::new("BOOT", message) }
        .because(why)
        .hint("install cron on the host, or start kqd from the host's own init scripts")
}
