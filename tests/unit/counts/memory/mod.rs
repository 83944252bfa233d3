//! Repeats each thing that a client can do, and fails if the broker's memory grows while its account does not.
//!
//! A case runs on two new brokers, once with twice the repetitions, so that the difference has no one-time costs. A
//! broker's memory is what dropping it frees, which leaves out its disk and the client. Every API for clients needs a
//! case that sends it, or an entry in `exemptions`. Run the test with `--nocapture` to see all figures.

mod client;
mod connections;
mod exemptions;
mod groups;
mod records;
mod shares;
mod transactions;

use client::Client;
use exemptions::{APIS_WITHOUT_A_CASE, Allowance, OPEN_CONNECTION};
use kq::api::{OWN, TABLE};
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// A power of two, so that a vector that grows with the repetitions doubles exactly once between the two runs.
const REPETITIONS: usize = 128;
/// For each repetition. It covers a buffer or a node of a map that only one of the runs has.
const TOLERANCE_BYTES: i64 = 32;
/// The account is an estimate, so the memory may be this percentage of it.
const ESTIMATE_PERCENT_MAX: i64 = 150;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Connections {
    /// All repetitions use one connection.
    Shared,
    /// Each repetition has its own connection, and closes it.
    Closed,
    /// Each repetition has its own connection, and leaves it open.
    Open,
}

struct Case {
    name: &'static str,
    /// Gets the number of the repetition, from 0. It panics if a request has an unexpected outcome.
    repeat: fn(&mut Client, usize),
    connections: [Connections; 2],
    allowance: Option<Allowance>,
}

impl Case {
    /// A case whose requests are answered.
    fn new(name: &'static str, repeat: fn(&mut Client, usize)) -> Case {
        Case { name, repeat, connections: [Connections::Shared, Connections::Closed], allowance: None }
    }

    /// A case whose last request waits.
    fn waiting(name: &'static str, repeat: fn(&mut Client, usize)) -> Case {
        Case { connections: [Connections::Open, Connections::Closed], ..Case::new(name, repeat) }
    }

    fn allowing(self, allowance: Allowance) -> Case {
        Case { allowance: Some(allowance), ..self }
    }

    fn run(&self, connections: Connections, repetitions: usize) -> Client {
        let mut client = Client::start();
        for number in 0..repetitions {
            client.id = name("client", number);
            if connections != Connections::Shared {
                client.connect(client::PLAINTEXT);
            }
            (self.repeat)(&mut client, number);
            if connections == Connections::Closed {
                client.disconnect();
            }
        }
        client
    }

    /// Returns the figures, as an error if the account misses memory. Adds the APIs that it has sent to `sent`.
    fn check(&self, connections: Connections, sent: &mut BTreeSet<&'static str>) -> Result<String, String> {
        let short = self.run(connections, REPETITIONS);
        sent.extend(short.sent_apis.iter().copied());
        let before = short.measure();
        let after = self.run(connections, 2 * REPETITIONS).measure();
        let live = (after.live_bytes - before.live_bytes) / REPETITIONS as i64;
        let counted = (after.counted_bytes - before.counted_bytes) / REPETITIONS as i64;

        let mut figures = format!("a repetition takes {live} bytes, and the account has {counted}");
        let mut bytes_max = counted * ESTIMATE_PERCENT_MAX / 100 + TOLERANCE_BYTES;
        let for_connection = if connections == Connections::Open { Some(OPEN_CONNECTION) } else { None };
        for Allowance { bytes, reason } in self.allowance.into_iter().chain(for_connection) {
            bytes_max += bytes;
            figures = format!("{figures}; {bytes} are allowed, because {reason}");
        }
        if live <= bytes_max { Ok(figures) } else { Err(figures) }
    }
}

/// A name that has the same length in all repetitions.
fn name(prefix: &str, number: usize) -> String {
    format!("{prefix}-{number:06}")
}

fn coverage_failures(sent: &BTreeSet<&'static str>) -> Vec<String> {
    let apis: BTreeSet<&str> = TABLE.iter().chain(OWN).filter(|row| row.is_for_clients()).map(|row| row.name).collect();
    let mut covered = sent.clone();
    let mut failures = Vec::new();
    for (reason, names) in APIS_WITHOUT_A_CASE {
        for api in names.split_whitespace() {
            if !apis.contains(api) {
                failures.push(format!("{api} is exempt because {reason}, but it is not an API for clients"));
            }
            covered.insert(api);
        }
    }
    for api in apis.difference(&covered) {
        failures.push(format!("{api} has no case (hint: add one, or give a reason in exemptions.rs)"));
    }
    failures
}

#[test]
fn the_account_grows_with_the_memory() {
    let cases = [connections::cases(), records::cases(), transactions::cases(), groups::cases(), shares::cases()];
    let mut sent = BTreeSet::new();
    let mut failures = Vec::new();
    for case in cases.iter().flatten() {
        for connections in case.connections {
            let title = format!("{} ({connections:?})", case.name);
            match catch_unwind(AssertUnwindSafe(|| case.check(connections, &mut sent))) {
                Ok(Ok(figures)) => println!("{title}: {figures}"),
                Ok(Err(figures)) => failures.push(format!("{title}: {figures}")),
                Err(panic) => {
                    let message = panic.downcast_ref::<String>().map_or("see the panic above", String::as_str);
                    failures.push(format!("{title}: {message}"));
                }
            }
        }
    }
    failures.extend(coverage_failures(&sent));
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}
