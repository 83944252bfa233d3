//! Items for kq's own crates. They are no interface, and may change in any release.

pub use crate::cluster_id_file::CLUSTER_ID_FILE;
pub use crate::disk::metadata_dir::{
    LOCATION_FILE, METADATA_LOG_DIR, has_metadata_log, storage_dirs, with_metadata_dir,
};
pub use crate::disk::standalone::write_standalone_quorum;
pub use crate::zookeeper::{ZOOKEEPER_TOO_OLD, ZOOKEEPER_UPGRADE_HINT, check_zookeeper_version};

/// The warning of a build without optimization.
pub fn unoptimized_warning() -> Option<&'static str> {
    (env!("KQD_OPT_LEVEL") == "0").then_some(
        "this build is not optimized, and not for benchmarks or deployment; config/release/build.sh builds a release",
    )
}

/// Makes this process create directories with mode 0750 and files with 0640, unless its umask is stricter.
pub fn keep_new_files_private() {
    use rustix::fs::Mode;
    use rustix::process::umask;
    let private = Mode::WGRP | Mode::RWXO;
    umask(umask(private) | private);
}
