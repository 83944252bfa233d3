//! Clusters on three racks: the choice of voters, restarts by rack, and the loss of a rack.

use crate::Story;
use crate::cluster::pids;
use crate::faults::on;
use crate::first_hour::shell;
use crate::load::Load;
use crate::net::address;
use crate::private::run;
use crate::release::{OWN, next, pack, pack_next};
use crate::rolling::{eventually, leaders, on_terminal};
use crate::scale::{rows, voters};
use crate::stage::Stage;
use std::net::TcpStream;
use std::time::{Duration, Instant};

pub const STORIES: &[Story] =
    &[("racks_restart", 6, restart), ("racks_jump_host", 5, jump_host), ("soak_racks", 24, twenty_four_hosts)];

/// Writes the topology of the first `count` machines, on the racks a, b and c in turn.
fn topology(stage: &Stage, count: i32) {
    stage.run(&format!("cluster init --hosts kq[1-{count}] --template multi-rack")).exits_with(0);
    for id in 1..=count {
        let host = format!("host = \"kq{id}\"\n");
        stage.edit("cluster.toml", &host, &format!("{host}address = \"{}\"\n", address(id)));
    }
    // So many brokers on a few cores would miss the default.
    stage.edit("cluster.toml", "\n[server]\n", "\n[server]\n\"controller.quorum.fetch.timeout.ms\" = 2000\n");
}

fn restart(stage: &mut Stage) {
    topology(stage, 6);
    on_terminal(stage, "cluster deploy --start", "").exits_with(0).prints("- kq[1-6]");
    assert_eq!(voters(stage), 5);
    stage.run("topic create -C prod orders -p 12").exits_with(0);
    stage.run("topic create -C prod single -p 1 -r 1").exits_with(0);

    // A topic that cannot spare a replica stops the run before its first rack.
    let before = pids(stage);
    stage.run("topic create -C prod pair -p 1 -r 2 --wait").exits_with(0);
    let refused = stage.run("cluster restart --by-rack").exits_with(3);
    refused.prints("partition pair-0 would keep fewer replicas").prints("kq topic alter TOPIC --replication-factor");
    assert_eq!(pids(stage), before);
    stage.run("topic delete -C prod pair -y").exits_with(0);

    stage.run("cluster restart --by-rack --dry-run").exits_with(0).prints("partition single-0 will be offline");

    // While a broker of rack b is down, rack a must not stop.
    stage.run("cluster stop -N kq2").exits_with(0);
    let blocked = stage.run("cluster restart --by-rack -N rack=a --wait 1s").exits_with(124);
    blocked.prints("would keep fewer in-sync replicas").prints("would keep 2 of 5 voters");
    assert_eq!((pids(stage)[0], pids(stage)[3]), (before[0], before[3]));

    stage.run("cluster restart --by-rack").exits_with(0).prints("Restart kqd (1/4)");
    assert!(pids(stage).iter().zip(&before).all(|(now, then)| now != then && *now > 0));
    on_terminal(stage, "cluster apply", "").exits_with(0).prints("Settings on kq[").prints("one host at a time");
    assert_eq!(stage.run("cluster apply --dry-run").exits_with(0).stderr.matches("Settings on").count(), 6);

    stage.run("cluster stop").exits_with(0);
    stage
        .run("cluster restart --by-rack --wait 1s")
        .exits_with(3)
        .prints("cannot check whether the cluster can do without");
    stage.run("cluster restart --by-rack --wait 1s --allow-unchecked --dry-run").exits_with(0).prints("not checked");

    // The limit leaves too few files for two sessions to each host.
    shell(stage, "ulimit -n 150 && kq cluster start").exits_with(0);
    assert!(leaders(stage).iter().all(|count| (2..=3).contains(count)), "{:?}", leaders(stage));
}

