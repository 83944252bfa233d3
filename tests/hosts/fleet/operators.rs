//! Several operators of one cluster, several clusters of one operator, and a topology that differs from the hosts.

use crate::Story;
use crate::cluster::topology;
use crate::faults::on;
use crate::net::address;
use crate::programs::kq_path;
use crate::scale::three_of_four;
use crate::stage::{CommandOutput, Stage};
use std::fs;

pub const STORIES: &[Story] =
    &[("operators_share", 4, share), ("operators_same_name", 2, same_name), ("operators_data_dirs", 3, data_dirs)];

/// Runs `kq` as another operator, whose directory is `name`.
fn other(stage: &Stage, name: &str, line: &str) -> CommandOutput {
    let home = stage.home.join(name);
    fs::create_dir_all(&home).expect("a home");
    let mut kq = stage.command(kq_path());
    CommandOutput::run(kq.current_dir(&home).env("KQ_CONFIG_HOME", home.join("config")).args(line.split(' ')))
}

/// The CA's key and the admin's password are on no host, so operators hand them to each other.
fn copy_secrets(stage: &Stage, operator: &str) {
    CommandOutput::run(stage.command("cp").args(["-r", "prod-secrets", operator])).exits_with(0);
}

fn share(stage: &mut Stage) {
    three_of_four(stage);
    stage.edit("cluster.toml", "[server]\n", "[server]\n\"delegation.token.secret.key\" = \"swordfish\"\n");
    stage.run("cluster deploy --start").exits_with(0);
    fs::create_dir(stage.home.join("copy")).expect("a home");
    stage.write("copy/cluster.toml", &stage.read("cluster.toml"));
    copy_secrets(stage, "copy");
    stage.run("cluster stop -N kq3").exits_with(0);
    stage.run(&format!("cluster replace kq3 kq4 -y --address {}", address(4))).exits_with(0);
    for command in
        ["start", "start -N kq3", "start -x kq1,kq2", "status", "apply", "recover -y", "destroy --yes-name prod"]
    {
        other(stage, "copy", &format!("cluster {command}"))
            .exits_with(3)
            .prints("+host = \"kq4\"")
            .prints("cluster pull");
    }
    other(stage, "copy", "dist").exits_with(3).prints("node 3 on kq3, which has left");
    assert_eq!(stage.machines[2].processes("bin/kqd"), []);
    // The replaced host leads to the current revision. The file keeps its comments and its secret.
    other(stage, "copy", "cluster pull kq3").exits_with(0).prints("revision 2,");
    assert_eq!(stage.read("copy/cluster.toml"), stage.read("cluster.toml"));

    other(stage, "new", "cluster pull kq1").exits_with(0).prints("--with-secrets");
    for text in [stage.read("new/cluster.toml"), stage.machines[3].read("/opt/kq/config/topology.json")] {
        assert!(text.contains("kq4") && !text.contains("swordfish"), "{text}");
    }
    other(stage, "new", "cluster apply").exits_with(2).prints("the value of delegation.token.secret.key is missing");
    other(stage, "new", "cluster pull kq1 --with-secrets").exits_with(0);
    copy_secrets(stage, "new");
    other(stage, "new", "cluster start").exits_with(0);
    other(stage, "new", "topic create -C prod orders").exits_with(0);

    // Two operators edit the same revision, and the second loses nothing.
    stage.edit("new/cluster.toml", "[server]\n", "[server]\n\"message.max.bytes\" = 2000000\n");
    stage.edit("cluster.toml", "[server]\n", "[server]\n\"num.partitions\" = 7\n");
    other(stage, "new", "cluster apply").exits_with(0);
    stage.run("cluster apply").exits_with(3).prints("based on an earlier revision").prints("2000000");
    stage.run("cluster pull kq2").exits_with(0).prints("cluster.toml.before-pull-1");
    assert!(stage.read("cluster.toml.before-pull-1").contains("num.partitions"));
    stage.run("cluster apply").exits_with(0).prints("no restart needed");
    other(stage, "copy", "cluster apply --force-topology").exits_with(0).prints("message.max.bytes: removed");
    stage.run("cluster stop").exits_with(3).prints("revision 4,");

    // A machine that has never seen the cluster learns from the hosts that it existed.
    other(stage, "copy", "cluster stop").exits_with(0);
    ["kq1", "kq2", "kq4"].iter().for_each(|host| on(stage, host, "rm -r /var/lib/kq/*"));
    other(stage, "last", "cluster pull kq4").exits_with(0);
    copy_secrets(stage, "last");
    other(stage, "last", "cluster start").exits_with(3).prints("could form a new, empty cluster");
}

