//! `kq user create` and `kq user passwd`.

use super::client_files::{ClientFile, ClientFileArgs};
use super::{parse_mechanism, parse_name};
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::input;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_cli_base::password;
use kq_client::admin::configs::Bootstrap;
use kq_client::admin::users::{Credential, list_credentials, parse_iterations, set_credentials, unknown_user};
use kq_client::connection::client_file::{ClientAccess, ClientLogin};
use kq_client::connection::{Kafka, To};
use kq_config::security::{Credentials, Mechanism, Secret};
use kq_fleet::addressing;
use kq_meta::SCRAM_MECHANISMS;
use kq_security::sasl::scram::ITERATIONS_MIN;
use serde_json::json;
use std::io::IsTerminal;
use std::path::PathBuf;

/// Create a user that logs in with SCRAM
#[derive(clap::Args, Debug)]
#[command(after_help = "Prompts for the password unless a flag supplies it. The user gets both SCRAM mechanisms, and \
         has no rights until `kq acl add` grants some.\n\nExamples:\n  kq user create alice\n  \
         kq user create shop --java-config app.properties --librdkafka-config app.conf\n  \
         kq user create billing --generate -o json\n  kq user create bob --password-file bob.secret --if-not-exists")]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    credential: CredentialArgs,
    /// If the user exists, succeed without changing the password
    #[arg(long)]
    if_not_exists: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

/// Change a user's password
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Prompts for the password unless a flag supplies it. Changes all mechanisms that the user has; \
         --mechanism can add one. Open connections stay logged in.\n\nExamples:\n  kq user passwd alice\n  \
         kq user passwd billing --password-stdin <billing.secret"
)]
pub(crate) struct PasswdArgs {
    #[command(flatten)]
    credential: CredentialArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

#[derive(clap::Args, Debug)]
struct CredentialArgs {
    /// User name
    #[arg(value_name = "NAME", value_parser = parse_name)]
    name: String,
    /// Read the password from standard input
    #[arg(long, conflicts_with_all = ["password_file", "generate"])]
    password_stdin: bool,
    /// Read the password from this file, which has one line
    #[arg(long, value_name = "FILE", conflicts_with = "generate")]
    password_file: Option<PathBuf>,
    /// Generate a password and print it. It cannot be shown again
    #[arg(long)]
    generate: bool,
    /// Only this mechanism: SCRAM-SHA-256 or SCRAM-SHA-512
    #[arg(long, value_name = "NAME", value_parser = parse_mechanism)]
    mechanism: Option<Mechanism>,
    /// Iteration count of the password hash, from 4096 to 16384 [default: the current count, else 4096]
    #[arg(long, value_name = "N", value_parser = parse_iterations)]
    iterations: Option<i32>,
    #[command(flatten)]
    files: ClientFileArgs,
}

struct Row {
    user: String,
    mechanisms: Vec<&'static str>,
    result: &'static str,
    generated: Option<Secret>,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("user", "string: user name", |r| json!(r.user)),
    Column::new("mechanisms", "array of strings: SCRAM mechanisms", |r| json!(r.mechanisms)),
    Column::new("result", "string: created, changed, or exists (--if-not-exists)", |r| json!(r.result)),
    Column::new("password", "string or null: the password, if it was generated", |r| {
        json!(r.generated.as_ref().map(Secret::expose))
    }),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn create(ui: &mut Ui, ctx: &Ctx, args: &CreateArgs) -> Result<(), Failure> {
    let name = &args.credential.name;
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let existing = list_credentials(&mut kafka, To::Any, Some(name))?;
    if existing.is_empty() {
        if let Some(path) = args.credential.files.paths().find(|path| path.exists()) {
            return Err(Failure::usage(format!("{} already exists, and may hold another login", path.display()))
                .hint("remove it, or choose another file"));
        }
        let all = SCRAM_MECHANISMS.map(|(_, mechanism)| mechanism).to_vec();
        let credentials = args.credential.credentials(all, &existing);
        return args.credential.store(ui, &mut kafka, &credentials, "created");
    }
    if !args.if_not_exists {
        return Err(Failure::new("USER_EXISTS", format!("user {name} already exists"))
            .hint("change the password with `kq user passwd`, or add --if-not-exists"));
    }
    if let Some(path) = args.credential.files.paths().find(|path| !path.exists()) {
        let message =
            format!("cannot write {}, because the password of the existing user {name} is not known", path.display());
        return Err(
            Failure::new("USER_EXISTS", message).hint("`kq user passwd` sets a new one, and has the same flags")
        );
    }
    let row = Row { user: name.clone(), mechanisms: mechanism_names(&existing), result: "exists", generated: None };
    ui.rows(COLUMNS, &[row])
}

pub(crate) fn passwd(ui: &mut Ui, ctx: &Ctx, args: &PasswdArgs) -> Result<(), Failure> {
    let name = &args.credential.name;
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let existing = list_credentials(&mut kafka, To::Any, Some(name))?;
    if existing.is_empty() {
        return Err(unknown_user(name));
    }
    let credentials = args.credential.credentials(existing.iter().map(|old| old.mechanism).collect(), &existing);
    args.credential.store(ui, &mut kafka, &credentials, "changed")?;
    for old in existing.iter().filter(|old| credentials.iter().all(|new| new.mechanism != old.mechanism)) {
        ui.warn(format!("the previous password still works with {}", old.mechanism.name()));
    }
    Ok(())
}

impl CredentialArgs {
    /// The credentials to store. `mechanisms` applies unless the flag is given.
    fn credentials(&self, mechanisms: Vec<Mechanism>, existing: &[Credential]) -> Vec<Credential> {
        let credential = |mechanism: Mechanism| {
            let current = existing.iter().find(|old| old.mechanism == mechanism).map(|old| old.iterations);
            let iterations = self.iterations.or(current).unwrap_or(ITERATIONS_MIN);
            Credential { user: self.name.clone(), mechanism, iterations }
        };
        self.mechanism.map_or(mechanisms, |only| vec![only]).into_iter().map(credential).collect()
    }

