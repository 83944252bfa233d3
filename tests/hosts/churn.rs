//! Creates and deletes a hundred topics a second, rotating through the brokers. A confirmed change must be visible to
//! later requests: a topic cannot be created twice or deleted twice.

use crate::client_conn::any;
use crate::history::History;
use crate::rows::rounds;
use crate::stage::BROKERS;
use kq::api::create_topics::{CreatableTopic, CreateTopics, CreateTopicsRequest};
use kq::api::delete_topics::{DeleteTopics, DeleteTopicsRequest};
use kq_base::types::ErrorCode;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(2);
/// Number of concurrent admin clients.
const ADMIN_CLIENTS: u32 = 20;
/// Target interval between one client's changes. A client catches up after a fault has delayed it.
const CHANGE_INTERVAL: Duration = Duration::from_millis(200);
/// Pause after a round that was late or got no response.
const PAUSE_MIN: Duration = Duration::from_millis(5);
/// A change is verified after this many later changes by the same client, so that faults can occur in between.
const VERIFY_AFTER_CHANGES: usize = 3;

pub fn run(history: &History, time: Duration) {
    let changes: u32 = std::thread::scope(|scope| {
        let operators: Vec<_> = (0..ADMIN_CLIENTS).map(|id| scope.spawn(move || operate(id, history, time))).collect();
        operators.into_iter().map(|operator| operator.join().expect("an admin client panicked")).sum()
    });
    let rate = f64::from(changes) / time.as_secs_f64();
    eprintln!("  {:7.3} s  {changes} topics created or deleted, {rate:.0} per second", history.clock());
}

/// Runs one admin client and returns the number of confirmed changes.
fn operate(id: u32, history: &History, time: Duration) -> u32 {
    let mut made = VecDeque::new();
    let mut deleted = VecDeque::new();
    let mut changes = 0;
    let started = Instant::now();
    rounds(time, |round| {
        let name = format!("churn-{id}-{round}");
        if create(round, &name) == Some(ErrorCode::None) {
            made.push_back(name);
            changes += 1;
        }
        if made.len() > VERIFY_AFTER_CHANGES
            && let Some(name) = made.pop_front()
        {
            match create(round + 1, &name) {
                Some(ErrorCode::None) => history.wrong(format!("topic {name} was created twice")),
                // Delete only after a response. Otherwise the create request may still be in flight.
                Some(_) if delete(round + 1, &name) == Some(ErrorCode::None) => {
                    deleted.push_back(name);
                    changes += 1;
                }
                _ => {}
            }
        }
        if deleted.len() > VERIFY_AFTER_CHANGES
            && let Some(name) = deleted.pop_front()
            && delete(round + 2, &name) == Some(ErrorCode::None)
        {
            history.wrong(format!("topic {name} was deleted twice"));
        }
        std::thread::sleep((CHANGE_INTERVAL * changes).saturating_sub(started.elapsed()).max(PAUSE_MIN));
    });
    if deleted.is_empty() {
        history.wrong("no topic was created and deleted");
    }
    changes
}

/// Returns `None` if there is no response.
fn create(turn: usize, name: &str) -> Option<ErrorCode> {
    let topic = CreatableTopic { name: name.into(), num_partitions: 1, replication_factor: 2, ..Default::default() };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
    let answer = any(BROKERS, turn as u32, TIMEOUT).ok()?.call::<CreateTopics>(&request, 7).ok()?;
    Some(ErrorCode::from_code(answer.read().ok()?.topics[0].error_code))
}

fn delete(turn: usize, name: &str) -> Option<ErrorCode> {
    let request = DeleteTopicsRequest { topic_names: vec![name.into()], timeout_ms: 10_000, ..Default::default() };
    let answer = any(BROKERS, turn as u32, TIMEOUT).ok()?.call::<DeleteTopics>(&request, 5).ok()?;
    Some(ErrorCode::from_code(answer.read().ok()?.responses[0].error_code))
}
