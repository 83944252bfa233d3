//! Revisions of the topology file, which the hosts keep so that several operators can share a cluster. A command
//! compares its file with the latest one ([`check`]), and makes the file the next one when it deploys it ([`publish`]).

mod check;
mod deploy_dir;
mod edits;
mod publish;
pub mod pull;

pub use check::{Deployed, RevisionArgs};
pub(crate) use edits::Edits;
pub(crate) use publish::Publisher;

use super::plan::operator;
use super::release::keys::hex;
use super::topology::Topology;
use super::topology::shared::Shared;
use aws_lc_rs::digest::SHA256;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::{format_time, now_ms};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// Number of earlier revisions that are recognized.
const HISTORY_MAX: usize = 1000;

/// The content of `config/topology.json` on a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revision {
    /// Random, and the same from a cluster's first deployment until it is destroyed. It is also the key of the secrets'
    /// fingerprints.
    series: String,
    /// Starts at 1.
    pub number: u64,
    /// `user@machine`.
    author: String,
    written_ms: i64,
    /// `None` until the cluster has formed.
    pub cluster_id: Option<String>,
    /// The topology in its [`Shared`] form.
    text: String,
    /// The digests of earlier revisions, oldest first.
    history: Vec<String>,
    /// The ID and hostname of each node that was removed or has moved to another host.
    former_members: BTreeSet<(i64, String)>,
}

impl Revision {
    /// The revision that holds `file`: `latest` itself, or its successor.
    fn of(file: &str, latest: Option<&Revision>) -> Result<Revision, Failure> {
        let mut next = match latest {
            Some(latest) => latest.clone(),
            None => Revision { series: kq_cli_base::password::generate()?.expose().to_owned(), ..Revision::default() },
        };
        let shared = next.share(file)?;
        if shared.to_text() == next.text {
            return Ok(next);
        }
        // Before a cluster has formed, a host that left it has no data with which it could return.
        if next.cluster_id.is_some() {
            next.former_members.extend(next.topology()?.members());
        }
        next.former_members = &next.former_members - &shared.members();
        next.history.extend(latest.map(Revision::digest));
        next.history.drain(..next.history.len().saturating_sub(HISTORY_MAX));
        Ok(Revision {
            number: next.number + 1,
            author: operator(),
            written_ms: now_ms(),
            text: shared.to_text(),
            ..next
        })
    }

    /// The latest revision of the series that most hosts have. `known` is the latest that this machine has seen, which
    /// may be on hosts that did not respond.
    fn latest<'a>(stored: &'a [Revision], known: Option<&'a Revision>) -> Option<&'a Revision> {
        let hosts = |revision: &Revision| stored.iter().filter(|other| other.series == revision.series).count();
        let candidates = known.filter(|known| hosts(known) > 0).into_iter().chain(stored);
        candidates.max_by_key(|revision| (hosts(revision), revision.rank(), revision.cluster_id.is_some()))
    }

    /// Whether the text of a topology file differs from this revision.
    pub(crate) fn differs_from(&self, file: &str) -> bool {
        self.share(file).is_ok_and(|shared| shared.to_text() != self.text)
    }

    /// This revision with the path and the secrets of `file`.
    ///
    /// # Errors
    /// This release cannot read the revision.
    pub(crate) fn in_place_of(&self, file: &Topology) -> Result<Topology, Failure> {
        let text = file.text.expose();
        Topology::read(&file.path, &self.topology()?.merge_into(text, &self.share(text)?.secrets)?)
    }

    /// Whether both are revisions of one cluster.
    pub(crate) fn has_series_of(&self, other: &Revision) -> bool {
        self.series == other.series
    }

    /// Operators who reach different hosts can write the same number. The later one counts.
    fn rank(&self) -> (u64, i64) {
        (self.number, self.written_ms)
    }

    /// Converts a file for a comparison with this revision.
    fn share(&self, file: &str) -> Result<Shared, Failure> {
        Shared::new(file, &self.series)
    }

    fn topology(&self) -> Result<Shared, Failure> {
        self.share(&self.text)
    }

    fn digest(&self) -> String {
        digest(&self.text)
    }

    /// The changes from a file to this revision, as a unified diff.
    fn diff_from(&self, name: &str, file: &Shared) -> Option<String> {
        kq_cli_base::diff::unified([name, &format!("revision {}", self.number)], &file.to_text(), &self.text)
    }
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "revision {}, from {} at {}", self.number, self.author, format_time(self.written_ms))
    }
}

fn digest(text: &str) -> String {
    hex(&aws_lc_rs::digest::digest(&SHA256, text.as_bytes()).as_ref()[..16])
}
