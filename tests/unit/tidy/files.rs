//! Undeclared files, and the entries of the top-level directory.

use crate::none;
use crate::tree::{files, root, rust};
use std::collections::BTreeSet;

/// The entries that the top-level directory may have.
const TOP_LEVEL: [&str; 15] = [
    "CHANGELOG.md",
    "Cargo.lock",
    "Cargo.toml",
    "LICENSE",
    "README.md",
    "README.zh-CN.md",
    "cli",
    "completions",
    "config",
    "daemon",
    "deny.toml",
    "docs",
    "rustfmt.toml",
    "src",
    "tests",
];

#[test]
fn every_rust_file_opens_with_a_doc_comment() {
    let wrong: Vec<String> = rust()
        .iter()
        .filter(|file| !file.text.trim_start_matches("#!").starts_with("//!"))
        .map(|file| format!("{}: does not begin with //!", file.path))
        .collect();
    none(&wrong, "say in the first line what the file is for");
}

#[test]
fn no_file_has_a_generic_name() {
    const GENERIC: [&str; 3] = ["util.rs", "utils.rs", "misc.rs"];
    let is_generic = |path: &str| GENERIC.iter().any(|name| path.rsplit('/').next() == Some(name));
    let wrong: Vec<String> = rust().iter().map(|file| file.path.clone()).filter(|path| is_generic(path)).collect();
    none(&wrong, "name the file after what is in it");
}

/// Cargo reads roots itself; every other file must be declared by the module above it.
#[test]
fn every_rust_file_is_declared() {
    let all = rust();
    let text_of = |path: &str| all.iter().find(|file| file.path == path).map(|file| file.text.as_str());
    let manifests: String = files().iter().filter(|f| f.path.ends_with("Cargo.toml")).map(|f| f.text.clone()).collect();
    let attributes: String =
        all.iter().flat_map(|file| file.text.lines()).filter(|line| line.starts_with("#[path")).collect();
    let declared_by_path = |path: &str| {
        let name = path.rsplit('/').next().unwrap_or_default();
        let end = path.split_once('/').map_or(path, |(_, end)| end);
        let is_fuzz_target = |inside: &str| manifests.contains(&format!("path = \"{inside}\""));
        manifests.contains(&format!("{end}\""))
            || path.strip_prefix("tests/unit/fuzz/guided/").is_some_and(is_fuzz_target)
            || attributes.contains(&format!("{name}\"]"))
    };
    let mut wrong = Vec::new();
    for file in &all {
        let path = file.path.as_str();
        let (dir, name) = path.rsplit_once('/').unwrap_or(("", path));
        if matches!(name, "main.rs" | "lib.rs" | "build.rs") || declared_by_path(path) {
            continue;
        }
        let (home, module) = match name {
            "mod.rs" => dir.rsplit_once('/').unwrap_or(("", dir)),
            _ => (dir, name.trim_end_matches(".rs")),
        };
        let roots = ["/mod.rs", ".rs", "/lib.rs", "/main.rs", "/with_kafka.rs", "/with_tools.rs"];
        let parents = roots.map(|end| format!("{home}{end}"));
        let line = format!("mod {module};");
        let declares = |text: &str| text.lines().any(|l| l.trim_start_matches("pub ").ends_with(&line));
        if !parents.iter().filter_map(|parent| text_of(parent)).any(declares) {
            wrong.push(format!("{path}: no module declares it with `{line}`"));
        }
    }
    none(&wrong, "declare the file in the module above it, or delete it");
}

#[test]
fn the_top_level_has_only_known_entries() {
    let mut wrong = Vec::new();
    let known: BTreeSet<&str> = TOP_LEVEL.into_iter().collect();
    for entry in std::fs::read_dir(root()).expect("the root") {
        let name = entry.expect("an entry").file_name().to_string_lossy().into_owned();
        if !known.contains(name.as_str()) && !name.starts_with('.') && name != "target" {
            wrong.push(name);
        }
    }
    none(&wrong, "put it into an existing directory");
}

#[test]
fn every_key_has_its_row() {
    let mut wrong = Vec::new();
    let table = std::fs::read_to_string(root().join("src/api/mod.rs")).expect("the table");
    let start = table.find("\ntable! {").expect("the one table of keys");
    let rows = &table[start..];
    let rows = &rows[..rows.find("\n}").expect("its end")];
    for file in rust().iter().filter(|file| file.path.starts_with("src/api/")) {
        let module = file.path.trim_start_matches("src/api/").split('/').next().unwrap_or_default();
        let module = module.trim_end_matches(".rs");
        let in_table = rows.split(|c: char| !c.is_alphanumeric() && c != '_').any(|word| word == module);
        if file.text.lines().any(|line| line.starts_with("impl") && line.contains(" Api for ")) && !in_table {
            wrong.push(format!("{}: a key without a row in the table", file.path));
        }
    }
    none(&wrong, "add the row to table! in src/api/mod.rs");
}
