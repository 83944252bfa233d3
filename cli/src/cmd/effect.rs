//! What a command line does to a cluster, as far as the rules for all commands depend on it.

use clap::ArgMatches;

/// The last words of the commands that change nothing, or only add topics and records. Any other command alters, except for
/// those that [`Effect::of`] judges by their flags.
const HARMLESS: [&str; 20] = [
    "api-versions",
    "check",
    "describe",
    "diff",
    "doctor",
    "export",
    "find-hanging",
    "get",
    "health",
    "lag",
    "list",
    "logdirs",
    "offsets",
    "status",
    "top",
    "topic create",
    "verify",
    "bench consume",
    "bench e2e",
    "bench produce",
];

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Effect {
    /// The command prints a plan of changes.
    pub prints_plan: bool,
    /// The command may delete or alter something.
    pub alters: bool,
}

impl Effect {
    pub(crate) fn of(matches: &ArgMatches) -> Effect {
        let mut words = Vec::new();
        let mut arguments = matches;
        while let Some((name, inner)) = arguments.subcommand() {
            words.push(name);
            arguments = inner;
        }
        let path = words.join(" ");
        let has = |flag: &str| matches!(arguments.try_get_one::<bool>(flag), Ok(Some(true)));
        let only_plans = match path.as_str() {
            "broker decommission" | "group seek" | "topic move" => !(has("yes") || has("status")),
            "cluster heal" => arguments.get_raw("action").into_iter().flatten().all(|action| action == "status"),
            _ => has("dry_run"),
        };
        let prints_plan = match path.as_str() {
            "apply" | "diff" | "cluster rebalance" | "mirror failback" | "mirror switch" => true,
            "cluster heal" => false,
            "restore" => !has("list"),
            _ => only_plans,
        };
        let is_harmless = match path.as_str() {
            // A member moves its group's offsets, so that the group's real members miss those records.
            "console-consumer" => !arguments.contains_id("group") && !arguments.contains_id("queue"),
            "console-producer" => !has("tombstone"),
            "ui" => has("read_only"),
            _ => HARMLESS.iter().any(|end| path == *end || words.last() == Some(end)),
        };
        Effect { prints_plan, alters: !(is_harmless || only_plans || has("status") || has("list")) }
    }
}
