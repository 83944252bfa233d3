//! What each program that runs a broker does at its start.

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
