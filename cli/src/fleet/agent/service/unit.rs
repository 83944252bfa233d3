//! Runs kqd under systemd: generates its unit file and calls `systemctl`.

use super::Deployment;
use crate::agent::{AgentRequest, Link};
use kq_base::collections::CollectSet;
use kq_cli_base::failure::{Failure, Kind, UNIT_ERROR};
use kq_cli_base::time::STOP_TIMEOUT;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

pub(crate) const UNIT: &str = "kqd.service";
/// The directory for administrator-installed units.
const UNITS: &str = "/etc/systemd/system";
/// The drop-in for a single start. A reboot clears `/run`, and the name sorts after an administrator's drop-ins.
const SINGLE_START: &str = "/run/systemd/system/kqd.service.d/zz-kq-single-start.conf";

/// The first version of systemd with `StartLimitIntervalSec`, `ReadWritePaths` and `ProtectSystem=strict`.
const STRICT_VERSION_MIN: u32 = 232;
/// The first version of systemd with `StandardError=append:`.
const APPEND_VERSION_MIN: u32 = 240;

/// The version of the host's systemd. One that reports none counts as recent.
fn systemd_version() -> u32 {
    let output = Command::new("systemctl").arg("--version").output().map(|output| output.stdout).unwrap_or_default();
    String::from_utf8_lossy(&output).split_whitespace().nth(1).and_then(|word| word.parse().ok()).unwrap_or(u32::MAX)
}

/// Renders the unit file for a version of systemd, which would ignore the settings that it does not know.
///
/// The unit has no `PrivateTmp`, with which systemd would delete the records below `/tmp` and `/var/tmp` at each stop.
fn text(deployment: &Deployment, version: u32) -> String {
    let user = deployment.user.as_ref().map(|user| format!("User={user}\n")).unwrap_or_default();
    // kqd runs without a failed data directory, except the first, which holds the metadata. For the others the unit only
    // waits until their mounts have succeeded or failed, and a leading `-` lets their paths be missing.
    let dirs = deployment.storage_dirs();
    let (first, others) = dirs.split_at(dirs.len().min(1));
    let required: Vec<String> = first.iter().chain([&deployment.log_dir]).map(|path| quote_path(path)).collect();
    let optional = others.iter().map(|dir| quote_path(Path::new(&format!("-{}", dir.display()))));
    let mut written: Vec<String> = required.iter().cloned().chain(optional).collect();
    if version >= STRICT_VERSION_MIN {
        written.push(quote_path(Path::new(&format!("-{}", deployment.cluster_id_file().display()))));
    }
    let above = others.iter().flat_map(|dir| dir.ancestors()).filter(|path| path.parent().is_some());
    let mounts: BTreeSet<String> = above.map(|path| format!(" {}", mount_unit(path))).collect_set();
    let in_home = deployment
        .directories()
        .any(|directory| ["/home", "/root", "/run/user"].iter().any(|h| directory.starts_with(h)));
    let home = if in_home { "" } else { "ProtectHome=yes\n" };
    let (start_limit, protection) = match version >= STRICT_VERSION_MIN {
        true => ("StartLimitIntervalSec=0\n", "ProtectSystem=strict\nReadWritePaths"),
        false => ("", "StartLimitInterval=0\nProtectSystem=full\nReadWriteDirectories"),
    };
    let stderr = match version >= APPEND_VERSION_MIN {
        true => format!("StandardError=append:{}\n", deployment.stderr_file().display()).replace('%', "%%"),
        false => String::new(),
    };
    format!(
        "# {owner}\n# Made by kq: `kq cluster deploy` writes it anew.\n\n\
         [Unit]\nDescription=kqd, a Kafka-compatible broker\nAfter=network-online.target{mounts}\n\
         Wants=network-online.target\nRequiresMountsFor={required}\n{start_limit}\n\
         [Service]\nExecStart={command}\n{user}WorkingDirectory={dir}\n\
         {stderr}\
         # SIGTERM flushes, writes checkpoints and the mark that lets the next start skip recovery.\n\
         KillSignal=SIGTERM\nTimeoutStopSec={stop_s}\nRestart=on-failure\nRestartSec=2\nRestartPreventExitStatus=2\n\
         LimitNOFILE=1000000\nNoNewPrivileges=yes\n{protection}={written}\n{home}\
         PrivateDevices=yes\nRestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX\n\n\
         [Install]\nWantedBy=multi-user.target\n",
        owner = owner(deployment),
        stop_s = STOP_TIMEOUT.as_secs(),
        command = command_line(deployment, version),
        dir = deployment.deploy_dir.display().to_string().replace('%', "%%"),
        written = written.join(" "),
        required = required.join(" "),
        mounts = String::from_iter(mounts),
    )
}

