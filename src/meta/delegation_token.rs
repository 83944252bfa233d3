//! Delegation tokens (KIP-48) as table rows, and the rules for creating, renewing and expiring them.
//!
//! A token's password is the HMAC of its id, and is not stored. The row's key is a hash of that HMAC, so one lookup
//! finds a token from either of them, and a new secret key invalidates all tokens.

use super::Image;
use super::record::Record;
use super::tables::{Row, Table};
use crate::config::security::TokenSettings;
use crate::error::ErrorCode;
use crate::security::principal::Principal;
use crate::types::Millis;
use aws_lc_rs::{digest, hmac};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

/// Maximum number of tokens, which every node keeps in memory.
pub(crate) const TOKENS_MAX: usize = 20_000;
/// Maximum number of tokens of one owner. Creating one's own needs no ACL, so no user may take all of [`TOKENS_MAX`].
const OWNER_TOKENS_MAX: usize = 5_000;
pub(crate) const RENEWERS_MAX: usize = 32;
/// Maximum total size of the names of a token's owner, requester and renewers.
const NAME_BYTES_MAX: usize = 2048;

/// Followed by two digits, which keep the renewers in order.
const RENEWER_PREFIX: &str = "renewer.";

/// A token without its HMAC. All principals have the type `User`, and times are by the wall clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DelegationToken {
    key: String,
    pub id: String,
    pub owner: Principal,
    pub requester: Principal,
    pub renewers: Vec<Principal>,
    pub issued_at: Millis,
    /// Never later than `renewable_until`.
    pub expires_at: Millis,
    pub renewable_until: Millis,
}

/// A request for a token.
pub(crate) struct NewToken {
    /// Random.
    pub id: String,
    pub owner: Principal,
    pub renewers: Vec<Principal>,
    /// The configured maximum applies if this is not positive.
    pub lifetime_ms: Millis,
}

/// The token after a change, and the records of that change.
pub(crate) type TokenDecision = Result<(DelegationToken, Vec<Record>), ErrorCode>;

/// The tokens of an image at one time.
pub(crate) struct Tokens<'a> {
    pub image: &'a Image,
    pub settings: &'a TokenSettings,
    pub now: Millis,
}

impl DelegationToken {
    /// All stored tokens, including expired ones and those of an earlier secret key.
    pub fn all(image: &Image) -> impl Iterator<Item = DelegationToken> {
        image.tables().rows(Table::DelegationTokens).filter_map(|(key, row)| DelegationToken::from_row(key, row))
    }

    /// `None` if the token was issued under another secret key.
    pub fn hmac(&self, settings: &TokenSettings) -> Option<Vec<u8>> {
        Some(hmac_of(settings, &self.id)).filter(|hmac| row_key(hmac) == self.key)
    }

    /// The owner, the requester and the renewers.
    pub fn principals(&self) -> impl Iterator<Item = &Principal> {
        [&self.owner, &self.requester].into_iter().chain(&self.renewers)
    }

    pub fn is_expired(&self, now: Millis) -> bool {
        self.expires_at < now
    }

    /// The records that delete the token.
    pub fn removal(&self, image: &Image) -> Vec<Record> {
        let mut records = image.tables().replace(Table::DelegationTokens, &self.key, &Row::new());
        records.push(Table::TokenOwners.record(self.owner.name(), &self.id, None));
        records
    }

    fn from_row(key: &str, row: &Row) -> Option<DelegationToken> {
        let time = |field: &str| row.get(field)?.parse::<Millis>().ok();
        let renewers = row.iter().filter(|(field, _)| field.starts_with(RENEWER_PREFIX));
        Some(DelegationToken {
            key: key.to_owned(),
            id: row.get("id")?.clone(),
            owner: Principal::user(row.get("owner")?),
            requester: Principal::user(row.get("requester")?),
            renewers: renewers.map(|(_, name)| Principal::user(name)).collect(),
            issued_at: time("issued.at")?,
            expires_at: time("expires.at")?,
            renewable_until: time("renewable.until")?,
        })
    }