fn same_name(stage: &mut Stage) {
    for (id, profile) in [(1, "prod"), (2, "prod-2")] {
        let node = format!("[[nodes]]\nid = 1\nhost = \"kq{id}\"\naddress = \"{}\"\n", address(id));
        stage.write(&format!("{id}.toml"), &format!("[cluster]\nname = \"prod\"\n{node}"));
        stage
            .run(&format!("cluster deploy --start --topology {id}.toml"))
            .exits_with(0)
            .prints(&format!("-C {profile} "));
        stage.run(&format!("topic create -C {profile} on-kq{id} --wait")).exits_with(0);
    }

    // The profile follows an edit only once a broker runs with it, whatever else the file has by then.
    stage.edit("2.toml", "[[nodes]]", "[global]\nschema_registry_port = 8081\n[[nodes]]");
    stage.run("cluster apply -C prod-2 --no-restart").exits_with(0);
    stage.run("cluster start -C prod-2").exits_with(0).prints("Plan: [cluster prod (profile prod-2)] start");
    assert!(!stage.read("config/profiles.toml").contains("schema.registry.url"));
    stage.edit("2.toml", "8081", "8082");
    stage.run("cluster restart -C prod-2").exits_with(0);
    stage.edit("2.toml", "8082", "8081");
    assert!(stage.read("config/profiles.toml").contains(&format!("http://{}:8081", address(2))));

    stage.run("cluster pull kq2 --topology 1.toml").exits_with(3).prints("does not describe the cluster on kq2");
    let second = stage.read("2.toml");
    stage.write("2.toml", &stage.read("1.toml"));
    stage.run("cluster destroy -C prod-2 --yes-name prod").exits_with(3).prints("lists other hosts");
    stage.write("2.toml", &second);
    stage.run("cluster destroy -C prod-2 --yes-name prod").exits_with(0);
    stage.link_agents();
    stage.run("topic list -C prod").exits_with(0).prints("on-kq1");
    let id = stage.machines[0].read("/var/lib/kq/meta.properties");
    let id = id.lines().find_map(|line| line.strip_prefix("cluster.id=")).expect("a cluster ID");
    assert!(stage.read("config/clusters/prod.id.json").contains(id));
}

fn data_dirs(stage: &mut Stage) {
    topology(stage);
    stage.write("records", "one\n");
    for line in ["cluster deploy --start", "topic create -C prod orders", "produce -C prod orders --file records"] {
        stage.run(line).exits_with(0);
    }
    let deployed = stage.read("cluster.toml");
    for (old, new, line, reason) in [
        ("/opt/kq", "/srv/kq", "cluster status", "cluster prod is deployed in /opt/kq"),
        ("/kq\"", "/other\"", "cluster deploy", "cluster prod is deployed in /opt/kq"),
        ("[server]\n", "[server]\n'zookeeper.connect' = 'kq1:2181'\n", "dist", "metadata cannot move"),
        ("id = 3\n", "id = 3\nroles = ['broker']\n", "cluster apply", "node 3 is a voter"),
        ("id = 3\n", "id = 3\nroles = ['controller']\n", "dist", "node 3 has replicas"),
    ] {
        // Two brokers must be enough for the file.
        stage.write("cluster.toml", &deployed.replace(old, new).replace("factor\" = 3", "factor\" = 2"));
        stage.run(line).exits_with(3).prints(reason);
    }
    stage.write("cluster.toml", &deployed.replace("/var/lib/kq", "/data/kq"));
    let expect = |line: &str, code: i32, text: &str| {
        let output = stage.run(line).exits_with(code).prints(text);
        assert!(
            !["cluster recover", "cluster destroy"].iter().any(|command| output.stderr.contains(command)),
            "{line}"
        );
    };
    expect("cluster start", 0, "(log.dirs on kq1, kq2, kq3); `kq cluster apply` deploys them");
    expect("cluster status", 0, "has changes that the hosts lack");
    for line in ["cluster apply", "cluster deploy --start", "dist"] {
        expect(line, 3, "/var/lib/kq contains partitions but is no longer listed");
    }
    expect("cluster stop", 0, "stopped cleanly");
    stage.machines.iter().for_each(|machine| on(stage, &machine.name, "mkdir -p /data && mv /var/lib/kq /data"));
    expect("cluster start", 1, "run `kq cluster apply` first");
    expect("cluster apply", 0, "changed log.dirs");
    expect("cluster start", 0, "is running at");
    expect("consume -C prod orders --from-beginning -e", 0, "one\n");
}
