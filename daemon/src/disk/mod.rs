//! Storage on a real file system: the log directories, their locks, and the threads that run storage jobs.

mod direct;
mod file_cache;
mod flusher;
pub mod format;
mod handle;
mod initial_features;
mod initial_users;
mod lock;
mod log_dirs;
pub(crate) mod metadata_dir;
mod node_id;
mod page_cache;
mod progress;
mod real;
pub(crate) mod standalone;
pub(crate) mod tmpfs;
mod workers;
mod writeback;
mod writers;

pub(crate) use initial_features::read_initial_features;
pub(crate) use initial_users::read_initial_users;
pub use lock::refuse_foreign;
pub(crate) use log_dirs::{LogDirs, Placeholders, StoredCluster, is_in_private_tmp, lock_one, open_all};
pub(crate) use metadata_dir::storage_dirs;
pub(crate) use progress::start_watchdog;
pub(crate) use real::{RealDisk, RealFile, space_of};
pub(crate) use workers::{StorageResult, StorageWorkers};
