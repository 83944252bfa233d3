//! Moves a member towards its target assignment. It first revokes the tasks that it loses. It then enters the target's
//! epoch, and gets each new task once the other members have released it.
//!
//! A task that only changes its role on a member does so in one step, so that the client keeps its state stores open.

use super::record::{Current, MemberState, Record, TaskEpochs};
use super::task::{ROLES, Role, TaskId, Tasks};
use super::{MemberId, StreamsGroup};
use kq_base::simulation::Flaw;
use std::sync::Arc;

impl StreamsGroup {
    /// `owned` is the member's report of its tasks, if it has sent one. Returns whether its assignment has changed.
    pub(super) fn reconcile(&mut self, id: &MemberId, owned: Option<&Tasks>) -> bool {
        let Some(next) = self.next_assignment(id, owned) else { return false };
        let current = &self.members[id].current;
        let is_changed = !next.assigned.keys().eq(current.assigned.keys());
        if is_changed || (next.epoch, next.state) != (current.epoch, current.state) {
            self.write(Record::Current(Arc::clone(id), Some(next)));
        }
        is_changed
    }

    /// `None` if the member has reached its target, or has yet to revoke tasks.
    fn next_assignment(&self, id: &MemberId, owned: Option<&Tasks>) -> Option<Current> {
        let current = &self.members[id].current;
        // A member that has not applied a change of role yet reports the task in its previous role.
        let may_own = |revoking: &TaskEpochs, kept: &TaskEpochs| {
            let mut keys = revoking.keys().flat_map(|(_, task)| ROLES.map(|role| (role, task.clone())));
            keys.any(|key| !kept.contains_key(&key) && owned.is_none_or(|owned| owned.contains(&key)))
        };
        // The member's epoch if it has more tasks to revoke.
        let epoch = match current.state {
            MemberState::Stable if current.epoch == self.assignment_epoch => return None,
            MemberState::UnrevokedTasks if may_own(&current.revoking, &current.assigned) => return None,
            MemberState::UnrevokedTasks => current.epoch.saturating_add(1),
            MemberState::Stable | MemberState::UnreleasedTasks => current.epoch,
        };
        let previous_epoch = current.epoch;
        let no_tasks = Tasks::new();
        // A member that has joined since the last assignment has no target.
        let target = self.targets.get(id).unwrap_or(&no_tasks);
        // A standby that is to become active keeps restoring until then.
        let is_kept = |key: &(Role, TaskId)| target.contains(key) || target.contains(&(Role::Active, key.1.clone()));
        let (mut assigned, revoking): (TaskEpochs, TaskEpochs) =
            current.assigned.clone().into_iter().partition(|(key, _)| is_kept(key));
        let added = target.iter().filter(|key| !current.assigned.contains_key(*key)).cloned();
        let (released, unreleased): (Tasks, Tasks) = added.partition(|(role, task)| self.is_released(id, *role, task));

        if may_own(&revoking, &assigned) {
            let demoted = released.into_iter().filter(|(_, task)| revoking.contains_key(&(Role::Active, task.clone())));
            assigned.extend(demoted.map(|key| (key, 0)));
            return Some(Current { epoch, previous_epoch, state: MemberState::UnrevokedTasks, assigned, revoking });
        }
        let epoch = self.assignment_epoch;
        for (role, task) in released {
            for previous in ROLES {
                assigned.remove(&(previous, task.clone()));
            }
            assigned.insert((role, task), if role == Role::Active { epoch } else { 0 });
        }
        let state = if unreleased.is_empty() { MemberState::Stable } else { MemberState::UnreleasedTasks };
        Some(Current { epoch, previous_epoch, state, assigned, revoking: TaskEpochs::new() })
    }

    /// Whether a member may start a task: it must be active only once in the group, and open only once in a process.
    fn is_released(&self, id: &MemberId, role: Role, task: &TaskId) -> bool {
        let process = &self.members[id].metadata.process_id;
        let is_exclusive = role == Role::Active && !Flaw::TaskAssignedBeforeRelease.is_planted();
        let mut others = self.holders.get(task).into_iter().flatten().filter(|holder| *holder != id);
        !others.any(|holder| {
            let holder = &self.members[holder];
            holder.metadata.process_id == *process || (is_exclusive && holder.current.active_since(task).is_some())
        })
    }
}
