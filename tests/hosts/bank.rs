//! The transactional workload: workers that transfer money or copy the transfers while faults are injected.

use crate::client_conn::ClientConn;
use crate::delaying_producer::{DelayingProducer, Protocol};
use crate::external_clients::Kind;
use crate::history::History;
use crate::ledger::{Consumed, Outcome, Transfer, check_copies, check_transfers, parse_record};
use crate::reader::end_offset;
use crate::stage::{BROKERS, HEAL_TIMEOUT, PARTITIONS, Stage, until};
use crate::txn_client::{TxnClient, TxnProducer};
use crate::writer::leader;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The topic of the transfers.
pub const BANK: &str = "bank";
/// Longer than any fault, so that the workers' transactions do not time out.
pub const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout of the transactions that are left open on purpose.
const ABANDONED_TIMEOUT: Duration = Duration::from_secs(12);
/// Time for a healthy cluster to abort a transaction that is due. It is shorter than `ABANDONED_TIMEOUT`, so that a
/// timeout that restarts at each failover is detected.
const ABORT_TIME_MAX: Duration = Duration::from_secs(10);
/// The pause between a worker's transactions.
const PACE: Duration = Duration::from_millis(30);
/// On a slow machine the faults are repeated, up to this number of passes, until the workers have enough commits.
const FAULT_PASSES_MAX: usize = 3;
const TIMEOUT: Duration = Duration::from_secs(3);
const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;
const COMPACTED: [(&str, &str); 4] = [
    ("cleanup.policy", "compact"),
    ("segment.ms", "1000"),
    ("min.cleanable.dirty.ratio", "0.01"),
    // Markers expire within a run, but not while a restarting replica still needs them.
    ("delete.retention.ms", "15000"),
];

/// The results of a worker.
#[derive(Default)]
struct Report {
    transfers: Vec<Transfer>,
    /// The number of copied records whose commit was acknowledged.
    copied: usize,
}

struct Worker {
    /// Also its transactional id. For a copier, also its group and the topic of its copies.
    name: &'static str,
    commits: Arc<AtomicUsize>,
    thread: JoinHandle<Report>,
}

/// The workload of one run.
pub struct Bank {
    history: Arc<History>,
    dir: PathBuf,
    is_compacted: bool,
    workers: Vec<Worker>,
    stop: Arc<AtomicBool>,
    /// The finished transfers. Those of the workers are added when they stop.
    pub transfers: Vec<Transfer>,
}

/// Every fourth transaction is aborted on purpose.
fn should_commit(number: u64) -> bool {
    number % 4 != 3
}

/// Runs a transfer and records it. Returns whether it was committed.
pub fn run_transfer(
    producer: &mut impl TxnProducer,
    name: &str,
    commit: bool,
    transfers: &mut Vec<Transfer>,
) -> Result<bool, String> {
    let mut transfer = Transfer::new(name, transfers.len() as u64);
    let result = producer.write(BANK, &transfer.entries).and_then(|()| {
        let ended = producer.end(commit);
        if commit {
            transfer.outcome = if ended.is_ok() { Outcome::Committed } else { Outcome::Unknown };
        }
        ended
    });
    transfers.push(transfer);
    result.map(|()| commit)
}

