//! The controller's decisions for mirrors. This file has an operator's changes to a mirror. Each tolerates being executed
//! twice.

pub mod entries;
mod reversal;
mod revocations;
pub mod settings;
pub mod switch;
pub mod sync;

use super::{ControllerContext, Refusal, check_topic_name};
use crate::MetadataRecord;
use crate::image::{Image, Overrides};
use crate::mirror::{Mirror, MirrorAction, MirrorChange, MirrorSource, MirroredTopic, Promotion, State};
use kq_base::types::{ErrorCode, Millis};
use kq_config::mirror::{MirrorSettings, check_kept_credentials, check_token_url, source_security};
use kq_config::{ConfigError, excerpt};
use reversal::{check_not_reversing, fence_topics, request_merge, reverse};

const MIRRORS_MAX: usize = 100;
/// Maximum size of a mirror's settings, and of those for its source, which may hold many certificates.
const SETTINGS_BYTES_MAX: usize = 512 << 10;
const SETTINGS_MAX: usize = 200;

type Topics = Vec<(String, MirroredTopic)>;

pub fn decide_mirror_change(
    cx: &ControllerContext,
    wall_clock: Millis,
    change: MirrorChange,
) -> Result<Vec<MetadataRecord>, Refusal> {
    let image = cx.image();
    let name = change.name.as_str();
    let stored = image.mirror(name);
    if change.action == MirrorAction::Create {
        return create_mirror(cx, wall_clock, stored, &change);
    }
    if change.action == MirrorAction::Fence {
        return fence_topics(cx, wall_clock, stored, &change);
    }
    let mut mirror = stored.ok_or_else(|| {
        let message = format!("There is no mirror named '{}'. `kq mirror list` shows them.", excerpt(name));
        Refusal::new(ErrorCode::ResourceNotFound, message)
    })?;
    let mut topics: Topics = image.mirrored_topics(name).map(|(topic, row)| (topic.name.clone(), row)).collect();
    let chosen = chosen(&topics, &change)?;
    let is_whole = change.topics.is_empty();
    let mut records = Vec::new();
    check_not_reversing(&mirror, &topics, &chosen, change.action)?;
    match change.action {
        MirrorAction::Merge => request_merge(&mut mirror)?,
        MirrorAction::Reverse => records = reverse(cx, &mut mirror, &mut topics, &change, wall_clock)?,
        MirrorAction::Create | MirrorAction::Fence | MirrorAction::Update => {
            records = configure_mirror(cx, &mut mirror, &change)?
        }
        MirrorAction::Pause => pause(&mut mirror, &mut topics, &chosen, is_whole)?,
        MirrorAction::Resume => {
            resume(&mut mirror, &mut topics, &chosen, is_whole, wall_clock)?;
            skip(image, &mut topics, &change)?;
        }
        MirrorAction::Promote => promote(&mut mirror, &mut topics, &chosen, is_whole)?,
        MirrorAction::Failover => {
            let is_alone = !is_whole && mirror.is_running();
            chosen.iter().for_each(|at| topics[*at].1.is_stopped_alone = is_alone);
            fail_over(&mut mirror, &mut topics, &chosen, is_whole, wall_clock);
        }
        MirrorAction::Delete => return delete(image, name, &topics),
    }
    records.extend(image.standby_records(name, &mirror));
    records.extend(mirror.records(image, name));
    records.extend(topics.iter().flat_map(|(topic, row)| row.records(image, topic)));
    Ok(records)
}

fn create_mirror(
    cx: &ControllerContext,
    at: Millis,
    stored: Option<Mirror>,
    change: &MirrorChange,
) -> Result<Vec<MetadataRecord>, Refusal> {
    let name = &change.name;
    check_topic_name(name).map_err(|_| {
        let message = "A mirror's name has 1 to 249 ASCII letters, digits, '.', '_' and '-'.";
        Refusal::new(ErrorCode::InvalidRequest, message)
    })?;
    let mut mirror = Mirror { created_at: at, ..Mirror::default() };
    let mut records = configure_mirror(cx, &mut mirror, change)?;
    match stored {
        Some(stored) if stored.settings == mirror.settings && records.is_empty() && stored.state == mirror.state => {}
        Some(_) => {
            let message = format!("Mirror '{name}' already exists. `kq mirror update` changes its settings.");
            return Err(Refusal::new(ErrorCode::DuplicateResource, message));
        }
        None if cx.image().mirrors().count() >= MIRRORS_MAX => {
            return Err(refuse(format!("A cluster has at most {MIRRORS_MAX} mirrors. Delete one first.")));
        }
        None => records.extend(mirror.records(cx.image(), name)),
    }
    Ok(records)
}

