//! Security metadata: its records, its limits, and the initial users.

use crate::controller::backup::decide_restore_configs;
use crate::controller::security::security_features;
use crate::record::ConfigRecord;
use crate::{
    Controller, Image, MetadataRecord, Registration, Reply, ResourceType, SecurityChange, decode_records,
    encode_records,
};
use kq_base::types::ErrorCode;
use kq_config::BrokerSettings;
use kq_config::listener::SecurityProtocol;
use kq_config::security::{InitialUser, Mechanism, Secret};
use kq_security::acl::{Acl, Operation, PatternType, Permission, ResourceKind};
use kq_security::quota_config::{QuotaEntity, QuotaKind};
use kq_security::sasl::scram::{ScramCredential, salted_password};
use std::sync::Arc;

const MECHANISM: Mechanism = Mechanism::ScramSha256;

fn acl(name: &str) -> Acl {
    Acl {
        kind: ResourceKind::TransactionalId,
        pattern: PatternType::Prefixed,
        name: name.to_owned(),
        principal: "User:CN=a b,O=c".to_owned(),
        host: "::1".to_owned(),
        operation: Operation::TwoPhaseCommit,
        permission: Permission::Deny,
    }
}

/// An active controller whose initial users are `users`.
fn start(image: Image, users: &[&str], entropy: u8) -> Controller {
    let mut settings = BrokerSettings::default();
    for name in users {
        let name = (*name).to_owned();
        let password = Secret::new("secret");
        settings.security.initial_users.push(InitialUser { mechanism: MECHANISM, name, password, iterations: 4096 });
    }
    let mut controller = Controller::new(0, Arc::new(settings), [1, 2]);
    controller.bootstrap_mut().set_entropy([entropy; 32]);
    controller.activate(0, image, 0);
    controller
}

/// Commits the pending command. Returns the number of its records, or its error.
fn commit(controller: &mut Controller) -> Result<usize, ErrorCode> {
    controller.next_batch().expect("a reply is pending");
    let (records, mut replies) = controller.commit_batch(1).unwrap();
    match replies.pop() {
        Some((_, Reply::Refused(refusal))) => Err(refusal.code),
        _ => Ok(records.len()),
    }
}

fn change(controller: &mut Controller, changes: Vec<SecurityChange>) -> Result<usize, ErrorCode> {
    controller.submit_security(0, 1, changes);
    commit(controller)
}

/// The image that a node loads from the controller's snapshot.
fn reloaded(controller: &Controller) -> Image {
    let mut image = Image::default();
    for record in decode_records(&encode_records(0, &controller.state().snapshot())).unwrap() {
        image.apply(&record);
    }
    image
}

#[test]
fn a_snapshot_keeps_every_entry_and_none_is_a_config() {
    let mut controller = start(Image::default(), &["admin"], 1);
    let mut changes = vec![SecurityChange::AddAcl(acl("b")), SecurityChange::AddAcl(acl("a a"))];
    for entity in [
        QuotaEntity::User(String::new()),
        QuotaEntity::Client("c".to_owned()),
        QuotaEntity::UserClient("u u".to_owned(), "c c".to_owned()),
        QuotaEntity::UserClient("u u".to_owned(), String::new()),
    ] {
        changes.push(SecurityChange::Quota { entity, kind: QuotaKind::RequestPercentage, limit: Some(0.1) });
    }
    // The first credential brings the key for the decoys of unknown users.
    assert_eq!(change(&mut controller, changes.clone()), Ok(9));
    let image = reloaded(&controller);
    assert_eq!(&image, controller.state());
    assert!(image.acls().iter().eq(&[acl("a a"), acl("b")]));
    assert_eq!((image.quotas().entries().len(), image.configs().count()), (4, 0));
    assert!((i8::MIN..0).all(|code| ResourceType::from_code(code).is_none()));

    let mut other = start(Image::default(), &["admin"], 1);
    changes.reverse();
    assert_eq!(change(&mut other, changes), Ok(9));
    assert_eq!(other.state().snapshot(), image.snapshot());
}

#[test]
fn an_unknown_security_record_is_not_skipped() {
    let record = MetadataRecord::Config(ConfigRecord { resource_type: -99, ..ConfigRecord::default() });
    assert!(decode_records(&encode_records(0, &[record])).is_err());
}

