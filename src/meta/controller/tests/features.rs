//! Feature levels: those of a new cluster, and brokers of release 0.2.0.

use crate::feature::{Feature, GROUP, METADATA, SHARE, STREAMS};
use crate::{
    Command, Controller, DryRun, FeatureUpdate, FirstUse, Image, InitialFeatures, LevelChange, MetadataRecord,
    Registration, Reply,
};
use kq_base::types::ErrorCode;
use std::sync::Arc;

fn released_broker() -> Registration {
    Registration { id: 1, features: vec![(SHARE.name.to_owned(), 0, 1)], ..Registration::default() }
}

fn image_with_released_broker() -> Image {
    let mut image = Image::default();
    image.apply(&MetadataRecord::register(&released_broker(), 1));
    image
}

fn start(image: Image, features: InitialFeatures) -> Controller {
    let mut controller = Controller::new(0, Arc::default(), [1, 2]);
    controller.bootstrap_mut().set_features(features);
    controller.activate(0, image, 0);
    controller
}

fn run(controller: &mut Controller, command: Command) -> Option<Reply> {
    controller.submit(0, 1, command);
    controller.next_batch()?;
    controller.commit_batch(1)?.1.pop().map(|(_, reply)| reply)
}

fn first_use(controller: &mut Controller, feature: Feature) -> FirstUse {
    let command = FirstUse::command(feature.limited_to_brokers(controller.state()));
    FirstUse::from_reply(run(controller, command))
}

#[test]
fn formatted_levels_apply_only_to_a_new_cluster() {
    for (image, expected) in [(Image::default(), [21, 0]), (image_with_released_broker(), [33, 1])] {
        let controller = start(image, InitialFeatures::of_release("3.9").unwrap());
        assert_eq!([METADATA, GROUP].map(|feature| feature.level(controller.state())), expected);
    }
}

#[test]
fn a_released_broker_allows_share_groups_but_not_streams_groups() {
    let controller = &mut start(image_with_released_broker(), InitialFeatures::default());
    assert_eq!((first_use(controller, SHARE), SHARE.level(controller.state())), (FirstUse::Recorded, 1));
    assert!(matches!(first_use(controller, STREAMS), FirstUse::Unsupported(_)));
}

#[test]
fn streams_groups_prevent_a_rollback_and_share_level_2_does_not() {
    for (feature, expected) in [(SHARE, None), (STREAMS, Some(ErrorCode::UnsupportedVersion))] {
        let controller = &mut start(Image::default(), InitialFeatures::default());
        assert_eq!(first_use(controller, feature), FirstUse::Recorded);
        let image = controller.state();
        assert_eq!((feature.level(image), image.feature_level(feature.name)), (feature.max, Some(1)));
        let reply = run(controller, Command::RegisterBroker(released_broker()));
        assert_eq!(if let Some(Reply::Refused(refusal)) = reply { Some(refusal.code) } else { None }, expected);
    }
}

#[test]
fn scripts_can_still_upgrade_to_the_released_levels() {
    for (feature, level, expected) in [(SHARE, 1, 1), (METADATA, 30, 30), (METADATA, 29, 33)] {
        let controller = &mut start(Image::default(), InitialFeatures::default());
        let updates = vec![FeatureUpdate { name: feature.name.to_owned(), level, change: LevelChange::Up }];
        run(controller, Command::UpdateFeatures { updates, dry_run: DryRun::No });
        assert_eq!(feature.level(controller.state()), expected);
    }
}
