//! Step: verify that a release is installed and intact before it is used.

use crate::agent::service;
use crate::failure::Failure;
use crate::plan::{Site, Step};
use crate::release::Version;

/// Verifies every file of the release. Makes no changes.
pub struct Whole(pub Version);

impl Step for Whole {
    fn title(&self) -> String {
        format!("Check release {}", self.0)
    }

    fn done(&self, site: &mut Site<'_>) -> Result<Option<String>, Failure> {
        site.agent.ask(&service::Whole { place: site.place.clone(), version: self.0.clone() })?;
        Ok(Some("whole".to_owned()))
    }

    fn apply(&self, _: &mut Site<'_>) -> Result<String, Failure> {
        Ok(String::new())
    }
}
