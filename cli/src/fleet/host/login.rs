//! The ssh configuration file, user and key, from flags or the environment.

use kq_cli_base::failure::Failure;
use kq_cli_base::shell::quoted;
use rustix::fs::{Access, access};
use std::convert::Infallible;
use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The value of `ssh -F` that selects no configuration file.
const NO_CONFIG: &str = "none";
/// A larger file is not a key, and is not read.
const KEY_BYTES_MAX: u64 = 1 << 20;

/// Flags of the commands that use ssh. The values live until kq exits, which lets the flags be copied to any thread.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub struct SshArgs {
    /// Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]
    #[arg(long, value_name = "FILE", value_parser = leak, overrides_with = "ssh_config", help_heading = "Hosts")]
    pub ssh_config: Option<&'static str>,
    /// Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]
    #[arg(long, value_name = "USER", value_parser = leak, overrides_with = "ssh_user", help_heading = "Hosts")]
    pub ssh_user: Option<&'static str>,
    /// Log in with this private key [env: KQ_SSH_KEY]
    #[arg(long, value_name = "FILE", value_parser = leak, overrides_with = "ssh_key", help_heading = "Hosts")]
    pub ssh_key: Option<&'static str>,
}

/// Validated ssh settings. Paths are absolute.
#[derive(Debug, Default)]
pub struct Login {
    pub(super) config: Option<PathBuf>,
    pub(super) user: Option<String>,
    pub(super) key: Option<PathBuf>,
}

/// A value, and the flag or variable that supplied it.
struct Setting {
    source: &'static str,
    value: OsString,
}

impl SshArgs {
    /// Validates the flags, and the environment variables of those that are not given.
    ///
    /// # Errors
    /// A usage failure that names the flag or variable.
    pub fn resolve(self) -> Result<Login, Failure> {
        self.resolve_with(|name| std::env::var_os(name))
    }

    /// The flags that are given, as arguments that mean the same in any working directory.
    ///
    /// # Errors
    /// As for [`SshArgs::resolve`].
    pub fn to_arguments(self) -> Result<Vec<String>, Failure> {
        let Login { config, user, key } = self.resolve_with(|_| None)?;
        let config = config.map(|path| format!("--ssh-config={}", path.display()));
        let key = key.map(|path| format!("--ssh-key={}", path.display()));
        Ok([config, user.map(|user| format!("--ssh-user={user}")), key].into_iter().flatten().collect())
    }

    fn resolve_with(self, env: impl Fn(&str) -> Option<OsString>) -> Result<Login, Failure> {
        let setting = |given: Option<&str>, flag: &'static str, variable: &'static str| match given {
            Some(value) => Some(Setting { source: flag, value: value.into() }),
            None => env(variable).filter(|value| !value.is_empty()).map(|value| Setting { source: variable, value }),
        };
        Ok(Login {
            config: setting(self.ssh_config, "--ssh-config", "KQ_SSH_CONFIG").map(Setting::config).transpose()?,
            user: setting(self.ssh_user, "--ssh-user", "KQ_SSH_USER").map(Setting::user).transpose()?,
            key: setting(self.ssh_key, "--ssh-key", "KQ_SSH_KEY").map(Setting::key).transpose()?,
        })
    }
}

/// Allows few characters, because ssh substitutes the user name into the shell code of a `ProxyCommand`.
pub(crate) fn is_valid_user_name(name: &str) -> bool {
    !name.is_empty() && !name.starts_with('-') && name.chars().all(|c| c.is_alphanumeric() || "._-@".contains(c))
}

impl Setting {
    fn config(self) -> Result<PathBuf, Failure> {
        if self.value == NO_CONFIG { Ok(NO_CONFIG.into()) } else { self.readable_file() }
    }

    fn user(self) -> Result<String, Failure> {
        let user = self.value.to_string_lossy();
        if !is_valid_user_name(&user) {
            let message = format!("{}: `{}` is not a valid user name", self.source, user.escape_debug());
            return Err(Failure::usage(message)
                .hint("use letters, digits and . _ - @, or set User in the ssh configuration file"));
        }
        Ok(user.into_owned())
    }

