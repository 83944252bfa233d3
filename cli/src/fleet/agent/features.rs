//! Requests that check which features a host's cluster uses, and which features one of its releases lacks.

use super::service::{Deployment, VerifyRelease, http, kqd, log_dirs};
use super::{AgentRequest, Link};
use crate::failure::Failure;
use crate::fleet::release::{Home, StoredFeature, missing_features};
use kq::log::checkpoint::{META_PROPERTIES, WRITE_AHEAD_PREFIX};
use kq::meta::feature::{SHARE, STREAMS, TRANSACTION};
use kq::meta::stored_features::StoredFeatures;
use kq::share::SHARE_STATE_TOPIC;
use kq::txn::STATE_TOPIC;
use reqwest::StatusCode;
use serde::{Deserialize, Serialize};
use std::cell::LazyCell;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Request: find out which of these features the cluster uses, according to this host.
#[derive(Debug, Serialize, Deserialize)]
pub struct FeaturesInUse {
    pub deployment: Deployment,
    pub features: Vec<StoredFeature>,
}

/// What one host knows about the features.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct FeatureReport {
    /// Each feature that is in use, with the evidence.
    pub used: Vec<(StoredFeature, String)>,
    /// The features that the whole cluster is known not to use: a running kqd says so, or the active release lacks them too.
    pub unused: Vec<StoredFeature>,
    /// Why the metadata in the host's files could not be read, if a feature depends on that.
    pub unreadable: Option<String>,
}

impl AgentRequest for FeaturesInUse {
    const NAME: &'static str = "features-in-use";
    type Response = FeatureReport;

    fn handle(self, _: &mut Link) -> Result<FeatureReport, Failure> {
        let deployment = &self.deployment;
        let metrics = read_metrics(deployment).unwrap_or_default();
        let stored = LazyCell::new(|| stored_features(deployment));
        let home = Home::at(&deployment.deploy_dir);
        let missing_now =
            LazyCell::new(|| home.current().and_then(|active| missing_features(&home.release(&active)).ok()));

        let mut report = FeatureReport::default();
        for &feature in &self.features {
            let dirs = dirs_to_search(deployment, feature);
            let evidence = match look_up(feature, &metrics, &dirs) {
                Use::Used(evidence) => Some(evidence),
                Use::Unused => {
                    report.unused.push(feature);
                    None
                }
                Use::InMetadata(reason) => {
                    report.unreadable = stored.as_ref().err().cloned();
                    if missing_now.as_ref().is_some_and(|missing| missing.contains(&feature)) {
                        report.unused.push(feature);
                    }
                    stored.iter().flatten().find(|stored| is_stored(feature, stored)).map(|_| reason)
                }
            };
            report.used.extend(evidence.map(|evidence| (feature, evidence)));
        }
        Ok(report)
    }
}

fn dirs_to_search(deployment: &Deployment, feature: StoredFeature) -> Vec<String> {
    // A running kqd applies its write-ahead log when it stops.
    if feature == StoredFeature::WriteAheadLog && kqd(deployment).is_some() {
        return Vec::new();
    }
    let mut dirs = log_dirs(deployment);
    if feature == StoredFeature::SeparateMetadataDir {
        let listed: Vec<PathBuf> = match http::settings(deployment) {
            Ok(settings) => settings.log_dirs.iter().map(PathBuf::from).collect(),
            Err(_) => deployment.data_dirs.clone(),
        };
        dirs.retain(|dir| !listed.contains(&PathBuf::from(dir)));
    }
    dirs
}

/// Reads the node's own metadata. `None` if the node has no data.
fn stored_features(deployment: &Deployment) -> Result<Option<StoredFeatures>, String> {
    let dirs = log_dirs(deployment);
    let has_zookeeper = http::settings(deployment).is_ok_and(|settings| settings.cluster.zookeeper.is_some());
    let has_data = dirs.iter().any(|dir| Path::new(dir).join(META_PROPERTIES).exists());
    match ::kqd::recovery::stored_image(&dirs, has_zookeeper)? {
        None if has_zookeeper && has_data => Err("the broker has no copy of the metadata in ZooKeeper".to_owned()),
        image => Ok(image.as_ref().map(StoredFeatures::of)),
    }
}

fn is_stored(feature: StoredFeature, stored: &StoredFeatures) -> bool {
    match feature {
        StoredFeature::Transactions => stored.has_transactions,
        StoredFeature::ShareGroups => stored.has_share_groups,
        StoredFeature::StreamsGroups => stored.has_streams_groups,
        StoredFeature::SecurityRecords => stored.security_entries > 0,
        StoredFeature::TableRecords => stored.table_rows > 0,
        StoredFeature::ReversedMirrors => stored.reversed_topics > 0,
        StoredFeature::AdoptedTopics => stored.adopted_topics > 0,
        StoredFeature::ShareWaits => stored.groups_with_waits > 0,
        StoredFeature::GuardRails => stored.guard_rails > 0,
        StoredFeature::CommitSets => stored.commit_sets > 0,
        StoredFeature::WriteAheadLog | StoredFeature::SeparateMetadataDir => {
            unreachable!("these are not in the metadata")
        }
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

/// What the gauges and the names in the data directories show of a feature.
enum Use {
    Used(String),
    Unused,
    /// The answer is only in the metadata. If it has the feature, this describes the evidence.
    InMetadata(String),
}

fn look_up(feature: StoredFeature, metrics: &str, data_dirs: &[String]) -> Use {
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
            return holder.map_or(Use::Unused, |dir| Use::Used(format!("the metadata log is in {dir}")));
        }
        StoredFeature::WriteAheadLog => {
            let unclean = data_dirs.iter().find(|dir| has_write_ahead_mark(dir));
            return unclean.map_or(Use::Unused, |dir| Use::Used(format!("{dir} was not closed cleanly")));
        }
    };
    match metrics.lines().find_map(|line| line.strip_prefix(feature.gauge()?)?.strip_prefix(' ')) {
        Some("0") => Use::Unused,
        Some(_) => Use::Used(reason),
        None => match state_topic.and_then(|topic| find_partition(data_dirs, topic)) {
            Some(dir) => Use::Used(format!("{} exists", dir.display())),
            None => Use::InMetadata(reason),
        },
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
        let used =
            |metrics: &str| features.map(|feature| matches!(look_up(feature, metrics, &data_dirs), Use::Used(_)));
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
