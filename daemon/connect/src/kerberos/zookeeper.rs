//! The Kerberos login to ZooKeeper. Its client library takes one login for the whole process, as Java's does.

use super::context::Context;
use super::initiator::wait_for_context;
use super::lock;
use kq_config::security::KerberosLogin;
use kq_security::sasl::GssContext;
use libgssapi::Initiator;
use std::sync::{Arc, Mutex};
use tokio::runtime::{Handle, RuntimeFlavor};

static LOGIN: Mutex<Option<KerberosLogin>> = Mutex::new(None);
static FAILURE: Mutex<Option<String>> = Mutex::new(None);

/// Sets the Kerberos login of the connectors that `kqd::zookeeper_connector` creates from now on.
pub fn set_zookeeper_login(login: Option<KerberosLogin>) {
    *lock(&LOGIN) = login;
    *lock(&FAILURE) = None;
    libgssapi::set_provider(Arc::new(start));
}

pub fn has_zookeeper_login() -> bool {
    lock(&LOGIN).is_some()
}

/// Why the latest login to ZooKeeper got no ticket, if it got none. The library reports only an unreachable server.
pub fn zookeeper_failure() -> Option<String> {
    lock(&FAILURE).clone()
}

fn start(host: &str) -> Result<(Box<dyn Initiator>, Vec<u8>), String> {
    let login = lock(&LOGIN).clone().ok_or("no Kerberos login is configured")?;
    // The library calls this from its session's task, and the other tasks of that worker must not wait for the KDC.
    let started = match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(|| wait_for_context(&login, host)),
        _ => wait_for_context(&login, host),
    };
    *lock(&FAILURE) = started.as_ref().err().map(|why| format!("cannot get a Kerberos ticket for ZooKeeper: {why}"));
    let (context, token) = started?;
    let context: Box<dyn Initiator> = Box::new(context);
    Ok((context, token))
}

impl Initiator for Context {
    fn verify_reply(&mut self, token: &[u8]) -> Result<(), String> {
        GssContext::verify_reply(self, token)
    }

    fn wrap(&self, message: &[u8]) -> Result<Vec<u8>, String> {
        GssContext::wrap(self, message)
    }

    fn unwrap(&self, token: &[u8]) -> Result<Vec<u8>, String> {
        GssContext::unwrap(self, token)
    }
}
