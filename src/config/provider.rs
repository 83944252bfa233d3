//! Config providers (KIP-297): `${name:key}` and `${name:path:key}` are replaced from the environment, a properties file
//! or a directory.

use super::error::{ConfigError, excerpt};
use super::java_regex::compile_whole;
use super::key::declared;
use super::parse::{Entry, parse_properties};
use super::setting::list;
use super::text::{Legacy, decode};
use kq_base::collections::CollectMap;
use std::collections::BTreeMap;
use std::path::{Component, Path};

/// The setting that names the providers, and the prefix of their own settings.
pub(crate) const PROVIDERS: &str = declared!(Broker, "config.providers");
/// Maximum number of references in one configuration.
const REFERENCES_MAX: usize = 1_000;
/// Maximum total size of the expanded references in one configuration.
const EXPANDED_BYTES_MAX: usize = 16 << 20;

/// The source of the values that providers read.
pub trait Environment {
    /// Reads an environment variable.
    fn variable(&self, name: &str) -> Option<String>;

    /// Reads a file.
    ///
    /// # Errors
    /// Returns the reason if the file cannot be read.
    fn file(&self, path: &Path) -> Result<Vec<u8>, String>;
}

/// Whether `name` configures the providers themselves.
pub(crate) fn is_provider_setting(name: &str) -> bool {
    name.strip_prefix(PROVIDERS).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Replaces the references in all values. As in Kafka, a reference to an unconfigured provider is left as plain text.
///
/// Returns an error for each unresolvable reference in a setting for which `is_used` is true. Kafka would use the
/// reference itself as the value.
pub fn resolve(
    entries: &mut [Entry],
    environment: &impl Environment,
    is_used: impl Fn(&str) -> bool,
) -> Vec<ConfigError> {
    let own = entries.iter().filter(|entry| is_provider_setting(&entry.key));
    let settings: BTreeMap<String, String> =
        own.map(|entry| (entry.key.clone(), entry.value.trim().into())).collect_map();
    let mut providers = Providers { settings, environment, references: 0, expanded_bytes: 0 };
    let mut errors = Vec::new();
    for entry in entries.iter_mut().filter(|entry| !is_provider_setting(&entry.key)) {
        match providers.expand(&entry.value) {
            Ok(value) => entry.value = value,
            Err(why) if is_used(&entry.key) => {
                let error = ConfigError::new(format!("{}: {why}", excerpt(&entry.key))).at(entry.line);
                errors.push(ConfigError { name: Some(entry.key.clone()), ..error });
            }
            Err(_) => {}
        }
    }
    errors
}

struct Providers<'a, E> {
    settings: BTreeMap<String, String>,
    environment: &'a E,
    references: usize,
    expanded_bytes: usize,
}

