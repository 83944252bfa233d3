//! The settings of share groups, and reports on their waiting and dropped records.

mod drops;
pub mod group;
pub mod new_group;
pub mod start;
pub mod wait_settings;
pub mod waits;
