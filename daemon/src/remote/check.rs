//! The check that a store works and enforces conditional writes, on which the fencing of deposed leaders depends.

use crate::random::Random;
use kq_remote::{ObjectStore, ObjectVersion, PutMode, StoreError, StoreErrorKind, StoreResult};

const PREFIX: &str = "checks/";
/// How some stores refuse a condition.
const NOT_IMPLEMENTED: &str = "501 Not Implemented";

#[derive(Debug, PartialEq, Eq)]
pub(super) enum CheckError {
    /// What the store has done wrong.
    CannotFence(&'static str),
    Unavailable(String),
}

impl CheckError {
    pub(crate) fn describe(&self, url: &str) -> String {
        match self {
            CheckError::CannotFence(why) => format!(
                "the remote store {url} cannot fence a deposed leader: {why} (hint: upgrade the store, or use one that \
                 enforces If-Match and If-None-Match on writes)"
            ),
            CheckError::Unavailable(why) => format!("the check of the remote store {url} failed: {why}"),
        }
    }
}

impl From<StoreError> for CheckError {
    fn from(error: StoreError) -> Self {
        match error.message.contains(NOT_IMPLEMENTED) {
            true => CheckError::CannotFence("it does not implement conditional writes"),
            false => CheckError::Unavailable(error.message),
        }
    }
}

/// Uses every kind of request on one new object, and deletes it.
pub(super) async fn run(store: &dyn ObjectStore) -> Result<(), CheckError> {
    let number = Random::open().and_then(|mut random| random.number()).map_err(CheckError::Unavailable)?;
    let key = format!("{PREFIX}{number:016x}");
    // Some stores create a bucket on its first write, which would hide a mistyped name.
    if let Err(error) = store.get(&key).await
        && error.kind != StoreErrorKind::NotFound
    {
        return Err(CheckError::Unavailable(error.message));
    }
    let checked = write_and_read(store, &key).await;
    let deleted = store.delete(std::slice::from_ref(&key)).await;
    checked.and(deleted.map_err(|error| CheckError::Unavailable(error.message)))
}

async fn write_and_read(store: &dyn ObjectStore, key: &str) -> Result<(), CheckError> {
    let put = async |content: &str, mode: PutMode| accepted(store.put(key, content.as_bytes().to_vec(), mode).await);
    // A retried write may fail against its own success, so a refusal proves nothing.
    let refused = |what: &str| CheckError::Unavailable(format!("the store refused {what}"));
    // The writes race, because some stores test the condition and then write without a lock.
    let (one, other) = futures::future::join(put("one", PutMode::Create), put("other", PutMode::Create)).await;
    let first = match (one?, other?) {
        (Some(_), Some(_)) => return Err(CheckError::CannotFence("two writers both created the same object")),
        (one, other) => one.or(other).ok_or_else(|| refused("to create a new object"))?,
    };
    let second = put("second", PutMode::Update(first.clone())).await?;
    let second = second.ok_or_else(|| refused("a write with the object's current ETag"))?;
    if put("stale", PutMode::Update(first)).await?.is_some() {
        return Err(CheckError::CannotFence("it accepted a write with an outdated ETag"));
    }
    let (content, version) = store.get(key).await?;
    if content != b"second" || version.e_tag != second.e_tag {
        return Err(CheckError::Unavailable("a read did not return the last write".to_owned()));
    }
    match store.list(PREFIX).await?.iter().any(|listed| listed == key) {
        true => Ok(()),
        false => Err(CheckError::Unavailable("a listing did not include a new object".to_owned())),
    }
}

/// The new version, or `None` if the write's condition did not hold.
fn accepted(result: StoreResult<ObjectVersion>) -> StoreResult<Option<ObjectVersion>> {
    match result {
        Err(error) if error.kind == StoreErrorKind::Conflict => Ok(None),
        other => other.map(Some),
    }
}
