//! Deletes expired delegation tokens. That only frees their memory: logins check the expiry themselves.

use super::Controller;
use crate::event::Level;
use crate::log_message::LogMessage;
use crate::meta::delegation_token::DelegationToken;
use crate::types::Millis;

/// Maximum number of tokens that one metadata log entry deletes, as in Kafka.
const REMOVALS_MAX: usize = 1_000;
/// The time until the next check if expired tokens may be left.
const BACKLOG_INTERVAL_MS: Millis = 1_000;

impl Controller {
    /// When [`Controller::remove_expired_tokens`] is due next.
    pub(crate) fn token_deadline(&self) -> Option<Millis> {
        self.token_check_at.filter(|_| self.active)
    }

    /// Deletes tokens that have expired by `wall_clock`.
    pub(crate) fn remove_expired_tokens(&mut self, now: Millis, wall_clock: Millis) {
        let expired = DelegationToken::all(&self.state).filter(|token| token.is_expired(wall_clock));
        let removals: Vec<_> = expired.take(REMOVALS_MAX).map(|token| token.removal(&self.state)).collect();
        let interval_ms = match removals.len() {
            REMOVALS_MAX => Some(BACKLOG_INTERVAL_MS),
            _ => self.settings.tokens.as_ref().map(|settings| settings.check_interval_ms),
        };
        self.token_check_at = interval_ms.map(|interval_ms| now.saturating_add(interval_ms));
        if !removals.is_empty() {
            self.log(
                Level::Info,
                LogMessage::new("expired delegation tokens deleted").field("count", removals.len()).finish(),
            );
            self.apply(removals.into_iter().flatten().collect());
        }
    }
}
