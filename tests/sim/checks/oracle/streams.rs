//! Expected state of a streams group: no task is active on two members, and no process has a task twice.
//!
//! A member that the coordinator has removed keeps its tasks until it finds out, and clocks jump, so time cannot show
//! whether an overlap is legal. Instead, one of the two members must be fenced: the overlap is a violation once the
//! coordinator has accepted a later heartbeat from both.

use kq_base::types::Millis;
use std::collections::{BTreeMap, BTreeSet};

/// Subtopology and partition.
pub type Task = (String, i32);
pub type Tasks = BTreeMap<Task, Role>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Active,
    Standby,
    Warmup,
}

/// A stream thread. It is one member at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Thread {
    pub process: usize,
    pub index: usize,
}

struct Overlap {
    since: Millis,
    description: String,
    /// The threads that were still members afterwards.
    confirmed: BTreeSet<Thread>,
}

#[derive(Default)]
pub struct Streams {
    running: BTreeMap<Thread, Tasks>,
    /// The first overlap of each pair of threads.
    overlaps: BTreeMap<[Thread; 2], Overlap>,
    /// The number of standbys that each task has in a stable group.
    pub standbys: BTreeMap<Task, usize>,
}

impl Streams {
    /// Records the tasks that a thread runs from now on.
    pub fn set_running(&mut self, now: Millis, thread: Thread, tasks: &Tasks) {
        for (other, theirs) in self.running.iter().filter(|(other, _)| **other != thread) {
            for (task, role) in tasks {
                let Some(their_role) = theirs.get(task) else { continue };
                if other.process == thread.process || (*role, *their_role) == (Role::Active, Role::Active) {
                    self.overlaps.entry([thread.min(*other), thread.max(*other)]).or_insert_with(|| Overlap {
                        since: now,
                        description: format!(
                            "task {task:?} was {role:?} on {thread:?} and {their_role:?} on {other:?}"
                        ),
                        confirmed: BTreeSet::new(),
                    });
                }
            }
        }
        self.running.insert(thread, tasks.clone());
    }

    /// Records that a thread has left, crashed or been fenced.
    pub fn remove(&mut self, thread: Thread) {
        self.running.remove(&thread);
        self.overlaps.retain(|pair, _| !pair.contains(&thread));
    }

    /// Records that the current coordinator has accepted a heartbeat that was sent at `sent_at`.
    ///
    /// # Errors
    /// Both threads of an overlap were members.
    pub fn confirm_member(&mut self, thread: Thread, sent_at: Millis) -> Result<(), String> {
        for (pair, overlap) in &mut self.overlaps {
            if pair.contains(&thread) && overlap.since < sent_at {
                overlap.confirmed.insert(thread);
            }
            if overlap.confirmed.len() == pair.len() {
                return Err(format!("at {}, {}", overlap.since, overlap.description));
            }
        }
        Ok(())
    }

    /// Whether each task is active once and has all its standbys, and nothing else runs.
    pub fn is_fully_assigned(&self) -> bool {
        let count =
            |task: &Task, role: Role| self.running.values().filter(|tasks| tasks.get(task) == Some(&role)).count();
        let is_complete = |(task, standbys): (&Task, &usize)| {
            [Role::Active, Role::Standby, Role::Warmup].map(|role| count(task, role)) == [1, *standbys, 0]
        };
        self.overlaps.is_empty()
            && self.standbys.iter().all(is_complete)
            && self.running.values().flat_map(Tasks::keys).all(|task| self.standbys.contains_key(task))
    }
}
