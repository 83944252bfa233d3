//! Distinguishes a topology file that was edited from one that is outdated.

use super::{Revision, deploy_dir, digest};
use crate::agent::service::{Config, Deployment, ReadRevision};
use crate::host::{Agent, each};
use crate::known_cluster::KnownCluster;
use crate::plan::{operator, start_agent_read_only};
use crate::topology::{HostArgs, Node, Topology};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;

/// The flag of the commands that compare the topology file with the hosts' revision.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub struct RevisionArgs {
    /// Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision's changes
    #[arg(long, help_heading = "Hosts")]
    pub force_topology: bool,
}

/// What a host has of the topology.
#[derive(Clone)]
pub struct Deployed {
    revision: Result<Option<Revision>, Failure>,
    /// Set if the node is deployed in another `deploy_dir` than the file's.
    refusal: Option<Failure>,
}

impl Deployed {
    pub fn read(topology: &Topology, agent: &mut Agent, deployment: &Deployment) -> Deployed {
        let revision = agent.call(&ReadRevision(deployment.deploy_dir.clone()));
        let config = agent.call(&Config(deployment.clone())).ok().flatten();
        let refusal = if config.is_none() { deploy_dir::refusal(topology, agent, deployment) } else { None };
        Deployed { revision, refusal }
    }
}

/// How a file relates to the latest revision.
#[derive(Debug, PartialEq, Eq)]
enum FileState {
    Current,
    /// It is the latest revision with changes of its own.
    Edited,
    /// With the reason.
    Outdated(String),
}

impl RevisionArgs {
    /// Asks the hosts for their revisions, and compares the file with the latest. Hosts that -N leaves out are asked
    /// too, because a host that has left the cluster does not know it.
    ///
    /// # Errors
    /// As for [`RevisionArgs::compare`].
    pub fn check(self, reporter: &dyn Reporter, topology: &Topology, args: &HostArgs) -> Result<(), Failure> {
        let is_majority = |count: usize| count > topology.nodes.len() / 2;
        let included = HostArgs { exclude: args.exclude.clone(), ..HostArgs::default() }.nodes(topology)?;
        let nodes = if is_majority(included.len()) { included } else { topology.nodes.iter().collect() };
        // The command itself reports the hosts that it needs and cannot use.
        let responses = each(&nodes, args.concurrency(), |node| {
            let (mut agent, deployment) = start_agent_read_only(topology, node, args.connect_options()).ok()?;
            Some((*node, Deployed::read(topology, &mut agent, &deployment)))
        });
        let responses: Vec<_> = responses.into_iter().flatten().collect();
        if !responses.is_empty() && !is_majority(responses.len()) {
            reporter.warn(&format!("too few hosts respond to confirm that {} is up to date", topology.path.display()));
        }
        self.compare(reporter, topology, responses).map(drop)
    }

    /// Compares the file with the latest of the hosts' revisions, and remembers that revision. Returns whether the file
    /// differs from it.
    ///
    /// # Errors
    /// The file is outdated, or has another `deploy_dir` than the hosts.
    pub fn compare(
        self,
        reporter: &dyn Reporter,
        topology: &Topology,
        responses: Vec<(&Node, Deployed)>,
    ) -> Result<bool, Failure> {
        let mut nodes = Vec::new();
        let mut stored = Vec::new();
        for (node, Deployed { revision, refusal }) in responses {
            if let Some(refusal) = refusal {
                return Err(refusal);
            }
            if let Ok(Some(revision)) = revision.inspect_err(|failure| reporter.warn(&failure.message_with_host())) {
                nodes.push(node);
                stored.push(revision);
            }
        }
        if let Some(revision) = Revision::latest(&stored, None) {
            KnownCluster::follow(topology, revision)?;
        }

        let known = KnownCluster::load(topology);
        let Some(latest) = Revision::latest(&stored, known.latest.as_ref()) else { return Ok(false) };
        let holders = nodes.iter().zip(&stored).filter(|(_, revision)| *revision == latest);
        let holders: Vec<i64> = holders.map(|(node, _)| i64::from(node.id)).collect();
        let state = judge(topology, latest, &known, &holders)?;
        if let (FileState::Outdated(reason), false) = (&state, self.force_topology) {
            let host = &nodes[stored.iter().position(|revision| revision == latest).unwrap_or(0)].host;
            return Err(outdated(topology, latest, reason, host));
        }
        let remembered = KnownCluster::update(topology, |known| {
            known.latest = Some(latest.clone());
            if !matches!(state, FileState::Outdated(_)) {
                known.bases.insert(topology.file_key(), latest.digest());
            }
        });
        if let Err(failure) = remembered {
            reporter.warn(&failure.message);
        }
        Ok(state != FileState::Current)
    }
}

