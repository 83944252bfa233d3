//! The topic settings that users choose, and the check that moving the writes changes no other.

use super::requests::{To, ok};
use super::{COMPACTED, NODES, PLAIN, Pair, SCHEMAS, SIDES, Side};
use crate::workloads::client::read;
use kq::api::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse};
use kq::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use std::collections::BTreeMap;

/// Kafka's codes for resource types, and for the source of a topic's override.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const DYNAMIC_TOPIC_CONFIG: i8 = 1;
const DAY_MS: u64 = 86_400_000;
const RETENTION: &str = "retention.ms";
const MESSAGE_BYTES: &str = "max.message.bytes";

/// Overrides by topic and setting.
type Overrides = BTreeMap<(String, String), String>;

/// The overrides that each cluster has while the primary accepts the writes.
#[derive(Default)]
pub(super) struct Settings {
    primary: Overrides,
    standby: Overrides,
    /// The primary's default retention.
    default_ms: u64,
    /// The standby has its own retention for the plain topic.
    has_own_retention: bool,
}

fn key(topic: &str, setting: &str) -> (String, String) {
    (topic.to_owned(), setting.to_owned())
}

impl Settings {
    /// Reads both clusters, once all their nodes have the topics.
    pub fn read(pair: &mut Pair) -> Result<Settings, String> {
        let primary = pair.retry(|pair| pair.overrides(Side::Source))?;
        let standby = pair.retry(|pair| pair.overrides(Side::Target))?;
        Ok(Settings { primary, standby, default_ms: 7 * DAY_MS, has_own_retention: false })
    }

    /// Changes the primary's default and the standby's own settings, and checks that the standby follows.
    pub fn change_between_rounds(&mut self, pair: &mut Pair) -> Result<(), String> {
        self.default_ms += DAY_MS;
        let default = self.default_ms.to_string();
        pair.configure(Side::Source, (BROKER, ""), "log.retention.ms", Some(&default))?;
        for topic in [PLAIN, COMPACTED, SCHEMAS] {
            let followed = self.primary.get(&key(topic, RETENTION)).unwrap_or(&default);
            self.standby.insert(key(topic, RETENTION), followed.clone());
        }

        let own = pair.rng.pick(&[None, None, Some(DAY_MS), Some(100 * DAY_MS)]).map(|ms| ms.to_string());
        if own.is_some() || self.has_own_retention {
            pair.configure(Side::Target, (TOPIC, PLAIN), RETENTION, own.as_deref())?;
        }
        self.has_own_retention = own.is_some();
        self.standby.extend(own.map(|ms| (key(PLAIN, RETENTION), ms)));
        self.check(pair)
    }

    /// Perhaps changes a setting on the standby while it accepts the writes. Both clusters must keep that change.
    pub fn change_on_standby(&mut self, pair: &mut Pair) -> Result<(), String> {
        let (setting, value) = match pair.rng.below(4_usize) {
            0 => (RETENTION, 2 * self.default_ms),
            1 => (MESSAGE_BYTES, 2_000_000 + self.default_ms / DAY_MS),
            _ => return Ok(()),
        };
        let value = value.to_string();
        pair.configure(Side::Target, (TOPIC, COMPACTED), setting, Some(&value))?;
        self.primary.insert(key(COMPACTED, setting), value.clone());
        self.standby.insert(key(COMPACTED, setting), value);
        pair.await_overrides(Side::Target, &self.standby)
    }

    /// Shortens a retention after a failover. The primary must keep its own, and the standby must follow that again.
    pub fn shorten_on_standby(pair: &mut Pair) -> Result<(), String> {
        let value = DAY_MS.to_string();
        let mut expected = pair.retry(|pair| pair.overrides(Side::Target))?;
        pair.configure(Side::Target, (TOPIC, SCHEMAS), RETENTION, Some(&value))?;
        expected.insert(key(SCHEMAS, RETENTION), value);
        pair.await_overrides(Side::Target, &expected)
    }

    pub fn check(&self, pair: &mut Pair) -> Result<(), String> {
        let mut both = SIDES.into_iter().zip([&self.primary, &self.standby]);
        both.try_for_each(|(side, expected)| pair.await_overrides(side, expected))
    }
}

impl Pair {
    fn await_overrides(&mut self, side: Side, expected: &Overrides) -> Result<(), String> {
        self.retry(|pair| match pair.overrides(side)? {
            found if found == *expected => Ok(()),
            found => Err(format!("the {side:?} has the overrides {found:?} instead of {expected:?}")),
        })
    }

    /// The overrides of the applications' topics, if all nodes report the same.
    fn overrides(&mut self, side: Side) -> Result<Overrides, String> {
        let resources = [PLAIN, COMPACTED, SCHEMAS].map(|topic| DescribeConfigsResource {
            resource_type: TOPIC,
            resource_name: topic.into(),
            configuration_keys: None,
        });
        let request = DescribeConfigsRequest { resources: resources.into(), ..Default::default() };
        let mut all = Vec::new();
        for host in 0..NODES {
            let bytes = self.ask((side, Some(host)), 4, &request).ok_or("DescribeConfigs gets no response")?;
            let response: DescribeConfigsResponse<'_> = read(&bytes, 4);
            let mut found = Overrides::new();
            for result in &response.results {
                ok(result.error_code).map_err(|code| format!("DescribeConfigs gets {code}"))?;
                for config in result.configs.iter().filter(|config| config.config_source == DYNAMIC_TOPIC_CONFIG) {
                    let value = config.value.as_deref().unwrap_or_default();
                    found.insert(key(&result.resource_name, &config.name), value.to_owned());
                }
            }
            all.push(found);
        }
        all.dedup();
        if all.len() == 1 { Ok(all.remove(0)) } else { Err(format!("the nodes of the {side:?} differ: {all:?}")) }
    }

    /// Sets a dynamic config, or deletes it.
    fn configure(
        &mut self,
        side: Side,
        (resource_type, resource): (i8, &str),
        name: &str,
        value: Option<&str>,
    ) -> Result<(), String> {
        self.trace(&format!("sets {name} of '{resource}' on the {side:?} to {value:?}"));
        let config_operation = i8::from(value.is_none());
        let configs = vec![AlterableConfig { name: name.into(), config_operation, value: value.map(Into::into) }];
        let resources = vec![AlterConfigsResource { resource_type, resource_name: resource.into(), configs }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        self.send((side, To::Any), 1, &request, |bytes| {
            ok(read::<IncrementalAlterConfigsResponse<'_>>(bytes, 1).responses[0].error_code)
        })
    }
}
