//! Looks up a security setting for a listener and a mechanism, from the most specific name to the plain one.

use super::{Mechanism, Secret};
use crate::error::ConfigError;
use crate::key::declared;
use crate::setting::parse_bool;
use crate::table::{self, LISTENER_PREFIX};
use crate::values::Values;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt::Display;
use std::str::FromStr;

const ZOOKEEPER_PREFIX: &str = "zookeeper.";

/// The values of a configuration, and the keys that have been read from it.
pub(super) struct Source<'a> {
    values: &'a Values,
    used: RefCell<BTreeSet<String>>,
}

impl<'a> Source<'a> {
    pub(crate) fn new(values: &'a Values) -> Source<'a> {
        Source { values, used: RefCell::default() }
    }

    /// A lookup of plain names.
    pub(crate) fn lookup(&self) -> Lookup<'_> {
        Lookup { values: self.values, used: &self.used, prefixes: vec![String::new()], listener: None }
    }

    pub(crate) fn is_used(&self, key: &str) -> bool {
        self.used.borrow().contains(key)
    }
}

/// A view of a configuration in which prefixed keys override plain ones.
#[derive(Clone)]
pub(crate) struct Lookup<'a> {
    values: &'a Values,
    used: &'a RefCell<BTreeSet<String>>,
    /// In order of precedence. Never empty.
    prefixes: Vec<String>,
    /// The listener's name in lower case.
    pub listener: Option<String>,
}

impl<'a> Lookup<'a> {
    /// Prefers `listener.name.<listener>.<setting>`.
    pub(crate) fn for_listener(&self, name: &str) -> Lookup<'a> {
        let name = name.to_ascii_lowercase();
        let prefixes = vec![format!("{LISTENER_PREFIX}{name}."), String::new()];
        Lookup { prefixes, listener: Some(name), ..self.clone() }
    }

    /// Prefers `listener.name.<listener>.<mechanism>.<setting>`. A client's settings have no such prefix.
    pub(crate) fn for_mechanism(&self, mechanism: Mechanism) -> Lookup<'a> {
        let mut lookup = self.clone();
        if let Some(listener) = &self.listener {
            let mechanism = mechanism.name().to_ascii_lowercase();
            lookup.prefixes.insert(0, format!("{LISTENER_PREFIX}{listener}.{mechanism}."));
        }
        lookup
    }

    /// Reads only `zookeeper.<setting>`.
    pub(crate) fn for_zookeeper(&self) -> Lookup<'a> {
        Lookup { prefixes: vec![ZOOKEEPER_PREFIX.to_owned()], listener: None, ..self.clone() }
    }

    pub(crate) fn is_for_zookeeper(&self) -> bool {
        self.prefixes[0] == ZOOKEEPER_PREFIX
    }

    /// The key of a setting with the longest prefix.
    pub(crate) fn specific_key(&self, name: &str) -> String {
        format!("{}{name}", self.prefixes[0])
    }

    /// The value under [`Lookup::specific_key`], unless it is empty.
    pub(crate) fn specific(&self, name: &str) -> Option<&'a str> {
        self.get(self.specific_key(name)).filter(|value| !value.is_empty())
    }

    /// The key that supplies a setting's value, or the plain name if the default applies.
    pub(crate) fn key(&self, name: &str) -> String {
        let mut keys = self.prefixes.iter().map(|prefix| format!("{prefix}{name}"));
        keys.find(|key| self.values.get(key).is_some()).unwrap_or_else(|| name.to_owned())
    }

    /// The value or the default, which may be empty.
    pub(crate) fn text(&self, name: &str) -> &'a str {
        let configured = self.prefixes.iter().find_map(|prefix| self.get(format!("{prefix}{name}")));
        configured.or_else(|| table::find(name).and_then(|setting| setting.default)).unwrap_or_default()
    }

    /// The value or the default, unless it is empty.
    pub(crate) fn optional(&self, name: &str) -> Option<&'a str> {
        Some(self.text(name)).filter(|value| !value.is_empty())
    }

    pub(crate) fn secret(&self, name: &str) -> Option<Secret> {
        self.optional(name).map(Secret::new)
    }

    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<T, ConfigError> {
        self.text(name).parse().map_err(|_| self.invalid(name, "Not a number in range"))
    }

    /// A boolean, which is false if it has neither a value nor a default.
    pub(crate) fn boolean(&self, name: &str) -> Result<bool, ConfigError> {
        let value = self.optional(name).map_or(Some(false), parse_bool);
        value.ok_or_else(|| self.invalid(name, "Expected value to be either true or false"))
    }

    /// An error about a setting's value. A secret is hidden, and so is a URL that may contain one.
    pub(crate) fn invalid(&self, name: &str, why: impl Display) -> ConfigError {
        let is_secret = table::is_sensitive(name) || name.ends_with(".url");
        ConfigError::invalid(&self.key(name), if is_secret { "[hidden]" } else { self.text(name) }, why)
    }

    /// An error about settings that are needed and not set, located at the setting that makes them necessary.
    pub(crate) fn missing(&self, message: String) -> ConfigError {
        let cause = if self.listener.is_some() {
            declared!(Broker, "listeners")
        } else {
            declared!(Client, "security.protocol")
        };
        ConfigError { name: Some(cause.to_owned()), ..ConfigError::new(message) }
    }

    fn get(&self, key: String) -> Option<&'a str> {
        let value = self.values.get(&key)?;
        self.used.borrow_mut().insert(key);
        Some(value.trim())
    }
}
