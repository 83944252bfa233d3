//! The file in a log directory with the feature levels of `kafka-storage.sh format`. Each line is `NAME=LEVEL`.

use super::format::replace_file;
use crate::input::read_config;
use kq_meta::InitialFeatures;
use std::path::Path;

const FILE_NAME: &str = "initial-features";

/// Replaces the file. Without levels, there is no file.
pub(super) fn write(dir: &Path, features: &InitialFeatures) -> Result<(), String> {
    let text: String = features.levels().map(|(feature, level)| format!("{}={level}\n", feature.name)).collect();
    replace_file(&dir.join(FILE_NAME), &text)
}

/// Reads the levels of all log directories. An inaccessible directory is skipped; opening it reports the problem.
pub(crate) fn read_initial_features(log_dirs: &[String]) -> Result<InitialFeatures, String> {
    let mut features = InitialFeatures::default();
    for path in log_dirs.iter().map(|dir| Path::new(dir).join(FILE_NAME)).filter(|path| path.is_file()) {
        let failed = |why: String| format!("cannot read {}, which only a new cluster needs: {why}", path.display());
        let text = read_config(&path).map_err(|error| failed(error.to_string()))?;
        text.lines().try_for_each(|line| features.set(line)).map_err(failed)?;
    }
    Ok(features)
}
