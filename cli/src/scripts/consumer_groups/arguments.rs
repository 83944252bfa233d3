//! The command line, and the combinations of options that Kafka's tool rejects.

use super::errors::Abort;
use crate::output::printable;
use crate::scripts::options::ClusterOptions;
use clap::Parser;
use std::time::Duration;

const TIMEOUT_MS_DEFAULT: i64 = 30_000;
/// Kafka's timeouts are 32-bit.
const TIMEOUT_MS_MAX: i64 = i32::MAX as i64;

// Values are lists of strings because Kafka's tool treats a repeated or malformed value as a failed command, which has
// a different exit code from a usage error.
/// List, describe and delete consumer groups, and reset or delete their offsets
#[derive(Parser, Debug)]
#[command(name = "kafka-consumer-groups.sh", args_override_self = true)]
pub(crate) struct Arguments {
    #[command(flatten)]
    pub cluster: ClusterOptions,
    /// Give up after this many milliseconds [default: 30000]
    #[arg(long, value_name = "MS", allow_hyphen_values = true)]
    timeout: Vec<String>,

    /// Print the group ids
    #[arg(long, help_heading = "Actions")]
    pub list: bool,
    /// Print a group's offsets and lag, members or state
    #[arg(long, help_heading = "Actions")]
    pub describe: bool,
    /// Delete groups that have no members
    #[arg(long, help_heading = "Actions")]
    pub delete: bool,
    /// Delete one group's offsets for the given topics
    #[arg(long, help_heading = "Actions")]
    pub delete_offsets: bool,
    /// Move the offsets of groups that have no members
    #[arg(long, help_heading = "Actions")]
    reset_offsets: bool,
    /// Check a subscription pattern against RE2 syntax, without a broker
    #[arg(long, value_name = "REGEX", allow_hyphen_values = true, help_heading = "Actions")]
    pub validate_regex: Vec<String>,

    /// Select this group; repeatable
    #[arg(long = "group", value_name = "GROUP", allow_hyphen_values = true, help_heading = "Selection")]
    pub groups: Vec<String>,
    /// Select every consumer group
    #[arg(long, help_heading = "Selection")]
    pub all_groups: bool,
    /// Select this topic, or some of its partitions; repeatable
    #[arg(long = "topic", value_name = "TOPIC[:0,1]", allow_hyphen_values = true, help_heading = "Selection")]
    pub topics: Vec<String>,
    /// Select every partition for which the group has an offset
    #[arg(long, help_heading = "Selection")]
    pub all_topics: bool,

    /// With --describe: show offsets and lag (the default)
    #[arg(long, help_heading = "Output")]
    offsets: bool,
    /// With --describe: show the members
    #[arg(long, help_heading = "Output")]
    pub members: bool,
    /// With --describe: show the state. With --list: add the state, and filter by it if states are given
    #[arg(long, value_name = "STATE,...", help_heading = "Output")]
    pub state: Option<Option<String>>,
    /// With --list: add the type, and filter by it if types are given (classic, consumer)
    #[arg(long = "type", value_name = "TYPE,...", help_heading = "Output")]
    pub group_type: Option<Option<String>>,
    /// With --describe: add epochs and assignments
    #[arg(long, help_heading = "Output")]
    pub verbose: bool,

    /// Print the new offsets without committing them (the default)
    #[arg(long, help_heading = "Reset")]
    dry_run: bool,
    /// Commit the new offsets
    #[arg(long, help_heading = "Reset")]
    pub execute: bool,
    /// Print the new offsets as CSV, for --from-file
    #[arg(long, help_heading = "Reset")]
    pub export: bool,
    /// Move to the start of the log
    #[arg(long, help_heading = "Reset")]
    pub to_earliest: bool,
    /// Move to the end of the log
    #[arg(long, help_heading = "Reset")]
    pub to_latest: bool,
    /// Keep the committed offset, or move to the end of the log if there is none
    #[arg(long, help_heading = "Reset")]
    pub to_current: bool,
    /// Move to this offset
    #[arg(long, value_name = "OFFSET", allow_hyphen_values = true, help_heading = "Reset")]
    to_offset: Vec<String>,
    /// Move forward by N records, or back if N is negative
    #[arg(long, value_name = "N", allow_hyphen_values = true, help_heading = "Reset")]
    shift_by: Vec<String>,
    /// Move to the first record at or after this time, such as 2026-11-23T01:02:03.000 (UTC unless it has an offset)
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, help_heading = "Reset")]
    pub to_datetime: Vec<String>,
    /// Move to the first record that is at most this old, such as PT1H30M or P2D
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true, help_heading = "Reset")]
    pub by_duration: Vec<String>,
    /// Move to the offsets in a CSV file with the columns [GROUP,]TOPIC,PARTITION,OFFSET
    #[arg(long, value_name = "FILE", allow_hyphen_values = true, help_heading = "Reset")]
    pub from_file: Vec<String>,

    /// Has no effect; Kafka required it with --bootstrap-server before 0.10.1
    #[arg(long = "new-consumer", hide = true)]
    _new_consumer: bool,
    /// Words that belong to no option. Kafka's tool ignores them.
    #[arg(hide = true)]
    ignored: Vec<String>,
}

