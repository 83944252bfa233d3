//! A real three-node ZooKeeper ensemble (Debian's package) on the first three test machines.

use crate::installed::installed;
use crate::net::{address, netns};
use crate::stage::Stage;
use crate::zookeeper_server::Server;
use std::fs;
use std::path::Path;

const PORT: u16 = 2181;
/// The ids of the machines that run a server.
const SERVERS: [i32; 3] = [1, 2, 3];
const SETTINGS: [&str; 4] = ["syncLimit=40", "maxSessionTimeout=6000", "maxClientCnxns=0", "forceSync=no"];

/// The running servers, which are killed on drop. They share only the network with their machines, so they survive a
/// simulated reboot and are not among the machines' processes.
pub struct Ensemble {
    pub servers: [Server; 3],
}

impl Ensemble {
    /// The value of `zookeeper.connect`: addresses and ports, without a chroot.
    pub fn connect(&self) -> String {
        self.servers.each_ref().map(|server| server.address.as_str()).join(",")
    }
}

/// Starts an empty ensemble and waits until every server serves requests.
pub fn start(stage: &Stage) -> Ensemble {
    assert!(stage.machines.len() >= SERVERS.len(), "the ensemble needs three machines");
    let mut servers = SERVERS.map(|id| {
        let mut settings = vec![format!("myid={id}")];
        settings.extend(SETTINGS.map(String::from));
        settings.extend(SERVERS.map(|member| format!("server.{member}={}:2888:3888", address(member))));
        launch(stage, id, &stage.home.join(format!("zookeeper-{id}")), &settings)
    });
    servers.iter_mut().for_each(Server::wait);
    Ensemble { servers }
}

/// Starts a single server of ZooKeeper 3.4, at the address of the ensemble's first server.
pub fn start_old(stage: &Stage) -> Server {
    let dir = stage.home.join("zookeeper-old");
    let jar = format!("{}/zookeeper/zookeeper-3.4.10.jar", installed("KQ_CACHE"));
    fs::create_dir(&dir).expect("a directory");
    fs::copy(jar, dir.join("zookeeper.jar")).expect("the jar that tests/run fetches");

    let mut server = launch(stage, SERVERS[0], &dir, &[]);
    server.wait();
    server
}

/// Writes a cluster.toml for cluster `prod` on the first three machines, with these flags of `kq cluster init`.
pub fn topology(stage: &Stage, ensemble: &Ensemble, flags: &[&str]) {
    crate::secure::init(stage, &[&["--zookeeper", &format!("{}/prod", ensemble.connect())], flags].concat());
}

fn launch(stage: &Stage, machine: i32, dir: &Path, settings: &[String]) -> Server {
    let mut bash = stage.command("ip");
    bash.args(["netns", "exec", &netns(machine), "bash"]);
    Server::launch(bash, dir, &address(machine), PORT, settings)
}
