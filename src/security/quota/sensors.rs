//! A bounded table of sensors. Clients choose their ids and addresses, so the keys are untrusted.

use kq_base::types::Millis;
use std::collections::BTreeMap;

/// Maximum number of sensors in one table.
const SENSORS_MAX: usize = 50_000;

/// The recorded usage of one quota.
pub trait Sensor: Default {
    /// From this time on, the sensor behaves like a new one.
    fn expires_at(&self) -> Millis;
}

#[derive(Debug)]
pub struct Sensors<K, S> {
    by_key: BTreeMap<K, S>,
}

impl<K, S> Default for Sensors<K, S> {
    fn default() -> Self {
        Sensors { by_key: BTreeMap::new() }
    }
}

impl<K: Ord, S: Sensor> Sensors<K, S> {
    /// The sensor of `key`, which is created if necessary. A full table first drops the half that expires soonest.
    pub fn get(&mut self, key: K) -> &mut S {
        if self.by_key.len() >= SENSORS_MAX && !self.by_key.contains_key(&key) {
            let mut times: Vec<Millis> = self.by_key.values().map(S::expires_at).collect();
            let median = *times.select_nth_unstable(SENSORS_MAX / 2).1;
            self.expire(median);
        }
        self.by_key.entry(key).or_default()
    }

    /// Drops the sensors that have expired by `now`.
    pub fn expire(&mut self, now: Millis) {
        self.by_key.retain(|_, sensor| sensor.expires_at() > now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quota::TokenBucket;

    #[test]
    fn the_table_is_bounded_and_keeps_the_heaviest_user() {
        let mut sensors = Sensors::<usize, TokenBucket>::default();
        sensors.get(0).take(0, 1.0, 100.0);
        for key in 1..SENSORS_MAX + 10 {
            sensors.get(key).take(0, 1.0, 1.0);
            assert!(sensors.by_key.len() <= SENSORS_MAX);
        }
        sensors.expire(1_000);
        assert!(sensors.by_key.keys().eq(&[0]));
        sensors.expire(100_000);
        assert!(sensors.by_key.is_empty());
    }
}
