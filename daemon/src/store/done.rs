//! What helper threads bring back to the loop, through its one mailbox.

use super::{OpenDone, carry};
use crate::flusher::Round;
use kq::event::{Answer, Heard, Lane, Level};
use kq::log::{Compacted, DiskError, DiskResult};
use kq::types::{ConnId, LogId, NodeId};
use std::net::SocketAddr;
use std::path::PathBuf;

/// What a helper thread has finished.
pub enum Done {
    /// A log was opened, or not.
    Opened(Box<OpenDone>),
    /// A flusher has finished a round.
    Round(Round),
    /// A round of compaction is ready to be put in place, or failed.
    Compacted {
        /// The log.
        log: LogId,
        /// Its generation.
        generation: u32,
        /// What was made.
        result: DiskResult<Compacted>,
    },
    /// A log is nearly copied to another directory, or cannot be.
    Carried(Box<carry::Carried>),
    /// A question of the core's has its answer.
    Answer {
        /// The question's token.
        token: u64,
        /// The answer.
        answer: Answer,
    },
    /// The bytes that a connection waits for are in the page cache, or cannot be had.
    Warmed {
        /// The connection.
        conn: ConnId,
        /// The file.
        path: PathBuf,
        /// What went wrong.
        failure: Option<DiskError>,
    },
    /// The folder of a deleted log that could not be opened has another name, or keeps its own.
    ClearedAway {
        /// Its directory.
        dir: usize,
        /// The name it had.
        name: String,
        /// The name it has; `None` where another topic's log lies there.
        gone: DiskResult<Option<String>>,
    },
    /// The name of another node's host stands for this.
    Resolved {
        /// The node.
        node: NodeId,
        /// The lane that waits for it.
        lane: Lane,
        /// The name.
        host: String,
        /// The addresses, or why there is none.
        found: Result<Vec<SocketAddr>, String>,
    },
    /// Something is heard of the ZooKeeper ensemble.
    Ensemble(Heard),
    /// A helper has something to say.
    Note {
        /// How bad it is.
        level: Level,
        /// What.
        message: String,
    },
}
