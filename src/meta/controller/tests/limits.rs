//! Feature levels, partition limits and config size limits.

use super::check;
use crate::image::{Image, ResourceType};
use crate::{Command, ConfigChange, Controller, Reply};
use expect_test::expect;
use kq_base::types::ErrorCode;
use kq_config::BrokerSettings;
use std::sync::Arc;

#[test]
fn a_feature_is_raised_when_every_broker_supports_its_level() {
    check(
        "register 1 knows=1; feature group.version=0; feature group.version=0 down dry; feature group.version=0 down; \
         feature group.version=1 down; register 2 knows=0; feature group.version=1; unregister 2; register 3; \
         feature group.version=1; unregister 3; feature group.version=1; feature group.version=2; feature other=1; \
         feature group.version=1 eligible.leader.replicas.version=0",
        expect![[r#"
            > register 1 knows=1
            broker 1 under epoch 1
            > feature group.version=0
            = group.version INVALID_UPDATE_VERSION: Invalid update version 0 for feature group.version. Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.
            > feature group.version=0 down dry
            = group.version ok
            > feature group.version=0 down
            group.version is at level 0
            = group.version ok
            > feature group.version=1 down
            = group.version INVALID_UPDATE_VERSION: Invalid update version 1 for feature group.version. Can't downgrade to a newer version.
            > register 2 knows=0
            broker 2 under epoch 2
            > feature group.version=1
            = group.version INVALID_UPDATE_VERSION: Invalid update version 1 for feature group.version. Broker 2 only supports versions 0
            > unregister 2
            no broker 2 any more
            > register 3
            broker 3 under epoch 3
            > feature group.version=1
            = group.version INVALID_UPDATE_VERSION: Invalid update version 1 for feature group.version. Broker 3 does not support this feature.
            > unregister 3
            no broker 3 any more
            > feature group.version=1
            group.version is at level 1
            = group.version ok
            > feature group.version=2
            = group.version INVALID_UPDATE_VERSION: Invalid update version 2 for feature group.version. Local controller 0 only supports versions 0-1
            > feature other=1
            = other INVALID_UPDATE_VERSION: Invalid update version 1 for feature other. Local controller 0 does not support this feature.
            > feature group.version=1 eligible.leader.replicas.version=0
            = group.version ok
            eligible.leader.replicas.version INVALID_UPDATE_VERSION: Invalid update version 0 for feature eligible.leader.replicas.version. Local controller 0 only supports versions 1
        "#]],
    );
}

#[test]
fn share_groups_and_brokers_without_them_exclude_each_other() {
    check(
        "register 1 share; register 2; feature share.version=1; unregister 2; feature share.version=1; register 2; \
         register 2 share",
        expect![[r#"
            > register 1 share
            broker 1 under epoch 1
            > register 2
            broker 2 under epoch 2
            > feature share.version=1
            = share.version INVALID_UPDATE_VERSION: Invalid update version 1 for feature share.version. Broker 2 does not support this feature.
            > unregister 2
            no broker 2 any more
            > feature share.version=1
            kq.share.level is at level 1
            share.version is at level 1
            = share.version ok
            > register 2
            = UNSUPPORTED_VERSION: The cluster uses share.version 1. Broker 2 does not support this feature. Upgrade the broker.
            > register 2 share
            broker 2 under epoch 3
        "#]],
    );
}

#[test]
fn transactions_and_brokers_without_them_exclude_each_other() {
    check(
        "register 1 transactions; register 2; feature transaction.version=0 down; unregister 2; \
         feature transaction.version=2; register 2; register 2 transactions",
        expect![[r#"
            > register 1 transactions
            broker 1 under epoch 1
            > register 2
            broker 2 under epoch 2
            > feature transaction.version=0 down
            = transaction.version INVALID_UPDATE_VERSION: Invalid update version 0 for feature transaction.version. Broker 2 does not support this feature.
            > unregister 2
            no broker 2 any more
            > feature transaction.version=2
            transaction.version is at level 2
            = transaction.version ok
            > register 2
            = UNSUPPORTED_VERSION: The cluster uses transaction.version 2. Broker 2 does not support this feature. Upgrade the broker.
            > register 2 transactions
            broker 2 under epoch 3
        "#]],
    );
}

#[test]
fn partitions_are_limited_per_log_directory() {
    check(
        "partitions-per-dir 2; register 1 dir=1,2; beat 1; register 2 dir=3; beat 2; create a 1 1 1; \
         create b 1,2 2,1; create c 1; create d 2; move a-0 2; move a-0 1,2",
        expect![[r#"
            > partitions-per-dir 2
            > register 1 dir=1,2
            broker 1 under epoch 1
            > beat 1
            broker 1 is unfenced
            > register 2 dir=3
            broker 2 under epoch 2
            > beat 2
            broker 2 is unfenced
            > create a 1 1 1
            topic a
            a-0: leader 1, replicas [1], isr [1]
            a-1: leader 1, replicas [1], isr [1]
            a-2: leader 1, replicas [1], isr [1]
            > create b 1,2 2,1
            = POLICY_VIOLATION: Broker 1 would hold 5 partitions in 2 log directories; max.partitions.per.log.dir is 2.
            > create c 1
            topic c
            c-0: leader 1, replicas [1], isr [1]
            > create d 2
            topic d
            d-0: leader 2, replicas [2], isr [2]
            > move a-0 2
            a-0: replicas [2, 1], adding [2], removing [1]
            = a-0 ok
            > move a-0 1,2
            a-0: replicas [1, 2], removing []
            = a-0 ok
        "#]],
    );
}

#[test]
fn config_size_is_limited() {
    let mut controller = Controller::new(0, Arc::new(BrokerSettings::default()), [3, 4]);
    controller.activate(0, Image::default(), 0);
    // The group name counts toward the size of each setting.
    let mut set = |group: usize, settings: usize, value: Option<&str>| {
        let name = group.to_string().repeat(1 << 20);
        let values = (0..settings).map(|number| (number.to_string(), value.map(str::to_owned))).collect();
        let change = ConfigChange { resource: ResourceType::Group, name, values };
        controller.submit(0, 0, Command::SetConfigs(vec![change]));
        controller.next_batch().expect("a batch with a reply");
        let (_, mut replies) = controller.commit_batch(0).expect("the batch");
        match replies.remove(0).1 {
            Reply::Refused(refusal) => Some((refusal.code, refusal.message)),
            _ => None,
        }
    };
    let (code, message) = set(0, 17, Some("1")).expect("too large");
    assert_eq!(code, ErrorCode::PolicyViolation);
    assert!(message.contains("the limit per request is 8388608"), "{message}");
    for group in 0..9 {
        assert_eq!(set(group, 7, Some("1")), None);
    }
    let (code, message) = set(9, 7, Some("1")).expect("over the total limit");
    assert_eq!(code, ErrorCode::PolicyViolation);
    assert!(message.contains("the limit is 67108864"), "{message}");
    assert_eq!(set(0, 7, None), None, "deleting configs frees capacity");
    assert_eq!(set(9, 7, Some("1")), None);
}