/// Changes the mirror's settings, and returns the records for those of its source.
fn configure_mirror(
    cx: &ControllerContext,
    mirror: &mut Mirror,
    change: &MirrorChange,
) -> Result<Vec<MetadataRecord>, Refusal> {
    let invalid = |error: ConfigError| Refusal::new(ErrorCode::InvalidConfig, error.to_string());
    let old = mirror.settings.clone();
    set_all(&mut mirror.settings, &change.settings)?;
    let settings = MirrorSettings::read(&mirror.settings).map_err(invalid)?;
    if settings.copies_acls && cx.settings().security.authorizer.is_none() {
        let message = "ACLs cannot be copied, because this cluster has no authorizer. Set authorizer.class.name.";
        return Err(Refusal::new(ErrorCode::InvalidConfig, message));
    }
    let Some(values) = &change.source_settings else {
        if change.action != MirrorAction::Create
            && let Some(source) = cx.image().tables().mirror_sources.get(&change.name)
        {
            check_kept_credentials(&source.settings, &old, &settings).map_err(invalid)?;
        }
        return Ok(Vec::new());
    };
    let mut source = Overrides::new();
    set_all(&mut source, values)?;
    let (client, _) = source_security(&source).map_err(invalid)?;
    check_token_url(&client, cx.settings()).map_err(invalid)?;
    Ok(cx.image().tables().mirror_sources.replace(change.name.as_str(), &MirrorSource { settings: source }))
}

fn refuse(message: String) -> Refusal {
    Refusal::new(ErrorCode::PolicyViolation, message)
}

fn set_all(row: &mut Overrides, values: &[(String, Option<String>)]) -> Result<(), Refusal> {
    for (name, value) in values {
        match value {
            Some(value) => row.insert(name.clone(), value.clone()),
            None => row.remove(name),
        };
    }
    let bytes: usize = row.iter().map(|(name, value)| name.len() + value.len()).sum();
    if row.len() > SETTINGS_MAX || bytes > SETTINGS_BYTES_MAX {
        let message = format!("A mirror takes at most {SETTINGS_MAX} settings of {SETTINGS_BYTES_MAX} bytes in total.");
        return Err(Refusal::new(ErrorCode::InvalidConfig, message));
    }
    Ok(())
}

/// The position of a topic among the mirror's, which are sorted by name.
fn position(topics: &Topics, mirror: &str, topic: &str) -> Result<usize, Refusal> {
    topics.binary_search_by(|(name, _)| name.as_str().cmp(topic)).map_err(|_| {
        let message = format!("Mirror '{mirror}' has no topic '{}'. `kq mirror status` lists them.", excerpt(topic));
        Refusal::new(ErrorCode::UnknownTopicOrPartition, message)
    })
}

/// The positions of the topics that a change names. Those that no longer depend on the source are left out.
fn chosen(topics: &Topics, change: &MirrorChange) -> Result<Vec<usize>, Refusal> {
    let named = change.topics.iter().map(|topic| position(topics, &change.name, topic));
    let mut chosen =
        if change.topics.is_empty() { (0..topics.len()).collect() } else { named.collect::<Result<Vec<_>, _>>()? };
    chosen.retain(|at| topics[*at].1.state < State::Stopping);
    Ok(chosen)
}

fn pause(mirror: &mut Mirror, topics: &mut Topics, chosen: &[usize], is_whole: bool) -> Result<(), Refusal> {
    let is_promoted = chosen.iter().any(|at| topics[*at].1.state == State::Promoting);
    if is_promoted || (is_whole && mirror.promotion.is_some()) {
        cancel_promotion(mirror, topics, "the mirror was paused");
    }
    match mirror.state {
        State::Stopped => return Err(is_stopped()),
        _ if is_whole => mirror.state = State::Paused,
        _ => chosen.iter().for_each(|at| topics[*at].1.state = State::Paused),
    }
    Ok(())
}

fn resume(
    mirror: &mut Mirror,
    topics: &mut Topics,
    chosen: &[usize],
    is_whole: bool,
    at: Millis,
) -> Result<(), Refusal> {
    match mirror.state {
        State::Stopped => return Err(is_stopped()),
        State::Paused if !is_whole => return Err(is_paused()),
        _ => mirror.state = State::Mirroring,
    }
    for index in chosen {
        let row = &mut topics[*index].1;
        if row.state == State::Paused {
            row.state = State::Mirroring;
        }
        if row.first_failure().is_some() {
            row.attempt = row.attempt.wrapping_add(1);
            row.attempt_at = at;
            row.failure = None;
            row.failures.clear();
        }
    }
    Ok(())
}

