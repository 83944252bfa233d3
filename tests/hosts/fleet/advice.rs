//! Hosts as beginners set them up: clones, a firewall, reboots and new addresses. Each story follows kq's advice.

use crate::Story;
use crate::cluster::pids;
use crate::faults::on;
use crate::first_hour::{advised_command, shell};
use crate::net::{BRIDGE, address, netns};
use crate::private::run;
use crate::rolling::eventually;
use crate::stage::{CommandOutput, Stage};
use std::fs;

pub const STORIES: &[Story] = &[("advice_network", 3, network), ("advice_reboot", 3, reboot), ("advice_ipv6", 3, ipv6)];

const CHECK: &str = "kq cluster check --category net,port";
const HEALTHY: &str = "kq cluster health -C prod --exit-when-healthy --timeout 60s";

fn distribute(stage: &Stage, flags: &str) {
    shell(stage, &format!("kq cluster init --hosts kq1,kq2,kq3 {flags} && kq dist")).exits_with(0);
}

/// Does what advice such as "in /etc/hosts on A, B, write `ADDRESS NAME` and remove…" says.
#[track_caller]
fn edit_hosts_files(stage: &Stage, output: &CommandOutput) {
    let advice = output.stderr.split_once("in /etc/hosts on ").unwrap_or_else(|| panic!("{}", output.stderr)).1;
    let (hosts, rest) = advice.split_once(", write ").expect("the entries");
    let entries: Vec<&str> = rest.split(" and remove").next().expect("a list").split('`').skip(1).step_by(2).collect();
    for machine in stage.machines.iter().filter(|machine| hosts.contains(&machine.name)) {
        let is_replaced = |line: &&str| entries.iter().any(|entry| entry.split(' ').nth(1) == line.split(' ').nth(1));
        let text = machine.read("/etc/hosts");
        let lines: Vec<&str> = text.lines().filter(|line| !is_replaced(line)).chain(entries.iter().copied()).collect();
        fs::write(machine.path("/etc/hosts"), lines.join("\n") + "\n").expect("the names");
    }
}

fn network(stage: &mut Stage) {
    distribute(stage, "");
    // The machines are clones of the first one.
    for machine in &stage.machines {
        let text = machine.read("/etc/hosts").replace(&format!("{} kq1", address(1)), "127.0.1.1 kq1");
        fs::write(machine.path("/etc/hosts"), text).expect("the names");
    }
    shell(stage, CHECK).exits_with(3).prints("127.0.1.1");
    let refused = shell(stage, "kq cluster start").exits_with(3).prints("on kq2, kq1 leads to the loopback address");
    assert_eq!(pids(stage), [0; 3]);
    edit_hosts_files(stage, &refused);

    on(stage, "kq2", "ufw allow 22/tcp && ufw --force enable");
    let checked = shell(stage, CHECK).exits_with(3);
    let refused = shell(stage, "kq cluster start").exits_with(3).prints("kq1 cannot connect to kq2:9093");
    assert_eq!(advised_command(&checked, "kq xcall"), advised_command(&refused, "kq xcall"));
    shell(stage, advised_command(&refused, "kq xcall")).exits_with(0);
    shell(stage, CHECK).exits_with(0);
    shell(stage, "kq cluster start prod").exits_with(0).prints("kq cluster enable");

    // The port closes again while the cluster is running.
    on(stage, "kq2", "ufw insert 1 deny 9092/tcp");
    let checked = shell(stage, advised_command(&shell(stage, "kq doctor -C prod").exits_with(3), "kq cluster"));
    checked.exits_with(3).prints("kq xcall -N kq2 --sudo 'ufw allow");
    on(stage, "kq2", "ufw --force disable");

    // kq3 gets another address at its next boot. Only the operator's machine knows that.
    let old = address(3);
    let new = address(50);
    for (verb, address) in [("del", &old), ("add", &new)] {
        run("ip", &["-n", &netns(3), "addr", verb, &format!("{address}/24"), "dev", "eth0"]).expect("an address");
    }
    for file in ["ssh_config", "hosts"] {
        stage.edit(file, &old, &new);
    }
    on(stage, "kq3", "pkill -9 -f '[k]q --|[k]qd '; true");
    stage.close_ssh_connections();
    let health = || shell(stage, "kq cluster health -C prod");
    eventually("health misses kq3", || health().stderr.contains("down: broker 3"));
    let unhealthy = health();
    let start = advised_command(&unhealthy, "kq cluster start");
    edit_hosts_files(stage, &shell(stage, start).exits_with(3).prints(&format!("`{new} kq3`")));
    shell(stage, start).exits_with(0);
    shell(stage, HEALTHY).exits_with(0);
}

