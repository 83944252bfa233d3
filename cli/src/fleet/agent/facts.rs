//! Basic host information, sent once in the agent's handshake line.

use serde::{Deserialize, Serialize};

/// Host information that the agent reports at startup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Facts {
    pub hostname: String,
    /// The user id that the agent runs as; 0 is root.
    pub uid: u32,
    /// The user's name, or the numeric id if it has no name.
    pub user: String,
    /// The user's home directory.
    pub home: String,
    /// The host's clock, in milliseconds since the Unix epoch.
    pub now_ms: i64,
    /// Whether the host was booted with systemd.
    pub systemd: bool,
}

impl Facts {
    /// Collects the facts of the local machine.
    pub fn local() -> Facts {
        let uname = rustix::system::uname();
        Facts {
            hostname: uname.nodename().to_string_lossy().into_owned(),
            uid: rustix::process::getuid().as_raw(),
            user: user(rustix::process::getuid().as_raw()),
            home: std::env::home_dir().map_or_else(|| "/".to_owned(), |home| home.to_string_lossy().into_owned()),
            now_ms: kq_cli_base::time::now_ms(),
            systemd: std::path::Path::new("/run/systemd/system").is_dir(),
        }
    }
}

pub(crate) fn user(uid: u32) -> String {
    let users = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    let mut users = users.lines().map(|line| line.split(':').collect::<Vec<_>>());
    let known = users.find(|fields| fields.get(2).is_some_and(|number| *number == uid.to_string()));
    known.map_or_else(|| uid.to_string(), |fields| fields[0].to_owned())
}
