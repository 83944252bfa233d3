//! Requests about a host's installed releases and the end of its server log.

use super::Deployment;
use crate::agent::{AgentRequest, Link};
use crate::release::{Home, Version, damaged};
use kq_cli_base::failure::{Failure, Kind};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::time::Duration;

/// Request: list the installed releases, newest first.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Releases(pub Deployment);

impl AgentRequest for Releases {
    const NAME: &'static str = "releases";
    type Response = Vec<Version>;

    fn idle_timeout(&self) -> Duration {
        Duration::ZERO
    }

    fn handle(self, _: &mut Link) -> Result<Vec<Version>, Failure> {
        Home::at(&self.0.deploy_dir).installed()
    }
}

/// Request: verify that a release is installed and intact. Sent before a broker is stopped to switch to it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct VerifyRelease {
    pub place: Deployment,
    pub version: Version,
}

impl AgentRequest for VerifyRelease {
    const NAME: &'static str = "whole";
    type Response = ();

    fn idle_timeout(&self) -> Duration {
        // The whole release is read, from a disk that a broker may be keeping busy.
        Duration::from_secs(120)
    }

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        let VerifyRelease { place: deployment, version } = self;
        let home = Home::at(&deployment.deploy_dir);
        let dir = home.find_installed(&version)?;
        // A release assembled from kq and the kqd next to it has no manifest.
        let broken = match home.manifest(&version) {
            Some(manifest) => damaged(&dir, &manifest),
            None => Some("bin/kqd".to_owned()).filter(|program| !dir.join(program).is_file()),
        };
        broken.map_or(Ok(()), |file| {
            let message = format!("{} is damaged: {file} is missing or modified", dir.display());
            Err(Failure { kind: Kind::Preflight, ..Failure::new("RELEASE", message) }
                .hint(format!("`kq dist --release {version}` copies it again")))
        })
    }
}

/// Request: read the last lines of `server.log`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct LastLines {
    pub place: Deployment,
    /// Maximum number of lines.
    pub count: usize,
}

impl AgentRequest for LastLines {
    const NAME: &'static str = "last-lines";
    type Response = Vec<String>;

    fn handle(self, _: &mut Link) -> Result<Vec<String>, Failure> {
        const BYTES_MAX: u64 = 64 << 10;
        let path = self.place.log_dir.join("server.log");
        let read = || -> std::io::Result<Vec<u8>> {
            let mut file = File::open(&path)?;
            let start = file.metadata()?.len().saturating_sub(BYTES_MAX);
            file.seek(SeekFrom::Start(start))?;
            let mut end = Vec::new();
            file.take(BYTES_MAX).read_to_end(&mut end)?;
            Ok(end)
        };
        let end =
            read().map_err(|error| Failure::new("LOG", format!("cannot read {}", path.display())).because(error))?;
        let end = String::from_utf8_lossy(&end);
        let lines: Vec<&str> = end.lines().collect();
        Ok(lines[lines.len().saturating_sub(self.count)..].iter().map(|line| (*line).to_owned()).collect())
    }
}
