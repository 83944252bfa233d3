//! Requests that check whether a host uses transactions, and whether one of its releases supports them.

use super::service::{Deployment, VerifyRelease, http};
use super::{AgentRequest, Link};
use crate::fleet::release::{Home, supports_transactions};
use crate::output::failure::Failure;
use kq::meta::feature::TRANSACTION;
use kq::txn::STATE_TOPIC;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

/// The gauge that is 1 once `transaction.version` is recorded. ApiVersions lists the feature even before that.
const ENABLED_METRIC: &str = "kqd_transactions_enabled";

/// Request: find out whether the cluster has enabled transactions, according to this host.
#[derive(Debug, Serialize, Deserialize)]
pub struct TransactionsEnabled(pub Deployment);

impl AgentRequest for TransactionsEnabled {
    const NAME: &'static str = "transactions-enabled";
    /// The evidence, if they are enabled.
    type Response = Option<String>;

    fn handle(self, _: &mut Link) -> Result<Option<String>, Failure> {
        Ok(match is_level_recorded(&self.0) {
            Some(is_recorded) => is_recorded.then(|| format!("the feature {} is recorded", TRANSACTION.name)),
            None => find_state_log(&self.0.data_dirs).map(|dir| format!("{} exists", dir.display())),
        })
    }
}

/// Request: whether an installed release is intact and predates transactions.
#[derive(Debug, Serialize, Deserialize)]
pub struct PredatesTransactions(pub VerifyRelease);

impl AgentRequest for PredatesTransactions {
    const NAME: &'static str = "predates-transactions";
    type Response = bool;

    fn idle_timeout(&self) -> Duration {
        self.0.idle_timeout()
    }

    fn handle(self, link: &mut Link) -> Result<bool, Failure> {
        let verify = self.0;
        match supports_transactions(&Home::at(&verify.place.deploy_dir).release(&verify.version)) {
            Ok(true) => Ok(false),
            // The plan reports a missing or damaged release as such.
            result => Ok(verify.handle(link).is_ok() && !result?),
        }
    }
}

/// Asks kqd. Returns `None` if it is down, has not loaded its metadata, has no HTTP listener or predates the gauge.
fn is_level_recorded(deployment: &Deployment) -> Option<bool> {
    let address = http::listener_address(deployment, &http::settings(deployment).ok()?)?;
    let address = (http::local(&address.0).to_owned(), address.1);
    let get = |page: &str| http::get(&address, page).filter(|(status, _)| *status == 200);
    get("/readyz")?;
    let (_, metrics) = get("/metrics")?;
    let value = metrics.lines().find_map(|line| line.strip_prefix(ENABLED_METRIC)?.strip_prefix(' '))?;
    Some(value != "0")
}

/// Finds a partition of the transaction state log, which kqd creates right after it records the level.
fn find_state_log(data_dirs: &[PathBuf]) -> Option<PathBuf> {
    let is_partition = |name: &str| {
        name.rsplit_once('-').is_some_and(|(topic, index)| topic == STATE_TOPIC && index.parse::<u32>().is_ok())
    };
    let mut entries = data_dirs.iter().filter_map(|dir| fs::read_dir(dir).ok()).flatten().flatten();
    entries.find(|entry| entry.file_name().to_str().is_some_and(is_partition)).map(|entry| entry.path())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_partition_of_the_state_log_counts() {
        let dir = tempfile::tempdir().unwrap();
        let data_dirs = [dir.path().join("missing"), dir.path().to_owned()];
        for other in ["__consumer_offsets-0", "__transaction_state-copy-0", "__transaction_state-0.1f-delete"] {
            fs::create_dir(dir.path().join(other)).unwrap();
        }
        assert_eq!(find_state_log(&data_dirs), None);
        let partition = dir.path().join("__transaction_state-7");
        fs::create_dir(&partition).unwrap();
        assert_eq!(find_state_log(&data_dirs), Some(partition));
    }
}