    /// The records that bring the token's row up to date.
    fn records(&self, image: &Image) -> Vec<Record> {
        let fields = [
            ("id", self.id.clone()),
            ("owner", self.owner.name().to_owned()),
            ("requester", self.requester.name().to_owned()),
            ("issued.at", self.issued_at.to_string()),
            ("expires.at", self.expires_at.to_string()),
            ("renewable.until", self.renewable_until.to_string()),
        ];
        let mut row = Row::from(fields.map(|(field, value)| (field.to_owned(), value)));
        for (index, renewer) in self.renewers.iter().enumerate() {
            row.insert(format!("{RENEWER_PREFIX}{index:02}"), renewer.name().to_owned());
        }
        image.tables().replace(Table::DelegationTokens, &self.key, &row)
    }

    /// As in Kafka, neither the requester nor a super user may change a token.
    fn check_renewer(&self, caller: &Principal) -> Result<(), ErrorCode> {
        let is_allowed = self.owner == *caller || self.renewers.contains(caller);
        if is_allowed { Ok(()) } else { Err(ErrorCode::DelegationTokenOwnerMismatch) }
    }
}

impl Tokens<'_> {
    /// The token with this id, unless it has expired.
    pub fn valid(&self, id: &str) -> Option<DelegationToken> {
        self.by_hmac(&hmac_of(self.settings, id)).ok().filter(|token| !token.is_expired(self.now))
    }

    pub fn create(&self, requester: &Principal, new: NewToken) -> TokenDecision {
        let renewable_until = self.now.saturating_add(capped(new.lifetime_ms, self.settings.lifetime_ms_max));
        let token = DelegationToken {
            key: row_key(&hmac_of(self.settings, &new.id)),
            id: new.id,
            owner: new.owner,
            requester: requester.clone(),
            renewers: new.renewers,
            issued_at: self.now,
            expires_at: renewable_until.min(self.now.saturating_add(self.settings.renewal_ms_max)),
            renewable_until,
        };
        let (tables, owner) = (self.image.tables(), token.owner.name());
        if token.renewers.len() > RENEWERS_MAX
            || token.principals().map(|principal| principal.name().len()).sum::<usize>() > NAME_BYTES_MAX
            || tables.row(Table::TokenOwners, owner).map_or(0, Row::len) >= OWNER_TOKENS_MAX
            || tables.count(Table::DelegationTokens) >= TOKENS_MAX
        {
            return Err(ErrorCode::PolicyViolation);
        }
        let mut records = token.records(self.image);
        records.push(Table::TokenOwners.record(owner, &token.id, Some(String::new())));
        Ok((token, records))
    }

    pub fn renew(&self, caller: &Principal, hmac: &[u8], period_ms: Millis) -> TokenDecision {
        let period_ms = capped(period_ms, self.settings.renewal_ms_max);
        // Here Kafka checks the expiry before the caller.
        let (token, records) = self.expire_after(self.by_hmac(hmac)?, period_ms)?;
        token.check_renewer(caller)?;
        Ok((token, records))
    }

    /// A negative period deletes the token, even one that has expired.
    pub fn expire(&self, caller: &Principal, hmac: &[u8], period_ms: Millis) -> TokenDecision {
        let token = self.by_hmac(hmac)?;
        token.check_renewer(caller)?;
        if period_ms >= 0 {
            return self.expire_after(token, period_ms);
        }
        let records = token.removal(self.image);
        Ok((DelegationToken { expires_at: self.now, ..token }, records))
    }

    fn expire_after(&self, mut token: DelegationToken, period_ms: Millis) -> TokenDecision {
        if token.is_expired(self.now) {
            return Err(ErrorCode::DelegationTokenExpired);
        }
        token.expires_at = token.renewable_until.min(self.now.saturating_add(period_ms));
        let records = token.records(self.image);
        Ok((token, records))
    }

    fn by_hmac(&self, hmac: &[u8]) -> Result<DelegationToken, ErrorCode> {
        // The length is checked first, so that a huge value is not hashed.
        let key = (hmac.len() == digest::SHA512_OUTPUT_LEN).then(|| row_key(hmac));
        key.and_then(|key| DelegationToken::from_row(&key, self.image.tables().row(Table::DelegationTokens, &key)?))
            .ok_or(ErrorCode::DelegationTokenNotFound)
    }
}

/// The secret of the token with this id. In base64, it is the SCRAM password.
pub(crate) fn hmac_of(settings: &TokenSettings, id: &str) -> Vec<u8> {
    let key = hmac::Key::new(hmac::HMAC_SHA512, settings.secret_key.expose().as_bytes());
    hmac::sign(&key, id.as_bytes()).as_ref().to_vec()
}

