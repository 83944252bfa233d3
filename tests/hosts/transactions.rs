//! Rows with transactions. Each runs the bank workload under its faults, and then checks the transfers.

use crate::bank::{BANK, Bank, TRANSACTION_TIMEOUT, run_transfer};
use crate::disks::power_cuts_of_all;
use crate::external_clients::Kind;
use crate::ledger::Transfer;
use crate::rng::Rng;
use crate::rows::{high_latency, kills, rolling, rounds};
use crate::stage::{BROKERS, HEAL_TIMEOUT, Stage, until};
use crate::txn_client::{TxnClient, TxnProducer};
use crate::writer::leader;
use std::time::{Duration, Instant};

/// Gives all transactional ids the same coordinator: the leader of partition 0 of `STATE_TOPIC`.
pub const ONE_COORDINATOR: &str = "transaction.state.log.num.partitions=1";
const STATE_TOPIC: &str = "__transaction_state";
const FAILOVER_INTERVAL: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(2);
/// Commits that each worker needs during the faults.
const COMMITS_MIN: usize = 10;
/// The same with high latency, where a transaction takes seconds.
const SLOW_COMMITS_MIN: usize = 2;
/// Enough takeovers to fence each client with and without an open transaction, and across each kind of failover.
const TAKEOVERS_MIN: usize = 12;
/// The clients' names for a fencing error.
const FENCED: [&str; 4] = ["FENCED", "INVALID_PRODUCER_EPOCH", "ProducerFenced", "InvalidProducerEpoch"];

/// The transfers are checked even if `script` fails.
fn with_bank(stage: &mut Stage, is_compacted: bool, script: impl FnOnce(&mut Stage, &mut Bank) -> Result<(), String>) {
    let result = Bank::open(stage, is_compacted).and_then(|mut bank| {
        if let Err(why) = script(stage, &mut bank) {
            stage.history.wrong(why);
        }
        bank.close(stage)
    });
    if let Err(why) = result {
        stage.history.wrong(why);
    }
}

pub fn power_cuts_with_transactions(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    with_bank(stage, false, |stage, bank| {
        bank.start_transfers()?;
        bank.run(stage, COMMITS_MIN, |stage| power_cuts_of_all(stage, rng, time))
    });
}

pub fn copies_with_high_latency(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    with_bank(stage, false, |stage, bank| {
        bank.start_transfers()?;
        bank.start_copies(stage)?;
        bank.run(stage, SLOW_COMMITS_MIN, |stage| high_latency(stage, rng, time))
    });
}

pub fn delayed_end_txn(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    with_bank(stage, false, |stage, bank| {
        bank.start_delayed_transfers();
        bank.run(stage, COMMITS_MIN, |stage| failovers(stage, rng, time))
    });
}

pub fn coordinator_failovers(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    with_bank(stage, false, |stage, bank| {
        bank.start_transfers()?;
        bank.run(stage, COMMITS_MIN, |stage| failovers(stage, rng, time))
    });
}

pub fn compaction(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    with_bank(stage, true, |stage, bank| {
        bank.start_transfers()?;
        bank.run(stage, COMMITS_MIN, |stage| {
            rolling(stage, rng, time / 3);
            kills(stage, rng, time * 2 / 3);
        })
    });
}

/// librdkafka and the Java client take one transactional id from each other.
pub fn takeovers(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    with_bank(stage, false, |stage, bank| {
        let mut older = (bank.client(Kind::Librdkafka, "librdkafka")?, "librdkafka");
        let mut newer = (bank.client(Kind::Java, "java")?, "java");
        older.0.init("shared", TRANSACTION_TIMEOUT).map_err(|why| format!("{}: {why}", older.1))?;
        let started = Instant::now();
        let mut round = 0;
        while round < TAKEOVERS_MIN || started.elapsed() < time {
            let transfer = Transfer::new("fenced", round as u64);
            let result = take_over(stage, rng, round, [&mut older.0, &mut newer.0], &transfer);
            bank.transfers.push(transfer);
            let context = format!("takeover {round}, by {} from {}", newer.1, older.1);
            let error = result.map_err(|why| format!("{context}: {why}"))?;
            stage.log(&format!("{context}: {error}"));
            run_transfer(&mut newer.0, newer.1, true, &mut bank.transfers)
                .map_err(|why| format!("{context}: the newer producer failed: {why}"))?;
            std::mem::swap(&mut older, &mut newer);
            round += 1;
        }
        Ok(())
    });
}

/// Initializes the newer producer, before or after the older one has written `transfer`. Returns the error that
/// fenced the older one.
fn take_over(
    stage: &mut Stage,
    rng: &mut Rng,
    round: usize,
    [older, newer]: [&mut TxnClient; 2],
    transfer: &Transfer,
) -> Result<String, String> {
    let is_open = round % 4 < 2;
    if is_open {
        older.write(BANK, &transfer.entries).map_err(|why| format!("the older producer failed too early: {why}"))?;
    }
    newer.init("shared", TRANSACTION_TIMEOUT).map_err(|why| format!("the newer producer failed: {why}"))?;
    if round % 3 == 2 {
        fail_over(stage, rng, round / 3);
    }
    let result = if is_open { older.end(true) } else { older.write(BANK, &transfer.entries) };
    match result {
        Err(why) if FENCED.iter().any(|name| why.contains(name)) => Ok(why),
        other => Err(format!("the older producer was not fenced: {other:?} (open transaction: {is_open})")),
    }
}

fn failovers(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    rounds(time, |round| {
        let started = Instant::now();
        fail_over(stage, rng, round);
        stage.wait(FAILOVER_INTERVAL.saturating_sub(started.elapsed()));
    });
}

/// Moves the coordinator to the next broker in even rounds, and kills it in odd rounds.
fn fail_over(stage: &mut Stage, rng: &mut Rng, round: usize) {
    let mut turn = 0;
    let mut found = Err(String::new());
    until(HEAL_TIMEOUT, || {
        found = leader(STATE_TOPIC, 0, BROKERS, &mut turn, TIMEOUT);
        found.is_ok()
    });
    let result = found.and_then(|id| {
        if round.is_multiple_of(2) {
            stage.log(&format!("moving the transaction coordinator from broker {id}"));
            return stage.move_leader(STATE_TOPIC, 0, stage.other(id));
        }
        stage.log(&format!("killing the transaction coordinator, broker {id}"));
        stage.host(id).kill();
        stage.wait(Duration::from_millis(rng.below(1000)));
        stage.heal(Duration::from_secs(10));
        Ok(())
    });
    if let Err(why) = result {
        stage.history.wrong(format!("the transaction coordinator did not fail over: {why}"));
    }
}
