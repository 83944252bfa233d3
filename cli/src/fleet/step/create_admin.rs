//! Step: create the admin user of a secured cluster.

use crate::agent::admin_user::{AdminUser, CreateAdminUser};
use crate::plan::{HostContext, Step};
use crate::secrets::{ADMIN, ADMIN_MECHANISM};
use crate::topology::Security;
use kq_cli_base::failure::Failure;
use kq_cli_base::password::random_bytes;
use kq_security::sasl::scram;
use std::time::Duration;

/// Creates the admin if that user is missing. An existing one keeps its password. Needs to run on only one host.
pub struct CreateAdmin {
    pub security: Security,
    pub within: Duration,
}

impl Step for CreateAdmin {
    fn title(&self) -> String {
        format!("Create the user {ADMIN}")
    }

    /// In a dry run, the cluster may be neither deployed nor running.
    fn done(&self, _: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        let access = host.cluster.access(host.node);
        let within = self.within;
        let mut request = CreateAdminUser { access, credential: None, within };
        match host.call_interruptible(&request)? {
            AdminUser::Exists => return Ok("nothing to do: the user exists".to_owned()),
            AdminUser::NoBroker => return Ok("skipped: no broker is reachable".to_owned()),
            AdminUser::Missing => {}
        }
        let password = self.security.secrets.admin_password()?;
        let salt = scram::salt(&random_bytes()?);
        let salted = scram::salted_password(ADMIN_MECHANISM, password.expose(), &salt, scram::ITERATIONS_MIN);
        request.credential = Some((salt, salted));
        match host.call_interruptible(&request)? {
            AdminUser::Exists => Ok(format!("its login is in {}", self.security.secrets.admin_file().display())),
            _ => Err(Failure::new("NOT_RUNNING", "no broker is reachable").hint("run `kq cluster start`")),
        }
    }
}