fn command_line(deployment: &Deployment, version: u32) -> String {
    // kq reads the reason for a failed start from this file.
    let redirect = match version >= APPEND_VERSION_MIN {
        true => String::new(),
        false => format!(r#"/bin/sh -c 'exec "$$@" 2>>"$$0"' {} "#, quote_path(&deployment.stderr_file())),
    };
    format!(
        "{redirect}{} --config {} --quiet",
        quote_path(&deployment.current().join("bin/kqd")),
        quote_path(&deployment.config())
    )
}

/// The name of the unit that mounts a file system at `path`, as `systemd-escape --path --suffix=mount` gives it.
fn mount_unit(path: &Path) -> String {
    let escape = |(at, byte): (usize, u8)| match byte {
        b'/' => "-".to_owned(),
        b'.' if at > 0 => ".".to_owned(),
        _ if byte.is_ascii_alphanumeric() || b":_".contains(&byte) => char::from(byte).to_string(),
        _ => format!("\\x{byte:02x}"),
    };
    path.to_string_lossy().trim_matches('/').bytes().enumerate().map(escape).collect::<String>() + ".mount"
}

fn owner(deployment: &Deployment) -> String {
    format!("kqd of cluster {} in {}", deployment.cluster, deployment.deploy_dir.display())
}

/// Quotes a path as a single argument in a unit file.
fn quote_path(path: &Path) -> String {
    let text = path.display().to_string().replace('%', "%%");
    if text.contains([' ', '"', '\'', '\\', '\t']) {
        format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
    } else {
        text
    }
}

/// Request: install or update the systemd unit.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Install {
    pub place: Deployment,
    /// Only report whether a change is needed.
    pub dry_run: bool,
}

impl AgentRequest for Install {
    const NAME: &'static str = "install";
    /// Whether the unit changed, or would change in a dry run.
    type Response = bool;

    fn handle(self, _: &mut Link) -> Result<bool, Failure> {
        let Install { place: deployment, dry_run } = self;
        let path = Path::new(UNITS).join(UNIT);
        let old = fs::read_to_string(&path).unwrap_or_default();
        let new = text(&deployment, systemd_version());
        if old == new {
            return Ok(false);
        }
        if !old.is_empty() && !old.contains(&format!("# {}\n", owner(&deployment))) {
            let message = format!("{} belongs to another kqd deployment", path.display());
            return Err(Failure { kind: Kind::Preflight, ..Failure::new(UNIT_ERROR, message) }
                .hint("remove it, or set service = \"process\" in the topology"));
        }
        if !dry_run {
            let written = fs::write(&path, new);
            written.map_err(|e| Failure::new(UNIT_ERROR, format!("cannot write {}", path.display())).because(e))?;
            systemctl(&["daemon-reload"])?;
        }
        Ok(true)
    }
}

impl Install {
    /// Disables and removes the unit if it belongs to this cluster.
    ///
    /// # Errors
    /// `systemctl` fails or the file cannot be removed.
    pub(crate) fn uninstall(deployment: &Deployment) -> Result<(), Failure> {
        let path = Path::new(UNITS).join(UNIT);
        if !is_ours(deployment) {
            return Ok(());
        }
        systemctl(&["disable", UNIT])?;
        let removed = fs::remove_file(&path);
        removed.map_err(|e| Failure::new(UNIT_ERROR, format!("cannot remove {}", path.display())).because(e))?;
        systemctl(&["daemon-reload"])
    }
}

/// Request: enable or disable starting kqd at boot.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Boot {
    pub place: Deployment,
    /// True to enable, false to disable.
    pub wanted: bool,
    /// Only report whether the host is already in the wanted state.
    pub dry_run: bool,
}

