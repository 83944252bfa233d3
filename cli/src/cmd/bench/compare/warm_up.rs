//! Load before the load that counts. A JVM compiles while it runs: until it is done, what is measured is its compiler, and the
//! slow code that it is about to replace. Three of them on two cores need minutes for that.

use super::Bench;
use super::load::{Length, Loaded, produce};
use super::measure::Measure::Compiling;
use super::plan::Produce;
use super::serving::with_new_topic;
use super::target::Sample;
use crate::failure::Failure;
use std::time::{Duration, Instant};

/// Brokers are warm when their compilers take less than this of their processor time, in percent.
const COMPILING_MAX: f64 = 5.0;
/// Then they are measured as they are; the sample tells how much they compiled still.
const PATIENCE: Duration = Duration::from_secs(300);

/// Repeats `load`, which is given its length in seconds, until the brokers are warm. With `--warm-seconds 0` there is none.
///
/// # Errors
/// When the load fails.
pub fn warm_up(
    bench: &Bench<'_>,
    brokers: &dyn Loaded,
    mut load: impl FnMut(f64) -> Result<Sample, Failure>,
) -> Result<(), Failure> {
    let (seconds, began) = (bench.warm_seconds(brokers.kind()), Instant::now());
    let mut is_cold = seconds > 0.0;
    while is_cold && began.elapsed() < PATIENCE {
        is_cold = load(seconds)?.get(&Compiling).is_some_and(|percent| *percent >= COMPILING_MAX);
    }
    Ok(())
}

/// Warms brokers for a load of producers: as fast as they can, and then at its own pace, if it has one.
///
/// # Errors
/// When the load fails.
pub fn warm_up_producing(bench: &Bench<'_>, brokers: &dyn Loaded, plan: &Produce) -> Result<(), Failure> {
    let paced = plan.rate.map(|_| *plan);
    for plan in [Produce { rate: None, ..*plan }].into_iter().chain(paced) {
        warm_up(bench, brokers, |seconds| {
            with_new_topic(bench, brokers, 1, |topic| produce(bench, brokers, topic, &plan, Length::Time(seconds)))
        })?;
    }
    Ok(())
}
