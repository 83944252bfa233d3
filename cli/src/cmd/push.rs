//! `kq push`: delivers the records of a topic to an HTTP receiver.

use crate::args::{ConnectArgs, DataLossArgs, RegistryArgs, VerbosityArgs};
use crate::cmd::Ctx;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_cli_base::signal::stop_flag;
use kq_cli_base::time::parse_duration;
use kq_client::admin::share::group::ShareGroup;
use kq_client::admin::share::new_group::{DeadLetters, configure_new_group};
use kq_client::admin::share::start::prepare_group;
use kq_client::admin::share::wait_settings::WaitOptions;
use kq_client::push::{self, Endpoint, Limits};
use kq_client::records::registry::{Decoder, Part, Registry};
use kq_client::records::share::{Attempts, ShareConsumer};
use kq_config::security::Secret;
use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

/// Deliver each record of a topic as an HTTP POST, as a member of a share group
#[derive(clap::Args, Debug)]
#[command(
    after_help = "2xx accepts a record. A status in --reject-status rejects it once the receiver has accepted a later \
         record, and so does a 500 or a timeout that repeats while other records succeed. A new group gets a \
         dead-letter topic for the rejected records, and reads only committed records. Without such a topic, no record is \
         rejected unless you pass --drop-failed. Other failures, such as 401, 404, 503 or a TLS error, \
         are retried without using delivery attempts; see also --max-hold. This retry policy is a preview. \
         Delivery is at least once, in no particular order \
         unless the group has key order. Instances with the same group share the work.\n\n\
         The body is the record's value. The headers are Kq-Topic, Kq-Partition, Kq-Offset, Kq-Timestamp, \
         Kq-Delivery-Count, and, percent-encoded, Kq-Key and Kq-Headers.\n\n\
         Examples:\n  kq push -t orders -g hooks --url http://127.0.0.1:8080/orders\n  \
         kq push -t orders -g hooks --url https://example.com/in --batch 100 \\\n    --hmac-file key"
)]
pub(crate) struct Args {
    /// Topic to deliver
    #[arg(short = 't', long, value_name = "TOPIC")]
    topic: String,
    /// Share group to join
    #[arg(short = 'g', long, value_name = "GROUP")]
    group: String,
    /// The receiver's http or https URL. Use the variable for a URL with a key, which a command line would reveal
    #[arg(long, value_name = "URL", value_parser = secret, env = "KQ_PUSH_URL", hide_env_values = true)]
    url: Secret,
    /// Make a new group start at the earliest record instead of the next one
    #[arg(long)]
    from_beginning: bool,
    /// Add a header to every request
    #[arg(short = 'H', long, value_name = "NAME: VALUE", value_parser = secret)]
    header: Vec<Secret>,
    /// Add the headers in this file, one per line. Use it for credentials, which a command line would reveal
    #[arg(long, value_name = "FILE")]
    header_file: Option<PathBuf>,
    /// Sign requests with HMAC-SHA256 in Kq-Signature, using the key in this file
    #[arg(long, value_name = "FILE")]
    hmac_file: Option<PathBuf>,
    /// Like --hmac-file, using the key in the environment variable of this name
    #[arg(long, value_name = "NAME", conflicts_with = "hmac_file")]
    hmac_env: Option<String>,
    /// Send up to N records per request, as lines of JSON like those of `kq console-consumer --output json`
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1000))]
    batch: Option<u16>,
    /// Deliver keys and values that name a schema as JSON, as --registry also does. Delivery pauses while the registry is
    /// down
    #[arg(long)]
    decode: bool,
    /// Maximum number of concurrent requests. Fewer are sent while the receiver is slow or failing
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..=512))]
    max_in_flight: u16,
    /// Retry a request that has no response after this long
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = positive_duration)]
    request_timeout: Duration,
    /// Longest pause between retries, unless Retry-After asks for more (preview)
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = positive_duration)]
    max_backoff: Duration,
    /// Statuses that reject a record, unless the response has Retry-After (preview)
    #[arg(
        long,
        value_name = "STATUS,...",
        value_delimiter = ',',
        default_value = "400,409,413,415,422,431",
        value_parser = clap::value_parser!(u16).range(400..=599)
    )]
    reject_status: Vec<u16>,
    /// Reject a record at the first such status. A receiver that returns it for every request then empties the queue
    /// (preview)
    #[arg(long)]
    reject_immediately: bool,
    /// Release a failing record that has blocked later records for this long, until its delivery attempts are used up.
    /// The default is 2m with a dead-letter topic. Without one it needs --drop-failed, and key order ignores it
    /// (preview)
    #[arg(long, value_name = "TIME", value_parser = positive_duration)]
    max_hold: Option<Duration>,
    /// Without a dead-letter topic, drop the records that are given up. By default they stay in the queue
    #[arg(long)]
    drop_failed: bool,
    #[command(flatten)]
    waits: WaitOptions,
    #[command(flatten)]
    loss: DataLossArgs,
    #[command(flatten)]
    schemas: RegistryArgs,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    pub verbosity: VerbosityArgs,
}