impl AgentRequest for Boot {
    const NAME: &'static str = "boot";
    /// Whether the host is in the wanted state.
    type Response = bool;

    fn handle(self, _: &mut Link) -> Result<bool, Failure> {
        let Boot { place: deployment, wanted, dry_run } = self;
        if !deployment.systemd {
            return super::boot::with_cron(&deployment, wanted, dry_run);
        }
        // Remove any crontab line from before the switch to systemd.
        let _ = super::boot::with_cron(&deployment, false, dry_run);
        if !is_ours(&deployment) {
            return if wanted { Err(missing()) } else { Ok(true) };
        }
        if !dry_run {
            systemctl(&[if wanted { "enable" } else { "disable" }, UNIT])?;
        }
        Ok(systemctl(&["is-enabled", "--quiet", UNIT]).is_ok() == wanted)
    }
}

/// Starts the unit. `flag` is an extra argument for kqd, which is in a drop-in only until systemd has created the
/// process.
///
/// # Errors
/// The unit is missing, the drop-in cannot be written or removed, or `systemctl` fails.
pub(crate) fn start_unit(deployment: &Deployment, flag: Option<&str>) -> Result<(), Failure> {
    if !is_ours(deployment) {
        return Err(missing());
    }
    // Clear earlier failures so that they are not attributed to this start.
    remove_private_tmp(deployment)?;
    let _ = systemctl(&["reset-failed", UNIT]);
    let Some(flag) = flag else {
        // An agent that was killed may have left the drop-in behind.
        remove_single_start()?;
        return systemctl(&["start", "--no-block", UNIT]);
    };
    // With `Restart=no`, a crash cannot repeat the flag while the drop-in exists.
    let command = command_line(deployment, systemd_version());
    let text = format!("[Service]\nExecStart=\nExecStart={command} {flag}\nRestart=no\n");
    let started = Path::new(SINGLE_START)
        .parent()
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| fs::write(SINGLE_START, text))
        .map_err(|error| Failure::new(UNIT_ERROR, format!("cannot write {SINGLE_START}")).because(error))
        .and_then(|()| systemctl(&["daemon-reload"]))
        .and_then(|()| systemctl(&["start", UNIT]));
    remove_single_start().and(started)
}

/// Corrects the unit of a release before 0.5.0, under which kqd refuses a log directory below `/tmp` or `/var/tmp`.
fn remove_private_tmp(deployment: &Deployment) -> Result<(), Failure> {
    const LINE: &str = "\nPrivateTmp=yes\n";
    let path = Path::new(UNITS).join(UNIT);
    let text = fs::read_to_string(&path).unwrap_or_default();
    if !(is_ours(deployment) && text.contains(LINE)) {
        return Ok(());
    }
    let written = fs::write(&path, text.replace(LINE, "\n"));
    written.map_err(|error| Failure::new(UNIT_ERROR, format!("cannot write {}", path.display())).because(error))?;
    systemctl(&["daemon-reload"])
}

fn remove_single_start() -> Result<(), Failure> {
    if !Path::new(SINGLE_START).exists() {
        return Ok(());
    }
    let removed = fs::remove_file(SINGLE_START);
    removed.map_err(|error| Failure::new(UNIT_ERROR, format!("cannot remove {SINGLE_START}")).because(error))?;
    systemctl(&["daemon-reload"])
}

/// Whether the unit exists and belongs to this cluster. A host has only one kqd unit.
pub(crate) fn is_ours(deployment: &Deployment) -> bool {
    let text = fs::read_to_string(Path::new(UNITS).join(UNIT));
    text.is_ok_and(|text| text.contains(&format!("# {}\n", owner(deployment))))
}

/// Whether the host has a unit that only root can read, which may be this cluster's.
pub(crate) fn is_unreadable() -> bool {
    let path = Path::new(UNITS).join(UNIT);
    path.exists() && fs::File::open(path).is_err()
}

/// The unit's `User`.
pub(crate) fn user() -> Option<String> {
    let text = fs::read_to_string(Path::new(UNITS).join(UNIT)).ok()?;
    text.lines().find_map(|line| line.strip_prefix("User=")).map(str::to_owned)
}

