//! Connectivity checks from this machine to the cluster: DNS, ports, TLS, SASL, leaders and a round trip.

use crate::admin::configs::{Documented, Entity, describe_configs};
use crate::admin::guard_rails::{broker_values, values};
use crate::admin::moves::{moves_if_under_replicated, under_replicated};
use crate::connection::{
    BOOTSTRAP_DEFAULT, DISCONNECTED, FETCH_VERSION_MAX, Kafka, Link, PRODUCE_VERSION_MAX, Settings, To, TopicPartition,
    UNREACHABLE, host_port, probe, profile,
};
use crate::records::offsets::{LATEST, list_offsets};
use kq::api::fetch::{Fetch, FetchPartition, FetchRequest, FetchTopic};
use kq::api::produce::{PartitionProduceData, Produce, ProduceRequest, TopicProduceData};
use kq_base::collections::CollectSet;
use kq_base::monitoring::health::RENEWAL_DAYS;
use kq_base::record::{BatchHeader, Builder, Codec};
use kq_base::types::ErrorCode;
use kq_base::wire::Records;
use kq_cli_base::failure::{Failure, TIMED_OUT};
use kq_cli_base::time::{format_time, now_ms};
use kq_config::excerpt;
use kq_config::guard_rails::Configs;
use kq_config::security::{Credentials, Mechanism};
use rustls::pki_types::CertificateDer;
use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// The result of one check.
pub struct Row {
    pub check: String,
    pub result: Outcome,
    pub value: String,
    pub fix: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Pass,
    Warn,
    Fail,
}

impl Outcome {
    pub fn name(self) -> &'static str {
        match self {
            Outcome::Pass => "Pass",
            Outcome::Warn => "Warn",
            Outcome::Fail => "Fail",
        }
    }
}

/// API keys required to produce and consume.
const REQUIRED_APIS: &[i16] = &[0, 1, 2, 3, 18];
/// Settings that hold a password or a private key.
const SECRET_SUFFIXES: [&str; 5] = [".password", ".secret", ".jaas.config", ".keystore.key", ".key.pem"];

#[derive(Default)]
struct Report {
    rows: Vec<Row>,
    /// The certificates of the client's trust store.
    trusted: Vec<CertificateDer<'static>>,
    /// The subject and expiry of each certificate that has a warning.
    expiring: BTreeSet<(String, i64)>,
}

impl Report {
    fn pass(&mut self, check: impl Into<String>, value: impl Into<String>) {
        self.rows.push(Row { check: check.into(), result: Outcome::Pass, value: value.into(), fix: None });
    }

    fn warn(&mut self, check: impl Into<String>, value: impl Into<String>, fix: &str) {
        self.rows.push(Row { check: check.into(), result: Outcome::Warn, value: value.into(), fix: Some(fix.into()) });
    }

    fn fail(&mut self, check: impl Into<String>, value: impl Into<String>, fix: &str) {
        self.rows.push(Row { check: check.into(), result: Outcome::Fail, value: value.into(), fix: Some(fix.into()) });
    }

    /// Adds a failed check whose value is the failure's message and causes. `fix` applies unless TLS or SASL failed.
    fn failure(&mut self, check: impl Into<String>, failure: &Failure, fix: &str) {
        let value = std::iter::once(&failure.message).chain(&failure.causes).cloned().collect::<Vec<_>>().join(": ");
        self.fail(check, value, failure.hint.as_deref().filter(|_| failure.is_authentication()).unwrap_or(fix));
    }
}

/// Runs all checks. With a topic, also writes one record to it and reads it back.
pub fn diagnose(kafka: &mut Kafka, topic: Option<&str>) -> Vec<Row> {
    let mut report = Report::default();
    let origin = kafka
        .settings()
        .all
        .get(kq_config::declared!(Client, "bootstrap.servers"))
        .map(|o| (o.value.clone(), o.from.clone()));
    let (servers, from) = origin.unwrap_or_else(|| (BOOTSTRAP_DEFAULT.into(), "default".into()));
    report.pass("bootstrap servers", format!("{servers} ({from})"));
    secret_files(&mut report, kafka.settings());
    stores(&mut report, kafka.settings());
    if seeds(&mut report, kafka) {
        cluster(&mut report, kafka, topic);
    }
    report.rows
}

