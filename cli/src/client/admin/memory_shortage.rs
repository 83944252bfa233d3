//! Names a broker's lack of memory as the cause of a command's failure.
//!
//! Such a broker delays requests or answers with errors that clients retry, so the command itself sees little but a timeout.

use super::problems::{Problem, list_problems};
use crate::connection::{Kafka, Settings};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::{Failure, Kind, NOT_SENT};
use std::time::Duration;

/// The longest time by which the question delays the end of a command.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The kinds of problem with which a broker refuses or delays its clients for memory.
const KINDS: [&str; 2] = ["memory_full", "memory_pressure"];
/// The errors with which a broker refuses new state.
const REFUSALS: [ErrorCode; 2] = [ErrorCode::CoordinatorLoadInProgress, ErrorCode::NotEnoughReplicas];

/// Asks the brokers whether they lack memory, if that can cause `failure`, and adds their answers to it. The failure is
/// unchanged if they do not answer, or if the user may not describe the cluster.
pub fn explain(settings: &Settings, failure: Failure) -> Failure {
    if !(failure.kind == Kind::TimedOut || failure.is_any(&REFUSALS) || failure.code == NOT_SENT) {
        return failure;
    }
    let problems = Kafka::new(settings.clone()).with_timeout(TIMEOUT, |kafka| {
        kafka.refresh::<&str>(&[])?;
        list_problems(kafka, None)
    });
    add_causes(failure, &problems.unwrap_or_default())
}

fn add_causes(mut failure: Failure, problems: &[Problem]) -> Failure {
    let shortages: Vec<&Problem> = problems.iter().filter(|problem| KINDS.contains(&problem.kind.as_str())).collect();
    if shortages.is_empty() {
        return failure;
    }
    for problem in shortages {
        failure = failure.because(format!("broker {} is short of memory: {}", problem.node, problem.cause));
    }
    failure.and_hint("`kq cluster health` says how to free memory")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refusal_or_a_delay_for_memory_is_a_cause() {
        let explained = |kind: &str| {
            let problem = Problem { node: 2, kind: kind.to_owned(), cause: "why".to_owned(), ..Problem::default() };
            let failure = add_causes(Failure::new("A", "a broke"), &[problem]);
            (failure.causes, failure.hint)
        };
        let causes = vec!["broker 2 is short of memory: why".to_owned()];
        let expected = (causes, Some("`kq cluster health` says how to free memory".to_owned()));
        assert_eq!(explained("memory_full"), expected);
        assert_eq!(explained("memory_pressure"), expected);
        assert_eq!(explained("memory_nearly_full"), (Vec::new(), None));
    }
}
