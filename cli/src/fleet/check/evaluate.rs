//! Evaluates the collected host facts and suggests fixes. Only checks that apply to kqd are included: it does not
//! memory-map indexes, so `vm.max_map_count` is irrelevant, and it sets its own listen backlog.

use super::collect::HostFacts;
use super::{Category, Fix, Row};
use crate::peers::{Problem, View, advice, problems};
use crate::topology::{Node, Role, Topology};
use kq_placement::voters::VitalRack;

/// Recommended open file limit, for segments and connections.
const OPEN_FILES: u64 = 100_000;
/// The listen backlog that kqd requests.
const BACKLOG: u64 = 1024;
const FILES_MAX: u64 = 1_000_000;
const MEMORY_MIN: u64 = 512 << 20;
/// Maximum clock skew between hosts. More skew misorders log messages and record timestamps.
const SKEW_MAX_MS: i64 = 500;
const SLOW_MS: u128 = 1_000;

/// Result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Pass,
    Warn,
    Fail,
}

impl Verdict {
    pub fn as_str(self) -> &'static str {
        match self {
            Verdict::Pass => "pass",
            Verdict::Warn => "warn",
            Verdict::Fail => "fail",
        }
    }

    pub(super) fn unless(self, well: bool) -> Verdict {
        if well { Verdict::Pass } else { self }
    }
}

/// The check results collected for one host.
pub(super) struct HostReport<'a> {
    host: &'a str,
    rows: Vec<Row>,
}

impl HostReport<'_> {
    pub(super) fn add(
        &mut self,
        category: Category,
        check: &str,
        verdict: Verdict,
        value: impl Into<String>,
        want: &str,
        fix: Fix,
    ) {
        let fix = if verdict == Verdict::Pass { Fix::None } else { fix };
        let node = self.host.to_owned();
        let check = check.to_owned();
        let want = want.to_owned();
        self.rows.push(Row { node, category, check, verdict, value: value.into(), want, fix });
    }
}

/// Evaluates each host, on its own and against the other hosts.
pub fn evaluate(topology: &Topology, all: &[HostFacts]) -> Vec<Row> {
    let ahead = median(all.iter().map(|seen| seen.clock.us));
    let clusters: Vec<&str> =
        all.iter().flat_map(|seen| seen.inspection.disks.iter().filter_map(|disk| disk.cluster.as_deref())).collect();
    let views: Vec<View> = all.iter().map(|seen| seen.peers.clone()).collect();
    let problems = problems(topology, &views);
    let mut rows = Vec::new();
    for seen in all {
        let Some(node) = topology.node(&seen.host) else { continue };
        let mut report = HostReport { host: &seen.host, rows: Vec::new() };
        machine(&mut report, seen);
        disks(&mut report, seen, node, clusters.first().copied());
        clock(&mut report, seen, ahead, all.len());
        network(&mut report, seen, node, all, &problems);
        selinux(&mut report, seen, topology);
        voter_rack(&mut report, node, topology);
        super::zookeeper::evaluate(&mut report, seen, node, clusters.first().copied());
        super::remote_store::evaluate(&mut report, seen, topology, node);
        rows.append(&mut report.rows);
    }
    rows
}

/// Adds a row for each voter of a rack whose loss would stop the quorum.
fn voter_rack(report: &mut HostReport<'_>, node: &Node, topology: &Topology) {
    let is_affected = |rack: &VitalRack<'_>| node.is(Role::Controller) && node.rack.as_deref() == Some(rack.name);
    if let Some(VitalRack { name, voters, all_voters }) = topology.vital_rack().filter(is_affected) {
        let value = format!("{voters} of {all_voters} in rack {name}");
        let fix = Fix::Manual(topology.voter_advice());
        report.add(Category::Net, "quorum voters by rack", Verdict::Warn, value, "fewer than half", fix);
    }
}

