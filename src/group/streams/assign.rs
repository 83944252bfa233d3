//! The sticky task assignor. The members' numbers of active tasks differ by at most one. Within that rule, a task stays
//! with its owner, or else moves to a member that has its state. No process gets a task twice.
//!
//! The cost is O(n log n) in the number of tasks, standbys and claims.

use super::task::{Role, TaskId, Tasks};
use super::topology::TaskRange;
use kq_base::collections::SharedSort;
use kq_base::types::Offset;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub const ASSIGNOR_NAME: &str = "sticky";

/// A reason to give a task to a member, strongest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Claim {
    /// The task is active in the member's previous target.
    Owner,
    /// The task is a standby in that target, or the member has not given it up yet.
    Replica,
    /// The member has reported state on its disk, up to this sum of offsets.
    State(Reverse<Offset>),
}

#[derive(Debug)]
pub(crate) struct Candidate<'a> {
    pub process: &'a str,
    pub claims: Vec<(TaskId, Claim)>,
}

/// Returns the tasks of each member, in the order of `members`.
pub(crate) fn assign(members: &[Candidate<'_>], ranges: &BTreeMap<Arc<str>, TaskRange>, standbys: usize) -> Vec<Tasks> {
    if members.is_empty() {
        // The quota below divides by the number of members.
        return Vec::new();
    }
    let mut placements = placements(members, ranges);
    let mut loads = Loads::new(members);
    loads.place(&mut placements, Role::Active, 1);
    placements.retain(|placement| placement.is_stateful);
    let copies = loads.processes.len().min(standbys.saturating_add(1));
    loads.place(&mut placements, Role::Standby, copies);
    loads.tasks
}

struct Placement {
    task: TaskId,
    is_stateful: bool,
    /// Sorted, each with the index of its member.
    claims: Vec<(Claim, usize)>,
    /// The processes that have got the task so far.
    processes: Vec<usize>,
}

fn placements(members: &[Candidate<'_>], ranges: &BTreeMap<Arc<str>, TaskRange>) -> Vec<Placement> {
    let mut by_task: BTreeMap<TaskId, Vec<(Claim, usize)>> = BTreeMap::new();
    for (index, member) in members.iter().enumerate() {
        for (task, claim) in &member.claims {
            by_task.entry(task.clone()).or_default().push((*claim, index));
        }
    }
    let mut placements = Vec::new();
    for (subtopology, range) in ranges {
        for partition in 0..range.count {
            let task = (Arc::clone(subtopology), partition);
            let mut claims = by_task.remove(&task).unwrap_or_default();
            claims.sort_unstable();
            placements.push(Placement { task, is_stateful: range.is_stateful, claims, processes: Vec::new() });
        }
    }
    placements
}

#[derive(Default)]
struct Process {
    tasks: usize,
    /// The task count and the index of each member.
    members: BTreeSet<(usize, usize)>,
}

/// The order in which processes get unclaimed tasks.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// The task count of `member`, which has the fewest in its process.
    member_tasks: usize,
    tasks_per_1000_members: usize,
    member: usize,
}

impl Process {
    fn rank(&self) -> Rank {
        let &(member_tasks, member) = self.members.first().expect("a process has a member");
        Rank { member_tasks, tasks_per_1000_members: self.tasks * 1000 / self.members.len(), member }
    }
}

struct Loads {
    /// By member.
    tasks: Vec<Tasks>,
    /// By member.
    process_of: Vec<usize>,
    processes: Vec<Process>,
    ranks: BTreeSet<Rank>,
}

impl Loads {
    fn new(members: &[Candidate<'_>]) -> Loads {
        let mut by_id: BTreeMap<&str, Process> = BTreeMap::new();
        for (index, member) in members.iter().enumerate() {
            by_id.entry(member.process).or_default().members.insert((0, index));
        }
        let processes: Vec<Process> = by_id.into_values().collect();
        let mut process_of = vec![0; members.len()];
        for (index, process) in processes.iter().enumerate() {
            for (_, member) in &process.members {
                process_of[*member] = index;
            }
        }
        let ranks = processes.iter().map(Process::rank).collect();
        Loads { tasks: vec![Tasks::new(); members.len()], process_of, processes, ranks }
    }

    /// Assigns each task in `role` until `copies` processes have it.
    fn place(&mut self, placements: &mut [Placement], role: Role, copies: usize) {
        let added: usize = placements.iter().map(|placement| copies - placement.processes.len()).sum();
        let total = added + self.tasks.iter().map(Tasks::len).sum::<usize>();
        let quota = total / self.tasks.len();
        let above_quota = self.tasks.iter().filter(|tasks| tasks.len() > quota).count();
        // The number of members that may still get one task more than the quota.
        let mut spare = (total % self.tasks.len()).saturating_sub(above_quota);

        // In partition order, a member that must give up tasks gives up some of every subtopology.
        placements.shared_sort_by_key(|placement| placement.task.1);
        for is_owners_turn in [true, false] {
            for placement in placements.iter_mut() {
                for (claim, member) in placement.claims.clone() {
                    let count = self.tasks[member].len();
                    let has_capacity = count < quota || (count == quota && spare > 0);
                    let is_due = (claim == Claim::Owner) == is_owners_turn && placement.processes.len() < copies;
                    if is_due && has_capacity && self.is_eligible(placement, member) {
                        spare -= usize::from(count == quota);
                        self.add(placement, role, member);
                    }
                }
            }
        }

        // In subtopology order, the tasks of each subtopology spread over the members.
        placements.shared_sort_by(|a, b| a.task.cmp(&b.task));
        for placement in placements {
            while placement.processes.len() < copies {
                let member = self.ranks.iter().map(|rank| rank.member).find(|at| self.is_eligible(placement, *at));
                self.add(placement, role, member.expect("there are no more copies than processes"));
            }
        }
    }

    fn is_eligible(&self, placement: &Placement, member: usize) -> bool {
        !placement.processes.contains(&self.process_of[member])
    }

    fn add(&mut self, placement: &mut Placement, role: Role, member: usize) {
        let tasks = &mut self.tasks[member];
        let process = &mut self.processes[self.process_of[member]];
        self.ranks.remove(&process.rank());
        process.members.remove(&(tasks.len(), member));
        tasks.insert((role, placement.task.clone()));
        process.members.insert((tasks.len(), member));
        process.tasks += 1;
        self.ranks.insert(process.rank());
        placement.processes.push(self.process_of[member]);
    }
}
