//! Finds the directory of the metadata log. An existing log is used where it is, and `metadata.log.dir` places a new one.
//!
//! A node's other directories record where the log is, so that a missing log is not mistaken for a new node.

use super::RealDisk;
use super::lock::refuse_foreign;
use super::log_dirs::LockedDir;
use kq_base::types::Uuid;
use kq_config::BrokerSettings;
use kq_log::checkpoint::{META_PROPERTIES, MetaProperties};
use kq_log::{parse_dir_name, replace_file};
use kq_meta::METADATA_TOPIC;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The setting's name.
pub const METADATA_LOG_DIR: &str = kq_config::declared!(Broker, "metadata.log.dir");
/// The file in which a node's other directories record where the metadata log is.
pub const LOCATION_FILE: &str = ".kq_metadata_dir";

/// The contents of [`LOCATION_FILE`].
pub(super) struct Location {
    pub directory_id: Uuid,
    /// The directory is not in `log.dirs`.
    pub is_separate: bool,
    pub path: PathBuf,
}

impl Location {
    /// Stores the location in the directory `dir`, unless that already has it or is the location itself.
    pub(crate) fn write(&self, dir: &Path) -> Result<(), String> {
        if dir == self.path {
            return forget_location(dir);
        }

        let kind = if self.is_separate { "separate" } else { "shared" };
        let text = format!("{} {kind} {}\n", self.directory_id, self.path.display());
        if fs::read_to_string(dir.join(LOCATION_FILE)).is_ok_and(|stored| stored == text) {
            return Ok(());
        }
        let written = RealDisk::open_root(dir).and_then(|disk| replace_file(&disk, "", LOCATION_FILE, text.as_bytes()));
        written.map_err(|error| error.what)
    }

