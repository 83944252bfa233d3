//! The shard's public operations. Their [`Outcome`] covers classic groups, consumer groups and offsets, and omits the
//! records of other group types, so the broker does not use them.

use super::Shard;
use crate::group::{AnyCommand, Command, Cx, Outcome, Token};
use crate::types::TopicId;

impl Shard {
    /// Handles a command to one group.
    pub fn submit(&mut self, cx: &Cx<'_>, token: Token, group: &str, command: Command) -> Outcome {
        self.execute(cx, token, group, AnyCommand::Base(command)).into_base()
    }

    /// Starts the session timers of all members once the log is fully loaded.
    pub fn loaded(&mut self, cx: &Cx<'_>) -> Outcome {
        self.activate(cx).into_base()
    }

    /// Extends all sessions after this node was paused.
    pub fn extend_sessions_after_pause(&mut self, cx: &Cx<'_>) -> Outcome {
        self.extend_sessions(cx).into_base()
    }

    /// Handles all alarms that are due.
    pub fn wake(&mut self, cx: &Cx<'_>) -> Outcome {
        self.run_alarms(cx).into_base()
    }

    /// Deletes expired offsets, and empty groups that have no offsets left.
    pub fn expire(&mut self, cx: &Cx<'_>) -> Outcome {
        self.remove_expired(cx).into_base()
    }

    /// Deletes the offsets of deleted topics. Call this only with up-to-date metadata.
    pub fn forget_dead(&mut self, cx: &Cx<'_>) -> Outcome {
        self.remove_deleted_topics(cx).into_base()
    }

    /// Deletes the offsets of a deleted topic.
    pub fn forget_topic(&mut self, topic: &str, id: TopicId) -> Outcome {
        self.remove_topic(topic, id).into_base()
    }
}
