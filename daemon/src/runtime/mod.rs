//! The clock, timers, worker threads, and the mailbox through which they report to the event loop.

pub mod clock;
pub mod completion;
pub mod mailbox;
pub mod poller;
pub mod thread_pool;
pub mod timers;
