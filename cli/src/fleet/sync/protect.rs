//! Paths that a copy never touches, locally or on the hosts: broker data directories and paths that the user excludes.

use globset::{GlobBuilder, GlobSet, GlobSetBuilder};
use kq_cli_base::failure::Failure;
use kq_log::checkpoint::{META_PROPERTIES, RECOVERY_POINTS};
use std::fs;
use std::path::{Path, PathBuf};

/// Whether `dir` is a log directory of kqd or of Kafka.
pub(crate) fn is_data_dir(dir: &Path) -> bool {
    stored_node_id(dir).is_some() || dir.join(RECOVERY_POINTS).exists()
}

/// The ID of the broker that owns a log directory.
pub(crate) fn stored_node_id(dir: &Path) -> Option<String> {
    let meta = Some(dir.join(META_PROPERTIES)).filter(|meta| meta.is_file())?;
    let mut entries = kq_connect::input::read_properties(&meta).ok()?.into_iter();
    entries
        .find(|entry| {
            [kq_config::declared!(Broker, "node.id"), kq_config::declared!(Broker, "broker.id")]
                .contains(&entry.key.as_str())
        })
        .map(|entry| entry.value.trim().to_owned())
}

/// The data directory that contains `path`, if any.
pub(crate) fn enclosing_data_dir(path: &Path) -> Option<PathBuf> {
    let real = path.ancestors().skip(1).find_map(|above| fs::canonicalize(above).ok())?;
    real.ancestors().find(|dir| is_data_dir(dir)).map(Path::to_owned)
}

/// The patterns of `--exclude-path`.
#[derive(Clone, Debug, Default)]
pub struct Excludes {
    patterns: Vec<String>,
    globs: GlobSet,
}

impl Excludes {
    /// A pattern without `/` matches a name at any depth. A pattern with `/` matches a path relative to the copied
    /// directory, or an absolute path.
    ///
    /// # Errors
    /// A usage failure for a malformed pattern.
    pub fn new(patterns: &[String]) -> Result<Excludes, Failure> {
        let invalid = |error: globset::Error| Failure::usage(format!("--exclude-path: {error}"));
        let mut globs = GlobSetBuilder::new();
        for pattern in patterns.iter().map(|pattern| pattern.trim_end_matches('/')) {
            let anchored = match pattern.contains('/') {
                true => format!("/{}", pattern.trim_start_matches("./").trim_start_matches('/')),
                false => format!("/**/{pattern}"),
            };
            globs.add(GlobBuilder::new(&anchored).literal_separator(true).build().map_err(invalid)?);
        }
        Ok(Excludes { patterns: patterns.to_vec(), globs: globs.build().map_err(invalid)? })
    }

    /// The patterns as they were given.
    pub(crate) fn patterns(&self) -> &[String] {
        &self.patterns
    }

    /// Whether `path`, which is part of a copy of `root`, is excluded.
    pub fn matches(&self, root: &Path, path: &Path) -> bool {
        let is_below = |below: &Path| self.globs.is_match(Path::new("/").join(below));
        !self.globs.is_empty()
            && path.strip_prefix(root).is_ok_and(|below| is_below(below) || self.globs.is_match(path))
    }
}

/// Why a path on a host must not be replaced or deleted.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Protected {
    /// The path is, or contains, this data directory.
    Data(PathBuf),
    /// The path is, or contains, an excluded path.
    Excluded,
}

/// Searches a path that is about to be deleted for protected content.
pub(crate) fn find_protected(path: &Path, is_excluded: &impl Fn(&Path) -> bool) -> Option<Protected> {
    if is_excluded(path) {
        return Some(Protected::Excluded);
    }
    if is_data_dir(path) {
        return Some(Protected::Data(path.to_owned()));
    }
    // Deleting a symlink does not affect its target.
    fs::symlink_metadata(path).ok().filter(fs::Metadata::is_dir)?;
    fs::read_dir(path).ok()?.flatten().find_map(|entry| find_protected(&entry.path(), is_excluded))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_names_relative_paths_and_absolute_paths() {
        let excludes = Excludes::new(&["*.tmp", "logs/", "config/local.*", "/opt/k/run"].map(String::from)).unwrap();
        let matches = |path: &str| excludes.matches(Path::new("/opt/k"), &Path::new("/opt/k").join(path));
        assert!(["a.tmp", "x/y/a.tmp", "logs", "x/logs", "config/local.properties", "run"].into_iter().all(matches));
        assert!(!["a.tmpx", "catalogs", "x/config/local.properties", "x/run"].into_iter().any(matches));
        assert!(Excludes::new(&["[".into()]).is_err());
    }

    #[test]
    fn data_directories_are_found_above_and_below() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().canonicalize().unwrap().join("a/logs");
        fs::create_dir_all(data.join("t-0")).unwrap();
        fs::write(data.join(META_PROPERTIES), "title=not a broker's").unwrap();
        assert!(!is_data_dir(&data));
        fs::write(data.join(META_PROPERTIES), "version=0\nbroker.id=1").unwrap();
        assert_eq!(enclosing_data_dir(&data.join("t-0/new/file")), Some(data.clone()));
        assert_eq!(find_protected(data.parent().unwrap(), &|_| false), Some(Protected::Data(data)));
    }
}
