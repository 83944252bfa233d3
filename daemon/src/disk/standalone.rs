//! `kafka-storage.sh format --standalone` for a controller whose configuration would make it wait for others.
//!
//! The decision is stored as the start of the metadata log, as in KIP-853. So it is lost with that log, and a node with
//! a replaced disk joins its cluster instead of forming another one.

use super::log_dirs::lock_one;
use crate::random::Random;
use kq_base::types::NodeId;
use kq_meta::METADATA_TOPIC;
use kq_meta::recovery::create_quorum;
use std::path::Path;

/// Creates a metadata log in `dir`, with this node as the only voter. Call it before the directory is formatted, so
/// that a formatted directory always has the log.
///
/// # Errors
/// The directory has a metadata log, is in use or cannot be written.
pub fn write_standalone_quorum(dir: &Path, node_id: NodeId) -> Result<(), String> {
    let (disk, _lock) = lock_one(dir)?;
    if dir.join(format!("{METADATA_TOPIC}-0")).exists() {
        return Err(format!(
            "{} has a metadata log but no meta.properties (hint: format it without --standalone to keep that log, or \
             use an empty directory)",
            dir.display()
        ));
    }

    let seed = Random::open()?.number()?;
    let now = jiff::Timestamp::now().as_millisecond();
    create_quorum(&disk, node_id, now, seed)
        .map_err(|error| format!("cannot write the metadata log in {}: {}", dir.display(), error.what))
}
