//! The environment of one run: three broker hosts, the oracle's clients and the final checks.

use crate::client_conn::{ClientConn, any};
use crate::external_clients::{ExternalProducer, Kind};
use crate::history::History;
use crate::host::Host;
use crate::proxy::{Proxy, start_proxy};
use crate::rows::{Disk, Row};
use crate::watcher::topic_metadata;
use crate::writer::{TOPIC, WriterConfig};
use crate::{disk, external_clients, member, reader, watcher, writer};
use kq::api::Api;
use kq::api::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopics, CreateTopicsRequest};
use kq::api::describe_quorum::{DescribeQuorum, DescribeQuorumRequest, PartitionData, TopicData};
use kq::client::{Cluster, Response};
use kq_base::types::ErrorCode;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Number of brokers in the cluster.
pub const BROKERS: i32 = 3;
/// Number of partitions in the oracle's topic.
pub const PARTITIONS: i32 = 3;
const WRITERS: u32 = 2;
const MEMBERS: usize = 3;
/// A cluster that has not recovered within this time counts as stuck.
pub const HEAL_TIMEOUT: Duration = Duration::from_secs(30);
const TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for finding a leader or the controller, which may not exist during a fault.
const ROLE_TIMEOUT: Duration = Duration::from_secs(3);

/// The cluster and the clients of one run.
pub struct Stage {
    pub hosts: Vec<Host>,
    pub history: Arc<History>,
    settings: Vec<String>,
    threads: Vec<JoinHandle<()>>,
    external_producers: Vec<ExternalProducer>,
    proxy: Option<Proxy>,
    /// Topics whose replicas must be identical at the end.
    pub compared: Vec<&'static str>,
    /// The longest recovery time, until every partition accepted a record.
    pub slowest_recovery: Duration,
}

/// The result of a run.
pub struct Verdict {
    pub acknowledged: usize,
    pub lost: usize,
    pub longest_gap: Duration,
    pub slowest_recovery: Duration,
    pub violations: Vec<String>,
}

impl Verdict {
    /// Serializes the figures on one line, followed by one line per violation.
    pub fn to_text(&self) -> String {
        let gap = self.longest_gap.as_millis();
        let recovery = self.slowest_recovery.as_millis();
        let summary = format!("{} {} {gap} {recovery}", self.acknowledged, self.lost);
        let wrong = self.violations.iter().map(|what| what.replace('\n', " "));
        std::iter::once(summary).chain(wrong).collect::<Vec<_>>().join("\n")
    }

    pub fn from_text(text: &str) -> Option<Verdict> {
        let mut lines = text.lines();
        let mut summary = lines.next()?.split(' ').map(|figure| figure.parse::<u64>().ok());
        let mut next = || summary.next().flatten();
        Some(Verdict {
            acknowledged: usize::try_from(next()?).ok()?,
            lost: usize::try_from(next()?).ok()?,
            longest_gap: Duration::from_millis(next()?),
            slowest_recovery: Duration::from_millis(next()?),
            violations: lines.map(str::to_owned).collect(),
        })
    }

    /// The result of a run that could not start.
    pub fn not_started(why: String) -> Verdict {
        eprintln!("  WRONG {why}");
        let longest_gap = Duration::ZERO;
        let slowest_recovery = Duration::ZERO;
        Verdict { acknowledged: 0, lost: 0, longest_gap, slowest_recovery, violations: vec![why] }
    }
}

fn settings() -> Vec<String> {
    let session = member::SESSION_TIMEOUT_MS;
    [
        "default.replication.factor=3",
        "min.insync.replicas=2",
        "offsets.topic.replication.factor=3",
        "offsets.topic.num.partitions=6",
        "auto.create.topics.enable=false",
        // Tuned for fast failover. The short lag limit also lets replicas leave the ISR within a short run.
        "broker.session.timeout.ms=4000",
        "broker.heartbeat.interval.ms=500",
        "replica.lag.time.max.ms=4000",
        "group.consumer.min.heartbeat.interval.ms=500",
        "group.consumer.heartbeat.interval.ms=500",
    ]
    .map(String::from)
    .into_iter()
    .chain([
        format!("group.consumer.min.session.timeout.ms={session}"),
        format!("group.consumer.session.timeout.ms={session}"),
    ])
    .collect()
}

