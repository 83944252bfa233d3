//! [`Links`]: the broken network links between brokers, and the brokers to blame for them.
//!
//! A link is broken if either end cannot reach the other. While both ends lead partitions, a transaction or a share
//! group that needs both makes no progress. A link is *explained* if one of its ends is demoted or cut off from all
//! peers. The controller demotes a broker only if it is an end of all unexplained links, which is a vertex cover of
//! size one. A larger cover is ambiguous, so the operator has to choose.

use crate::controller::ControllerContext;
use crate::healing::HealthReport;
use kq_base::collections::{CollectSet, SmallMap};
use kq_base::monitoring::health::Problem;
use kq_base::types::NodeId;
use std::collections::BTreeSet;

/// Maximum number of links or brokers that one message lists.
const LISTED_MAX: usize = 8;

/// An undirected link between two brokers. The lower ID comes first.
type Link = (NodeId, NodeId);

/// The peers that have recently tried to reach a broker.
#[derive(Debug, Default)]
struct Attempts {
    failed: Vec<NodeId>,
    succeeded: Vec<NodeId>,
}

/// The connectivity graph of the brokers, built from the leaders that each one reports as reachable or unreachable.
#[derive(Debug, Default)]
pub(super) struct Links {
    attempts: SmallMap<NodeId, Attempts>,
    /// The brokers that reach at least one other.
    connected: BTreeSet<NodeId>,
    /// The other ends of each broker's broken links.
    broken: SmallMap<NodeId, BTreeSet<NodeId>>,
    /// The links that no cut-off or demoted broker explains.
    unexplained: Vec<Link>,
    /// The brokers that are an end of every broken link, not counting the links of cut-off or manually demoted brokers.
    /// If there are none, those of every unexplained link. A single link has two.
    common: Vec<NodeId>,
    /// The brokers that lead a partition which no other replica can take over, so that a demotion leaves them leading.
    irreplaceable: BTreeSet<NodeId>,
    /// The links that a demotion explains, but whose ends both still lead partitions.
    still_needed: Vec<Link>,
}

impl Links {
    /// `reports` are those of the running brokers, by ID.
    pub(crate) fn new(cx: &ControllerContext, reports: &[(NodeId, &HealthReport)]) -> Links {
        let mut links = Links::default();
        let is_running = |id: &&NodeId| reports.binary_search_by_key(*id, |(id, _)| *id).is_ok();
        for &(id, report) in reports {
            for &peer in report.reachable.iter().filter(|peer| **peer != id) {
                links.attempts.get_or_insert_default(peer).succeeded.push(id);
                links.connected.insert(id);
            }
            for &peer in report.unreachable.iter().filter(is_running).filter(|peer| **peer != id) {
                links.attempts.get_or_insert_default(peer).failed.push(id);
                links.broken.get_or_insert_default(peer).insert(id);
                links.broken.get_or_insert_default(id).insert(peer);
            }
        }

        let demotion_state = |id: NodeId| cx.image().tables().demotions.get_or_default(&id);
        let mut open = links.all();
        open.retain(|(a, b)| [*a, *b].iter().all(|id| !links.is_cut_off(*id) && !demotion_state(*id).is_manual));
        // Include the links of automatically demoted brokers: the wrong end may have been demoted before the other
        // links of the faulty one were reported.
        links.common = common_ends(&open);
        if !open.is_empty() {
            links.irreplaceable = irreplaceable_leaders(cx);
        }
        let is_auto_demoted = |id: NodeId| demotion_state(id).cause.is_some();
        let keeps_leading = |id: NodeId| !is_auto_demoted(id) || links.irreplaceable.contains(&id);
        let with_demoted_end = open.extract_if(.., |(a, b)| is_auto_demoted(*a) || is_auto_demoted(*b));
        links.still_needed = with_demoted_end.filter(|(a, b)| keeps_leading(*a) && keeps_leading(*b)).collect();
        if links.common.is_empty() {
            links.common = common_ends(&open);
        }
        links.unexplained = open;
        links
    }

    /// The peers that cannot reach a broker, if they are most of those that try and the fault is its own.
    pub(crate) fn failing_majority(&self, id: NodeId) -> Option<&[NodeId]> {
        let Attempts { failed, succeeded } = self.attempts.get(&id)?;
        // A single peer that reaches no broker is more likely at fault itself.
        let is_credible = failed.len() > 1 || failed.iter().any(|peer| self.connected.contains(peer));
        let is_own_fault = self.is_cut_off(id) || self.is_common(id);
        (is_credible && is_own_fault && failed.len() > succeeded.len()).then_some(failed)
    }

    /// Whether a peer reaches a broker, and none fails to.
    pub(crate) fn is_reached_by_all(&self, id: NodeId) -> bool {
        self.attempts.get(&id).is_some_and(|attempts| attempts.failed.is_empty())
    }

    pub(crate) fn is_common(&self, id: NodeId) -> bool {
        self.common.contains(&id)
    }

    pub(crate) fn has_unexplained(&self) -> bool {
        !self.unexplained.is_empty()
    }

    /// The broker whose demotion would explain the remaining links.
    pub(crate) fn culprit(&self) -> Option<NodeId> {
        match *self.common.as_slice() {
            _ if self.unexplained.is_empty() => None,
            [only] => Some(only),
            [lower, higher] => {
                // If only one direction fails, prefer to demote the unreachable end. It can still fetch from the other
                // end, so no ISR shrinks.
                let ends = if self.fails(lower, higher) { [higher, lower] } else { [lower, higher] };
                let choices = [(ends[0], ends[1]), (ends[1], ends[0])];
                let possible = choices.into_iter().filter(|(end, other)| self.is_reached_by_third(*other, *end));
                possible.map(|(end, _)| end).min_by_key(|end| self.irreplaceable.contains(end))
            }
            _ => None,
        }
    }

