//! Puts a node together. kqd and the simulator both use it, so that the simulated node is the one that ships.

use super::{Engine, EngineConfig};
use kq_log::Disk;
use kq_storage::{LogDir, StorageManager};
use std::path::PathBuf;

/// What the driver has found on its machine.
pub struct Machine<D: Disk> {
    /// The first holds the metadata log.
    pub dirs: Vec<LogDir<D>>,
    /// The entries of `log.dirs` that could not be loaded. Their partitions stay offline.
    pub unusable_dirs: Vec<PathBuf>,
    /// The canonical path of each entry of `log.dirs`.
    pub real_paths: Vec<PathBuf>,
    /// There are enough cores for a hand-over to another thread to save time.
    pub has_spare_cores: bool,
}

/// Returns a node that waits for [`Input::Start`](super::Input::Start), and the storage that performs its effects.
pub fn assemble<D: Disk>(mut config: EngineConfig, machine: Machine<D>) -> (Engine, StorageManager<D>) {
    let Machine { dirs, unusable_dirs, real_paths, has_spare_cores } = machine;
    config.log_dirs.is_incomplete = !unusable_dirs.is_empty();
    config.log_dirs.real_paths = real_paths.iter().map(|path| path.display().to_string()).collect();
    config.log_dirs.metadata_only = dirs.iter().position(LogDir::is_metadata_only);
    let mut storage = StorageManager::new(dirs, unusable_dirs, real_paths, &config.settings);
    config.log_dirs.stopped_epoch = storage.stopped_broker_epoch();
    config.log_dirs.has_lost_usage = storage.has_lost_usage();
    config.log_dirs.epochs = storage.dir_epochs();
    storage.set_tuning(config.tuning);
    storage.set_memory_limit(config.memory_limit);
    storage.watch_dirs();
    storage.use_log_checkpoints();
    if !config.settings.has_peers() {
        storage.guard_metadata(config.accepts_damaged_metadata);
    }
    // A write that hangs on the event loop would stop the other directories.
    if has_spare_cores || config.settings.log_dirs.len() > 1 || config.log_dirs.metadata_only.is_some() {
        storage.use_writers();
    }
    storage.use_scrubber(config.seed[0]);
    (Engine::new(config), storage)
}
