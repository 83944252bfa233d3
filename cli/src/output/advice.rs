//! Adds the command's cluster to the commands that its messages advise, which would otherwise act on the default one.

/// The beginnings of the advised commands that act on the same cluster.
const COMMANDS: [&str; 14] = [
    "acl ",
    "broker ",
    "cluster heal",
    "cluster rebalance",
    "cluster rotate-",
    "cluster scale-",
    "config ",
    "group ",
    "quorum ",
    "quota ",
    "set-aside ",
    "topic ",
    "txn ",
    "user ",
];
const CLUSTER_FLAGS: [&str; 5] = ["-C", "--cluster", "-b", "--bootstrap-server", "--topology"];

/// Inserts `flag`, such as `-C prod`, into each command between backticks that names no cluster.
pub(crate) fn with_flag(text: &str, flag: &str) -> String {
    let parts = text.split('`').map(|part| match part.strip_prefix("kq ") {
        Some(command) if needs_flag(command) => format!("kq {flag} {command}"),
        _ => part.to_owned(),
    });
    parts.collect::<Vec<_>>().join("`")
}

fn needs_flag(command: &str) -> bool {
    COMMANDS.iter().any(|start| command.starts_with(start))
        && !command.split(' ').any(|word| CLUSTER_FLAGS.contains(&word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commands_for_the_default_cluster_get_the_flag() {
        assert_eq!(with_flag("run `kq topic alter t -r 3` now", "-C a"), "run `kq -C a topic alter t -r 3` now");
        for unchanged in ["`kq topic list -C b`", "`kq profile list`", "`kq resume`", "no command"] {
            assert_eq!(with_flag(unchanged, "-C a"), unchanged);
        }
    }
}
