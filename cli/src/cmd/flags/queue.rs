//! The flags of queue consumers that set a share group's back-off, delay and key order.

use crate::client::admin::share::wait_settings::WaitOptions;
use crate::time::parse_duration;
use std::time::Duration;

#[derive(clap::Args)]
struct WaitFlags {
    /// Set the group's share.retry.backoff.ms: a failed record waits this long on the broker, and twice as long each
    /// further time, while other records flow. If the broker lacks the setting, kq pauses as without this flag
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Share group")]
    retry_backoff: Option<Duration>,
    /// Set the group's share.retry.backoff.max.ms, at which that wait stops doubling
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Share group")]
    retry_backoff_max: Option<Duration>,
    /// Set the group's share.delivery.delay.ms: each record is delivered this long after it was written
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Share group")]
    delay: Option<Duration>,
    /// Set the group's share.ordering. With key, records with the same key are delivered one at a time and in order
    #[arg(long, value_name = "ORDER", value_parser = ["none", "key"], help_heading = "Share group")]
    ordering: Option<String>,
}

parse_with!(WaitFlags => WaitOptions: retry_backoff, retry_backoff_max, delay, ordering);
