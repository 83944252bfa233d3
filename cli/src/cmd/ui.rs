//! `kq ui`: the web console.

use crate::args::{ConnectArgs, RegistryArgs, VerbosityArgs};
use crate::cmd::Ctx;
use crate::output::Ui;
use crate::web::{Login, Server};
use kq_cli_base::failure::Failure;
use kq_cli_base::password;
use kq_cli_base::signal::stop_flag;
use kq_cli_base::time::parse_duration;
use kq_client::records::registry::Registry;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::time::Duration;

const PASSWORD_VARIABLE: &str = "KQ_UI_PASSWORD";

/// Serve a web console for the cluster on 127.0.0.1; Ctrl-C stops it
#[derive(clap::Args, Debug)]
#[command(after_help = "Open the URL that is printed. It contains a random token: anyone on this machine who has the \
         URL can act with your Kafka credentials. From another machine, forward the port with ssh -L, or run the \
         console as a service with --login and --listen.\n\n\
         Examples:\n  kq ui\n  kq ui -C prod --read-only\n  kq ui -b kafka1:9092 --registry http://kafka1:8081\n  \
         kq ui --listen 0.0.0.0 --port 8080 --login admin --login-password-file secret")]
pub(crate) struct Args {
    /// Port to listen on [default: any free port]
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    /// Refuse every change, including producing records
    #[arg(long)]
    read_only: bool,
    /// Ask for this user name and a password, instead of a token in the URL
    #[arg(long, value_name = "NAME", help_heading = "Service")]
    login: Option<String>,
    /// File with the password of --login [env: KQ_UI_PASSWORD, the password itself]
    #[arg(long, value_name = "FILE", requires = "login", help_heading = "Service")]
    login_password_file: Option<PathBuf>,
    /// IP address to listen on, such as 0.0.0.0; needs --login [default: 127.0.0.1]
    #[arg(long, value_name = "IP", requires = "login", help_heading = "Service")]
    listen: Option<IpAddr>,
    /// The console's address in the browser, if a proxy changes the host or adds a path; needs --login
    #[arg(long, value_name = "URL", requires = "login", help_heading = "Service")]
    url: Option<String>,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    schemas: RegistryArgs,
    /// Show an error if the brokers need longer than this for a page
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "10s", help_heading = "Connection")]
    timeout: Duration,
    #[command(flatten)]
    pub verbosity: VerbosityArgs,
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let login = args.login.as_deref().map(|user| login(user, args)).transpose()?;
    let connect = args.schemas.add_to(args.connect.clone());
    let settings = ctx.kafka(ui, &connect, Some(args.timeout))?.settings().clone();
    // An invalid setting is refused now, and not on each page.
    Registry::from_settings(&settings)?;
    let stop = stop_flag()?;
    let address = SocketAddr::new(args.listen.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST)), args.port.unwrap_or(0));
    let server = Server::bind(settings, address, login, args.read_only)?;
    ui.note("Open this URL in a browser. Ctrl-C stops the console.");
    ui.text(&format!("{}\n", server.url()))?;
    ui.flush()?;
    server.run(&stop)
}

fn login(user: &str, args: &Args) -> Result<Login, Failure> {
    let password = match (&args.login_password_file, std::env::var_os(PASSWORD_VARIABLE)) {
        (Some(file), _) => password::from_file(file)?,
        (None, Some(value)) => password::read(value.as_bytes(), PASSWORD_VARIABLE)?,
        (None, None) => {
            let hint = format!("pass --login-password-file, or set {PASSWORD_VARIABLE}");
            return Err(Failure::usage("--login needs a password").hint(hint));
        }
    };
    Login::new(user, &password, args.url.as_deref())
}