fn machine(report: &mut HostReport<'_>, seen: &HostFacts) {
    use Category::{Net, Os, Ssh};
    use Verdict::Warn;
    let by_hand = |what: &str| Fix::Manual(what.to_owned());
    let found = &seen.inspection;
    let slow = seen.connect_time.as_millis();
    let fix = by_hand("check DNS and UseDNS in sshd_config");
    report.add(Ssh, "connection time", Warn.unless(slow <= SLOW_MS), format!("{slow} ms"), "at most 1 s", fix);
    if !seen.systemd {
        let value = if found.open_files > i64::MAX as u64 { "any".into() } else { found.open_files.to_string() };
        let fix = by_hand("raise nofile in /etc/security/limits.conf, then log in again");
        report.add(Os, "open file limit", Warn.unless(found.open_files >= OPEN_FILES), value, "100000 or more", fix);
    }
    let settings: [(Category, &str, u64, bool); 3] = [
        (Os, "vm.swappiness", 1, false),
        (Os, "fs.file-max", FILES_MAX, true),
        (Net, "net.core.somaxconn", BACKLOG, true),
    ];
    for (category, name, want, or_more) in settings {
        let Some(value) = found.kernel.get(name) else { continue };
        let well = if or_more { *value >= want } else { *value <= want };
        let words = format!("{want} or {}", if or_more { "more" } else { "less" });
        report.add(category, name, Warn.unless(well), value.to_string(), &words, Fix::Tune(name, want));
    }
    let memory = format!("{} MiB", found.memory_bytes >> 20);
    report.add(Os, "memory", Warn.unless(found.memory_bytes >= MEMORY_MIN), memory, "512 MiB or more", Fix::None);
    if let Some(governor) = &found.governor {
        let fix = by_hand("cpupower frequency-set -g performance");
        report.add(Os, "CPU governor", Warn.unless(governor != "powersave"), governor, "not powersave", fix);
    }
}

fn disks(report: &mut HostReport<'_>, seen: &HostFacts, node: &Node, cluster: Option<&str>) {
    use Category::Disk;
    use Verdict::{Fail, Pass, Warn};
    match &seen.missing_dirs {
        Ok(missing) => {
            let value =
                if missing.is_empty() { "there".to_owned() } else { format!("missing: {}", missing.join(", ")) };
            report.add(Disk, "user and directories", Warn.unless(missing.is_empty()), value, "there", Fix::Prepare);
        }
        Err(failure) => {
            let value = [&failure.message].into_iter().chain(&failure.causes).map(String::as_str).collect::<Vec<_>>();
            let fix = failure.hint.clone().map_or(Fix::None, Fix::Manual);
            report.add(Disk, "user and directories", Fail, value.join(": "), "writable", fix);
        }
    }
    for dir in &seen.open_dirs {
        let fix = match dir.is_shared {
            true => {
                Fix::Manual("it has other files too: give kq a directory of its own, or run chmod o-rwx".to_owned())
            }
            false => Fix::Close,
        };
        let value = format!("mode {:04o}: every user may read the files", dir.mode);
        report.add(Disk, &format!("access to {}", dir.path.display()), Warn, value, "mode 0750", fix);
    }
    for disk in &seen.inspection.disks {
        let path = disk.path.display();
        let free = disk.free_bytes * 100 / disk.total_bytes.max(1);
        let verdict = if free < 5 { Fail } else { Warn.unless(free >= 15) };
        let value = format!("{free} % of {} GiB", disk.total_bytes >> 30);
        let fix = Fix::Manual("free up space, or reduce log.retention".to_owned());
        report.add(Disk, &format!("free space in {path}"), verdict, value, "15 % or more", fix);
        if !disk.is_for_logs {
            continue;
        }
        let setting = if node.data_dirs.contains(&disk.path) { "data_dirs" } else { kqd::METADATA_LOG_DIR };
        let verdict = match disk.kind.as_str() {
            "ext4" | "xfs" | "btrfs" | "zfs" => Pass,
            kind if kind.starts_with("nfs") || kind == "cifs" || kind == "9p" => Fail,
            _ => Warn,
        };
        let fix = Fix::Manual(format!("put {setting} on a local disk"));
        report.add(Disk, &format!("file system of {path}"), verdict, &disk.kind, "ext4 or xfs", fix);
        let own = disk.mount.as_os_str() != "/";
        let fix = Fix::Manual("use a dedicated data disk, so that logs cannot fill the root file system".to_owned());
        let value = disk.mount.display().to_string();
        report.add(Disk, &format!("mount point of {path}"), Warn.unless(own), value, "not /", fix);
        if disk.is_foreign {
            let fix = Fix::Manual(format!("kqd does not take over Kafka's data: set {setting} to an empty directory"));
            report.add(Disk, &format!("owner of {path}"), Fail, "Apache Kafka", "kqd, or empty", fix);
        } else if let (Some(id), Some(other)) = (disk.node, &disk.cluster) {
            let well = id == node.id && cluster.is_none_or(|cluster| cluster == other);
            let fix = Fix::Manual(format!(
                "{path} belongs to another node or cluster: use another directory, or correct the node id"
            ));
            let want = format!("node {} of {}", node.id, cluster.unwrap_or(other));
            report.add(
                Disk,
                &format!("owner of {path}"),
                Fail.unless(well),
                format!("node {id} of {other}"),
                &want,
                fix,
            );
        }
    }
}

