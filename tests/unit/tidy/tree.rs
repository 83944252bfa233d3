//! The files of the repository, without build output and caches.

use std::fs;
use std::path::{Path, PathBuf};

const SKIPPED: [&str; 4] = ["target", ".git", ".cache", "__pycache__"];
/// The directories that `cargo fuzz` writes.
const FUZZER_OUTPUT: [&str; 3] = ["guided/artifacts", "guided/corpus", "guided/coverage"];

/// One text file.
pub struct File {
    /// Relative to the root, with `/` as separator.
    pub path: String,
    pub text: String,
}

impl File {
    /// The extension, or an empty string.
    pub fn ending(&self) -> &str {
        let name = self.path.rsplit('/').next().unwrap_or_default();
        name.rsplit_once('.').map_or("", |(_, ending)| ending)
    }
}

/// The root of the repository.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// All text files, by path.
pub fn files() -> Vec<File> {
    let mut found = Vec::new();
    collect(root(), &mut found);
    let mut files: Vec<File> = found
        .into_iter()
        .filter_map(|path| {
            let text = String::from_utf8(fs::read(&path).ok()?).ok()?;
            let path = path.strip_prefix(root()).ok()?.to_str()?.replace('\\', "/");
            Some(File { path, text })
        })
        .collect();
    files.sort_by(|a, b| a.path.cmp(&b.path));
    assert!(files.len() > 50, "tidy sees only {} files", files.len());
    files
}

/// All Rust files, by path.
pub fn rust() -> Vec<File> {
    files().into_iter().filter(|file| file.ending() == "rs").collect()
}

/// The folders directly under `parent` that are crates. Like `parent`, each ends with a slash.
pub fn crate_folders(parent: &str) -> Vec<String> {
    let entries = fs::read_dir(root().join(parent)).expect("a readable folder");
    let names = entries.map(|entry| entry.expect("a readable entry").file_name());
    let folders = names.map(|name| format!("{parent}{}/", name.to_string_lossy()));
    folders.filter(|folder| root().join(folder).join("Cargo.toml").exists()).collect()
}

fn collect(dir: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(dir).expect("a readable folder") {
        let entry = entry.expect("a readable entry");
        let name = entry.file_name();
        let kind = entry.file_type().expect("a kind");
        let is_fuzzer_output = FUZZER_OUTPUT.iter().any(|end| entry.path().ends_with(end));
        if SKIPPED.iter().any(|skipped| name == *skipped) || is_fuzzer_output || kind.is_symlink() {
            continue;
        }
        if kind.is_dir() { collect(&entry.path(), found) } else { found.push(entry.path()) }
    }
}

/// Rust source without line comments and strings, for finding identifiers.
pub fn code(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for line in text.lines() {
        let mut quoted = false;
        let mut chars = line.chars().peekable();
        while let Some(c) = chars.next() {
            match c {
                '\\' if quoted => {
                    chars.next();
                }
                '\'' if !quoted && chars.peek() == Some(&'"') => {
                    chars.next();
                }
                '"' => quoted = !quoted,
                '/' if !quoted && chars.peek() == Some(&'/') => break,
                other if !quoted => out.push(other),
                _ => {}
            }
        }
        out.push('\n');
    }
    out
}

#[test]
fn code_leaves_comments_and_quotes_out() {
    assert_eq!(code("a // b\nc(\"d // \\\" e\") f\n/// g"), "a \nc() f\n\n");
}
