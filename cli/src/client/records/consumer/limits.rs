//! Fetch settings, and what a fetcher does after an error.

use super::range::Point;
use crate::connection::Settings;
use kq_cli_base::failure::Failure;
use std::time::Duration;

/// Fetch settings.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// `fetch.max.wait.ms`
    pub max_wait_ms: i32,
    /// `fetch.min.bytes`
    pub min_bytes: i32,
    /// `fetch.max.bytes`
    pub max_bytes: i32,
    /// `max.partition.fetch.bytes`
    pub partition_max_bytes: i32,
    /// 0 for `read_uncommitted`, 1 for `read_committed`.
    pub isolation_level: i8,
    /// Whether `read_committed` delivers the records of aborted transactions too, marked as such.
    pub keep_aborted: bool,
    /// Whether an unreadable batch is skipped with a warning.
    pub skip_unreadable: bool,
    /// Whether to outlast an outage of any length, as Kafka's consumer does, instead of failing after the timeout.
    pub retry_forever: bool,
    pub out_of_range: OutOfRange,
}

/// Where to continue after OFFSET_OUT_OF_RANGE.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OutOfRange {
    /// At the nearest valid offset.
    Nearest,
    /// At the position that `auto.offset.reset` names.
    Reset(Point),
    /// Nowhere: `auto.offset.reset` is `none`.
    Fail,
}

impl Limits {
    /// Reads Kafka's consumer settings. A fetch waits no longer than `idle_timeout`.
    ///
    /// # Errors
    /// Returns a usage error for invalid values.
    pub fn from_settings(settings: &Settings, idle_timeout: Option<Duration>) -> Result<Limits, Failure> {
        let number = |name: &str, default: i32| -> Result<i32, Failure> {
            Ok(settings.number(name)?.map_or(default, |n| i32::try_from(n).unwrap_or(i32::MAX)))
        };
        let idle_ms = idle_timeout.map_or(i32::MAX, |idle| i32::try_from(idle.as_millis()).unwrap_or(i32::MAX));
        Ok(Limits {
            max_wait_ms: number(kq_config::declared!(Client, "fetch.max.wait.ms"), 500)?.min(idle_ms.max(1)),
            min_bytes: number(kq_config::declared!(Client, "fetch.min.bytes"), 1)?,
            max_bytes: number(kq_config::declared!(Client, "fetch.max.bytes"), 50 << 20)?,
            partition_max_bytes: number(kq_config::declared!(Client, "max.partition.fetch.bytes"), 4 << 20)?,
            isolation_level: i8::from(
                settings.get(kq_config::declared!(Client, "isolation.level")) == Some("read_committed"),
            ),
            keep_aborted: false,
            skip_unreadable: false,
            retry_forever: false,
            out_of_range: OutOfRange::Nearest,
        })
    }
}
