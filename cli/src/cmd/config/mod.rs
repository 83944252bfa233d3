//! `kq config`: dynamic settings of topics, brokers and groups.

mod change;
mod diff;
mod get;

use super::{Ctx, perform};
use clap::{Subcommand, ValueEnum};
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::Entity;

/// Subcommands of `kq config`.
#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    Get(get::Args),
    Set(change::SetArgs),
    Unset(change::UnsetArgs),
    Diff(diff::Args),
}

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub(crate) fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::Get(args) => {
                perform("config.get", args.common.settings(), get::schema(), |ui| get::run(ui, ctx, &args))
            }
            Verb::Set(args) => {
                perform("config.set", args.common.settings(), change::schema(), |ui| change::set(ui, ctx, &args))
            }
            Verb::Unset(args) => {
                perform("config.unset", args.common.settings(), change::schema(), |ui| change::unset(ui, ctx, &args))
            }
            Verb::Diff(args) => {
                perform("config.diff", args.common.settings(), diff::schema(), |ui| diff::run(ui, ctx, &args))
            }
        }
    }
}

/// Type of a config entity.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(crate) enum Kind {
    /// A topic
    Topic,
    /// One broker
    Broker,
    /// All brokers
    Cluster,
    /// A consumer group or a share group
    Group,
}

/// Arguments that select a config entity.
#[derive(clap::Args, Clone, Debug)]
pub(crate) struct EntityArgs {
    /// Entity type: topic, broker, cluster or group. Can also be given as the first argument
    #[arg(long, value_name = "KIND", value_enum, hide_possible_values = true)]
    entity: Option<Kind>,
    /// [topic|broker|cluster|group] NAME, followed by the command's arguments. cluster takes no name
    #[arg(value_name = "WORDS", required = true)]
    words: Vec<String>,
}

impl EntityArgs {
    /// Returns the entity type and the arguments after it.
    fn kind(&self) -> Result<(Kind, &[String]), Failure> {
        if let Some(kind) = self.entity {
            return Ok((kind, &self.words));
        }
        let (first, rest) = self
            .words
            .split_first()
            .ok_or_else(|| Failure::usage("missing entity type: expected topic, broker, cluster or group"))?;
        let kind = Kind::from_str(first, true).map_err(|_| {
            Failure::usage(format!("unknown entity type `{first}`: expected topic, broker, cluster or group"))
                .hint(format!("if this is a topic name, write `topic {first}`"))
        })?;
        Ok((kind, rest))
    }

    /// Returns the entity and the arguments after its name.
    fn entity(&self) -> Result<(Entity, &[String]), Failure> {
        let (kind, words) = self.kind()?;
        if kind == Kind::Cluster {
            return Ok((Entity::Cluster, words));
        }
        let missing = || {
            Failure::usage(format!(
                "no {} given",
                kind.to_possible_value().map_or_else(String::new, |v| v.get_name().into())
            ))
        };
        let (name, rest) = words.split_first().ok_or_else(missing)?;
        Ok((parse_entity(kind, name)?, rest))
    }
}

fn parse_entity(kind: Kind, name: &str) -> Result<Entity, Failure> {
    match kind {
        Kind::Topic => Ok(Entity::Topic(name.to_string())),
        Kind::Broker => match name.parse() {
            Ok(id) => Ok(Entity::Broker(id)),
            Err(_) => Err(Failure::usage(format!("`{name}` is not a broker id")).hint("see `kq broker list`")),
        },
        Kind::Cluster => Ok(Entity::Cluster),
        Kind::Group => Ok(Entity::Group(name.to_string())),
    }
}
