//! Serves `GET /metrics`. One scrape runs at a time. Requests that arrive meanwhile share the next scrape, so
//! that no response holds values from before its request.

use super::{Completion, EventLoop};
use crate::admin::resources::DiskSpace;
use crate::admin::scrape::{PassTimes, Scrape};
use crate::http::Page;
use crate::runtime::thread_pool::ThreadPool;
use kq_base::types::Millis;
use std::panic::{AssertUnwindSafe, catch_unwind};
use tokio::sync::oneshot;

/// The scrape in progress and the requests for the next one.
pub(super) struct Scrapes {
    pub passes: PassTimes,
    /// The requests of the scrape that is being sampled or encoded. Empty if there is none.
    served: Vec<oneshot::Sender<Page>>,
    waiting: Vec<oneshot::Sender<Page>>,
    sampling: Option<Scrape>,
    encoder: ThreadPool,
    disk_space: DiskSpace,
}

impl Scrapes {
    pub(crate) fn new() -> Scrapes {
        Scrapes {
            passes: PassTimes::default(),
            served: Vec::new(),
            waiting: Vec::new(),
            sampling: None,
            encoder: ThreadPool::on_runtime(1),
            disk_space: DiskSpace::new(),
        }
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.sampling.as_ref().map(Scrape::deadline)
    }
}

impl EventLoop {
    /// Queues a request for the next scrape.
    pub(super) fn request_scrape(&mut self, reply: oneshot::Sender<Page>) {
        self.scrapes.waiting.retain(|other| !other.is_closed());
        self.scrapes.waiting.push(reply);
    }

    /// Starts a scrape if one is requested, and runs its next slice.
    pub(super) fn advance_scrape(&mut self) {
        let EventLoop { scrapes, executor, node, .. } = self;
        if scrapes.served.is_empty() && !scrapes.waiting.is_empty() {
            std::mem::swap(&mut scrapes.served, &mut scrapes.waiting);
            let (metrics, snapshot) = executor.sample_metrics(node);
            scrapes.sampling = Some(Scrape::new(executor.now, metrics, snapshot, scrapes.passes, node));
        }
        let Some(scrape) = scrapes.sampling.take_if(|scrape| scrape.advance(executor.now, node, &executor.storage))
        else {
            return;
        };
        let samples = scrape.into_samples();
        let disk_space = scrapes.disk_space.clone();
        let mailbox = executor.mailbox.clone();
        scrapes.encoder.run(move || {
            // Without a completion, no further scrape would start.
            let response = match catch_unwind(AssertUnwindSafe(move || samples.encode(&disk_space))) {
                Ok(page) => ("200 OK", "text/plain; version=0.0.4", page),
                Err(_) => ("500 Internal Server Error", "text/plain", "internal error: see server.log\n".to_owned()),
            };
            mailbox.post(Completion::Metrics(response));
        });
    }

    /// Answers the requests of a scrape that has been encoded.
    pub(super) fn finish_scrape(&mut self) {
        let Some(page) = self.executor.metrics_response.take().map(Page::from) else { return };
        for reply in self.scrapes.served.drain(..) {
            let _ = reply.send(page.clone());
        }
    }
}
