//! Access control lists: Kafka's ACL bindings, and the filters that select them (KIP-140, KIP-290).

use std::fmt;

/// The only name of the cluster resource.
pub const CLUSTER_NAME: &str = "kafka-cluster";
/// As a literal resource name or as a host, matches all of them.
pub const WILDCARD: &str = "*";
/// Matches every principal.
pub const WILDCARD_PRINCIPAL: &str = "User:*";
/// The wire value of a filter field that matches everything.
pub const ANY: i8 = 1;
/// The wire value of [`PatternFilter::Match`].
pub const MATCH: i8 = 2;
/// The longest resource name, principal or host of an ACL.
const FIELD_BYTES_MAX: usize = 4096;

macro_rules! coded_enum {
    ($(#[$doc:meta])* $name:ident { $($variant:ident = $code:literal, $text:literal;)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $name {
            $($variant),*
        }

        impl $name {
            /// Every variant.
            pub const VALUES: &'static [$name] = &[$($name::$variant),*];

            /// The wire value.
            pub fn code(self) -> i8 {
                match self {
                    $($name::$variant => $code),*
                }
            }

            /// Converts a wire value. The values that only filters use give `None`.
            pub fn from_code(code: i8) -> Option<$name> {
                $name::VALUES.iter().copied().find(|value| value.code() == code)
            }

            /// Kafka's name, in upper case with underscores.
            pub fn name(self) -> &'static str {
                match self {
                    $($name::$variant => $text),*
                }
            }

            /// Parses a name, ignoring case, underscores and hyphens.
            pub fn from_name(name: &str) -> Option<$name> {
                $name::VALUES.iter().copied().find(|value| is_same_name(value.name(), name))
            }
        }
    };
}

fn is_same_name(a: &str, b: &str) -> bool {
    fn letters(name: &str) -> impl Iterator<Item = u8> {
        name.bytes().filter(|byte| !matches!(byte, b'_' | b'-')).map(|byte| byte.to_ascii_uppercase())
    }
    letters(a).eq(letters(b))
}

coded_enum! {
    /// The type of the resources that an ACL covers.
    ResourceKind {
        Topic = 2, "TOPIC";
        Group = 3, "GROUP";
        Cluster = 4, "CLUSTER";
        TransactionalId = 5, "TRANSACTIONAL_ID";
        DelegationToken = 6, "DELEGATION_TOKEN";
        User = 7, "USER";
    }
}

coded_enum! {
    /// An operation on a resource.
    Operation {
        All = 2, "ALL";
        Read = 3, "READ";
        Write = 4, "WRITE";
        Create = 5, "CREATE";
        Delete = 6, "DELETE";
        Alter = 7, "ALTER";
        Describe = 8, "DESCRIBE";
        ClusterAction = 9, "CLUSTER_ACTION";
        DescribeConfigs = 10, "DESCRIBE_CONFIGS";
        AlterConfigs = 11, "ALTER_CONFIGS";
        IdempotentWrite = 12, "IDEMPOTENT_WRITE";
        CreateTokens = 13, "CREATE_TOKENS";
        DescribeTokens = 14, "DESCRIBE_TOKENS";
        TwoPhaseCommit = 15, "TWO_PHASE_COMMIT";
    }
}

coded_enum! {
    /// How an ACL's resource name is compared with the name of a resource.
    PatternType {
        Literal = 3, "LITERAL";
        Prefixed = 4, "PREFIXED";
    }
}

coded_enum! {
    /// Whether an ACL grants or withholds access.
    Permission {
        Allow = 3, "ALLOW";
        Deny = 2, "DENY";
    }
}

impl ResourceKind {
    /// The operations that apply to this type, without [`Operation::All`].
    pub fn operations(self) -> &'static [Operation] {
        use Operation::*;
        match self {
            ResourceKind::Topic => &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs],
            ResourceKind::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            ResourceKind::Cluster => {
                &[Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite]
            }
            ResourceKind::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            ResourceKind::DelegationToken => &[Describe],
            ResourceKind::User => &[CreateTokens, DescribeTokens],
        }
    }
}

/// One ACL binding.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    pub kind: ResourceKind,
    pub pattern: PatternType,
    /// The resource name or prefix.
    pub name: String,
    /// Type and name, such as `User:alice`.
    pub principal: String,
    /// An IP address, or [`WILDCARD`].
    pub host: String,
    pub operation: Operation,
    pub permission: Permission,
}

