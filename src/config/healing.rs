//! The settings of self-healing, and of the checks that find faults.

use super::error::ConfigError;
use super::key::{declared, read};
use super::table;
use kq_base::types::Millis;

/// Relief ends this many points below the limit, so that it does not start again at once.
const RELIEF_POINTS: u64 = 10;

/// The settings with which a cluster notices faults and repairs them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HealingSettings {
    /// `log.dir.reserve.bytes`.
    pub reserve_bytes: i64,
    /// `log.dir.stall.timeout.ms`.
    pub stall_timeout_ms: Millis,
    /// `log.scrub.bytes.per.second`.
    pub scrub_bytes_per_second: u64,
    /// `log.scrub.interval.ms`.
    pub scrub_interval_ms: Millis,
    /// `log.set.aside.grace.ms`.
    pub set_aside_grace_ms: Millis,
    /// `self.healing.bytes.per.second`.
    pub copy_bytes_per_second: u64,
    /// `self.healing.delay.ms`.
    pub delay_ms: Millis,
    /// `self.healing.disk.percent`.
    pub disk_limit: DiskLimit,
    /// `self.healing.enable`.
    pub is_enabled: bool,
}

impl HealingSettings {
    /// The time between two looks at a log directory: every 5 s, and at least three times in a stall timeout.
    pub fn probe_interval_ms(&self) -> Millis {
        (self.stall_timeout_ms / 3).clamp(1, 5_000)
    }

    /// The reserve of a file system of this size.
    pub fn reserve_of(&self, total_bytes: u64) -> u64 {
        reserve_bytes(self.reserve_bytes, total_bytes)
    }

    pub fn has_space_for_restores(&self, total_bytes: u64, usable_bytes: u64) -> bool {
        bytes_for_restores(self.reserve_bytes, total_bytes, usable_bytes) > 0
    }

    /// Whether half of the reserve is used. Followers leave the rest to internal topics.
    pub fn is_reserve_low(&self, total_bytes: u64, usable_bytes: u64) -> bool {
        usable_bytes < self.reserve_of(total_bytes) / 2
    }

    pub(super) fn read<'a>(raw: impl Fn(&'static str) -> &'a str) -> Result<HealingSettings, ConfigError> {
        Ok(HealingSettings {
            reserve_bytes: read!(raw, Broker, "log.dir.reserve.bytes")?,
            stall_timeout_ms: read!(raw, Broker, "log.dir.stall.timeout.ms")?,
            scrub_bytes_per_second: read!(raw, Broker, "log.scrub.bytes.per.second")?,
            scrub_interval_ms: read!(raw, Broker, "log.scrub.interval.ms")?,
            set_aside_grace_ms: read!(raw, Broker, "log.set.aside.grace.ms")?,
            copy_bytes_per_second: read!(raw, Broker, "self.healing.bytes.per.second")?,
            delay_ms: read!(raw, Broker, "self.healing.delay.ms")?,
            disk_limit: DiskLimit::new(read!(raw, Broker, DiskLimit::SETTING)?),
            is_enabled: read!(raw, Broker, "self.healing.enable")?,
        })
    }
}

/// `self.healing.disk.percent`, and the thresholds that follow from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskLimit(u64);

impl Default for DiskLimit {
    /// The setting's default, which also serves for brokers that lack the setting.
    fn default() -> DiskLimit {
        let default = table::find(DiskLimit::SETTING).and_then(|row| row.default?.parse::<u64>().ok());
        DiskLimit::new(default.expect("the default is a number"))
    }
}

impl DiskLimit {
    pub const SETTING: &str = declared!(Broker, "self.healing.disk.percent");

    pub fn new(percent: u64) -> DiskLimit {
        DiskLimit(percent.min(100))
    }

    /// A disk above this is nearly full.
    pub fn percent(self) -> u64 {
        self.0
    }

    /// Relief ends here, and fills no other disk beyond it.
    pub fn relieved_percent(self) -> u64 {
        self.0.saturating_sub(RELIEF_POINTS)
    }

    /// A missing replica or rack is worse than a well-filled disk, so it may use half of the space above the limit.
    pub fn overfilled_percent(self) -> u64 {
        50 + self.0 / 2
    }
}

/// The space that restores may fill. They leave twice the reserve, so that they stop before producers are refused.
pub fn bytes_for_restores(reserve_setting: i64, total_bytes: u64, usable_bytes: u64) -> u64 {
    usable_bytes.saturating_sub(2 * reserve_bytes(reserve_setting, total_bytes))
}

/// The reserve of a file system, for this value of `log.dir.reserve.bytes`.
fn reserve_bytes(setting: i64, total_bytes: u64) -> u64 {
    u64::try_from(setting).unwrap_or((total_bytes / 50).clamp(4 << 20, 2 << 30))
}
