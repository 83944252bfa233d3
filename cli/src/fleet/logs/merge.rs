//! Merges the log lines of several hosts into one stream. Existing lines are merged in exact timestamp order. New lines
//! are buffered briefly, so that earlier lines from other hosts can be printed first.

use super::source::Event;
use crate::failure::Failure;
use crate::fleet::agent::tail::timestamp;
use crate::output::Ui;
use std::collections::{BTreeMap, VecDeque};
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

/// How long a new line is buffered: twice the agent's poll interval, plus time for a slow network.
const HOLD: Duration = Duration::from_millis(300);
const TICK: Duration = Duration::from_millis(20);

type Show<'a> = &'a mut dyn FnMut(&mut Ui, usize, &[u8]) -> Result<(), Failure>;

struct Source {
    events: Receiver<Event>,
    lines: VecDeque<Vec<u8>>,
    /// Timestamp of the previous line, used for lines without one.
    stamp: Vec<u8>,
    live: bool,
    ended: bool,
}

impl Source {
    fn take(&mut self, ui: &Ui, event: Event, failures: &mut Vec<Failure>) {
        match event {
            Event::Lines(text) => self.lines.extend(text.split_inclusive(|byte| *byte == b'\n').map(<[u8]>::to_vec)),
            Event::Live => self.live = true,
            Event::Note(text) => ui.note(text),
            Event::Failed(failure) => failures.push(failure),
        }
    }

    /// Returns the timestamp of the next line.
    fn next(&mut self) -> Option<&[u8]> {
        let line = self.lines.front()?;
        if let Some(stamp) = timestamp(line) {
            self.stamp.clear();
            self.stamp.extend_from_slice(stamp);
        }
        Some(&self.stamp)
    }
}

fn sources(events: Vec<Receiver<Event>>) -> Vec<Source> {
    let source = |events| Source { events, lines: VecDeque::new(), stamp: Vec::new(), live: false, ended: false };
    events.into_iter().map(source).collect()
}

/// Prints lines in timestamp order until all sources have ended.
pub fn by_time(ui: &mut Ui, events: Vec<Receiver<Event>>, show: Show<'_>) -> Result<Vec<Failure>, Failure> {
    let (mut sources, mut failures) = (sources(events), Vec::new());
    loop {
        // Wait for the next line from every source that still has history before choosing the earliest.
        for source in &mut sources {
            while source.lines.is_empty() && !source.live && !source.ended {
                match source.events.recv() {
                    Ok(event) => source.take(ui, event, &mut failures),
                    Err(_) => source.ended = true,
                }
            }
        }
        let stamps = sources.iter_mut().enumerate().filter_map(|(at, source)| Some((source.next()?.to_vec(), at)));
        let Some((_, first)) = stamps.min() else { break };
        if let Some(line) = sources[first].lines.pop_front() {
            show(ui, first, &line)?;
        }
    }
    follow(ui, sources, HOLD, show, failures)
}

/// Prints new lines, buffering each for `hold`.
fn follow(
    ui: &mut Ui,
    mut sources: Vec<Source>,
    hold: Duration,
    show: Show<'_>,
    mut failures: Vec<Failure>,
) -> Result<Vec<Failure>, Failure> {
    // Maps (timestamp, source, sequence number) to (arrival time, line).
    let mut held = BTreeMap::<(Vec<u8>, usize, u64), _>::new();
    let mut count = 0;
    loop {
        for (at, source) in sources.iter_mut().enumerate().filter(|(_, source)| !source.ended) {
            match source.events.try_recv() {
                Ok(event) => source.take(ui, event, &mut failures),
                Err(TryRecvError::Empty) => {}
                Err(TryRecvError::Disconnected) => source.ended = true,
            }
            while let Some(stamp) = source.next().map(<[u8]>::to_vec) {
                count += 1;
                let line = source.lines.pop_front().unwrap_or_default();
                held.insert((stamp, at, count), (Instant::now(), line));
            }
        }
        let over = sources.iter().all(|source| source.ended);
        let mut shown = false;
        while let Some(first) = held.first_entry()
            && (over || first.get().0.elapsed() >= hold)
        {
            let ((_, at, _), (_, line)) = first.remove_entry();
            show(ui, at, &line)?;
            shown = true;
        }
        if over {
            return Ok(failures);
        }
        if !shown {
            ui.flush()?;
            std::thread::sleep(TICK);
        }
    }
}

/// Prints existing lines host by host and then, if following, new lines in arrival order.
pub fn by_host(
    ui: &mut Ui,
    events: Vec<Receiver<Event>>,
    followed: bool,
    show: Show<'_>,
) -> Result<Vec<Failure>, Failure> {
    let (mut sources, mut failures) = (sources(events), Vec::new());
    for (at, source) in sources.iter_mut().enumerate() {
        while !source.live && !source.ended {
            match source.events.recv() {
                Ok(event) => source.take(ui, event, &mut failures),
                Err(_) => source.ended = true,
            }
            while let Some(line) = source.lines.pop_front() {
                show(ui, at, &line)?;
            }
        }
    }
    if followed { follow(ui, sources, Duration::ZERO, show, failures) } else { Ok(failures) }
}