/// `holders` are the IDs of the file's nodes whose hosts have the `latest` revision.
fn judge(topology: &Topology, latest: &Revision, known: &KnownCluster, holders: &[i64]) -> Result<FileState, Failure> {
    let file = latest.share(topology.text.expose())?;
    let own = digest(&file.to_text());
    let current = latest.digest();
    if own == current {
        return Ok(FileState::Current);
    }
    // A host that has the latest revision has not been replaced, even if it has another address now.
    let deployed = latest.topology()?.members();
    let mut members = file.members();
    for member in deployed.iter().filter(|(id, _)| holders.contains(id)) {
        members.retain(|(id, _)| *id != member.0);
        members.insert(member.clone());
    }
    if let Some((id, host)) = members.intersection(&latest.former_members).next() {
        return Ok(FileState::Outdated(format!("it has node {id} on {host}, which has left the cluster")));
    }
    let is_earlier = latest.history.contains(&own);
    let has_same_members = members == deployed;
    // An operator may undo their own change of settings. Another's is more likely undone by an old copy of the file.
    let may_undo = (has_same_members && latest.author == operator()) || latest.cluster_id.is_none();
    let reason = match known.bases.get(&topology.file_key()) {
        Some(base) if *base == current && (!is_earlier || may_undo) => None,
        _ if is_earlier => Some("it is an earlier revision"),
        Some(_) => Some("its changes are based on an earlier revision"),
        // An edited copy of a file that is up to date.
        None if has_same_members && known.bases.values().any(|base| *base == current) => None,
        None => Some("it differs, and this machine does not know which revision it is based on"),
    };
    // An old copy may have been put back at the path of a file that was up to date.
    let missing = deployed.iter().find(|(id, _)| members.iter().all(|(listed, _)| listed != id));
    let missing = missing.filter(|_| latest.cluster_id.is_some());
    let lack =
        missing.map(|(id, host)| format!("it lacks node {id} on {host}, which only `kq cluster scale-in` removes"));
    Ok(reason.map(str::to_owned).or(lack).map_or(FileState::Edited, FileState::Outdated))
}

/// The refusal of a file, with its difference from the `latest` revision, which `host` has.
pub(super) fn outdated(topology: &Topology, latest: &Revision, reason: &str, host: &str) -> Failure {
    let path = topology.path.display().to_string();
    let message = format!("{path} is outdated: {reason}; nothing was changed");
    let diff = latest.share(topology.text.expose()).ok().and_then(|file| latest.diff_from(&path, &file));
    let flag = if path == crate::topology::FILE { String::new() } else { format!(" --topology {path}") };
    Failure::refusal("OUTDATED_TOPOLOGY", message)
        .because(format!("cluster {} has {latest}\n{}", topology.name, diff.unwrap_or_default().trim_end()))
        .hint(format!(
            "update the file with `kq cluster pull {host}{flag}`; if the file is right and the hosts are not, add \
             --force-topology"
        ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    /// `abc3` has hosts a, b and c, and 3 partitions.
    fn file(code: &str) -> String {
        let (hosts, partitions) = code.split_at(code.len() - 1);
        let nodes = (1..).zip(hosts.chars()).map(|(id, host)| format!("[[nodes]]\nid = {id}\nhost = '{host}'\n"));
        format!("[cluster]\nname = 'p'\n[server]\n'num.partitions' = {partitions}\n{}", String::from_iter(nodes))
    }

    fn revisions() -> Vec<Revision> {
        let mut all: Vec<Revision> = Vec::new();
        for code in ["abc1", "abd1", "abde1", "abde2"] {
            all.push(Revision { cluster_id: Some("id".into()), ..Revision::of(&file(code), all.last()).unwrap() });
        }
        all
    }

    #[test]
    fn an_edit_passes_only_if_it_is_based_on_the_latest_revision() {
        let all = revisions();
        for (code, base, expected) in [
            ("abde2", None, "Current"),
            ("abde2", Some(("own", 1)), "Current"),
            ("abde9", Some(("own", 4)), "Edited"),
            ("abdef2", Some(("own", 4)), "Edited"),
            ("abde1", Some(("own", 4)), "Edited"),
            ("abde9", Some(("other", 4)), "Edited"),
            ("abde1", Some(("other", 4)), "it is an earlier"),
            ("abde1", None, "it is an earlier"),
            ("abd1", Some(("own", 4)), "it is an earlier"),
            ("abde9", Some(("own", 3)), "based on an earlier"),
            ("abd9", Some(("own", 4)), "lacks node 4 on e"),
            ("abde9", None, "does not know"),
            ("axy2", Some(("other", 4)), "does not know"),
            ("abce9", Some(("own", 4)), "node 3 on c"),
        ] {
            let mut known = KnownCluster::default();
            known.bases.extend(base.map(|(path, number)| (path.to_owned(), all[number - 1].digest())));
            let state = judge(&Topology::read(Path::new("own"), &file(code)).unwrap(), &all[3], &known, &[]).unwrap();
            assert!(format!("{state:?}").contains(expected), "{code} {base:?}: {state:?}");
        }
    }

    #[test]
    fn an_old_copy_does_not_undo_the_change_of_another_operator() {
        let latest = Revision { author: "other@laptop".into(), ..revisions().remove(3) };
        let mut known = KnownCluster::default();
        known.bases.insert("own".to_owned(), latest.digest());
        let state = judge(&Topology::read(Path::new("own"), &file("abde1")).unwrap(), &latest, &known, &[]).unwrap();
        assert_eq!(state, FileState::Outdated("it is an earlier revision".to_owned()));
    }

    #[test]
    fn a_host_may_get_a_former_address_back() {
        let latest = revisions().remove(3);
        let mut known = KnownCluster::default();
        known.bases.insert("own".to_owned(), latest.digest());
        let topology = Topology::read(Path::new("own"), &file("abce2")).unwrap();
        assert_eq!(judge(&topology, &latest, &known, &[1, 2, 3, 4]).unwrap(), FileState::Edited);
        assert_ne!(judge(&topology, &latest, &known, &[1, 2, 4]).unwrap(), FileState::Edited);
    }

    #[test]
    fn the_revisions_of_a_destroyed_cluster_do_not_count() {
        let old = revisions();
        let new = revisions();
        let stored = [old[3].clone(), new[1].clone(), new[0].clone()];
        assert_eq!(Revision::latest(&stored, Some(&old[3])), Some(&new[1]));
        assert_eq!(Revision::latest(&stored, Some(&new[2])), Some(&new[2]));
        assert_eq!(Revision::latest(&[], Some(&old[3])), None);
    }
}
