//! Runs a processor on a thread of its own. Each pass takes all commands and posts all events at once, so the cost of
//! a hand-over falls as the load rises.

use super::{Command, Place, Processor};
use crate::admin::metrics::Metrics;
use crate::net::budget::MemoryBudget;
use crate::runtime::completion::Completion;
use crate::runtime::mailbox::Mailbox;
use crate::runtime::poller::Poller;
use kq::config::BrokerSettings;
use kq::types::ConnId;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex};

/// The epoll token of the thread's mailbox. No connection has this id.
const MAILBOX: u64 = u64::MAX;

enum Mail {
    Command(Command),
    /// The processor is sent back, so that its sockets stay open until the process exits.
    ShutDown(Sender<Processor>),
}

/// The event loop's handle to a processor's thread.
pub struct ProcessorThread {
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
    pub fn start(
        name: String,
        settings: Arc<BrokerSettings>,
        budget: Arc<MemoryBudget>,
        events: Mailbox<Completion>,
    ) -> io::Result<ProcessorThread> {
        let (poller, mailbox) = (Poller::new()?, Mailbox::new()?);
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
            events.post(Completion::Fatal(why));
        })?;
        Ok(handle)
    }

    /// Queues a command until [`ProcessorThread::flush`].
    pub fn push(&mut self, command: Command) {
        self.outbox.push(Mail::Command(command));
    }

    pub fn flush(&mut self) {
        if !self.outbox.is_empty() {
            self.mailbox.post_all(self.outbox.drain(..));
        }
    }

    /// Asks the thread to [shut its connections down](Processor::shut_down), send its processor to `done`, and exit.
    pub fn shut_down(&mut self, done: Sender<Processor>) {
        self.outbox.push(Mail::ShutDown(done));
        self.flush();
    }
}

fn run(
    mut processor: Processor,
    mut poller: Poller,
    mailbox: &Mailbox<Mail>,
    events: &Mailbox<Completion>,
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
            events.post_all(processor.take_events().map(Completion::Network));
        }
        processor.flush();
        events.post_all(processor.take_events().map(Completion::Network));
    }
}
