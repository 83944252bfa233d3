//! Checks that the ZooKeeper client is built with kq's replacements for `async-net` and `libgssapi`.
//!
//! A workspace that depends on kqd does not inherit its `[patch.crates-io]`. kq-connect names the replacements by path,
//! while kqd names the two crates as the client does. Their types are therefore the same only if the patches apply.

use std::any::TypeId;
use std::sync::Once;
use tracing::Level;

/// A warning, if the client opens its own connections.
pub fn check_sockets() -> Result<(), String> {
    let consequence = "cannot reach ZooKeeper while DNS is down, and tries the addresses of a name one after another";
    check::<async_net::TcpStream, kq_connect::async_net::TcpStream>("async-net", "daemon/sockets", consequence)
}

/// Logs the warning once. kqd checks its settings before it has a logger, and another program may have none.
pub fn warn(warning: &str) {
    static LOGGED: Once = Once::new();
    static PRINTED: Once = Once::new();
    if tracing::enabled!(Level::WARN) {
        LOGGED.call_once(|| tracing::warn!("{warning}"));
    } else {
        PRINTED.call_once(|| eprintln!("kqd: warning: {warning}"));
    }
}

/// An error, if the client would log in with the system's default ticket cache instead of the configured principal.
#[cfg(feature = "zookeeper-kerberos")]
pub fn check_kerberos() -> Result<(), String> {
    let consequence = "cannot log in to ZooKeeper with Kerberos";
    check::<libgssapi::error::Error, kq_connect::libgssapi::error::Error>("libgssapi", "daemon/gssapi", consequence)
}

fn check<OfClient: 'static, Replacement: 'static>(name: &str, path: &str, consequence: &str) -> Result<(), String> {
    if TypeId::of::<OfClient>() == TypeId::of::<Replacement>() {
        return Ok(());
    }
    Err(format!(
        "this program was built without kq's patch of the crate {name}, so it {consequence} \
         (hint: in the Cargo.toml of its workspace, point {name} at kq's {path} under [patch.crates-io])"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_workspace_has_the_patches() {
        assert_eq!(check_sockets(), Ok(()));
        #[cfg(feature = "zookeeper-kerberos")]
        assert_eq!(check_kerberos(), Ok(()));
    }

    #[test]
    fn a_type_of_the_same_name_from_another_crate_is_reported_with_the_remedy() {
        let why = check::<std::net::TcpStream, async_net::TcpStream>("async-net", "daemon/sockets", "is slow");
        let expected = "this program was built without kq's patch of the crate async-net, so it is slow \
             (hint: in the Cargo.toml of its workspace, point async-net at kq's daemon/sockets under [patch.crates-io])";
        assert_eq!(why.unwrap_err(), expected);
    }
}
