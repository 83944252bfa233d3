//! Fits the settings to the memory limit, and describes the result for the log.

use crate::runtime::memory::{self, Source};
use kq_base::limits::{MemoryLimit, Pool};
use kq_config::{BrokerSettings, Entry};

const LIMIT_SETTING: &str = kq_config::declared!(Broker, "memory.limit.bytes");

/// The pools that a setting bounds.
const SETTINGS: [(Pool, &str); 2] = [
    (Pool::Requests, kq_config::declared!(Broker, "queued.max.request.bytes")),
    (Pool::CleanerKeys, kq_config::declared!(Broker, "log.cleaner.dedupe.buffer.size")),
];

/// Lowers a limit to the one in the settings. An invalid value is left to the check of the settings, which comes later
/// because other defaults depend on this one.
pub(crate) fn lowest_limit(limit: MemoryLimit, entries: &[Entry]) -> MemoryLimit {
    let entry = entries.iter().rfind(|entry| entry.key == LIMIT_SETTING);
    let configured = entry.and_then(|entry| entry.value.trim().parse::<u64>().ok());
    configured.map_or(limit, |bytes| MemoryLimit(bytes.min(limit.0)))
}

/// Adds the settings that the operator has not made, and whose usual defaults are too large for the limit.
pub(crate) fn add_defaults(limit: MemoryLimit, entries: &mut Vec<Entry>) {
    for (pool, key) in SETTINGS {
        let bytes = limit.of(pool);
        if bytes < MemoryLimit::NONE.of(pool) && entries.iter().all(|entry| entry.key != key) {
            entries.push(Entry { line: 0, key: key.to_owned(), value: bytes.to_string() });
        }
    }
}

/// Warns if the operator's settings leave too little for the state and the other pools.
pub(crate) fn warning(limit: MemoryLimit, settings: &BrokerSettings) -> Option<String> {
    if memory::usage().bytes == 0 {
        return Some("cannot read /proc/self/statm, so kqd does not notice when it nears its memory limit".to_owned());
    }
    let total =
        SETTINGS.iter().fold(0, |total: u64, (pool, _)| total.saturating_add(settings.pool_bytes(limit, *pool)));
    let raised = SETTINGS.iter().filter(|(pool, _)| settings.pool_bytes(limit, *pool) > limit.of(*pool) as u64);
    let names: Vec<&str> = raised.map(|(_, key)| *key).collect();
    if total <= limit.0 / 5 * 2 || limit == MemoryLimit::NONE {
        return None;
    }
    Some(format!(
        "with the configured {}, kqd may exceed its memory limit of {} MiB and be killed (hint: remove that setting, or \
         raise the limit)",
        names.join(" and "),
        limit.0 >> 20
    ))
}

pub(crate) fn describe(limit: MemoryLimit, source: Source, settings: &BrokerSettings) -> String {
    let source = match source {
        Source::Machine => "the machine's memory",
        Source::Max => "the cgroup's memory.max",
        Source::High => "the cgroup's memory.high",
        Source::Version1 => "the cgroup's memory.limit_in_bytes",
        Source::Setting => LIMIT_SETTING,
    };
    let pool = |pool: Pool| format!("{}={}", pool.name(), settings.pool_bytes(limit, pool).div_ceil(1 << 20));
    let pools: Vec<String> = Pool::all().map(pool).collect();
    format!("the memory limit is {} MiB ({source}); the pools' bounds in MiB are {}", limit.0 >> 20, pools.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(limit: MemoryLimit, requests: Option<&str>) -> BrokerSettings {
        let entry = |value: &str| Entry { line: 1, key: SETTINGS[0].1.to_owned(), value: value.to_owned() };
        let mut entries = requests.map(entry).into_iter().collect();
        add_defaults(limit, &mut entries);
        BrokerSettings::check(&entries, |_| false).settings.unwrap()
    }

    #[test]
    fn defaults_follow_the_limit_and_a_setting_wins() {
        let small = MemoryLimit(256 << 20);
        for (limit, requests, expected, is_warned) in [
            (small, None, 32 << 20, false),
            (small, Some("67108864"), 64 << 20, false),
            (small, Some("1073741824"), 1 << 30, true),
            (small, Some("-1"), -1, true),
            (MemoryLimit(8 << 30), None, 1 << 30, false),
        ] {
            let settings = settings(limit, requests);
            assert_eq!(settings.queued_max_request_bytes, expected);
            assert_eq!(warning(limit, &settings).is_some(), is_warned, "{requests:?}");
        }
    }
}
