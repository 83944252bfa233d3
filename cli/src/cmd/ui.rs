//! `kq ui`: the web console.

use crate::args::{ConnectArgs, VerbosityArgs};
use crate::cmd::Ctx;
use crate::failure::Failure;
use crate::output::Ui;
use crate::signal::stop_flag;
use crate::time::parse_duration;
use crate::web::Server;
use std::time::Duration;

/// Serve a web console for the cluster on 127.0.0.1; Ctrl-C stops it
#[derive(clap::Args, Debug)]
#[command(after_help = "Open the URL that is printed. It contains a random token: anyone on this machine who has the \
         URL can act with your Kafka credentials. From another machine, forward the port with ssh -L.\n\n\
         Examples:\n  kq ui\n  kq ui -C prod --read-only\n  kq ui -b kafka1:9092 --port 8080")]
pub struct Args {
    /// Port to listen on [default: any free port]
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    /// Refuse every change, including producing records
    #[arg(long)]
    read_only: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    /// Show an error if the brokers need longer than this for a page
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "10s", help_heading = "Connection")]
    timeout: Duration,
    #[command(flatten)]
    pub verbosity: VerbosityArgs,
}

pub fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let settings = ctx.kafka(ui, &args.connect, Some(args.timeout))?.settings().clone();
    let stop = stop_flag()?;
    let server = Server::bind(settings, args.port.unwrap_or(0), args.read_only)?;
    ui.note("Open this URL in a browser. Ctrl-C stops the console.");
    ui.text(&format!("{}\n", server.url()))?;
    ui.flush()?;
    server.run(&stop)
}
