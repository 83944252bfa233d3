//! `kafka-delegation-tokens.sh`: creates, renews, expires and describes delegation tokens.

use super::admin::{self, print};
use super::options::{self, ClusterOptions};
use crate::output::Ui;
use clap::{ArgGroup, Parser};
use kq_base::types::Millis;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::format_time;
use kq_client::admin::configs::Bootstrap;
use kq_client::admin::tokens::{Token, create_token, expire_token, list_tokens, renew_token};
use kq_client::connection::{Kafka, To};
use kq_client::records::console::base64;
use std::ffi::OsString;

const HEADINGS: [&str; 8] = ["TOKENID", "HMAC", "OWNER", "REQUESTER", "RENEWERS", "ISSUEDATE", "EXPIRYDATE", "MAXDATE"];
const WIDTHS: [usize; 8] = [15, 30, 15, 15, 25, 15, 15, 15];

/// Creates, renews, expires and describes delegation tokens
#[derive(Parser)]
#[command(name = "kafka-delegation-tokens.sh")]
#[command(group = ArgGroup::new("action").required(true).requires("command_config"))]
struct Options {
    #[command(flatten)]
    cluster: ClusterOptions,
    /// Create a token
    #[arg(long, group = "action", requires = "max_life_time_period")]
    create: bool,
    /// Renew a token
    #[arg(long, group = "action", requires_all = ["hmac", "renew_time_period"])]
    renew: bool,
    /// Expire a token
    #[arg(long, group = "action", requires_all = ["hmac", "expiry_time_period"])]
    expire: bool,
    /// List tokens
    #[arg(long, group = "action")]
    describe: bool,
    /// The owner of the new token, or an owner or renewer of the tokens to list
    #[arg(long, value_name = "TYPE:NAME", value_parser = parse_principal, conflicts_with_all = ["renew", "expire"])]
    owner_principal: Vec<String>,
    /// A renewer of the new token
    #[arg(long, value_name = "TYPE:NAME", value_parser = parse_principal, conflicts_with = "renew")]
    renewer_principal: Vec<String>,
    /// The lifetime including all renewals; -1 for delegation.token.max.lifetime.ms
    #[arg(long, value_name = "MS", allow_negative_numbers = true, conflicts_with_all = ["renew", "expire", "describe"])]
    max_life_time_period: Option<Millis>,
    /// The time from now until the token expires; -1 for delegation.token.expiry.time.ms
    #[arg(long, value_name = "MS", allow_negative_numbers = true)]
    #[arg(conflicts_with_all = ["create", "expire", "describe"])]
    renew_time_period: Option<Millis>,
    /// The time from now until the token expires; -1 deletes it
    #[arg(long, value_name = "MS", allow_negative_numbers = true, conflicts_with_all = ["create", "renew", "describe"])]
    expiry_time_period: Option<Millis>,
    /// The token's HMAC
    #[arg(long, value_name = "BASE64", conflicts_with_all = ["create", "describe"])]
    hmac: Option<String>,
    #[arg(hide = true)]
    stray: Vec<String>,
}

pub(crate) fn main(words: &[OsString]) -> u8 {
    match options::parse::<Options>(words) {
        Ok(options) => admin::run(&options.stray, |ui| run(ui, &options)),
        Err(code) => code,
    }
}

fn run(ui: &mut Ui, options: &Options) -> Result<(), Failure> {
    let mut kafka = options.cluster.client()?;
    admin::connect(ui, &mut kafka, Bootstrap::Brokers)?;
    // The parser admits only the period that belongs to the action.
    let period = options.max_life_time_period.or(options.renew_time_period).or(options.expiry_time_period);
    let period_ms = period.unwrap_or(-1);
    match options {
        Options { create: true, .. } => create(ui, &mut kafka, options, period_ms),
        Options { describe: true, .. } => describe(ui, &mut kafka, &options.owner_principal),
        Options { renew: true, .. } => {
            change(ui, "renew", options, period_ms, |hmac| renew_token(&mut kafka, hmac, period_ms))
        }
        Options { expire: true, .. } => {
            change(ui, "expire", options, period_ms, |hmac| expire_token(&mut kafka, hmac, period_ms))
        }
        _ => unreachable!("the parser requires an action"),
    }
}

fn create(ui: &mut Ui, kafka: &mut Kafka, options: &Options, period_ms: Millis) -> Result<(), Failure> {
    let renewers = list(&options.renewer_principal);
    print(
        ui,
        &format!("Calling create token operation with renewers :{renewers} , max-life-time-period :{period_ms}"),
    )?;
    let owner = options.owner_principal.first().map(String::as_str);
    let token = create_token(kafka, owner, &options.renewer_principal, period_ms)?;
    print(ui, &format!("Created delegation token with tokenId : {}", token.id))?;
    print_table(ui, &[token])
}

/// Without owners, Kafka's tool asks for an empty list of them and so finds no token. This does what its help says.
fn describe(ui: &mut Ui, kafka: &mut Kafka, owners: &[String]) -> Result<(), Failure> {
    let subject = if owners.is_empty() { "current user.".to_owned() } else { format!("owners: {}", list(owners)) };
    print(ui, &format!("Calling describe token operation for {subject}"))?;
    let tokens = list_tokens(kafka, To::Any, owners)?;
    ui.text(&format!("Total number of tokens : {}", tokens.len()))?;
    print_table(ui, &tokens)
}

fn change(
    ui: &mut Ui,
    action: &str,
    options: &Options,
    period_ms: Millis,
    send: impl FnOnce(&[u8]) -> Result<Millis, Failure>,
) -> Result<(), Failure> {
    let hmac = options.hmac.as_deref().unwrap_or_default();
    print(ui, &format!("Calling {action} token operation with hmac :{hmac} , {action}-time-period :{period_ms}"))?;
    let invalid = || Failure::usage("--hmac is not valid base64").hint("copy it from the output of --describe");
    let expires_at = send(&base64::decode(hmac).ok_or_else(invalid)?)?;
    ui.text(&format!("Completed {action} operation. New expiry date : {}", date(expires_at)))
}

fn print_table(ui: &mut Ui, tokens: &[Token]) -> Result<(), Failure> {
    let rows = tokens.iter().map(|token| {
        let [issued, expiry, max] = [token.issued_at, token.expires_at, token.renewable_until].map(date);
        let owner = token.owner.clone();
        let requester = token.requester.clone();
        [token.id.clone(), token.password(), owner, requester, list(&token.renewers), issued, expiry, max]
    });
    for row in std::iter::once(HEADINGS.map(str::to_owned)).chain(rows) {
        let cells: Vec<String> = row.iter().zip(WIDTHS).map(|(cell, width)| format!("{cell:width$}")).collect();
        print(ui, "")?;
        print(ui, &cells.join(" "))?;
    }
    Ok(())
}

fn list(principals: &[String]) -> String {
    format!("[{}]", principals.join(", "))
}

/// The time in UTC, to the minute.
fn date(at: Millis) -> String {
    let time = format_time(at);
    time.rsplit_once(':').map_or(time.as_str(), |(minute, _)| minute).to_owned()
}

fn parse_principal(text: &str) -> Result<String, String> {
    if text.contains(':') { Ok(text.trim().to_owned()) } else { Err("expected TYPE:NAME, such as User:alice".into()) }
}