/// Accepts any text, because clap would print a value that a parser refuses.
fn secret(text: &str) -> Result<Secret, Infallible> {
    Ok(Secret::new(text))
}

fn positive_duration(text: &str) -> Result<Duration, String> {
    const DURATION_MAX: Duration = Duration::from_secs(365 * 86_400);
    let duration = parse_duration(text)?;
    if duration.is_zero() || duration > DURATION_MAX {
        return Err("expected more than 0s and at most 365d".into());
    }
    Ok(duration)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let headers = push::extra_headers(ui, &args.header, args.header_file.as_deref())?;
    let key = push::signing_key(ui, args.hmac_file.as_deref(), args.hmac_env.as_deref())?;
    let endpoint = Endpoint::new(&args.url, headers, key, args.request_timeout, args.reject_status.clone())?;
    let limits = Limits {
        in_flight_max: args.max_in_flight.into(),
        batch: args.batch.map(usize::from),
        backoff_max: args.max_backoff,
        hold_max: args.max_hold,
        rejects_immediately: args.reject_immediately,
        acquires_ahead: true,
    };
    let mut kafka = ctx.kafka(ui, &args.schemas.add_to(args.connect.clone()), None)?;
    let decodes = args.decode || args.schemas.registry.is_some();
    let registry = decodes.then(|| Registry::required(kafka.settings())).transpose()?;
    let mut decoder = Decoder::new(registry, &[Part::Key, Part::Value]);
    kafka.require_topics(&[&args.topic])?;
    ui.accept(args.waits.loss(&mut kafka, &args.group, &args.topic), &args.loss.consent(false))?;
    args.waits.apply(&mut kafka, ui, &args.group, &args.topic)?;
    prepare_group(&mut kafka, ui, &args.group, args.from_beginning)?;
    configure_new_group(&mut kafka, ui, &args.group, DeadLetters::Needed(&args.topic));
    let mut group = ShareGroup::new(kafka.settings(), &args.group, args.drop_failed);
    if let Some(warning) = group.dead_letter_warning() {
        ui.warn(warning);
    }
    let stop = stop_flag()?;
    let consumer = ShareConsumer::join(kafka.settings(), &args.group, &args.topic, Attempts::OnlyReleases, &stop)?;
    drop(kafka);
    ui.note(format!("Pushing {} to {} as a member of {}", args.topic, endpoint.origin(), args.group));
    let ending = push::Ending { stop: &stop, attempts_max: None, idle_timeout: None };
    let mut totals = push::Totals::default();
    let result =
        push::run(ui, (&consumer, &mut group, &args.topic), (&endpoint, &mut decoder), limits, &ending, &mut totals);
    ui.note(format!("Delivered {} records and rejected {}", totals.accepted, totals.rejected));
    result.and(consumer.close(ui))
}