fn clock(report: &mut HostReport<'_>, seen: &HostFacts, ahead_us: i64, of: usize) {
    use Category::Time;
    let fix = Fix::Manual("install chrony, or run `timedatectl set-ntp true`".to_owned());
    let kept = seen.inspection.clock_kept.map_or("unknown", |kept| if kept { "yes" } else { "no" });
    report.add(Time, "clock synchronization", Verdict::Warn.unless(kept != "no"), kept, "yes", fix.clone());
    if of > 1 {
        let off = seen.clock.us - ahead_us;
        // Subtract the measurement error, so that network delay alone cannot fail the check.
        let sure_ms = (off.abs() - seen.clock.error_us).max(0) / 1_000;
        let value = format!("{:+.1} ms ± {:.1}", off as f64 / 1e3, seen.clock.error_us as f64 / 1e3);
        let verdict = Verdict::Fail.unless(sure_ms <= SKEW_MAX_MS);
        report.add(Time, "clock skew", verdict, value, "at most 500 ms", fix);
    }
}

/// systemd may run only programs with the labels of `/opt` and `/usr`, and append only to files with that of logs.
fn selinux(report: &mut HostReport<'_>, seen: &HostFacts, topology: &Topology) {
    if !seen.inspection.selinux || !seen.systemd {
        return;
    }
    let program = &topology.global.deploy_dir;
    let log = &topology.global.log_dir;
    let blocked = [
        (!program.starts_with("/opt") && !program.starts_with("/usr"))
            .then(|| format!("run kqd in {}", program.display())),
        (!log.starts_with("/var/log")).then(|| format!("open the log in {}", log.display())),
    ];
    let blocked: Vec<String> = blocked.into_iter().flatten().collect();
    let value = match blocked.is_empty() {
        true => "enforcing".to_owned(),
        false => format!("enforcing: systemd may be unable to {}", blocked.join(" or ")),
    };
    let fix =
        Fix::Manual("set deploy_dir below /opt and log_dir below /var/log, or set service = \"process\"".to_owned());
    report.add(Category::Os, "SELinux", Verdict::Warn.unless(blocked.is_empty()), value, "allows the unit", fix);
}

