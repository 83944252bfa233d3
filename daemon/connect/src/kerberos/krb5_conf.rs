//! Reads `krb5.conf`: the defaults, KDCs, trust paths, and the realms of hosts. Of repeated values the first wins.

use super::{read_file, variable};
use kq_base::types::Millis;
use kq_config::excerpt;
use kq_config::security::KerberosFile;
use kq_config::text::{Legacy, decode};
use std::collections::BTreeMap;
use std::path::Path;

/// Maximum depth of `include` and `includedir`, which ends a cycle.
const INCLUDE_DEPTH_MAX: usize = 8;
const CLOCK_SKEW_MS_DEFAULT: Millis = 300_000;

#[derive(Debug, Default, PartialEq)]
pub(crate) struct Krb5Conf {
    defaults: BTreeMap<String, String>,
    kdcs: BTreeMap<String, Vec<String>>,
    domains: BTreeMap<String, String>,
    /// The realms between that of a client and that of a service.
    paths: BTreeMap<(String, String), Vec<String>>,
}

impl Krb5Conf {
    /// The default files need not exist, because a listener can do without them.
    pub(crate) fn load(file: &KerberosFile) -> Result<Krb5Conf, String> {
        let mut conf = Krb5Conf::default();
        match file {
            KerberosFile::Default => {
                let paths = variable("KRB5_CONFIG").unwrap_or_else(|| "/etc/krb5.conf".to_owned());
                for path in paths.split(':').filter(|path| Path::new(path).exists()) {
                    conf.read(&KerberosFile::Path(path.to_owned()), INCLUDE_DEPTH_MAX)?;
                }
            }
            KerberosFile::Path(_) => conf.read(file, INCLUDE_DEPTH_MAX)?,
            // A mirror's settings must not make a broker read files.
            _ => conf.read(file, 0)?,
        }
        Ok(conf)
    }

    pub(crate) fn default_realm(&self) -> Option<&str> {
        self.defaults.get("default_realm").map(String::as_str)
    }

    pub(crate) fn clock_skew_ms(&self) -> Millis {
        self.defaults.get("clockskew").and_then(|text| duration_ms(text)).unwrap_or(CLOCK_SKEW_MS_DEFAULT)
    }

    /// A default that names a file, with its parameters expanded.
    pub(crate) fn file_name(&self, name: &str) -> Option<String> {
        let uid = rustix::process::getuid().as_raw().to_string();
        let name = self.defaults.get(name)?.replace("%{uid}", &uid).replace("%{euid}", &uid);
        let name = name.replace("%{username}", &variable("USER").unwrap_or_default());
        Some(name.replace("%{TEMP}", &std::env::temp_dir().to_string_lossy()))
    }

    pub(crate) fn kdcs(&self, realm: &str) -> &[String] {
        self.kdcs.get(realm).map(Vec::as_slice).unwrap_or_default()
    }

    pub(crate) fn looks_up_kdcs(&self) -> bool {
        let value = self.defaults.get("dns_lookup_kdc").or(self.defaults.get("dns_fallback"));
        value
            .is_none_or(|value| !["false", "no", "n", "off", "nil", "0"].contains(&value.to_ascii_lowercase().as_str()))
    }

    /// The realm after `current` on the way from a client's realm to that of a service.
    pub(crate) fn next_realm<'a>(&'a self, client: &str, current: &str, service: &'a str) -> &'a str {
        let path = self.paths.get(&(client.to_owned(), service.to_owned())).map(Vec::as_slice).unwrap_or_default();
        let previous = std::iter::once(client).chain(path.iter().map(String::as_str));
        previous.zip(path).find(|(realm, next)| *realm == current && *next != ".").map_or(service, |(_, next)| next)
    }

    /// The realm of the longest matching domain, or the default realm. `host` is in lower case.
    pub(crate) fn realm_of(&self, host: &str) -> Option<&str> {
        let parents = host.match_indices('.').flat_map(|(at, _)| [&host[at..], &host[at + 1..]]);
        let realm = std::iter::once(host).chain(parents).find_map(|domain| self.domains.get(domain));
        realm.map(String::as_str).or(self.default_realm())
    }

    /// The same configuration as one file.
    pub(crate) fn to_text(&self) -> String {
        let line = |(name, value): (&String, &String)| format!("{name} = {value}");
        let mut lines = vec!["[libdefaults]".to_owned()];
        lines.extend(self.defaults.iter().map(line));
        lines.push("[domain_realm]".to_owned());
        lines.extend(self.domains.iter().map(line));
        lines.push("[realms]".to_owned());
        lines.extend(self.kdcs.iter().map(|(realm, kdcs)| format!("{realm} = {{\nkdc = {}\n}}", kdcs.join(" "))));
        lines.push("[capaths]".to_owned());
        lines.extend(self.paths.iter().map(|((from, to), path)| format!("{from} = {{\n{to} = {}\n}}", path.join(" "))));
        lines.join("\n")
    }

