//! Properties and TOML files, loaded as broker, topic and client settings. Parsed properties survive a round trip, and
//! no password appears in an error, a log message or `Debug` output.
//!
//! The input is the content of a file.

use kq_config::security::ClientSecurity;
use kq_config::text::{Legacy, decode};
use kq_config::{BrokerSettings, ClientSettings, Entry, TopicSettings, parse_properties, parse_toml};
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// Replaces the value of every setting whose name ends in `.password`.
const PASSWORD: &str = "«1729»";

static DEFAULTS: LazyLock<BrokerSettings> = LazyLock::new(|| {
    let entries = parse_properties("node.id=1").expect("properties");
    BrokerSettings::load(&entries).expect("settings").0
});

pub fn check(input: &[u8]) -> bool {
    let Ok(text) = decode(input, Legacy::Latin1) else { return false };
    let properties = parse_properties(&text).inspect(|entries| check_round_trip(entries));
    [properties, parse_toml(&text)].map(|entries| entries.is_ok_and(check_loading)).contains(&true)
}

fn check_round_trip(entries: &[Entry]) {
    let mut text = String::new();
    for entry in entries {
        text += &format!("{}={}\n", escape(&entry.key), escape(&entry.value));
    }
    let renumbered = entries.iter().zip(1..).map(|(entry, line)| Entry { line, ..entry.clone() });
    assert_eq!(parse_properties(&text).expect("escaped properties"), renumbered.collect::<Vec<_>>());
}

fn escape(text: &str) -> String {
    let escape_unit = |unit: u16| match u8::try_from(unit) {
        Ok(byte) if byte.is_ascii_alphanumeric() => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    text.encode_utf16().map(escape_unit).collect()
}

fn check_loading(mut entries: Vec<Entry>) -> bool {
    if entries.iter().any(|entry| entry.key.contains(PASSWORD) || entry.value.contains(PASSWORD)) {
        return false;
    }
    for entry in entries.iter_mut().filter(|entry| entry.key.ends_with(".password")) {
        entry.value = PASSWORD.to_owned();
    }
    let broker = BrokerSettings::load(&entries);
    let client = ClientSettings::load(&entries);
    let security = ClientSecurity::from_entries(&entries);
    let overrides: BTreeMap<String, String> = entries.into_iter().map(|entry| (entry.key, entry.value)).collect();
    let topic = TopicSettings::resolve(&DEFAULTS, &overrides);
    let shown = format!("{broker:?}\n{client:?}\n{security:?}\n{topic:?}");
    assert!(!shown.contains(PASSWORD), "a password is shown: {shown}");
    broker.is_ok() || (client.is_ok() && security.is_ok()) || topic.is_ok()
}