    fn store(
        &self,
        ui: &mut Ui,
        kafka: &mut Kafka,
        credentials: &[Credential],
        result: &'static str,
    ) -> Result<(), Failure> {
        let password = self.password(ui)?;
        password::warn_about_spaces(ui, "the password", &password);
        let files = self.client_files(kafka, credentials, &password)?;
        kafka.reset_deadline();
        set_credentials(kafka, Bootstrap::Brokers, credentials, &password)?;
        for file in &files {
            file.write()?;
            ui.note(format!("wrote {}", file.0.display()));
        }
        addressing::save_password(ui, kafka.settings(), credentials, &password);
        let generated = self.generate.then_some(password);
        ui.rows(
            COLUMNS,
            &[Row { user: self.name.clone(), mechanisms: mechanism_names(credentials), result, generated }],
        )
    }

    fn client_files(
        &self,
        kafka: &Kafka,
        credentials: &[Credential],
        password: &Secret,
    ) -> Result<Vec<ClientFile>, Failure> {
        if self.files.paths().next().is_none() {
            return Ok(Vec::new());
        }
        // The listener is known to offer the mechanism with which kq has logged in.
        let own = kafka.settings().security.config().sasl.as_ref().map(Credentials::mechanism);
        let mechanisms = credentials.iter().map(|credential| credential.mechanism);
        let mechanism =
            mechanisms.max_by_key(|mechanism| (Some(*mechanism) == own, *mechanism == Mechanism::ScramSha512));
        let login = ClientLogin { user: &self.name, password, mechanism: mechanism.expect("a user has a credential") };
        self.files.prepare(&ClientAccess::of(kafka.settings())?, &login)
    }

    fn password(&self, ui: &Ui) -> Result<Secret, Failure> {
        match &self.password_file {
            Some(path) => password::from_file(path),
            None if self.generate => password::generate(),
            // A terminal would echo the password.
            None if self.password_stdin && !std::io::stdin().is_terminal() => input::password::from_stdin(),
            None if !self.password_stdin && self.files.paths().next().is_some() => password::generate(),
            None if ui.can_prompt() => input::password::prompt(ui, &self.name),
            None => Err(Failure::usage("cannot prompt for a password without a terminal")
                .hint("use --password-stdin with a pipe, --password-file or --generate")),
        }
    }
}

fn mechanism_names(credentials: &[Credential]) -> Vec<&'static str> {
    let mut names: Vec<&'static str> = credentials.iter().map(|credential| credential.mechanism.name()).collect();
    names.sort_unstable();
    names
}
