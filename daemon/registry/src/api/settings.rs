//! `/config` and `/mode`, for a subject or for the whole registry.

use super::{Call, Level, Outcome, Right, not_permitted, refuse_fields};
use crate::error::Error;
use crate::schema::is_set;
use crate::store::{Key, Setting, Settings, context_of};
use serde_json::Value;

const LEVEL: &str = "compatibilityLevel";
/// Config fields with which Confluent's registry changes a new version or its subject. kq does not apply them.
const REWRITING_FIELDS: [&str; 5] =
    ["alias", "defaultMetadata", "overrideMetadata", "defaultRuleSet", "overrideRuleSet"];

/// The changes that a subject accepts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    ReadWrite,
    ReadOnly,
    /// Read-only, and as the global mode also for subjects that have their own.
    ReadOnlyOverride,
    Import,
}

impl Mode {
    fn name(self) -> &'static str {
        match self {
            Mode::ReadWrite => "READWRITE",
            Mode::ReadOnly => "READONLY",
            Mode::ReadOnlyOverride => "READONLY_OVERRIDE",
            Mode::Import => "IMPORT",
        }
    }

    fn from_json(name: &Value) -> Option<Mode> {
        let name = name.as_str()?;
        let all = [Mode::ReadWrite, Mode::ReadOnly, Mode::ReadOnlyOverride, Mode::Import];
        all.into_iter().find(|mode| mode.name().eq_ignore_ascii_case(name))
    }
}

