//! The stored form of every kind of record, and what an image makes of it.

use super::{decode_records, encode_records, has_secret_value, stored_field};
use crate::backup::{RestoredTopic, TopicBackup};
use crate::backup_state::GracePeriod;
use crate::kind::Kind;
use crate::mirror::{Mirror, Promotion, State};
use crate::record::PartitionChangeRecord;
use crate::tables::{CODES, Table};
use crate::{Image, MetadataRecord, Registration, ResourceType};
use kq_base::types::Uuid;
use kq_config::BrokerSettings;

const ID: Uuid = Uuid([1; 16]);

/// The resource type, the resource name and the fields, in the order of a snapshot. `$` stands for [`ID`].
const STORED: &[(i8, &str, &str)] = &[
    (-1, "a b", "TOPIC LITERAL READ ALLOW * User:c d="),
    (-2, "alice", "producer_byte_rate user c=1.5"),
    (-3, "alice", "SCRAM-SHA-256=4096 AQID AQID AQID"),
    (-4, "alice", "SCRAM-SHA-256="),
    (111, "cluster", "key=a2V5"),
    (110, "$", "members:0=1,2,3"),
    (109, "cluster", "all.but.one=|voters.support="),
    (108, "2", "complete:HQsU5NsBT-2uc-Ny4jOKyg=4|served:HQsU5NsBT-2uc-Ny4jOKyg=6"),
    (107, "$", "successor:0=2"),
    (106, "$", "gap.at=3|since=1|used.at=2"),
    (105, "group:unpaid orders", "claim:billing =|claim:worker-flags share.delivery.delay.ms=1000"),
    (104, "$", "deleted.at=5|moved:0 2=|unverified:0=7"),
    (103, "$", "move:0=1 2 5 broker_down"),
    (102, "cluster", "maintenance:1=5|paused="),
    (101, "1", "cause=why|manual="),
    (-32, "m", "created.at=0|promotion=groups|promotion.whole=|promotions=2|refusal=why|setting.topics=t"),
    (-32, "m", "source.cluster.id=c|state=paused"),
    (-33, "m", "sasl.mechanism=PLAIN"),
    (-34, "t", "attempt=0|attempt.at=5|end.10=7|end.2=8|failure=a|failure.1=b|id=$|mirror=m|promoted="),
    (-34, "t", "settings.copied=a,b|settings.skipped=c|skip.0=3|source.end.0=9|source.id=$|state=sealing"),
    (-35, "m", "3 a b TOPIC LITERAL READ ALLOW * User:c d="),
    (-40, "$", "config:a=1|default:b=2|deleted.at=3|name=t|partitions=2|replaced=|replication.factor=3|tiered="),
    (-40, "$", "waited.ms=4"),
    (-40, "cluster", "backup.id=$|copied.from=$|default:a=1|defaults.agree=|held=|recovered=2|reports.to=1 9"),
    (-40, "cluster", "restore.point=$ 3|restore:kq restore=|stored=|waited.ms=5|writes=9"),
    (-40, "zAAAAAAAAAAAAAAAAAAAAA", "lost=|name=u|partitions=1|purging=|replication.factor=1"),
    (-41, "$", "0=0 5|1=2 9|copying=|cut:1=7 4:3|held=|point=3|restored.at=1|source=$|until=2|waited.ms=6"),
    (-48, "hash", "expires.at=2|id=i|issued.at=1|owner=alice|renewable.until=3|renewer.00=bob|requester=admin"),
    (-49, "alice", "i="),
];

/// One record or more of each of Kafka's types.
pub(crate) fn kafka_records() -> Vec<MetadataRecord> {
    let id = Uuid([7; 16]);
    vec![
        MetadataRecord::topic("orders", id),
        MetadataRecord::config(ResourceType::Topic, "orders", "retention.ms".to_owned(), Some("5".to_owned())),
        MetadataRecord::partition(id, 0, vec![1]),
        MetadataRecord::new_leader(id, 0, 1),
        MetadataRecord::config(ResourceType::Topic, "orders", "retention.ms".to_owned(), None),
        MetadataRecord::producer_ids(1, 1000),
        MetadataRecord::feature("group.version", 0),
        MetadataRecord::register(
            &Registration {
                id: 2,
                incarnation: Uuid([9; 16]),
                endpoints: vec![("PLAINTEXT".to_owned(), "localhost".to_owned(), 9092)],
                rack: Some("r1".to_owned()),
                previous_epoch: -1,
                log_dirs: vec![Uuid([3; 16])],
                features: vec![("group.version".to_owned(), 0, 1)],
            },
            5,
        ),
        MetadataRecord::unfence(2, 5),
        MetadataRecord::shutting_down(2, 5),
        MetadataRecord::fence(2, 5),
        MetadataRecord::log_dirs(2, 5, vec![Uuid([3; 16])]),
        MetadataRecord::unregister(2, 5),
        MetadataRecord::clear_elr("orders"),
        MetadataRecord::PartitionChange(PartitionChangeRecord {
            partition_id: 0,
            topic_id: id,
            isr: Some(vec![1]),
            replicas: Some(vec![1, 2]),
            directories: Some(vec![Uuid::ZERO; 2]),
            eligible_leader_replicas: Some(vec![2]),
            ..PartitionChangeRecord::default()
        }),
        MetadataRecord::remove_topic(id),
    ]
}

/// Every field of kq's own kinds, in its stored form.
pub(crate) fn stored_records() -> Vec<MetadataRecord> {
    STORED.iter().flat_map(|&(code, key, fields)| stored(code, key, fields)).collect()
}

