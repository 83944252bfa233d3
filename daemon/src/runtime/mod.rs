//! The clock, timers, worker threads, and the mailbox through which they report.

pub mod clock;
pub mod mailbox;
pub mod memory;
pub mod poller;
pub mod thread_pool;
pub mod timers;
