//! What a command line does to a cluster, as far as the rules for all commands depend on it.

use clap::ArgMatches;

/// The last words of the commands that change nothing, or only add topics and records. Any other command alters.
const HARMLESS: [&str; 24] = [
    "api-versions",
    "check",
    "console-consumer",
    "console-producer",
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
    "push",
    "status",
    "top",
    "topic create",
    "ui",
    "verify",
    "bench consume",
    "bench e2e",
    "bench produce",
];

/// The flags with which a member changes the settings of its share group.
const GROUP_FLAGS: [&str; 4] = ["delay", "ordering", "retry_backoff", "retry_backoff_max"];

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
        let sets_group = GROUP_FLAGS.iter().any(|flag| arguments.try_contains_id(flag).unwrap_or(false));
        let is_harmless = !sets_group && HARMLESS.iter().any(|end| path == *end || words.last() == Some(end));
        Effect { prints_plan, alters: !(is_harmless || only_plans || has("status") || has("list")) }
    }
}
