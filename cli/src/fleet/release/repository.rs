//! A release repository: a directory, local or served over HTTP. Its `SHA256SUMS` file, written by `kq release pack`,
//! lists the archives. Unlisted archives are ignored.

use super::home::{cannot, sum_of};
use super::manifest::Sum;
use super::pack::write_atomically;
use super::{Home, Version, download};
use kq_base::collections::{CollectMap, SharedSort};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The file name of the archive list.
pub(crate) const LIST: &str = "SHA256SUMS";

/// A source of releases.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Repository {
    /// A local directory.
    Directory(PathBuf),
    /// A URL without a trailing `/`.
    Web(String),
}

/// An archive that a repository has for a platform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    /// The version in the file name. The archive's manifest must match it.
    pub version: Version,
    pub file: String,
    /// The SHA-256 of the archive.
    pub sum: Sum,
}

/// A local archive that is ready to be unpacked.
pub struct Fetched {
    pub path: PathBuf,
    /// Whether it is a temporary download.
    pub temporary: bool,
}

impl Repository {
    /// Parses an `http://` or `https://` URL. Anything else is a directory.
    pub fn new(text: &str) -> Repository {
        match text.starts_with("http://") || text.starts_with("https://") {
            true => Repository::Web(text.trim_end_matches('/').to_owned()),
            false => Repository::Directory(PathBuf::from(text)),
        }
    }

    /// The repository given by the flag or by `KQ_MIRROR`.
    ///
    /// # Errors
    /// Neither is set. There is no default repository.
    pub fn find(flag: Option<&str>) -> Result<Repository, Failure> {
        let named = flag.map(str::to_owned).or_else(|| std::env::var("KQ_MIRROR").ok()).filter(|text| !text.is_empty());
        named.map(|text| Repository::new(&text)).ok_or_else(|| {
            Failure::usage("no release source was given")
                .hint("use --from-file FILE or --mirror DIR-or-URL, or set KQ_MIRROR")
        })
    }

    /// The archives for a platform, newest first.
    ///
    /// # Errors
    /// The repository is unreachable or has no list.
    pub fn offers(&self, target: &str) -> Result<Vec<Offer>, Failure> {
        let text = match self {
            Repository::Directory(dir) => kq_connect::input::read_config(&dir.join(LIST)).map_err(|error| {
                cannot("read", &dir.join(LIST), &error).hint("`kq release pack --to DIR` packs a release and lists it")
            })?,
            Repository::Web(url) => download::text(&format!("{url}/{LIST}"))?,
        };
        let end = format!("-{target}.tar.gz");
        let offer = |(file, sum): (String, Sum)| {
            let version = file.strip_prefix("kq-")?.strip_suffix(&end)?.parse().ok()?;
            Some(Offer { version, file, sum })
        };
        let mut offers: Vec<Offer> = list(&text).into_iter().filter_map(offer).collect();
        offers.shared_sort_by(|a, b| b.version.cmp(&a.version));
        Ok(offers)
    }

    /// The archive of `version`, or the newest one.
    ///
    /// # Errors
    /// There is no such archive. The hint lists the available versions.
    pub fn choose(&self, version: Option<&Version>, target: &str) -> Result<Offer, Failure> {
        let offers = self.offers(target)?;
        let there: Vec<&str> = offers.iter().map(|offer| offer.version.as_str()).collect();
        let what = version.map_or_else(|| "no release".to_owned(), |version| format!("no release {version}"));
        let missing = Failure::new("NO_RELEASE", format!("{self} has {what} for {target}")).hint(if there.is_empty() {
            "contact the mirror's maintainer".into()
        } else {
            format!("available releases: {}", there.join(", "))
        });
        offers.into_iter().find(|offer| version.is_none_or(|version| *version == offer.version)).ok_or(missing)
    }

