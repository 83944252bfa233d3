//! Brokers whose log directories are all cordoned get no new replicas (KIP-1066).
//!
//! A broker registers each entry of its `log.dirs` as a feature, at level 1 if its file cordons the directory. With that the
//! controller validates the dynamic setting and applies it in the same step, so no heartbeat has to be waited for.

use crate::image::{BrokerImage, Image, ResourceType};
use kq_config::BrokerSettings;
use kq_config::cordon::{CORDONED_LOG_DIRS, covers};

const PREFIX: &str = "kq.log.dir:";

/// The features that a broker uses to register its log directories.
pub fn log_dir_features(file: &BrokerSettings) -> impl Iterator<Item = (String, i16, i16)> {
    file.log_dirs.iter().map(|dir| {
        let level = i16::from(file.is_cordoned(dir));
        (format!("{PREFIX}{dir}"), level, level)
    })
}

/// A broker's log directories, each with whether it is cordoned. Empty for a broker of release 0.1.0.
pub fn registered_log_dirs<'a>(image: &Image, broker: &'a BrokerImage) -> Vec<(&'a str, bool)> {
    let dynamic = image.overrides(ResourceType::Broker, &broker.id.to_string()).get(CORDONED_LOG_DIRS);
    let dirs = broker.features.iter().filter_map(|(name, _, level)| Some((name.strip_prefix(PREFIX)?, *level)));
    dirs.map(|(dir, level)| (dir, dynamic.map_or(level == 1, |value| covers(value, dir)))).collect()
}

pub(super) fn is_fully_cordoned(image: &Image, broker: &BrokerImage) -> bool {
    let dirs = registered_log_dirs(image, broker);
    !dirs.is_empty() && dirs.iter().all(|(_, cordoned)| *cordoned)
}
