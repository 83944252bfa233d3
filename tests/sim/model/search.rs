//! Visits every state of a model, breadth first, so that a violation comes with its shortest schedule.

use crate::checks::{Violation, violation};
use crate::model::{Model, Step};
use crate::state::{Key, State};
use std::collections::VecDeque;
use std::fmt;

#[allow(clippy::disallowed_types, reason = "it is never iterated")]
type Seen = std::collections::HashSet<Key>;

pub struct Counterexample {
    pub violation: Violation,
    pub schedule: Vec<Step>,
    last: State,
}

/// How a state was first reached: from which visited state, and by which of that state's steps.
#[derive(Clone, Copy)]
struct Origin {
    parent: u32,
    step: u16,
}

/// What a search has visited without finding a violation.
#[derive(Debug)]
pub struct Covered {
    pub states: usize,
    /// The longest of the shortest schedules.
    pub steps: u32,
    /// No state is left beyond [`Model::steps_max`].
    pub is_exhaustive: bool,
}

pub fn search(model: &Model) -> Result<Covered, Box<Counterexample>> {
    let start = model.start();
    let mut seen = Seen::from([start.key()]);
    let mut origins = vec![Origin { parent: 0, step: 0 }];
    let mut pending = VecDeque::from([start]);
    let mut parent = 0;
    let mut steps = 0;
    // The states from this index on need one more step.
    let mut level_end = 1;

    while let Some(state) = pending.pop_front() {
        if parent as usize == level_end {
            steps += 1;
            level_end = origins.len();
        }
        if let Some(violation) = violation(model, &state) {
            return Err(Box::new(Counterexample {
                violation,
                schedule: schedule(model, &origins, parent),
                last: state,
            }));
        }
        if model.steps_max != Some(steps) {
            let mut step = 0;
            model.steps(&state, &mut |_, after| {
                if seen.insert(after.key()) {
                    origins.push(Origin { parent, step });
                    pending.push_back(after);
                }
                step += 1;
            });
        }
        parent += 1;
    }
    Ok(Covered { states: origins.len(), steps, is_exhaustive: model.steps_max != Some(steps) })
}

fn schedule(model: &Model, origins: &[Origin], mut index: u32) -> Vec<Step> {
    let mut choices = Vec::new();
    while index != 0 {
        choices.push(origins[index as usize].step);
        index = origins[index as usize].parent;
    }

    let mut state = model.start();
    let mut schedule = Vec::new();
    for choice in choices.into_iter().rev() {
        let mut possible = Vec::new();
        model.steps(&state, &mut |step, after| possible.push((step, after)));
        let (step, after) = possible[usize::from(choice)];
        schedule.push(step);
        state = after;
    }
    schedule
}

impl fmt::Debug for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:?} after these steps:", self.violation)?;
        for step in &self.schedule {
            writeln!(f, "  {step:?}")?;
        }
        write!(f, "{:?}", self.last)
    }
}
