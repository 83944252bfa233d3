//! Feature level updates (KIP-584). A request is applied atomically.

use super::ControllerContext;
use super::command::{DryRun, FeatureUpdate, LevelChange, Refusal, Registration, Reply};
use crate::feature::{Feature, SHARE, STREAMS, TRANSACTION, equals_highest_level, level_records, unsupported_reason};
use crate::first_use::NOT_A_DOWNGRADE;
use crate::{Image, MetadataRecord};
use kq_base::types::ErrorCode;

pub(super) fn decide_features(
    cx: &ControllerContext,
    updates: Vec<FeatureUpdate>,
    dry_run: DryRun,
) -> (Vec<MetadataRecord>, Reply) {
    let checked: Vec<_> = updates
        .into_iter()
        .map(|update| {
            let result = check_feature(cx, &update).map_err(|why| {
                let message = format!("Invalid update version {} for feature {}. {why}", update.level, update.name);
                Refusal::new(ErrorCode::InvalidUpdateVersion, message)
            });
            (update, result)
        })
        .collect();
    let all_good = checked.iter().all(|(_, result)| result.is_ok());
    let records = match dry_run {
        DryRun::No if all_good => checked.iter().flat_map(|(u, _)| level_records(&u.name, u.level)).collect(),
        _ => Vec::new(),
    };
    (records, Reply::Features(checked.into_iter().map(|(update, result)| (update.name, result)).collect()))
}

/// Refuses a broker that predates transactions or share groups once they are in use. It would serve aborted records
/// to `read_committed` consumers, take no markers, and leave its partitions of `__share_group_state` unserved.
/// Likewise, a broker without streams groups could become their coordinator.
pub(super) fn check_feature_support(image: &Image, registration: &Registration) -> Result<(), Refusal> {
    check_recorded_level(image, TRANSACTION.name, registration)?;
    check_recorded_level(image, SHARE.name, registration)?;
    check_recorded_level(image, STREAMS.name, registration)
}

fn check_recorded_level(image: &Image, name: &str, registration: &Registration) -> Result<(), Refusal> {
    let Some(level) = image.feature_level(name) else { return Ok(()) };
    let range = registration.features.iter().find(|(feature, ..)| feature == name).map(|(_, min, max)| (*min, *max));
    match unsupported_reason(&format!("Broker {}", registration.id), name, range, level) {
        None => Ok(()),
        Some(reason) => {
            let message = format!("The cluster uses {name} {level}. {reason} Upgrade the broker.");
            Err(Refusal::new(ErrorCode::UnsupportedVersion, message))
        }
    }
}

fn check_feature(cx: &ControllerContext, update: &FeatureUpdate) -> Result<(), String> {
    let FeatureUpdate { name, level, change } = update;
    if *change == LevelChange::Unknown {
        return Err("The controller does not support the given upgrade type.".to_owned());
    }
    if *level < 0 {
        return Err("A feature version cannot be less than 0.".to_owned());
    }
    let supported = Feature::find(name);
    let controller = format!("Local controller {}", cx.node());
    let brokers = cx.image().brokers().map(|broker| {
        let known = broker.features.iter().find(|(feature, ..)| feature == name).map(|(_, min, max)| (*min, *max));
        (format!("Broker {}", broker.id), known)
    });
    let nodes = std::iter::once((controller, supported.map(|known| (known.min, known.max)))).chain(brokers);
    if let Some(reason) = nodes.into_iter().find_map(|(node, range)| unsupported_reason(&node, name, range, *level)) {
        return Err(reason);
    }
    let now = supported.map_or(0, |known| known.level(cx.image()));
    match change {
        LevelChange::Up if equals_highest_level(name, *level) => Ok(()),
        LevelChange::Up if *level < now => Err("Can't downgrade the version of this feature without setting the \
                                                upgrade type to either safe or unsafe downgrade."
            .to_owned()),
        LevelChange::Down if *level > now => Err(NOT_A_DOWNGRADE.to_owned()),
        _ => Ok(()),
    }
}
