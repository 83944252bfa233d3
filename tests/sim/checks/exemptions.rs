//! The cases in which a check does not apply. Each use is counted, and docs/contributing.md gives the reasons.

use crate::coverage::{self, Counter};

macro_rules! exemptions {
    ($($name:ident,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Exemption {
            $($name,)*
        }

        impl Exemption {
            pub const ALL: &[Exemption] = &[$(Exemption::$name),*];
        }
    };
}

exemptions! {
    DeposedLeader,

    ForgottenProducer,
    LateRequest,
    PageCacheLoss,
    UnrecordedEpoch,
    UnnoticedDamage,
    JumpedClock,

    StrayDirectory,
    AcceptedLostLogs,
    TieredRead,
    AfflictedNode,
}

impl Exemption {
    /// Returns `applies`, and counts it. Put the call last in a condition, so that it counts only a real exemption.
    pub fn when(self, applies: bool) -> bool {
        if applies {
            coverage::add(Counter::Exempt(self), 1);
        }
        applies
    }
}

#[test]
fn the_manual_lists_every_exemption() {
    let manual = include_str!("../../../docs/contributing.md");
    for case in Exemption::ALL {
        assert!(manual.contains(&format!("| `{case:?}` |")), "docs/contributing.md does not explain {case:?}");
    }
}