impl<E: Environment> Providers<'_, E> {
    fn expand(&mut self, mut rest: &str) -> Result<String, String> {
        let Some(names) = self.settings.get(PROVIDERS) else { return Ok(rest.to_owned()) };
        let mut out = String::new();
        while let Some((before, after)) = rest.split_once("${")
            && let Some((reference, after)) = after.split_once('}')
        {
            self.references += 1;
            if self.references > REFERENCES_MAX || self.expanded_bytes > EXPANDED_BYTES_MAX {
                return Err(format!(
                    "more than {REFERENCES_MAX} references or {} MiB of values",
                    EXPANDED_BYTES_MAX >> 20
                ));
            }
            out.push_str(before);
            match reference.split_once(':').filter(|(name, _)| list(names).any(|known| known == *name)) {
                Some((name, location)) => {
                    let (path, key) = location.split_once(':').unwrap_or(("", location));
                    let value = self.lookup(name, path, key);
                    let value = value.map_err(|why| format!("cannot resolve ${{{}}}: {why}", excerpt(reference)))?;
                    self.expanded_bytes += value.len();
                    out.push_str(&value);
                }
                None => out.push_str(&format!("${{{reference}}}")),
            }
            rest = after;
        }
        Ok(out + rest)
    }

    fn lookup(&self, name: &str, path: &str, key: &str) -> Result<String, String> {
        let setting =
            |suffix: &str| self.settings.get(&format!("{PROVIDERS}.{name}.{suffix}")).filter(|v| !v.is_empty());
        let class = setting("class").ok_or_else(|| format!("{PROVIDERS}.{}.class is not set", excerpt(name)))?;
        let read = |path: &Path| match setting("param.allowed.paths") {
            Some(allowed)
                if path.components().any(|part| part == Component::ParentDir)
                    || !list(allowed).any(|dir| !dir.is_empty() && path.starts_with(dir)) =>
            {
                Err("the path is outside allowed.paths".to_owned())
            }
            _ => self.environment.file(path),
        };
        match class.strip_prefix("org.apache.kafka.common.config.provider.") {
            Some("EnvVarConfigProvider") => {
                match setting("param.allowlist.pattern").map(|pattern| compile_whole(pattern)) {
                    _ if !path.is_empty() => Err("this provider takes no path".into()),
                    Some(Err(why)) => Err(format!("allowlist.pattern is not a valid regular expression: {why}")),
                    Some(Ok(allowed)) if !allowed.is_match(key) => Err("allowlist.pattern does not match it".into()),
                    _ => self.environment.variable(key).ok_or_else(|| "the environment variable is not set".into()),
                }
            }
            Some("FileConfigProvider") => {
                let entries = decode(&read(Path::new(path))?, Legacy::Latin1).and_then(|text| parse_properties(&text));
                let entries = entries.map_err(|error| error.to_string())?;
                let entry = entries.iter().rfind(|entry| entry.key == key);
                entry.map(|entry| entry.value.clone()).ok_or_else(|| "the file has no such key".into())
            }
            Some("DirectoryConfigProvider") if path.is_empty() || key.contains('/') => {
                Err("expected a directory and the name of a file in it".into())
            }
            Some("DirectoryConfigProvider") => {
                let text = decode(&read(&Path::new(path).join(key))?, Legacy::Refuse);
                // A final line ending would end up inside the quotes of a JAAS option.
                text.map(|text| text.trim_end_matches('\n').to_owned()).map_err(|error| error.to_string())
            }
            _ => Err(format!("kq has Kafka's env, file and directory providers, but cannot load {}", excerpt(class))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Fixed;

    impl Environment for Fixed {
        fn variable(&self, name: &str) -> Option<String> {
            ["GROUP", "HIDDEN"].contains(&name).then(|| "billing".into())
        }

        fn file(&self, _: &Path) -> Result<Vec<u8>, String> {
            Ok("\u{feff}port: 9\r\nuser\u{a0}= a\r\n".into())
        }
    }

    fn resolved(value: &str) -> Result<String, String> {
        let class = "class=org.apache.kafka.common.config.provider";
        let text = format!(
            "a={value}\nconfig.providers=env, file,dir,vault\nconfig.providers.env.{class}.EnvVarConfigProvider\n\
             config.providers.env.param.allowlist.pattern=G.*\nconfig.providers.file.{class}.FileConfigProvider\n\
             config.providers.dir.{class}.DirectoryConfigProvider\nconfig.providers.dir.param.allowed.paths=/secrets\n\
             config.providers.vault.class=com.example.Vault\nunused=${{vault:x}}"
        );
        let mut entries = parse_properties(&text).unwrap();
        match resolve(&mut entries, &Fixed, |name| name == "a").pop() {
            Some(error) => Err(error.to_string()),
            None => Ok(entries.remove(0).value),
        }
    }

    #[test]
    fn references_are_replaced() {
        assert_eq!(resolved("${env:GROUP}-${file:/a:port}").as_deref(), Ok("billing-9"));
        assert_eq!(resolved("${dir:/secrets/kafka:x}").as_deref(), Ok("port: 9\nuser\u{a0}= a"));
        assert_eq!(resolved("${other:x} ${y} ${").as_deref(), Ok("${other:x} ${y} ${"));
    }

    #[test]
    fn an_unresolved_reference_is_an_error() {
        for (value, why) in [
            ("${env:GONE}", "line 1: a: cannot resolve ${env:GONE}: the environment variable is not set"),
            ("${env:HIDDEN}", "allowlist.pattern"),
            ("${file:/a:host}", "no such key"),
            ("${file:/a:user}", "no such key"),
            ("${dir:/etc:x}", "allowed.paths"),
            ("${dir:/secrets/../etc:x}", "allowed.paths"),
            ("${vault:x}", "cannot load com.example.Vault"),
        ] {
            assert!(resolved(value).unwrap_err().contains(why), "{value}: {:?}", resolved(value));
        }
    }
}
