//! [`Loss`]: what a change would cost the user, and the flag with which the user accepts that.
//!
//! A library returns the losses of a change before it makes the change. A front end shows them and asks. Where nobody can
//! answer, it [refuses](Loss::refusal) and names the flag.

use crate::failure::{Failure, Kind};
use serde::{Deserialize, Serialize};

/// A loss lists at most this many details.
const DETAILS_MAX: usize = 20;

/// The kinds of loss. Each has a flag of its own, so that a script accepts only the kind that its author has thought of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LossKind {
    /// Records would be deleted or replaced, or be missing from the result.
    Records,
    /// A key of a compacted topic would have values in two partitions.
    SplitKeys,
    /// Clients would lose their listener.
    PlaintextClients,
    /// Settings would be replaced.
    Settings,
    /// The result may not be the intended one, but nothing that exists is destroyed.
    Doubt,
}

impl LossKind {
    pub fn flag(self) -> &'static str {
        match self {
            LossKind::Records => "--allow-data-loss",
            LossKind::SplitKeys => "--split-keys",
            LossKind::PlaintextClients => "--cut-off-plaintext",
            LossKind::Settings => "--replace-settings",
            LossKind::Doubt => "-y",
        }
    }

    fn code(self) -> &'static str {
        match self {
            LossKind::Records => "DATA_LOSS",
            LossKind::SplitKeys => "SPLIT_KEYS",
            LossKind::PlaintextClients => "PLAINTEXT_CLIENTS",
            LossKind::Settings => "REPLACED_SETTINGS",
            LossKind::Doubt => "UNCONFIRMED",
        }
    }
}

#[must_use]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    pub kind: LossKind,
    /// A clause such as "the change deletes up to 100 records".
    pub summary: String,
    /// A line for each topic, client or setting.
    pub details: Vec<String>,
}

impl Loss {
    /// Returns `None` without details, because nothing is lost then.
    pub fn of(kind: LossKind, summary: impl Into<String>, mut details: Vec<String>) -> Option<Loss> {
        if details.is_empty() {
            return None;
        }
        let omitted = details.len().saturating_sub(DETAILS_MAX);
        if omitted > 0 {
            details.truncate(DETAILS_MAX);
            details.push(format!("and {omitted} more"));
        }
        Some(Loss { kind, summary: summary.into(), details })
    }

    pub fn is_refusal(failure: &Failure) -> bool {
        use LossKind::{Doubt, PlaintextClients, Records, Settings, SplitKeys};
        [Records, SplitKeys, PlaintextClients, Settings, Doubt].iter().any(|kind| failure.code == kind.code())
    }

    /// The failure of a command that cannot ask, and lacks the flag.
    pub fn refusal(&self) -> Failure {
        let mut refusal = Failure::refusal(self.kind.code(), format!("{}; nothing was changed", self.summary));
        if self.kind == LossKind::Doubt {
            // Every command that lacks -y has this exit code.
            refusal.kind = Kind::Usage;
        }
        Failure { causes: self.details.clone(), ..refusal }
            .hint(format!("add {} if that is intended", self.kind.flag()))
    }
}

/// The kinds of loss that a command line accepts.
#[derive(Clone, Debug, Default)]
pub struct Consent {
    kinds: Vec<LossKind>,
    /// A dry run loses nothing, so it only shows the losses.
    pub is_dry_run: bool,
}

impl Consent {
    pub fn new(is_dry_run: bool) -> Consent {
        Consent { kinds: Vec::new(), is_dry_run }
    }

    /// Accepts a kind of loss if its flag is given.
    #[must_use]
    pub fn with(mut self, kind: LossKind, is_given: bool) -> Consent {
        if is_given {
            self.kinds.push(kind);
        }
        self
    }

    pub fn covers(&self, loss: &Loss) -> bool {
        self.kinds.contains(&loss.kind)
    }
}
