//! Requests that check which features a host's cluster uses, and which features one of its releases lacks.

use super::service::{Deployment, VerifyRelease, http, kqd, log_dirs};
use super::{AgentRequest, Link};
use crate::failure::Failure;
use crate::fleet::release::{Home, StoredFeature, missing_features};
use kq::log::checkpoint::{META_PROPERTIES, WRITE_AHEAD_PREFIX};
use kq::meta::feature::{SHARE, STREAMS, TRANSACTION};
use kq::share::SHARE_STATE_TOPIC;
use kq::txn::STATE_TOPIC;
use reqwest::StatusCode;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Request: find out which of these features the cluster uses, according to this host.
#[derive(Debug, Serialize, Deserialize)]
pub struct FeaturesInUse {
    pub deployment: Deployment,
    pub features: Vec<StoredFeature>,
}

impl AgentRequest for FeaturesInUse {
    const NAME: &'static str = "features-in-use";
    /// Each feature that is in use, with the evidence.
    type Response = Vec<(StoredFeature, String)>;

    fn handle(self, _: &mut Link) -> Result<Vec<(StoredFeature, String)>, Failure> {
        let metrics = read_metrics(&self.deployment).unwrap_or_default();
        let check = |&feature: &StoredFeature| {
            // A running kqd applies its write-ahead log when it stops.
            let is_harmless = feature == StoredFeature::WriteAheadLog && kqd(&self.deployment).is_some();
            let mut dirs: Vec<String> = if is_harmless { Vec::new() } else { log_dirs(&self.deployment) };
            if feature == StoredFeature::SeparateMetadataDir {
                let listed: Vec<PathBuf> = match http::settings(&self.deployment) {
                    Ok(settings) => settings.log_dirs.iter().map(PathBuf::from).collect(),
                    Err(_) => self.deployment.data_dirs.clone(),
                };
                dirs.retain(|dir| !listed.contains(&PathBuf::from(dir)));
            }
            Some((feature, evidence(feature, &metrics, &dirs)?))
        };
        Ok(self.features.iter().filter_map(check).collect())
    }
}

/// Request: the features that an installed release lacks, if the release is intact.
#[derive(Debug, Serialize, Deserialize)]
pub struct MissingFeatures(pub VerifyRelease);

impl AgentRequest for MissingFeatures {
    const NAME: &'static str = "missing-features";
    type Response = Vec<StoredFeature>;

    fn idle_timeout(&self) -> Duration {
        self.0.idle_timeout()
    }

    fn handle(self, link: &mut Link) -> Result<Vec<StoredFeature>, Failure> {
        let verify = self.0;
        let missing = missing_features(&Home::at(&verify.place.deploy_dir).release(&verify.version));
        // The plan reports a missing or damaged release as such.
        if missing.as_ref().is_ok_and(Vec::is_empty) || verify.handle(link).is_ok() { missing } else { Ok(Vec::new()) }
    }
}

/// Returns `None` if kqd is down, has not loaded its metadata or has no HTTP listener.
fn read_metrics(deployment: &Deployment) -> Option<String> {
    let address = http::listener_address(deployment, &http::settings(deployment).ok()?)?;
    let address = (http::local(&address.0).to_owned(), address.1);
    let get = |page: &str| http::get(&address, page).filter(|(status, _)| *status == StatusCode::OK);
    get("/readyz")?;
    Some(get("/metrics")?.1)
}

/// Describes why the feature counts as used. Without its gauge, only the data directories can show that.
fn evidence(feature: StoredFeature, metrics: &str, data_dirs: &[String]) -> Option<String> {
    let (reason, state_topic) = match feature {
        StoredFeature::Transactions => (format!("the feature {} is recorded", TRANSACTION.name), Some(STATE_TOPIC)),
        StoredFeature::ShareGroups => (format!("the feature {} is recorded", SHARE.name), Some(SHARE_STATE_TOPIC)),
        StoredFeature::StreamsGroups => (format!("the feature {} is recorded", STREAMS.name), None),
        StoredFeature::ShareWaits => ("a group has such a config".to_owned(), None),
        StoredFeature::GuardRails => ("the cluster or a topic has such a config".to_owned(), None),
        StoredFeature::CommitSets => ("a partition commits by that rule".to_owned(), None),
        StoredFeature::AdoptedTopics => ("the metadata has such a topic".to_owned(), None),
        StoredFeature::SecurityRecords | StoredFeature::TableRecords | StoredFeature::ReversedMirrors => {
            ("the metadata contains such entries".to_owned(), None)
        }
        StoredFeature::SeparateMetadataDir => {
            let holder = data_dirs.iter().find(|dir| ::kqd::internal::has_metadata_log(Path::new(dir)));
            return holder.map(|dir| format!("the metadata log is in {dir}"));
        }
        StoredFeature::WriteAheadLog => {
            return data_dirs
                .iter()
                .find(|dir| has_write_ahead_mark(dir))
                .map(|dir| format!("{dir} was not closed cleanly"));
        }
    };
    match metrics.lines().find_map(|line| line.strip_prefix(feature.gauge()?)?.strip_prefix(' ')) {
        Some(value) => (value != "0").then_some(reason),
        None if matches!(feature, StoredFeature::AdoptedTopics | StoredFeature::CommitSets) => {
            let image = ::kqd::recovery::describe(data_dirs).ok()??.image;
            let count =
                if feature == StoredFeature::CommitSets { image.commit_set_count() } else { image.adopted_topics() };
            (count > 0).then_some(reason)
        }
        None => find_partition(data_dirs, state_topic?).map(|dir| format!("{} exists", dir.display())),
    }
}

fn has_write_ahead_mark(dir: &str) -> bool {
    let is_mark = |line: &str| line.starts_with(WRITE_AHEAD_PREFIX.trim_end_matches('.'));
    fs::read_to_string(Path::new(dir).join(META_PROPERTIES)).is_ok_and(|text| text.lines().any(is_mark))
}

/// Finds a partition of a state topic, which kqd creates right after it records the feature's level.
fn find_partition(data_dirs: &[String], state_topic: &str) -> Option<PathBuf> {
    let is_partition = |name: &str| {
        name.rsplit_once('-').is_some_and(|(topic, index)| topic == state_topic && index.parse::<u32>().is_ok())
    };
    let mut entries = data_dirs.iter().filter_map(|dir| fs::read_dir(dir).ok()).flatten().flatten();
    entries.find(|entry| entry.file_name().to_str().is_some_and(is_partition)).map(|entry| entry.path())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_gauge_only_a_partition_of_the_state_topic_counts() {
        let dir = tempfile::tempdir().unwrap();
        let data_dirs = [dir.path().join("missing"), dir.path().to_owned()].map(|dir| dir.display().to_string());
        let features = [StoredFeature::Transactions, StoredFeature::ShareGroups, StoredFeature::SecurityRecords];
        let used = |metrics: &str| features.map(|feature| evidence(feature, metrics, &data_dirs).is_some());
        for other in ["__consumer_offsets-0", "__transaction_state-copy-0", "__transaction_state-0.1f-delete"] {
            fs::create_dir(dir.path().join(other)).unwrap();
        }
        assert_eq!(used(""), [false; 3]);
        fs::create_dir(dir.path().join("__transaction_state-7")).unwrap();
        assert_eq!(used(""), [true, false, false]);
        fs::create_dir(dir.path().join("__share_group_state-0")).unwrap();
        assert_eq!(used(""), [true, true, false]);
        assert_eq!(used("kqd_transactions_enabled 0\nkqd_security_entries 12\n"), [false, true, true]);
    }
}
