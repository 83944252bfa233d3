//! The classic and consumer groups of a scenario.

use super::{Member, Pattern, Protocol, Style};
use crate::scenario::Part;
use crate::workloads::auditor::Auditor;
use crate::world::Cluster;
use crate::world::client_conn::AnyClient;

/// Name and protocol of each group, and whether it also has members of the other protocol. The first only commits.
const GROUPS: [(&str, Protocol, bool); 5] = [
    ("alone", Protocol::None, false),
    ("eager", Protocol::Classic(Style::Eager), false),
    ("cooperative", Protocol::Classic(Style::Cooperative), false),
    ("consumer", Protocol::Consumer, false),
    ("mixed", Protocol::Consumer, true),
];

impl Cluster {
    /// Returns the names of the groups.
    pub fn add_consumer_groups(&mut self) -> Vec<String> {
        let mut rng = self.scenario.stream(Part::ConsumerGroups);
        let pace = self.scenario.pace;
        let mut groups = GROUPS.to_vec();
        // Fewer groups are larger.
        for _ in 0..rng.below(4) {
            groups.remove(1 + rng.below(groups.len() - 1));
        }
        // Classic members of one group must have a protocol in common.
        let style = *rng.pick(&[Style::Eager, Style::Cooperative]);
        let topics: Vec<String> = self.topics.iter().filter(|it| it.has_members()).map(|it| it.name.clone()).collect();
        for id in 0..if self.brokers == 1 { 20 } else { 10 } {
            let (name, protocol, is_mixed) = if id == 0 { groups[0] } else { *rng.pick(&groups[1..]) };
            let protocol = if is_mixed && rng.one_in(2) { Protocol::Classic(style) } else { protocol };
            let mut member = Member::new(id, name, protocol, rng.bits()).slow(pace);
            if protocol != Protocol::None && rng.one_in(4) {
                // Sometimes two processes share an instance id.
                member = member.with_instance(format!("{name}-i{}", if rng.one_in(4) { id / 2 * 2 } else { id }));
            }
            let count = if rng.one_in(4) { 1 } else { topics.len() };
            member = match protocol {
                Protocol::Consumer if pace > 1 && rng.one_in(3) => member.matches(Pattern::any(&mut rng), &topics),
                _ => member.reads(topics[..count].iter().cloned()),
            };
            self.add_client(AnyClient::Member(Box::new(if is_mixed { member.mixed() } else { member })));
        }
        for (name, protocol, _) in &groups {
            self.oracle.group(name).retention_ms = (pace > 1).then_some(crate::checks::oracle::offsets::RETENTION_MS);
            self.add_client(AnyClient::Auditor(Auditor::new(name, *protocol)));
        }
        if self.scenario.has(Part::RandomSettings) && rng.one_in(6) {
            self.hosts.iter_mut().for_each(|host| host.extra_settings = "group.max.size=4\n");
        }
        groups.iter().map(|(name, ..)| (*name).to_owned()).collect()
    }
}
