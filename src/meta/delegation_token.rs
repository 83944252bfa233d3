//! Delegation tokens (KIP-48) as table rows, and the rules for creating, renewing and expiring them.
//!
//! A token's password is the HMAC of its id, and is not stored. The row's key is a hash of that HMAC, so one lookup
//! finds a token from either of them, and a new secret key invalidates all tokens.

use super::codec::fields::{Text, row};
use super::rows::TableRow;
use super::{Image, MetadataRecord};
use aws_lc_rs::{digest, hmac};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kq_base::collections::CollectMap;
use kq_base::types::{ErrorCode, Millis};
use kq_config::security::TokenSettings;
use kq_security::principal::Principal;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of tokens, which every node keeps in memory.
pub const TOKENS_MAX: usize = 20_000;
/// Maximum number of tokens of one owner. Creating one's own needs no ACL, so no user may take all of [`TOKENS_MAX`].
const OWNER_TOKENS_MAX: usize = 5_000;
pub const RENEWERS_MAX: usize = 32;
/// Maximum total size of the names of a token's owner, requester and renewers.
const NAME_BYTES_MAX: usize = 2048;

row! {
    /// The stored form of a [`DelegationToken`], with the names of its users.
    struct TokenRow, enum TokenField {
        id: String => Id("id"),
        owner: String => Owner("owner"),
        requester: String => Requester("requester"),
        renewers: BTreeMap<RenewerIndex, String> => Renewer("renewer."),
        issued_at: Millis => IssuedAt("issued.at"),
        expires_at: Millis => ExpiresAt("expires.at"),
        renewable_until: Millis => RenewableUntil("renewable.until"),
    }
}

row! {
    /// The tokens of one owner.
    struct OwnedTokens, enum OwnedTokenField {
        ids: BTreeSet<String> => Id(""),
    }
}

/// Stored as two digits, which keep the renewers' fields in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RenewerIndex(usize);

impl Text for RenewerIndex {
    const EXPECTED: &'static str = "two digits";

    fn to_stored(&self) -> String {
        format!("{:02}", self.0)
    }

    fn from_stored(text: &str) -> Option<RenewerIndex> {
        text.parse().ok().map(RenewerIndex)
    }
}

/// A token without its HMAC. All principals have the type `User`, and times are by the wall clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DelegationToken {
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
pub struct NewToken {
    /// Random.
    pub id: String,
    pub owner: Principal,
    pub renewers: Vec<Principal>,
    /// The configured maximum applies if this is not positive.
    pub lifetime_ms: Millis,
}

/// The token after a change, and the records of that change.
pub type TokenDecision = Result<(DelegationToken, Vec<MetadataRecord>), ErrorCode>;

/// The tokens of an image at one time.
pub struct Tokens<'a> {
    pub image: &'a Image,
    pub settings: &'a TokenSettings,
    pub now: Millis,
}

impl DelegationToken {
    /// All stored tokens, including expired ones and those of an earlier secret key.
    pub fn all(image: &Image) -> impl Iterator<Item = DelegationToken> {
        image.tables().delegation_tokens.iter().map(|(key, row)| DelegationToken::from_row(key, row))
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
    pub fn removal(&self, image: &Image) -> Vec<MetadataRecord> {
        let mut records = image.tables().delegation_tokens.delete(self.key.as_str());
        records.push(self.ownership(false));
        records
    }

    /// The record that adds the token to its owner's, or removes it.
    fn ownership(&self, is_owned: bool) -> MetadataRecord {
        OwnedTokens::record(self.owner.name().to_owned(), OwnedTokenField::Id((self.id.clone(), is_owned)))
    }

    fn from_row(key: &str, row: &TokenRow) -> DelegationToken {
        DelegationToken {
            key: key.to_owned(),
            id: row.id.clone(),
            owner: Principal::user(&row.owner),
            requester: Principal::user(&row.requester),
            renewers: row.renewers.values().map(String::as_str).map(Principal::user).collect(),
            issued_at: row.issued_at,
            expires_at: row.expires_at,
            renewable_until: row.renewable_until,
        }
    }

    /// The records that bring the token's row up to date.
    fn records(&self, image: &Image) -> Vec<MetadataRecord> {
        let renewers = self.renewers.iter().enumerate();
        let row = TokenRow {
            id: self.id.clone(),
            owner: self.owner.name().to_owned(),
            requester: self.requester.name().to_owned(),
            renewers: renewers.map(|(index, renewer)| (RenewerIndex(index), renewer.name().to_owned())).collect_map(),
            issued_at: self.issued_at,
            expires_at: self.expires_at,
            renewable_until: self.renewable_until,
        };
        image.tables().delegation_tokens.replace(self.key.as_str(), &row)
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
        let tables = self.image.tables();
        let owner = token.owner.name();
        if token.renewers.len() > RENEWERS_MAX
            || token.principals().map(|principal| principal.name().len()).sum::<usize>() > NAME_BYTES_MAX
            || tables.token_owners.get_or_default(owner).ids.len() >= OWNER_TOKENS_MAX
            || tables.delegation_tokens.count() >= TOKENS_MAX
        {
            return Err(ErrorCode::PolicyViolation);
        }
        let mut records = token.records(self.image);
        records.push(token.ownership(true));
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
        key.and_then(|key| Some(DelegationToken::from_row(&key, self.image.tables().delegation_tokens.get(&key)?)))
            .ok_or(ErrorCode::DelegationTokenNotFound)
    }
}

/// The secret of the token with this id. In base64, it is the SCRAM password.
pub fn hmac_of(settings: &TokenSettings, id: &str) -> Vec<u8> {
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
    use kq_config::security::Secret;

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
        records.iter().for_each(|record| image.apply(record));
        Ok(token.expires_at)
    }

    fn create(image: &mut Image, id: &str, owner: &str, renewers: usize) -> Result<Millis, ErrorCode> {
        let renewers = (0..renewers).map(|index| Principal::user(&format!("r{index}"))).collect();
        let new = NewToken { id: id.to_owned(), owner: Principal::user(owner), renewers, lifetime_ms: i64::MAX };
        apply(image, 0, |tokens| tokens.create(&Principal::user("admin"), new))
    }

    #[test]
    fn renewals_are_limited_by_the_period_and_the_lifetime() {
        let mut image = Image::default();
        let hmac = hmac_of(&settings("key"), "id");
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
        let mut first = Image::default();
        let mut image = Image::default();
        create(&mut first, "id", "alice", 12).unwrap();
        first.snapshot().iter().for_each(|record| image.apply(record));
        let valid = |key: &str, now: Millis| Tokens { image: &image, settings: &settings(key), now }.valid("id");
        let token = valid("key", 100).unwrap();
        assert_eq!((token.owner.name(), token.requester.name(), token.renewers[10].name()), ("alice", "admin", "r10"));
        assert_eq!((valid("key", 101), valid("new", 0), token.hmac(&settings("new"))), (None, None, None));
    }

    #[test]
    fn the_number_and_size_of_tokens_are_limited() {
        let image = &mut Image::default();
        let refused = Err(ErrorCode::PolicyViolation);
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
