//! Deprecated names that released code still uses. Each is exported at its original path.

use crate::config::{BrokerSettings, ConfigError, Setting};
use std::collections::BTreeMap;

pub(crate) mod table {
    #[deprecated(note = "renamed to `KnownName`")]
    pub use crate::config::table::KnownName as Known;
}

impl BrokerSettings {
    #[deprecated(note = "renamed to `with_valid_dynamic`")]
    pub fn with_dynamic_that_holds(
        &self,
        cluster: &BTreeMap<String, String>,
        broker: &BTreeMap<String, String>,
    ) -> (Option<BrokerSettings>, Option<ConfigError>) {
        self.with_valid_dynamic(cluster, broker)
    }
}

impl Setting {
    #[deprecated(note = "renamed to `ignored`")]
    pub const fn accepted(self, why: &'static str) -> Setting {
        self.ignored(why)
    }
}
