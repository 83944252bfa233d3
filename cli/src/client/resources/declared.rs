//! The resources that the files declare, whatever their format. A field that is `None` is not managed.

use super::Kind;
use kq_cli_base::failure::Failure;
use kq_config::security::{Mechanism, Secret};
use kq_registry::Schema;
use kq_registry::api::Level;
use kq_security::acl::Acl;
use kq_security::quota_config::QuotaEntity;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// A line of a file.
#[derive(Clone, Debug, PartialEq)]
pub struct Location {
    pub file: Rc<Path>,
    pub line: usize,
}

impl Location {
    /// The failure for a mistake on this line.
    pub fn mistake(&self, message: impl fmt::Display) -> Failure {
        self.locate(Failure { code: "INVALID_FILE".into(), ..Failure::usage(message.to_string()) })
    }

    /// Puts this location before a failure's message.
    pub fn locate(&self, failure: Failure) -> Failure {
        Failure { message: format!("{self}: {}", failure.message), ..failure }
    }

    /// Resolves a path that this file names.
    pub fn resolve(&self, path: &str) -> PathBuf {
        self.file.parent().unwrap_or(Path::new("")).join(path)
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file.display(), self.line)
    }
}

/// Values by name, each with the place of its declaration.
pub type Located<K, V> = BTreeMap<K, (V, Location)>;
/// All overrides of a topic or group, without units.
pub type Config = Located<String, String>;
/// All quotas of an entity.
pub type Limits = BTreeMap<String, f64>;

#[derive(Debug, Default)]
pub struct Declared {
    /// The name of this set of files, if one of them has it.
    pub owner: Option<(String, Location)>,
    pub cluster_ids: Vec<(String, Location)>,
    pub topics: Located<String, Topic>,
    pub groups: Located<String, Option<Config>>,
    pub users: Located<String, User>,
    /// All ACLs of each principal.
    pub acls: Located<String, BTreeMap<Acl, Location>>,
    /// The number of ACLs that the entries have expanded to.
    pub acl_count: usize,
    pub quotas: Located<QuotaEntity, Limits>,
    /// `None` holds the settings of the whole registry.
    pub subjects: Located<Option<String>, Subject>,
    /// The users whose ACLs and quotas are neither changed nor pruned.
    pub paused_users: BTreeSet<String>,
    /// The plain names of Strimzi's TLS users. Such a user has no SCRAM credential.
    pub tls_users: Located<String, ()>,
    /// Both forms of the principal of each Strimzi user. Strimzi leaves one without an ACL list no ACLs.
    pub strimzi_principals: Located<String, ()>,
    /// The topics that Strimzi's resources declare.
    pub strimzi_topics: BTreeSet<String>,
    pub warnings: Vec<String>,
}

#[derive(Debug, Default)]
pub struct Topic {
    pub partitions: Option<i32>,
    pub replication_factor: Option<i16>,
    pub config: Option<Config>,
    /// The topic is neither created, changed nor pruned.
    pub is_paused: bool,
}

#[derive(Debug, Default)]
pub struct User {
    pub mechanisms: Option<BTreeSet<Mechanism>>,
    pub iterations: Option<i32>,
    pub password: Option<Password>,
}

/// The source of a password. It is read only if a credential has to be set.
#[derive(Debug)]
pub enum Password {
    File(PathBuf),
    Variable(String),
    /// A key of a Kubernetes Secret, and its value if the Secret is among the files.
    Secret(String, Option<Secret>),
}

#[derive(Debug, Default)]
pub struct Subject {
    pub compatibility: Option<Level>,
    pub normalize: Option<bool>,
    /// Oldest first.
    pub versions: Vec<Version>,
}

/// The version of a reference that names none.
pub(crate) const LATEST: i32 = -1;

#[derive(Debug)]
pub struct Version {
    /// The number by which references in the files name this version. The registry may assign another.
    pub label: Option<i32>,
    pub schema: Schema,
    pub at: Location,
}

impl Declared {
    pub fn has(&self, kind: Kind) -> bool {
        !match kind {
            Kind::Topic => self.topics.is_empty(),
            Kind::Group => self.groups.is_empty(),
            Kind::User => self.users.is_empty(),
            Kind::Acl => self.acls.is_empty(),
            Kind::Quota => self.quotas.is_empty(),
            Kind::Schema => self.subjects.is_empty(),
        }
    }
}

/// Adds a resource.
///
/// # Errors
/// It is already declared.
pub(crate) fn declare<K: Ord, V>(
    all: &mut Located<K, V>,
    what: &str,
    key: K,
    value: V,
    at: &Location,
) -> Result<(), Failure> {
    match all.insert(key, (value, at.clone())) {
        Some((_, first)) => {
            let what = kq_config::excerpt(what);
            Err(at.mistake(format!("{what} is also declared at {first}")).hint("merge the two, or remove one"))
        }
        None => Ok(()),
    }
}