impl Arguments {
    /// Rejects options that are missing or that exclude each other.
    pub(crate) fn check(&self) -> Result<(), Abort> {
        let count = |flags: &[bool]| flags.iter().filter(|is_set| **is_set).count();
        let has_group = !self.groups.is_empty();
        let has_topic = !self.topics.is_empty();
        let validates = !self.validate_regex.is_empty();
        let has_cluster = self.cluster.bootstrap_server.is_some() || self.cluster.zookeeper.is_some();
        let actions =
            count(&[self.list, self.describe, self.delete, self.delete_offsets, self.reset_offsets, validates]);
        let valued = [&self.to_offset, &self.shift_by, &self.to_datetime, &self.by_duration, &self.from_file];
        let scenarios =
            count(&[self.to_earliest, self.to_latest, self.to_current]) + count(&valued.map(|all| !all.is_empty()));
        let needs_groups = self.describe || self.delete || self.reset_offsets;
        let views = count(&[self.offsets, self.members, self.state.is_some()]);
        let mistakes = [
            (
                actions != 1,
                "give exactly one of --list, --describe, --delete, --delete-offsets, --reset-offsets and \
                 --validate-regex",
            ),
            (!(has_cluster || validates), "--bootstrap-server must be specified"),
            (
                !self.describe && (self.offsets || self.members || self.verbose),
                "--offsets, --members and --verbose need --describe",
            ),
            (self.state.is_some() && !(self.describe || self.list), "--state needs --describe or --list"),
            (self.group_type.is_some() && !self.list, "--type needs --list"),
            (needs_groups && !(has_group || self.all_groups), "select groups with --group or --all-groups"),
            (has_group && self.all_groups, "--group cannot be combined with --all-groups"),
            (has_group && self.list, "--group cannot be combined with --list"),
            (has_topic && (self.list || self.describe), "--topic cannot be combined with --list or --describe"),
            (has_topic && self.delete, "--delete removes whole groups; use --delete-offsets with --topic"),
            (views > 1, "give at most one of --offsets, --members and --state"),
            (self.describe && matches!(self.state, Some(Some(_))), "--state takes no value with --describe"),
            (self.delete_offsets && !(has_group && has_topic), "--delete-offsets needs --group and --topic"),
            (self.reset_offsets && self.dry_run && self.execute, "--dry-run cannot be combined with --execute"),
            (
                self.reset_offsets && scenarios > 1,
                "give only one of the --to-* options, --shift-by, --by-duration and --from-file",
            ),
        ];
        match mistakes.into_iter().find(|(is_made, _)| *is_made) {
            Some((_, message)) => Err(Abort::Usage(message.into())),
            None => Ok(()),
        }
    }

    /// Warns about a command line that is valid but may not do what was intended.
    pub(crate) fn warn(&self) {
        for word in &self.ignored {
            eprintln!("WARN: ignoring `{}`, which belongs to no option", printable(word));
        }
        if self.reset_offsets && !(self.dry_run || self.execute) {
            eprintln!("WARN: No action will be performed as the --execute option is missing.");
        }
    }

    pub(crate) fn timeout(&self) -> Result<Duration, Abort> {
        let ms = number("timeout", single("timeout", &self.timeout)?)?.unwrap_or(TIMEOUT_MS_DEFAULT);
        Ok(Duration::from_millis(ms.clamp(0, TIMEOUT_MS_MAX).unsigned_abs()))
    }

    /// The value of `--to-offset`.
    pub(crate) fn target_offset(&self) -> Result<Option<i64>, Abort> {
        number("to-offset", self.to_offset.first().map(String::as_str))
    }

    /// The value of `--shift-by`.
    pub(crate) fn shift(&self) -> Result<Option<i64>, Abort> {
        number("shift-by", single("shift-by", &self.shift_by)?)
    }
}

/// Returns the value of an option that may be given at most once.
pub(crate) fn single<'a>(option: &str, values: &'a [String]) -> Result<Option<&'a str>, Abort> {
    if values.len() > 1 {
        return Err(Abort::Failed(format!("Found multiple arguments for option {option}, but you asked for only one")));
    }
    Ok(values.first().map(String::as_str))
}

fn number(option: &str, value: Option<&str>) -> Result<Option<i64>, Abort> {
    let Some(text) = value else { return Ok(None) };
    text.parse().map(Some).map_err(|_| Abort::Failed(format!("Cannot parse argument '{text}' of option {option}")))
}