fn network(report: &mut HostReport<'_>, seen: &HostFacts, node: &Node, all: &[HostFacts], problems: &[Problem<'_>]) {
    use Category::{Net, Os, Port};
    use Verdict::{Fail, Warn};
    let is_own_name = |problem: &&Problem<'_>| problem.from.id == node.id && problem.connection_error().is_none();
    let wrong: Vec<&Problem<'_>> = problems.iter().filter(is_own_name).collect();
    let value = match wrong.is_empty() {
        true => "all".to_owned(),
        false => wrong.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
    };
    report.add(Net, "hostname resolution", Fail.unless(wrong.is_empty()), value, "all", Fix::Manual(advice(&wrong)));
    for (_, port) in node.ports() {
        let by = seen.peers.network.taken.iter().find(|(taken, _)| *taken == port).map(|(_, by)| by.as_str());
        let fix = Fix::Manual("stop the process that uses the port, or choose another port in the topology".to_owned());
        let check = format!("port {port} is free");
        report.add(Port, &check, Fail.unless(by.is_none()), by.unwrap_or("yes"), "yes, or used by kqd", fix);
        if all.len() < 2 {
            continue;
        }
        let is_closed = |problem: &&Problem<'_>| {
            (problem.to.id, problem.endpoint.bound_port) == (node.id, port) && problem.connection_error().is_some()
        };
        let closed: Vec<&Problem<'_>> = problems.iter().filter(is_closed).collect();
        let sources =
            closed.iter().filter_map(|it| Some(format!("not from {} ({})", it.from.host, it.connection_error()?)));
        let value =
            if closed.is_empty() { "from all nodes".to_owned() } else { sources.collect::<Vec<_>>().join(", ") };
        let fix = Fix::Manual(advice(&closed));
        let check = format!("port {port} is reachable");
        report.add(Port, &check, Fail.unless(closed.is_empty()), value, "from all nodes", fix);
    }
    let versions: Vec<&String> = all.iter().flat_map(|seen| &seen.inspection.versions).collect();
    if let [own, ..] = seen.inspection.versions.as_slice() {
        let same = versions.iter().all(|version| *version == own);
        let fix = Fix::Manual("run `kq cluster upgrade` to put all nodes on one version".to_owned());
        report.add(Os, "kqd version", Warn.unless(same), own, "same on all nodes", fix);
    }
}

