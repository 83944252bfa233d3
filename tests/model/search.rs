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
    step: u8,
}

/// Returns the number of states.
pub fn search(model: &Model) -> Result<usize, Box<Counterexample>> {
    let start = model.start();
    let mut seen = Seen::from([start.key()]);
    let mut origins = vec![Origin { parent: 0, step: 0 }];
    let mut pending = VecDeque::from([start]);
    let mut parent = 0;

    while let Some(state) = pending.pop_front() {
        if let Some(violation) = violation(model, &state) {
            return Err(Box::new(Counterexample {
                violation,
                schedule: schedule(model, &origins, parent),
                last: state,
            }));
        }
        let mut step = 0;
        model.steps(&state, &mut |_, after| {
            if seen.insert(after.key()) {
                origins.push(Origin { parent, step });
                pending.push_back(after);
            }
            step += 1;
        });
        parent += 1;
    }
    Ok(origins.len())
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
