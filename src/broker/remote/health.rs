//! Whether the remote store works. A probe notices a store that is down or hangs, also while nothing is uploaded.

use super::RemoteLogManager;
use crate::broker::backup::has_metadata;
use crate::broker::context::Cx;
use crate::broker::continuation::remote_call;
use kq_base::event::{Level, LogName};
use kq_base::monitoring::change_log::Change;
use kq_base::types::{LogId, Millis};
use kq_config::RemoteSettings;
use kq_remote::{Store, StoreError, StoreErrorKind};
use kq_step::Pool;
use std::collections::BTreeMap;

/// The object that the probe asks for. It does not exist.
const PROBE_KEY: &str = "probe";
/// A store is slow if a probe takes one task interval, within these limits.
const SLOW_MS_MIN: Millis = 2_000;
const SLOW_MS_MAX: Millis = 10_000;
/// How long a damaged object that a consumer has met is reported.
const DAMAGE_REPORTED_MS: Millis = 300_000;

#[derive(Debug, Default)]
pub(super) struct Health {
    probe: Probe,
    identity: Identity,
    /// The result of the last probe.
    store_error: Option<String>,
    /// The partitions whose tasks fail.
    failing: BTreeMap<LogId, String>,
    /// A failed read, and until when it is reported.
    damage: Option<(Millis, String)>,
}

/// Whether the store is the one that the cluster has written to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Identity {
    #[default]
    Unconfirmed,
    /// The cluster has not written to any yet.
    Assumed,
    Confirmed,
}

#[derive(Clone, Copy, Debug)]
enum Probe {
    DueAt(Millis),
    /// It is running, and counts as failed from this time.
    SlowAt(Millis),
    Overdue,
}

impl Default for Probe {
    fn default() -> Self {
        Probe::DueAt(0)
    }
}

impl Health {
    pub(crate) fn deadline(&self) -> Option<Millis> {
        match self.probe {
            Probe::DueAt(at) | Probe::SlowAt(at) => Some(at),
            Probe::Overdue => None,
        }
    }

    pub(crate) fn is_reachable(&self) -> bool {
        self.store_error.is_none()
    }

    pub(crate) fn store_error(&self) -> Option<&str> {
        self.store_error.as_deref()
    }

    pub(crate) fn failing_partitions(&self) -> usize {
        self.failing.len()
    }

    pub(crate) fn error_of(&self, log: LogId) -> Option<&str> {
        self.failing.get(&log).map(String::as_str)
    }

    /// Records that a partition's tasks fail. Only a new failure is logged.
    pub(crate) fn report(&mut self, cx: &Cx<'_, '_>, log: LogId, name: &LogName, error: &StoreError) {
        if self.failing.insert(log, format!("{}: {error}", name.dir_name())).is_none() {
            log_failure(cx, "remote storage task failed", name, error);
        }
    }

    pub(crate) fn report_read(&mut self, cx: &Cx<'_, '_>, name: &LogName, error: &StoreError, is_damage: bool) {
        if is_damage {
            self.damage = Some((cx.now.saturating_add(DAMAGE_REPORTED_MS), format!("{}: {error}", name.dir_name())));
        }
        log_failure(cx, "remote read failed", name, error);
    }

    pub(crate) fn forget(&mut self, log: LogId) {
        self.failing.remove(&log);
    }

    fn set_store_error(&mut self, cx: &mut Cx<'_, '_>, error: Option<String>) {
        match (&self.store_error, &error) {
            (None, Some(error)) => cx.log(Level::Warn, format!("{error}; tiered topics keep their local segments")),
            (Some(_), None) => cx.log(Level::Info, "the remote store is available again".to_owned()),
            _ => {}
        }
        self.store_error = error;
    }
}

impl RemoteLogManager {
    /// What is wrong with the remote store or with a partition's objects, if anything.
    pub(crate) fn error(&self) -> Option<&str> {
        let Health { store_error, failing, damage, .. } = &self.health;
        let damage = damage.as_ref().map(|(_, message)| message);
        store_error.as_ref().or(damage).or_else(|| failing.values().next()).map(String::as_str)
    }

    /// Whether anything may be written to the store, or concluded from a missing object.
    pub(crate) fn is_store_known(&self) -> bool {
        self.health.identity != Identity::Unconfirmed
    }

    pub(super) fn check_health(&mut self, cx: &mut Cx<'_, '_>, settings: &RemoteSettings) {
        let health = &mut self.health;
        let interval_ms = settings.task_interval_ms;
        let slow_ms = interval_ms.clamp(SLOW_MS_MIN, SLOW_MS_MAX);
        health.damage.take_if(|(until, _)| *until <= cx.now);
        match health.probe {
            Probe::DueAt(at) if at <= cx.now => health.probe = Probe::SlowAt(cx.now.saturating_add(slow_ms)),
            Probe::SlowAt(at) if at <= cx.now => {
                health.probe = Probe::Overdue;
                let message = format!("the remote store has not answered a request within {slow_ms} ms");
                return health.set_store_error(cx, Some(message));
            }
            // The tick is for a partition's task.
            _ => return,
        }
        let stored = cx.image.backup_id().filter(|_| cx.image.backup_state().is_stored);
        if stored.is_none() {
            health.identity = Identity::Assumed;
        }
        let expected = stored.filter(|_| health.identity != Identity::Confirmed);
        let url = settings.store.url();
        let work = move |store: Store| async move {
            match expected {
                Some(id) => has_metadata(&store, id).await.map(Some),
                None => store
                    .get(PROBE_KEY)
                    .await
                    .err()
                    .filter(|error| error.kind != StoreErrorKind::NotFound)
                    .map_or(Ok(None), Err),
            }
        };
        let operation = remote_call(move |manager, cx, _, found: Result<Option<bool>, StoreError>| {
            if let Ok(Some(is_own)) = found {
                manager.health.identity = if is_own { Identity::Confirmed } else { Identity::Unconfirmed };
            }
            manager.is_paused = !manager.is_store_known() || cx.image.awaits_backup_merge();
            let error = match found {
                Err(error) => Some(format!("the remote store is unavailable: {error}")),
                Ok(Some(false)) => Some(format!(
                    "{url} lacks this cluster's backup, so it is not used (hint: correct remote.log.storage.url; if \
                     the bucket is lost for good, run `kq backup reset`)"
                )),
                Ok(_) => None,
            };
            let health = &mut manager.health;
            assert!(!matches!(health.probe, Probe::DueAt(_)), "one probe runs at a time");
            // A late answer leaves the store slow until the next probe.
            if error.is_some() || !matches!(health.probe, Probe::Overdue) {
                health.set_store_error(cx, error);
            }
            let delay_ms = if health.is_reachable() { interval_ms } else { interval_ms.min(SLOW_MS_MIN) };
            health.probe = Probe::DueAt(cx.now.saturating_add(delay_ms));
        });
        cx.run_remote(Pool::Probe, "probe", work, operation);
    }
}

fn log_failure(cx: &Cx<'_, '_>, text: &'static str, name: &LogName, error: &StoreError) {
    let reason = match error.kind {
        StoreErrorKind::Unavailable => "the store is unavailable",
        StoreErrorKind::NotFound => "an object is missing",
        StoreErrorKind::Damaged => "an object is damaged",
        StoreErrorKind::Conflict | StoreErrorKind::Fenced => "the manifest has another owner",
        StoreErrorKind::Local => "the local log cannot be used",
    };
    cx.state.log_change(Change { level: Level::Warn, text, subject: &name.dir_name(), reason }, |line| {
        line.field("topic", &name.topic).field("partition", name.partition).field("error", error)
    });
}
