//! Cargo holds the layers between crates. Inside four large crates, imports only go down too. Their layers are read
//! from the table in each `lib.rs`, so that it stays true. The libraries of the CLI use no terminal.

use crate::none;
use crate::tree::{File, code, crate_folders, root, rust};
use std::collections::{BTreeMap, BTreeSet};

/// The folders of the crates that have a table of layers.
const LAYERED: [&str; 4] = ["src/", "daemon/src/", "cli/src/", "cli/src/client/"];

/// Code that uses the terminal. Only the front ends have any.
const TERMINAL: [&str; 6] = ["print!", "println!", "io::stdin", "io::stdout", "io::stderr", "IsTerminal"];

/// Code that reaches a broker or a file. `output` has none.
const DATA_SOURCES: [&str; 5] = ["Kafka", "Sampler", "std::fs", "kqd::input", "kq_connect"];

/// The layer of each module, from lines like ` 6  node  client      entry points`.
fn layers(source: &str) -> BTreeMap<String, u32> {
    let map = std::fs::read_to_string(root().join(source).join("lib.rs")).expect("the table");
    let mut layers = BTreeMap::new();
    for line in map.lines().filter_map(|line| line.strip_prefix("//!  ")) {
        let Some((layer, rest)) = line.split_once("  ") else { continue };
        let Ok(layer) = layer.trim().parse::<u32>() else { continue };
        let names = rest.split("   ").next().unwrap_or_default();
        layers.extend(names.split_whitespace().map(|name| (name.to_owned(), layer)));
    }
    layers
}

/// The top-level module of a file under `source`: its first directory, or its own name.
fn module<'a>(source: &str, path: &'a str) -> Option<&'a str> {
    let inside = path.strip_prefix(source)?;
    let module = inside.split('/').next()?;
    Some(module.strip_suffix(".rs").unwrap_or(module)).filter(|module| !["lib", "main"].contains(module))
}

/// The modules that a text names as `crate::module` or in `crate::{module, …}`.
fn named(code: &str) -> BTreeSet<String> {
    let ident = |text: &str| text.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect::<String>();
    let mut modules = BTreeSet::new();
    for (at, start) in code.match_indices("crate::") {
        if code[..at].ends_with(['$', ':']) {
            continue;
        }
        let rest = &code[at + start.len()..];
        match rest.strip_prefix('{') {
            None => {
                modules.insert(ident(rest));
            }
            Some(group) => {
                let mut depth = 0;
                let mut begins = true;
                for (at, c) in group.char_indices() {
                    match c {
                        '{' => depth += 1,
                        '}' if depth == 0 => break,
                        '}' => depth -= 1,
                        ',' if depth == 0 => begins = true,
                        c if begins && !c.is_whitespace() => {
                            modules.insert(ident(&group[at..]));
                            begins = false;
                        }
                        _ => {}
                    }
                }
            }
        }
    }
    modules
}

/// Whether a chain of imports leads from one module to another.
fn reaches(imports: &BTreeSet<(String, String)>, from: &str, to: &str) -> bool {
    let mut seen = BTreeSet::new();
    let mut pending = vec![from];
    while let Some(module) = pending.pop() {
        if seen.insert(module) {
            pending.extend(imports.iter().filter(|import| import.0 == module).map(|import| import.1.as_str()));
        }
    }
    seen.contains(to)
}

/// Spells the paths that reach the crate's root through `super` with `crate`.
fn from_root(inside: &str, code: &str) -> String {
    let depth = inside.trim_end_matches("/mod.rs").split('/').count();
    code.replace(&"super::".repeat(depth), "crate::")
}

/// The rules that the files of the crate in `source` break.
fn violations(source: &str, layers: &BTreeMap<String, u32>, files: &[&File]) -> Vec<String> {
    let mut wrong = Vec::new();
    let mut within_layers = BTreeSet::new();
    for File { path, text } in files {
        let Some(module) = module(source, path) else { continue };
        let Some(layer) = layers.get(module) else {
            wrong.push(format!("{path}: the module {module} has no layer in {source}lib.rs"));
            continue;
        };
        let mut imports = named(&from_root(&path[source.len()..], &code(text)));
        imports.remove(module);
        for other in imports {
            let Some(other_layer) = layers.get(&other) else { continue };
            if other_layer > layer {
                wrong.push(format!("{path}: {module} (layer {layer}) imports {other} (layer {other_layer})"));
            } else if other_layer == layer {
                within_layers.insert((module.to_owned(), other));
            }
        }
    }
    for (module, other) in &within_layers {
        if reaches(&within_layers, other, module) {
            wrong.push(format!("{source}{module} imports {other} in a cycle"));
        }
    }
    wrong
}

