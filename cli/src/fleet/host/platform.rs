//! The architecture and C library that a host has or that an executable needs, and the choice of a build for a host.

use kq_cli_base::failure::Failure;
use std::fmt;

/// The oldest glibc for which `config/release/build.sh` builds.
const GLIBC_MIN: Glibc = Glibc(2, 17);

/// The major and minor version of glibc.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Glibc(u32, u32);

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Platform {
    /// As in `uname -m`.
    pub machine: String,
    /// `None` for a host that reports none, and for a static executable.
    pub glibc: Option<Glibc>,
}

impl Glibc {
    /// Parses `2.17` or `2.2.5`.
    pub fn parse(text: &str) -> Option<Glibc> {
        let mut numbers = text.split('.').map(|number| number.parse().ok());
        Some(Glibc(numbers.next()??, numbers.next()??))
    }
}

impl fmt::Display for Glibc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "glibc {}.{}", self.0, self.1)
    }
}

impl Platform {
    /// Parses `MACHINE-GLIBC`, such as `x86_64-2.17`.
    pub(super) fn parse(text: &str) -> Option<Platform> {
        let (machine, glibc) = text.split_once('-')?;
        let is_word = machine.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        is_word.then(|| Platform { machine: machine.to_owned(), glibc: Glibc::parse(glibc) })
    }

    /// The name of the platform in a release.
    pub fn target(&self) -> String {
        format!("{}-linux", self.machine)
    }

    /// Whether this host runs an executable that needs `required`. What is unknown on either side does not prevent it.
    pub fn runs(&self, required: Option<&Platform>) -> bool {
        required
            .is_none_or(|other| other.machine == self.machine && (self.glibc.is_none() || other.glibc <= self.glibc))
    }

    /// Explains that `host` runs none of the `builds` of `program`, which belongs to release `version`.
    pub fn refusal(&self, host: &str, program: &str, version: &str, builds: &[&Platform]) -> Failure {
        let machine = &self.machine;
        let target = self.target();
        let needed = builds.iter().filter(|build| build.machine == *machine).filter_map(|build| build.glibc).min();
        let message = match self.glibc.zip(needed) {
            Some((own, needed)) => format!("{host} has {own}, but {program} needs {needed}"),
            None => {
                let mut machines: Vec<&str> = builds.iter().map(|build| build.machine.as_str()).collect();
                machines.dedup();
                format!("{host} has architecture {machine}, but {program} is built for {}", machines.join(" and "))
            }
        };
        let is_supported =
            ["x86_64", "aarch64"].contains(&machine.as_str()) && self.glibc.is_none_or(|own| own >= GLIBC_MIN);
        let hint = match is_supported {
            true => format!(
                "build the release archive with `config/release/build.sh {machine}` in a checkout, and run `kq install \
                 {version} --target {target} --mirror target/dist` on this machine"
            ),
            false => format!("use a host with x86_64 or aarch64, and {GLIBC_MIN} or later"),
        };
        Failure::refusal("ARCHITECTURE", message).hint(hint).on(host)
    }
}

#[cfg(test)]
mod tests {
    use super::Platform;

    #[test]
    fn a_host_runs_builds_for_its_architecture_and_an_older_glibc() {
        let build = Platform::parse("x86_64-2.28").unwrap();
        for (host, refusal) in [
            ("x86_64-2.28", None),
            ("x86_64-2.100", None),
            ("x86_64-", None),
            ("x86_64-2.17", Some(("a has glibc 2.17, but kq needs glibc 2.28", "build.sh x86_64"))),
            ("x86_64-2.5", Some(("a has glibc 2.5, but kq needs glibc 2.28", "glibc 2.17 or later"))),
            (
                "aarch64-2.36",
                Some(("a has architecture aarch64, but kq is built for x86_64", "--target aarch64-linux")),
            ),
            ("s390x-2.36", Some(("a has architecture s390x, but kq is built for x86_64", "x86_64 or aarch64"))),
        ] {
            let host = Platform::parse(host).unwrap();
            assert_eq!(host.runs(Some(&build)), refusal.is_none(), "{host:?}");
            if let Some((message, hint)) = refusal {
                let failure = host.refusal("a", "kq", "1.0.0", &[&build]);
                assert!(failure.message == message && failure.hint.as_ref().unwrap().contains(hint), "{failure:?}");
            }
        }
        assert_eq!(Platform::parse("../x-2.17"), None);
    }
}
