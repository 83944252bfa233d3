//! The security benchmarks: throughput over SASL_SSL, and the cost of ACLs.
//!
//! The load uses a second listener. Topics and ACLs are created over the plaintext one.

use super::bench::Bench;
use super::broker::{Broker, BrokerSetup, Kind, PROBE, cannot_write};
use super::broker_config::allocate_ports;
use super::load::{Length, LoadTarget, produce};
use super::measure::Measure::{AclOverhead, CpuPerRequest, PeakMemory};
use super::plan::{Durability, Produce};
use super::readiness::{client, make_topic};
use super::target::{Sample, median};
use super::throughput::{prepare_page_cache, prepare_produce};
use kq::api::create_acls::{AclCreation, CreateAcls, CreateAclsRequest};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_client::connection::profile::write_private;
use kq_client::connection::{Kafka, To};
use kq_config::SecurityProtocol;
use kq_security::acl::{Operation, PatternType, Permission, ResourceKind};
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::PathBuf;

const TOPIC: &str = "compare";
/// The prefix of the topics that the warm-up creates.
const WARM_UP_PREFIX: &str = "load-";
/// The name and the password of the load's user. The broker also has a listener without a login.
pub(super) const USER: &str = "bench";
/// Pins both brokers and the load to one cipher.
pub(super) const CIPHER: &str = "ssl.enabled.protocols=TLSv1.3\nssl.cipher.suites=TLS_AES_128_GCM_SHA256\n";
/// The subject of the brokers' certificate.
pub(super) const COMMON_NAME: &str = "broker";
/// The load's user is no super user, so each of its requests is checked against the ACLs. More names may follow.
pub(super) const AUTHORIZER: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:ANONYMOUS";
/// The length of one broker's turn in the ACL row.
const TURN_SECONDS: f64 = 0.5;
const ACLS_PER_REQUEST: usize = 1_000;
/// Number of principals over which the ACLs are spread.
const PRINCIPALS: u32 = 997;

/// A broker with a SASL listener for the load.
struct SecureBroker {
    broker: Broker,
    /// The `client.properties` for that listener.
    client_config: PathBuf,
    /// Deletes the files, after `broker` has been dropped.
    _setup: BrokerSetup,
}

impl LoadTarget for SecureBroker {
    fn kind(&self) -> Kind {
        self.broker.kind
    }

    fn bootstrap(&self) -> String {
        self.broker.bootstrap()
    }

    fn connect_args(&self) -> [OsString; 2] {
        ["--command-config".into(), self.client_config.clone().into()]
    }

    fn cpu_seconds(&self) -> f64 {
        self.broker.cpu_seconds()
    }

    fn compiler_seconds(&self) -> f64 {
        self.broker.compiler_seconds()
    }
}

/// Starts a broker with a SASL_SSL listener. `more` holds further lines for `server.properties`. Also returns the
/// `client.properties` for that listener.
///
/// # Errors
/// Fails if the broker does not start.
pub(crate) fn start_tls(bench: &Bench<'_>, kind: Kind, more: &str) -> Result<(Broker, BrokerSetup, PathBuf), Failure> {
    let SecureBroker { broker, client_config, _setup: setup } =
        start(bench, kind, "secure", SecurityProtocol::SaslSsl, more)?;
    Ok((broker, setup, client_config))
}

/// Measures produce requests with `count` ACLs, and compares their CPU time with that of a broker without an
/// authorizer. Both use SASL_PLAINTEXT, because encryption would make the difference look smaller.
///
/// The machine's speed drifts by more than the difference, so the brokers take short turns, and the result is the
/// median over pairs of adjacent turns.
///
/// # Errors
/// Fails if a broker or the workload fails.
pub(crate) fn measure_acls(bench: &Bench<'_>, kind: Kind, plan: &Produce, count: u32) -> Result<Sample, Failure> {
    let baseline = start(bench, kind, "baseline", SecurityProtocol::SaslPlaintext, "")?;
    let target = start(bench, kind, "acls", SecurityProtocol::SaslPlaintext, &format!("{AUTHORIZER}\n"))?;
    create_acls(&mut client(target.bootstrap())?, count)?;
    warm_and_produce(bench, &baseline, plan)?;
    let mut sample = warm_and_produce(bench, &target, plan)?;
    let cpu = |broker: &SecureBroker| -> Result<Option<f64>, Failure> {
        let turn = produce(bench, broker, TOPIC, plan, Length::Time(TURN_SECONDS.min(bench.seconds)))?;
        Ok(turn.get(&CpuPerRequest).copied().filter(|micros| *micros > 0.0))
    };
    let mut overheads = Vec::new();
    for _ in 0..(bench.seconds / TURN_SECONDS).ceil() as u32 {
        // Each broker goes first once.
        let turns = [cpu(&baseline)?, cpu(&target)?, cpu(&target)?, cpu(&baseline)?];
        for (with, without) in [turns[1].zip(turns[0]), turns[2].zip(turns[3])].into_iter().flatten() {
            overheads.push(100.0 * (with / without - 1.0));
        }
    }
    sample.extend(median(&overheads).map(|overhead| (AclOverhead, overhead)));
    Ok(sample)
}

fn warm_and_produce(bench: &Bench<'_>, target: &SecureBroker, plan: &Produce) -> Result<Sample, Failure> {
    make_topic(&mut client(target.bootstrap())?, TOPIC, plan.partitions)?;
    // The short turns that follow write about four times as much as this run.
    prepare_page_cache(bench, prepare_produce(bench, target, plan, None)?.saturating_mul(5))?;
    let mut sample = produce(bench, target, TOPIC, plan, Length::Time(bench.seconds))?;
    sample.insert(PeakMemory, target.broker.memory_mib().1);
    Ok(sample)
}

