//! Refuses to switch a cluster to a release that cannot read what the cluster has stored.

use crate::failure::{Failure, Kind};
use crate::fleet::agent::features::{FeaturesInUse, MissingFeatures};
use crate::fleet::agent::service::{State, VerifyRelease};
use crate::fleet::host::each;
use crate::fleet::plan::start_agent_read_only;
use crate::fleet::release::{Release, StoredFeature, Version, missing_features};
use crate::fleet::topology::{HostArgs, Topology};
use crate::report::Silent;
use crate::safety::{Override, Safety};

/// Checks the release that an upgrade is going to copy to the hosts.
///
/// # Errors
/// The release lacks a feature that the hosts' release of the same version has, or a selected host cannot be asked.
pub fn check_local_release(hosts: &HostArgs, topology: &Topology, release: &Release) -> Result<Safety, Failure> {
    let missing = missing_features(release.any_dir())?;
    let safety = check_unused(hosts, topology, &release.version, &missing)?;
    if !matches!(safety, Safety::Unsafe(_)) {
        refuse_older_build(hosts, topology, &release.version.parse()?, &missing)?;
    }
    Ok(safety)
}

/// Checks a release that is going to be deployed or distributed.
///
/// # Errors
/// The cluster may use a feature that the release lacks, or a selected host cannot be asked.
pub fn check_features(hosts: &HostArgs, topology: &Topology, release: &Release) -> Result<(), Failure> {
    let advice = format!("run `kq cluster upgrade {} --allow-unchecked`", release.version);
    let safety = check_unused(hosts, topology, &release.version, &missing_features(release.any_dir())?)?;
    safety.enforce(&Silent, Override { advice: &advice, is_given: false })
}

/// Releases 0.1.0 and 0.2.0 both report version 0.1.0. Copying the older one over the active release would restart
/// nothing, so the cluster could begin to use a feature that kqd lacks after its next start.
fn refuse_older_build(
    hosts: &HostArgs,
    topology: &Topology,
    version: &Version,
    missing: &[StoredFeature],
) -> Result<(), Failure> {
    if missing.is_empty() {
        return Ok(());
    }
    let nodes = hosts.nodes(topology)?;
    let results = each(&nodes, hosts.concurrency(), |node| -> Result<(), Failure> {
        let (mut agent, deployment) = start_agent_read_only(topology, node, hosts.connect_options())?;
        let is_active = agent.call(&State(deployment.clone()))?.release.as_deref() == Some(version.as_str());
        let installed = || VerifyRelease { place: deployment.clone(), version: version.clone() };
        // A damaged release may be overwritten, which repairs it.
        if !is_active || agent.call(&installed()).is_err() {
            return Ok(());
        }
        let missing_there = agent.call(&MissingFeatures(installed()))?;
        if missing.iter().all(|feature| missing_there.contains(feature)) {
            return Ok(());
        }
        let message = format!("release {version} on this machine is an older build than the one on {}", node.host);
        Err(Failure { kind: Kind::Preflight, ..Failure::new("OLDER_BUILD", message) }
            .because("it has fewer features, and would overwrite the active release")
            .hint(format!("`kq uninstall {version}`, then install the build that the hosts run, or a later release")))
    });
    results.into_iter().collect()
}

/// Checks a release that is installed on the selected hosts.
///
/// # Errors
/// A selected host cannot be asked.
pub fn check_installed_release(hosts: &HostArgs, topology: &Topology, version: &Version) -> Result<Safety, Failure> {
    let nodes = hosts.nodes(topology)?;
    let results = each(&nodes, hosts.concurrency(), |node| {
        let (mut agent, deployment) = start_agent_read_only(topology, node, hosts.connect_options())?;
        agent.call(&MissingFeatures(VerifyRelease { place: deployment, version: version.clone() }))
    });
    let mut missing = results.into_iter().collect::<Result<Vec<Vec<StoredFeature>>, Failure>>()?.concat();
    missing.sort_unstable();
    missing.dedup();
    check_unused(hosts, topology, version.as_str(), &missing)
}

