//! Records a feature's level when the feature is first used, and interprets the controller's reply.

use super::feature::Feature;
use super::{Command, DryRun, FeatureUpdate, LevelChange, Reply};
use kq_base::types::ErrorCode;

/// Kafka's reason for refusing a downgrade to a higher level. UpdateFeatures has one error code for all reasons, so
/// only this text tells them apart in the response of a remote controller. It must not change.
pub(super) const NOT_A_DOWNGRADE: &str = "Can't downgrade to a newer version.";

/// The result of [`FirstUse::command`].
#[derive(Debug, PartialEq, Eq)]
pub enum FirstUse {
    Recorded,
    /// An operator has set a lower level, which this broker's image does not show yet.
    LowerLevelSet,
    /// A node does not support the level. Holds the controller's message.
    Unsupported(String),
    /// The controller has not decided, so the request can be repeated.
    Failed,
}

impl FirstUse {
    /// An unrecorded feature counts as being at its highest level, so a downgrade to that level records it. Unlike an
    /// upgrade, it is refused if an operator has set a lower level in the meantime.
    pub fn command(feature: Feature) -> Command {
        let update = FeatureUpdate { name: feature.name.to_owned(), level: feature.max, change: LevelChange::Down };
        Command::UpdateFeatures { updates: vec![update], dry_run: DryRun::No }
    }

    pub fn from_reply(reply: Option<Reply>) -> FirstUse {
        let refusal = match reply {
            Some(Reply::Features(results)) => results.into_iter().find_map(|(_, result)| result.err()),
            Some(Reply::Refused(refusal)) => Some(refusal),
            _ => return FirstUse::Failed,
        };
        match refusal {
            None => FirstUse::Recorded,
            Some(refusal) if refusal.code != ErrorCode::InvalidUpdateVersion => FirstUse::Failed,
            Some(refusal) if refusal.message.ends_with(NOT_A_DOWNGRADE) => FirstUse::LowerLevelSet,
            Some(refusal) => FirstUse::Unsupported(refusal.message),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Refusal;

    #[test]
    fn errors_from_released_controllers_are_classified() {
        let check = |code, text: &str| FirstUse::from_reply(Some(Reply::Refused(Refusal::new(code, text))));
        let lower = "Invalid update version 1 for feature share.version. Can't downgrade to a newer version.";
        let old = "Invalid update version 1 for feature share.version. Broker 2 does not support this feature.";
        assert_eq!(check(ErrorCode::InvalidUpdateVersion, lower), FirstUse::LowerLevelSet);
        assert_eq!(check(ErrorCode::InvalidUpdateVersion, old), FirstUse::Unsupported(old.to_owned()));
        assert_eq!(check(ErrorCode::NotController, lower), FirstUse::Failed);
    }
}
