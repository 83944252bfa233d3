//! Builds outside this workspace get neither its `[patch.crates-io]` nor, without `--locked`, its lock file.

use crate::none;
use crate::tree::{files, root};

/// The patched crates, and those whose use of them the replacements are written for.
const PINNED: [&str; 4] = ["async-net", "libgssapi", "rsasl", "zookeeper-client"];

/// A path would also make the checks in `daemon/src/zookeeper/patches.rs` pass in every workspace.
#[test]
fn kqd_takes_exact_versions_from_the_registry() {
    let manifest = |path: &str| -> toml::Table {
        std::fs::read_to_string(root().join(path)).expect("a manifest").parse().expect("a manifest in TOML")
    };
    let workspace = manifest("Cargo.toml");
    let daemon = manifest("daemon/Cargo.toml");

    let mut wrong = Vec::new();
    for name in PINNED {
        let declared = &workspace["workspace"]["dependencies"][name];
        let is_exact = declared["version"].as_str().is_some_and(|version| version.starts_with('='));
        let is_inherited = daemon["dependencies"][name].get("workspace").is_some();
        if !is_exact || !is_inherited || declared.get("path").is_some() {
            wrong.push(format!("Cargo.toml: {name} = {declared}"));
        }
    }
    none(&wrong, "give the crate a version that begins with `=` and no path, and let kqd inherit it");
}

#[test]
fn install_commands_use_the_lock_file() {
    let mut wrong = Vec::new();
    for file in files().iter().filter(|file| file.ending() == "md" || file.path.starts_with("config/")) {
        for (at, line) in file.text.lines().enumerate() {
            if line.contains("cargo install ") && !line.contains("--locked") {
                wrong.push(format!("{}:{}: {line}", file.path, at + 1));
            }
        }
    }
    none(&wrong, "add --locked");
}