/// Returns the median, so that one wrong clock does not make the others look wrong.
fn median(values: impl Iterator<Item = i64>) -> i64 {
    let mut values: Vec<i64> = values.collect();
    values.sort_unstable();
    values.get(values.len() / 2).copied().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::inspect::{Disk, HostInspection};
    use crate::agent::zookeeper::EnsembleInspection;
    use crate::check::collect::ClockOffset;
    use kq_client::procedures::znodes::Owner;
    use std::path::Path;
    use std::time::Duration;

    fn seen(host: &str, clock: ClockOffset) -> HostFacts {
        let found = HostInspection { memory_bytes: 1 << 30, ..HostInspection::default() };
        HostFacts {
            host: host.into(),
            connect_time: Duration::ZERO,
            inspection: found,
            missing_dirs: Ok(Vec::new()),
            open_dirs: Vec::new(),
            systemd: true,
            clock,
            peers: View::default(),
            zookeeper: None,
            remote_store: None,
        }
    }

    #[test]
    fn clock_skew_is_distinguished_from_network_delay() {
        let text = "[cluster]\nname = \"t\"\n[[nodes]]\nid = 1\nhost = \"a\"\n[[nodes]]\nid = 2\nhost = \"b\"\n\
                    [[nodes]]\nid = 3\nhost = \"c\"\n[[nodes]]\nid = 4\nhost = \"d\"\n";
        let topology = Topology::read(Path::new("cluster.toml"), text).unwrap();
        let clocks = [(1_000, 100), (0, 100), (900_000, 100), (-900_000, 800_000)];
        let all: Vec<HostFacts> = ["a", "b", "c", "d"]
            .iter()
            .zip(clocks)
            .map(|(host, (us, error_us))| seen(host, ClockOffset { us, error_us }))
            .collect();
        let rows = evaluate(&topology, &all);
        let failed: Vec<(&str, &str)> = rows
            .iter()
            .filter(|row| row.verdict == Verdict::Fail)
            .map(|row| (row.node.as_str(), row.value.as_str()))
            .collect();
        assert_eq!(failed, [("c", "+899.0 ms ± 0.1")]);
    }

    #[test]
    fn the_ensemble_must_fit_the_hosts_data() {
        let text =
            "[cluster]\nname = \"t\"\n[server]\n\"zookeeper.connect\" = \"z\"\n[[nodes]]\nid = 1\nhost = \"a\"\n";
        let topology = Topology::read(Path::new("cluster.toml"), text).unwrap();
        let verdicts = |owner: Owner, on_disk: Option<&str>, registered: &str, unreachable: &[String]| {
            let mut facts = seen("a", ClockOffset::default());
            facts.inspection.disks.push(Disk { cluster: on_disk.map(str::to_owned), ..Disk::default() });
            let brokers = vec![(1, registered.to_owned())];
            let unreachable = unreachable.to_vec();
            facts.zookeeper = Some(EnsembleInspection { unreachable, owner: Ok(owner), brokers });
            let rows = evaluate(&topology, &[facts]);
            let rows = rows.iter().filter(|row| row.check.contains("ZooKeeper"));
            rows.map(|row| row.verdict.as_str()).collect::<Vec<_>>().join(" ")
        };
        let cluster = || Owner::Cluster("x".to_owned());
        assert_eq!(verdicts(cluster(), Some("x"), "a:9092", &[]), "pass pass pass");
        assert_eq!(verdicts(cluster(), Some("y"), "a:9092", &[]), "pass fail pass");
        assert_eq!(verdicts(cluster(), None, "b:9092", &[]), "pass warn warn");
        assert_eq!(verdicts(Owner::Unused, None, "a:9092", &["z:2181".to_owned()]), "warn pass pass");
        assert_eq!(verdicts(Owner::Unused, Some("x"), "a:9092", &[]), "pass fail pass");
        assert_eq!(verdicts(Owner::Kafka, None, "a:9092", &[]), "pass fail pass");
    }

    #[test]
    fn all_nodes_need_the_same_usable_store() {
        let text = "[cluster]\nname = \"t\"\n[remote_storage]\nurl = \"s3://one\"\n[[nodes]]\nid = 1\nhost = \"a\"\n\
                    [[nodes]]\nid = 2\nhost = \"b\"\nserver = { \"remote.log.storage.url\" = \"s3://two\" }\n";
        let topology = Topology::read(Path::new("cluster.toml"), text).unwrap();
        let mut all = vec![seen("a", ClockOffset::default()), seen("b", ClockOffset::default())];
        all[0].remote_store = Some(Err("access denied".into()));
        all[1].remote_store = Some(Ok(()));
        let rows = evaluate(&topology, &all);
        let failed = rows.iter().filter(|row| row.verdict == Verdict::Fail);
        let failed: Vec<(&str, &str)> = failed.map(|row| (row.node.as_str(), row.value.as_str())).collect();
        assert_eq!(failed, [("a", "access denied"), ("b", "s3://two")]);
    }

    #[test]
    fn enforcing_selinux_is_a_warning_outside_the_system_directories() {
        let verdict = |global: &str| {
            let text = format!("[cluster]\nname = 't'\n[global]\n{global}\n[[nodes]]\nid = 1\nhost = 'a'\n");
            let mut facts = seen("a", ClockOffset::default());
            facts.inspection.selinux = true;
            let rows = evaluate(&Topology::read(Path::new("cluster.toml"), &text).unwrap(), &[facts]);
            rows.iter().find(|row| row.check == "SELinux").unwrap().verdict.as_str()
        };
        assert_eq!(["", "deploy_dir = '/root/kq'", "log_dir = '/opt/kq/logs'"].map(verdict), ["pass", "warn", "warn"]);
    }
}