/// Polls `holds` every 20 ms. Returns `false` on a timeout.
pub fn until(timeout: Duration, mut holds: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + timeout;
    while !holds() {
        if Instant::now() > deadline {
            return false;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    true
}

impl Stage {
    /// Starts the brokers, creates the topic and starts the clients.
    ///
    /// # Errors
    /// Fails if the cluster does not come up. No fault has been injected at that point.
    pub fn open(dir: &Path, row: &Row, seed: u64, foreign: &[Kind]) -> Result<Stage, String> {
        let mut settings = settings();
        settings.extend(row.settings.iter().map(|setting| (*setting).to_owned()));
        let hosts = (1..=BROKERS).map(|id| Host::new(id, dir, seed)).collect();
        let history = Arc::new(History::new(PARTITIONS));
        let threads = Vec::new();
        let slowest_recovery = Duration::ZERO;
        let mut stage = Stage {
            hosts,
            history,
            settings,
            threads,
            external_producers: Vec::new(),
            proxy: None,
            compared: vec![TOPIC],
            slowest_recovery,
        };
        if row.hosts.own_clocks {
            stage.hosts.iter_mut().try_for_each(Host::enable_fake_clock)?;
        }
        match row.hosts.disk {
            Disk::Shared => {}
            Disk::Own(size) => stage.hosts.iter_mut().try_for_each(|host| host.add_disk(size))?,
            Disk::Second(size) => stage.hosts.iter_mut().try_for_each(|host| host.add_second_disk(size))?,
        }
        if row.hosts.proxied {
            stage.proxy = Some(start_proxy(BROKERS, dir)?);
        }
        for id in 1..=BROKERS {
            stage.start(id);
        }
        if !until(HEAL_TIMEOUT, || stage.hosts.iter().all(Host::is_ready)) {
            return Err("the brokers did not become ready".into());
        }
        stage.create(TOPIC, PARTITIONS)?;
        stage.start_clients();
        for kind in foreign {
            stage.create(kind.topic(), PARTITIONS)?;
            let producer = ExternalProducer::start(*kind, dir);
            stage.external_producers.push(producer.map_err(|error| format!("cannot start {kind:?}: {error}"))?);
        }
        if !until(HEAL_TIMEOUT, || (0..PARTITIONS).all(|partition| !stage.history.partition(partition).acks.is_empty()))
        {
            return Err("no record was acknowledged".into());
        }
        // On a busy machine, a JVM would otherwise miss the first faults.
        if !until(4 * HEAL_TIMEOUT, || stage.external_producers.iter().all(ExternalProducer::has_acks)) {
            return Err("librdkafka or the Java client had no record acknowledged".into());
        }
        Ok(stage)
    }

    /// Starts new producers on every partition. Each call needs its own `generation`, and the initial producers have 0.
    pub fn start_writers(&mut self, generation: u32) {
        let first = generation * WRITERS;
        for partition in 0..PARTITIONS {
            for writer in first..first + WRITERS {
                let timeout = if writer == first { Duration::from_millis(2500) } else { Duration::from_secs(20) };
                let style =
                    WriterConfig { writer, partition, brokers: BROKERS, timeout, pace: Duration::from_millis(5) };
                self.spawn_client(move |history| writer::write(style, history));
            }
        }
    }

    fn start_clients(&mut self) {
        self.start_writers(0);
        for partition in 0..PARTITIONS {
            self.spawn_client(move |history| reader::follow(partition, BROKERS, history));
        }
        for index in 0..MEMBERS {
            self.spawn_client(move |history| {
                member::run_member(index, BROKERS, history, Duration::from_secs(24 * 3600))
            });
        }
        for broker in 1..=BROKERS {
            self.spawn_client(move |history| watcher::watch(broker, history));
        }
    }

    /// Adds temporary group members.
    pub fn add_temporary_members(&mut self, temporary_members: usize, time: Duration) {
        for _ in 0..temporary_members {
            let index = self.threads.len();
            self.spawn_client(move |history| member::run_member(index, BROKERS, history, time));
        }
    }

    /// Runs another client on its own thread, which is joined at the end of the run.
    pub fn spawn_client(&mut self, work: impl FnOnce(&History) + Send + 'static) {
        let history = Arc::clone(&self.history);
        self.threads.push(std::thread::spawn(move || work(&history)));
    }

    /// Logs an event with the elapsed time.
    pub fn log(&self, what: &str) {
        eprintln!("  {:7.3} s  {:6} acked  {what}", self.history.clock(), self.history.acknowledged());
    }

    pub fn host(&mut self, id: i32) -> &mut Host {
        &mut self.hosts[id as usize - 1]
    }

    /// Starts a broker that is down.
    pub fn start(&mut self, id: i32) {
        let settings = self.settings.clone();
        self.host(id).start(BROKERS, &settings);
    }

    /// Sends a request to any broker, with retries.
    pub fn call<A: Api>(&self, request: &A::Request<'_>, version: i16) -> Result<Response<A>, String> {
        self.call_for::<A>(request, version, HEAL_TIMEOUT)
    }

    fn call_for<A: Api>(&self, request: &A::Request<'_>, version: i16, time: Duration) -> Result<Response<A>, String> {
        let deadline = Instant::now() + time;
        let mut turn = 0;
        loop {
            turn += 1;
            match any(BROKERS, turn, TIMEOUT).and_then(|mut link| link.call::<A>(request, version)) {
                Ok(answer) => return Ok(answer),
                Err(why) if Instant::now() > deadline => return Err(why),
                Err(_) => std::thread::sleep(Duration::from_millis(50)),
            }
        }
    }

    /// Creates a topic.
    pub fn create(&self, name: &str, partitions: i32) -> Result<(), String> {
        self.create_with(name, partitions, &[])
    }

    /// Creates a topic with configs.
    pub fn create_with(&self, name: &str, partitions: i32, configs: &[(&str, &str)]) -> Result<(), String> {
        let configs =
            configs.iter().map(|&(key, value)| CreatableTopicConfig { name: key.into(), value: Some(value.into()) });
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions: partitions,
            replication_factor: 3,
            configs: configs.collect(),
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
        let mut code = ErrorCode::None;
        let made = until(HEAL_TIMEOUT, || {
            let Ok(answer) = self.call::<CreateTopics>(&request, 7) else { return false };
            code = answer
                .read()
                .map_or(ErrorCode::UnknownServerError, |response| ErrorCode::from_code(response.topics[0].error_code));
            matches!(code, ErrorCode::None | ErrorCode::TopicAlreadyExists)
        });
        if made { Ok(()) } else { Err(format!("cannot create topic {name}: {code}")) }
    }

    /// Returns a partition's leader according to the first broker that responds, or broker 1 if it is unknown.
    pub fn leader(&self, partition: i32) -> i32 {
        let mut turn = 0;
        let mut found = 1;
        until(ROLE_TIMEOUT, || {
            writer::leader(TOPIC, partition, BROKERS, &mut turn, TIMEOUT).is_ok_and(|leader| {
                found = leader;
                true
            })
        });
        found
    }

    /// Returns the leader of the metadata quorum, or broker 1 if it is unknown.
    pub fn controller(&self) -> i32 {
        let part = PartitionData { partition_index: 0 };
        let topics = vec![TopicData { topic_name: "__cluster_metadata".into(), partitions: vec![part] }];
        let request = DescribeQuorumRequest { topics };
        let mut found = 1;
        until(ROLE_TIMEOUT, || {
            let Ok(answer) = self.call_for::<DescribeQuorum>(&request, 1, TIMEOUT) else { return false };
            let Ok(response) = answer.read() else { return false };
            let leader = response.topics.first().and_then(|topic| topic.partitions.first());
            found = leader.map_or(-1, |part| part.leader_id);
            found > 0
        });
        found.max(1)
    }

    /// Returns the broker id after `id`, wrapping around.
    pub fn other(&self, id: i32) -> i32 {
        id % BROKERS + 1
    }

    /// Fetches a topic's metadata from one broker.
    pub fn view(&self, broker: i32, topic: &str) -> Result<Cluster, String> {
        topic_metadata(&mut ClientConn::open(broker, TIMEOUT)?, topic)
    }

    /// Checks that no broker has exited unexpectedly.
    pub fn check_alive(&mut self) {
        for host in &mut self.hosts {
            if let Some(status) = host.exit_status() {
                self.history.wrong(format!(
                    "broker {} exited unexpectedly: {status}, see {}",
                    host.id,
                    host.dir.display()
                ));
            }
        }
    }

    /// Sleeps, then checks for unexpected broker exits.
    pub fn wait(&mut self, time: Duration) {
        std::thread::sleep(time);
        self.check_alive();
    }

    /// Restores links, resumes paused brokers and restarts dead ones. Waits until every partition accepts writes (I9).
    pub fn heal(&mut self, limit: Duration) {
        self.log("heal");
        for id in 1..=BROKERS {
            let host = self.host(id);
            host.heal();
            if host.is_paused() {
                host.resume();
            }
            if !host.is_running() {
                self.start(id);
            }
        }
        self.recover(limit);
    }

    /// Waits until every partition has acknowledged a batch created after this call.
    pub fn recover(&mut self, limit: Duration) {
        let since = Instant::now();
        let fresh = |partition| self.history.partition(partition).newest_acked_batch.is_some_and(|made| made > since);
        let recovered = until(HEAL_TIMEOUT, || (0..PARTITIONS).all(fresh));
        let took = since.elapsed();
        self.slowest_recovery = self.slowest_recovery.max(took);
        if !recovered || took > limit {
            let silent: Vec<i32> = (0..PARTITIONS).filter(|partition| !fresh(*partition)).collect();
            self.history.wrong(format!(
                "I9: recovery took {took:.1?}, the limit is {limit:?} (stalled partitions: {silent:?})"
            ));
        }
        self.log(&format!("writes resumed after {took:.2?}"));
        self.check_alive();
    }

    /// Waits until every broker reports a full ISR for every partition.
    pub fn wait_for_full_isr(&mut self) {
        let since = Instant::now();
        let mut state = String::new();
        let settled = until(HEAL_TIMEOUT, || {
            (1..=BROKERS).all(|broker| {
                let view = self.view(broker, TOPIC);
                state = format!("broker {broker} reports {view:?}");
                view.is_ok_and(|cluster| {
                    let parts = cluster.topics.get(TOPIC).map_or(&[][..], |topic| &topic.partitions);
                    parts.len() == PARTITIONS as usize && parts.iter().all(|part| part.isr.len() == 3)
                })
            })
        });
        if settled {
            self.log(&format!("all in sync after {:.2?}", since.elapsed()));
        } else {
            self.history.wrong(format!("replicas are not in sync after {HEAL_TIMEOUT:?}: {state}"));
        }
    }

    /// Ends the run and performs the final checks.
    pub fn close(mut self) -> Verdict {
        self.heal(HEAL_TIMEOUT);
        self.wait_for_full_isr();
        self.history.draining.store(true, Ordering::Relaxed);
        let foreign: Vec<_> = std::mem::take(&mut self.external_producers)
            .into_iter()
            .map(|foreign| foreign.stop(&self.history))
            .collect();
        let groups_end = self.wait_for_group_to_catch_up();
        self.history.over.store(true, Ordering::Relaxed);
        for thread in std::mem::take(&mut self.threads) {
            if thread.join().is_err() {
                self.history.wrong("a client panicked");
            }
        }
        if let Err(why) = groups_end {
            self.history.wrong(why);
        }
        let mut acknowledged = self.history.acknowledged();
        let mut lost = 0;
        for partition in 0..PARTITIONS {
            lost += crate::verdict::check_partition(partition, &self.history);
        }
        for (kind, said) in &foreign {
            let (acked, gone) = external_clients::check_records(*kind, said, PARTITIONS, &self.history);
            self.log(&format!("{kind:?}: {acked} acknowledged, {gone} lost"));
            acknowledged += acked;
            lost += gone;
        }
        self.log("stop");
        self.check_alive();
        std::thread::scope(|scope| {
            for host in &mut self.hosts {
                let history = &self.history;
                scope.spawn(move || {
                    if let Err(why) = host.stop(Duration::from_secs(20)) {
                        history.wrong(why);
                    }
                });
            }
        });
        let disks: Vec<_> = self.hosts.iter().map(Host::log_dirs).collect();
        for partition in 0..PARTITIONS {
            for topic in foreign.iter().map(|(kind, _)| kind.topic()).chain(self.compared.iter().copied()) {
                for wrong in disk::compare(&disks, topic, partition) {
                    self.history.wrong(wrong);
                }
            }
        }
        Verdict {
            acknowledged,
            lost,
            longest_gap: self.history.longest_gap(),
            slowest_recovery: self.slowest_recovery,
            violations: self.history.violations(),
        }
    }

    /// Waits until every partition has an owner and its end offset is committed (I10).
    fn wait_for_group_to_catch_up(&self) -> Result<(), String> {
        let mut turn = 0;
        let mut state = String::new();
        let done = until(HEAL_TIMEOUT, || {
            let ends: Option<Vec<i64>> = (0..PARTITIONS)
                .map(|partition| {
                    let mut link = ClientConn::open(self.leader(partition), TIMEOUT).ok()?;
                    reader::latest(&mut link, TOPIC, partition).ok().map(|(end, _)| end)
                })
                .collect();
            let offsets = member::coordinator(member::GROUP, BROKERS, &mut turn)
                .and_then(|mut link| member::committed(&mut link, PARTITIONS, None));
            state = format!("committed offsets {offsets:?}, end offsets {ends:?}");
            let owned = (0..PARTITIONS).all(|partition| self.history.partition(partition).owner.is_some());
            owned && ends.is_some() && ends == offsets.ok()
        });
        if done { Ok(()) } else { Err(format!("I10: the group did not reach the end offsets: {state}")) }
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        // Stop any clients that are still running.
        self.history.over.store(true, Ordering::Relaxed);
        self.proxy = None;
    }
}
