//! [`Safety`]: the result of a check before a step that can lose data or stop service.
//!
//! Brokers hide what a login may not describe, and a host that does not answer reports nothing. So a check that has found no
//! problem may only have failed to look. `Safety` keeps the two apart. It has no default and no conversion to `bool`, so a
//! caller either [enforces](Safety::enforce) the result or [warns](Safety::advise) of it.

use crate::failure::{Failure, Kind};
use crate::report::Reporter;
use serde::{Deserialize, Serialize};

/// The code of a refusal by a check that could not see its evidence.
pub const UNCHECKED: &str = "UNCHECKED";

#[must_use]
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Safety {
    Safe,
    /// The check has found this reason to refuse.
    Unsafe(Failure),
    /// The message says what could not be checked, the causes why, and the hint how to supply the evidence.
    Unknown(Failure),
}

/// The user's way past a result that is unknown.
#[derive(Clone, Copy, Debug)]
pub struct Override<'a> {
    /// Completes the sentence "to go on without the check, …".
    pub advice: &'a str,
    pub is_given: bool,
}

impl Override<'static> {
    pub fn allow_unchecked(is_given: bool) -> Self {
        Override { advice: "add --allow-unchecked", is_given }
    }
}

impl Safety {
    /// `question` completes the sentence "cannot check whether …".
    pub fn unknown(question: &str, cause: Failure) -> Safety {
        // An interruption keeps its exit code, and no flag overrides it.
        if cause.kind == Kind::Interrupted {
            return Safety::Unsafe(cause);
        }
        let causes = [vec![cause.message_with_host()], cause.causes].concat();
        let refusal = Failure::refusal(UNCHECKED, format!("cannot check whether {question}"));
        Safety::Unknown(Failure { causes, hint: cause.hint, ..refusal })
    }

    /// Takes the outcome of a search for a reason to refuse.
    pub fn of(question: &str, found: Result<Option<Failure>, Failure>) -> Safety {
        match found {
            Ok(None) => Safety::Safe,
            Ok(Some(reason)) => Safety::Unsafe(reason),
            Err(cause) => Safety::unknown(question, cause),
        }
    }

    /// Takes the outcome of an attempt to see all evidence.
    pub fn if_seen(question: &str, seen: Result<(), Failure>) -> Safety {
        Safety::of(question, seen.map(|()| None))
    }

    /// # Errors
    /// The result is unsafe, or it is unknown and the user has not overridden that.
    pub fn enforce(self, reporter: &dyn Reporter, on_unknown: Override<'_>) -> Result<(), Failure> {
        match self {
            Safety::Safe => Ok(()),
            Safety::Unsafe(reason) => Err(reason),
            Safety::Unknown(_) if on_unknown.is_given => {
                self.advise(reporter);
                Ok(())
            }
            Safety::Unknown(failure) => {
                Err(failure.and_hint(&format!("to go on without the check, {}", on_unknown.advice)))
            }
        }
    }

    /// For a check that only advises, or whose refusals the user has overridden.
    pub fn advise(&self, reporter: &dyn Reporter) {
        if let Some(warning) = self.warning() {
            reporter.warn(&warning);
        }
    }

    pub fn warning(&self) -> Option<String> {
        match self {
            Safety::Safe => None,
            Safety::Unsafe(failure) | Safety::Unknown(failure) if failure.causes.is_empty() => {
                Some(failure.message.clone())
            }
            Safety::Unsafe(failure) | Safety::Unknown(failure) => {
                Some(format!("{}: {}", failure.message, failure.causes.join("; ")))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Silent;

    #[test]
    fn the_flag_overrides_only_what_is_unknown() {
        let failure = || Failure::new("DENIED", "no rights").hint("grant them");
        let enforce = |found, allow_unchecked| {
            Safety::of("it is empty", found).enforce(&Silent, Override::allow_unchecked(allow_unchecked))
        };
        assert!(enforce(Ok(None), false).is_ok() && enforce(Err(failure()), true).is_ok());
        assert_eq!(enforce(Ok(Some(failure())), true).unwrap_err().code, "DENIED");

        let refusal = enforce(Err(failure()), false).unwrap_err();
        assert_eq!((refusal.kind, refusal.message.as_str()), (Kind::Preflight, "cannot check whether it is empty"));
        assert_eq!(refusal.causes, ["no rights"]);
        assert_eq!(refusal.hint.unwrap(), "grant them; to go on without the check, add --allow-unchecked");
    }
}
