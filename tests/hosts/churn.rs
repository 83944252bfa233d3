//! Topics are made and deleted, up to a hundred a second, through one broker after the other. What was confirmed holds for whoever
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
/// One topic is made in this time, and one deleted.
const ROUND: Duration = Duration::from_millis(20);
/// A change is asked after when so many others have followed it: faults come in between.
const LATER: usize = 10;

pub fn run(history: &History, time: Duration) {
    let (mut made, mut deleted, mut changes) = (VecDeque::new(), VecDeque::new(), 0);
    rounds(time, |round| {
        let (began, name) = (Instant::now(), format!("churn-{round}"));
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
        std::thread::sleep(ROUND.saturating_sub(began.elapsed()));
    });
    eprintln!("  {:7.3} s  {changes} topics made or deleted", history.clock());
    if deleted.is_empty() {
        history.wrong("no topic was made and deleted");
    }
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
