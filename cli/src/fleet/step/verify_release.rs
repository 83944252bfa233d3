//! Step: verify that a release is installed and intact before it is used.

use crate::agent::service;
use crate::plan::{HostContext, Step};
use crate::release::Version;
use kq_cli_base::failure::Failure;

/// Verifies every file of the release. Makes no changes.
pub struct VerifyRelease(pub Version);

impl Step for VerifyRelease {
    fn title(&self) -> String {
        format!("Check release {}", self.0)
    }

    fn done(&self, site: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        site.agent.call(&service::VerifyRelease { place: site.deployment.clone(), version: self.0.clone() })?;
        Ok(Some("whole".to_owned()))
    }

    fn apply(&self, _: &mut HostContext<'_>) -> Result<String, Failure> {
        Ok(String::new())
    }
}
