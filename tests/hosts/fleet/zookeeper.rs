//! A real three-node ZooKeeper ensemble (Debian's package) on the first three test machines.

use crate::net::{address, netns};
use crate::stage::{HANG, Stage};
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Child;
use std::time::{Duration, Instant};

const JAR: &str = "/usr/share/java/zookeeper.jar";
const PORT: u16 = 2181;
/// The ids of the machines that run a server.
const SERVERS: [i32; 3] = [1, 2, 3];
/// Options for a small JVM that starts quickly.
const JVM: [&str; 4] = ["-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"];

/// The running servers, which are killed on drop. They share only the network with their machines, so they survive a
/// simulated reboot and are not among the machines' processes.
pub struct Ensemble {
    servers: Vec<Child>,
}

impl Ensemble {
    /// The value of `zookeeper.connect`: addresses and ports, without a chroot.
    pub fn connect(&self) -> String {
        let servers = SERVERS.iter().take(self.servers.len());
        servers.map(|id| format!("{}:{PORT}", address(*id))).collect::<Vec<_>>().join(",")
    }
}

impl Drop for Ensemble {
    fn drop(&mut self) {
        for server in &mut self.servers {
            let _ = server.kill();
            let _ = server.wait();
        }
    }
}

/// Starts an empty ensemble and waits until every server serves requests.
pub fn start(stage: &Stage) -> Ensemble {
    assert!(Path::new(JAR).exists(), "{JAR} is missing (hint: apt-get install zookeeper, as tests/run does)");
    assert!(stage.machines.len() >= SERVERS.len(), "the ensemble needs three machines");
    let members = SERVERS.map(|id| format!("server.{id}={}:2888:3888\n", address(id))).concat();
    let mut ensemble = Ensemble { servers: Vec::new() };
    for id in SERVERS {
        let dir = stage.home.join(format!("zookeeper-{id}"));
        fs::create_dir(&dir).expect("a data directory");
        fs::write(dir.join("myid"), id.to_string()).expect("myid");
        let config = format!(
            "tickTime=250\ninitLimit=80\nsyncLimit=40\nmaxSessionTimeout=6000\nmaxClientCnxns=0\nforceSync=no\n\
             preAllocSize=1024\nadmin.enableServer=false\nclientPort={PORT}\ndataDir={}\n{members}",
            dir.display()
        );
        fs::write(dir.join("zoo.cfg"), config).expect("zoo.cfg");
        let log = fs::File::create(dir.join("output")).expect("a log");
        let mut java = stage.command("ip");
        java.args(["netns", "exec", &netns(id), "java"]).args(JVM);
        java.args(["-cp", JAR, "org.apache.zookeeper.server.quorum.QuorumPeerMain"]).arg(dir.join("zoo.cfg"));
        java.stdout(log.try_clone().expect("a log")).stderr(log);
        ensemble.servers.push(java.spawn().expect("start ZooKeeper"));
    }
    let deadline = Instant::now() + HANG;
    for (id, server) in SERVERS.into_iter().zip(&mut ensemble.servers) {
        while !status(id).contains("Mode:") {
            let output = || fs::read_to_string(stage.home.join(format!("zookeeper-{id}/output"))).unwrap_or_default();
            let is_running = matches!(server.try_wait(), Ok(None));
            assert!(is_running && Instant::now() < deadline, "ZooKeeper on kq{id} does not serve:\n{}", output());
            std::thread::sleep(Duration::from_millis(50));
        }
    }
    ensemble
}

/// Writes a cluster.toml for cluster `prod` on the first `machines` machines, with their ids and addresses.
pub fn topology(stage: &Stage, ensemble: &Ensemble, machines: usize) {
    let replicas = machines.min(3);
    let mut text = format!(
        "# The test cluster.\n[cluster]\nname = \"prod\"\n\n[server]\n\"zookeeper.connect\" = \"{}\"\n\
         \"default.replication.factor\" = {replicas}\n\"min.insync.replicas\" = {}\n",
        ensemble.connect(),
        replicas.max(2) - 1
    );
    for machine in &stage.machines[..machines] {
        let (id, host) = (machine.id, &machine.name);
        text += &format!("\n[[nodes]]\nid = {id}\nhost = \"{host}\"\naddress = \"{}\"\n", address(id));
    }
    stage.write("cluster.toml", &text);
}

/// The response of the server on machine `id` to the `srvr` command. Empty if it does not respond.
pub fn status(id: i32) -> String {
    let mut response = String::new();
    if let Ok(mut stream) = TcpStream::connect((address(id), PORT)) {
        // A server that is still starting may accept the command and never respond.
        stream.set_read_timeout(Some(Duration::from_millis(500))).expect("a timeout");
        let _ = stream.write_all(b"srvr").and_then(|()| stream.read_to_string(&mut response));
    }
    response
}
