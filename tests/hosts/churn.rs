//! Topics are made and deleted, a hundred a second, through one broker after the other. What was confirmed holds for whoever
//! asks next: a topic that was made cannot be made, and one that was deleted cannot be deleted.

use crate::history::History;
use crate::link::any;
use crate::rows::rounds;
use crate::stage::BROKERS;
use kq::api::create_topics::{CreatableTopic, CreateTopics, CreateTopicsRequest};
use kq::api::delete_topics::{DeleteTopics, DeleteTopicsRequest};
use kq::error::ErrorCode;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

const PATIENCE: Duration = Duration::from_secs(2);
/// Who make and delete topics side by side.
const OPERATORS: u32 = 20;
/// Each changes something in this time; what a fault held up is made up for.
const CHANGE: Duration = Duration::from_millis(200);
/// After a round that was late, or got no answer.
const PAUSE_MIN: Duration = Duration::from_millis(5);
/// A change is asked after when so many others of its operator have followed it: faults come in between.
const LATER: usize = 3;

pub fn run(history: &History, time: Duration) {
    let changes: u32 = std::thread::scope(|scope| {
        let operators: Vec<_> = (0..OPERATORS).map(|id| scope.spawn(move || operate(id, history, time))).collect();
        operators.into_iter().map(|operator| operator.join().expect("an operator")).sum()
    });
    let rate = f64::from(changes) / time.as_secs_f64();
    eprintln!("  {:7.3} s  {changes} topics made or deleted, {rate:.0} a second", history.clock());
}

/// How many changes were confirmed.
fn operate(id: u32, history: &History, time: Duration) -> u32 {
    let (mut made, mut deleted, mut changes) = (VecDeque::new(), VecDeque::new(), 0);
    let began = Instant::now();
    rounds(time, |round| {
        let name = format!("churn-{id}-{round}");
        if create(round, &name) == Some(ErrorCode::None) {
            made.push_back(name);
            changes += 1;
        }
        if made.len() > LATER
            && let Some(name) = made.pop_front()
        {
            match create(round + 1, &name) {
                Some(ErrorCode::None) => history.wrong(format!("topic {name} was made twice")),
                // Without an answer the request may be on its way still.
                Some(_) if delete(round + 1, &name) == Some(ErrorCode::None) => {
                    deleted.push_back(name);
                    changes += 1;
                }
                _ => {}
            }
        }
        if deleted.len() > LATER
            && let Some(name) = deleted.pop_front()
            && delete(round + 2, &name) == Some(ErrorCode::None)
        {
            history.wrong(format!("topic {name} was deleted twice"));
        }
        std::thread::sleep((CHANGE * changes).saturating_sub(began.elapsed()).max(PAUSE_MIN));
    });
    if deleted.is_empty() {
        history.wrong("no topic was made and deleted");
    }
    changes
}

/// `None` without an answer.
fn create(turn: usize, name: &str) -> Option<ErrorCode> {
    let topic = CreatableTopic { name: name.into(), num_partitions: 1, replication_factor: 2, ..Default::default() };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
    let answer = any(BROKERS, turn as u32, PATIENCE).ok()?.call::<CreateTopics>(&request, 7).ok()?;
    Some(ErrorCode::from_code(answer.read().ok()?.topics[0].error_code))
}

fn delete(turn: usize, name: &str) -> Option<ErrorCode> {
    let request = DeleteTopicsRequest { topic_names: vec![name.into()], timeout_ms: 10_000, ..Default::default() };
    let answer = any(BROKERS, turn as u32, PATIENCE).ok()?.call::<DeleteTopics>(&request, 5).ok()?;
    Some(ErrorCode::from_code(answer.read().ok()?.responses[0].error_code))
}
