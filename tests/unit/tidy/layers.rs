//! In `src` and `daemon/src`, imports only go down. The layers are read from the table in
//! each `lib.rs`, so that it stays true.
//! In `cli/src`, front ends import libraries, and libraries know no terminal. The client has layers of its own.

use crate::none;
use crate::tree::{File, code, root, rust};
use std::collections::{BTreeMap, BTreeSet};

/// A crate with a table of layers, and its rules for imports within a layer.
struct Layered {
    source: &'static str,
    /// The layer of the state machines, which do not import each other.
    machines: Option<u32>,
    allows_cycles: bool,
}

const CORE: Layered = Layered { source: "src/", machines: Some(3), allows_cycles: true };
const DAEMON: Layered = Layered { source: "daemon/src/", machines: None, allows_cycles: false };

/// The modules of `cli/src` that every other may import, and that import only each other.
const CLI_BASE: [&str; 13] = [
    "diff", "failure", "loss", "password", "pattern", "report", "safety", "shell", "signal", "stall", "time", "units",
    "wait",
];

/// The other modules of `cli/src`, each with the modules that it may import.
const CLI_IMPORTS: [(&str, &str); 14] = [
    ("client", ""),
    ("log_files", "client"),
    ("push", "client"),
    ("resources", "client"),
    ("playground", "client"),
    ("output", "client log_files"),
    ("input", "client output"),
    ("args", "client output"),
    ("fleet", "client"),
    ("target", "client fleet"),
    ("perf", "client"),
    ("web", "client output target"),
    ("cmd", "args client fleet input output perf playground push resources target web"),
    ("scripts", "args client cmd fleet input output perf target"),
];

/// The layers of `cli/src/client`, from the lowest.
const CLIENT_LAYERS: [&str; 4] = ["connection", "records", "admin", "procedures"];

/// Code that uses the terminal or parses the command line. A module that may not import `output` has none.
const TERMINAL: [&str; 9] =
    ["print!", "println!", "io::stdin", "io::stdout", "io::stderr", "IsTerminal", "clap::", "indicatif::", "ratatui::"];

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

