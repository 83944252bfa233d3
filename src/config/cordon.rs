//! `cordoned.log.dirs` (KIP-1066): log directories that keep their replicas but accept no new ones.

use super::broker::BrokerSettings;
use super::error::ConfigError;
use super::key::declared;
use super::setting::list;

/// The setting's name.
pub const CORDONED_LOG_DIRS: &str = declared!(Broker, "cordoned.log.dirs");

/// The directories listed in a value of the setting, or `*` for all.
pub fn entries(value: &str) -> impl Iterator<Item = &str> {
    list(value).filter(|entry| !entry.is_empty())
}

/// Whether `value` cordons `dir`, an entry of `log.dirs`.
pub fn covers(value: &str, dir: &str) -> bool {
    entries(value).any(|entry| entry == "*" || entry == dir)
}

/// Rejects a value that is neither `*` nor a list of entries of `log_dirs`.
pub fn check(value: &str, log_dirs: &[&str]) -> Result<(), ConfigError> {
    let Some(unknown) = entries(value).find(|entry| value.trim() != "*" && !log_dirs.contains(entry)) else {
        return Ok(());
    };
    let error = ConfigError::invalid(CORDONED_LOG_DIRS, unknown, "It is not an entry of log.dirs");
    Err(error.hint(format!("use * alone, or a subset of {}", log_dirs.join(","))))
}

impl BrokerSettings {
    /// Whether an entry of `log.dirs` is cordoned.
    pub fn is_cordoned(&self, dir: &str) -> bool {
        self.cordoned_log_dirs.iter().any(|entry| entry == "*" || entry == dir)
    }
}