/// Starts a new broker with a listener for `protocol`. `label` names its files, and `more` holds further lines for
/// `server.properties`.
fn start(
    bench: &Bench<'_>,
    kind: Kind,
    label: &str,
    protocol: SecurityProtocol,
    more: &str,
) -> Result<SecureBroker, Failure> {
    let ports = allocate_ports(2)?;
    let setup = BrokerSetup::in_cluster(bench, kind, Durability::PageCache, label, (&ports[..1], 0))?;
    let port = ports[1].port;
    let (settings, client_config) = listener_settings(bench, kind, label, protocol, port)?;
    setup.add_listener(protocol, port, &format!("{more}{settings}"))?;
    let broker = setup.start(bench, PROBE, 0)?;
    Ok(SecureBroker { broker, client_config, _setup: setup })
}

/// Writes the files for a SASL listener. Returns its lines for `server.properties`, and its `client.properties`.
fn listener_settings(
    bench: &Bench<'_>,
    kind: Kind,
    label: &str,
    protocol: SecurityProtocol,
    port: u16,
) -> Result<(String, PathBuf), Failure> {
    let name = protocol.name();
    let prefix = format!("{kind}-{label}");
    let mut server = format!(
        "sasl.enabled.mechanisms=PLAIN\nlistener.name.{}.plain.sasl.jaas.config=\
         org.apache.kafka.common.security.plain.PlainLoginModule required user_{USER}=\"{USER}\";\n",
        name.to_ascii_lowercase()
    );
    let mut load = format!(
        "bootstrap.servers=127.0.0.1:{port}\nsecurity.protocol={name}\nsasl.mechanism=PLAIN\nsasl.jaas.config=\
         org.apache.kafka.common.security.plain.PlainLoginModule required username=\"{USER}\" password=\"{USER}\";\n"
    );
    if protocol.has_tls() {
        let tls = TlsSettings::new(bench, &prefix, &[Ipv4Addr::LOCALHOST])?;
        server += &format!("{CIPHER}{}", tls.keystore);
        load += &format!("{CIPHER}{}", tls.truststore);
    }
    Ok((server, write_file(bench, &format!("{prefix}-client.properties"), &load)?))
}

/// Lines of a properties file for a new self-signed certificate.
pub(super) struct TlsSettings {
    pub keystore: String,
    pub truststore: String,
}

impl TlsSettings {
    /// Writes the stores of a certificate that is valid for `hosts`. Their names begin with `prefix`.
    pub(super) fn new(bench: &Bench<'_>, prefix: &str, hosts: &[Ipv4Addr]) -> Result<TlsSettings, Failure> {
        let generate = || -> Result<(String, String), rcgen::Error> {
            let mut params = rcgen::CertificateParams::new(hosts.iter().map(Ipv4Addr::to_string).collect::<Vec<_>>())?;
            params.distinguished_name.push(rcgen::DnType::CommonName, COMMON_NAME);
            let key = rcgen::KeyPair::generate()?;
            Ok((key.serialize_pem(), params.self_signed(&key)?.pem()))
        };
        let (key, certificate) =
            generate().map_err(|error| Failure::new("CERTIFICATE", "cannot create a certificate").because(error))?;

        let store = |name: &str, text: &str| -> Result<String, Failure> {
            let path = write_file(bench, &format!("{prefix}-{name}.pem"), text)?;
            Ok(format!("ssl.{name}.type=PEM\nssl.{name}.location={}\n", path.display()))
        };
        let keystore = store("keystore", &(key + &certificate))?;
        Ok(TlsSettings { keystore, truststore: store("truststore", &certificate)? })
    }
}

/// Writes a private file to the work directory, and returns its path.
pub(super) fn write_file(bench: &Bench<'_>, name: &str, text: &str) -> Result<PathBuf, Failure> {
    let path = bench.work.join(name);
    write_private(&path, text.as_bytes()).map_err(cannot_write(&path))?;
    Ok(path)
}

/// Creates `count` ACLs, of which two let the load write. Half of the others are prefixed, and one in a hundred names
/// the measured topic.
fn create_acls(kafka: &mut Kafka, count: u32) -> Result<(), Failure> {
    let allow_write = |user: &str, pattern: PatternType, topic: String| AclCreation {
        resource_type: ResourceKind::Topic.code(),
        resource_name: topic.into(),
        resource_pattern_type: pattern.code(),
        principal: format!("User:{user}").into(),
        host: "*".into(),
        operation: Operation::Write.code(),
        permission_type: Permission::Allow.code(),
    };
    let mut acls = vec![
        allow_write(USER, PatternType::Literal, TOPIC.to_owned()),
        allow_write(USER, PatternType::Prefixed, WARM_UP_PREFIX.to_owned()),
    ];
    for index in 2..count {
        let pattern = if index.is_multiple_of(2) { PatternType::Literal } else { PatternType::Prefixed };
        let topic = if index.is_multiple_of(100) { TOPIC.to_owned() } else { format!("{TOPIC}-{index}") };
        acls.push(allow_write(&format!("user-{}", index % PRINCIPALS), pattern, topic));
    }
    for chunk in acls.chunks(ACLS_PER_REQUEST) {
        let answer = kafka.call::<CreateAcls>(To::Any, &CreateAclsRequest { creations: chunk.to_vec() })?;
        let response = answer.read()?;
        if let Some(result) = response.results.iter().find(|result| !ErrorCode::from_code(result.error_code).is_none())
        {
            let code = ErrorCode::from_code(result.error_code);
            return Err(Failure::from_error_code(code, "cannot create the ACLs", result.error_message.as_deref()));
        }
    }
    Ok(())
}