/// Warns about profiles and properties files with secrets that other users can read.
fn secret_files(report: &mut Report, settings: &Settings) {
    let secrets = settings.all.iter().filter(|(name, _)| SECRET_SUFFIXES.iter().any(|suffix| name.ends_with(*suffix)));
    let files: BTreeSet<PathBuf> = secrets
        .map(
            |(_, origin)| {
                if origin.from.starts_with("profile ") { profile::path() } else { PathBuf::from(&origin.from) }
            },
        )
        .collect_set();
    for path in files {
        if std::fs::metadata(&path).is_ok_and(|metadata| metadata.permissions().mode() & 0o044 != 0) {
            let value = format!("{} holds a secret, and other users can read it", path.display());
            report.warn("file permissions", value, "restrict it with chmod 600");
        }
    }
}

/// Reads the trust store, and checks the client's own certificate. An unusable store has already stopped the command.
fn stores(report: &mut Report, settings: &Settings) {
    let Some(tls) = &settings.security.config().tls else { return };
    report.trusted = kq_connect::tls::load_trusted(tls.truststore.as_ref()).unwrap_or_default();
    if let Some(Ok((chain, _))) = tls.keystore.as_ref().map(kq_connect::tls::load_identity) {
        expiry(report, "this client", &chain);
    }
}

fn broker_expiry(report: &mut Report, link: &Link) {
    if let Some(chain) = link.tls().and_then(|session| session.peer_certificates()) {
        expiry(report, link.address(), chain);
    }
}