#[test]
fn imports_only_go_down() {
    let files = rust();
    let mut wrong = Vec::new();
    for source in LAYERED {
        let other_crates = crate_folders(source);
        let is_own = |file: &&File| !other_crates.iter().any(|folder| file.path.starts_with(folder));
        let own: Vec<&File> = files.iter().filter(is_own).collect();
        wrong.extend(violations(source, &layers(source), &own));
    }
    none(&wrong, "move the code down a layer, or let the caller pass what is needed");
}

#[test]
fn broken_layers_are_found() {
    let layers = [("a", 0), ("b", 0), ("c", 0), ("m", 1)].map(|(name, layer)| (name.to_owned(), layer));
    let layers: BTreeMap<String, u32> = layers.into();
    for (path, text, expected) in [
        ("m.rs", "use crate::{a, m::X};", ""),
        ("a.rs", "use crate::m;", "a.rs: a (layer 0) imports m (layer 1)"),
        ("a/mod.rs", "use super::m::X;", "a/mod.rs: a (layer 0) imports m (layer 1)"),
        ("a/y.rs", "use super::m::X;", ""),
        ("a/y.rs", "super::super::m::f();", "a/y.rs: a (layer 0) imports m (layer 1)"),
        ("c.rs", "use crate::a;", "a imports b in a cycle; b imports c in a cycle; c imports a in a cycle"),
        ("x.rs", "", "x.rs: the module x has no layer in lib.rs"),
    ] {
        let files = [("a/x.rs", "use crate::b;"), ("b/x.rs", "use crate::c;"), (path, text)];
        let files = files.map(|(path, text)| File { path: path.to_owned(), text: text.to_owned() });
        assert_eq!(violations("", &layers, &files.each_ref()).join("; "), expected);
    }
}

#[test]
fn only_front_ends_print_and_output_reads_nothing() {
    let libraries = crate_folders("cli/src/");
    let mut wrong = Vec::new();
    for file in rust() {
        let banned: &[&str] = if libraries.iter().any(|folder| file.path.starts_with(folder)) {
            &TERMINAL
        } else if file.path.starts_with("cli/src/output/") {
            &DATA_SOURCES
        } else {
            continue;
        };
        let text = code(file.text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default());
        let found = banned.iter().filter(|word| text.contains(**word));
        wrong.extend(found.map(|word| format!("{}: uses {word}", file.path)));
    }
    none(&wrong, "return a value or take a Reporter in the library, and print in the front end");
}

/// Whether a line opens an `impl` block of `Kafka`, with or without a trait.
fn implements_kafka(line: &str) -> bool {
    let header = line.split('{').next().unwrap_or_default().trim();
    let is_impl = header.starts_with("impl ") || header.starts_with("impl<");
    is_impl && header.rsplit([' ', ':']).next() == Some("Kafka")
}

#[test]
fn only_the_connection_layer_has_methods_of_kafka() {
    assert!(implements_kafka("impl Kafka {") && implements_kafka("impl A for connection::Kafka {}"));
    let is_elsewhere = |path: &str| path.starts_with("cli/src/") && !path.starts_with("cli/src/client/connection/");
    let wrong: Vec<String> = rust()
        .into_iter()
        .filter(|file| is_elsewhere(&file.path) && code(&file.text).lines().any(implements_kafka))
        .map(|file| file.path)
        .collect();
    none(&wrong, "write a function that takes the client, in a layer that may import all that it needs");
}

#[test]
fn the_table_can_be_read() {
    assert_eq!(layers("daemon/src/").get("event_loop"), Some(&5));
    assert_eq!(layers("src/").get("mirror"), Some(&2));
    assert_eq!(layers("src/").len(), 5);
    let modules =
        named("use crate::wire::{Field, Str};\nuse crate::{\n error::X,\n log,\n};\ncrate::types::A; $crate::wire");
    assert_eq!(modules.into_iter().collect::<Vec<_>>(), ["error", "log", "types", "wire"]);
}
