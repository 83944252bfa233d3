//! Keeps the segments that a lowered retention removes, for `remote.log.delete.grace.ms`, as for a deleted topic.
//!
//! The manifest records the retention. A leader that finds it shorter begins a grace copy: a page with the segments that
//! the former retention would still have. They are no part of the log, and only a restore into another topic reads them.
//!
//! Each leader adds the time that it has run to the manifest, so the period stands still while the cluster is stopped.
//! The same holds for a backup that the log does not continue.

use super::cache::Cache;
use super::claim::object_name;
use super::damage::add_gap;
use super::format::confirmed;
use super::manifest::{Manifest, RemoteSegment, decode_page, encode_page};
use super::read::RemoteLog;
use super::retention::{Dropped, expired_count};
use super::store::{PutMode, Store, StoreResult};
use kq_base::collections::{CollectMap, SharedSort};
use kq_base::types::Millis;
use kq_log::removal::Retention;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// These are stored among the topic's configs, which earlier releases replace without reading them.
const RETENTION_KEY: &str = "kq.retention";
const COPY_PREFIX: &str = "kq.grace.copy.";
const WAITED_PREFIX: &str = "kq.grace.waited.";
const DIVERGED_KEY: &str = "kq.grace.diverged";
/// The time is recorded this often in one grace period. An election lengthens the period by at most one step.
pub const GRACE_STEPS: Millis = 24;
/// A mirrored topic begins at most this many copies in a grace period, unless its retention is lowered.
const MIRROR_COPIES: Millis = 24;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GraceCopies {
    /// As of the manifest's last write. `None` if an earlier release wrote it.
    retention: Option<Retention>,
    /// Oldest first.
    copies: Vec<GraceCopy>,
    /// The recorded part of a diverged backup's grace period.
    pub(super) diverged_ms: Millis,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct GraceCopy {
    since: Millis,
    /// The recorded part of the grace period. It begins below 0, by the leader's time that was unrecorded then.
    waited_ms: Millis,
    former: Retention,
    page: Option<String>,
}

/// What a leader knows when it updates the grace copies.
#[derive(Clone, Copy, Debug)]
pub struct GraceRules {
    pub retention: Retention,
    /// A shorter retention that the leader has had since the last update.
    pub shortest: Option<Retention>,
    pub grace_ms: Millis,
    /// How long the leader has run since it last recorded the time.
    pub unrecorded_ms: Millis,
    /// The log start offset follows a mirror's source, where a lowered retention acts before the setting arrives here.
    pub follows_source: bool,
    /// A restore needs the copies, or a recovery has suspended deletions.
    pub is_expiry_suspended: bool,
}

impl GraceRules {
    /// Whether a task with these rules adds the unrecorded time to the manifest.
    pub fn records_time(self) -> bool {
        self.unrecorded_ms > self.grace_ms / GRACE_STEPS
    }

    /// Whether a grace period is over, of which `waited_ms` are recorded.
    pub(super) fn has_passed(self, waited_ms: Millis) -> bool {
        waited_ms.saturating_add(self.unrecorded_ms).max(0) >= self.grace_ms
    }
}

impl GraceCopies {
    pub(super) fn encode(&self) -> BTreeMap<String, String> {
        let limits = |retention: Retention| format!("{} {}", retention.ms, retention.bytes);
        let copies = self.copies.iter().enumerate().map(|(index, GraceCopy { since, former, page, .. })| {
            (
                format!("{COPY_PREFIX}{index:06}"),
                format!("{} {since} {}", limits(*former), page.as_deref().unwrap_or_default()),
            )
        });
        let mut configs: BTreeMap<String, String> = copies.collect_map();
        for (index, copy) in self.copies.iter().enumerate() {
            configs.insert(format!("{WAITED_PREFIX}{index:06}"), copy.waited_ms.to_string());
        }
        configs.extend(self.retention.map(|retention| (RETENTION_KEY.to_owned(), limits(retention))));
        configs.extend((self.diverged_ms > 0).then(|| (DIVERGED_KEY.to_owned(), self.diverged_ms.to_string())));
        configs
    }

    /// Takes its entries out of the stored `configs`.
    pub(super) fn extract(configs: &mut BTreeMap<String, String>) -> GraceCopies {
        let limits = |words: &mut std::str::Split<'_, char>| {
            Some(Retention { ms: words.next()?.parse().ok()?, bytes: words.next()?.parse().ok()? })
        };
        let copies = configs.extract_if(.., |key, _| key.starts_with(COPY_PREFIX)).filter_map(|(_, text)| {
            let mut words = text.split(' ');
            let former = limits(&mut words)?;
            let since = words.next()?.parse().ok()?;
            let page = words.next().filter(|name| !name.is_empty()).map(str::to_owned);
            Some(GraceCopy { since, waited_ms: 0, former, page })
        });
        let mut copies: Vec<GraceCopy> = copies.collect();

        let mut take_ms = |key: &str| configs.remove(key).and_then(|text| text.parse::<Millis>().ok()).unwrap_or(0);
        for (index, copy) in copies.iter_mut().enumerate() {
            copy.waited_ms = take_ms(&format!("{WAITED_PREFIX}{index:06}"));
        }
        let diverged_ms = take_ms(DIVERGED_KEY);
        let retention = configs.remove(RETENTION_KEY).and_then(|text| limits(&mut text.split(' ')));
        GraceCopies { retention, copies, diverged_ms }
    }

    pub fn is_empty(&self) -> bool {
        self.copies.is_empty()
    }

    /// Whether an update would change anything, although no segment is dropped.
    pub fn is_outdated(&self, rules: GraceRules) -> bool {
        self.retention != Some(rules.retention)
            || rules.shortest.is_some()
            || self.copies.iter().any(|copy| rules.records_time() || copy.is_over(rules))
    }

    /// The names of the pages that list the segments.
    pub(super) fn pages(&self) -> impl Iterator<Item = &String> {
        self.copies.iter().filter_map(|copy| copy.page.as_ref())
    }
}

