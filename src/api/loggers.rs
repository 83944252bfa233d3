//! Broker loggers (KIP-412). kqd has one logger, `root`; its level is not stored and lasts until the next start.

use super::incremental_alter_configs::Change;
use crate::broker::Broker;
use kq_base::event::Level;
use kq_base::types::ErrorCode;
use kq_config::{Described, Kind, Op, Source, excerpt};
use kq_meta::{DryRun, Refusal};

/// Kafka's resource type code.
pub(super) const BROKER_LOGGER: i8 = 8;
const ROOT: &str = "root";

/// Log4j's levels. DescribeConfigs returns the first name listed for a level.
const LEVELS: [(&str, Level); 6] = [
    ("DEBUG", Level::Debug),
    ("INFO", Level::Info),
    ("WARN", Level::Warn),
    ("ERROR", Level::Error),
    ("FATAL", Level::Error),
    ("TRACE", Level::Debug),
];

fn check_broker(broker: &Broker, name: &str) -> Result<(), Refusal> {
    if name == broker.state.node.to_string() {
        return Ok(());
    }
    let message = format!("Unexpected broker id, expected {} but received {}", broker.state.node, excerpt(name));
    Err(Refusal::new(ErrorCode::InvalidRequest, message))
}

pub(super) fn describe(broker: &Broker, name: &str) -> Result<Vec<Described>, Refusal> {
    check_broker(broker, name)?;
    Ok(vec![Described {
        name: ROOT,
        value: LEVELS.iter().find(|(_, level)| *level == broker.state.log_level).map(|(name, _)| (*name).to_owned()),
        source: Source::DynamicBrokerLogger,
        is_default: false,
        read_only: false,
        sensitive: false,
        synonyms: Vec::new(),
        kind: Kind::String,
        doc: "The lowest level that is written to server.log.",
    }])
}

pub(super) fn alter(broker: &mut Broker, change: &Change, dry_run: DryRun) -> Result<(), Refusal> {
    let refuse = |code, message: String| Err(Refusal::new(code, message));
    if change.replace_all {
        return refuse(ErrorCode::InvalidRequest, "Log levels are changed with IncrementalAlterConfigs.".to_owned());
    }
    check_broker(broker, &change.name)?;
    let mut level = broker.state.log_level;
    for (name, op, value) in &change.ops {
        if name != ROOT {
            let message = format!("Logger {} does not exist! kqd has one logger, {ROOT}.", excerpt(name));
            return refuse(ErrorCode::InvalidConfig, message);
        }
        if Op::from_code(*op) != Some(Op::Set) {
            return refuse(ErrorCode::InvalidRequest, format!("The level of the {ROOT} logger can only be set."));
        }
        let value = value.as_deref().unwrap_or_default();
        let Some((_, wanted)) = LEVELS.iter().find(|(name, _)| *name == value) else {
            let valid = LEVELS.map(|(name, _)| name).join(", ");
            let message = format!("Cannot set the log level of {ROOT} to {}. Valid levels: {valid}", excerpt(value));
            return refuse(ErrorCode::InvalidConfig, message);
        };
        level = *wanted;
    }
    if dry_run == DryRun::No {
        broker.state.log_level = level;
    }
    Ok(())
}
