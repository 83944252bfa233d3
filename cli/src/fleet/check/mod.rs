//! The preflight checks of `kq cluster check`.

pub mod collect;
pub mod evaluate;
mod remote_store;
mod zookeeper;

use evaluate::Verdict;

/// Category of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Category {
    Os,
    Disk,
    Net,
    Time,
    Port,
    Ssh,
}

/// One check on one host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    pub node: String,
    pub category: Category,
    pub check: String,
    pub verdict: Verdict,
    pub value: String,
    pub want: String,
    pub fix: Fix,
}

/// How to fix a check that did not pass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fix {
    /// The check passed, or no fix is known.
    None,
    /// Instructions for the user.
    Manual(String),
    /// `--fix` creates the user and the directories.
    Prepare,
    /// `--fix` closes the directories to other users.
    Close,
    /// `--fix` sets this kernel parameter.
    Tune(&'static str, u64),
}
