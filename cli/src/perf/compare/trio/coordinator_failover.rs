//! Measures coordinator failover with a group of Kafka's own consumers on default settings. Each consumer commits
//! synchronously after every poll, so an unavailable coordinator shows up as a pause.

use super::cluster::LocalCluster;
use super::kcat::{KcatProducer, longest_gap};
use crate::compare::bench::Bench;
use crate::compare::child::{KillOnDrop, check_interrupt, pause};
use crate::compare::load::LoadTarget;
use crate::compare::measure::Measure::*;
use crate::compare::readiness::make_topic;
use crate::compare::target::Sample;
use kq::api::find_coordinator::{FindCoordinator, FindCoordinatorRequest};
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use kq_cli_base::wait::Wait;
use kq_client::connection::To;
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

const TOPIC: &str = "compare";
const GROUP: &str = "compare";
/// Time allowed for the group to stabilize, both initially and after its coordinator is killed.
const STABILIZE_TIMEOUT: Duration = Duration::from_secs(120);
/// Longest interval between a member's commits that still counts as stable.
const COMMIT_GAP_MAX: Duration = Duration::from_millis(750);
/// How long all members must commit steadily for the group to count as stable.
const STABLE_PERIOD: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A consumer process and the times of its successful commits.
struct Member {
    committed: Arc<Mutex<Vec<Instant>>>,
    _child: KillOnDrop,
}

impl Member {
    fn start(bench: &Bench<'_>, bootstrap: &str) -> Result<Member, Failure> {
        let mut command = bench.jars()?.tool("org.apache.kafka.tools.VerifiableConsumer");
        command.args(["--bootstrap-server", bootstrap, "--topic", TOPIC, "--group-id", GROUP]);
        // Without the optimizing compiler, many JVMs start much sooner on few cores.
        command.env("JDK_JAVA_OPTIONS", "-XX:TieredStopAtLevel=1");
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
        let spawned = command.spawn();
        let mut child = spawned.map_err(|error| Failure::new("CHILD", "cannot start a consumer").because(error))?;
        let committed = Arc::new(Mutex::new(Vec::new()));
        if let Some(stdout) = child.stdout.take() {
            let committed = Arc::clone(&committed);
            std::thread::spawn(move || {
                for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                    if line.contains("\"offsets_committed\"") && line.contains("\"success\":true") {
                        committed.lock().unwrap_or_else(PoisonError::into_inner).push(Instant::now());
                    }
                }
            });
        }
        Ok(Member { committed, _child: KillOnDrop(child) })
    }

    fn longest_pause(&self, since: Instant) -> Duration {
        longest_gap(&self.committed.lock().unwrap_or_else(PoisonError::into_inner), since, Instant::now())
    }
}

/// Kills the group's coordinator and measures the longest time during which any member could not commit.
pub(crate) fn measure_failover(bench: &Bench<'_>, fleet: &mut LocalCluster, members: u32) -> Result<Sample, Failure> {
    make_topic(&mut fleet.client()?, TOPIC, members)?;
    let bootstrap = fleet.bootstrap();
    let _writer = KcatProducer::start(&bootstrap, TOPIC)?;
    let members = (0..members).map(|_| Member::start(bench, &bootstrap)).collect::<Result<Vec<Member>, Failure>>()?;
    await_stable(bench, &members)?;
    let coordinator = coordinator(fleet)?;
    let killed = Instant::now();
    fleet.kill(coordinator);
    pause(STABLE_PERIOD, &bench.stop)?;
    await_stable(bench, &members)?;
    let longest = members.iter().map(|member| member.longest_pause(killed)).max().unwrap_or_default();
    Ok(Sample::from([(Pause, longest.as_secs_f64() * 1e3)]))
}

fn await_stable(bench: &Bench<'_>, members: &[Member]) -> Result<(), Failure> {
    let wait = Wait::every(POLL_INTERVAL).within(STABILIZE_TIMEOUT).stop_on(&bench.stop);
    loop {
        wait.pause();
        check_interrupt(&bench.stop)?;
        let now = Instant::now();
        let since = now.checked_sub(STABLE_PERIOD).unwrap_or(now);
        if members.iter().all(|member| member.longest_pause(since) <= COMMIT_GAP_MAX) {
            return Ok(());
        }
        if wait.is_expired() {
            return Err(Failure::timed_out(format!(
                "the group members did not commit steadily within {STABILIZE_TIMEOUT:?}"
            )));
        }
    }
}

fn coordinator(fleet: &LocalCluster) -> Result<NodeId, Failure> {
    let request = FindCoordinatorRequest { coordinator_keys: vec![GROUP.into()], ..Default::default() };
    let answer = fleet.client()?.call::<FindCoordinator>(To::Any, &request)?;
    let response = answer.read()?;
    let found = response.coordinators.first().map(|found| (found.node_id, ErrorCode::from_code(found.error_code)));
    match found {
        Some((id, ErrorCode::None)) => Ok(id),
        Some((_, code)) => Err(Failure::from_error_code(code, format!("group {GROUP}"), None)),
        None => Err(Failure::new("LOAD", "the FindCoordinator response has no coordinator for the group")),
    }
}
