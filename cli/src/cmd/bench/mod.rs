//! `kq bench`: throughput and latency benchmarks, a comparison of kqd with Apache Kafka, and scalability curves.

pub(crate) mod compare;
mod consume;
pub(crate) mod curves;
mod e2e;
mod flags;
mod produce;

use super::{Ctx, perform};
use crate::output::{Settings, Verbosity};
use clap::Subcommand;
use kq_cli_base::failure::{Failure, INTERRUPTED, Kind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Timeout for a single request.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// The `kq bench` subcommands.
#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    Produce(Box<produce::Args>),
    Consume(Box<consume::Args>),
    E2e(Box<e2e::Args>),
    Compare(Box<compare::Args>),
    Curves(Box<curves::Args>),
}

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub(crate) fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::Produce(args) => {
                perform("bench.produce", args.common.settings(), produce::schema(), |ui| produce::run(ui, ctx, &args))
            }
            Verb::Consume(args) => {
                perform("bench.consume", args.common.settings(), consume::schema(), |ui| consume::run(ui, ctx, &args))
            }
            Verb::E2e(args) => {
                perform("bench.e2e", args.common.settings(), e2e::schema(), |ui| e2e::run(ui, ctx, &args))
            }
            Verb::Compare(args) => {
                perform("bench.compare", untraced(args.output.settings()), compare::schema(), |ui| {
                    compare::run(ui, &args)
                })
            }
            Verb::Curves(args) => {
                perform("bench.curves", untraced(args.output.settings()), curves::schema(), |ui| curves::run(ui, &args))
            }
        }
    }
}

/// Turns `-vv` into `-v`, because printing every request would distort the measurements.
fn untraced(settings: Settings) -> Settings {
    Settings { verbosity: settings.verbosity.min(Verbosity::Verbose), ..settings }
}

fn interrupted(stop: &AtomicBool) -> Result<(), Failure> {
    if stop.load(Ordering::Relaxed) {
        return Err(Failure {
            kind: Kind::Interrupted,
            ..Failure::new(INTERRUPTED, "interrupted: the results are partial")
        });
    }
    Ok(())
}

fn response_deadline() -> Instant {
    Instant::now() + RESPONSE_TIMEOUT
}