/// Warns once about each certificate that is due for renewal, among those of `chain` and their CAs.
fn expiry(report: &mut Report, holder: &str, chain: &[CertificateDer<'_>]) {
    let now = now_ms();
    let due_before = now.saturating_add_unsigned(RENEWAL_DAYS * 86_400_000);
    for (subject, expires_at) in kq_connect::tls::expiries(chain, &report.trusted) {
        if expires_at < due_before && report.expiring.insert((subject.clone(), expires_at)) {
            let verb = if expires_at < now { "expired" } else { "expires" };
            let value =
                format!("{}, in the chain of {holder}, {verb} at {}", excerpt(&subject), format_time(expires_at));
            report.warn("certificate expiry", value, "renew the certificate; kqd reloads its stores without a restart");
        }
    }
}

/// Describes the TLS session and the login of an open connection.
fn security(report: &mut Report, link: &Link, settings: &Settings) {
    let config = settings.security.config();
    if let Some(session) = link.tls() {
        let suite =
            session.negotiated_cipher_suite().and_then(|suite| suite.suite().as_str()).unwrap_or("unknown cipher");
        let certificate = session.peer_certificates().and_then(|chain| chain.first());
        let subject = certificate.and_then(|certificate| kq_connect::tls::subject(certificate)).unwrap_or_default();
        let value = format!("{suite}, certificate of {}", excerpt(&subject));
        if config.tls.as_ref().is_some_and(|tls| tls.verify_hostname) {
            report.pass("TLS", value);
        } else {
            let fix = "set ssl.endpoint.identification.algorithm=https";
            report.warn("TLS", format!("{value}, hostname not verified"), fix);
        }
    }
    let Some(credentials) = &config.sasl else { return };
    let mechanism = credentials.mechanism();
    let value = match credentials {
        Credentials::Password { username, .. } => format!("{} as {}", mechanism.name(), excerpt(username)),
        Credentials::DelegationToken { id, .. } => format!("{} as token {}", mechanism.name(), excerpt(id)),
        Credentials::OAuth(_) => mechanism.name().to_owned(),
        Credentials::Kerberos(login) => {
            format!("{} as {}", mechanism.name(), kq_connect::kerberos::client_principal(login).unwrap_or_default())
        }
    };
    if config.tls.is_none() && matches!(mechanism, Mechanism::Plain | Mechanism::OAuthBearer) {
        report.warn("SASL login", format!("{value}, with credentials sent unencrypted"), "use a SASL_SSL listener");
    } else {
        report.pass("SASL login", value);
    }
}

/// Checks DNS, port, TLS, SASL and protocol of each bootstrap server. Returns true if at least one is usable.
fn seeds(report: &mut Report, kafka: &Kafka) -> bool {
    let mut usable = false;
    for (host, port) in kafka.settings().seeds.clone() {
        match kq_connect::client::resolve(&host) {
            Ok(found) => {
                let found: Vec<String> = found.iter().map(|address| address.ip().to_string()).collect();
                report.pass(format!("resolve {host}"), found.join(", "));
            }
            Err(error) => {
                report.fail(
                    format!("resolve {host}"),
                    error.to_string(),
                    "correct the name, or add it to DNS or /etc/hosts",
                );
                continue;
            }
        }
        let began = Instant::now();
        let check = format!("connect {}", host_port(&host, port));
        let settings = kafka.settings();
        let deadline = kafka.deadline();
        match Link::open(&host, port, settings, deadline) {
            Ok(link) => {
                report.pass(check, format!("{:.1?}, Kafka protocol", began.elapsed()));
                security(report, &link, settings);
                broker_expiry(report, &link);
                if let Some(failure) = probe::missing_sasl(&host, port, settings, deadline) {
                    report.failure("SASL login", &failure, "configure SASL");
                    continue;
                }
                let versions = link.connection().versions().cloned().unwrap_or_default();
                let missing: Vec<&str> = REQUIRED_APIS
                    .iter()
                    .filter(|key| !versions.contains_key(key))
                    .filter_map(|&key| kq::api::find(key).map(|row| row.name))
                    .collect();
                if missing.is_empty() {
                    report.pass("protocol", format!("{} APIs", versions.len()));
                } else {
                    report.fail(
                        "protocol",
                        format!("missing {}", missing.join(", ")),
                        "connect to a broker, not to a controller",
                    );
                }
                usable = true;
            }
            Err(failure) => {
                let start = settings.start_command().map(|start| format!("start the broker with `{start}`"));
                let fix = match failure.code.as_str() {
                    UNREACHABLE if failure.hint.is_none() => start
                        .as_deref()
                        .unwrap_or("start the broker, or correct the port; see listeners in its configuration"),
                    UNREACHABLE | TIMED_OUT => &no_route_fix(settings, port),
                    DISCONNECTED => "check that security.protocol matches the listener, and the broker's log",
                    _ => "the port does not use the Kafka protocol: correct the address",
                };
                report.failure(check, &failure, fix);
            }
        }
    }
    usable
}

fn no_route_fix(settings: &Settings, port: u16) -> String {
    let check =
        settings.start_command().map(|start| format!("; `{}` tests each host", start.replacen("start", "check", 1)));
    let cause = "check that the host is up and has this address";
    format!("{cause}, and open port {port} in any firewall on the way{}", check.unwrap_or_default())
}

fn cluster(report: &mut Report, kafka: &mut Kafka, topic: Option<&str>) {
    if let Err(failure) = kafka.refresh_all() {
        report.failure("metadata", &failure, "check the broker's log");
        return;
    }
    let id = kafka.cluster.id.clone().unwrap_or_else(|| "unknown".into());
    report.pass("metadata", format!("cluster {id}, {} broker(s)", kafka.cluster.brokers.len()));
    for broker in kafka.cluster.brokers.values().cloned().collect::<Vec<_>>() {
        let check = format!("broker {} advertises {}", broker.id, host_port(&broker.host, broker.port));
        let began = Instant::now();
        match kafka.open(broker.id) {
            Ok(link) => {
                report.pass(check, format!("reachable, {:.1?}", began.elapsed()));
                broker_expiry(report, &link);
            }
            Err(failure) => {
                let fix = match kafka.settings().start_command() {
                    Some(start) if failure.hint.is_none() => format!("start the broker with `{start}`"),
                    _ => {
                        let network = failure
                            .hint
                            .as_deref()
                            .filter(|_| failure.code == UNREACHABLE || failure.code == TIMED_OUT);
                        let network = network.map(|hint| format!("{hint}; otherwise ")).unwrap_or_default();
                        format!("{network}set advertised.listeners to an address that clients can reach")
                    }
                };
                report.failure(check, &failure, &fix);
            }
        }
    }
    leaders(report, kafka);
    record_sizes(report, kafka);
    if let Some(topic) = topic {
        let began = Instant::now();
        match round_trip(kafka, topic) {
            Ok(offset) => {
                report.pass(format!("round trip {topic}"), format!("offset {offset}, {:.1?}", began.elapsed()))
            }
            Err(failure) => {
                let fix = failure.hint.clone().unwrap_or_else(|| "check the broker's log".into());
                report.failure(format!("round trip {topic}"), &failure, &fix);
            }
        }
    }
}

fn leaders(report: &mut Report, kafka: &mut Kafka) {
    let moves = moves_if_under_replicated(kafka);
    let partitions: Vec<_> = kafka.cluster.topics.values().flat_map(|topic| &topic.partitions).collect();
    let leaderless = partitions.iter().filter(|partition| partition.leader.is_none()).count();
    let behind: usize = kafka.cluster.topics.values().map(|topic| under_replicated(topic, &moves)).sum();
    let value = format!("{} partitions, {leaderless} without leader, {behind} under-replicated", partitions.len());
    if leaderless > 0 {
        report.fail(
            "partitions",
            value,
            "list them with `kq topic describe --unavailable`, then start the brokers that host them",
        );
    } else if behind > 0 {
        report.warn("partitions", value, "list them with `kq topic describe --under-replicated`");
    } else {
        report.pass("partitions", value);
    }
}

/// Warns of topics that allow records which a broker does not read. The settings need rights that a client can do without.
fn record_sizes(report: &mut Report, kafka: &mut Kafka) {
    const REQUEST_BYTES_MAX: &str = kq_config::declared!(Broker, "socket.request.max.bytes");
    let number = |settings: &Configs, name: &str| settings.get(name)?.parse::<i64>().ok();
    let Some(limit) = number(&broker_values(kafka), REQUEST_BYTES_MAX) else { return };

    let names: Vec<String> = kafka.cluster.topics.keys().cloned().collect();
    let topics: Vec<Entity> = names.iter().cloned().map(Entity::Topic).collect();
    let mut larger = Vec::new();
    for (name, settings) in names.iter().zip(describe_configs(kafka, &topics, Documented::No).unwrap_or_default()) {
        let allowed =
            settings.ok().and_then(|all| number(&values(&all), kq_config::declared!(Topic, "max.message.bytes")));
        if allowed.is_some_and(|allowed| allowed > limit) {
            larger.push(name.as_str());
        }
    }
    if !larger.is_empty() {
        let value =
            format!("max.message.bytes exceeds the {REQUEST_BYTES_MAX} of {limit}: {}", excerpt(&larger.join(", ")));
        report.warn(
            "record size",
            value,
            "brokers close the connection of a larger request: raise their limit, or lower the topics'",
        );
    }
}

/// Writes one record to partition 0 with acks=all and reads it back; returns its offset.
fn round_trip(kafka: &mut Kafka, topic: &str) -> Result<i64, Failure> {
    kafka.require_topics(&[topic])?;
    let leader = kafka
        .cluster
        .leader(topic, 0)
        .map_err(|code| Failure::from_error_code(code, format!("topic {topic}"), None))?
        .id;
    let deadline = kafka.deadline();
    let timeout_ms = kafka.timeout_ms();
    let key: TopicPartition = (topic.to_string(), 0);
    list_offsets(kafka, std::slice::from_ref(&key), LATEST)?;
    let mut batch = Builder::new(Codec::None, None);
    batch.push(now_ms(), Some(b"kq-doctor"), Some(b"kq doctor was here"), &[]);
    let batch = batch.finish();
    let request = ProduceRequest {
        acks: -1,
        timeout_ms,
        topic_data: vec![TopicProduceData {
            name: topic.into(),
            partition_data: vec![PartitionProduceData {
                index: 0,
                records: Some(Records::Bytes(batch.as_slice().into())),
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let link = kafka.link(To::Broker(leader))?;
    link.send_up_to::<Produce>(&request, PRODUCE_VERSION_MAX)?;
    let answer = link.receive::<Produce>(deadline)?;
    let response = answer.read()?;
    let result = response.responses.first().and_then(|topic| topic.partition_responses.first());
    let result =
        result.ok_or_else(|| Failure::new("BAD_ANSWER", "the broker's response does not include the partition"))?;
    let code = ErrorCode::from_code(result.error_code);
    if !code.is_none() {
        return Err(Failure::from_error_code(
            code,
            format!("topic {topic}: the record was rejected"),
            result.error_message.as_deref(),
        ));
    }
    let offset = result.base_offset;
    let until = deadline.min(Instant::now() + Duration::from_secs(10));
    while Instant::now() < until {
        let request = FetchRequest {
            max_wait_ms: 500,
            min_bytes: 1,
            topics: vec![FetchTopic {
                topic: topic.into(),
                partitions: vec![FetchPartition {
                    fetch_offset: offset,
                    partition_max_bytes: 1 << 20,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        link.send_up_to::<Fetch>(&request, FETCH_VERSION_MAX)?;
        let answer = link.receive::<Fetch>(deadline)?;
        let response = answer.read()?;
        let found = response.responses.iter().flat_map(|topic| &topic.partitions).any(|partition| {
            let Some(Records::Bytes(bytes)) = &partition.records else { return false };
            BatchHeader::peek(bytes).is_ok_and(|batch| batch.base_offset <= offset && offset <= batch.last_offset())
        });
        if found {
            return Ok(offset);
        }
    }
    Err(Failure::timed_out(format!("topic {topic}: the record at offset {offset} could not be read back")))
}
