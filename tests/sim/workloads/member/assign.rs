//! The group leader's assignor. Eager assigns from scratch. Cooperative moves a partition only after its owner has
//! revoked it (KIP-429).

use super::Style;
use crate::checks::oracle::groups::TopicPartition;
use kq_base::wire::consumer_protocol::ConsumerProtocolSubscription;
use std::collections::{BTreeMap, BTreeSet};

/// A member, as listed in the leader's JoinGroup response.
pub struct JoinedMember {
    pub member_id: String,
    /// The encoded subscription.
    pub metadata: Vec<u8>,
}

/// Returns the partitions of each member id. `counts` has the partition count of each topic.
pub fn assign(
    style: Style,
    joined_members: &[JoinedMember],
    counts: &BTreeMap<String, i32>,
) -> BTreeMap<String, BTreeSet<TopicPartition>> {
    let read = |known: &'_ JoinedMember| {
        let (_, subscription) = ConsumerProtocolSubscription::from_bytes(&known.metadata).expect("a subscription");
        let topics: BTreeSet<String> = subscription.topics.iter().map(ToString::to_string).collect();
        let owned = subscription.owned_partitions.iter();
        let owned = owned.flat_map(|of| of.partitions.iter().map(|p| (of.topic.to_string(), *p)));
        (known.member_id.clone(), topics, owned.collect::<BTreeSet<TopicPartition>>(), subscription.generation_id)
    };
    let members: Vec<_> = joined_members.iter().map(read).collect();
    let mut shares: BTreeMap<String, BTreeSet<TopicPartition>> =
        members.iter().map(|(id, ..)| (id.clone(), BTreeSet::new())).collect();
    for (number, (topic, &count)) in counts.iter().enumerate() {
        let readers: Vec<_> = members.iter().filter(|(_, topics, ..)| topics.contains(topic)).collect();
        if readers.is_empty() {
            continue;
        }
        let mut free: BTreeSet<i32> = (0..count).collect();
        if style == Style::Cooperative {
            // The claim with the highest generation wins (KIP-792). On a tie, the partition has no owner.
            let quota = (count as usize).div_ceil(readers.len());
            let mut owners: BTreeMap<i32, (i32, Option<&String>)> = BTreeMap::new();
            for (id, _, owned, generation) in &members {
                for (_, partition) in owned.iter().filter(|(of, _)| of == topic) {
                    let now = owners.get(partition).copied();
                    match now {
                        Some((best, _)) if best > *generation => {}
                        Some((best, _)) if best == *generation => drop(owners.insert(*partition, (best, None))),
                        _ => drop(owners.insert(*partition, (*generation, Some(id)))),
                    }
                }
            }
            for (partition, (_, owner)) in owners {
                let Some(owner) = owner else { continue };
                free.remove(&partition);
                let keeps = readers.iter().any(|(id, ..)| id == owner) && partition < count;
                let share = shares.get_mut(owner).expect("a member");
                // Partitions above the quota stay unassigned until their owner has revoked them.
                if keeps && share.iter().filter(|(of, _)| of == topic).count() < quota {
                    share.insert((topic.clone(), partition));
                }
            }
        }
        for (turn, partition) in free.into_iter().enumerate() {
            let (id, ..) = match style {
                Style::Eager => readers[(turn + number) % readers.len()],
                Style::Cooperative => readers
                    .iter()
                    .min_by_key(|(id, ..)| shares[id].iter().filter(|(of, _)| of == topic).count())
                    .expect("a subscriber"),
            };
            shares.get_mut(id).expect("a member").insert((topic.clone(), partition));
        }
    }
    shares
}
