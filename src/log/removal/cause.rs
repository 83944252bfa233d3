//! [`Cause`]: why records are set aside, and for how long.

/// Why records are set aside.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The leader was elected uncleanly or after its own crash, and lacks them.
    Election,
    /// The leader lacks committed records, and has committed others in their place.
    Diverged,
    FailBack,
    /// Recovery has cut the log at damage before them.
    Damage,
    /// As `Damage`, in the only copy of the metadata.
    DamagedMetadata,
    /// The write-ahead log had them, and their partition's directory was gone.
    MissingLog,
    /// The metadata does not place their directory on this broker.
    UnknownReplica,
    /// The other replicas start after them, for no reason that applies to this one.
    LogStart,
    /// The log was in an outdated copy of its log directory.
    Outdated,
}

impl Cause {
    const ALL: [Cause; 9] = [
        Cause::Election,
        Cause::Diverged,
        Cause::FailBack,
        Cause::Damage,
        Cause::DamagedMetadata,
        Cause::MissingLog,
        Cause::UnknownReplica,
        Cause::LogStart,
        Cause::Outdated,
    ];

    /// The name on disk and in the API.
    pub fn name(self) -> &'static str {
        match self {
            Cause::Election => "election",
            Cause::Diverged => "diverged",
            Cause::FailBack => "failback",
            Cause::Damage => "damage",
            Cause::DamagedMetadata => "damaged-metadata",
            Cause::MissingLog => "missing-log",
            Cause::UnknownReplica => "unknown-replica",
            Cause::LogStart => "log-start",
            Cause::Outdated => "outdated",
        }
    }

    /// A later release's cause counts as one that never expires.
    pub(crate) fn from_name(name: &str) -> Cause {
        Cause::ALL.into_iter().find(|cause| cause.name() == name).unwrap_or(Cause::UnknownReplica)
    }

    /// Whether a log that starts again also keeps the records below its new start.
    pub fn covers_whole_log(self) -> bool {
        matches!(self, Cause::LogStart | Cause::Outdated)
    }

    /// Whether the records go after a grace period, or when their space is needed. The others may be the only copy, and
    /// stay until an operator discards them.
    pub fn has_grace_period(self) -> bool {
        match self {
            Cause::Election | Cause::Diverged | Cause::FailBack | Cause::Damage | Cause::LogStart | Cause::Outdated => {
                true
            }
            Cause::DamagedMetadata | Cause::MissingLog | Cause::UnknownReplica => false,
        }
    }
}