/// Asks every host of the cluster, because the metadata of a stopped node may be outdated. One running kqd knows it all.
fn check_unused(
    hosts: &HostArgs,
    topology: &Topology,
    version: &str,
    missing: &[StoredFeature],
) -> Result<Safety, Failure> {
    if let Some(refusal) = refuse_digest_login(topology, &version.parse()?) {
        return Ok(Safety::Unsafe(refusal));
    }
    if missing.is_empty() {
        return Ok(Safety::Safe);
    }
    let selected = hosts.nodes(topology)?;
    let results = each(&topology.nodes, hosts.concurrency(), |node| {
        let (mut agent, deployment) = start_agent_read_only(topology, node, hosts.connect_options())?;
        agent.call(&FeaturesInUse { deployment, features: missing.to_vec() })
    });
    let mut unsettled = missing.to_vec();
    let mut unseen = None;
    for (node, result) in topology.nodes.iter().zip(results) {
        let report = match result {
            Ok(report) => report,
            Err(failure) if selected.iter().any(|chosen| chosen.id == node.id) => return Err(failure),
            // A host may have been left out because it is unreachable.
            Err(failure) => {
                unseen = Some(failure.on(&node.host));
                continue;
            }
        };
        if let Some((feature, evidence)) = report.used.first() {
            let refusal = refusal(*feature, version, &topology.name);
            return Ok(Safety::Unsafe(refusal.because(format!("on {}, {evidence}", node.host))));
        }
        unsettled.retain(|feature| !report.unused.contains(feature));
        unseen = report.unreadable.map(|why| Failure::new("METADATA", why).on(&node.host)).or(unseen);
    }
    Ok(match unseen {
        Some(cause) if !unsettled.is_empty() => Safety::unknown(
            &format!("cluster {} uses a feature that release {version} lacks", topology.name),
            cause.hint("start the cluster with its current release first"),
        ),
        _ => Safety::Safe,
    })
}

/// An earlier kqd cannot log in to ZooKeeper, and so cannot read the protected znodes.
fn refuse_digest_login(topology: &Topology, version: &Version) -> Option<Failure> {
    const SETTING: &str = kq::declared!(Broker, "zookeeper.digest.login");
    let has_login = topology.nodes.iter().flat_map(|node| topology.entries(node)).any(|entry| entry.key == SETTING);
    if !has_login || *version >= "0.9.0-0".parse().expect("a version") {
        return None;
    }
    let message = format!("cluster {} has {SETTING}, which release {version} lacks", topology.name);
    Some(Failure::refusal("DIGEST_LOGIN_IN_USE", message).hint("use release 0.9.0 or later"))
}

fn refusal(feature: StoredFeature, version: &str, cluster: &str) -> Failure {
    let (code, name, verb, consequence) = match feature {
        StoredFeature::Transactions => (
            "TRANSACTIONS_ENABLED",
            "transactions",
            "enabled",
            "would serve aborted records to read_committed consumers, and transactions cannot be disabled",
        ),
        StoredFeature::ShareGroups => (
            "SHARE_GROUPS_ENABLED",
            "share groups",
            "enabled",
            "cannot read their records in __consumer_offsets and __share_group_state",
        ),
        StoredFeature::StreamsGroups => {
            ("STREAMS_GROUPS_ENABLED", "streams groups", "enabled", "cannot read their records in __consumer_offsets")
        }
        StoredFeature::SecurityRecords => (
            "SECURITY_RECORDS_STORED",
            "ACLs, quotas and SCRAM users",
            "stored",
            "cannot read the metadata log, which keeps their records even after they are deleted",
        ),
        StoredFeature::ReversedMirrors => (
            "MIRRORS_REVERSED",
            "reversed mirrors",
            "used",
            "would accept writes to their topics, and confuse the two clusters' producers",
        ),
        StoredFeature::ShareWaits => (
            "SHARE_WAITS_CONFIGURED",
            "back-off, delay and key order for share groups",
            "configured",
            "would deliver records early; or unset share.retry.backoff.ms, share.retry.backoff.max.ms, \
             share.delivery.delay.ms and share.ordering on every group",
        ),
        StoredFeature::GuardRails => (
            "GUARD_RAILS_CONFIGURED",
            "guard rails",
            "configured",
            "would ignore them; or unset the topic.policy settings, and deletion.protection.enable on every topic",
        ),
        StoredFeature::CommitSets => (
            "COMMIT_SETS_IN_USE",
            "flush.replicas=all-but-one",
            "enabled",
            "could elect a replica that lacks committed records; or set log.flush.replicas=all for the running cluster, \
             and unset flush.replicas on every topic",
        ),
        StoredFeature::AdoptedTopics => (
            "TOPICS_ADOPTED",
            "tiered topics of another cluster",
            "restored",
            "would not find their records in the remote store; or delete those topics first",
        ),
        StoredFeature::WriteAheadLog => (
            "WRITE_AHEAD_LOG_PENDING",
            "write-ahead logs",
            "not yet replayed",
            "would refuse to start; or run `kq cluster start` with the current release first, which replays them",
        ),
        StoredFeature::SeparateMetadataDir => (
            "METADATA_DIR_SEPARATE",
            "a separate metadata.log.dir",
            "used",
            "would not find the metadata log; or list that directory first in data_dirs, and run `kq cluster apply`",
        ),
        StoredFeature::TableRecords => (
            "TABLE_RECORDS_STORED",
            "mirrors, backups and delegation tokens",
            "stored",
            "cannot read the metadata log, which keeps their records even after they are deleted",
        ),
    };
    let message = format!("release {version} does not support {name}, which cluster {cluster} has {verb}");
    Failure { kind: Kind::Preflight, ..Failure::new(code, message) }
        .hint(format!("choose a release with {name}: this one {consequence}"))
}
