//! Replays or reduces the run that `KQ_SEED` names. Without one, these tests check that the simulator can do so.

use crate::run::{IS_TRACING, Run};
use crate::scenario::presets::PRESETS;
use crate::{SEEDS, flaws, number};

/// The run that `KQ_SEED` names.
fn chosen_run() -> Option<Run> {
    std::env::var("KQ_SEED").ok().map(|text| Run::parse(&text))
}

/// Prints the scenario and the events of the run in `KQ_SEED`. Without one, it checks that a seed repeats its run, for
/// about as many presets as there are seeds.
#[test]
fn replay() {
    let Some(run) = chosen_run() else {
        let count = number("KQ_SIM_SEEDS").unwrap_or(SEEDS).clamp(1, PRESETS.len() as u64) as usize;
        let of_presets = PRESETS.iter().step_by(PRESETS.len() / count).map(|preset| Run::new(preset, 0));
        for run in of_presets.chain((1..6).map(|seed| Run::new(&PRESETS[0], seed))) {
            let counts = |run: &Run| run.attempt().unwrap_or_else(|failure| failure.coverage);
            assert_eq!(counts(&run), counts(&Run::parse(&run.to_string())), "{run}");
        }
        return;
    };
    let _planted = flaws::from_env();
    eprintln!("{}\n{}", run.scenario(), run.scenario().properties(0, 0));
    IS_TRACING.set(true);
    eprintln!("{}", run.attempt().unwrap_or_else(|failure| panic!("{failure}")));
}

/// Prints the smallest scenario that fails like the run in `KQ_SEED`. Without one, it reduces a planted flaw.
#[test]
fn reduce() {
    let (run, _planted) = chosen_run().map_or_else(flaws::failing_run, |run| (run, flaws::from_env()));
    let reduced = run.attempt().expect_err("only a failure can be reduced").reduce();
    println!("{reduced}");
    assert!(Run::parse(&reduced.run.to_string()).attempt().is_err(), "the printed name must repeat the failure");
    assert!(chosen_run().is_some() || reduced.run.scenario().parts.len() < run.scenario().parts.len());
}
