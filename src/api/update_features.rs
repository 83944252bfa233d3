//! UpdateFeatures (57), v0–v2. Upgrades or downgrades cluster-wide feature levels (KIP-584).
//!
//! v1 adds `validate_only`. From v2 there is a single result for all features.

use super::{Api, Context, ServedBy, required_fields};
use crate::broker::{Broker, ReplyTo, respond};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_meta::{Command, DryRun, FeatureUpdate, LevelChange, Refusal, Reply};
use kq_step::Effect;

pub enum UpdateFeatures {}

impl Api for UpdateFeatures {
    const KEY: i16 = 57;
    const NAME: &'static str = "UpdateFeatures";
    const SERVED: (i16, i16) = (0, 2);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = UpdateFeaturesRequest<'a>;
    type Response<'a> = UpdateFeaturesResponse<'a>;

    required_fields! { UpdateFeatures(request):
        allow_downgrade [0..=0]
            if request.feature_updates.iter().any(|one| one.allow_downgrade && one.upgrade_type == 1),
        upgrade_type [1..] if request.feature_updates.iter().any(|one| !one.allow_downgrade && one.upgrade_type != 1),
        validate_only [1..] if request.validate_only,
    }
}

message! {
    UpdateFeaturesRequest<'a>: key 57, versions 0..=2, flexible 0;
    struct UpdateFeaturesRequest<'a> {
        timeout_ms: i32 [0.., default 60000],
        feature_updates: Vec<FeatureUpdateKey<'a>> [0..],
        validate_only: bool [1..],
    }
    struct FeatureUpdateKey<'a> {
        feature: Str<'a> [0..],
        max_version_level: i16 [0..],
        allow_downgrade: bool [0..=0],
        upgrade_type: i8 [1.., default 1],
    }
}

message! {
    UpdateFeaturesResponse<'a>: key 57, versions 0..=2, flexible 0;
    struct UpdateFeaturesResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        results: Vec<UpdatableFeatureResult<'a>> [0..=1],
    }
    struct UpdatableFeatureResult<'a> {
        feature: Str<'a> [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
    }
}

/// The last version with a result for each feature.
const LAST_WITH_RESULTS: i16 = 1;

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: UpdateFeaturesRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let change = |update: &FeatureUpdateKey<'_>| match (to.version, update.upgrade_type) {
        (0, _) if update.allow_downgrade => LevelChange::Down,
        (0, _) | (_, 1) => LevelChange::Up,
        (_, 2 | 3) => LevelChange::Down,
        _ => LevelChange::Unknown,
    };
    let update = |update: FeatureUpdateKey<'_>| FeatureUpdate {
        change: change(&update),
        level: update.max_version_level,
        name: update.feature.into_owned(),
    };
    let updates = request.feature_updates.into_iter().map(update).collect();
    let dry_run = if request.validate_only { DryRun::Yes } else { DryRun::No };
    let send = respond(move |_, reply, out| {
        to.reply(&build_response(to, reply), out);
    });
    broker.command(Command::UpdateFeatures { updates, dry_run }, send, out);
}

fn build_response(to: ReplyTo, reply: Option<Reply>) -> UpdateFeaturesResponse<'static> {
    let top_level_error = |refusal: Refusal| UpdateFeaturesResponse {
        error_code: refusal.code.code(),
        error_message: Some(refusal.message.into()),
        ..Default::default()
    };
    let results = match reply {
        Some(Reply::Features(results)) => results,
        other => return top_level_error(Refusal::of(other)),
    };
    let refused = results.iter().find_map(|(_, result)| result.as_ref().err()).cloned();
    match refused {
        Some(Refusal { code, message }) if to.version > LAST_WITH_RESULTS => {
            let prefix = "The update failed for all features since the following feature had an error: ";
            top_level_error(Refusal::new(code, format!("{prefix}{message}")))
        }
        _ => {
            let result = |(name, result): (String, Result<(), Refusal>)| {
                let (code, message) = match result {
                    Ok(()) => (ErrorCode::None, None),
                    Err(refusal) => (refusal.code, Some(refusal.message.into())),
                };
                UpdatableFeatureResult { feature: name.into(), error_code: code.code(), error_message: message }
            };
            let results = results.into_iter().map(result).collect();
            UpdateFeaturesResponse { error_message: None, results, ..Default::default() }
        }
    }
}
