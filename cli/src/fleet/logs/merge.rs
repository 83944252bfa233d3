//! Merges the log lines of several hosts into one stream. Existing lines are merged in exact timestamp order. New lines
//! are buffered briefly, so that earlier lines from other hosts can be delivered first.

use super::source::Event;
use crate::agent::tail::timestamp;
use kq_cli_base::failure::Failure;
use kq_cli_base::wait;
use std::collections::{BTreeMap, VecDeque};
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

/// How long a new line is buffered: twice the agent's poll interval, plus time for a slow network.
const HOLD: Duration = Duration::from_millis(300);
const TICK: Duration = Duration::from_millis(20);

/// Receives the merged stream. A failure ends the merge.
pub trait Sink {
    /// A line of the source with this index.
    fn line(&mut self, source: usize, line: &[u8]) -> Result<(), Failure>;

    /// A message about a source, which is not part of its log.
    fn note(&self, text: &str);

    /// No line is ready, and the merge is about to wait.
    fn flush(&mut self) -> Result<(), Failure>;
}

struct Source {
    events: Receiver<Event>,
    lines: VecDeque<Vec<u8>>,
    /// Timestamp of the previous line, used for lines without one.
    stamp: Vec<u8>,
    live: bool,
    ended: bool,
}

impl Source {
    fn take(&mut self, sink: &dyn Sink, event: Event, failures: &mut Vec<Failure>) {
        match event {
            Event::Lines(text) => self.lines.extend(text.split_inclusive(|byte| *byte == b'\n').map(<[u8]>::to_vec)),
            Event::Live => self.live = true,
            Event::Note(text) => sink.note(&text),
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

/// Delivers lines in timestamp order until all sources have ended.
pub fn by_time(sink: &mut dyn Sink, events: Vec<Receiver<Event>>) -> Result<Vec<Failure>, Failure> {
    let mut sources = sources(events);
    let mut failures = Vec::new();
    loop {
        // Wait for the next line from every source that still has history before choosing the earliest.
        for source in &mut sources {
            while source.lines.is_empty() && !source.live && !source.ended {
                match source.events.recv() {
                    Ok(event) => source.take(sink, event, &mut failures),
                    Err(_) => source.ended = true,
                }
            }
        }
        let stamps = sources.iter_mut().enumerate().filter_map(|(at, source)| Some((source.next()?.to_vec(), at)));
        let Some((_, first)) = stamps.min() else { break };
        if let Some(line) = sources[first].lines.pop_front() {
            sink.line(first, &line)?;
        }
    }
    follow(sink, sources, HOLD, failures)
}

/// Delivers new lines, buffering each for `hold`.
fn follow(
    sink: &mut dyn Sink,
    mut sources: Vec<Source>,
    hold: Duration,
    mut failures: Vec<Failure>,
) -> Result<Vec<Failure>, Failure> {
    // Maps (timestamp, source, sequence number) to (arrival time, line).
    let mut held = BTreeMap::<(Vec<u8>, usize, u64), _>::new();
    let mut count = 0;
    loop {
        for (at, source) in sources.iter_mut().enumerate().filter(|(_, source)| !source.ended) {
            match source.events.try_recv() {
                Ok(event) => source.take(sink, event, &mut failures),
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
            sink.line(at, &line)?;
            shown = true;
        }
        if over {
            return Ok(failures);
        }
        if !shown {
            sink.flush()?;
            wait::pause(TICK);
        }
    }
}

/// Delivers existing lines host by host and then, if following, new lines in arrival order.
pub fn by_host(sink: &mut dyn Sink, events: Vec<Receiver<Event>>, followed: bool) -> Result<Vec<Failure>, Failure> {
    let mut sources = sources(events);
    let mut failures = Vec::new();
    for (at, source) in sources.iter_mut().enumerate() {
        while !source.live && !source.ended {
            match source.events.recv() {
                Ok(event) => source.take(sink, event, &mut failures),
                Err(_) => source.ended = true,
            }
            while let Some(line) = source.lines.pop_front() {
                sink.line(at, &line)?;
            }
        }
    }
    if followed { follow(sink, sources, Duration::ZERO, failures) } else { Ok(failures) }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Lines(Vec<String>);

    impl Sink for Lines {
        fn line(&mut self, source: usize, line: &[u8]) -> Result<(), Failure> {
            self.0.push(format!("{source} {}", String::from_utf8_lossy(line)));
            Ok(())
        }

        fn note(&self, _: &str) {}

        fn flush(&mut self) -> Result<(), Failure> {
            Ok(())
        }
    }

    #[test]
    fn lines_reach_the_sink_and_failures_are_returned() {
        let events =
            [Event::Lines(b"a\nb\n".to_vec()), Event::Failed(Failure::usage("no log")), Event::Lines(b"c\n".to_vec())];
        let receivers = events.map(|event| {
            let (sender, receiver) = std::sync::mpsc::channel();
            assert!(sender.send(event).is_ok());
            receiver
        });
        let mut lines = Lines(Vec::new());
        let failures = by_host(&mut lines, receivers.into(), false).unwrap();
        assert_eq!(lines.0.concat(), "0 a\n0 b\n2 c\n");
        assert_eq!(failures.len(), 1);
    }
}
