//! Gives three brokers the security of a cluster from `kq cluster init`: TLS and SCRAM for clients, mutual TLS for
//! replication and the quorum, and ACLs.
//!
//! The plaintext listener remains for the benchmark's administration. No load uses it.

use super::bench::Bench;
use super::broker::{BrokerSetup, Kind};
use super::broker_config::{NodePorts, allocate_ports};
use super::secure::{AUTHORIZER, CIPHER, COMMON_NAME, TlsSettings, USER, write_file};
use super::trio::BROKERS;
use kq_cli_base::failure::Failure;
use kq_client::admin::acls::create_acls;
use kq_client::admin::configs::Bootstrap;
use kq_client::admin::users::{Credential, set_credentials};
use kq_client::connection::profile::Profiles;
use kq_client::connection::{Kafka, SettingSources, Settings};
use kq_config::SecurityProtocol;
use kq_config::security::{Mechanism, Secret};
use kq_security::acl::{Acl, Operation, PatternType, Permission, ResourceKind, WILDCARD};
use kq_security::sasl::scram::ITERATIONS_MIN;
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

const LOGIN_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";

pub(super) struct ClusterSecurity {
    /// For each broker, the port for clients and the port for replication.
    ports: Vec<NodePorts>,
    /// Lines for `server.properties`.
    server: String,
    /// The brokers' SASL_SSL addresses, and the `client.properties` for them.
    bootstrap: String,
    client_config: PathBuf,
}

impl ClusterSecurity {
    /// Writes the files for brokers at these addresses. Call it before they start.
    pub(super) fn new(bench: &Bench<'_>, kind: Kind, hosts: &[Ipv4Addr]) -> Result<ClusterSecurity, Failure> {
        // The brokers take the first free ports for their other listeners.
        let ports = allocate_ports(2 * BROKERS)?.split_off(usize::from(BROKERS));
        let addresses: Vec<String> = hosts.iter().zip(&ports).map(|(host, at)| format!("{host}:{}", at.port)).collect();
        let prefix = format!("{kind}-cluster");
        let tls = TlsSettings::new(bench, &prefix, hosts)?;

        let server = format!(
            "{CIPHER}{}{}{AUTHORIZER};User:CN={COMMON_NAME}\n\
             ssl.client.auth=required\n\
             inter.broker.listener.name=SSL\n\
             sasl.enabled.mechanisms=SCRAM-SHA-512\n\
             listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config={LOGIN_MODULE} required;\n",
            tls.keystore, tls.truststore
        );
        let client = format!(
            "{CIPHER}{}security.protocol=SASL_SSL\n\
             sasl.mechanism=SCRAM-SHA-512\n\
             sasl.jaas.config={LOGIN_MODULE} required username=\"{USER}\" password=\"{USER}\";\n",
            tls.truststore
        );
        let client_config = write_file(bench, &format!("{prefix}-client.properties"), &client)?;
        Ok(ClusterSecurity { ports, server, bootstrap: addresses.join(","), client_config })
    }

    pub(super) fn configure(&self, setup: &BrokerSetup) -> Result<(), Failure> {
        let ports = self.ports[setup.id as usize - 1];
        setup.replace_in_config("CONTROLLER:PLAINTEXT", "CONTROLLER:SSL")?;
        setup.replace_in_config("inter.broker.listener.name=PLAINTEXT\n", "")?;
        setup.add_listener(SecurityProtocol::Ssl, ports.other_port, "")?;
        setup.add_listener(SecurityProtocol::SaslSsl, ports.port, &self.server)
    }

    /// The arguments with which Kafka's tools log in as the load's user.
    pub(super) fn tool_args(&self) -> Vec<OsString> {
        let bootstrap = self.bootstrap.clone().into();
        vec!["--bootstrap-server".into(), bootstrap, "--command-config".into(), self.client_config.clone().into()]
    }

    /// The settings with which kq's client logs in as the load's user.
    pub(super) fn client_settings(&self, timeout: Duration) -> Result<Settings, Failure> {
        let sources = SettingSources {
            bootstrap_server: Some(self.bootstrap.clone()),
            command_config: Some(self.client_config.clone()),
            ..SettingSources::default()
        };
        Settings::resolve(&sources, Some(timeout), &Profiles::default())
    }
}

/// Creates the load's user, and ACLs that let it use every topic and group.
pub(super) fn create_user(admin: &mut Kafka) -> Result<(), Failure> {
    let credential =
        Credential { user: USER.to_owned(), mechanism: Mechanism::ScramSha512, iterations: ITERATIONS_MIN };
    set_credentials(admin, Bootstrap::Brokers, &[credential], &Secret::new(USER))?;

    let allow_all = |kind| Acl {
        kind,
        pattern: PatternType::Literal,
        name: WILDCARD.to_owned(),
        principal: format!("User:{USER}"),
        host: WILDCARD.to_owned(),
        operation: Operation::All,
        permission: Permission::Allow,
    };
    create_acls(admin, Bootstrap::Brokers, &[ResourceKind::Topic, ResourceKind::Group].map(allow_all))
}
