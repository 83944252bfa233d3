//! Reads and updates cluster-wide feature levels.

use crate::connection::{Kafka, To};
use kq::api::api_versions::{ApiVersions, ApiVersionsRequest};
use kq::api::update_features::{FeatureUpdateKey, UpdateFeatures, UpdateFeaturesRequest};
use kq_base::collections::SharedSort;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;

/// A feature's finalized level and the levels that the broker supports.
pub struct Row {
    pub name: String,
    pub level: i16,
    pub min: i16,
    pub max: i16,
}

/// Values of the `UpgradeType` field in UpdateFeatures.
pub const UPGRADE: i8 = 1;
pub const SAFE_DOWNGRADE: i8 = 2;

/// Returns the features, sorted by name.
pub fn fetch_features(kafka: &mut Kafka) -> Result<Vec<Row>, Failure> {
    let version = env!("CARGO_PKG_VERSION");
    let request = ApiVersionsRequest {
        client_software_name: "kq".into(),
        client_software_version: version.into(),
        ..Default::default()
    };
    // v5 only adds the expected cluster and node.
    let answer = kafka.call_up_to::<ApiVersions>(To::Any, &request, 4)?;
    let response = answer.read()?;
    let code = ErrorCode::from_code(response.error_code);
    if !code.is_none() {
        return Err(Failure::from_error_code(code, "the cluster's features", None));
    }
    let level = |name: &str| {
        let chosen = response.finalized_features.iter().find(|feature| feature.name == name);
        chosen.map_or(0, |feature| feature.max_version_level)
    };
    let row = |feature: &kq::api::api_versions::SupportedFeatureKey<'_>| Row {
        name: feature.name.to_string(),
        level: level(&feature.name),
        min: feature.min_version,
        max: feature.max_version,
    };
    let mut rows: Vec<Row> = response.supported_features.iter().map(row).collect();
    rows.shared_sort_by(|a, b| a.name.cmp(&b.name));
    Ok(rows)
}

/// Sets the levels in `wanted`. `way` is [`UPGRADE`] or [`SAFE_DOWNGRADE`].
pub fn update_features(kafka: &mut Kafka, wanted: &[(String, i16)], way: i8, dry_run: bool) -> Result<(), Failure> {
    let update = |(name, level): &(String, i16)| FeatureUpdateKey {
        feature: name.clone().into(),
        max_version_level: *level,
        upgrade_type: way,
        ..Default::default()
    };
    let request = UpdateFeaturesRequest {
        timeout_ms: kafka.timeout_ms(),
        feature_updates: wanted.iter().map(update).collect(),
        validate_only: dry_run,
    };
    let answer = kafka.call::<UpdateFeatures>(To::Controller, &request)?;
    let response = answer.read()?;
    let one_by_one = response.results.iter().map(|r| (r.error_code, r.error_message.as_deref()));
    let refused = std::iter::once((response.error_code, response.error_message.as_deref()))
        .chain(one_by_one)
        .map(|(code, words)| (ErrorCode::from_code(code), words))
        .find(|(code, _)| !code.is_none());
    if let Some((code, words)) = refused {
        return Err(Failure::from_error_code(code, "no features were changed", words));
    }
    Ok(())
}
