//! `kafka-broker-api-versions.sh`: prints the API versions that each broker supports.

use super::admin::{self, print, print_fields};
use super::java_library::{DEFAULT_CAPACITY, sort_by_bucket, string_hash};
use super::options::{self, ClusterOptions};
use crate::output::Ui;
use clap::Parser;
use kq::client::{Broker, Version};
use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::Bootstrap;
use kq_client::connection::{To, api_keys};
use std::collections::BTreeMap;
use std::ffi::OsString;

/// `Boolean.FALSE.hashCode()`.
const FALSE_HASH: u32 = 1237;

/// Prints the API versions that each broker supports
#[derive(Parser, Debug)]
#[command(name = "kafka-broker-api-versions.sh")]
struct Options {
    #[command(flatten)]
    cluster: ClusterOptions,
    #[arg(hide = true)]
    stray: Vec<String>,
}

pub(crate) fn main(words: &[OsString]) -> u8 {
    match options::parse::<Options>(words) {
        Ok(options) => admin::run(&options.stray, |ui| run(ui, &options)),
        Err(code) => code,
    }
}

fn run(ui: &mut Ui, options: &Options) -> Result<(), Failure> {
    let mut kafka = options.cluster.client()?;
    admin::connect(ui, &mut kafka, Bootstrap::Brokers)?;
    let mut brokers: Vec<Broker> = kafka.cluster.brokers.values().cloned().collect();
    sort_by_bucket(&mut brokers, DEFAULT_CAPACITY, node_hash);
    for Broker { id, host, port, rack } in brokers {
        let node = format!("{host}:{port} (id: {id} rack: {} isFenced: false)", rack.as_deref().unwrap_or("null"));
        kafka.reset_deadline();
        let supported = match kafka.link(To::Broker(id)) {
            Ok(link) => link.connection().versions().cloned().unwrap_or_default(),
            Err(failure) => {
                print(ui, &format!("{node} -> ERROR: {}", failure.message))?;
                continue;
            }
        };
        let mut lines: BTreeMap<i16, String> =
            api_keys::client_apis().map(|(key, name)| (key, format!("{name}({key}): UNSUPPORTED"))).collect_map();
        // kqd does not list its own keys to Kafka's tool.
        let supported = supported.into_iter().filter(|(key, _)| kq::api::OWN.iter().all(|row| row.key != *key));
        lines.extend(supported.map(|(key, versions)| (key, describe(key, versions))));
        print(ui, &format!("{node} -> ("))?;
        for (index, line) in lines.values().enumerate() {
            print_fields(ui, &["", &format!("{line}{}", if index + 1 < lines.len() { "," } else { "" })])?;
        }
        print(ui, ")")?;
    }
    Ok(())
}

/// `Node.hashCode`, which determines the order of the brokers.
fn node_hash(broker: &Broker) -> u32 {
    let rack = broker.rack.as_deref().map_or(0, string_hash);
    let fields = [string_hash(&broker.host), broker.id.cast_unsigned(), u32::from(broker.port), rack, FALSE_HASH];
    fields.into_iter().fold(1u32, |hash, field| hash.wrapping_mul(31).wrapping_add(field))
}

fn describe(key: i16, (min, max): Version) -> String {
    let range = if min == max { min.to_string() } else { format!("{min} to {max}") };
    match api_keys::find(key) {
        None => format!("UNKNOWN({key}): {range}"),
        Some((name, (_, latest))) if latest < min => format!("{name}({key}): {range} [unusable: node too new]"),
        Some((name, (oldest, _))) if max < oldest => format!("{name}({key}): {range} [unusable: node too old]"),
        Some((name, (_, latest))) => format!("{name}({key}): {range} [usable: {}]", latest.min(max)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usable_version_is_the_latest_that_kafka_has_too() {
        assert_eq!(describe(0, (0, 99)), "Produce(0): 0 to 99 [usable: 13]");
        assert_eq!(describe(0, (0, 2)), "Produce(0): 0 to 2 [unusable: node too old]");
        assert_eq!(describe(0, (14, 14)), "Produce(0): 14 [unusable: node too new]");
    }
}
