//! Changes of dynamic configs, with their consequences for the ELR, leader epochs and elections.

use super::ControllerContext;
use super::command::{ConfigChange, Reply};
use super::commit_sets::check_commit_rule_change;
use super::limits::check_config_size;
use super::mirror::settings::{RETENTION, own_setting_records};
use super::replication_policy::{ReplicationPolicy, check_flush_change, fence_page_cache_followers};
use crate::image::{Image, ResourceType};
use crate::{MetadataRecord, NO_LEADER};
use kq_config::declared;

const MIN_INSYNC_REPLICAS: &str = declared!(Topic, "min.insync.replicas");
const UNCLEAN_LEADER_ELECTION_ENABLE: &str = declared!(Topic, "unclean.leader.election.enable");

/// A client's changes, which also decide the own settings of mirrored topics.
pub(super) fn decide_client_configs(
    cx: &mut ControllerContext,
    mut changes: Vec<ConfigChange>,
) -> (Vec<MetadataRecord>, Reply) {
    let of_topics = changes.iter().filter(|change| change.resource == ResourceType::Topic);
    let rows: Vec<MetadataRecord> = of_topics.flat_map(|change| own_setting_records(cx.image(), change)).collect();
    // The next sync replaces a deleted override. Until then, this cluster's default retention could delete records.
    for change in changes.iter_mut().filter(|change| change.resource == ResourceType::Topic) {
        let is_mirrored = cx.image().is_mirrored(&change.name);
        change.values.retain(|(name, value)| !(is_mirrored && value.is_none() && RETENTION.contains(&name.as_str())));
    }
    match decide_configs(cx, changes) {
        (records, Reply::Done) => ([rows, records].concat(), Reply::Done),
        refused => refused,
    }
}

pub(super) fn decide_configs(cx: &mut ControllerContext, changes: Vec<ConfigChange>) -> (Vec<MetadataRecord>, Reply) {
    let refusal = check_config_size(cx.image(), &changes).or_else(|| check_flush_change(cx, &changes));
    if let Some(refusal) = refusal.or_else(|| check_commit_rule_change(cx, &changes)) {
        return (Vec::new(), Reply::Refused(refusal));
    }
    let new_epochs = fence_page_cache_followers(cx, &changes);
    let mut records = Vec::new();
    for ConfigChange { resource, name, values } in changes {
        for (key, value) in values {
            match key.as_str() {
                // The ELR was computed under the old value (KIP-966). With a lower one, a smaller ISR can
                // acknowledge records that ELR members lack.
                MIN_INSYNC_REPLICAS => {
                    let topic = if resource == ResourceType::Topic { name.as_str() } else { "" };
                    let wanted = value.as_deref().and_then(|value| value.trim().parse::<usize>().ok());
                    let falls =
                        wanted.is_none_or(|wanted| wanted < ReplicationPolicy::of(cx, topic).min_isr_for(NO_LEADER));
                    records.extend((falls && has_elr(cx.image(), topic)).then(|| MetadataRecord::clear_elr(topic)));
                }
                UNCLEAN_LEADER_ELECTION_ENABLE => cx.retry_unclean_elections(),
                _ => {}
            }
            records.push(MetadataRecord::config(resource, &name, key, value));
        }
    }
    records.extend(new_epochs);
    (records, Reply::Done)
}

/// Whether a topic (any topic, if the name is empty) has partitions with eligible leader replicas.
fn has_elr(image: &Image, topic: &str) -> bool {
    let mut topics = image.topics().filter(|known| topic.is_empty() || known.name == topic);
    topics.any(|topic| topic.partitions.iter().any(|p| !p.elr.is_empty() || !p.last_known_elr.is_empty()))
}
