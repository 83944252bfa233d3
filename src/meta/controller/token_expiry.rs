//! [`TokenExpiry`]: deletes expired delegation tokens periodically. That only frees their memory: logins check the expiry
//! themselves.

use super::ControllerContext;
use crate::delegation_token::DelegationToken;
use kq_base::event::Level;
use kq_base::monitoring::log_message::LogMessage;
use kq_base::types::Millis;

/// Maximum number of tokens that one metadata log entry deletes, as in Kafka.
const REMOVALS_MAX: usize = 1_000;
/// The time until the next check if expired tokens may be left.
const BACKLOG_INTERVAL_MS: Millis = 1_000;

#[derive(Debug, Default)]
pub(super) struct TokenExpiry {
    check_at: Option<Millis>,
}

impl TokenExpiry {
    /// Schedules a check at once. A cluster that neither has nor issues tokens gets no timer.
    pub(crate) fn activate(&mut self, cx: &ControllerContext, now: Millis) {
        let has_tokens = cx.image().tables().delegation_tokens.count() > 0;
        self.check_at = (has_tokens || cx.settings().tokens.is_some()).then_some(now);
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.check_at
    }

    /// Deletes tokens that have expired by `wall_clock`, and schedules the next check.
    pub(crate) fn remove_expired(&mut self, cx: &mut ControllerContext, now: Millis, wall_clock: Millis) {
        let image = cx.image();
        let expired = DelegationToken::all(image).filter(|token| token.is_expired(wall_clock));
        let removals: Vec<_> = expired.take(REMOVALS_MAX).map(|token| token.removal(image)).collect();
        let interval_ms = match removals.len() {
            REMOVALS_MAX => Some(BACKLOG_INTERVAL_MS),
            _ => cx.settings().tokens.as_ref().map(|settings| settings.check_interval_ms),
        };
        self.check_at = interval_ms.map(|interval_ms| now.saturating_add(interval_ms));
        if !removals.is_empty() {
            let message = LogMessage::new("expired delegation tokens deleted").field("count", removals.len());
            cx.log(Level::Info, message.finish());
            cx.apply(removals.into_iter().flatten().collect());
        }
    }
}