/// The rules that the files of a crate break.
fn violations(rules: &Layered, layers: &BTreeMap<String, u32>, files: &[File]) -> Vec<String> {
    let source = rules.source;
    let mut wrong = Vec::new();
    let mut within_layers = BTreeSet::new();
    for File { path, text } in files.iter().filter(|file| file.path.starts_with(source)) {
        let module = module(source, path);
        let mut imports = named(&code(text));
        let Some(module) = module else { continue };
        let Some(layer) = layers.get(module) else {
            wrong.push(format!("{path}: the module {module} has no layer in {source}lib.rs"));
            continue;
        };
        imports.remove(module);
        for other in imports {
            let Some(other_layer) = layers.get(&other) else { continue };
            if other_layer > layer || (other_layer == layer && rules.machines == Some(*layer)) {
                wrong.push(format!("{path}: {module} (layer {layer}) imports {other} (layer {other_layer})"));
            } else if other_layer == layer && !rules.allows_cycles {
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
    let wrong = [CORE, DAEMON].map(|rules| violations(&rules, &layers(rules.source), &files)).concat();
    none(&wrong, "move the code down a layer, or let the caller pass what is needed");
}

#[test]
fn broken_layers_are_found() {
    let rules = Layered { source: "", machines: Some(1), allows_cycles: false };
    let layers = [("a", 0), ("b", 0), ("c", 0), ("m", 1), ("n", 1)].map(|(name, layer)| (name.to_owned(), layer));
    let layers: BTreeMap<String, u32> = layers.into();
    for (path, text, expected) in [
        ("m.rs", "use crate::{a, m::X};", ""),
        ("a.rs", "use crate::m;", "a.rs: a (layer 0) imports m (layer 1)"),
        ("m.rs", "use crate::n;", "m.rs: m (layer 1) imports n (layer 1)"),
        ("c.rs", "use crate::a;", "a imports b in a cycle; b imports c in a cycle; c imports a in a cycle"),
        ("x.rs", "", "x.rs: the module x has no layer in lib.rs"),
    ] {
        let files = [("a/x.rs", "use crate::b;"), ("b/x.rs", "use crate::c;"), (path, text)];
        let files = files.map(|(path, text)| File { path: path.to_owned(), text: text.to_owned() });
        assert_eq!(violations(&rules, &layers, &files).join("; "), expected);
    }
}

/// The rules that `code` breaks in a module of `cli/src`.
fn cli_violations(module: &str, code: &str) -> Vec<String> {
    let row = |name: &str| CLI_IMPORTS.iter().find(|row| row.0 == name).map(|row| row.1);
    let Some(allowed) = row(module).or(CLI_BASE.contains(&module).then_some("")) else {
        return vec![format!("the module {module} is not in tests/unit/tidy/layers.rs")];
    };
    let may_import = |other: &str| other == module || allowed.split(' ').any(|name| name == other);
    let imports = named(code).into_iter().filter(|other| row(other).is_some() && !may_import(other));
    let banned: &[&str] = match module {
        "output" => &DATA_SOURCES,
        _ if may_import("output") => &[],
        _ => &TERMINAL,
    };
    let uses = banned.iter().filter(|word| code.contains(**word)).map(|word| format!("{module} uses {word}"));
    imports.map(|other| format!("{module} imports {other}")).chain(uses).collect()
}

#[test]
fn the_cli_keeps_its_layers() {
    let mut wrong = Vec::new();
    for file in rust() {
        let Some(module) = module("cli/src/", &file.path) else { continue };
        wrong.extend(cli_violations(module, &code(&file.text)).iter().map(|rule| format!("{}: {rule}", file.path)));
    }
    none(&wrong, "return a value or take a Reporter in the library, and print in the front end");
}

#[test]
fn broken_cli_layers_are_found() {
    assert_eq!(module("cli/src/", "cli/src/client/admin/mod.rs"), Some("client"));
    for (module, code, expected) in [
        ("client", "use crate::{client::Kafka, failure::Failure};", ""),
        ("client", "use crate::output::Ui; eprintln!();", "client imports output; client uses println!"),
        ("failure", "use crate::output::Ui;", "failure imports output"),
        ("fleet", "crate::scripts::dispatch()", "fleet imports scripts"),
        ("perf", "use crate::output::Ui;", "perf imports output"),
        ("output", "use crate::client::Kafka;", "output uses Kafka"),
        ("other", "", "the module other is not in tests/unit/tidy/layers.rs"),
    ] {
        assert_eq!(cli_violations(module, code).join("; "), expected);
    }
}

/// Whether a line opens an `impl` block of `Kafka`, with or without a trait.
fn implements_kafka(line: &str) -> bool {
    let header = line.split('{').next().unwrap_or_default().trim();
    let is_impl = header.starts_with("impl ") || header.starts_with("impl<");
    is_impl && header.rsplit([' ', ':']).next() == Some("Kafka")
}

/// The rules of the client's layers that `code` breaks in a file of `cli/src`.
fn client_violations(path: &str, code: &str) -> Vec<String> {
    let layer = module("client/", path);
    let mut wrong = Vec::new();
    if layer != Some("connection") && code.lines().any(implements_kafka) {
        wrong.push("implements Kafka outside the connection layer".to_owned());
    }

    let Some(layer) = layer else { return wrong };
    match CLIENT_LAYERS.iter().position(|name| *name == layer) {
        Some(rank) => {
            // `named` finds the layers once their parent is spelled as the root.
            let relative = code.replace("crate::", "").replace("super::super::", "client::");
            let parent = relative.replace("client::super::", "client::").replace("super::", "client::");
            let imports = named(&parent.replace("client::", "crate::"));
            let higher = CLIENT_LAYERS[rank + 1..].iter().filter(|other| imports.contains(**other));
            wrong.extend(higher.map(|other| format!("{layer} imports {other}")));
        }
        None if layer != "mod" => wrong.push(format!("{layer} is in no layer")),
        None if code.contains("use ") => wrong.push("an import here hides the layer of an item".to_owned()),
        None => {}
    }
    wrong
}

#[test]
fn the_client_keeps_its_layers() {
    let mut wrong = Vec::new();
    for file in rust() {
        let Some(path) = file.path.strip_prefix("cli/src/") else { continue };
        wrong.extend(client_violations(path, &code(&file.text)).iter().map(|rule| format!("{}: {rule}", file.path)));
    }
    none(&wrong, "write a function that takes the client, in a layer that may import all that it needs");
}

#[test]
fn broken_client_layers_are_found() {
    for (path, code, expected) in [
        ("client/admin/a.rs", "use crate::client::{admin::A, records::B}; kq::client::procedures::f();", ""),
        ("client/admin/a.rs", "use crate::client::{records::A, procedures::B};", "admin imports procedures"),
        ("client/connection/mod.rs", "use super::records::A;", "connection imports records"),
        ("client/records/a/b.rs", "super::super::super::admin::f();", "records imports admin"),
        ("client/connection/a.rs", "impl Kafka {", ""),
        ("client/admin/a.rs", "impl Kafka {", "implements Kafka outside the connection layer"),
        ("cmd/a.rs", "impl A for connection::Kafka {}", "implements Kafka outside the connection layer"),
        ("client/a.rs", "", "a is in no layer"),
        ("client/mod.rs", "pub use admin::A;", "an import here hides the layer of an item"),
    ] {
        assert_eq!(client_violations(path, code).join("; "), expected);
    }
}

#[test]
fn the_table_can_be_read() {
    assert_eq!(layers(DAEMON.source).get("event_loop"), Some(&5));
    let layers = layers(CORE.source);
    assert_eq!(layers.get("client"), Some(&6));
    assert_eq!(layers.get("replica"), Some(&3));
    assert_eq!(layers.get("error"), Some(&0));
    assert!(layers.len() >= 17, "{layers:?}");
    let modules =
        named("use crate::wire::{Field, Str};\nuse crate::{\n error::X,\n log,\n};\ncrate::types::A; $crate::wire");
    assert_eq!(modules.into_iter().collect::<Vec<_>>(), ["error", "log", "types", "wire"]);
}
