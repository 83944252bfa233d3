//! Faults at the moment when a node enters a delicate state. Such a state is short, so faults at random times miss it.

use super::NodeFault;
use crate::coverage::{self, Counter};
use crate::rng::Rng;
use crate::scenario::parts::DESTRUCTIVE;
use crate::scenario::{Part, Scenario};
use crate::world::host::StopKind;
use crate::world::storage::StorageEvent;
use crate::world::{Cluster, Event};
use kq_base::types::{META_LOG, Millis};
use kq_log::checkpoint::{Offsets, RECOVERY_POINTS, read_offsets};
use kq_step::{Channel, Effect, Input};
use kq_storage::Worker;
use std::collections::BTreeMap;

/// API key of AlterPartition, which changes the ISR.
const ALTER_PARTITION: i16 = 56;
/// The number of states that a run draws.
const DRAWN_STATES: usize = 3;
/// The longest delay from entering a state to its fault.
const DELAY_MS_MAX: Millis = 16;
/// The longest pause between two faults in one state, for each state of the run.
const PAUSE_MS_MAX: Millis = 200;

macro_rules! states {
    ($($(#[$doc:meta])* $name:ident $one_in:literal,)*) => {
        /// A state in which a failure leaves work half done.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum DelicateState {
            $($(#[$doc])* $name,)*
        }

        impl DelicateState {
            pub const ALL: &[DelicateState] = &[$(DelicateState::$name),*];

            /// A fault follows one in this many entries into the state.
            fn one_in(self) -> i64 {
                match self {
                    $(DelicateState::$name => $one_in,)*
                }
            }
        }
    };
}

states! {
    /// Records have been written, and their sync has not been reported.
    UnsyncedWrite 30,
    /// The same for the metadata log.
    MetadataWrite 6,
    /// A producer has just received an acknowledgement.
    Acknowledgement 15,
    /// New recovery points have just been stored.
    Checkpoint 2,
    /// A log is being created or recovered.
    LogOpening 6,
    Truncation 1,
    /// A log is being trimmed or deleted.
    Deletion 2,
    /// A future log is replacing the current one.
    Promotion 2,
    /// A new leader has written the first batch of its epoch.
    Election 2,
    /// A leader has sent an AlterPartition request.
    IsrChange 2,
    /// A replica has found damage, or has just repaired it.
    Repair 2,
    /// A manifest is on its way to the bucket.
    ManifestWrite 4,
    /// A coordinator has sent transaction markers.
    Markers 8,
    /// A node has sent a request to the share coordinator.
    ShareState 8,
}

/// The states in which a run injects faults. Each has its own pause, so that frequent states do not displace rare ones.
pub struct DelicateFaults {
    rng: Rng,
    /// The earliest time of the next fault in each state.
    next_at: BTreeMap<DelicateState, Millis>,
}

impl DelicateState {
    pub fn of_effect(effect: &Effect<'_>) -> Option<Self> {
        match effect {
            Effect::Open { .. } => Some(Self::LogOpening),
            Effect::Truncate { .. } | Effect::Restart { .. } => Some(Self::Truncation),
            Effect::Trim { .. } | Effect::Delete { .. } => Some(Self::Deletion),
            Effect::PromoteFutureLog { .. } => Some(Self::Promotion),
            Effect::Send { channel: Channel::Markers, .. } => Some(Self::Markers),
            Effect::Send { channel: Channel::Share, .. } => Some(Self::ShareState),
            Effect::Send { frame, .. } if frame.starts_with(&ALTER_PARTITION.to_be_bytes()) => Some(Self::IsrChange),
            Effect::Log { message, .. } if message.contains("log damage") => Some(Self::Repair),
            _ => None,
        }
    }

    pub fn of_input(input: &Input<'_>) -> Option<Self> {
        let Input::Appended { log, result: Ok(_), .. } = input else { return None };
        Some(if *log == META_LOG { Self::MetadataWrite } else { Self::UnsyncedWrite })
    }

    fn can_occur(self, scenario: &Scenario) -> bool {
        let has_any = |parts: &[Part]| parts.iter().any(|part| scenario.has(*part));
        match self {
            Self::Truncation | Self::IsrChange => scenario.brokers() > 1,
            Self::Deletion => has_any(&[Part::Trim, Part::Recreate, Part::Reassign, Part::Retention]),
            Self::Promotion => scenario.has(Part::MoveDirs),
            Self::Repair => has_any(DESTRUCTIVE),
            Self::ManifestWrite => scenario.has(Part::Bucket),
            Self::Markers => scenario.has(Part::Transactions),
            Self::ShareState => scenario.has(Part::ShareGroup),
            _ => true,
        }
    }
}

impl DelicateFaults {
    pub fn new(scenario: &Scenario) -> DelicateFaults {
        let mut rng = scenario.stream(Part::CriticalCrash);
        let possible = DelicateState::ALL.iter().copied().filter(|state| state.can_occur(scenario));

        // Runs with these workloads are expensive, so each of them uses its workload's state.
        let (mut chosen, mut others): (Vec<_>, Vec<_>) =
            possible.partition(|state| matches!(state, DelicateState::Markers | DelicateState::ShareState));
        while chosen.len() < DRAWN_STATES {
            let index = rng.below(others.len());
            chosen.push(others.swap_remove(index));
        }
        DelicateFaults { rng, next_at: chosen.into_iter().map(|state| (state, 0)).collect() }
    }
}

impl Cluster {
    /// Replaces the states that the run has drawn.
    pub fn inject_only_in(&mut self, state: DelicateState) {
        self.faults.delicate.next_at = BTreeMap::from([(state, 0)]);
    }

    /// Possibly schedules a fault for a node that enters the state. It first performs the other effects of its step.
    pub fn enter_state(&mut self, h: usize, state: DelicateState) {
        if !self.is_fault_due(state) || !self.faults.delicate.rng.one_in(state.one_in()) || self.is_fragile() {
            return;
        }

        let delicate = &mut self.faults.delicate;
        let mut rng = Rng(delicate.rng.bits());
        let pause_ms = DELAY_MS_MAX + rng.below(PAUSE_MS_MAX * delicate.next_at.len() as Millis);
        delicate.next_at.insert(state, self.now + pause_ms * self.scenario.pace);

        self.trace(|| format!("fault: n{} enters {state:?}", h + 1));
        self.count_fault(Part::CriticalCrash);
        coverage::add(Counter::FaultIn(state), 1);
        self.schedule_fault(h, &mut rng);
    }

    /// The directory whose recovery points this event may store, if a fault may follow that.
    pub fn watched_checkpoint_dir(&self, event: &StorageEvent) -> Option<usize> {
        let StorageEvent::Run(Worker::Flusher(dir)) = event else { return None };
        self.is_fault_due(DelicateState::Checkpoint).then_some(*dir)
    }

    pub fn stored_recovery_points(&self, h: usize, dir: usize) -> Option<Offsets> {
        read_offsets(&self.hosts[h].disks[dir], RECOVERY_POINTS).ok()
    }

    fn is_fault_due(&self, state: DelicateState) -> bool {
        let is_on = self.faults.has_begun && !self.faults.have_ended && self.scenario.has(Part::CriticalCrash);
        is_on && self.faults.delicate.next_at.get(&state).is_some_and(|at| *at <= self.now)
    }

    /// [`Cluster::apply_node_fault`] spares the nodes that must not fail when the time comes.
    fn schedule_fault(&mut self, h: usize, rng: &mut Rng) {
        let at = if rng.one_in(3) { self.now } else { self.now + rng.below(DELAY_MS_MAX) };
        let crash = NodeFault::Crash(*rng.pick(&[StopKind::Kill, StopKind::PowerCut, StopKind::TotalPowerCut]));
        let other = (h + 1 + rng.below(self.hosts.len() - 1)) % self.hosts.len();

        match rng.below(8_u8) {
            0 => {
                let fault = NodeFault::Pause(1 + rng.below(self.scenario.fault_ms));
                self.at(at, Event::NodeFault { host: h, fault });
            }
            // One other node misses its last messages.
            1 | 2 if other != h => {
                let ms = 10 + rng.below(60_i64);
                self.cut(&[h], &[other], ms);
                self.at(self.now + ms, Event::NodeFault { host: h, fault: crash });
            }
            // The work may depend on that node, as a repair does on its source.
            3 => self.at(at, Event::NodeFault { host: other, fault: crash }),
            // A replica that keeps running would hide a missing sync.
            4 if self.scenario.has(Part::PowerCutOfAll) => {
                for host in 0..self.hosts.len() {
                    self.at(at, Event::NodeFault { host, fault: NodeFault::Crash(StopKind::TotalPowerCut) });
                }
            }
            _ => self.at(at, Event::NodeFault { host: h, fault: crash }),
        }
    }
}
