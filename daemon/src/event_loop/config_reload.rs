//! Serves `POST /config/reload`. The connection waits outside epoll while a worker thread reads the configuration.

use super::EventLoop;
use crate::admin::connections::HttpResponse;
use crate::admin::http::Method;
use crate::admin::reload::{self, ConfigRead};
use std::sync::Arc;

const NOT_SERVING: &str = "kqd is starting or stopping";

impl EventLoop {
    /// Starts reading the configuration for HTTP connection `number`, or refuses the request.
    pub(super) fn begin_reload(&mut self, number: u64) {
        if !self.suspend_http(number) {
            return;
        }
        let Some(socket) = self.pages.socket(number) else { return };
        let refusal = if !reload::is_from_this_host(socket) {
            reload::forbidden()
        } else if !self.is_serving() {
            reload::unavailable(NOT_SERVING)
        } else if self.executor.config_reader.start(number, self.executor.mailbox.clone()) {
            return;
        } else {
            reload::unavailable("earlier reloads are still reading the configuration")
        };
        self.answer_reload(number, refusal);
    }

    /// Applies the configurations that have been read, and answers their requests.
    pub(super) fn finish_reloads(&mut self) {
        for ConfigRead { connection, settings } in self.executor.config_reader.take_finished() {
            let response = match settings {
                Ok(_) if !self.is_serving() => reload::unavailable(NOT_SERVING),
                Ok(settings) => {
                    let mut effects = Vec::new();
                    let changes = self.node.reload_settings(self.executor.now, &settings, &mut effects);
                    self.executor.perform(&mut self.node, effects);
                    reload::report(&changes)
                }
                Err(problems) => reload::report_invalid(&problems),
            };
            self.answer_reload(connection, response);
        }
    }

    fn is_serving(&self) -> bool {
        self.executor.ready && self.signals_seen == 0
    }

    fn answer_reload(&mut self, number: u64, (status, content_type, body): HttpResponse) {
        self.pages.respond(number, status, content_type, Arc::new(body), Method::Post);
        self.resume_http(number);
    }
}