impl Bank {
    /// Creates the topic and enables transactions, so that the Java client finds TV2 when it starts.
    pub fn open(stage: &mut Stage, is_compacted: bool) -> Result<Bank, String> {
        if is_compacted {
            stage.create_with(BANK, PARTITIONS, &COMPACTED)?;
        } else {
            stage.create(BANK, PARTITIONS)?;
            stage.compared.push(BANK);
        }
        let history = Arc::clone(&stage.history);
        retry(|| DelayingProducer::new(Protocol::Tv2, Arc::clone(&history)).init("first", TRANSACTION_TIMEOUT))?;
        let dir = stage.host(1).dir.with_file_name("clients");
        std::fs::create_dir_all(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
        Ok(Bank { history, dir, is_compacted, workers: Vec::new(), stop: Arc::default(), transfers: Vec::new() })
    }

    pub fn client(&self, kind: Kind, name: &str) -> Result<TxnClient, String> {
        TxnClient::start(kind, name, &self.dir)
    }

    /// Starts a transferring worker for each real client.
    pub fn start_transfers(&mut self) -> Result<(), String> {
        for (kind, name) in [(Kind::Librdkafka, "librdkafka"), (Kind::Java, "java")] {
            let client = self.client(kind, name)?;
            self.spawn(name, client, true, move |client, commit, report| {
                run_transfer(client, name, commit, &mut report.transfers)
            });
        }
        Ok(())
    }

    /// Starts a transferring worker with delayed EndTxn requests for each protocol.
    pub fn start_delayed_transfers(&mut self) {
        for (protocol, name) in [(Protocol::Tv1, "tv1"), (Protocol::Tv2, "tv2")] {
            let producer = DelayingProducer::new(protocol, Arc::clone(&self.history));
            self.spawn(name, producer, false, move |producer, commit, report| {
                run_transfer(producer, name, commit, &mut report.transfers)
            });
        }
    }

    /// Starts a consume-transform-produce worker for each real client.
    pub fn start_copies(&mut self, stage: &mut Stage) -> Result<(), String> {
        for (kind, name) in [(Kind::Librdkafka, "librdkafka-copy"), (Kind::Java, "java-copy")] {
            stage.create(name, PARTITIONS)?;
            stage.compared.push(name);
            let client = self.client(kind, name)?;
            self.spawn(name, client, true, move |client, commit, report| {
                let reply = client.call(&format!("copy {BANK} {name}"))?;
                let count = reply.parse::<usize>().map_err(|_| format!("copy: unexpected result {reply}"))?;
                if count > 0 {
                    client.end(commit)?;
                    report.copied += if commit { count } else { 0 };
                }
                Ok(commit && count > 0)
            });
        }
        Ok(())
    }

    /// Repeats `transact`, which returns whether it committed. A real client retries through every fault, so its errors
    /// are violations unless its transaction may have timed out.
    fn spawn<P: TxnProducer + Send + 'static>(
        &mut self,
        name: &'static str,
        mut producer: P,
        is_real_client: bool,
        transact: impl Fn(&mut P, bool, &mut Report) -> Result<bool, String> + Send + 'static,
    ) {
        let commits = Arc::new(AtomicUsize::new(0));
        let history = Arc::clone(&self.history);
        let stop = Arc::clone(&self.stop);
        let counter = Arc::clone(&commits);
        let thread = std::thread::spawn(move || {
            let mut report = Report::default();
            let mut is_ready = false;
            let mut number = 0;
            while !stop.load(Ordering::Relaxed) {
                let started = Instant::now();
                let result = if is_ready {
                    number += 1;
                    transact(&mut producer, should_commit(number), &mut report)
                } else {
                    producer.init(name, TRANSACTION_TIMEOUT).map(|()| false)
                };
                is_ready = result.is_ok();
                let took = started.elapsed();
                match result {
                    Ok(committed) => {
                        counter.fetch_add(usize::from(committed), Ordering::Relaxed);
                    }
                    Err(why) if is_real_client && took < TRANSACTION_TIMEOUT / 2 => {
                        history.wrong(format!("{name} failed in transaction {number} after {took:.1?}: {why}"));
                    }
                    Err(why) => history.count_error(name, &why),
                }
                std::thread::sleep(PACE);
            }
            // Abort the transaction that an error has left open.
            if !is_ready && let Err(why) = producer.init(name, TRANSACTION_TIMEOUT) {
                history.wrong(format!("I9: {name} cannot initialize after the faults: {why}"));
            }
            report
        });
        self.workers.push(Worker { name, commits, thread });
    }

