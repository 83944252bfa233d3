//! Makes a form act once. A second click or a reload gets the outcome of the first submission.

use super::forms::FORM_ID;
use super::recent::Recent;
use super::request::Request;
use super::route::Reply;
use super::{lock, token};
use kq_cli_base::failure::Failure;
use std::sync::{Arc, Mutex, OnceLock};

const SUBMISSIONS_MAX: usize = 10_000;

type Outcome = Result<Reply, Failure>;

pub(super) struct Submissions {
    outcomes: Mutex<Recent<Arc<OnceLock<Outcome>>>>,
}

impl Default for Submissions {
    fn default() -> Submissions {
        Submissions { outcomes: Mutex::new(Recent::new(SUBMISSIONS_MAX)) }
    }
}

impl Submissions {
    /// Runs `act`, unless the same form was submitted with the same values. Then it waits for that outcome. A script sends
    /// no form id, so each of its requests acts.
    pub(super) fn once(&self, path: &str, request: &Request, act: impl FnOnce() -> Outcome) -> Outcome {
        if request.get(FORM_ID).is_none() {
            return act();
        }
        let fields = request.params.iter().flat_map(|(name, value)| [name.as_str(), value.as_str()]);
        let outcome = self.slot(token::digest(fields.chain([path])));
        outcome.get_or_init(act).clone()
    }

    fn slot(&self, key: String) -> Arc<OnceLock<Outcome>> {
        let mut outcomes = lock(&self.outcomes);
        let slot = outcomes.get(&key).cloned().unwrap_or_default();
        outcomes.insert(key, Arc::clone(&slot), 1);
        slot
    }
}
