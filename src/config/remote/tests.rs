//! Tests of the settings of tiered storage.

use super::*;
use crate::load::Report;
use crate::{Use, describe_broker, parse_properties, table};

const STORE: &str = "remote.log.storage.url=s3://bucket/a/b/";

fn check(text: &str) -> Report {
    BrokerSettings::check(&parse_properties(text).unwrap(), |_| false)
}

fn remote(text: &str) -> Option<RemoteSettings> {
    check(text).settings.unwrap().remote
}

fn configs(text: &str) -> BTreeMap<String, String> {
    let pairs = text.split(',').filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

#[test]
fn the_url_turns_the_store_on_unless_the_system_is_disabled() {
    let store = remote(STORE).unwrap().store;
    assert_eq!((store.kind, store.bucket.as_str(), store.prefix.as_str()), (StoreKind::S3, "bucket", "a/b"));
    assert_eq!(remote("remote.log.storage.url=file:///my bucket/").unwrap().store.url(), "file:///my bucket");
    assert_eq!((remote(""), remote(&format!("{STORE}\n{ENABLE}=false"))), (None, None));
    let plugin = check(&format!("{ENABLE}=true\n{PLUGIN}=com.example.Plugin"));
    assert_eq!((plugin.warnings.len(), plugin.settings.unwrap().remote), (1, None));
}

#[test]
fn a_file_for_aivens_plugin_works_and_shows_no_secret() {
    let text = format!(
        "{ENABLE}=true\n{PLUGIN}={AIVEN_PLUGIN}\n{BACKEND}=io.aiven.kafka.tieredstorage.storage.s3.S3Storage\n\
         rsm.config.storage.s3.bucket.name=logs\nrsm.config.key.prefix=kafka/\nrsm.config.chunk.size=1048576\n\
         rsm.config.storage.s3.endpoint.url=http://127.0.0.1:9000\nrsm.config.storage.aws.access.key.id=id\n\
         rsm.config.storage.aws.secret.access.key=hunter2\nrsm.config.fetch.chunk.cache.class=DiskChunkCache\n\
         remote.log.storage.option.token=hunter2\nrlmm.config.remote.log.metadata.topic.replication.factor=1"
    );
    let report = check(&text);
    assert_eq!((report.notes.len(), report.warnings.len()), (2, 0), "{:?}", report.notes);
    let settings = report.settings.unwrap();
    let store = settings.remote.clone().unwrap().store;
    assert_eq!((store.url().as_str(), store.chunk_bytes, store.path_style), ("s3://logs/kafka", 1 << 20, true));
    assert_eq!((store.secret_access_key.as_deref(), &store.options), (Some("hunter2"), &configs("token=hunter2")));
    assert!(!format!("{store:?} {settings:?} {:?}", describe_broker(&settings)).contains("hunter2"));
    assert!(check(&format!("{text}\nrsm.config.encryption.enabled=true")).errors[0].message.contains("encrypt"));
}

#[test]
fn a_bad_store_is_refused_without_showing_credentials() {
    for text in [
        "remote.log.storage.url=bucket",
        "remote.log.storage.url=ftp://bucket",
        "remote.log.storage.url=s3://",
        "remote.log.storage.url=s3://bucket/../x",
        "remote.log.storage.url=file://relative",
        "remote.log.storage.url=s3://id:hunter2@bucket",
        "remote.log.storage.url=s3://b\nremote.log.storage.endpoint=https://id:hunter2@host",
        "remote.log.storage.url=s3://b\nremote.log.storage.secret.access.key=hunter2",
    ] {
        let errors = check(text).errors;
        assert!(errors.len() == 1 && !errors[0].to_string().contains("hunter2"), "{text}: {errors:?}");
    }
}

#[test]
fn every_effective_setting_has_an_effect() {
    let effects = |text: &str| {
        let broker = check(&format!("{STORE}\n{text}")).settings.unwrap();
        (broker.remote, broker.topic.remote)
    };
    let is_remote = |name: &str| ["remote.", "log.local.", ".tiered."].iter().any(|part| name.contains(part));
    for row in table::all().filter(|row| row.usage == Use::Effective && is_remote(row.name)) {
        let value = match row.name {
            PLUGIN | "remote.log.storage.access.key.id" | "remote.log.storage.secret.access.key" => continue,
            URL => "gs://other",
            ENABLE | "log.remote.backup.enable" => "false",
            "remote.log.storage.path.style" | "follower.fetch.last.tiered.offset.enable" => "true",
            "remote.log.storage.endpoint" => "http://127.0.0.1:1",
            "remote.log.storage.part.bytes" => "6000000",
            _ => "2000",
        };
        assert_ne!(effects(&format!("{}={value}", row.name)), effects(""), "{}", row.name);
    }
}

#[test]
fn a_tiered_topics_configs_are_checked_as_in_kafka() {
    let broker = check(STORE).settings.unwrap();
    for (own, refusal) in [
        ("", ""),
        ("retention.ms=-1,local.retention.ms=5,local.retention.bytes=5", ""),
        ("remote.log.copy.disable=true,retention.ms=5,local.retention.ms=5", ""),
        ("cleanup.policy=compact", "cleanup.policy=delete"),
        ("retention.ms=4,local.retention.ms=5", "not be more than retention.ms"),
        ("retention.bytes=4,local.retention.bytes=-1", "must not be -1"),
        ("remote.log.copy.disable=true,local.retention.ms=5", "identical"),
        ("local.retention.ms=5,remote.copy.lag.ms=6", "remote.copy.lag.ms"),
    ] {
        let found = TopicSettings::resolve(&broker, &configs(&format!("remote.storage.enable=true,{own}")));
        let message = found.err().map(|error| error.message).unwrap_or_default();
        assert!(message.contains(refusal) && message.is_empty() == refusal.is_empty(), "{own}: {message}");
    }
    let tiered = configs("remote.storage.enable=true");
    assert!(check_disabling(&tiered, &configs("")).is_err());
    assert_eq!(check_disabling(&tiered, &configs("remote.log.delete.on.disable=true")), Ok(()));
}

#[test]
fn dynamic_values_tune_the_broker_and_do_not_change_the_store() {
    let broker = check(STORE).settings.unwrap();
    let dynamic = "rsm.config.encryption.enabled=true,rsm.config.storage.s3.region=x,remote.fetch.max.wait.ms=7";
    let found = broker.with_dynamic(&configs(dynamic), &BTreeMap::new()).unwrap().remote.unwrap();
    assert_eq!((found.store, found.fetch_max_wait_ms), (remote(STORE).unwrap().store, 7));
}

#[test]
fn a_connection_string_names_the_account_and_its_cloud() {
    for name in ["remote.log.storage.option.connection_string", "rsm.config.storage.azure.connection.string"] {
        let text = format!("{URL}=az://logs\n{name}=AccountName=acme;AccountKey=aw==; EndpointSuffix=example.com");
        let store = remote(&text).unwrap().store;
        assert_eq!(store.endpoint.as_deref(), Some("https://acme.blob.example.com"));
        assert_eq!((store.secret_access_key.as_deref(), store.options.len()), (Some("aw=="), 0));
    }
}

#[test]
fn aivens_part_sizes_apply_down_to_the_minimum() {
    for (scheme, name) in [("az", "azure.upload.block.size"), ("gs", "gcs.resumable.upload.chunk.size")] {
        let text = |value: &str| format!("{URL}={scheme}://logs\nrsm.config.storage.{name}={value}");
        let values = ["26214400", "262144", "262144\nremote.log.storage.part.bytes=6291456"];
        assert_eq!(values.map(|value| remote(&text(value)).unwrap().store.part_bytes), [25 << 20, 5 << 20, 6 << 20]);
        assert!(check(&text("large")).errors[0].message.contains(name));
    }
}

#[test]
fn aivens_s3_settings_are_applied_explained_or_refused() {
    let text = |line: &str| format!("{STORE}\nrsm.config.storage.{line}");
    let options = remote(&text("aws.certificate.check.enabled=false")).unwrap().store.options;
    assert_eq!(options, configs("allow_invalid_certificates=true"));
    for (line, why) in [("s3.api.call.timeout=1", "slow link"), ("aws.checksum.check.enabled=false", "every read")] {
        assert!(check(&text(line)).notes.iter().any(|note| note.contains(why)), "{line}");
    }
    let both = check(&text("aws.credentials.file=/keys\nrsm.config.storage.aws.credentials.provider.class=Mine"));
    assert!(both.warnings[0].message.ends_with("provider.class has no effect: a credentials file is set"));
    assert!(check(&text("s3.storage.class=GLACIER")).errors[0].message.contains("archived"));
}
