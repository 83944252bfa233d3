//! [`Refusals`]: the clients that this broker has recently turned away. Repeats are counted.

use kq_base::types::Millis;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

const REFUSALS_MAX: usize = 1_000;
/// So that one host cannot push out the refusals of all others.
const REFUSALS_PER_HOST_MAX: usize = 100;
const KEPT_MS: Millis = 3_600_000;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Refusal {
    pub ip: IpAddr,
    /// The principal, or the user that a failed login has named.
    pub user: Box<str>,
    pub client_id: Box<str>,
    pub software: Box<str>,
    pub reason: Box<str>,
}

#[derive(Debug, Default)]
pub(super) struct Refusals {
    /// The count, and the time of the last one.
    by_host: BTreeMap<IpAddr, BTreeMap<Arc<Refusal>, (u64, Millis)>>,
    by_time: BTreeSet<(Millis, Arc<Refusal>)>,
}

impl Refusals {
    pub(crate) fn record(&mut self, now: Millis, refusal: Refusal) {
        let refusal = Arc::new(refusal);
        let of_host = self.by_host.entry(refusal.ip).or_default();
        let (count, at) = of_host.entry(Arc::clone(&refusal)).or_insert((0, now));
        self.by_time.remove(&(*at, Arc::clone(&refusal)));
        *count += 1;
        *at = now;
        self.by_time.insert((now, refusal));
        let oldest = match of_host.len() > REFUSALS_PER_HOST_MAX {
            true => of_host.iter().map(|(refusal, (_, at))| (*at, refusal)).min().map(|(at, it)| (at, Arc::clone(it))),
            false => self.by_time.first().filter(|_| self.by_time.len() > REFUSALS_MAX).cloned(),
        };
        if let Some(oldest) = oldest {
            self.by_time.remove(&oldest);
            let of_host = self.by_host.entry(oldest.1.ip).or_default();
            of_host.remove(&oldest.1);
            if of_host.is_empty() {
                self.by_host.remove(&oldest.1.ip);
            }
        }
    }

    /// Each refusal of the last hour, with its count and its last time.
    pub(crate) fn recent(&self, now: Millis) -> impl Iterator<Item = (&Refusal, u64, Millis)> {
        let all = self.by_host.values().flatten().map(|(refusal, (count, at))| (&**refusal, *count, *at));
        all.filter(move |(.., at)| now - at < KEPT_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_bounded_and_spares_other_hosts() {
        let refusal = |host: u32, id: Millis| Refusal {
            ip: IpAddr::from(host.to_be_bytes()),
            user: "".into(),
            client_id: id.to_string().into(),
            software: "".into(),
            reason: "why".into(),
        };
        let mut refusals = Refusals::default();
        (0..3).for_each(|now| refusals.record(now, refusal(1, 0)));
        (3..5_000).for_each(|now| refusals.record(now, refusal(2, now)));
        assert_eq!(refusals.recent(5_000).next(), Some((&refusal(1, 0), 3, 2)));
        assert_eq!(refusals.recent(5_000).count(), 1 + REFUSALS_PER_HOST_MAX);
        (5_000..9_000).for_each(|now| refusals.record(now, refusal(now as u32, 0)));
        assert_eq!([refusals.recent(9_000).count(), refusals.by_host.len()], [REFUSALS_MAX; 2]);
        assert_eq!(refusals.recent(9_000 + KEPT_MS).count(), 0);
    }
}
