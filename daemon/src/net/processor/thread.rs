//! Runs a processor on a thread of its own. Each pass takes all commands and posts all events at once, so the cost of
//! a hand-over falls as the load rises.

use super::{Command, Event, Place, Processor};
use crate::metrics::Metrics;
use crate::net::budget::MemoryBudget;
use crate::runtime::mailbox::{Mailbox, Sender};
use crate::runtime::poller::Poller;
use kq_base::types::ConnId;
use kq_config::BrokerSettings;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, mpsc};

/// The epoll token of the thread's mailbox. No connection has this id.
const MAILBOX: u64 = u64::MAX;

/// An event, or the reason why the thread has ended and the broker must exit.
pub(crate) type Report = Result<Event, String>;

enum Mail {
    Command(Command),
    /// The processor is sent back, so that its sockets stay open until the process exits.
    ShutDown(mpsc::Sender<Processor>),
}

/// The event loop's handle to a processor's thread.
pub(crate) struct ProcessorThread {
    mailbox: Mailbox<Mail>,
    /// The commands of this pass.
    outbox: Vec<Mail>,
    pub metrics: Arc<Mutex<Metrics>>,
}

impl ProcessorThread {
    /// Starts the thread, which posts its events to `events`.
    ///
    /// # Errors
    /// The process is out of file descriptors or threads.
    pub(crate) fn start(
        name: String,
        settings: Arc<BrokerSettings>,
        budget: Arc<MemoryBudget>,
        events: Sender<Report>,
    ) -> io::Result<ProcessorThread> {
        let poller = Poller::new()?;
        let mailbox = Mailbox::new()?;
        mailbox.register(&poller.epoll(), MAILBOX)?;
        let processor = Processor::new(Place::Thread, poller.epoll(), settings, budget);
        let handle = ProcessorThread { mailbox: mailbox.clone(), outbox: Vec::new(), metrics: processor.metrics() };
        std::thread::Builder::new().name(name.clone()).spawn(move || {
            // Its connections would hang, so the broker exits as it does for a failure of the event loop.
            let why = match catch_unwind(AssertUnwindSafe(|| run(processor, poller, &mailbox, &events))) {
                Ok(Ok(())) => return,
                Ok(Err(e)) => format!("the thread {name} failed: {e}"),
                Err(_) => format!("the thread {name} panicked"),
            };
            events.post(Err(why));
        })?;
        Ok(handle)
    }

    /// Queues a command until [`ProcessorThread::flush`].
    pub(crate) fn push(&mut self, command: Command) {
        self.outbox.push(Mail::Command(command));
    }

    pub(crate) fn flush(&mut self) {
        if !self.outbox.is_empty() {
            self.mailbox.post_all(self.outbox.drain(..));
        }
    }

    /// Asks the thread to [shut its connections down](Processor::shut_down), send its processor to `done`, and exit.
    pub(crate) fn shut_down(&mut self, done: mpsc::Sender<Processor>) {
        self.outbox.push(Mail::ShutDown(done));
        self.flush();
    }
}

fn run(
    mut processor: Processor,
    mut poller: Poller,
    mailbox: &Mailbox<Mail>,
    events: &Sender<Report>,
) -> io::Result<()> {
    let mut mail = Vec::new();
    loop {
        let ready = poller.wait(if mailbox.may_sleep() { processor.timeout_ms() } else { Some(0) })?;
        mailbox.take(&mut mail);
        processor.begin_pass();
        for (token, flags) in ready.filter(|(token, _)| *token != MAILBOX) {
            processor.on_ready(ConnId(token), flags);
        }
        for mail in mail.drain(..) {
            match mail {
                Mail::Command(command) => processor.execute(command),
                Mail::ShutDown(done) => {
                    processor.shut_down();
                    // The event loop may have stopped waiting.
                    let _ = done.send(processor);
                    return Ok(());
                }
            }
        }
        // Responses go first, so that their clients can prepare the next requests meanwhile.
        processor.flush();
        while processor.receive() {
            events.post_all(processor.take_events().map(Ok));
        }
        processor.flush();
        if processor.flush_readers() {
            processor.flush();
        }
        events.post_all(processor.take_events().map(Ok));
    }
}
