//! The settings that differ between two versions of a `server.properties` file.

use crate::plan::HIDDEN;
use crate::topology::shared::is_url_with_key;
use kq_base::collections::CollectSet;
use kq_config::{BrokerSettings, Entry, parse_properties, table};
use std::collections::BTreeSet;
use std::fmt;

/// A setting that was changed, added or removed. Its `Display` output hides secrets.
pub(crate) struct SettingChange {
    pub name: String,
    old: Option<String>,
    new: Option<String>,
    /// Whether a kqd that reloads the file keeps the old value.
    pub needs_restart: bool,
}

impl fmt::Display for SettingChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |value: &Option<String>| match value.as_deref() {
            Some(value) if table::is_sensitive(&self.name) || is_url_with_key(value) => HIDDEN.to_owned(),
            Some("") | None => "\"\"".to_owned(),
            Some(value) => value.to_owned(),
        };
        match (&self.old, &self.new) {
            (None, _) => write!(f, "{}: added {}", self.name, shown(&self.new)),
            (_, None) => write!(f, "{}: removed {}", self.name, shown(&self.old)),
            _ => write!(f, "{}: {} -> {}", self.name, shown(&self.old), shown(&self.new)),
        }
    }
}

/// The changes from the file `old` to the file `new`, sorted by name. If a file is invalid, all of them need a restart.
pub(crate) fn diff(old: &str, new: &str) -> Vec<SettingChange> {
    let [old, new] = [old, new].map(|text| parse_properties(text).unwrap_or_default());
    let settings = |entries: &[Entry]| BrokerSettings::check(entries, |_| true).settings;
    let reload = settings(&old).zip(settings(&new)).map(|(old, new)| old.reloaded(&new).1);
    let value = |entries: &[Entry], name: &String| {
        entries.iter().rfind(|entry| entry.key == *name).map(|entry| entry.value.trim().to_owned())
    };
    let names: BTreeSet<&String> = old.iter().chain(&new).map(|entry| &entry.key).collect_set();
    let changes = names.into_iter().map(|name| SettingChange {
        name: name.clone(),
        old: value(&old, name),
        new: value(&new, name),
        needs_restart: reload.as_ref().is_none_or(|reload| reload.restart_required.contains(name)),
    });
    changes.filter(|change| change.old != change.new).collect()
}

/// Whether a kqd that runs with the file `old` needs neither a reload nor a restart for `new`. Added, removed and
/// replaced voters do not count, because a running node gets the voters from the metadata log.
pub(crate) fn is_equivalent(old: &str, new: &str) -> bool {
    old == new
        || diff(old, new).iter().all(|change| {
            change.name == kq_config::declared!(Broker, "controller.quorum.voters") && !change.needs_restart
        })
}

/// Hides the secrets in a unified diff of two `server.properties` files. A line that does not begin with a known
/// setting may continue a secret value, so it is hidden entirely.
pub(crate) fn hide_secrets(unified: &str) -> String {
    const HEADER_LINES: usize = 2;
    let hide = |(index, line): (usize, &str)| {
        let (sign, text) = line.split_at_checked(1).unwrap_or_default();
        let key = text.split(['=', ':']).next().unwrap_or_default().trim();
        let is_content = index >= HEADER_LINES && ["+", "-", " "].contains(&sign) && !text.trim().is_empty();
        let is_prose = text.starts_with("# ") && !text.contains('=');
        if !is_content || is_prose || !(table::is_sensitive(key) || is_url_with_key(text)) {
            format!("{line}\n")
        } else if table::known(key).is_some() {
            format!("{sign}{key}={HIDDEN}\n")
        } else {
            format!("{sign}{HIDDEN}\n")
        }
    };
    unified.lines().enumerate().map(hide).collect::<Vec<_>>().concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_classified_and_secrets_are_hidden() {
        let old = "num.io.threads=2\nnum.partitions=2\nssl.key.password=first\nbroker.rack=a\n";
        let new = "num.io.threads=4\nlog.retention.ms=9\nssl.key.password=second\nbroker.rack = a\n";
        let changes = diff(old, new);
        assert_eq!(
            changes.iter().map(ToString::to_string).collect::<Vec<_>>(),
            [
                "log.retention.ms: added 9",
                "num.io.threads: 2 -> 4",
                "num.partitions: removed 2",
                "ssl.key.password: [hidden] -> [hidden]",
            ]
        );
        assert_eq!(changes[..3].iter().map(|change| change.needs_restart).collect::<Vec<_>>(), [false, false, true]);
        assert!(diff("num.io.threads=many", "num.io.threads=4")[0].needs_restart);
    }

    #[test]
    fn a_unified_diff_shows_no_secret() {
        let start = "--- f\n+++ f\n@@ -1,3 +1,2 @@\n # Node 1\n+num.partitions=2\n";
        let hidden = hide_secrets(&format!("{start}-sasl.jaas.config=Module \\\n-  password=\"x\";\n"));
        assert_eq!(hidden, format!("{start}-sasl.jaas.config=[hidden]\n-[hidden]\n"));
    }

    #[test]
    fn comments_and_the_number_of_voters_do_not_matter_to_a_running_node() {
        let file = |rest: &str| {
            format!("node.id=1\nlisteners=PLAINTEXT://a:1,CONTROLLER://a:2\ncontroller.quorum.voters=1@a:2,{rest}\n")
        };
        for (rest, expected) in
            [("2@b:2\n# A comment.", true), ("2@b:2,3@c:2", true), ("2@b:3", false), ("2@b:2\nnum.io.threads=4", false)]
        {
            assert_eq!(is_equivalent(&file("2@b:2"), &file(rest)), expected, "{rest}");
        }
    }
}