    fn key(self) -> Result<PathBuf, Failure> {
        let path = self.readable_file()?;
        let uid = rustix::process::getuid().as_raw();
        let is_exposed = fs::metadata(&path).is_ok_and(|meta| {
            meta.is_file() && meta.len() <= KEY_BYTES_MAX && meta.uid() == uid && meta.mode() & 0o077 != 0
        });
        // A public key is also valid: it selects a key in ssh-agent.
        if is_exposed && fs::read_to_string(&path).is_ok_and(|text| text.contains("PRIVATE KEY")) {
            let message = format!("{}: ssh rejects {} because other users can access it", self.source, path.display());
            return Err(Failure::usage(message).hint(format!("run `chmod 600 {}`", quoted(&path.to_string_lossy()))));
        }
        Ok(path)
    }

    fn readable_file(&self) -> Result<PathBuf, Failure> {
        let path = Path::new(&self.value);
        let failed = |why: &dyn std::fmt::Display| {
            Failure::usage(format!("{}: cannot read {}", self.source, path.display())).because(why)
        };
        access(path, Access::READ_OK).map_err(|error| failed(&error))?;
        if path.is_dir() {
            return Err(failed(&"it is a directory"));
        }
        std::path::absolute(path).map_err(|error| failed(&error))
    }
}

impl Login {
    /// The options for ssh to reach `destination`.
    pub(super) fn options(&self, destination: &str) -> Vec<OsString> {
        let mut options: Vec<OsString> = Vec::new();
        if let Some(config) = &self.config {
            options.extend(["-F".into(), config.into()]);
        }
        if let Some(user) = self.user.as_ref().filter(|_| !destination.contains('@')) {
            options.extend(["-l".into(), user.into()]);
        }
        if let Some(key) = &self.key {
            options.extend(["-i".into(), key.into(), "-oIdentitiesOnly=yes".into()]);
        }
        options
    }

    /// A command with which the user can test the same login.
    pub(super) fn test_command(&self, destination: &str) -> String {
        let options = self.options(destination);
        let words: Vec<String> = options.iter().map(|option| quoted(&option.to_string_lossy()) + " ").collect();
        format!("ssh {}{destination} true", words.concat())
    }
}

fn leak(text: &str) -> Result<&'static str, Infallible> {
    Ok(text.to_owned().leak())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    fn user(name: &'static str) -> SshArgs {
        SshArgs { ssh_user: Some(name), ..SshArgs::default() }
    }

    #[test]
    fn a_destination_overrides_the_flag_and_the_flag_overrides_the_environment() {
        let env = |name: &str| Some(OsString::from(if name == "KQ_SSH_USER" { "alice" } else { "" }));
        assert_eq!(SshArgs::default().resolve_with(env).unwrap().options("kq1"), ["-l", "alice"]);
        let login = user("bob").resolve_with(env).unwrap();
        assert_eq!(login.options("kq1"), ["-l", "bob"]);
        assert_eq!(login.test_command("carol@kq1"), "ssh carol@kq1 true");
    }

    #[test]
    fn invalid_values_are_rejected_with_their_source() {
        for name in ["", "-v", "two words", "a;b", "a\nb"] {
            let failure = user(name).resolve_with(|_| None).unwrap_err();
            assert!(failure.message.starts_with("--ssh-user: "), "{failure}");
        }
        let dir = tempfile::tempdir().unwrap();
        let key = dir.path().join("key");
        let resolve = |variable: &str, path: &Path| {
            SshArgs::default().resolve_with(|name| (name == variable).then(|| path.into()))
        };
        for (variable, path) in [("KQ_SSH_KEY", key.as_path()), ("KQ_SSH_CONFIG", dir.path())] {
            let failure = resolve(variable, path).unwrap_err();
            assert_eq!(failure.message, format!("{variable}: cannot read {}", path.display()));
        }
        fs::write(&key, "PRIVATE KEY").unwrap();
        fs::set_permissions(&key, fs::Permissions::from_mode(0o644)).unwrap();
        assert!(resolve("KQ_SSH_KEY", &key).unwrap_err().hint.unwrap().contains("chmod 600"));
        fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
        assert_eq!(resolve("KQ_SSH_KEY", &key).unwrap().key, Some(key));
        assert_eq!(resolve("KQ_SSH_CONFIG", Path::new("none")).unwrap().options("kq1"), ["-F", "none"]);
    }
}