/// The jump host drops every connection beyond the first that has not logged in yet.
fn jump_host(stage: &mut Stage) {
    let options = "-o UsePAM=no -o StrictModes=no -o PidFile=none -o MaxStartups=1 -o LogLevel=VERBOSE";
    on(stage, "kq1", &format!("/usr/sbin/sshd -p 2222 -h /etc/ssh/kq_host_key -E /root/jump.log {options}"));
    stage.write("ssh_config", &format!("Host kq2 kq3 kq4 kq5\n  ProxyJump kq1:2222\n{}", stage.read("ssh_config")));

    // sshd detaches before it listens. The idle connection causes a drop even if kq's own logins do not overlap.
    let mut idle = None;
    eventually("the jump host listens", || {
        idle = TcpStream::connect((address(1), 2222)).ok();
        idle.is_some()
    });
    let log = stage.machines[0].path("/root/jump.log");
    let holder = std::thread::spawn(move || {
        let has_dropped = || std::fs::read_to_string(&log).is_ok_and(|text| text.contains("MaxStartups"));
        eventually("the jump host drops a connection", has_dropped);
        drop(idle);
    });
    stage.kq(&["xcall", "-N", "kq[2-5]", "--connect-timeout", "20s", "--", "echo ran >>/root/runs"]).exits_with(0);

    holder.join().expect("a dropped connection");
    for machine in &stage.machines[1..] {
        assert_eq!(machine.read("/root/runs"), "ran\n", "{}", machine.name);
    }

    // What another attempt cannot change is shown, and not tried again and again.
    let config = stage.read("ssh_config");
    for (options, reason) in [
        ("Host kq2\n  ProxyJump nobody@kq1:2222", "the jump host: nobody@"),
        ("Host kq2\n  ProxyCommand ssh -F ssh_config -q -oBatchMode=yes -p 2222 -W %h:%p nobody@kq1", "remove its -q"),
        ("Host kq2\n  Port 1", "the jump host: channel 0: open failed: connect failed: Connection refused"),
    ] {
        let logins = || stage.machines[0].read("/root/jump.log").matches("Connection from").count();
        stage.close_ssh_connections();
        stage.write("ssh_config", &format!("{options}\n{config}"));
        let before = logins();
        stage.run("xcall -N kq2 true").exits_with(4).prints(reason);
        assert!((1..=3).contains(&(logins() - before)), "{}", stage.machines[0].read("/root/jump.log"));
    }
}

/// Deploys three hosts, and scales out to 24. They are then restarted and upgraded by rack, and each rack loses its power.
fn twenty_four_hosts(stage: &mut Stage) {
    pack(stage);
    pack_next(stage);
    for version in [OWN, &next()] {
        stage.kq(&["install", version, "--mirror", "repo"]).exits_with(0);
    }
    topology(stage, 3);
    stage.kq(&["cluster", "deploy", OWN, "--start"]).exits_with(0);
    let bootstrap: Vec<String> = (1..=3).map(|id| format!("{}:9092", address(id))).collect();
    let loads = Load::start_with(stage, &bootstrap.join(","), "-p 48");

    let addresses: Vec<String> = (4..=24).map(address).collect();
    let scale_out = format!("cluster scale-out kq[4-24] --rack a,b,c --address {}", addresses.join(","));
    let upgrade = format!("cluster upgrade {} --by-rack -y", next());
    for command in [&scale_out, "cluster restart --by-rack", &upgrade] {
        let output = stage.run(command).exits_with(0);
        println!("  {}: {:?}", command.split(' ').nth(1).expect("a subcommand"), output.took);
    }
    assert_eq!(voters(stage), 5);

    for rack in 0..3 {
        lose_rack(stage, rack, &loads);
    }
    let brokers = rows(stage, &["broker", "list"]);
    assert!(brokers.as_array().expect("rows").iter().all(|broker| broker["demoted"].is_null()), "{brokers}");
    loads.into_iter().for_each(|load| load.check(stage));
}

/// Cuts a rack off, waits until every partition takes writes without it, and boots it again.
fn lose_rack(stage: &mut Stage, rack: usize, loads: &[Load]) {
    let hosts: Vec<usize> = (rack..stage.machines.len()).step_by(3).collect();
    let set_ports = |state: &str| {
        for host in &hosts {
            run("ip", &["link", "set", "dev", &format!("port{}", host + 1), state]).expect("a port");
        }
    };
    set_ports("down");
    let began = Instant::now();
    let survivor = format!("{}:9092", address((rack as i32 + 1) % 3 + 1));
    eventually("every partition has a leader outside the lost rack", || {
        std::thread::sleep(Duration::from_millis(500));
        let output = stage.kq(&["cluster", "health", "-C", "prod", "-b", &survivor, "--timeout", "5s", "-o", "json"]);
        let health = serde_json::from_str::<serde_json::Value>(&output.stdout).unwrap_or_default();
        let summary = &health["data"]["summary"][0];
        summary["fenced"].as_array().is_some_and(|fenced| fenced.len() == hosts.len()) && summary["leaderless"] == 0
    });
    println!("  rack {rack} was fenced after {:?}", began.elapsed());
    for load in loads {
        let before = load.acknowledged().len();
        eventually("the producers go on", || load.acknowledged().len() > before + 1_000);
    }

    set_ports("up");
    hosts.iter().for_each(|host| stage.machines[*host].reboot());
    stage.close_ssh_connections();
    stage.run("cluster start").exits_with(0);
}
