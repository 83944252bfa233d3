//! Writes the bundle's `.tar.gz` and its manifest. The threads of all hosts add files to it.

use flate2::Compression;
use flate2::write::GzEncoder;
use kq_base::collections::SharedSort;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_ms;
use serde::Serialize;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::{self, Read, Seek};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use tar::{Builder, Header};

/// The directory that holds all files of the archive.
const ROOT: &str = "kq-bundle";
/// Logs and metadata name hosts, users and topics, so only the owner may read them.
const MODE: u32 = 0o600;

/// A file of the bundle, or a file or directory that could not be collected.
#[derive(Clone, Debug, Serialize)]
pub struct Item {
    pub file: String,
    pub bytes: Option<u64>,
    /// Why the item is missing.
    pub error: Option<String>,
}

/// A bundle that is being written.
pub(crate) struct Archive {
    path: PathBuf,
    state: Mutex<State>,
}

struct State {
    tar: Builder<GzEncoder<File>>,
    items: Vec<Item>,
    /// The first write error, which [`Archive::finish`] reports.
    error: Option<io::Error>,
}

impl Archive {
    /// Creates the file, which must not exist.
    pub(crate) fn create(path: &Path) -> Result<Archive, Failure> {
        let file = File::options().write(true).create_new(true).mode(MODE).open(path).map_err(|error| {
            Failure::usage(format!("cannot create {}", path.display()))
                .because(error)
                .hint("give --bundle the name of a new file in a writable directory")
        })?;
        let tar = Builder::new(GzEncoder::new(file, Compression::fast()));
        Ok(Archive { path: path.to_owned(), state: Mutex::new(State { tar, items: Vec::new(), error: None }) })
    }

    pub(crate) fn add_json(&self, name: &str, value: &Value) {
        let text = format!("{value:#}\n");
        self.state().append(name, text.len() as u64, &mut text.as_bytes());
    }

    /// Adds the whole contents of `file`.
    pub(crate) fn add_file(&self, name: &str, mut file: File) {
        let size = file.rewind().and_then(|()| file.metadata()).map(|metadata| metadata.len());
        match size {
            Ok(size) => self.state().append(name, size, &mut file),
            Err(error) => self.add_missing(name, &Failure::new("BUNDLE", error.to_string())),
        }
    }

    /// Records in the manifest why an item is missing.
    pub(crate) fn add_missing(&self, name: &str, failure: &Failure) {
        let error = std::iter::once(&failure.message).chain(&failure.causes).cloned().collect::<Vec<_>>().join(": ");
        self.state().items.push(Item { file: name.to_owned(), bytes: None, error: Some(error) });
    }

    /// Adds the list of items to the object `manifest`, writes it and closes the archive. Returns the items, sorted by
    /// name. After a write error the file is removed.
    pub(crate) fn finish(self, mut manifest: Value) -> Result<Vec<Item>, Failure> {
        let mut items = self.state().items.clone();
        items.shared_sort_by(|a, b| a.file.cmp(&b.file));
        manifest["files"] = json!(items);
        self.add_json("manifest.json", &manifest);
        let Archive { path, state } = self;
        let State { tar, error, .. } = state.into_inner().unwrap_or_else(PoisonError::into_inner);
        let closed = tar.into_inner().and_then(GzEncoder::finish).and_then(|file| file.sync_all());
        let Some(error) = error.or(closed.err()) else { return Ok(items) };
        let _ = fs::remove_file(&path);
        Err(Failure::new("BUNDLE", format!("cannot write {}", path.display()))
            .because(error)
            .hint("choose a directory with more free space"))
    }

    /// Removes the file.
    pub(crate) fn discard(self) {
        let _ = fs::remove_file(&self.path);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn append(&mut self, name: &str, size: u64, contents: &mut dyn Read) {
        let mut header = Header::new_gnu();
        header.set_size(size);
        header.set_mode(MODE);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(u64::try_from(now_ms() / 1000).unwrap_or(0));
        if self.error.is_none() {
            self.error = self.tar.append_data(&mut header, format!("{ROOT}/{name}"), contents).err();
        }
        self.items.push(Item { file: name.to_owned(), bytes: Some(size), error: None });
    }
}