fn reboot(stage: &mut Stage) {
    distribute(stage, "--secure");
    let set_link = |stage: &Stage, id: i32, state: &str| {
        stage.close_ssh_connections();
        run("ip", &["link", "set", "dev", &format!("port{id}"), state]).expect("a link");
    };
    shell(stage, "kq cluster start && kq topic create -C prod --topic first && kq profile use prod").exits_with(0);
    shell(stage, "echo one | kq produce first").exits_with(0);
    stage.machines.iter_mut().for_each(|machine| machine.reboot());
    stage.close_ssh_connections();

    let start = "kq cluster start -C prod";
    for command in ["kq cluster health", "kq doctor", "kq topic list"] {
        assert_eq!(advised_command(&shell(stage, command), "kq cluster"), start, "{command}");
    }
    set_link(stage, 2, "down");
    set_link(stage, 3, "down");
    shell(stage, &format!("{start} --connect-timeout 1s")).exits_with(4);
    set_link(stage, 2, "up");
    shell(stage, &format!("{start} --connect-timeout 2s -N kq3")).exits_with(4);
    let partial = shell(stage, &format!("{start} --connect-timeout 2s")).exits_with(0).prints("was not started on kq3");
    shell(stage, "echo two | kq produce first").exits_with(0);
    set_link(stage, 3, "up");
    shell(stage, advised_command(&partial, "kq cluster start")).exits_with(0);
    assert_eq!(shell(stage, "kq consume first --from-beginning -e").exits_with(0).stdout, "one\ntwo\n");

    // Elsewhere, the current profile selects the cluster, but not for destroy.
    let elsewhere = |line: &str| shell(stage, &format!("mkdir -p other && cd other && {line}"));
    elsewhere("kq cluster status").exits_with(0).prints("using cluster prod, the current profile");
    elsewhere("kq cluster list -o tsv").exits_with(0).prints("prod\ttrue\tkq1,kq2,kq3");
    elsewhere("KQ_BOOTSTRAP_SERVER=127.0.0.1:1 kq cluster stop").exits_with(2);
    elsewhere("kq cluster destroy --yes-name prod").exits_with(2).prints("-C NAME");
    elsewhere("kq cluster destroy prod --yes-name prod").exits_with(0);
}

fn ipv6(stage: &mut Stage) {
    run("ip", &["addr", "add", "fd77::100/64", "dev", BRIDGE, "nodad"]).expect("an address");
    for id in 1..=3 {
        run("ip", &["-n", &netns(id), "addr", "add", &format!("fd77::{id}/64"), "dev", "eth0", "nodad"])
            .expect("an address");
    }
    stage.run("cluster init --hosts fd77::1,[fd77::2],root@fd77::3 --secure").exits_with(0);
    stage.run("cluster check --category net,port").exits_with(0);
    stage.run("dist").exits_with(0);
    stage.run("cluster start").exits_with(0).prints("running at [fd77::1]:9092,[fd77::2]:9092,[fd77::3]:9092");
    shell(stage, "kq topic create -C prod first && echo one | kq produce -C prod first").exits_with(0);
    stage.run("cluster restart --rolling -N [fd77::2]").exits_with(0);
    assert_eq!(stage.run("consume -C prod first --from-beginning -e").exits_with(0).stdout, "one\n");
    stage.run("doctor -C prod").exits_with(0);

    // All hosts get new addresses, and the certificates and the profile follow.
    stage.close_ssh_connections();
    for id in 1..=3 {
        run("ip", &["-n", &netns(id), "addr", "add", &format!("fd77::a{id}/64"), "dev", "eth0", "nodad"])
            .expect("an address");
    }
    stage.edit("cluster.toml", "fd77::", "fd77::a");
    shell(stage, &runbook("Change the hosts' addresses")).exits_with(0);
    stage.run("profile list").exits_with(0).prints("[fd77::a1]:9092");
    assert_eq!(stage.run("consume -C prod first --from-beginning -e").exits_with(0).stdout, "one\n");

    // The operator's machine is lost, with the only copy of the secrets.
    shell(stage, "rm -r cluster.toml prod-secrets config").exits_with(0);
    let commands =
        runbook("Replace a lost operator's machine").replace("kq1:", "[fd77::a1]:").replace("kq1", "fd77::a1");
    let commands = commands.replace("ssh ", "ssh -F ssh_config ").replace("sudo ", "");
    // The story `secure_new_ca` covers the rest of the rotation.
    let (recovery, _) = commands.split_once("kq cluster rotate-ca reissue").expect("the last step");
    shell(stage, recovery).exits_with(0);
    assert_eq!(stage.run("consume first --from-beginning -e").exits_with(0).stdout, "one\n");
}

/// The code blocks of a section of the runbooks, as a script that stops at its first failure.
fn runbook(heading: &str) -> String {
    let mut sections = include_str!("../../../docs/runbooks.md").split("\n## ");
    let section = sections.find(|section| section.starts_with(heading)).expect("the runbook");
    let commands: String = section.split("```").filter_map(|block| block.strip_prefix("sh\n")).collect();
    format!("set -e\n{commands}")
}