    fn read(dir: &Path) -> Result<Option<Location>, String> {
        let path = dir.join(LOCATION_FILE);
        match fs::read_to_string(&path) {
            Ok(text) => Location::parse(&text).map(Some).ok_or_else(|| format!("{} is damaged", path.display())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(format!("cannot read {}: {error}", path.display())),
        }
    }

    fn parse(text: &str) -> Option<Location> {
        let (id, rest) = text.strip_suffix('\n')?.split_once(' ')?;
        let (kind, path) = rest.split_once(' ')?;
        Some(Location { directory_id: Uuid::from_text(id)?, is_separate: kind != "shared", path: path.into() })
    }

    fn names(&self, dir: &Path) -> bool {
        // Directories that Kafka formatted before KIP-858 have no ID.
        identity(dir).is_some_and(|meta| meta.directory_id == self.directory_id)
            && (!self.directory_id.is_zero() || dir == self.path)
    }
}

/// All directories of a node. The first holds the metadata log, or will hold it.
pub fn storage_dirs(settings: &BrokerSettings) -> Vec<String> {
    let log_dirs: Vec<PathBuf> = settings.log_dirs.iter().map(PathBuf::from).collect();
    with_metadata_dir(&log_dirs, configured(settings)).iter().map(|dir| dir.display().to_string()).collect()
}

/// As [`storage_dirs`], for the values of `log.dirs` and `metadata.log.dir`.
pub fn with_metadata_dir(log_dirs: &[PathBuf], configured: Option<&Path>) -> Vec<PathBuf> {
    let found = log_dirs.iter().position(|dir| has_metadata_log(dir));
    let listed = configured.and_then(|wanted| log_dirs.iter().position(|dir| resolve(dir) == resolve(wanted)));
    let mut dirs = log_dirs.to_vec();
    if let Some(index) = found.or(listed) {
        dirs[..=index].rotate_right(1);
    }

    match configured.filter(|_| listed.is_none()) {
        Some(separate) if found.is_none() => dirs.insert(0, separate.to_owned()),
        Some(separate) if has_second_log(separate, &dirs[0]) => dirs.push(separate.to_owned()),
        // Releases before 0.6.0 ignored the setting, so it may name a directory of Kafka or of another node.
        _ => {}
    }
    dirs
}

/// Whether a directory holds a metadata log.
pub fn has_metadata_log(dir: &Path) -> bool {
    dir.join(format!("{METADATA_TOPIC}-0")).is_dir()
}

/// Refuses to choose between two metadata logs, of which one is outdated.
pub(crate) fn refuse_two_logs(dirs: &[String]) -> Result<(), String> {
    let holders: Vec<&String> = dirs.iter().filter(|dir| has_metadata_log(Path::new(dir))).collect();
    match holders[..] {
        [first, second, ..] => Err(format!(
            "both {first} and {second} hold a metadata log; nothing was changed (hint: compare them with `kq dump-log \
             --cluster-metadata-decoder`, and move the {METADATA_TOPIC}-0 that lacks your topics out of its directory; \
             after a start with a release before 0.6.0, that can be the newer one)"
        )),
        _ => Ok(()),
    }
}

/// The warning for a `metadata.log.dir` that names another directory than `actual`, which holds the log.
pub(crate) fn unused_setting_warning(settings: &BrokerSettings, actual: &Path) -> Option<String> {
    let unused = configured(settings).filter(|dir| resolve(dir) != actual)?;
    Some(format!(
        "{METADATA_LOG_DIR} is {}, but the existing metadata log stays in {} (hint: set it to that directory)",
        unused.display(),
        actual.display()
    ))
}

/// Removes a directory's record of where the metadata log is.
pub(crate) fn forget_location(dir: &Path) -> Result<(), String> {
    let path = dir.join(LOCATION_FILE);
    if !path.exists() {
        return Ok(());
    }
    fs::remove_file(&path).map_err(|error| format!("cannot remove {}: {error}", path.display()))
}

/// Checks a `metadata.log.dir` that is not in `log.dirs`.
pub(super) fn check_separate(dir: &Path, log_dirs: &[String]) -> Result<(), String> {
    let refuse = |what: &str, hint: &str| -> Result<(), String> {
        Err(format!("{METADATA_LOG_DIR} {} {what}; nothing was changed (hint: {hint})", dir.display()))
    };
    if refuse_foreign(dir).is_err() {
        return refuse("holds data of Apache Kafka, which kqd does not take over", "set it to an empty directory");
    }

    let mut entries = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let is_log_dir = |path: &Path| log_dirs.iter().any(|entry| resolve(Path::new(entry)) == path);
    if let Some(path) = entries.find(|path| is_named_as_partition(path) && path.is_dir()) {
        if is_log_dir(&resolve(&path)) {
            let what = format!("contains the log directory {}, which would be taken for a partition", path.display());
            return refuse(&what, "choose a directory beside it");
        }
        return refuse("holds partitions, but is not in log.dirs", "add it to log.dirs, or choose another directory");
    }

    let real = resolve(dir);
    if real.ancestors().any(|path| is_named_as_partition(path) && path.parent().is_some_and(is_log_dir)) {
        return refuse("would be taken for a partition", "choose a directory outside log.dirs");
    }
    Ok(())
}

/// For a node without a metadata log: refuses to create one while the directory that had it is missing. An entry of
/// `log.dirs` counts as a replaced disk if other nodes have the metadata.
pub(super) fn refuse_missing(dirs: &[LockedDir], settings: &BrokerSettings) -> Result<(), String> {
    let has_peers = settings.has_peers();
    let if_lost = match has_peers {
        true => "start kqd once with --accept-lost-logs to fetch the metadata from the other nodes",
        false => "restore it from a copy, or empty all log directories to start a new cluster",
    };
    let refusal = |evidence: String| {
        format!(
            "no log directory holds the metadata log: {evidence} (hint: mount its disk, and name its directory in \
             {METADATA_LOG_DIR} or log.dirs; if the disk is lost, {if_lost})"
        )
    };

    for dir in dirs {
        let Some(location) = Location::read(&dir.path).map_err(refusal)? else { continue };
        let is_present = dirs.iter().any(|other| location.names(&other.path));
        if !is_present && (location.is_separate || !has_peers) {
            return Err(refusal(format!("it was in {} at the last start", location.path.display())));
        }
    }
    Ok(())
}

fn configured(settings: &BrokerSettings) -> Option<&Path> {
    settings.metadata_log_dir.as_deref().map(Path::new)
}

/// Whether `dir` has a metadata log that may belong to the same node as the one in `holder`.
fn has_second_log(dir: &Path, holder: &Path) -> bool {
    let owner = |dir: &Path| identity(dir).map(|meta| (meta.cluster_id, meta.node_id));
    has_metadata_log(dir) && refuse_foreign(dir).is_ok() && owner(dir).is_none_or(|own| Some(own) == owner(holder))
}

fn identity(dir: &Path) -> Option<MetaProperties> {
    MetaProperties::parse(&fs::read_to_string(dir.join(META_PROPERTIES)).ok()?).ok()
}

fn is_named_as_partition(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    parse_dir_name(&name).is_some() && !name.starts_with(METADATA_TOPIC)
}

/// The real path of a directory that may not exist yet.
fn resolve(dir: &Path) -> PathBuf {
    let dir = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
    let real = dir.ancestors().find_map(|above| Some(above.canonicalize().ok()?.join(dir.strip_prefix(above).ok()?)));
    real.unwrap_or(dir)
}
