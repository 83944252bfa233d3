//! Compares kqd with `tests/bench/bare_server.c`, a one-thread server that only appends requests to a file and answers.

use super::bench::Bench;
use super::broker::Kind;
use super::broker_config::allocate_ports;
use super::child::{KillOnDrop, wait};
use super::load::{Length, LoadTarget, produce};
use super::measure::Measure::*;
use super::plan::Produce;
use super::process::process_seconds;
use super::readiness::temporary_topic_name;
use super::target::Sample;
use super::throughput::{prepare_page_cache, prepare_produce};
use kq_cli_base::failure::Failure;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const START_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// A running bare server, which is killed on drop.
struct BareServer {
    address: SocketAddr,
    child: KillOnDrop,
}

impl LoadTarget for BareServer {
    /// It runs during kqd's turn, and like kqd it has no JIT compiler.
    fn kind(&self) -> Kind {
        Kind::Kqd
    }

    fn bootstrap(&self) -> String {
        self.address.to_string()
    }

    fn cpu_seconds(&self) -> f64 {
        process_seconds(self.child.0.id())
    }

    fn compiler_seconds(&self) -> f64 {
        0.0
    }
}

impl BareServer {
    fn start(bench: &Bench<'_>, program: &Path, file: &Path) -> Result<BareServer, Failure> {
        let failed = |cause: String| {
            Failure::new("BARE_SERVER", format!("cannot start the bare server {}", program.display()))
                .because(cause)
                .hint("build it with `cc -O2 -o target/bare_server tests/bench/bare_server.c`")
        };
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, allocate_ports(1)?[0].port));
        let mut command = Command::new(program);
        command.arg(address.port().to_string()).arg(file).stdin(Stdio::null()).stdout(Stdio::null());
        let mut child = KillOnDrop(command.spawn().map_err(|error| failed(error.to_string()))?);
        let began = Instant::now();
        while TcpStream::connect(address).is_err() {
            if let Some(status) = wait(&mut child.0, POLL_INTERVAL, &bench.stop)? {
                return Err(failed(format!("it exited: {status}")));
            }
            if began.elapsed() > START_TIMEOUT {
                return Err(failed(format!("it did not listen on {address} within {START_TIMEOUT:?}")));
            }
        }
        Ok(BareServer { address, child })
    }
}

/// Runs the workload on the bare server, and adds the result to `kqd`, the sample of kqd's run just before.
///
/// # Errors
/// Fails if the server or the workload fails.
pub(crate) fn compare(bench: &Bench<'_>, program: &Path, plan: &Produce, kqd: &mut Sample) -> Result<(), Failure> {
    let file = bench.work.join("bare.log");
    let bare = run(bench, program, &file, plan, kqd);
    let _ = std::fs::remove_file(&file);
    let bare = bare?;
    for (from, to) in [(RequestsPerSec, BareRequestsPerSec), (CpuPerRequest, BareCpuPerRequest)] {
        kqd.extend(bare.get(&from).map(|value| (to, *value)));
    }
    let limit = bare.get(&RequestsPerSec).copied().filter(|rate| *rate > 0.0);
    let rates = kqd.get(&RequestsPerSec).copied().zip(limit);
    kqd.extend(rates.map(|(rate, limit)| (ShareOfBare, 100.0 * rate / limit)));
    Ok(())
}

fn run(bench: &Bench<'_>, program: &Path, file: &Path, plan: &Produce, kqd: &Sample) -> Result<Sample, Failure> {
    let server = BareServer::start(bench, program, file)?;
    // The server needs no warm-up. The pre-faulted memory allows for a rate well above kqd's.
    let needed = prepare_produce(bench, &server, plan, Some(kqd))?;
    prepare_page_cache(bench, needed.saturating_add(needed / 3))?;
    produce(bench, &server, &temporary_topic_name(), plan, Length::Time(bench.seconds))
        .map_err(|failure| Failure { message: "the workload on the bare server did not finish".into(), ..failure })
}