    /// Fetches an archive and verifies its SHA-256. An interrupted download is resumed.
    ///
    /// # Errors
    /// The archive cannot be fetched or does not match the listed checksum.
    pub fn fetch(&self, offer: &Offer, home: &Home, reporter: &dyn Reporter) -> Result<Fetched, Failure> {
        let fetched = match self {
            Repository::Directory(dir) => Fetched { path: dir.join(&offer.file), temporary: false },
            Repository::Web(url) => {
                let dir = home.dir().join("downloads");
                fs::create_dir_all(&dir).map_err(|error| cannot("make", &dir, &error))?;
                // The file name includes the checksum, so that parts of different archives are never combined.
                let path = dir.join(format!("{}.{}.partial", offer.file, &offer.sum[..16]));
                download::file(&format!("{url}/{}", offer.file), &path, reporter, || {
                    sum_of(&path).is_ok_and(|sum| sum == offer.sum)
                })?;
                Fetched { path, temporary: true }
            }
        };
        let sum = sum_of(&fetched.path).map_err(|error| cannot("read", &fetched.path, &error))?;
        if sum == offer.sum {
            return Ok(fetched);
        }
        fetched.cleanup();
        let message = format!("{} from {self} does not match its checksum in {LIST}", offer.file);
        Err(Failure::new("CHECKSUM", message)
            .because(format!("sha256 is {sum}, expected {}", offer.sum))
            .hint("try again; if the error persists, the mirror is corrupt: contact its maintainer"))
    }
}

impl std::fmt::Display for Repository {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Repository::Directory(dir) => write!(f, "{}", dir.display()),
            Repository::Web(url) => f.write_str(url),
        }
    }
}

impl Fetched {
    /// Deletes the archive if it is a temporary download.
    pub fn cleanup(&self) {
        if self.temporary {
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// Adds an archive to the list in its directory.
pub(crate) fn add_to_list(dir: &Path, file: &str, sum: &str) -> io::Result<()> {
    let path = dir.join(LIST);
    let mut files = match fs::read_to_string(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => BTreeMap::new(),
        text => list(&text?),
    };
    files.insert(file.to_owned(), sum.to_owned());
    let text: String = files.iter().map(|(file, sum)| format!("{sum}  {file}\n")).collect();
    write_atomically(&path, text.as_bytes())
}

/// Parses a list, ignoring lines that do not name a file in the same directory.
fn list(text: &str) -> BTreeMap<String, Sum> {
    let line = |line: &str| {
        let (sum, file) = line.split_once("  ")?;
        let sound = sum.len() == 64 && sum.bytes().all(|b| b.is_ascii_hexdigit());
        (sound && !file.contains('/') && !file.starts_with('.')).then(|| (file.to_owned(), sum.to_lowercase()))
    };
    text.lines().filter_map(line).collect_map()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::release::target;

    #[test]
    fn a_directory_lists_what_was_packed_into_it() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::new(dir.path().to_str().unwrap());
        assert!(repository.offers(&target()).unwrap_err().hint.is_some());
        let one = "1".repeat(64);
        let two = "2".repeat(64);
        let file = |version: &str| format!("kq-{version}-{}.tar.gz", target());
        for (name, sum) in [(file("0.2.0"), &one), (file("0.10.0"), &one), (file("0.10.0"), &two)] {
            add_to_list(dir.path(), &name, sum).unwrap();
        }
        add_to_list(dir.path(), "kq-0.11.0-other-machine.tar.gz", &one).unwrap();
        let there: Vec<String> =
            repository.offers(&target()).unwrap().iter().map(|o| format!("{} {}", o.version, o.sum)).collect();
        assert_eq!(there, [format!("0.10.0 {two}"), format!("0.2.0 {one}")]);
        assert_eq!(repository.choose(None, &target()).unwrap().version.as_str(), "0.10.0");
        let missing = repository.choose(Some(&"0.3.0".parse().unwrap()), &target()).unwrap_err();
        assert_eq!(missing.hint.unwrap(), "available releases: 0.10.0, 0.2.0");
    }

    #[test]
    fn a_url_is_not_treated_as_a_directory() {
        assert_eq!(Repository::new("http://host/kq/"), Repository::Web("http://host/kq".into()));
        assert_eq!(Repository::new("/srv/kq"), Repository::Directory("/srv/kq".into()));
        assert!(list("x  ../up\n").is_empty() && list(&format!("{}  ../up\n", "1".repeat(64))).is_empty());
    }
}