impl GraceCopy {
    fn is_over(&self, rules: GraceRules) -> bool {
        !rules.is_expiry_suspended && rules.has_passed(self.waited_ms)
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
        && expired_count(rules.retention, &removed, now) < removed.len()
        && grace.copies.last().is_none_or(|last| now.saturating_sub(last.since) > rules.grace_ms / MIRROR_COPIES);
    if let Some(former) =
        grace.retention.replace(rules.retention).filter(is_lowered).or(may_be_lowered.then_some(rules.retention))
    {
        // A retention that is lowered in steps must not cut the first copy short.
        let former =
            grace.copies.last().filter(|last| !last.is_over(rules)).map_or(former, |last| former.longest(last.former));
        grace.copies.push(GraceCopy { since: now, waited_ms: -rules.unrecorded_ms, former, page: None });
    }
    for GraceCopy { page, .. } in grace.copies.extract_if(.., |copy| copy.is_over(rules)).collect::<Vec<_>>() {
        let segments = segments_of(store, next, page.as_ref()).await?;
        dropped.keys.extend(segments.iter().map(|segment| &segment.name).chain(&page).map(|name| next.key_of(name)));
    }
    let mut added = None;
    if let Some(copy) = grace.copies.last_mut().filter(|_| !removed.is_empty() && stored.diverged_at == 0) {
        let mut segments = [segments_of(store, next, copy.page.as_ref()).await?, removed].concat();
        let replaced = copy.page.take().map(|name| next.key_of(&name));
        let expired: Vec<_> = segments.drain(..expired_count(copy.former, &segments, now)).collect();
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
            added = Some(next.key_of(&name));
            copy.page = Some(name);
        }
    }
    if !grace.is_empty() {
        next.aborted.clone_from(&stored.aborted);
    }
    next.grace = grace;
    record_time(next, rules);
    Ok(added)
}

/// Adds the leader's unrecorded time to the running grace periods, if that is due.
pub(super) fn record_time(manifest: &mut Manifest, rules: GraceRules) {
    let passed_ms = if rules.records_time() { rules.unrecorded_ms } else { 0 };
    let grace = &mut manifest.grace;
    for copy in &mut grace.copies {
        copy.waited_ms = copy.waited_ms.saturating_add(passed_ms);
    }
    grace.diverged_ms = if manifest.diverged_at > 0 { grace.diverged_ms.saturating_add(passed_ms) } else { 0 };
}

/// A manifest for reading, which begins with the segments of the grace copies. Records that expired before they were
/// uploaded are gaps.
pub async fn with_grace_copies(store: &Store, manifest: &Manifest) -> StoreResult<Manifest> {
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