fn skip(image: &Image, topics: &mut Topics, change: &MirrorChange) -> Result<(), Refusal> {
    for (topic, partition, offset) in &change.skips {
        let at = position(topics, &change.name, topic)?;
        let row = &mut topics[at].1;
        if image.partition(row.id, *partition).is_none() {
            let message = format!("Topic '{topic}' has no partition {partition}.");
            return Err(Refusal::new(ErrorCode::UnknownTopicOrPartition, message));
        }
        if *offset < 0 || row.state != State::Mirroring {
            return Err(refuse(format!(
                "{topic}-{partition} cannot continue at {offset}: it is {}.",
                row.state.name()
            )));
        }
        row.skips.insert(*partition, *offset);
    }
    Ok(())
}

fn promote(mirror: &mut Mirror, topics: &mut Topics, chosen: &[usize], is_whole: bool) -> Result<(), Refusal> {
    let is_begun = |at: &usize| topics[*at].1.state == State::Promoting;
    match mirror.promotion {
        Some(running) if chosen.iter().all(is_begun) && (running.is_whole || !is_whole) => return Ok(()),
        Some(_) => return Err(refuse("Another promotion of this mirror is in progress. Wait for it.".to_owned())),
        None => mirror.refusal = None,
    }
    if chosen.is_empty() && (!is_whole || mirror.state == State::Stopped) {
        return Ok(());
    }
    if mirror.state == State::Paused {
        return Err(is_paused());
    }
    for at in chosen {
        let (name, row) = &mut topics[*at];
        if let Some(failure) = row.first_failure() {
            return Err(refuse(format!("Topic '{name}' has failed ({failure}). Resume it, or fail it over.")));
        }
        if row.state == State::Paused {
            return Err(refuse(format!("Topic '{name}' is paused. Resume it first.")));
        }
        row.state = State::Promoting;
        row.ends.clear();
    }
    mirror.promotions = mirror.promotions.wrapping_add(1);
    mirror.promotion = Some(Promotion { is_whole, syncs_groups: false });
    Ok(())
}

fn fail_over(mirror: &mut Mirror, topics: &mut Topics, chosen: &[usize], is_whole: bool, wall_clock: Millis) {
    let is_promoted = chosen.iter().any(|at| topics[*at].1.state == State::Promoting);
    if is_promoted || (is_whole && mirror.promotion.is_some()) {
        cancel_promotion(mirror, topics, "a failover has replaced it");
    }
    for at in chosen {
        // A fenced topic has only its own records and producers, so there is nothing to seal.
        let row = &mut topics[*at].1;
        row.state = if row.state < State::Mirroring { State::Stopped } else { State::Stopping };
        if row.state == State::Stopping {
            row.attempt_at = wall_clock;
        }
    }
    if is_whole {
        mirror.switch_command.take_if(|_| mirror.state != State::Stopped);
        mirror.state = State::Stopped;
    }
}

/// Ends a promotion, and lets its topics mirror on.
fn cancel_promotion(mirror: &mut Mirror, topics: &mut Topics, why: &str) {
    mirror.promotion = None;
    mirror.refusal = Some(why.to_owned());
    for (_, row) in topics.iter_mut().filter(|(_, row)| row.state == State::Promoting) {
        row.state = State::Mirroring;
        row.ends.clear();
    }
}

fn delete(image: &Image, name: &str, topics: &Topics) -> Result<Vec<MetadataRecord>, Refusal> {
    if let Some((topic, _)) = topics.iter().find(|(_, row)| row.state != State::Stopped) {
        return Err(refuse(format!(
            "Topic '{topic}' is still mirrored. Promote the mirror or fail it over first, which keeps the records."
        )));
    }
    let tables = image.tables();
    let own = [tables.mirrors.delete(name), tables.mirror_sources.delete(name), tables.mirrored_acls.delete(name)];
    Ok(image.mirrored_rows(name).map(|(topic, _)| tables.mirrored_topics.delete(topic)).chain(own).flatten().collect())
}

fn is_stopped() -> Refusal {
    refuse("The mirror has stopped. Delete it, and create another to copy again.".to_owned())
}

fn is_paused() -> Refusal {
    refuse("The mirror is paused. Resume it first.".to_owned())
}