    fn commits(&self) -> Vec<(&'static str, usize)> {
        self.workers.iter().map(|worker| (worker.name, worker.commits.load(Ordering::Relaxed))).collect()
    }

    fn commits_since(&self, before: &[(&'static str, usize)]) -> Vec<(&'static str, usize)> {
        self.commits().into_iter().zip(before).map(|((name, now), (_, earlier))| (name, now - earlier)).collect()
    }

    fn wait_for_commits(&self, when: &str) -> Result<(), String> {
        let before = self.commits();
        let limit = 4 * HEAL_TIMEOUT;
        if until(limit, || self.commits_since(&before).iter().all(|(_, count)| *count > 0)) {
            return Ok(());
        }
        Err(format!("I9: a worker did not commit in {limit:?} {when}: {:?}", self.commits_since(&before)))
    }

    /// Injects faults while the workers run. Each must commit before them, after them, and `commits_min` times during
    /// them. One transaction of each protocol is open when they begin, and only its timeout ends it.
    pub fn run(
        &mut self,
        stage: &mut Stage,
        commits_min: usize,
        mut faults: impl FnMut(&mut Stage),
    ) -> Result<(), String> {
        self.wait_for_commits("before the faults")?;
        for (protocol, name) in [(Protocol::Tv1, "abandoned-tv1"), (Protocol::Tv2, "abandoned-tv2")] {
            let mut producer = DelayingProducer::new(protocol, Arc::clone(&self.history));
            let transfer = Transfer::new(name, 0);
            retry(|| producer.init(name, ABANDONED_TIMEOUT).and_then(|()| producer.write(BANK, &transfer.entries)))
                .map_err(|why| format!("{name} cannot begin its transaction: {why}"))?;
            self.transfers.push(transfer);
        }
        let due = Instant::now() + ABANDONED_TIMEOUT;
        let ends = retry(|| end_offsets(BANK, READ_UNCOMMITTED))?;
        stage.log(&format!("abandoned two transactions below the offsets {ends:?}"));
        let before = self.commits();
        for pass in 1..=FAULT_PASSES_MAX {
            faults(stage);
            let commits = self.commits_since(&before);
            stage.log(&format!("commits during the faults: {commits:?}"));
            if commits.iter().all(|(_, count)| *count >= commits_min) {
                break;
            }
            if pass == FAULT_PASSES_MAX {
                self.history.wrong(format!("too few commits during the faults: {commits:?}, expected {commits_min}"));
            }
        }
        stage.heal(HEAL_TIMEOUT);
        wait_until_stable(BANK, &ends, due.saturating_duration_since(Instant::now()) + ABORT_TIME_MAX)
            .map_err(|why| format!("{why}; the abandoned transactions were due {:.1?} ago", due.elapsed()))?;
        self.wait_for_commits("after the faults")
    }

    /// Stops the workers and checks the topics with a `read_committed` consumer.
    pub fn close(mut self, stage: &Stage) -> Result<(), String> {
        self.stop.store(true, Ordering::Relaxed);
        let mut copiers = Vec::new();
        for worker in std::mem::take(&mut self.workers) {
            let report = worker.thread.join().map_err(|_| format!("{} panicked", worker.name))?;
            self.transfers.extend(report.transfers);
            if report.copied > 0 {
                copiers.push((worker.name, report.copied));
            }
        }
        let [committed, unknown, aborted] = [Outcome::Committed, Outcome::Unknown, Outcome::Aborted]
            .map(|outcome| self.transfers.iter().filter(|transfer| transfer.outcome == outcome).count());
        stage.log(&format!("transfers: {committed} committed, {unknown} unknown, {aborted} aborted"));
        let mut reader = self.client(Kind::Librdkafka, "reader")?;
        if self.is_compacted {
            return self.check_compacted_replicas(stage, &mut reader, 2 * committed);
        }
        let records = read_committed(&mut reader, BANK)?;
        self.report(BANK, check_transfers(&self.transfers, &records, false));
        for (name, copied) in copiers {
            let copies = read_committed(&mut reader, name)?;
            let reply = retry(|| reader.call(&format!("offsets {name} {BANK}")))?;
            let offsets: Vec<i64> = reply.split(' ').map(|offset| offset.parse().unwrap_or(-1)).collect();
            let summary = format!("{} copies, {copied} acknowledged, group offsets {offsets:?}", copies.len());
            stage.log(&format!("{name}: {summary}"));
            self.report(name, check_copies(&records, &copies, &offsets));
            if copies.len() < copied {
                self.history.wrong(format!("I1: lost commit in {name}: {summary}"));
            }
        }
        Ok(())
    }

    /// Replicas compact independently, so each is made the leader and read, once it has removed a committed record.
    fn check_compacted_replicas(&self, stage: &Stage, reader: &mut TxnClient, written: usize) -> Result<(), String> {
        for broker in 1..=BROKERS {
            (0..PARTITIONS).try_for_each(|partition| stage.move_leader(BANK, partition, broker))?;
            let remaining = retry(|| {
                let records = read_committed(reader, BANK)?;
                self.report(&format!("{BANK} on broker {broker}"), check_transfers(&self.transfers, &records, true));
                if records.len() >= written {
                    return Err(format!("broker {broker} did not compact: {} records of {written}", records.len()));
                }
                Ok(records.len())
            })?;
            stage.log(&format!("compaction on broker {broker} kept {remaining} of {written} committed records"));
        }
        Ok(())
    }

    fn report(&self, topic: &str, violations: Vec<String>) {
        for violation in violations {
            self.history.wrong(format!("{violation} (topic {topic})"));
        }
    }
}

impl Drop for Bank {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

/// Repeats `attempt` until it succeeds, or returns its last error after `HEAL_TIMEOUT`.
fn retry<T>(mut attempt: impl FnMut() -> Result<T, String>) -> Result<T, String> {
    let mut result = Err(String::new());
    until(HEAL_TIMEOUT, || {
        result = attempt();
        result.is_ok()
    });
    result
}

/// Returns each partition's high watermark or last stable offset.
fn end_offsets(topic: &str, isolation_level: i8) -> Result<Vec<i64>, String> {
    let mut turn = 0;
    let offsets: Result<Vec<i64>, String> = (0..PARTITIONS)
        .map(|partition| {
            let mut conn = ClientConn::open(leader(topic, partition, BROKERS, &mut turn, TIMEOUT)?, TIMEOUT)?;
            end_offset(&mut conn, topic, partition, isolation_level).map(|(offset, _)| offset)
        })
        .collect();
    offsets.map_err(|why| format!("cannot list the offsets of {topic}: {why}"))
}

/// Waits until no transaction is open below `ends`.
fn wait_until_stable(topic: &str, ends: &[i64], limit: Duration) -> Result<(), String> {
    let mut stable = Err(String::new());
    let is_stable = until(limit, || {
        stable = end_offsets(topic, READ_COMMITTED);
        stable.as_ref().is_ok_and(|offsets| offsets.iter().zip(ends).all(|(offset, end)| offset >= end))
    });
    if is_stable {
        return Ok(());
    }
    Err(format!(
        "I4: a transaction hangs in {topic}: after {limit:.1?} the last stable offsets are {stable:?}, expected at \
         least {ends:?}"
    ))
}

/// Reads a whole topic, once its last stable offsets have reached its high watermarks.
fn read_committed(reader: &mut TxnClient, topic: &str) -> Result<Vec<Consumed>, String> {
    wait_until_stable(topic, &retry(|| end_offsets(topic, READ_UNCOMMITTED))?, HEAL_TIMEOUT)?;
    let reply = retry(|| reader.call(&format!("read {topic}"))).map_err(|why| format!("topic {topic}: {why}"))?;
    let parse = |text: &str| parse_record(text).ok_or_else(|| format!("I2: {topic} has the unknown record {text}"));
    reply.split_whitespace().map(parse).collect()
}