#[test]
fn redundant_changes_write_nothing_and_sizes_are_limited() {
    let mut controller = start(Image::default(), &[], 1);
    let add = |from: usize, count: usize, width: usize| -> Vec<SecurityChange> {
        (from..from + count).map(|n| SecurityChange::AddAcl(acl(&format!("{n:width$}")))).collect()
    };
    assert_eq!(change(&mut controller, add(0, 1, 1)), Ok(1));
    assert_eq!(change(&mut controller, add(0, 1, 1)), Ok(0));
    let remove = vec![SecurityChange::RemoveAcl(acl("0")), SecurityChange::RemoveAcl(acl("absent"))];
    assert_eq!(change(&mut controller, remove), Ok(1));
    assert_eq!(change(&mut controller, add(0, 10_001, 1)), Err(ErrorCode::PolicyViolation));
    assert_eq!(change(&mut controller, add(0, 300, 30_000)), Err(ErrorCode::PolicyViolation));
    assert_eq!(controller.state(), &Image::default());
    let results = [0, 1, 2, 3, 4].map(|round| change(&mut controller, add(round * 270, 270, 30_000)).is_ok());
    assert_eq!(results, [true, true, true, true, false]);
}

#[test]
fn an_initial_user_is_created_once() {
    let mut controller = start(Image::default(), &["admin"], 1);
    let stored = controller.state().scram_credential("admin", MECHANISM).unwrap();
    let salted = salted_password(MECHANISM, "secret", &stored.salt, 4096);
    assert_eq!(stored, ScramCredential::from_salted_password(MECHANISM, stored.salt.clone(), 4096, &salted));
    let other = start(Image::default(), &["admin"], 2).state().scram_credential("admin", MECHANISM).unwrap();
    assert_ne!(stored.salt, other.salt, "the seed alone does not determine the salt");

    let set = |user: &str, credential: Option<ScramCredential>| SecurityChange::Credential {
        user: user.to_owned(),
        mechanism: MECHANISM,
        credential,
    };
    assert_eq!(change(&mut controller, vec![set("admin", None), set("existing", Some(other.clone()))]), Ok(5));
    let restarted = start(reloaded(&controller), &["admin", "existing", "later"], 3);
    assert!(restarted.state().scram_users().eq(["existing", "later"]));
    assert_eq!(restarted.state().scram_credential("existing", MECHANISM), Some(other));
}

#[test]
fn a_stored_registration_of_an_earlier_release_delays_nothing() {
    let mut image = Image::default();
    image.apply(&MetadataRecord::register(&Registration { id: 1, ..Registration::default() }, 1));
    image.apply(&MetadataRecord::unfence(1, 1));
    let mut controller = start(image, &["admin"], 1);
    assert_eq!(controller.state().scram_users().count(), 1);
    assert!(change(&mut controller, vec![SecurityChange::AddAcl(acl("a"))]).is_ok());
}

#[test]
fn a_restore_sets_the_waits_of_share_groups() {
    let mut source = Image::default();
    let mut backup = Image::default();
    for name in kq_config::share_waits::NAMES {
        source.apply(&MetadataRecord::config(ResourceType::Group, "g", name.to_owned(), Some("1".to_owned())));
    }
    for record in &source.backup_records(&BrokerSettings::default()) {
        backup.apply(record);
    }
    let configs = backup.portable_configs().map(|(kind, name, values)| (kind, name.to_owned(), values.clone()));
    let (records, _) = decide_restore_configs(&mut start(Image::default(), &[], 1).cx, configs.collect());
    let mut restored = Image::default();
    for record in &records {
        restored.apply(record);
    }
    assert_eq!(restored.overrides(ResourceType::Group, "g"), source.overrides(ResourceType::Group, "g"));
}

#[test]
fn endpoints_keep_their_security_protocol() {
    let mut settings = BrokerSettings::default();
    settings.listeners[0].protocol = SecurityProtocol::SaslSsl;
    let endpoints = [settings.listeners[0].name.as_str(), "OTHER"].map(|name| (name.to_owned(), "h".to_owned(), 1));
    let features = security_features(&settings).collect();
    let registration = Registration { endpoints: endpoints.into(), features, ..Registration::default() };
    let record = MetadataRecord::register(&registration, 1);
    let mut image = Image::default();
    image.apply(&record);
    let MetadataRecord::RegisterBroker(registered) = &record else { panic!("{record:?}") };
    assert!(registered.end_points.iter().map(|endpoint| endpoint.security_protocol).eq([3, 0]));
    assert!(image.snapshot().contains(&record));
}
