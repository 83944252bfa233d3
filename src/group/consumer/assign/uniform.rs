//! The uniform assignor for identical subscriptions. Assignment sizes differ by at most one, with minimal movement.

use super::{Subscriber, all, by_member, owners};
use crate::consumer::member::Partitions;
use kq_base::types::TopicId;
use std::collections::BTreeMap;

pub(super) fn assign(members: &[Subscriber<'_>], counts: &BTreeMap<TopicId, i32>) -> Vec<Partitions> {
    let mut owners = owners(members, counts);
    let partitions: Vec<_> = all(members[0].topics.iter(), counts).collect();
    let least = partitions.len() / members.len();
    let mut extras = partitions.len() % members.len();

    // Each member's quota is `least`, plus one while extras remain. Members that already have more than `least` get the
    // extras first, which minimizes movement.
    let mut quotas = vec![least; members.len()];
    let mut sizes = vec![0; members.len()];
    for at in owners.values() {
        sizes[*at] += 1;
    }
    for at in 0..members.len() {
        if sizes[at] > least && extras > 0 {
            quotas[at] += 1;
            extras -= 1;
        }
    }
    for quota in quotas.iter_mut().filter(|quota| **quota == least) {
        if extras == 0 {
            break;
        }
        *quota += 1;
        extras -= 1;
    }

    let mut kept = vec![0; members.len()];
    owners.retain(|_, at| {
        kept[*at] += 1;
        kept[*at] <= quotas[*at]
    });
    let mut free = partitions.into_iter().filter(|partition| !owners.contains_key(partition)).collect::<Vec<_>>();
    free.reverse();
    for (at, quota) in quotas.iter().enumerate() {
        for _ in kept[at].min(*quota)..*quota {
            let Some(partition) = free.pop() else { break };
            owners.insert(partition, at);
        }
    }
    assert!(free.is_empty(), "the quotas must add up to the number of partitions");
    by_member(members.len(), owners)
}