    /// Whether a demoted broker is the one that explains a link, and must therefore stay demoted.
    pub(crate) fn needs_demotion(&self, cx: &ControllerContext, id: NodeId) -> bool {
        let claim = |id: NodeId| {
            let demotion_state = cx.image().tables().demotions.get(&id)?;
            Some((demotion_state.is_manual, self.broken.get(&id).map_or(0, BTreeSet::len), id))
        };
        self.broken.get(&id).is_some_and(|peers| peers.iter().any(|peer| claim(*peer) < claim(id)))
    }

    /// Describes the broken links of a broker.
    pub(crate) fn cause(&self, id: NodeId) -> String {
        let peers: Vec<NodeId> = self.broken.get(&id).into_iter().flatten().copied().collect();
        match *peers.as_slice() {
            [peer] if !self.fails(id, peer) => format!("the link from broker {peer} to it was broken"),
            [peer] => format!("its link to broker {peer} was broken"),
            _ => format!("its links to brokers {} were broken", first_few(peers.iter().map(NodeId::to_string))),
        }
    }

    /// Names the unexplained links, and two sets of brokers of which either would explain them.
    pub(crate) fn problem(&self, cx: &ControllerContext) -> Option<Problem> {
        let &(node, _) = self.unexplained.first()?;
        let by_rack = |&(a, b): &Link| {
            let rack = |id: NodeId| cx.image().broker(id).and_then(|broker| broker.rack.as_deref());
            if rack(b) < rack(a) { (b, a) } else { (a, b) }
        };
        let sides = || self.unexplained.iter().map(by_rack);
        let first = demote_command(&sides().map(|(id, _)| id).collect_set());
        let second = demote_command(&sides().map(|(_, id)| id).collect_set());

        let names = first_few(self.unexplained.iter().map(|(a, b)| format!("{a}-{b}")));
        let cause = format!("links between brokers are broken, and no single broker is clearly at fault: {names}");
        let hint = format!("repair the network; until then, run either `{first}` or `{second}`");
        Some(Problem { node, kind: "broken_links", is_warning: false, cause, hint })
    }

    /// Names the links whose demoted end has to keep leading.
    pub(crate) fn problem_after_demotion(&self, cx: &ControllerContext) -> Option<Problem> {
        let &(node, _) = self.still_needed.first()?;
        let names = first_few(self.still_needed.iter().map(|(a, b)| format!("{a}-{b}")));
        let cause = format!(
            "links between brokers are broken, and a demoted end still leads partitions that no other replica can take \
             over: {names}"
        );
        let ends = self.still_needed.iter().flat_map(|(a, b)| [*a, *b]);
        let others = ends.filter(|id| !cx.image().tables().demotions.contains(id)).collect_set();
        let hint = match others.is_empty() {
            true => "repair the network".to_owned(),
            false => format!("repair the network; until then, run `{}`", demote_command(&others)),
        };
        Some(Problem { node, kind: "broken_links", is_warning: false, cause, hint })
    }

    fn all(&self) -> Vec<Link> {
        let from_lower = self.broken.iter().flat_map(|(id, peers)| peers.range(id..).map(|peer| (*id, *peer)));
        from_lower.collect()
    }

    fn fails(&self, from: NodeId, to: NodeId) -> bool {
        self.attempts.get(&to).is_some_and(|attempts| attempts.failed.contains(&from))
    }

    /// Whether several peers fail to reach a broker, and none succeeds. That is its own fault, whatever else is broken.
    fn is_cut_off(&self, id: NodeId) -> bool {
        self.attempts.get(&id).is_some_and(|attempts| attempts.failed.len() > 1 && attempts.succeeded.is_empty())
    }

    fn is_reached_by_third(&self, id: NodeId, second: NodeId) -> bool {
        self.attempts.get(&id).is_some_and(|attempts| attempts.succeeded.iter().any(|peer| *peer != second))
    }
}

fn irreplaceable_leaders(cx: &ControllerContext) -> BTreeSet<NodeId> {
    let can_take_over = |id: NodeId| cx.is_active_broker(id) && !cx.image().tables().demotions.contains(&id);
    let partitions = cx.image().topics().flat_map(|topic| topic.partitions.iter());
    let bound = partitions.filter(|known| !known.isr.iter().any(|id| *id != known.leader && can_take_over(*id)));
    bound.map(|known| known.leader).collect_set()
}

fn common_ends(links: &[Link]) -> Vec<NodeId> {
    let ends = links.first().into_iter().flat_map(|(a, b)| [*a, *b]);
    ends.filter(|end| links.iter().all(|(a, b)| end == a || end == b)).collect()
}

pub(super) fn first_few(items: impl ExactSizeIterator<Item = String>) -> String {
    let omitted = items.len().saturating_sub(LISTED_MAX);
    let listed = items.take(LISTED_MAX).collect::<Vec<_>>().join(", ");
    if omitted == 0 { listed } else { format!("{listed} and {omitted} more") }
}

fn demote_command(ids: &BTreeSet<NodeId>) -> String {
    let ids: Vec<String> = ids.iter().map(NodeId::to_string).collect();
    match ids.as_slice() {
        [id] => format!("kq broker demote {id}"),
        _ => format!("for id in {}; do kq broker demote $id; done", ids.join(" ")),
    }
}
