//! `kq schema`: the subjects and schemas of a schema registry.

mod check;
mod config;
mod delete;
mod diff;
mod get;
mod list;
mod register;

use super::{Ctx, perform};
use crate::args::{CommonArgs, RegistryArgs};
use crate::output::Ui;
use clap::Subcommand;
use kq_cli_base::failure::Failure;
use kq_client::records::registry::{Registry, SchemaChoice, parse_type, read_schema};
use kq_fleet::addressing;
use kq_registry::{Reference, Schema, SchemaType};
use std::path::PathBuf;

/// Subcommands of `kq schema`.
#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    #[command(alias = "ls")]
    List(list::Args),
    Get(get::Args),
    Register(register::Args),
    Check(check::Args),
    Diff(diff::Args),
    #[command(alias = "rm")]
    Delete(delete::Args),
    Config(config::Args),
}

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub(crate) fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::List(args) => {
                perform("schema.list", args.target.common.settings(), list::schema(), |ui| list::run(ui, ctx, &args))
            }
            Verb::Get(args) => {
                perform("schema.get", args.target.common.settings(), get::schema(), |ui| get::run(ui, ctx, &args))
            }
            Verb::Register(args) => {
                perform("schema.register", args.target.common.settings(), register::schema(), |ui| {
                    register::run(ui, ctx, &args)
                })
            }
            Verb::Check(args) => {
                perform("schema.check", args.target.common.settings(), check::schema(), |ui| check::run(ui, ctx, &args))
            }
            Verb::Diff(args) => {
                perform("schema.diff", args.target.common.settings(), diff::schema(), |ui| diff::run(ui, ctx, &args))
            }
            Verb::Delete(args) => perform("schema.delete", args.target.common.settings(), delete::schema(), |ui| {
                delete::run(ui, ctx, &args)
            }),
            Verb::Config(args) => perform("schema.config", args.target.common.settings(), config::schema(), |ui| {
                config::run(ui, ctx, &args)
            }),
        }
    }
}

/// The flags of every subcommand.
#[derive(clap::Args, Debug)]
struct TargetArgs {
    #[command(flatten)]
    registry: RegistryArgs,
    #[command(flatten)]
    common: CommonArgs,
}

impl TargetArgs {
    fn open(&self, ui: &Ui, ctx: &Ctx) -> Result<Registry, Failure> {
        let connect = self.registry.add_to(self.common.connect.clone());
        let settings =
            addressing::registry_settings(ui, &connect.sources(), self.common.timeout.get(), ctx.effect.alters)?;
        ctx.begin_plan(ui);
        Registry::required(&settings)
    }
}

/// A schema in a file.
#[derive(clap::Args, Debug)]
struct FileArgs {
    /// File with the schema, or - for standard input
    file: PathBuf,
    /// avro, json or protobuf [default: by the file's extension and text]
    #[arg(long = "type", value_name = "TYPE", value_parser = parse_type)]
    schema_type: Option<SchemaType>,
    /// A schema that this one uses, by its Avro name, import path or $ref; can be repeated
    #[arg(short = 'r', long = "reference", value_name = "NAME=SUBJECT[@VERSION]", value_parser = parse_reference)]
    references: Vec<(String, SchemaChoice)>,
    /// Ignore the order of JSON keys, Avro properties, and Protobuf imports and fields
    #[arg(long)]
    normalize: bool,
}

impl FileArgs {
    fn read(&self, registry: &Registry) -> Result<Schema, Failure> {
        let mut schema = read_schema(&self.file, self.schema_type)?;
        for (name, SchemaChoice { subject, version }) in &self.references {
            // Not every registry takes -1 for the latest version.
            let version = registry.version(subject, *version, false)?.version;
            schema.references.push(Reference { name: name.clone(), subject: subject.clone(), version });
        }
        Ok(schema)
    }
}

fn parse_reference(text: &str) -> Result<(String, SchemaChoice), String> {
    let (name, choice) =
        text.split_once('=').filter(|(name, _)| !name.is_empty()).ok_or("expected NAME=SUBJECT[@VERSION]")?;
    Ok((name.to_owned(), choice.parse()?))
}

fn parse_version(text: &str) -> Result<i32, String> {
    text.parse().ok().filter(|number| *number > 0).ok_or_else(|| "expected a number from 1".to_owned())
}
