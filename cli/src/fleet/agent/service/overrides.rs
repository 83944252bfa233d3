//! Lists the dynamic overrides that apply to a node. The request runs on a host, because the operator's machine may be
//! unable to reach the client ports.

use crate::agent::{AgentRequest, Link};
use crate::topology::BrokerAccess;
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::{Documented, Entity, Source, describe_configs};
use kq_client::connection::Kafka;
use kq_config::Source::{DynamicBroker, DynamicDefaultBroker};
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

/// Request: list the dynamic broker configs.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ListOverrides {
    pub access: BrokerAccess,
    /// The node's id, if it is a broker.
    pub broker: Option<i32>,
    /// Time limit for all requests to the brokers.
    pub within: Duration,
}

/// The names of the settings that are set dynamically.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Overrides {
    /// For all brokers.
    pub cluster: Vec<String>,
    /// For this broker.
    pub broker: Vec<String>,
}

impl AgentRequest for ListOverrides {
    const NAME: &'static str = "list-overrides";
    type Response = Overrides;

    fn handle(self, _: &mut Link) -> Result<Overrides, Failure> {
        let mut kafka = self.access.client(self.within)?;
        kafka.set_deadline(Instant::now() + self.within);
        let cluster = names(&mut kafka, Entity::Cluster, Source(DynamicDefaultBroker as i8))?;
        let broker = self.broker.map(|id| names(&mut kafka, Entity::Broker(id), Source(DynamicBroker as i8)));
        Ok(Overrides { cluster, broker: broker.transpose()?.unwrap_or_default() })
    }
}

/// The names of the entity's settings whose value comes from `source`.
fn names(kafka: &mut Kafka, entity: Entity, source: Source) -> Result<Vec<String>, Failure> {
    let settings = describe_configs(kafka, &[entity], Documented::No)?.remove(0)?;
    Ok(settings.into_iter().filter(|setting| setting.source == source).map(|setting| setting.name).collect())
}