impl Call<'_> {
    pub(super) fn mode(&self, subject: Option<&str>) -> Mode {
        let state = self.registry.read();
        // A mode that only another registry knows allows no changes.
        let of = |subject: Option<&str>| {
            let name = state.inherited(Setting::Mode, subject, "mode");
            name.map_or(Mode::ReadWrite, |name| Mode::from_json(name).unwrap_or(Mode::ReadOnly))
        };
        if of(None) == Mode::ReadOnlyOverride { Mode::ReadOnlyOverride } else { of(subject) }
    }

    pub(super) fn require_writable(&self, subject: Option<&str>) -> Result<(), Error> {
        if !matches!(self.mode(subject), Mode::ReadOnly | Mode::ReadOnlyOverride) {
            return Ok(());
        }
        let scope = subject.map_or_else(|| "The registry".to_owned(), |subject| format!("Subject '{subject}'"));
        Err(not_permitted(format!("{scope} is in read-only mode.")))
    }

    /// Refuses a new version that would lack the rules or metadata that another registry's config demands.
    pub(super) fn require_supported_config(&self, subject: &str) -> Result<(), Error> {
        let state = self.registry.read();
        let found =
            REWRITING_FIELDS.into_iter().find(|name| is_set(state.inherited(Setting::Config, Some(subject), name)));
        let Some(name) = found else { return Ok(()) };
        let hint = "delete that config, and send metadata and rules with the schema";
        Err(not_permitted(format!("The config for '{subject}' has `{name}`, which kq does not apply (hint: {hint}).")))
    }

    pub(super) fn get_setting(&self, setting: Setting, subject: Option<&str>) -> Result<Outcome, Error> {
        if subject.is_some() {
            self.require(Right::Read, subject)?;
        }
        self.current(setting, subject, self.query.flag("defaultToGlobal")).map(|fields| Value::from(fields).into())
    }

    /// A subject's own settings, or with `inherit` those in effect for it.
    fn current(&self, setting: Setting, subject: Option<&str>, inherit: bool) -> Result<Settings, Error> {
        let stored = |subject: Option<&str>| self.registry.read().settings(setting, subject).cloned();
        let mut fields = match (stored(subject), subject) {
            (Some(own), _) => own,
            (None, Some(subject)) if !inherit => {
                let (code, what) = match setting {
                    Setting::Config => (Error::CONFIG_NOT_FOUND, "compatibility"),
                    Setting::Mode => (Error::MODE_NOT_FOUND, "mode"),
                };
                return Err(Error::new(
                    code,
                    format!("Subject '{subject}' does not have subject-level {what} configured"),
                ));
            }
            (None, _) => stored(None).unwrap_or_default(),
        };
        fields.retain(|_, value| !value.is_null());
        match setting {
            Setting::Config => fields.insert(LEVEL.into(), self.level(subject).name().into()),
            Setting::Mode => fields.insert("mode".into(), self.mode(subject).name().into()),
        };
        Ok(fields)
    }

    pub(super) fn put_setting(
        &self,
        setting: Setting,
        subject: Option<&str>,
        body: &Settings,
    ) -> Result<Outcome, Error> {
        self.require_configurable(setting, subject)?;
        let accepted = match setting {
            Setting::Config => read_config(body)?,
            Setting::Mode => self.read_mode(subject, body)?,
        };
        let mut fields = Settings::new();
        fields.extend(subject.map(|subject| ("subject".to_owned(), Value::from(subject))));
        fields.extend(self.registry.read().settings(setting, subject).cloned().unwrap_or_default());
        for (name, value) in &accepted {
            fields.insert(if name == "compatibility" { LEVEL.to_owned() } else { name.clone() }, value.clone());
        }
        let record = Key::Setting(setting, subject.map(str::to_owned)).record(fields.into());
        Ok(Outcome { body: Value::from(accepted).to_string(), records: vec![record] })
    }

    pub(super) fn delete_setting(&self, setting: Setting, subject: Option<&str>) -> Result<Outcome, Error> {
        self.require_configurable(setting, subject)?;
        let former = self.current(setting, subject, false);
        let former = former.map_err(|_| super::subject_not_found(subject.unwrap_or_default()))?;
        let records = self.registry.read().tombstones(&Key::Setting(setting, subject.map(str::to_owned)));
        Ok(Outcome { body: Value::from(former).to_string(), records })
    }

    fn require_configurable(&self, setting: Setting, subject: Option<&str>) -> Result<(), Error> {
        // The settings of a context apply to subjects on which the sender may have no rights.
        self.require(Right::Configure, subject.filter(|subject| !is_context(subject)))?;
        if setting == Setting::Config { self.require_writable(subject) } else { Ok(()) }
    }

    fn read_mode(&self, subject: Option<&str>, body: &Settings) -> Result<Settings, Error> {
        let mode = body.get("mode").and_then(Mode::from_json).ok_or_else(|| {
            Error::new(
                Error::INVALID_MODE,
                "Invalid mode. Valid values are READWRITE, READONLY, READONLY_OVERRIDE and IMPORT.",
            )
        })?;
        if mode == Mode::Import && self.mode(subject) != Mode::Import && !self.query.flag("force") {
            let in_scope =
                |other: &str| subject.is_none_or(|it| it == other || (is_context(it) && other.starts_with(it)));
            if self.registry.read().all().any(|entry| !entry.is_deleted && in_scope(&entry.subject)) {
                return Err(not_permitted("IMPORT mode needs force=true where there are live subjects.".to_owned()));
            }
        }
        Ok(Settings::from_iter([("mode".to_owned(), mode.name().into())]))
    }
}

/// Whether this names a context as a whole, as `:.sales:` does.
fn is_context(subject: &str) -> bool {
    subject == format!(":{}:", context_of(subject))
}

/// The fields of a request that the registry applies.
fn read_config(body: &Settings) -> Result<Settings, Error> {
    refuse_fields(body, &REWRITING_FIELDS)?;
    refuse_fields(body, &["compatibilityGroup", "compatibilityPolicy", "validateFields", "validateRules"])?;
    let mut accepted = Settings::new();
    if let Some(normalize) = body.get("normalize").and_then(Value::as_bool) {
        accepted.insert("normalize".into(), normalize.into());
    }
    let name = body.get("compatibility").filter(|name| !name.is_null());
    match name.and_then(Value::as_str).and_then(Level::from_name) {
        Some(level) => _ = accepted.insert("compatibility".into(), level.name().into()),
        None if name.is_none() && !accepted.is_empty() => {}
        None => {
            let names = Level::ALL.map(Level::name).join(", ");
            let message = format!("Invalid compatibility level. Set `compatibility` to one of {names}.");
            return Err(Error::new(Error::INVALID_LEVEL, message));
        }
    }
    Ok(accepted)
}
