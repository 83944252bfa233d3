//! `kq client`.

use super::{Ctx, perform};
use crate::args::CommonArgs;
use crate::output::{Column, OutputSchema, Ui, section};
use clap::builder::NonEmptyStringValueParser;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::{format_time, now_ms};
use kq_client::admin::applications::{Application, Clients, Refused, Selection, list_clients};
use serde_json::json;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum Verb {
    #[command(alias = "ls")]
    List(ListArgs),
}

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub(crate) fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::List(args) => {
                perform("client.list", args.common.settings(), list_schema(), |ui| list(ui, ctx, &args))
            }
        }
    }
}

/// List the connected applications, busiest first, and the clients that were refused
#[derive(clap::Args, Debug)]
#[command(after_help = "Connections with the same address, principal, client ID and library are one application. It \
    counts as a topic's writer or reader for five minutes after its last request. Refusals are kept for an \
    hour.\n\nExamples:\n  kq client list\n  kq client list -t orders\n  kq client list --user billing -o wide")]
pub(crate) struct ListArgs {
    /// Only the connections that write or read this topic
    #[arg(short = 't', long = "topic", value_name = "NAME", value_delimiter = ',')]
    topics: Vec<String>,
    /// Only the clients of this user
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    user: Option<String>,
    /// Only the connections to this broker
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    #[command(flatten)]
    pub common: CommonArgs,
}

const CLIENTS: &[Column<Application>] = &[
    Column::new("address", "string: IP address", |r| json!(r.identity.address)),
    Column::new("principal", "string: who has logged in, or User:ANONYMOUS", |r| json!(r.identity.principal)),
    Column::new("client_id", "string: client.id", |r| json!(r.identity.client_id)),
    Column::new("library", "string: name and version of the library, if it sends them", |r| json!(r.identity.software)),
    Column::wide("brokers", "list of integers: the brokers that it is connected to", |r| json!(r.brokers)),
    Column::wide("connections", "integer: number of connections", |r| json!(r.connections)),
    Column::new("age_s", "integer: age of its oldest connection, in seconds", |r| json!(r.age_ms / 1000)),
    Column::new("writes", "list of strings: the topics that it writes", |r| json!(r.writes)),
    Column::new("reads", "list of strings: the topics that it reads", |r| json!(r.reads)),
    Column::new("bytes_in_s", "integer: record bytes that it writes per second", |r| json!(r.bytes_in_per_second)),
    Column::new("bytes_out_s", "integer: record bytes that it reads per second", |r| json!(r.bytes_out_per_second)),
    Column::new("throttled", "integer: percentage of the time for which a quota delays it", |r| {
        json!(r.throttled_percent)
    }),
    Column::new("last_error", "string or null: the last error in a response", |r| json!(r.last_error_text())),
    Column::new("listeners", "list of strings: the listeners that it is connected to", |r| json!(r.listeners)),
    Column::new("protocols", "list of strings: their security protocols, such as PLAINTEXT", |r| json!(r.protocols)),
];

const REFUSED: &[Column<Refused>] = &[
    Column::new("address", "string: IP address", |r| json!(r.identity.address)),
    Column::new("principal", "string: who has logged in, or has tried to", |r| json!(r.identity.principal)),
    Column::new("client_id", "string: client.id", |r| json!(r.identity.client_id)),
    Column::wide("library", "string: name and version of the library, if it sends them", |r| {
        json!(r.identity.software)
    }),
    Column::wide("brokers", "list of integers: the brokers that have refused it", |r| json!(r.brokers)),
    Column::new("count", "integer: how often it was refused for this reason", |r| json!(r.count)),
    Column::new("last", "string: when it was last refused", |r| json!(format_time(now_ms() - r.ms_ago))),
    Column::new("reason", "string: why it was refused", |r| json!(r.reason)),
];

fn list_schema() -> OutputSchema {
    OutputSchema::sections(&[section("clients", CLIENTS, &[]), section("refused", REFUSED, &[])])
}

fn list(ui: &mut Ui, ctx: &Ctx, args: &ListArgs) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    kafka.refresh(&args.topics)?;
    args.topics.iter().try_for_each(|name| kafka.topic(name).map(drop))?;
    let topics = (!args.topics.is_empty()).then_some(args.topics.as_slice());
    let clients = list_clients(&mut kafka, Selection { topics, user: args.user.as_deref(), broker: args.broker })?;
    let mut sections = vec![section("clients", CLIENTS, &clients.applications)];
    if !clients.refused.is_empty() || !ui.is_for_people() {
        sections.push(section("refused", REFUSED, &clients.refused));
    }
    ui.sections(&sections)?;
    warn_if_incomplete(ui, &clients);
    Ok(())
}

pub(super) fn warn_if_incomplete(ui: &Ui, clients: &Clients) {
    for failure in &clients.failures {
        ui.warn(format!("the list of clients is incomplete: {}", failure.message));
    }
    if clients.applications.iter().any(|application| application.has_more_topics) {
        ui.warn("a client uses more topics than a broker remembers, so some of them are not listed");
    }
}
