//! What a node reports about itself: log messages, metrics and the evidence of its health.

pub mod change_log;
pub mod health;
pub mod log_message;
pub mod metrics;
