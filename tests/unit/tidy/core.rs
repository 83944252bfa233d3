//! The manifests of the core. It depends on nothing that opens a socket, runs tasks or reads a clock, and is optimized.

use crate::none;
use crate::tree::{crate_folders, root};

/// Crates, or name prefixes, that only the daemon and the CLI may use.
const IO_CRATES: [&str; 22] = [
    "async",
    "clap",
    "crossbeam",
    "futures",
    "getrandom",
    "httparse",
    "hyper",
    "indicatif",
    "libc",
    "mio",
    "nix",
    "openssh",
    "polling",
    "rand",
    "rayon",
    "reqwest",
    "rustix",
    "rustls",
    "signal-hook",
    "smol",
    "socket2",
    "tokio",
];

fn manifest(folder: &str) -> toml::Table {
    let text = std::fs::read_to_string(root().join(folder).join("Cargo.toml")).expect("the manifest");
    text.parse().expect("a manifest in TOML")
}

/// The folders of the core's manifests. The first crate's is the root.
fn core_folders() -> Vec<String> {
    [vec![String::new()], crate_folders("src/")].concat()
}

#[test]
fn the_core_depends_on_no_io_crate() {
    let mut wrong = Vec::new();
    for folder in core_folders() {
        for name in manifest(&folder)["dependencies"].as_table().expect("the dependencies").keys() {
            let matches = |start: &&str| name == *start || name.starts_with(&format!("{start}-"));
            if let Some(start) = IO_CRATES.iter().find(|start| matches(start)) {
                wrong.push(format!("{folder}Cargo.toml: depends on {name} ({start} is for the daemon and the CLI)"));
            }
        }
    }
    none(&wrong, "let the daemon or the CLI do it, and pass the result to the core");
}

/// A crate that the profile does not list is optimized only lightly.
#[test]
fn the_release_optimizes_every_crate_of_the_core() {
    let workspace = manifest("");
    let levels = &workspace["profile"]["release"]["package"];
    let mut wrong = Vec::new();
    for folder in core_folders() {
        let name = manifest(&folder)["package"]["name"].as_str().expect("a name").to_owned();
        if levels.get(&name).and_then(|settings| settings["opt-level"].as_integer()) != Some(3) {
            wrong.push(name);
        }
    }
    none(&wrong, "list the crate in [profile.release.package] and [profile.ci.package] of Cargo.toml");
}

/// The lints that keep I/O out of the core apply to it alone.
#[test]
fn each_member_has_its_own_lints() {
    for (path, must) in
        [(".clippy.toml", "std::time::Instant::now"), ("daemon/.clippy.toml", ""), ("cli/.clippy.toml", "")]
    {
        let text = std::fs::read_to_string(root().join(path)).unwrap_or_else(|_| panic!("{path} is missing"));
        let rules: toml::Table = text.parse().unwrap_or_else(|error| panic!("{path}: {error}"));
        assert!(text.contains(must), "{path} does not name {must}");
        let banned = rules["disallowed-methods"].as_array().map_or(0, Vec::len);
        assert_eq!(must.is_empty(), banned == 0, "{path}");
    }
}
