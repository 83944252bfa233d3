//! The flags that several `kq mirror` commands share.

use crate::args::key_value;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_cli_base::units::parse_size;
use kq_client::connection::Kafka;
use kq_client::procedures::mirror::source;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A mirror's settings.
#[derive(clap::Args, Debug)]
pub(crate) struct SettingArgs {
    /// Copy the topics whose whole name matches this Java regular expression [default: all]
    #[arg(long, value_name = "REGEX")]
    topics: Option<String>,
    /// Leave out these topics
    #[arg(long, value_name = "REGEX")]
    exclude_topics: Option<String>,
    /// Copy the offsets of these groups; '' for none [default: all]
    #[arg(long, value_name = "REGEX")]
    groups: Option<String>,
    /// Leave out these groups
    #[arg(long, value_name = "REGEX")]
    exclude_groups: Option<String>,
    /// Copy the source's ACLs; --acls=false stops that
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    acls: Option<bool>,
    /// Copy the SCRAM users of a kq source; --users=false stops that
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    users: Option<bool>,
    /// Limit the whole cluster to this many bytes per second, such as 50M; 0 for no limit
    #[arg(long, value_name = "SIZE", value_parser = parse_rate)]
    max_rate: Option<u64>,
    /// Set follow.log.start, quotas.enable, replication.factor, routine.trim.topics or sync.interval.ms; can be repeated
    #[arg(short = 'c', long = "config", value_name = "K=V")]
    configs: Vec<String>,
}

fn parse_rate(text: &str) -> Result<u64, String> {
    let rate = parse_size(text.strip_suffix("/s").unwrap_or(text)).ok_or("expected bytes per second, such as 50M")?;
    // A fraction of a byte must not turn into no limit.
    Ok(rate.ceil() as u64)
}

impl SettingArgs {
    /// The settings by name. `from` is the source's address.
    pub(crate) fn values(&self, from: Option<&str>) -> Result<BTreeMap<String, String>, Failure> {
        let mut values = BTreeMap::new();
        for text in &self.configs {
            let (name, value) = key_value("--config", text)?;
            values.insert(name.to_owned(), value.to_owned());
        }
        let flags = [
            (kq_config::declared!(Mirror, "bootstrap.servers"), from.map(str::to_owned)),
            (kq_config::declared!(Mirror, "topics.include"), self.topics.clone()),
            (kq_config::declared!(Mirror, "topics.exclude"), self.exclude_topics.clone()),
            (kq_config::declared!(Mirror, "groups.include"), self.groups.clone()),
            (kq_config::declared!(Mirror, "groups.exclude"), self.exclude_groups.clone()),
            (kq_config::declared!(Mirror, "acls.enable"), self.acls.map(|on| on.to_string())),
            (kq_config::declared!(Mirror, "users.enable"), self.users.map(|on| on.to_string())),
            (kq_config::declared!(Mirror, "max.bytes.per.second"), self.max_rate.map(|rate| rate.to_string())),
        ];
        values.extend(flags.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))));
        Ok(values)
    }
}

/// How this machine reaches the source of an existing mirror.
#[derive(clap::Args, Debug)]
pub(crate) struct SourceArgs {
    /// The source's bootstrap servers, as this machine reaches them [default: the mirror's]
    #[arg(long, value_name = "HOST:PORT")]
    pub from: Option<String>,
    /// Client settings for the source. The brokers never reveal those of the mirror
    #[arg(long, value_name = "FILE")]
    pub from_config: Option<PathBuf>,
}

/// Creates a client for the source, and prints the warnings about its settings.
pub(crate) fn source_client(
    ui: &Ui,
    servers: &str,
    config: Option<&Path>,
    timeout: Option<Duration>,
) -> Result<Kafka, Failure> {
    let client = source::client(servers, config, timeout)?;
    client.settings().warnings.iter().for_each(|warning| ui.warn(warning));
    Ok(client)
}
