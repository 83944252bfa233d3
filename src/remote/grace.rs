//! Keeps the segments that a lowered retention removes, for `remote.log.delete.grace.ms`, as for a deleted topic.
//!
//! The manifest records the retention. A leader that finds it shorter begins a grace copy: a page with the segments that
//! the former retention would still have. They are no part of the log, and only a restore into another topic reads them.

use super::cache::Cache;
use super::claim::object_name;
use super::damage::add_gap;
use super::format::confirmed;
use super::manifest::{Manifest, RemoteSegment, decode_page, encode_page};
use super::read::RemoteLog;
use super::retention::Dropped;
use super::store::{PutMode, Store, StoreResult};
use crate::collections::{CollectMap, SharedSort};
use crate::removal::Retention;
use crate::types::Millis;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// These are stored among the topic's configs, which earlier releases replace without reading them.
const RETENTION_KEY: &str = "kq.retention";
const COPY_PREFIX: &str = "kq.grace.copy.";
/// A mirrored topic begins at most this many copies in a grace period, unless its retention is lowered.
const MIRROR_COPIES: Millis = 24;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GraceCopies {
    /// As of the manifest's last write. `None` if an earlier release wrote it.
    retention: Option<Retention>,
    /// Oldest first.
    copies: Vec<GraceCopy>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct GraceCopy {
    since: Millis,
    former: Retention,
    page: Option<String>,
}

/// What a leader knows when it updates the grace copies.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GraceRules {
    pub retention: Retention,
    /// A shorter retention that the leader has had since the last update.
    pub shortest: Option<Retention>,
    pub grace_ms: Millis,
    /// The log start offset follows a mirror's source, where a lowered retention acts before the setting arrives here.
    pub follows_source: bool,
    /// A restore needs the copies, or a recovery has suspended deletions.
    pub is_held: bool,
}

impl GraceCopies {
    pub(super) fn encode(&self) -> BTreeMap<String, String> {
        let limits = |retention: Retention| format!("{} {}", retention.ms, retention.bytes);
        let copies = self.copies.iter().enumerate().map(|(index, GraceCopy { since, former, page })| {
            (
                format!("{COPY_PREFIX}{index:06}"),
                format!("{} {since} {}", limits(*former), page.as_deref().unwrap_or_default()),
            )
        });
        copies.chain(self.retention.map(|retention| (RETENTION_KEY.to_owned(), limits(retention)))).collect_map()
    }

    /// Takes its entries out of the stored `configs`.
    pub(super) fn extract(configs: &mut BTreeMap<String, String>) -> GraceCopies {
        let limits = |words: &mut std::str::Split<'_, char>| {
            Some(Retention { ms: words.next()?.parse().ok()?, bytes: words.next()?.parse().ok()? })
        };
        let copies = configs.extract_if(.., |key, _| key.starts_with(COPY_PREFIX)).filter_map(|(_, text)| {
            let mut words = text.split(' ');
            let (former, since) = (limits(&mut words)?, words.next()?.parse().ok()?);
            Some(GraceCopy { since, former, page: words.next().filter(|name| !name.is_empty()).map(str::to_owned) })
        });
        let copies = copies.collect();
        GraceCopies { copies, retention: configs.remove(RETENTION_KEY).and_then(|text| limits(&mut text.split(' '))) }
    }

    pub fn is_empty(&self) -> bool {
        self.copies.is_empty()
    }

    /// Whether an update would change anything, although no segment is dropped.
    pub fn is_outdated(&self, rules: GraceRules, now: Millis) -> bool {
        self.retention != Some(rules.retention)
            || rules.shortest.is_some()
            || self.copies.iter().any(|copy| copy.is_over(rules, now))
    }

    /// The names of the pages that list the segments.
    pub(super) fn pages(&self) -> impl Iterator<Item = &String> {
        self.copies.iter().filter_map(|copy| copy.page.as_ref())
    }
}

impl GraceCopy {
    fn is_over(&self, rules: GraceRules, now: Millis) -> bool {
        !rules.is_held && now.saturating_sub(self.since).max(0) >= rules.grace_ms
    }
}

/// The segments of a lost page count as orphans.
async fn segments_of(store: &Store, manifest: &Manifest, page: Option<&String>) -> StoreResult<Vec<RemoteSegment>> {
    let Some(key) = page.map(|name| manifest.key_of(name)) else { return Ok(Vec::new()) };
    match confirmed(async || decode_page(&key, &store.get(&key).await?.0)).await {
        Err(error) if error.is_lost_object() => Ok(Vec::new()),
        result => result,
    }
}

