//! The test network: one namespace per host, connected to one bridge.

use crate::private::run;

pub const BRIDGE: &str = "kqbridge";

/// The IP address of host `id`. Ids start at 1.
pub fn address(id: i32) -> String {
    format!("10.77.0.{}", 101 + id)
}

pub fn netns(id: i32) -> String {
    format!("host{id}")
}

/// Creates the bridge and gives the test process an address on it.
pub fn bridge() -> Result<(), String> {
    run("ip", &["link", "add", "name", BRIDGE, "type", "bridge"])?;
    run("ip", &["addr", "add", "10.77.0.1/24", "dev", BRIDGE])?;
    run("ip", &["link", "set", "dev", BRIDGE, "up"])
}

/// Creates a host's namespace and connects it to the bridge.
pub fn wire(id: i32) -> Result<(), String> {
    let netns = netns(id);
    let veth = format!("port{id}");
    let own = format!("{}/24", address(id));
    run("ip", &["netns", "add", &netns])?;
    run("ip", &["link", "add", "name", &veth, "type", "veth", "peer", "name", "eth0", "netns", &netns])?;
    run("ip", &["link", "set", "dev", &veth, "master", BRIDGE, "up"])?;
    run("ip", &["-n", &netns, "addr", "add", &own, "dev", "eth0"])?;
    run("ip", &["-n", &netns, "link", "set", "dev", "eth0", "up"])?;
    run("ip", &["-n", &netns, "link", "set", "dev", "lo", "up"])
}
