//! `kq profile`: named clusters, so that `-b` can be omitted.

use super::{Ctx, perform};
use crate::args::{ConnectArgs, OutputArgs, key_value};
use crate::output::{Column, OutputSchema, Ui};
use clap::Subcommand;
use kq_cli_base::failure::Failure;
use kq_client::connection::profile::{Profile, Profiles, path, shown_value};
use kq_client::connection::{Settings, check_name, known_settings, parse_seeds, read_client_config};
use kq_config::client;
use serde_json::json;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// Subcommands of `kq profile`.
#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    /// Create or replace a profile. It becomes the current one if there is none
    #[command(after_help = "Examples:\n  kq profile create prod -b kq1:9092,kq2:9092 -X client.id=ops\n  \
        kq profile create secure -b kq1:9093 --command-config client.properties")]
    Create {
        /// Profile name
        name: String,
        /// Comma-separated bootstrap brokers
        #[arg(short = 'b', long = "bootstrap-server", value_name = "HOST:PORT")]
        bootstrap_server: Option<String>,
        /// Set a client setting by its Kafka name; can be repeated
        #[arg(short = 'X', value_name = "K=V")]
        settings: Vec<String>,
        /// Copy the client settings from a Kafka properties file. Unlike -X, this keeps passwords out of the process
        /// list
        #[arg(long, value_name = "FILE")]
        command_config: Option<PathBuf>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Make a profile the current one
    Use {
        /// Profile name
        name: String,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// List profiles
    #[command(alias = "ls")]
    List {
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Print a profile's settings, or all effective settings and their sources
    Print {
        /// Profile name [default: the current profile]
        name: Option<String>,
        /// Print every effective setting and its source
        #[arg(long)]
        resolved: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Open the profiles file in $EDITOR
    Edit {
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Delete a profile
    #[command(alias = "rm")]
    Delete {
        /// Profile name
        name: String,
        #[command(flatten)]
        output: OutputArgs,
    },
}

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub(crate) fn run(self, _ctx: &Ctx) -> u8 {
        match self {
            Verb::Create { name, bootstrap_server, settings, command_config, output } => {
                perform("profile.create", output.settings(), OutputSchema::None, |ui| {
                    create(ui, &name, bootstrap_server, &settings, command_config.as_deref())
                })
            }
            Verb::Use { name, output } => {
                perform("profile.use", output.settings(), OutputSchema::None, |ui| choose(ui, &name))
            }
            Verb::List { output } => perform("profile.list", output.settings(), OutputSchema::rows(COLUMNS), list),
            Verb::Print { name, resolved: false, output } => {
                perform("profile.print", output.settings(), OutputSchema::rows(COLUMNS), |ui| print(ui, name))
            }
            Verb::Print { name, resolved: true, output } => {
                perform("profile.print", output.settings(), OutputSchema::rows(RESOLVED), |ui| print_resolved(ui, name))
            }
            Verb::Edit { output } => perform("profile.edit", output.settings(), OutputSchema::None, edit),
            Verb::Delete { name, output } => {
                perform("profile.delete", output.settings(), OutputSchema::None, |ui| delete(ui, &name))
            }
        }
    }
}

type Listed = (String, Profile, bool);

const COLUMNS: &[Column<Listed>] = &[
    Column::new("name", "string: profile name", |r| json!(r.0)),
    Column::new("current", "boolean: whether this is the current profile", |r| json!(r.2)),
    Column::new("bootstrap_server", "string or null: bootstrap brokers", |r| json!(r.1.bootstrap_server)),
    Column::wide("settings", "object: client settings by Kafka name", |r| json!(r.1.shown_settings())),
];

struct Resolved {
    name: &'static str,
    value: String,
    from: String,
}

const RESOLVED: &[Column<Resolved>] = &[
    Column::new("name", "string: client setting name", |r| json!(r.name)),
    Column::new("value", "string: effective value", |r| json!(shown_value(r.name, &r.value))),
    Column::new("origin", "string: flag, -X, env, profile, file, or default", |r| json!(r.from)),
];

fn create(
    ui: &mut Ui,
    name: &str,
    servers: Option<String>,
    settings: &[String],
    file: Option<&Path>,
) -> Result<(), Failure> {
    let mut profile = Profile::default();
    for entry in file.map(read_client_config).transpose()?.unwrap_or_default() {
        let warning = client::warning(&entry.key);
        if client::is_known(&entry.key) {
            profile.set(&entry.key, &entry.value);
        } else if client::suggestion(&entry.key) == Some(kq_config::declared!(Client, "security.protocol")) {
            // Without this setting, the profile would connect in plaintext.
            return Err(Failure::usage(warning.unwrap_or_default()));
        }
        warning.iter().for_each(|warning| ui.warn(warning));
    }
    for text in settings {
        let (key, value) = key_value("-X", text)?;
        check_name(key)?;
        client::warning(key).iter().for_each(|warning| ui.warn(warning));
        profile.set(key, value);
    }
    let configured = profile.settings.remove(kq_config::declared!(Client, "bootstrap.servers"));
    profile.bootstrap_server = servers.or(configured);
    if let Some(servers) = &profile.bootstrap_server {
        parse_seeds(servers)?;
    }
    let mut profiles = Profiles::load()?;
    profiles.profiles.insert(name.to_string(), profile);
    let current = profiles.current.get_or_insert_with(|| name.to_string()).clone();
    profiles.save()?;
    let next = if current == name {
        "it is now the current profile".into()
    } else {
        format!("switch to it with `kq profile use {name}`")
    };
    ui.note(format!("profile {name} written to {}; {next}", path().display()));
    Ok(())
}

fn choose(ui: &mut Ui, name: &str) -> Result<(), Failure> {
    let mut profiles = Profiles::load()?;
    if !profiles.profiles.contains_key(name) {
        return Err(profiles.unknown(name));
    }
    profiles.current = Some(name.to_string());
    profiles.save()?;
    ui.note(format!("switched to profile {name}"));
    Ok(())
}

fn list(ui: &mut Ui) -> Result<(), Failure> {
    let profiles = Profiles::load()?;
    let row =
        |(name, profile): (&String, &Profile)| (name.clone(), profile.clone(), profiles.current.as_ref() == Some(name));
    ui.rows(COLUMNS, &profiles.profiles.iter().map(row).collect::<Vec<_>>())
}

fn print(ui: &mut Ui, name: Option<String>) -> Result<(), Failure> {
    let profiles = Profiles::load()?;
    let Some(name) = name.or_else(|| profiles.current.clone()) else {
        return Err(Failure::new("UNKNOWN_PROFILE", "there is no current profile")
            .hint("run `kq profile list` to see the profiles"));
    };
    let profile = profiles.profiles.get(&name).ok_or_else(|| profiles.unknown(&name))?;
    ui.widen();
    ui.rows(COLUMNS, &[(name.clone(), profile.clone(), profiles.current.as_ref() == Some(&name))])
}

fn print_resolved(ui: &mut Ui, name: Option<String>) -> Result<(), Failure> {
    let args = ConnectArgs { cluster: name, ..Default::default() };
    let settings = Settings::resolve(&args.sources(), None, &Profiles::load()?)?;
    let row = |known: &kq_config::Setting| match settings.all.get(known.name) {
        Some(origin) => Resolved { name: known.name, value: origin.value.clone(), from: origin.from.clone() },
        None => Resolved { name: known.name, value: known.default.unwrap_or_default().into(), from: "default".into() },
    };
    ui.rows(RESOLVED, &known_settings().map(row).collect::<Vec<_>>())
}

fn edit(ui: &mut Ui) -> Result<(), Failure> {
    let editor =
        ["VISUAL", "EDITOR"].iter().find_map(|name| std::env::var(name).ok().filter(|value| !value.is_empty()));
    let editor = editor.unwrap_or_else(|| "vi".into());
    let path = path();
    if !path.exists() {
        Profiles::default().save()?;
    }
    let failed = || Failure::new("EDITOR", format!("cannot edit {} with {editor}", path.display())).hint("set $EDITOR");
    let mut words = editor.split_whitespace();
    let program = words.next().ok_or_else(failed)?;
    // Passwords may be added, and some editors replace the file.
    let restrict = || std::fs::set_permissions(&path, Permissions::from_mode(0o600));
    let status = restrict().and_then(|()| std::process::Command::new(program).args(words).arg(&path).status());
    let status = status.and_then(|status| restrict().map(|()| status));
    let status = status.map_err(|error| failed().because(error))?;
    if !status.success() {
        return Err(failed().because(status));
    }
    Profiles::load()?;
    ui.note(format!("{} is valid", path.display()));
    Ok(())
}

fn delete(ui: &mut Ui, name: &str) -> Result<(), Failure> {
    let mut profiles = Profiles::load()?;
    if profiles.profiles.remove(name).is_none() {
        return Err(profiles.unknown(name));
    }
    if profiles.current.as_deref() == Some(name) {
        profiles.current = None;
    }
    profiles.save()?;
    ui.note(format!("profile {name} deleted"));
    Ok(())
}