/// The segments of all grace copies.
pub(super) async fn kept_segments(store: &Store, manifest: &Manifest) -> StoreResult<Vec<RemoteSegment>> {
    let mut segments = Vec::new();
    for page in manifest.grace.pages() {
        segments.extend(segments_of(store, manifest, Some(page)).await?);
    }
    Ok(segments)
}

/// Takes the segments that a grace copy keeps out of `dropped`, and adds those whose period is over. Returns the key of a
/// page that it has written.
pub(super) async fn update(
    store: &Store,
    (stored, next): (&Manifest, &mut Manifest),
    dropped: &mut Dropped,
    rules: GraceRules,
    now: Millis,
) -> StoreResult<Option<String>> {
    let mut grace = std::mem::take(&mut next.grace);
    let is_lowered = |former: &Retention| rules.retention.shortest(rules.shortest).is_shorter_than(*former);
    let removed: Vec<_> = dropped.removed.iter().filter(|segment| segment.base < next.start).cloned().collect();
    let may_be_lowered = rules.follows_source
        && rules.retention.expired_count(&removed, now) < removed.len()
        && grace.copies.last().is_none_or(|last| now.saturating_sub(last.since) > rules.grace_ms / MIRROR_COPIES);
    if let Some(former) =
        grace.retention.replace(rules.retention).filter(is_lowered).or(may_be_lowered.then_some(rules.retention))
    {
        // A retention that is lowered in steps must not cut the first copy short.
        let former = grace
            .copies
            .last()
            .filter(|last| !last.is_over(rules, now))
            .map_or(former, |last| former.longest(last.former));
        grace.copies.push(GraceCopy { since: now, former, page: None });
    }
    for GraceCopy { page, .. } in grace.copies.extract_if(.., |copy| copy.is_over(rules, now)).collect::<Vec<_>>() {
        let segments = segments_of(store, next, page.as_ref()).await?;
        dropped.keys.extend(segments.iter().map(|segment| &segment.name).chain(&page).map(|name| next.key_of(name)));
    }
    let mut added = None;
    if let Some(copy) = grace.copies.last_mut().filter(|_| !removed.is_empty() && stored.diverged_at == 0) {
        let mut segments = [segments_of(store, next, copy.page.as_ref()).await?, removed].concat();
        let replaced = copy.page.take().map(|name| next.key_of(&name));
        let expired: Vec<_> = segments.drain(..copy.former.expired_count(&segments, now)).collect();
        let kept: BTreeSet<String> = segments.iter().map(|segment| next.key_of(&segment.name)).collect();
        dropped.keys.retain(|key| !kept.contains(key));
        dropped.removed.retain(|segment| !kept.contains(&next.key_of(&segment.name)));
        dropped.keys.extend(expired.iter().map(|segment| next.key_of(&segment.name)).chain(replaced));
        dropped.keys.sort_unstable();
        dropped.keys.dedup();
        if let Some(last) = segments.last() {
            // No page of the log is named after an offset that it has dropped.
            let name = object_name(next, last.end.min(next.start) - 1, "page");
            store.put(&next.key_of(&name), encode_page(&segments), PutMode::Overwrite).await?;
            (added, copy.page) = (Some(next.key_of(&name)), Some(name));
        }
    }
    if !grace.is_empty() {
        next.aborted.clone_from(&stored.aborted);
    }
    next.grace = grace;
    Ok(added)
}

/// A manifest for reading, which begins with the segments of the grace copies. Records that expired before they were
/// uploaded are gaps.
pub(crate) async fn with_grace_copies(store: &Store, manifest: &Manifest) -> StoreResult<Manifest> {
    let mut segments = kept_segments(store, manifest).await?;
    segments.retain(|segment| segment.base < manifest.start && segment.end <= manifest.end);
    segments.shared_sort_by_key(|segment| segment.base);
    let Some(start) = segments.first().map(|first| first.base) else { return Ok(manifest.clone()) };
    let log = RemoteLog::new(Store::clone(store), Arc::new(manifest.clone()), Cache::default());
    for page in &manifest.pages {
        segments.extend(log.page(page).await?.iter().filter(|segment| segment.end > manifest.start).cloned());
    }
    segments.extend_from_slice(&manifest.segments);
    let mut whole = Manifest { start, end: start, pages: Vec::new(), segments: Vec::new(), ..manifest.clone() };
    for segment in segments {
        add_gap(&mut whole, segment.base);
        if segment.end > whole.end {
            let base = std::mem::replace(&mut whole.end, segment.end);
            whole.segments.push(RemoteSegment { base, ..segment });
        }
    }
    add_gap(&mut whole, manifest.end);
    Ok(whole)
}
