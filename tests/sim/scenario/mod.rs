//! What a seed stands for: a topology, settings, workloads, operator actions and faults.
//!
//! Each part is drawn from a random stream of its own, so parts do not correlate, and dropping one leaves the others as
//! they were.

pub mod parts;
pub mod presets;
mod scripts;
mod settings;

pub use parts::Part;
pub use scripts::UNSYNCED;

use crate::rng::Rng;
use crate::world::host::Role;
use kq_base::types::Millis;
use parts::{Class, LASTING, PARTS};
use presets::Preset;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug, Display};

/// The longest fault, the longest pause between faults, and the longest pause between reassignments.
const RHYTHMS: [[Millis; 3]; 5] = [[500, 250, 200], [500, 250, 200], [300, 120, 60], [150, 60, 20], [100, 50, 10]];

#[derive(Clone)]
pub struct Scenario {
    pub seed: u64,
    pub parts: BTreeSet<Part>,
    /// The parts that a reduction has removed.
    dropped: BTreeSet<Part>,
    /// Brokers come first.
    pub roles: Vec<Role>,
    /// The number of log directories of each node.
    pub dirs: Vec<usize>,
    /// The number of racks, if the scenario has [`Part::Racks`].
    pub racks: usize,
    pub settings: BTreeMap<&'static str, i64>,
    /// The factor by which all timers are slower.
    pub pace: Millis,
    /// The factor by which the sizes of flow control are smaller than in kqd.
    pub size_divisor: u64,
    /// The factor by which producers are slower.
    pub load_pace: Millis,
    pub fault_ms: Millis,
    /// The longest pause between two faults of one kind.
    pub pause_ms: Millis,
    pub moves_ms: Millis,
    /// How long new faults begin.
    pub faults_for_ms: Millis,
    pub lasting_fault: Option<Part>,
}

/// The random stream with this name.
fn stream(seed: u64, name: impl Debug) -> Rng {
    let hash =
        format!("{name:?}").bytes().fold(17u64, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3));
    Rng(Rng::new(seed).bits() ^ Rng::new(hash).bits())
}

fn fits(part: Part, parts: &BTreeSet<Part>) -> bool {
    part.needs().all(|needed| parts.contains(&needed)) && parts.iter().all(|other| part.exclusion(*other).is_none())
}

/// Keeps the parts that fit those before them.
fn combine(wanted: impl Iterator<Item = Part>) -> BTreeSet<Part> {
    let mut parts = BTreeSet::new();
    for part in wanted {
        if fits(part, &parts) {
            parts.insert(part);
        }
    }
    parts
}

impl Scenario {
    pub fn draw(seed: u64, preset: &Preset, dropped: &BTreeSet<Part>) -> Scenario {
        let is_drawn = |&&(part, _, percent): &&(Part, Class, u64)| {
            stream(seed, (part, "is drawn")).below(100_u64) < preset.percent(part, percent)
        };
        Scenario::of(seed, combine(PARTS.iter().filter(is_drawn).map(|row| row.0)), dropped, preset.pace)
    }

    /// A further cluster of the same run, such as a standby. It has the faults that leave its disks intact.
    pub fn derive(&self, name: &str, fixed: &[Part], drawn: &[Part]) -> Scenario {
        let mut seeds = stream(self.seed, name);
        let mut seed = seeds.bits();
        // The last three digits tell the producers of the two clusters apart.
        while seed % 1_000 == self.seed % 1_000 {
            seed = seeds.bits();
        }
        let is_wanted = |part: &Part| {
            let is_inherited = part.class() == Class::Fault && !parts::DESTRUCTIVE.contains(part);
            let is_drawn = drawn.contains(part) && stream(seed, part).one_in(2);
            fixed.contains(part) || is_drawn || (is_inherited && *part != Part::LastingFault && self.has(*part))
        };
        Scenario::of(seed, combine(Part::all().filter(is_wanted)), &self.dropped, self.pace)
    }

    fn of(seed: u64, drawn: BTreeSet<Part>, dropped: &BTreeSet<Part>, pace: Millis) -> Scenario {
        let count = |class: Class| drawn.iter().filter(|part| part.class() == class).count() as Millis;
        let parts = combine(drawn.difference(dropped).copied());
        let has = |part: Part| parts.contains(&part);
        let mut rng = stream(seed, "topology");
        let spare = 4 + rng.below(2_usize);
        let all_vote = rng.one_in(2);
        let sizes = [(Part::OneBroker, 1), (Part::TwoBrokers, 2), (Part::SpareBrokers, spare)];
        let brokers = sizes.iter().find(|(part, _)| has(*part)).map_or(3, |(_, brokers)| *brokers);
        let mut roles = vec![Role::Broker; brokers];
        if has(Part::DedicatedControllers) {
            roles.resize(brokers + if brokers > 3 { 1 } else { 3 }, Role::Controller);
        } else {
            roles
                .iter_mut()
                .take(if all_vote || has(Part::ZooKeeper) { brokers } else { 3 })
                .for_each(|r| *r = Role::Both);
        }
        let dirs = (0..roles.len()).map(|h| 1 + usize::from(has(Part::SeveralDirs) && (h == 0 || !rng.one_in(4))));
        let dirs = dirs.collect();
        let mut rng = stream(seed, "rhythm");
        let [fault_ms, pause_ms, moves_ms] = rng.pick(&RHYTHMS).map(|ms| ms * pace);
        let lasting: Vec<Part> = LASTING.iter().copied().filter(|fault| fits(*fault, &drawn)).collect();
        let lasting_fault = (!lasting.is_empty()).then(|| *stream(seed, Part::LastingFault).pick(&lasting));
        Scenario {
            seed,
            dropped: dropped.clone(),
            roles,
            dirs,
            racks: 2 + stream(seed, Part::Racks).below(2_usize),
            settings: settings::draw(seed, has(Part::RandomSettings), pace),
            pace,
            size_divisor: settings::time_divisor(pace),
            load_pace: (1 + count(Class::Workload) / 2) * pace,
            fault_ms,
            pause_ms: pause_ms * count(Class::Fault).max(1),
            moves_ms,
            faults_for_ms: (300 + rng.below(1_200)) * pace,
            lasting_fault: lasting_fault.filter(|fault| has(Part::LastingFault) && fault.needs().all(has)),
            parts,
        }
    }

    pub fn has(&self, part: Part) -> bool {
        self.parts.contains(&part)
    }

    pub fn stream(&self, name: impl Debug) -> Rng {
        stream(self.seed, name)
    }

    pub fn brokers(&self) -> usize {
        self.roles.iter().filter(|role| **role != Role::Controller).count()
    }

    /// The replication factor of all topics.
    pub fn replicas(&self) -> i16 {
        self.brokers().min(3) as i16
    }

    /// The names of the parts of one class.
    pub fn list(&self, class: Class) -> String {
        let parts = self.parts.iter().filter(|part| part.class() == class);
        parts.map(|part| format!("{part:?}")).collect::<Vec<_>>().join(" ")
    }
}

impl Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "  nodes: {:?} with {:?} log directories", self.roles, self.dirs)?;
        for class in [Class::Topology, Class::Setting, Class::Workload, Class::Action, Class::Fault] {
            writeln!(f, "  {class:?}: {}", self.list(class))?;
        }
        write!(f, "  faults begin for {} ms; lasting: {:?}", self.faults_for_ms, self.lasting_fault)
    }
}
