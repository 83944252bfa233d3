//! What the daemon needs of its process: the clock, timers, memory, worker threads, and the mailbox through which they report.

pub(crate) mod clock;
pub(crate) mod mailbox;
pub(crate) mod memory;
pub(crate) mod poller;
pub(crate) mod thread_pool;
pub(crate) mod timers;
pub(crate) mod uninitialized;