fn row_key(hmac: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(digest::digest(&digest::SHA256, hmac))
}

fn capped(requested_ms: Millis, max_ms: Millis) -> Millis {
    if requested_ms > 0 { requested_ms.min(max_ms) } else { max_ms }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::security::Secret;

    fn settings(key: &str) -> TokenSettings {
        TokenSettings { secret_key: Secret::new(key), lifetime_ms_max: 700, renewal_ms_max: 100, check_interval_ms: 1 }
    }

    /// Applies a decision, and returns the token's expiry.
    fn apply(
        image: &mut Image,
        now: Millis,
        decide: impl FnOnce(&Tokens<'_>) -> TokenDecision,
    ) -> Result<Millis, ErrorCode> {
        let (token, records) = decide(&Tokens { image, settings: &settings("key"), now })?;
        records.iter().for_each(|record| image.replay(record));
        Ok(token.expires_at)
    }

    fn create(image: &mut Image, id: &str, owner: &str, renewers: usize) -> Result<Millis, ErrorCode> {
        let renewers = (0..renewers).map(|index| Principal::user(&format!("r{index}"))).collect();
        let new = NewToken { id: id.to_owned(), owner: Principal::user(owner), renewers, lifetime_ms: i64::MAX };
        apply(image, 0, |tokens| tokens.create(&Principal::user("admin"), new))
    }

    #[test]
    fn renewals_are_limited_by_the_period_and_the_lifetime() {
        let (mut image, hmac) = (Image::default(), hmac_of(&settings("key"), "id"));
        let [alice, renewer, admin] = ["alice", "r0", "admin"].map(Principal::user);
        assert_eq!(create(&mut image, "id", "alice", 1), Ok(100));
        let mismatch = Err(ErrorCode::DelegationTokenOwnerMismatch);
        for (now, caller, is_renewal, period_ms, expected) in [
            (10, &alice, true, 20, Ok(30)),
            (30, &renewer, true, -1, Ok(130)),
            (40, &alice, true, i64::MAX, Ok(140)),
            (40, &admin, true, -1, mismatch),
            (40, &admin, false, -1, mismatch),
            (50, &renewer, false, i64::MAX, Ok(700)),
            (650, &alice, true, -1, Ok(700)),
            (701, &admin, true, -1, Err(ErrorCode::DelegationTokenExpired)),
            (701, &alice, false, 0, Err(ErrorCode::DelegationTokenExpired)),
            (702, &alice, false, -1, Ok(702)),
            (703, &alice, false, -1, Err(ErrorCode::DelegationTokenNotFound)),
        ] {
            let result = apply(&mut image, now, |tokens| match is_renewal {
                true => tokens.renew(caller, &hmac, period_ms),
                false => tokens.expire(caller, &hmac, period_ms),
            });
            assert_eq!(result, expected, "at {now}");
        }
        assert_eq!(image, Image::default());
    }

    #[test]
    fn a_token_survives_a_snapshot_but_not_a_new_secret_key() {
        let (mut first, mut image) = (Image::default(), Image::default());
        create(&mut first, "id", "alice", 12).unwrap();
        first.records().iter().for_each(|record| image.replay(record));
        let valid = |key: &str, now: Millis| Tokens { image: &image, settings: &settings(key), now }.valid("id");
        let token = valid("key", 100).unwrap();
        assert_eq!((token.owner.name(), token.requester.name(), token.renewers[10].name()), ("alice", "admin", "r10"));
        assert_eq!((valid("key", 101), valid("new", 0), token.hmac(&settings("new"))), (None, None, None));
    }

    #[test]
    fn the_number_and_size_of_tokens_are_limited() {
        let (image, refused) = (&mut Image::default(), Err(ErrorCode::PolicyViolation));
        assert_eq!(create(image, "id", "alice", RENEWERS_MAX + 1), refused);
        assert_eq!(create(image, "id", &"a".repeat(NAME_BYTES_MAX), 0), refused);
        for owner in (0..TOKENS_MAX / OWNER_TOKENS_MAX).map(|index| format!("u{index}")) {
            for index in 0..OWNER_TOKENS_MAX {
                create(image, &format!("{owner}.{index}"), &owner, 0).unwrap();
            }
            assert_eq!(create(image, "id", &owner, 0), refused);
        }
        assert_eq!(create(image, "id", "alice", 0), refused);
    }
}
