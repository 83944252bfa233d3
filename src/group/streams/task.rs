//! Sets of tasks, and their form in messages: one list for each role.

use super::wire::TaskIds;
use kq_base::types::Partition;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A subtopology's id, and the partition that the task reads of each of its input topics.
pub(crate) type TaskId = (Arc<str>, Partition);

pub type Tasks = BTreeSet<(Role, TaskId)>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Processes the input.
    Active,
    /// Keeps a copy of the state.
    Standby,
    /// Restores the state before it becomes active. Members may report this role, but the assignor does not use it.
    Warmup,
}

/// The order of the lists in messages and records.
pub(crate) const ROLES: [Role; 3] = [Role::Active, Role::Standby, Role::Warmup];

pub fn from_lists(lists: [Vec<TaskIds<'_>>; 3]) -> Tasks {
    let mut tasks = Tasks::new();
    for (role, list) in ROLES.into_iter().zip(lists) {
        for ids in list {
            let subtopology: Arc<str> = Arc::from(&*ids.subtopology_id);
            tasks.extend(ids.partitions.into_iter().map(|partition| (role, (Arc::clone(&subtopology), partition))));
        }
    }
    tasks
}

/// `tasks` must be sorted.
pub fn to_lists<'t>(tasks: impl IntoIterator<Item = &'t (Role, TaskId)>) -> [Vec<TaskIds<'static>>; 3] {
    let mut lists: [Vec<TaskIds<'static>>; 3] = Default::default();
    for (role, (subtopology, partition)) in tasks {
        let list = &mut lists[*role as usize];
        match list.last_mut() {
            Some(last) if *last.subtopology_id == **subtopology => last.partitions.push(*partition),
            _ => list.push(TaskIds { subtopology_id: subtopology.to_string().into(), partitions: vec![*partition] }),
        }
    }
    lists
}
