//! The broker is made of components with private state, and `Broker` only routes between them.

use crate::none;
use crate::tree::{File, code, rust};

/// The only files with an `impl Broker`.
const ROUTING: [&str; 5] = [
    "src/broker/events.rs",
    "src/broker/inputs.rs",
    "src/broker/mod.rs",
    "src/broker/publish.rs",
    "src/broker/timers.rs",
];

/// The starts of the paths that define how a delayed operation continues, which it does with the whole broker.
const CONTINUATIONS: [&str; 3] = ["src/broker/continuation.rs", "src/broker/procedures/", "src/broker/purgatory.rs"];

const COMPONENTS: [&str; 31] = [
    "Backups",
    "BrokerLifecycle",
    "ClientMetricsManager",
    "Clients",
    "Connection",
    "Connections",
    "ControllerChannel",
    "CoordinatorRuntime",
    "DeadLetterWriter",
    "EndOffsetWaiters",
    "FollowerFetchSessions",
    "GroupCoordinator",
    "HealthReporter",
    "LagSearches",
    "LagTimes",
    "LeadershipChecks",
    "MetadataLog",
    "Mirrors",
    "PeerAddresses",
    "Persister",
    "Purgatory",
    "RemoteLogManager",
    "Repairs",
    "ReplicaFetcher",
    "ReplicaManager",
    "ShareCoordinator",
    "SharePartitionManager",
    "StepAside",
    "TxnCoordinator",
    "TxnPeers",
    "UsageReporter",
];

/// The components of the controller and of the storage manager, each with its directory.
const INNER_COMPONENTS: [(&str, &str); 7] = [
    ("Background", "src/storage/wal/"),
    ("Elections", "src/meta/controller/elect/"),
    ("Healer", "src/meta/controller/heal/"),
    ("Moves", "src/storage/moves/"),
    ("Observer", "src/meta/controller/observer/"),
    ("Scrubber", "src/storage/scrub/"),
    ("WriteAheadLog", "src/storage/wal/"),
];

/// The core's files, without comments, strings and unit tests.
fn core_sources() -> Vec<File> {
    let files = rust().into_iter().filter(|file| file.path.starts_with("src/") && !file.path.contains("/tests"));
    let product = |text: &str| code(text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default());
    files.map(|file| File { text: product(&file.text), path: file.path }).collect()
}

fn has_components(file: &File) -> bool {
    file.path.starts_with("src/broker/") || file.path.starts_with("src/mirror/")
}

#[test]
fn components_poll_no_futures() {
    let polls = |file: &File| {
        has_components(file) && ["Waker", "poll_fn", "task::Poll"].iter().any(|word| file.text.contains(word))
    };
    let wrong: Vec<String> = core_sources().into_iter().filter(polls).map(|file| file.path).collect();
    none(&wrong, "write a state machine, or a job that the driver runs");
}

#[test]
fn broker_only_routes() {
    let wrong: Vec<String> = core_sources()
        .into_iter()
        .filter(|file| file.text.contains("impl Broker {") && !ROUTING.contains(&file.path.as_str()))
        .map(|file| format!("{}: has an `impl Broker`", file.path))
        .collect();
    none(&wrong, "add the method to the component that owns the state");
}

#[test]
fn components_do_not_see_the_broker() {
    let is_exempt = |path: &str| ROUTING.contains(&path) || CONTINUATIONS.iter().any(|start| path.starts_with(start));
    let wrong: Vec<String> = core_sources()
        .into_iter()
        .filter(|file| has_components(file) && !is_exempt(&file.path))
        .filter(|file| {
            file.text
                .replace("&mut ", "&")
                .split("&Broker")
                .skip(1)
                .any(|rest| !rest.starts_with(char::is_alphanumeric))
        })
        .map(|file| format!("{}: takes a reference to the Broker", file.path))
        .collect();
    none(&wrong, "take a Cx, and emit an Event for other components to act on");
}

#[test]
fn inner_components_do_not_see_their_owner() {
    let is_inner = |file: &File| INNER_COMPONENTS.iter().any(|(_, dir)| file.path.starts_with(dir));
    let names_owner = |file: &File| {
        file.text.split(|c: char| !c.is_alphanumeric()).any(|word| ["Controller", "StorageManager"].contains(&word))
    };
    let wrong: Vec<String> =
        core_sources().into_iter().filter(|file| is_inner(file) && names_owner(file)).map(|file| file.path).collect();
    none(&wrong, "take the owner's context");
}

#[test]
fn components_keep_their_state_private() {
    let files = core_sources();
    let mut wrong = Vec::new();
    for (name, dir) in COMPONENTS.map(|name| (name, "")).into_iter().chain(INNER_COMPONENTS) {
        let starts = [format!("struct {name} {{"), format!("struct {name}<")];
        let find = |file: &File| starts.iter().find_map(|start| file.text.find(start));
        let mut definitions =
            files.iter().filter(|file| if dir.is_empty() { has_components(file) } else { file.path.starts_with(dir) });
        let (file, at) = definitions.find_map(|file| Some((file, find(file)?))).unwrap_or_else(|| panic!("no {name}"));
        // In a component's directory, `pub(super)` reaches the component's other files. Elsewhere it reaches further.
        let has_own_directory = name == "CoordinatorRuntime";
        for field in file.text[at..].lines().skip(1).take_while(|line| *line != "}").map(str::trim) {
            if field.split([' ', '(']).next() == Some("pub") && !(has_own_directory && field.starts_with("pub(super)"))
            {
                wrong.push(format!("{}: {name} shares `{field}`", file.path));
            }
        }
    }
    none(&wrong, "make the field private, and give the component a method");
}

#[test]
fn there_is_one_append_path() {
    const WRITERS: [&str; 4] = [
        "src/broker/replica_manager/append.rs",
        // Copies what a leader has appended.
        "src/broker/replica_manager/follower.rs",
        // The metadata log is replicated by Raft.
        "src/broker/metadata_log/",
        // Executes the effect.
        "src/storage/",
    ];
    let wrong: Vec<String> = core_sources()
        .into_iter()
        .filter(|file| file.text.contains("Effect::Append") && !WRITERS.iter().any(|path| file.path.starts_with(path)))
        .map(|file| format!("{}: appends to a log by itself", file.path))
        .collect();
    none(&wrong, "append through the ReplicaManager");
}