/// Whether the unit is active or in transition.
pub(crate) fn is_active(deployment: &Deployment) -> bool {
    if !is_ours(deployment) {
        return false;
    }
    let output = Command::new("systemctl").args(["is-active", UNIT]).output();
    output.is_ok_and(|output| {
        matches!(output.stdout.trim_ascii(), b"active" | b"activating" | b"deactivating" | b"reloading")
    })
}

/// The failure for a unit that is missing or belongs to another deployment.
pub(crate) fn missing() -> Failure {
    let message = format!("{UNITS}/{UNIT} is missing or belongs to another kqd deployment");
    Failure { kind: Kind::Preflight, ..Failure::new(UNIT_ERROR, message) }.hint("`kq cluster deploy` installs it")
}

/// The reason why the unit failed, if it did.
pub(crate) fn failure_reason() -> Option<String> {
    let asked = ["show", "--property=SubState,Result,ExecMainStatus", UNIT];
    let output = Command::new("systemctl").args(asked).output().ok()?;
    let output = String::from_utf8_lossy(&output.stdout).into_owned();
    let value = |name: &str| output.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('=')).unwrap_or("");
    let ended = matches!(value("SubState"), "auto-restart" | "failed" | "dead") && value("Result") != "success";
    ended.then(|| format!("systemd reports {}, exit status {}", value("Result"), value("ExecMainStatus")))
}

/// Runs `systemctl` and waits for it to exit.
pub(crate) fn systemctl(args: &[&str]) -> Result<(), Failure> {
    let command = format!("systemctl {}", args.join(" "));
    let failed = |why: &dyn std::fmt::Display| {
        Failure { kind: Kind::Remote, ..Failure::new("SYSTEMD", format!("`{command}` failed")) }
            .because(why)
            .hint("set service = \"process\" in the topology if the host does not use systemd")
    };
    let output = Command::new("systemctl").args(args).output().map_err(|error| failed(&error))?;
    if output.status.success() { Ok(()) } else { Err(failed(&String::from_utf8_lossy(&output.stderr).trim())) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::PathBuf;

    /// Checks the unit's text, and runs `systemd-analyze verify` on it if that is installed.
    #[test]
    fn systemd_accepts_the_unit() {
        let dir = tempfile::tempdir().unwrap();
        let deploy_dir = dir.path().join("with space");
        let program = deploy_dir.join("current/bin/kqd");
        fs::create_dir_all(program.parent().unwrap()).unwrap();
        fs::copy("/bin/true", &program).unwrap();
        let deployment = Deployment {
            cluster: "prod".into(),
            deploy_dir,
            data_dirs: vec!["/var/lib/kq".into(), "/data 2/100%".into()],
            metadata_dir: None,
            log_dir: "/var/log/kq".into(),
            user: Some("root".into()),
            systemd: true,
        };
        let old = text(&deployment, 219);
        for unknown in ["StartLimitIntervalSec", "ReadWritePaths", "=strict", "append:"] {
            assert!(!old.contains(unknown), "systemd 219 does not know {unknown}:\n{old}");
        }
        let unit = text(&deployment, APPEND_VERSION_MIN);
        for line in [
            &format!(
                r#"ReadWritePaths=/var/lib/kq /var/log/kq "-/data 2/100%%" "-{}""#,
                deployment.cluster_id_file().display()
            ),
            "RequiresMountsFor=/var/lib/kq /var/log/kq",
            r"After=network-online.target data\x202-100\x25.mount data\x202.mount",
        ] {
            assert!(unit.lines().any(|other| other == line), "{line} is missing in\n{unit}");
        }
        assert!(unit.contains("StandardError=append:"), "{unit}");
        let path: PathBuf = dir.path().join(UNIT);
        fs::write(&path, &unit).unwrap();
        let Ok(output) = Command::new("systemd-analyze").args(["verify", "--man=no"]).arg(&path).output() else {
            return;
        };
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        let stderr: Vec<&str> = stderr.lines().filter(|line| line.contains(UNIT)).collect();
        assert!(stderr.is_empty(), "{stderr:#?}\n{unit}");
    }
}
