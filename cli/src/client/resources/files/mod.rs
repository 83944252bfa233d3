//! Finds and reads the files. All of them are read before anything is compared or changed.

pub(crate) mod acls;
mod kustomize;
mod native;
mod node;
mod schemas;
mod strimzi;
#[cfg(test)]
mod tests;
mod values;
mod yaml;

use super::Kind;
use super::declared::Declared;
use kq_cli_base::failure::Failure;
use kq_config::text::Legacy;
use node::Node;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// The size of all files together, with their schema files and with YAML aliases expanded.
pub(crate) const BYTES_MAX: u64 = 32 << 20;
/// The number of entries in all directories together.
const ENTRIES_MAX: usize = 200_000;

/// Reads files, directories, and standard input for `-`. `strimzi_cluster` selects Strimzi's resources by their label.
///
/// # Errors
/// A usage failure for the first mistake, with its file and line.
pub fn read(paths: &[PathBuf], strimzi_cluster: Option<&str>) -> Result<Declared, Failure> {
    let mut reader = Reader::default();
    let mut search = Search::default();
    for path in paths {
        if path == Path::new("-") {
            reader.add(Path::new("standard input"), &read_text(Path::new("/dev/stdin"))?)?;
        } else if !search.visit(path)? {
            return Err(Failure::usage(format!("{} has no .toml, .yaml or .yml file", path.display())));
        }
    }
    let mut patches = kustomize::Patches::default();
    for file in &search.files {
        patches.check_file(file)?;
        reader.add(file, &read_text(file)?)?;
    }
    reader.finish(strimzi_cluster)
}

#[derive(Default)]
struct Search {
    files: Vec<PathBuf>,
    /// Resolved paths, so that a symbolic link leads to neither a loop nor a second declaration.
    seen: BTreeSet<PathBuf>,
    entries: usize,
}

impl Search {
    /// Returns false for a directory without resource files.
    fn visit(&mut self, path: &Path) -> Result<bool, Failure> {
        if !self.seen.insert(path.canonicalize().unwrap_or_else(|_| path.to_owned())) {
            return Ok(true);
        }
        if !path.is_dir() {
            self.files.push(path.to_owned());
            return Ok(true);
        }
        let mut children = BTreeSet::new();
        for entry in std::fs::read_dir(path).map_err(|error| unreadable(path, error))? {
            self.entries += 1;
            if self.entries > ENTRIES_MAX {
                return Err(unreadable(path, format!("the directories have more than {ENTRIES_MAX} entries")));
            }
            let entry = entry.map_err(|error| unreadable(path, error))?;
            if entry.file_name().as_encoded_bytes().starts_with(b".") {
                continue;
            }
            // A broken link may stand for a directory, whose resources must not be pruned.
            let child = entry.path();
            if child.metadata().map_err(|error| unreadable(&child, error))?.is_dir()
                || format_of(&child).is_some()
                || kustomize::FILE_NAMES.iter().any(|name| child.ends_with(name))
            {
                children.insert(child);
            }
        }
        children.iter().try_fold(false, |has_files, child| Ok(self.visit(child)? || has_files))
    }
}

#[derive(Default)]
struct Reader {
    declared: Declared,
    /// The YAML documents. A user may refer to a Secret in a later file.
    documents: Vec<Node>,
    bytes_read: u64,
    /// A TOML file has a section, as the export of an empty cluster does.
    has_section: bool,
}

impl Reader {
    fn add(&mut self, path: &Path, text: &str) -> Result<(), Failure> {
        self.count(path, text)?;
        if text.trim().is_empty() {
            return Err(Failure::usage(format!("{} is empty", path.display()))
                .hint("check the command that wrote it, or remove it"));
        }
        let file = Rc::from(path);
        match format_of(path).unwrap_or_else(|| guess_format(text)) {
            Format::Yaml => self.documents.extend(yaml::parse(&file, text, &mut self.bytes_read)?),
            Format::Toml => {
                let root = Node::from_toml(&file, text)?;
                self.has_section |= !root.entries()?.is_empty();
                native::read(self, &root)?;
            }
        }
        Ok(())
    }

    fn count(&mut self, path: &Path, text: &str) -> Result<(), Failure> {
        self.bytes_read += text.len() as u64;
        if self.bytes_read > BYTES_MAX {
            return Err(unreadable(path, format!("the files together exceed the limit of {} MiB", BYTES_MAX >> 20)));
        }
        Ok(())
    }

    fn finish(mut self, strimzi_cluster: Option<&str>) -> Result<Declared, Failure> {
        self.documents.iter().try_for_each(kustomize::check_document)?;
        strimzi::read(&mut self.declared, &self.documents, strimzi_cluster)?;
        if !self.has_section && !Kind::ALL.iter().any(|kind| self.declared.has(*kind)) {
            let failure =
                Failure { causes: self.declared.warnings, ..Failure::usage("the files declare no resources") };
            return Err(failure.hint("give TOML as `kq export` writes it, or Strimzi's KafkaTopic and KafkaUser"));
        }
        Ok(self.declared)
    }
}

enum Format {
    Toml,
    Yaml,
}

fn format_of(path: &Path) -> Option<Format> {
    match path.extension()?.to_str()?.to_ascii_lowercase().as_str() {
        "toml" => Some(Format::Toml),
        "yaml" | "yml" => Some(Format::Yaml),
        _ => None,
    }
}

fn guess_format(text: &str) -> Format {
    let first = text.lines().map(str::trim).find(|line| !line.is_empty() && !line.starts_with('#'));
    let mark = first.and_then(|line| line.matches(['[', '=', ':', '#']).next());
    if matches!(mark, Some("[" | "=")) { Format::Toml } else { Format::Yaml }
}

fn read_text(path: &Path) -> Result<String, Failure> {
    kq_connect::input::read_text(path, BYTES_MAX, Legacy::InComments).map_err(|error| unreadable(path, error))
}

fn unreadable(path: &Path, why: impl std::fmt::Display) -> Failure {
    Failure::usage(format!("cannot read {}", path.display())).because(why)
}
