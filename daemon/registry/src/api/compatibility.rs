//! Compatibility levels, and the check of a schema against the versions of a subject.

use super::read::find_version;
use super::{Call, Outcome, Version};
use crate::error::Error;
use crate::format::{Origin, Parsed};
use crate::schema::Schema;
use crate::store::{Entry, Setting};
use serde_json::json;

/// The most messages in one response.
const MESSAGES_MAX: usize = 20;

/// The versions that a new schema must be compatible with, and in which direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Level {
    None,
    /// The new schema reads the data of the latest version.
    #[default]
    Backward,
    BackwardTransitive,
    /// The latest version reads the data of the new schema.
    Forward,
    ForwardTransitive,
    Full,
    FullTransitive,
}

impl Level {
    pub const ALL: [Level; 7] = [
        Level::None,
        Level::Backward,
        Level::BackwardTransitive,
        Level::Forward,
        Level::ForwardTransitive,
        Level::Full,
        Level::FullTransitive,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Level::None => "NONE",
            Level::Backward => "BACKWARD",
            Level::BackwardTransitive => "BACKWARD_TRANSITIVE",
            Level::Forward => "FORWARD",
            Level::ForwardTransitive => "FORWARD_TRANSITIVE",
            Level::Full => "FULL",
            Level::FullTransitive => "FULL_TRANSITIVE",
        }
    }

    pub fn from_name(name: &str) -> Option<Level> {
        Level::ALL.into_iter().find(|level| level.name().eq_ignore_ascii_case(name))
    }

    pub fn is_transitive(self) -> bool {
        matches!(self, Level::BackwardTransitive | Level::ForwardTransitive | Level::FullTransitive)
    }

    pub fn is_backward(self) -> bool {
        !matches!(self, Level::None | Level::Forward | Level::ForwardTransitive)
    }

    pub fn is_forward(self) -> bool {
        !matches!(self, Level::None | Level::Backward | Level::BackwardTransitive)
    }
}

impl Call<'_> {
    pub(super) fn level(&self, subject: Option<&str>) -> Level {
        let state = self.registry.read();
        let name = state.inherited(Setting::Config, subject, "compatibilityLevel").and_then(|name| name.as_str());
        name.and_then(Level::from_name).unwrap_or_default()
    }

    /// The live versions of a subject, oldest first.
    pub(super) fn live_versions(&self, subject: &str) -> Vec<Entry> {
        self.registry.read().versions(subject).filter(|entry| !entry.is_deleted).cloned().collect()
    }

    /// The reasons why `new` cannot follow these versions. They are those of the latest version that has any.
    pub(super) fn conflicts(&self, level: Level, versions: &[Entry], new: &Parsed) -> Vec<String> {
        let count = if level.is_transitive() { versions.len() } else { usize::from(level != Level::None) };
        let conflicts_with = |entry: &Entry| {
            let version = entry.version;
            let old = match self.parse(&entry.subject, &entry.stored.schema, Origin::Stored) {
                Ok(old) => old,
                Err(error) => return vec![format!("version {version} cannot be compared: {error}")],
            };
            let mut messages = Vec::new();
            if level.is_backward() {
                let found = new.check_reads(&old).into_iter();
                messages.extend(found.map(|it| format!("the new schema cannot read data of version {version}: {it}")));
            }
            if level.is_forward() {
                let found = old.check_reads(new).into_iter();
                messages.extend(found.map(|it| format!("version {version} cannot read data of the new schema: {it}")));
            }
            messages.truncate(MESSAGES_MAX);
            messages
        };
        versions.iter().rev().take(count).map(conflicts_with).find(|messages| !messages.is_empty()).unwrap_or_default()
    }

    /// Checks a schema against one version, or as a registration would.
    pub(super) fn check(&self, subject: &str, schema: &Schema, version: Option<Version>) -> Result<Outcome, Error> {
        let mut versions = self.live_versions(subject);
        match version {
            Some(Version::Latest) => versions = versions.pop().into_iter().collect(),
            Some(version @ Version::Number(number)) => {
                let found = find_version(&self.registry.read(), subject, version, false);
                let missing = |_| Error::new(Error::VERSION_NOT_FOUND, format!("Version {number} not found."));
                versions = vec![found.map_err(missing)?];
            }
            None => {}
        }
        let candidate = self.candidate(subject, schema, Origin::New)?;
        // Registering a schema again always succeeds.
        let messages = match version.is_none() && self.find_same(&versions, &candidate).is_some() {
            true => Vec::new(),
            false => self.conflicts(self.level(Some(subject)), &versions, &candidate.parsed),
        };
        let mut body = json!({ "is_compatible": messages.is_empty() });
        if self.query.flag("verbose") {
            body["messages"] = messages.into();
        }
        Ok(body.into())
    }
}
