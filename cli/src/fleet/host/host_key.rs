//! Host keys: a new one is recorded unless the user's configuration forbids that, and a changed one is refused.

use kq_cli_base::shell::quoted;
use std::process::Command;

/// What ssh logs about a key that it would refuse with `StrictHostKeyChecking=yes`, unless the key is merely new.
const ALARMS: [&str; 2] = ["REMOTE HOST IDENTIFICATION HAS CHANGED", "REVOKED HOST KEY"];
const ACCEPT_NEW: &str = "-oStrictHostKeyChecking=accept-new";

/// The user's ssh configuration for one destination.
pub(crate) struct HostKeyPolicy {
    /// The output of `ssh -G`.
    config: String,
    /// `accept-new` came with OpenSSH 7.6, and CentOS 7 has 7.4.
    knows_accept_new: bool,
}

impl HostKeyPolicy {
    /// `ssh` makes an ssh command with the login's options.
    pub(crate) fn read(destination: &str, ssh: impl Fn() -> Command) -> HostKeyPolicy {
        let print = |options: &[&str]| {
            let output = ssh().args(options).args(["-G", "--", destination]).output().ok();
            output.filter(|output| output.status.success()).map(|output| String::from_utf8_lossy(&output.stdout).into())
        };
        HostKeyPolicy { config: print(&[]).unwrap_or_default(), knows_accept_new: print(&[ACCEPT_NEW]).is_some() }
    }

    fn value(&self, name: &str) -> Option<&str> {
        self.config.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))
    }

    /// The options for a new connection. With `no`, ssh only logs a changed key, so the caller must check
    /// [`has_alarm`] before it uses the connection.
    pub(crate) fn options(&self) -> [&'static str; 2] {
        let checking = match self.value("stricthostkeychecking") {
            // If the setting cannot be read, unknown hosts are refused.
            None | Some("true" | "yes") => "-oStrictHostKeyChecking=yes",
            Some(_) if self.knows_accept_new => ACCEPT_NEW,
            Some(_) => "-oStrictHostKeyChecking=no",
        };
        // A quieter level in the user's configuration would hide the alarm, and the reason for a failure.
        [checking, "-oLogLevel=INFO"]
    }

    /// The command that removes the host's recorded key. ssh records it under the alias or the real hostname.
    pub(crate) fn removal_command(&self, destination: &str) -> String {
        let host = self.value("hostname").unwrap_or(destination);
        let name = match (self.value("hostkeyalias"), self.value("port").filter(|port| *port != "22")) {
            (Some(alias), _) => alias.to_owned(),
            (None, Some(port)) => format!("[{host}]:{port}"),
            (None, None) => host.to_owned(),
        };
        let file = self.value("userknownhostsfile").and_then(|files| files.split(' ').next());
        let file =
            file.map(|file| file.strip_prefix("~/").map_or_else(|| quoted(file), |rest| format!("~/{}", quoted(rest))));
        format!("ssh-keygen -R {}{}", quoted(&name), file.map(|file| format!(" -f {file}")).unwrap_or_default())
    }
}

/// Whether ssh's log reports a changed or revoked host key.
pub(crate) fn has_alarm(log: &str) -> bool {
    ALARMS.iter().any(|alarm| log.contains(alarm))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_key_is_accepted_unless_the_user_forbids_it() {
        for (config, knows_accept_new, value) in [
            ("stricthostkeychecking ask\n", true, "=accept-new"),
            ("stricthostkeychecking ask\n", false, "=no"),
            ("stricthostkeychecking true\n", true, "=yes"),
            ("stricthostkeychecking yes\n", false, "=yes"),
            ("", false, "=yes"),
        ] {
            assert!(
                HostKeyPolicy { config: config.into(), knows_accept_new }.options()[0].ends_with(value),
                "{config}"
            );
        }
    }

    #[test]
    fn a_key_is_removed_under_the_name_that_ssh_records() {
        let command =
            |config: &str| HostKeyPolicy { config: config.into(), knows_accept_new: true }.removal_command("a");
        assert_eq!(command("hostname 10.0.0.1\nport 22\n"), "ssh-keygen -R 10.0.0.1");
        assert_eq!(
            command("hostname b\nport 2222\nuserknownhostsfile ~/.ssh/known_hosts ~/.ssh/known_hosts2\n"),
            "ssh-keygen -R '[b]:2222' -f ~/.ssh/known_hosts"
        );
    }
}
