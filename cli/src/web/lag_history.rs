//! Samples the lag of the groups in the background, for the chart on a group's page.

use super::chart::{Chart, decimal_ceiling};
use super::clients::Clients;
use super::lock;
use kq_cli_base::failure::Failure;
use kq_cli_base::wait;
use kq_client::admin::groups::describe::describe_any_groups;
use kq_client::admin::groups::lag::{first_unknown_lag, sum};
use kq_client::admin::groups::positions::{GroupOffsets, named_or_all, offsets_of};
use kq_client::connection::Kafka;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_secs(10);
/// The length of the chart. Sampling also stops once no page has been viewed for this long.
const HISTORY_MAX: Duration = Duration::from_secs(3_600);
/// Bounds the points of a group whose page is reloaded often.
const SPACING_MIN: Duration = Duration::from_secs(5);
/// Further groups have a history only while their page is open.
const SAMPLED_GROUPS_MAX: usize = 500;

/// The total lag of one group, oldest first.
type Points = Vec<(Instant, i64)>;

#[derive(Default)]
pub(crate) struct LagHistory {
    groups: Mutex<BTreeMap<String, Points>>,
    viewed_at: Mutex<Option<Instant>>,
}

/// The group's lag, unless it has no existing partition or an offline partition would make the sum too low.
pub(crate) fn total_lag(kafka: &Kafka, offsets: &GroupOffsets) -> Option<i64> {
    let is_complete = first_unknown_lag(kafka, std::slice::from_ref(offsets)).is_none();
    (is_complete && offsets.partitions.iter().any(|line| line.lag().is_some())).then(|| sum(offsets).lag)
}

impl LagHistory {
    /// Notes that the console is in use.
    pub(crate) fn keep_sampling(&self) {
        *lock(&self.viewed_at) = Some(Instant::now());
    }

    /// Adds a group's current lag.
    pub(crate) fn record(&self, group: &str, lag: i64) {
        let mut groups = lock(&self.groups);
        push(groups.entry(group.to_owned()).or_default(), Instant::now(), lag);
    }

    pub(crate) fn chart(&self, group: &str) -> Chart {
        let groups = lock(&self.groups);
        let points = groups.get(group).map(Vec::as_slice).unwrap_or_default();
        Chart::new(points, |lag| Some(*lag as f64), decimal_ceiling)
    }

    /// Samples until the process exits.
    pub(crate) fn run(&self, clients: &Clients) {
        let started = Instant::now();
        loop {
            let viewed_at = lock(&self.viewed_at).unwrap_or(started);
            if viewed_at.elapsed() < HISTORY_MAX
                && let Err(failure) = clients.with(|kafka| self.sample(kafka))
            {
                tracing::debug!("cannot sample the lag: {failure}");
            }
            wait::pause(PAUSE);
        }
    }

    fn sample(&self, kafka: &mut Kafka) -> Result<(), Failure> {
        let mut names = named_or_all(kafka, &[])?;
        lock(&self.groups).retain(|group, _| names.binary_search(group).is_ok());
        names.truncate(SAMPLED_GROUPS_MAX);
        let described = describe_any_groups(kafka, &names)?.into_values().flatten().collect();
        let mut failures = Vec::new();
        let groups = offsets_of(kafka, described, &mut failures)?;
        // Without its offsets, a group would appear to lag by its whole topics.
        if let Some(failure) = failures.pop() {
            return Err(failure);
        }
        for offsets in &groups {
            if let Some(lag) = total_lag(kafka, offsets) {
                self.record(&offsets.described.group, lag);
            }
        }
        Ok(())
    }
}

fn push(points: &mut Points, at: Instant, lag: i64) {
    if matches!(points.as_slice(), [.., before, last] if last.0 - before.0 < SPACING_MIN) {
        points.pop();
    }
    points.retain(|(earlier, _)| at - *earlier < HISTORY_MAX);
    points.push((at, lag));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_history_is_bounded_and_ends_with_the_latest_lag() {
        let start = Instant::now();
        let mut points = Points::new();
        let mut add = |seconds: u32| {
            push(&mut points, start + Duration::from_secs(seconds.into()), seconds.into());
            points.iter().map(|point| point.1).collect::<Vec<_>>()
        };
        for seconds in 0..11 {
            add(seconds);
        }
        assert_eq!(add(12), [0, 5, 10, 12]);
        assert_eq!(add(3_607), [10, 3_607]);
    }
}
