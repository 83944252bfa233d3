//! One layer of a configuration, as a map from names to values. Its `Debug` output hides passwords.

use super::error::name_excerpt;
use super::table;
use std::collections::BTreeMap;
use std::fmt;

/// Values by Kafka name, as text.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Values(BTreeMap<String, String>);

impl Values {
    /// Returns the value of a setting.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Sets one value.
    pub fn insert(&mut self, name: impl Into<String>, value: impl Into<String>) {
        self.0.insert(name.into(), value.into());
    }

    /// Iterates over all values, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// The underlying map.
    pub(crate) fn as_map(&self) -> &BTreeMap<String, String> {
        &self.0
    }
}

impl From<BTreeMap<String, String>> for Values {
    fn from(map: BTreeMap<String, String>) -> Values {
        Values(map)
    }
}

impl fmt::Debug for Values {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |name: &str, value| if table::is_sensitive(name) { "[hidden]" } else { value };
        f.debug_map().entries(self.iter().map(|(name, value)| (name_excerpt(name), shown(name, value)))).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::Values;

    #[test]
    fn debug_hides_passwords() {
        let mut values = Values::default();
        values.insert("ssl.key.password", "hunter2");
        values.insert("listener.name.inside.ssl.keystore.password", "hunter2");
        values.insert("num.partitions", "3");
        let text = format!("{values:?}");
        assert!(!text.contains("hunter2") && text.contains("\"3\""), "{text}");
    }
}