impl Acl {
    /// Validates a new ACL.
    ///
    /// # Errors
    /// The message for INVALID_REQUEST.
    pub fn check(&self) -> Result<(), String> {
        if self.kind == ResourceKind::Cluster && self.name != CLUSTER_NAME {
            return Err(format!("The only valid name for the CLUSTER resource is {CLUSTER_NAME}"));
        }
        if self.name.is_empty() {
            return Err("Invalid empty resource name".to_owned());
        }
        if [&self.name, &self.principal, &self.host].iter().any(|text| text.len() > FIELD_BYTES_MAX) {
            return Err(format!("The resource name, principal and host are limited to {FIELD_BYTES_MAX} bytes each"));
        }
        if !self.principal.contains(':') {
            return Err(format!("Could not parse principal from {:?}: expected TYPE:NAME", self.principal));
        }
        if self.host.contains(' ') {
            return Err(format!("Invalid host {:?}: expected an IP address or {WILDCARD}", self.host));
        }
        Ok(())
    }

    /// Whether the ACL's pattern covers the resource of its type with this name.
    pub fn covers(&self, name: &str) -> bool {
        match self.pattern {
            PatternType::Literal => self.name == name || self.name == WILDCARD,
            PatternType::Prefixed => name.starts_with(&self.name),
        }
    }
}

/// One line, with control characters escaped.
impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.permission.name(), self.principal.escape_debug(), self.operation.name())?;
        write!(f, " on {}:{}:{}", self.kind.name(), self.pattern.name(), self.name.escape_debug())?;
        write!(f, " from {}", self.host.escape_debug())
    }
}

/// How a filter's resource name selects ACLs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PatternFilter {
    /// ACLs with exactly this name, whatever their pattern type.
    #[default]
    Any,
    /// ACLs that cover the named resource: literal, wildcard and prefixed ones.
    Match,
    /// ACLs with exactly this name and pattern type.
    Exact(PatternType),
}

impl PatternFilter {
    /// Converts a wire value.
    pub fn from_code(code: i8) -> Option<PatternFilter> {
        match code {
            ANY => Some(PatternFilter::Any),
            MATCH => Some(PatternFilter::Match),
            _ => PatternType::from_code(code).map(PatternFilter::Exact),
        }
    }
}

/// Selects ACLs. A field that is `None` matches everything; wildcards in the others match only themselves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AclFilter<'a> {
    pub kind: Option<ResourceKind>,
    pub pattern: PatternFilter,
    pub name: Option<&'a str>,
    pub principal: Option<&'a str>,
    pub host: Option<&'a str>,
    pub operation: Option<Operation>,
    pub permission: Option<Permission>,
}

impl AclFilter<'_> {
    /// The filter for these wire values, with any name, principal and host.
    ///
    /// # Errors
    /// The message for INVALID_REQUEST.
    pub fn from_codes(kind: i8, pattern: i8, operation: i8, permission: i8) -> Result<Self, &'static str> {
        fn field<T>(code: i8, from_code: fn(i8) -> Option<T>) -> Option<Option<T>> {
            if code == ANY { Some(None) } else { from_code(code).map(Some) }
        }
        let bad_pattern = "Unknown patternFilter.";
        let bad_entry = "Unknown entryFilter.";
        Ok(AclFilter {
            kind: field(kind, ResourceKind::from_code).ok_or(bad_pattern)?,
            pattern: PatternFilter::from_code(pattern).ok_or(bad_pattern)?,
            operation: field(operation, Operation::from_code).ok_or(bad_entry)?,
            permission: field(permission, Permission::from_code).ok_or(bad_entry)?,
            ..AclFilter::default()
        })
    }

    /// Whether the filter selects `acl`.
    pub fn matches(&self, acl: &Acl) -> bool {
        let is_named = || self.name.is_none_or(|name| name == acl.name);
        let matches_pattern = || match self.pattern {
            PatternFilter::Any => is_named(),
            PatternFilter::Match => self.name.is_none_or(|name| acl.covers(name)),
            PatternFilter::Exact(pattern) => pattern == acl.pattern && is_named(),
        };
        self.kind.is_none_or(|kind| kind == acl.kind)
            && self.operation.is_none_or(|operation| operation == acl.operation)
            && self.permission.is_none_or(|permission| permission == acl.permission)
            && self.principal.is_none_or(|principal| principal == acl.principal)
            && self.host.is_none_or(|host| host == acl.host)
            && matches_pattern()
    }
}
