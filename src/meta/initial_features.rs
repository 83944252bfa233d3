//! The feature levels of a new cluster, from `kafka-storage.sh format --release-version` and `--feature` (KIP-1022).

use super::feature::{Feature, GROUP, METADATA, SHARE, STREAMS, SUPPORTED, TRANSACTION};
use kq_config::excerpt;

/// Kafka's names for the levels of `metadata.version`, from the lowest supported one.
const METADATA_VERSIONS: [&str; (METADATA.max - METADATA.min + 1) as usize] = [
    "3.3-IV3", "3.4-IV0", "3.5-IV0", "3.5-IV1", "3.5-IV2", "3.6-IV0", "3.6-IV1", "3.6-IV2", "3.7-IV0", "3.7-IV1",
    "3.7-IV2", "3.7-IV3", "3.7-IV4", "3.8-IV0", "3.9-IV0", "4.0-IV0", "4.0-IV1", "4.0-IV2", "4.0-IV3", "4.1-IV0",
    "4.1-IV1", "4.2-IV0", "4.2-IV1", "4.3-IV0", "4.4-IV0", "4.4-IV1", "4.4-IV2",
];

/// A feature, a level, and the first `metadata.version` at which Kafka makes that level the default.
const DEFAULT_FROM: [(Feature, i16, i16); 5] =
    [(GROUP, 1, 22), (TRANSACTION, 2, 24), (SHARE, 1, 28), (STREAMS, 1, 29), (SHARE, 2, 31)];

/// The levels that a new cluster's first controller records. Other features run at their highest level.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InitialFeatures(Vec<(Feature, i16)>);

impl InitialFeatures {
    /// The default levels of a Kafka release, such as `4.1`, `4.1.2` or `4.1-IV0`.
    ///
    /// # Errors
    /// The release is unknown.
    pub fn of_release(release: &str) -> Result<InitialFeatures, String> {
        let is_match = |name: &str| name == release || name.split(['.', '-']).take(2).eq(release.split('.').take(2));
        let matches = (METADATA.min..).zip(METADATA_VERSIONS).filter(|(_, name)| is_match(name));
        let Some(version) = matches.map(|(level, _)| level).max() else {
            let [first, .., last] = METADATA_VERSIONS;
            return Err(format!("unknown release `{}` (hint: choose one from {first} to {last})", excerpt(release)));
        };
        let default = |feature: Feature| {
            let reached = DEFAULT_FROM.iter().filter(|(of, _, from)| *of == feature && *from <= version);
            let level = reached.map(|(_, level, _)| *level).max().unwrap_or(feature.min);
            (feature, if feature == METADATA { version } else { level })
        };
        Ok(InitialFeatures(SUPPORTED.iter().copied().filter(|f| f.min < f.max).map(default).collect()))
    }

    /// Sets a level from `NAME=LEVEL`.
    ///
    /// # Errors
    /// The text is malformed, or the feature or its level is not supported.
    pub fn set(&mut self, text: &str) -> Result<(), String> {
        let parsed = text.split_once('=').and_then(|(name, level)| Some((name.trim(), level.trim().parse().ok()?)));
        let (name, level) = parsed.ok_or_else(|| format!("`{}` is not NAME=LEVEL", excerpt(text)))?;
        let Some(feature @ Feature { min, max, .. }) = Feature::find(name) else {
            let names: Vec<&str> = SUPPORTED.iter().map(|feature| feature.name).collect();
            return Err(format!("unknown feature `{}` (hint: choose from {})", excerpt(name), names.join(", ")));
        };
        if !(min..=max).contains(&level) {
            let hint = if min == max { format!("it is always {max}") } else { format!("choose {min} to {max}") };
            return Err(format!("level {level} of {name} is not supported (hint: {hint})"));
        }
        self.0.retain(|(other, _)| *other != feature);
        self.0.push((feature, level));
        Ok(())
    }

    /// The chosen levels.
    pub fn levels(&self) -> impl Iterator<Item = (Feature, i16)> {
        self.0.iter().copied()
    }

    /// Kafka's name for the new cluster's `metadata.version`.
    pub fn metadata_version(&self) -> &'static str {
        let level = self.levels().find(|(feature, _)| *feature == METADATA).map_or(METADATA.max, |(_, level)| level);
        METADATA_VERSIONS[usize::from(level.abs_diff(METADATA.min))]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_has_kafkas_default_levels() {
        // The levels are those of group, metadata, share, streams and transaction.version.
        for (release, name, levels) in [
            ("3.3", "3.3-IV3", [0, 7, 0, 0, 0]),
            ("4.0-IV1", "4.0-IV1", [1, 23, 0, 0, 0]),
            ("4.0.2", "4.0-IV3", [1, 25, 0, 0, 2]),
            ("4.3", "4.3-IV0", [1, 30, 1, 1, 2]),
            ("4.4", "4.4-IV2", [1, 33, 2, 1, 2]),
        ] {
            let features = InitialFeatures::of_release(release).unwrap();
            assert_eq!(features.metadata_version(), name);
            assert_eq!(features.levels().map(|(_, level)| level).collect::<Vec<_>>(), levels, "{release}");
        }
        for release in ["", "4", "3.2", "4.5", "4.4-IV9"] {
            assert!(InitialFeatures::of_release(release).unwrap_err().contains("from 3.3-IV3 to 4.4-IV2"));
        }
    }

    #[test]
    fn only_supported_levels_are_set() {
        let mut features = InitialFeatures::default();
        for (text, problem) in [
            ("group.version", "is not NAME=LEVEL"),
            ("groups.version=1", "unknown feature"),
            ("group.version=2", "choose 0 to 1"),
            ("eligible.leader.replicas.version=0", "it is always 1"),
        ] {
            assert!(features.set(text).unwrap_err().contains(problem), "{text}");
        }
        features.set("group.version=1").and(features.set(" group.version = 0")).unwrap();
        assert_eq!(features.levels().collect::<Vec<_>>(), [(GROUP, 0)]);
    }
}
