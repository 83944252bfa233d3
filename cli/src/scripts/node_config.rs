//! Loads a node's configuration for the scripts that need only its identity, addresses and directories.

use kq_config::{BrokerSettings, jaas};
use std::ffi::OsString;
use std::path::Path;

/// JAAS sections with which every SASL mechanism passes the check of the configuration. Nothing logs in with them.
const PLACEHOLDER_LOGINS: &str = "KafkaServer { \
    org.apache.kafka.common.security.plain.PlainLoginModule required username=none password=none; \
    org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required clientId=none clientSecret=none; \
    com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true principal=none; }; \
    Client { org.apache.kafka.common.security.plain.PlainLoginModule required username=none password=none; };";

/// Loads and checks the file. As in Kafka, the JAAS file is not needed: often only the broker's service names it, or
/// may read it. The security settings of the result must therefore not be used.
pub(super) fn load(config: &Path) -> Result<BrokerSettings, String> {
    let load_with = |overrides: &[String]| {
        let mut args = vec![OsString::from("--config"), config.into()];
        args.extend(overrides.iter().map(|setting| OsString::from(format!("--override={setting}"))));
        kqd::settings_of(args, Path::new(""), std::env::vars_os())
    };
    let without_jaas_file = [format!("{}=", jaas::FILE), format!("{}={PLACEHOLDER_LOGINS}", jaas::SECTIONS)];

    load_with(&[]).or_else(|_| load_with(&without_jaas_file)).map_err(|mut problems| {
        // The overrides cause a warning of their own.
        problems.retain(|problem| !problem.starts_with("warning: --override"));
        problems.join("\n")
    })
}