/// A field without `=` is removed.
fn stored(code: i8, key: &str, fields: &str) -> Vec<MetadataRecord> {
    let text = |text: &str| text.replace('$', &ID.to_text());
    let record = |field: &str| {
        let (name, value) = field.split_once('=').map_or((field, None), |(name, value)| (name, Some(text(value))));
        MetadataRecord::Config(stored_field(code, text(key), (name.to_owned(), value)))
    };
    fields.split('|').map(record).collect()
}

fn reread(records: &[MetadataRecord]) -> Vec<MetadataRecord> {
    decode_records(&encode_records(0, records)).unwrap()
}

fn image_of(records: &[MetadataRecord]) -> Image {
    let mut image = Image::default();
    reread(records).iter().for_each(|record| image.apply(record));
    image
}

#[test]
fn a_batch_round_trips() {
    assert_eq!(reread(&kafka_records()), kafka_records());
}

#[test]
fn every_stored_field_is_typed_and_keeps_its_bytes() {
    assert!(CODES.iter().all(|table| STORED.iter().any(|row| row.0 == table.0)), "every table has an example");
    let typed = reread(&stored_records());
    let image = image_of(&stored_records());
    for record in &typed {
        assert!(!format!("{record:?}").contains("Unknown"), "{record:?}");
    }
    assert_eq!(image.snapshot(), typed);
    assert_eq!(encode_records(0, &typed), encode_records(0, &stored_records()));
    assert_eq!((image.security_entries(), image.tables().row_count()), (4, 10));
    assert_eq!(image.mirror("m").unwrap().promotion, Some(Promotion { is_whole: true, syncs_groups: true }));
    assert_eq!(RestoredTopic::copying(&image, ID, 1), Some((ID, 2..9)));
    let periods = [(GracePeriod::Deletion(ID), 4), (GracePeriod::Recovery, 5), (GracePeriod::Restore(ID), 6)];
    assert_eq!(image.grace_periods().collect::<Vec<_>>(), periods);
}

#[test]
fn an_incomplete_row_is_hidden_and_survives_a_snapshot() {
    let all = reread(&stored_records());
    for count in 1..all.len() {
        assert_eq!(image_of(&all[..count]).snapshot(), all[..count]);
    }
    assert_eq!(image_of(&stored(-32, "m", "created.at=0|promotions=0")).mirror("m"), None);
}

#[test]
fn only_changes_are_written_and_a_row_vanishes_with_its_last_field() {
    let promotion = Some(Promotion { is_whole: true, syncs_groups: false });
    let mut image = Image::default();
    let first = Mirror { promotion, ..Mirror::default() };
    let second = Mirror { state: State::Stopped, ..Mirror::default() };
    for (mirror, fields) in [
        (first, "created.at=0|promotion=records|promotion.whole=|promotions=0|state=mirroring"),
        (second, "state=stopped|promotion|promotion.whole"),
    ] {
        let records = mirror.records(&image, "m");
        assert_eq!(encode_records(0, &records), encode_records(0, &stored(-32, "m", fields)));
        records.iter().for_each(|record| image.apply(record));
        assert!(mirror.records(&image, "m").is_empty());
        assert_eq!(image.mirror("m"), Some(mirror));
    }
    image.tables().mirrors.delete("m").iter().for_each(|record| image.apply(record));
    assert_eq!(image, Image::default());
}

#[test]
fn the_fields_of_a_newer_release_survive_a_snapshot() {
    let newer = stored(-34, "t", "end.01=x|failure.at=5|state.since=6");
    let mut image = image_of(&newer);
    assert_eq!(encode_records(0, &image.snapshot()), encode_records(0, &newer));
    image.tables().mirrored_topics.delete("t").iter().for_each(|record| image.apply(record));
    assert_eq!(image, Image::default());
}

#[test]
fn an_unreadable_record_is_an_error_that_names_it() {
    for (code, key, field, expected) in [
        (-32, "m", "state=x", "field 'state' of row 'm' in table mirrors is 'x', expected a mirror state"),
        (-32, "m", "promotion=x", "expected a promotion step"),
        (-34, "t", "end.1=", "expected a 64-bit integer"),
        (-40, "cluster", "held=false", "expected an empty value"),
        (-41, "$", "0=5", "expected two offsets"),
        (-41, "x", "held=", "type -41, resource 'x', name 'held'"),
        (-100, "", "a=", "newer kqd"),
        (-3, "alice", "SCRAM-SHA-256=secret", "type -3, resource 'alice'"),
    ] {
        let error = decode_records(&encode_records(0, &stored(code, key, field))).unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("secret"), "{error}");
    }
    assert_eq!([-1, -3, -32, -33, -100].map(has_secret_value), [false, true, false, true, true]);
}

#[test]
fn a_backup_has_only_its_kinds() {
    let mut image = image_of(&stored_records());
    for broker in ["", "1"] {
        image.apply(&MetadataRecord::config(ResourceType::Broker, broker, "a".to_owned(), Some("1".to_owned())));
    }
    let records = image.backup_records(&BrokerSettings::default());
    let mut kinds: Vec<Kind> = records.iter().map(Kind::of).collect();
    kinds.dedup();
    let expected = [
        Kind::ProducerIds,
        Kind::Table(Table::BackupState),
        Kind::Table(Table::CommitDefaults),
        Kind::Table(Table::RemoteTopic),
        Kind::Table(Table::Owners),
        Kind::Table(Table::RestoredTopic),
        Kind::Config(ResourceType::Broker),
        Kind::Acl,
        Kind::Quota,
        Kind::Credential,
    ];
    assert_eq!(kinds, expected);
    let backup = image_of(&records);
    assert_eq!(TopicBackup::all(&backup).map(|topic| (topic.id, topic.waited_ms)).collect::<Vec<_>>(), [(ID, None)]);
}