    fn read(&mut self, file: &KerberosFile, depth: usize) -> Result<(), String> {
        let (description, bytes) = read_file("Kerberos configuration", file, "")?;
        let text = decode(&bytes, Legacy::Latin1).map_err(|error| format!("cannot read {description}: {error}"))?;
        // The section, and the names of the open braces in it.
        let mut scope: Vec<&str> = Vec::new();
        let mut last_name = "";
        for (at, line) in text.lines().map(without_comment).enumerate().filter(|(_, line)| !line.is_empty()) {
            let failed = |why: &str| format!("line {} of {description}: {why}", at + 1);
            if let Some((directive @ ("include" | "includedir"), path)) = line.split_once([' ', '\t']) {
                let depth = depth.checked_sub(1).ok_or_else(|| failed("no further file may be included here"))?;
                let paths = if directive == "include" { Ok(vec![path.trim().to_owned()]) } else { list(path.trim()) };
                for path in paths.map_err(|why| failed(&why))? {
                    self.read(&KerberosFile::Path(path), depth)?;
                }
            } else if let Some((section, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
                scope = vec![section.trim()];
            } else if line == "{" {
                scope.push(last_name);
            } else if line.starts_with('}') && scope.len() > 1 {
                scope.pop();
            } else if let Some((name, value)) = line.split_once('=') {
                last_name = name.trim().trim_end_matches('*');
                match value.trim().trim_matches('"') {
                    "" => {}
                    "{" => scope.push(last_name),
                    value => self.set(&scope, last_name, value).map_err(failed)?,
                }
            } else if !scope.is_empty() {
                return Err(failed("expected name = value"));
            }
        }
        Ok(())
    }

    fn set(&mut self, scope: &[&str], name: &str, value: &str) -> Result<(), &'static str> {
        let map = match (scope, name) {
            (["libdefaults"], "clockskew") if duration_ms(value).is_none() => {
                return Err("expected a number of seconds for clockskew");
            }
            (["libdefaults"], _) => &mut self.defaults,
            (["domain_realm"], _) => &mut self.domains,
            (["realms", realm], "kdc") => {
                let kdcs = value.split([' ', '\t', ',']).filter(|kdc| !kdc.is_empty()).map(str::to_owned);
                self.kdcs.entry((*realm).to_owned()).or_default().extend(kdcs);
                return Ok(());
            }
            (["capaths", client], _) => {
                let path = self.paths.entry(((*client).to_owned(), name.to_owned())).or_default();
                path.extend(value.split_whitespace().map(str::to_owned));
                return Ok(());
            }
            _ => return Ok(()),
        };
        map.entry(name.to_ascii_lowercase()).or_insert_with(|| value.to_owned());
        Ok(())
    }
}

fn without_comment(line: &str) -> &str {
    let mut marks = line.match_indices(['#', ';']).map(|(at, _)| &line[..at]);
    marks.find(|before| before.is_empty() || before.ends_with(char::is_whitespace)).unwrap_or(line).trim()
}

/// The files that `includedir` reads, in order. Editors' and package managers' backups are left out.
fn list(dir: &str) -> Result<Vec<String>, String> {
    let entries = std::fs::read_dir(dir).map_err(|error| format!("cannot list {}: {error}", excerpt(dir)))?;
    let is_included = |name: &String| {
        (name.ends_with(".conf") && !name.starts_with('.'))
            || name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
    };
    let files = entries.flatten().filter(|entry| entry.path().is_file());
    let names = files.filter_map(|entry| entry.file_name().into_string().ok()).filter(is_included);
    let mut paths: Vec<String> = names.map(|name| format!("{dir}/{name}")).collect();
    paths.sort();
    Ok(paths)
}

/// Parses seconds, or a duration such as `5m`.
fn duration_ms(text: &str) -> Option<Millis> {
    let with_unit = || u32::try_from(text.parse::<jiff::SignedDuration>().ok()?.as_secs()).ok();
    text.parse::<u32>().ok().or_else(with_unit).map(|seconds| Millis::from(seconds) * 1000)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kerberos::tests::inline;

    #[test]
    fn a_file_from_windows_with_includes_is_read() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().display();
        let main = format!(
            "\u{feff}# site\nincludedir {root}\n[libdefaults]\n default_realm = LATE\n clockskew = 2m\n[realms]\n \
             HOME =\n {{\n  kdc = a:88 # primary\n  ; kdc = old\n  names = {{\n kdc = x\n }}\n  kdc = b\n }}\n\
             [domain_realm]\n .Away.org = AWAY\n one.away.org = ONE\n[capaths]\nHOME = {{\nAWAY = A\nAWAY = B\nA = .\n}}"
        );
        std::fs::write(dir.path().join("krb5.ini"), main.replace('\n', "\r\n")).unwrap();
        std::fs::write(dir.path().join("site.conf"), "[libdefaults]\ndefault_realm = HOME").unwrap();
        let file = KerberosFile::Path(format!("{root}/krb5.ini"));
        let conf = Krb5Conf::load(&file).unwrap();
        assert_eq!(conf.kdcs("HOME").join(" "), "a:88 b");
        assert_eq!(conf.clock_skew_ms(), 120_000);
        let realms = ["x.y.away.org", "one.away.org", "faraway.org"].map(|host| conf.realm_of(host).unwrap());
        assert_eq!(realms, ["AWAY", "ONE", "HOME"]);
        assert_eq!(["HOME", "A", "B"].map(|realm| conf.next_realm("HOME", realm, "AWAY")), ["A", "B", "AWAY"]);
        assert_eq!(conf.next_realm("HOME", "HOME", "A"), "A");
        assert_eq!(Krb5Conf::load(&inline(conf.to_text().as_bytes())), Ok(conf));

        assert!(Krb5Conf::load(&inline(main.as_bytes())).unwrap_err().contains("no further file"));
        std::fs::write(dir.path().join("cycle"), format!("include {root}/krb5.ini")).unwrap();
        assert!(Krb5Conf::load(&file).unwrap_err().contains("no further file"));
        assert!(Krb5Conf::load(&inline(b"[realms]\nkdc a")).unwrap_err().starts_with("line 2 of "));
    }
}
