//! Polls the metadata for changes of leaders and ISRs, which works alike for kqd and Kafka.

use super::actions::{Change, transitions};
use crate::compare::child::pause;
use kq::client::Partition;
use kq_client::connection::{Kafka, Settings, TopicPartition};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(super) struct Watcher {
    changes: Receiver<Change>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Watcher {
    pub(crate) fn start(settings: &Settings) -> Watcher {
        let (sender, changes) = channel();
        let stop = Arc::new(AtomicBool::new(false));
        let thread_stop = Arc::clone(&stop);
        let settings = settings.clone();
        let thread = thread::spawn(move || watch(&settings, &sender, &thread_stop));
        Watcher { changes, stop, thread: Some(thread) }
    }

    /// The changes since the last call.
    pub(crate) fn take_changes(&self) -> Vec<Change> {
        self.changes.try_iter().collect()
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn watch(settings: &Settings, changes: &Sender<Change>, stop: &AtomicBool) {
    let mut kafka = Kafka::new(settings.clone());
    let mut known: BTreeMap<TopicPartition, Partition> = BTreeMap::new();
    let mut previous_request = Instant::now();
    while pause(POLL_INTERVAL, stop).is_ok() {
        let requested = Instant::now();
        kafka.reset_deadline();
        if kafka.refresh_all().is_err() {
            continue;
        }
        let period = previous_request..Instant::now();
        previous_request = requested;

        for topic in kafka.cluster.topics.values() {
            for new in &topic.partitions {
                let old = known.entry((topic.name.clone(), new.index)).or_insert_with(|| new.clone());
                // After a reconnect, the response may come from a broker with older metadata.
                if new.leader_epoch < old.leader_epoch {
                    continue;
                }
                for transition in transitions(old, new) {
                    let _ = changes.send(Change { topic: topic.name.clone(), transition, period: period.clone() });
                }
                old.clone_from(new);
            }
        }
    }
}
