//! Fault types and their injection.

use crate::member;
use crate::rng::Rng;
use crate::stage::{BROKERS, PARTITIONS, Stage};
use std::time::Duration;

/// The target of a fault.
#[derive(Clone, Copy, Debug)]
pub enum Role {
    /// The leader of this partition.
    Leader(i32),
    /// The broker whose id follows that of this partition's leader.
    Follower(i32),
    Controller,
    /// The coordinator of the oracle's consumer group.
    Coordinator,
}

/// A fault to inject.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    Kill(Role),
    KillAll,
    Pause(Role),
    /// Drops traffic between the target and the other brokers in both directions.
    Isolate(Role),
    /// Drops traffic from the target to the other brokers.
    DropOutbound(Role),
    /// Drops traffic from the other brokers to the target.
    DropInbound(Role),
    /// Drops traffic between the target and the next broker. Both still reach the third.
    Bridge(Role),
    /// Limits the target's inbound traffic to 5 MB/s.
    Slow(Role),
    /// A clean shutdown followed by a start.
    Restart(Role),
}

/// Picks a random fault.
pub fn any(rng: &mut Rng) -> Fault {
    let partition = rng.below(PARTITIONS);
    let role = *rng.pick(&[Role::Leader(partition), Role::Follower(partition), Role::Controller]);
    match rng.below(10) {
        0 => Fault::KillAll,
        1 | 2 => Fault::Kill(role),
        3 => Fault::Pause(role),
        4 => Fault::Isolate(role),
        5 => Fault::DropOutbound(role),
        6 => Fault::DropInbound(role),
        7 => Fault::Bridge(role),
        8 => Fault::Slow(role),
        _ => Fault::Restart(role),
    }
}

impl Stage {
    /// Returns the broker that currently has `role`.
    pub fn broker_with_role(&self, role: Role) -> i32 {
        match role {
            Role::Leader(partition) => self.leader(partition),
            Role::Follower(partition) => self.other(self.leader(partition)),
            Role::Controller => self.controller(),
            Role::Coordinator => member::coordinator(member::GROUP, BROKERS, &mut 0).map_or(1, |link| link.broker),
        }
    }

    /// Injects a fault, which lasts until [`Stage::heal`].
    pub fn inject(&mut self, fault: Fault) {
        let id = match fault {
            Fault::KillAll => 0,
            Fault::Kill(role) | Fault::Pause(role) | Fault::Isolate(role) | Fault::DropOutbound(role) => {
                self.broker_with_role(role)
            }
            Fault::DropInbound(role) | Fault::Bridge(role) | Fault::Slow(role) | Fault::Restart(role) => {
                self.broker_with_role(role)
            }
        };
        self.log(&format!("{fault:?}: broker {id}"));
        if id > 0 && (!self.host(id).is_running() || self.host(id).is_paused()) {
            return;
        }
        let others: Vec<i32> = (1..=BROKERS).filter(|other| *other != id).collect();
        match fault {
            Fault::Kill(_) => self.host(id).kill(),
            Fault::KillAll => self.hosts.iter_mut().for_each(|host| host.kill()),
            Fault::Pause(_) => self.host(id).pause(),
            Fault::Isolate(_) => others.iter().for_each(|other| self.cut_both(id, *other)),
            Fault::DropOutbound(_) => others.iter().for_each(|other| self.host(id).cut(*other)),
            Fault::DropInbound(_) => others.iter().for_each(|other| self.host(*other).cut(id)),
            Fault::Bridge(_) => self.cut_both(id, self.other(id)),
            Fault::Slow(_) => self.host(id).slow_down("40mbit"),
            Fault::Restart(_) => self.stop_and_start(id),
        }
    }

    /// Drops traffic between two hosts in both directions.
    pub fn cut_both(&mut self, one: i32, other: i32) {
        self.host(one).cut(other);
        self.host(other).cut(one);
    }

    fn stop_and_start(&mut self, id: i32) {
        if let Err(why) = self.host(id).stop(Duration::from_secs(20)) {
            self.history.wrong(why);
        }
        self.start(id);
    }

    /// Restarts a broker cleanly and waits until it is ready.
    pub fn restart(&mut self, id: i32) {
        self.stop_and_start(id);
        let ready = crate::stage::until(crate::stage::HEAL_TIMEOUT, || self.hosts[id as usize - 1].is_ready());
        if !ready {
            self.history.wrong(format!("broker {id} is not ready after a restart"));
        }
    }
}
